//! Agents create a group, or find their way back to one.

mod creation;

use super::{before_start, on_fleet};
use crate::{
    fleet::{DNS_NAME, List, Setup, Storage},
    secs,
};

#[test]
fn first_start_needs_all_machines_of_the_current_list() {
    before_start(Setup::of(10), |fleet| {
        (0..10).filter(|at| *at != 6).for_each(|at| fleet.start(at));
        fleet.wait(secs(5));

        let [founder, other] = [0, 9].map(|at| fleet.doctor(at).unwrap().remove(0));
        assert!(founder.contains("waiting for n6 to create the group; start them"));
        assert!(other.contains("Start all machines"));
        assert!(!founder.contains("force") && !other.contains("force"));

        fleet.discard(6);
        fleet.lock(9, "nightly");
    });
}

#[test]
fn group_has_not_gone_on_without_a_new_agent() {
    on_fleet(Setup { list: List::Addresses, ..Setup::of(3) }, |fleet| {
        let new = fleet.add_machine(false);
        fleet.cut_link(new, 1);
        fleet.start(new);

        fleet.wait(secs(5));
        assert!(fleet.has_printed(new, "joining…") && !fleet.has_printed(new, "went on without"));
    });
}

/// Without a key, all agents are fixed members. Each of the two takes the other for its way into the group.
#[test]
fn new_members_that_meet_each_other_first_still_join() {
    on_fleet(Setup { has_key: false, list: List::Addresses, ..Setup::of(3) }, |fleet| {
        let new = [(); 2].map(|()| fleet.add_machine(false));
        fleet.cut_off(&new);
        for at in new {
            fleet.start(at);
        }
        fleet.wait(secs(10));

        fleet.heal();
        fleet.start_all(&new);
    });
}

/// The new agents learn of the group from a member that is cut off, and the other members never hear of them.
#[test]
fn agents_that_lose_their_only_member_search_again() {
    on_fleet(Setup { list: List::Addresses, ..Setup::of(3) }, |fleet| {
        let new = [(); 2].map(|()| fleet.add_machine(false));
        fleet.cut_off(&[0, 1]);
        fleet.wait(secs(10));
        for at in new {
            fleet.start(at);
        }
        fleet.wait(secs(90));
        fleet.kill(2);
        fleet.wait(secs(30));

        fleet.heal();
        for at in new {
            fleet.lock(at, "x");
        }
    });
}

#[test]
fn member_with_an_empty_disk_is_not_told_to_reach_itself() {
    on_fleet(Setup { list: List::Addresses, ..Setup::of(3) }, |fleet| {
        (0..2).for_each(|at| fleet.erase(at));
        (0..2).for_each(|at| fleet.start(at));
        fleet.wait(secs(20));

        assert!(fleet.has_printed(0, "the group has not removed the previous process"));
    });
}

/// The manual tells the operator to wait. Without data directories, the agents do that by themselves (A2).
#[test]
fn new_group_waits_for_former_holders_only_without_disks() {
    for storage in [Storage::Memory, Storage::DataDir] {
        on_fleet(Setup { storage, observers: 1, ..Setup::of(3) }, |fleet| {
            let holder = fleet.hold(3, "x");
            fleet.wait(secs(1));
            fleet.cut_off(&[3]);
            (0..3).for_each(|at| fleet.erase(at));

            (0..3).for_each(|at| fleet.start(at));
            fleet.lock(0, "x");
            assert_eq!(holder.is_running(), storage == Storage::DataDir);
        });
    }
}

/// Each of the two is the first to answer the other, and neither has heard of the only member.
#[test]
fn former_members_that_meet_each_other_first_still_return() {
    on_fleet(Setup { list: List::Dns, ..Setup::of(3) }, |fleet| {
        fleet.stop(&[1]);
        fleet.stop(&[2]);
        let new = fleet.add_machine(false);
        fleet.start_all(&[new]);
        fleet.stop(&[0]);
        fleet.discard(0);

        fleet.start_all(&[1, 2]);
    });
}

#[test]
fn search_for_the_last_member_disturbs_no_link() {
    on_fleet(Setup { list: List::Addresses, ..Setup::of(3) }, |fleet| {
        for at in [1, 2, 0] {
            fleet.stop(&[at]);
        }
        for at in [1, 2] {
            fleet.start(at);
            fleet.wait(secs(1));
        }
        fleet.wait(secs(30));
        assert!(!fleet.has_printed(1, "n2 is down") && !fleet.has_printed(2, "n1 is down"));

        fleet.start_all(&[0, 1, 2]);
    });
}

#[test]
fn agent_on_ipv4_says_that_dns_lists_only_ipv6() {
    before_start(Setup { list: List::Dns, ..Setup::of(3) }, |fleet| {
        fleet.set_dns(DNS_NAME, &["fd00::1", "fd00::2", "fd00::3"]);
        fleet.start(0);

        assert!(fleet.run_until(secs(10), |fleet| fleet.has_printed(0, "--listen '[::]:7464'")));
        assert!(!fleet.has_printed(0, "waiting for DNS"));
    });
}

#[test]
fn former_members_name_the_last_member() {
    on_fleet(Setup { list: List::Addresses, has_key: false, ..Setup::of(3) }, |fleet| {
        (0..3).for_each(|at| fleet.stop(&[at]));
        (0..2).for_each(|at| fleet.start(at));

        for at in 0..2 {
            assert!(fleet.run_until(secs(30), |fleet| fleet.has_printed(at, "waiting for n2")));
            assert!(!fleet.has_printed(at, "already running"));
        }
        fleet.start_all(&[2, 0, 1]);
    });
}
