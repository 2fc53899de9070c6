//! An agent finds its name and its address.

use super::{OBSERVER, before_start, on_fleet};
use crate::{
    fleet::{DNS_NAME, Fleet, List, Setup},
    secs,
};

fn by_dns() -> Setup {
    Setup { list: List::Dns, ..Setup::of(3) }
}

#[test]
fn members_return_without_dns() {
    on_fleet(by_dns(), |fleet| {
        let holder = fleet.hold(2, "backup");
        fleet.set_dns(DNS_NAME, &[]);

        fleet.stop(&[2]);
        fleet.start_all(&[2]);
        fleet.wait(secs(15));
        assert!(holder.is_running());
        assert_eq!(fleet.doctor(0).unwrap(), [""; 0]);

        (0..3).for_each(|at| fleet.stop(&[at]));
        fleet.start_all(&[0, 1, 2]);
    });
}

#[test]
fn agents_with_host_names_return_without_dns() {
    for list in [List::File, List::Addresses] {
        on_fleet(Setup { list, observers: 1, ..Setup::of(3) }, |fleet| {
            fleet.lock(3, "ready");
            fleet.wait(secs(5));
            (0..4).for_each(|at| fleet.set_dns(&format!("n{at}"), &[]));

            (0..4).for_each(|at| fleet.cut_power(at));
            fleet.start_all(&[0, 1, 2, 3]);
            if list == List::File {
                assert!(fleet.doctor(0).unwrap().concat().contains("n0 cannot resolve n1:7464"));
            }
        });
    }
}

#[test]
fn slow_dns_corrects_old_addresses() {
    on_fleet(Setup::of(3), |fleet| {
        (0..3).for_each(|at| fleet.kill(at));
        let moved = "n0:7464 10.9.9.1:7464\nn1:7464 10.9.9.2:7464\nn2:7464 10.9.9.3:7464\n";
        (0..3).for_each(|at| fleet.write_data(at, "hosts.txt", moved));

        fleet.slow_down_dns(secs(4));
        fleet.start_all(&[0, 1, 2]);
    });
}

#[test]
fn new_agent_says_why_it_finds_nobody() {
    before_start(by_dns(), |fleet| {
        fleet.start_with(0, &["--listen=127.0.0.1"]);
        fleet.wait(secs(5));
        assert!(fleet.doctor(0).unwrap().concat().contains("add --listen 0.0.0.0"));

        fleet.set_dns(DNS_NAME, &[]);
        fleet.wait(secs(5));
        assert!(fleet.doctor(0).unwrap().concat().contains("DNS cannot resolve fleet.test"));
    });
}

#[test]
fn name_survives_only_a_change_of_the_domain() {
    before_start(Setup { list: List::Addresses, ..Setup::of(3) }, |fleet| {
        fleet.start_all(&[0]);
        for (at, name) in [(1, "--name=n1.example.org"), (2, "--name=original")] {
            fleet.start_with(at, &[name]);
            fleet.lock(at, "ready");
            fleet.stop(&[at]);
        }

        fleet.start_all(&[1]);
        assert!(fleet.has_printed(1, "n1.example.org"));

        fleet.start(2);
        fleet.expect_failure(2);
        assert!(fleet.run_until(secs(5), |fleet| !fleet.is_running(2)));
        assert!(fleet.has_printed(2, "not a clone of it, start the agent with --name original"));
    });
}

#[test]
fn own_name_on_loopback_does_not_hide_an_agent() {
    for list in [List::File, List::Dns, List::Addresses] {
        before_start(Setup { list, ..Setup::of(2) }, |fleet| {
            // Only the agent itself gets this answer.
            fleet.set_dns("n0", &["127.0.1.1"]);
            fleet.start_with(0, if list == List::File { &[] } else { &["--listen=n0"] });
            fleet.wait(secs(1));
            fleet.set_dns("n0", &["10.0.0.1"]);

            fleet.start_all(&[1]);
            fleet.wait(secs(5));
            assert_eq!(fleet.doctor(1).unwrap(), [""; 0]);
        });
    }
}

/// The members keep dialing the first address of n2, so the replacement has to dial both of its connections.
#[test]
fn replaced_machine_is_refused_after_a_boot() {
    // With the current list, the old machine finds its name at the address of the replacement, and advertises that.
    for listed in ["10.0.0.3", "10.0.0.4"] {
        on_fleet(by_dns(), |fleet| {
            let new = fleet.add_machine(false);
            fleet.cut_power(2);
            replace_n2(fleet, new);

            expect_refusal_of_n2(fleet, new, |fleet| {
                fleet.set_dns(DNS_NAME, &["10.0.0.1", "10.0.0.2", listed]);
                fleet.start(2);
            });
        });
    }
}

/// The old agent has started before its replacement, but comes second.
#[test]
fn replaced_machine_is_refused_after_a_partition() {
    on_fleet(by_dns(), |fleet| {
        let new = fleet.add_machine(false);
        fleet.cut_off(&[2]);
        replace_n2(fleet, new);
        expect_refusal_of_n2(fleet, new, Fleet::heal);

        // The name is free as soon as its agent has stopped.
        fleet.stop(&[new]);
        fleet.lock(2, "x");
    });
}

/// The observer has kept its link to the old agent, and passes on its claims to the name.
#[test]
fn replaced_machine_gives_up_its_name_behind_an_observer() {
    on_fleet(Setup { observers: 1, ..by_dns() }, |fleet| {
        let new = fleet.add_machine(false);
        fleet.cut_off(&[2, OBSERVER]);
        fleet.wait(secs(15));
        replace_n2(fleet, new);

        fleet.expect_failure(2);
        expect_refusal_of_n2(fleet, new, Fleet::heal);
        assert!(!fleet.is_running(2));
        fleet.lock(OBSERVER, "x");
    });
}

fn ip_of(machine: usize) -> String {
    format!("10.0.0.{}", machine + 1)
}

fn replace_n2(fleet: &mut Fleet, new: usize) {
    fleet.wait(secs(6));
    fleet.set_dns(DNS_NAME, &["10.0.0.1", "10.0.0.2", &ip_of(new)]);
    fleet.start_with(new, &["--name=n2"]);
    fleet.lock(new, "ready");
}

fn expect_refusal_of_n2(fleet: &mut Fleet, new: usize, bring_back: impl FnOnce(&mut Fleet)) {
    let holder = fleet.hold(new, "backup");
    fleet.wait(secs(5));

    bring_back(fleet);
    fleet.wait(secs(30));

    assert!(holder.is_running());
    assert!(!fleet.has_printed(new, "n0 is down") && !fleet.has_printed(new, "n1 is down"));
    let refusal = format!("the name n2 is already used by the node at {}", ip_of(new));
    assert!(fleet.has_printed(2, &refusal));
    assert!(!fleet.doctor(0).unwrap().concat().contains("cannot connect"));
    fleet.lock(new, "x");
}
