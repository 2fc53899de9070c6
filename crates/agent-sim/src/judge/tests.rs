//! The judge requires and excuses what the manual says.

use super::*;
use crate::secs;
use std::rc::Rc;

#[test]
fn one_lost_disk_of_three_excuses_nothing() {
    let judge = Judge::of_three();
    judge.lose_disk("n0");

    assert_eq!(judge.if_disks_lost(Duration::ZERO), None);
    assert_eq!(judge.excuse_force(false), None);
}

#[test]
fn only_an_early_crash_after_a_restart_of_all_explains_a_wait() {
    let machines = ["n0", "n1", "n2"];
    for (seconds, expected) in [(0, true), (2, false)] {
        let judge = Judge::of_three();
        for fact in [Fact::Stopped, Fact::Started] {
            for machine in machines {
                judge.record(machine, fact);
            }
        }
        judge.view(2, &machines);

        trace::advance(secs(seconds));
        judge.record("n1", Fact::Crashed);
        assert_eq!(judge.has_crash_just_after_restart(), expected);
    }
}

#[test]
fn frozen_machine_has_a_contact_while_an_older_one_remains() {
    let judge = Judge::of_three();
    assert!(!judge.has_outlived_contacts("n0", &["n0", "n3"]));

    judge.record("n0", Fact::Impaired(Impairment::Frozen));
    judge.record("n3", Fact::Started);
    assert!(judge.has_outlived_contacts("n0", &["n0", "n3"]));
    assert!(!judge.has_outlived_contacts("n0", &["n0", "n2", "n3"]));
}

#[test]
fn two_lost_disks_of_three_need_force() {
    let judge = Judge::of_three();
    judge.lose_disk("n0");
    judge.lose_disk("n1");

    assert_eq!(judge.if_disks_lost(Duration::ZERO), Some(Excuse::DisksLost));
    assert_eq!(judge.excuse_force(false), Some(Excuse::NeedsForce));
}

#[test]
fn force_beside_most_disks_has_its_own_excuses() {
    for (ending, excuse) in
        [(Fact::Crashed, Excuse::ViewOfTwo), (Fact::AskedToStop, Excuse::ViewHadShrunk)]
    {
        let judge = Judge::of_three();
        judge.expect_tie_rule();
        judge.record("n2", ending);
        judge.view(2, &["n0", "n1"]);
        judge.record("n1", ending);
        judge.view(3, &["n0"]);

        judge.lose_disk("n0");
        assert_eq!(judge.excuse_force(false), Some(excuse));
    }
}

#[test]
fn first_of_two_members_may_leave_two_fit_machines_behind() {
    let judge = Judge::of_three();
    judge.expect_tie_rule();
    judge.view(2, &["n0", "n1"]);
    judge.record_cut("n0", "n1");
    judge.record_cut("n0", "n2");
    assert_eq!(Vec::from_iter(judge.with_majority()), ["n1", "n2"]);

    judge.view(3, &["n0"]);
    let excuses = ["n0", "n1"].map(|it| judge.excuse_standstill(it, false));
    assert_eq!(excuses, [None, Some(Excuse::ViewOfTwo)]);
}

#[test]
fn view_of_three_excuses_a_wait_until_a_second_member_knows_it() {
    let judge = Judge::of_three();
    judge.expect_tie_rule();
    judge.view(2, &["n0", "n1"]);
    judge.view(3, &["n0", "n1", "n2"]);
    assert_eq!(judge.excuse_standstill("n1", false), None);

    judge.record_cut("n0", "n1");
    judge.record_cut("n0", "n2");
    assert_eq!(judge.excuse_standstill("n1", false), Some(Excuse::ViewOfTwo));

    judge.record_view("n2", 3, &["n0", "n1", "n2"]);
    assert_eq!(judge.excuse_standstill("n1", false), None);
}

/// Returns the judge of the members `n0` and `n1`, after these facts about `n2`.
fn without_third(facts: &[Fact]) -> Rc<Judge> {
    let judge = Judge::of_three();
    for fact in facts {
        judge.record("n2", *fact);
    }
    judge.view(2, &["n0", "n1"]);
    judge
}

#[test]
fn second_member_and_the_witness_have_no_excuse() {
    for ending in [&[Fact::Crashed][..], &[Fact::AskedToStop, Fact::Stopped]] {
        let judge = without_third(ending);
        judge.lose_disk("n0");
        judge.record("n2", Fact::Started);

        assert_eq!(Vec::from_iter(judge.with_majority()), ["n1", "n2"]);
        assert_eq!(judge.excuse_standstill("n1", false), None);
        assert_eq!(judge.excuse_force(false), None);
        assert_eq!(judge.if_disks_lost(Duration::ZERO), None);
    }
}

#[test]
fn witness_cannot_join_while_it_misses_a_member_that_still_works() {
    let judge = without_third(&[]);
    judge.record("n0", Fact::Impaired(Impairment::PacketLoss));
    assert_eq!(Vec::from_iter(judge.with_majority()), ["n1", "n2"]);

    judge.record_cut("n0", "n2");
    assert_eq!(Vec::from_iter(judge.with_majority()), ["n1"]);

    judge.record_cut("n0", "n1");
    assert_eq!(Vec::from_iter(judge.with_majority()), ["n1", "n2"]);
}

#[test]
fn retired_or_blank_machine_has_no_vote() {
    for facts in [[Fact::AskedToLeave, Fact::Stopped], [Fact::Crashed, Fact::LostData]] {
        let judge = without_third(&facts);
        judge.record("n0", Fact::Crashed);
        judge.record("n2", Fact::Started);
        assert!(judge.with_majority().is_empty());
    }
}

#[test]
fn member_that_a_failure_leaves_alone_fails() {
    let judge = without_third(&[Fact::Crashed]);
    judge.record("n1", Fact::Crashed);
    judge.view(3, &["n0"]);
    judge.expect_violation("n0 continues alone");

    // That view does not release the other two.
    judge.record("n0", Fact::Crashed);
    judge.record("n1", Fact::Started);
    judge.record("n2", Fact::Started);
    assert_eq!(Vec::from_iter(judge.with_majority()), ["n1", "n2"]);
    assert_eq!(judge.excuse_standstill("n1", false), None);
}

#[test]
fn member_that_stops_while_it_joins_may_leave_one() {
    let judge = without_third(&[Fact::Crashed]);
    judge.record("n1", Fact::Crashed);
    judge.record("n2", Fact::Started);
    judge.record("n2", Fact::AskedToStop);

    judge.view(3, &["n0", "n2"]);
    judge.view(4, &["n0"]);
    judge.expect_excuses(&[]);
}

#[test]
fn last_member_is_needed_until_a_second_one_has_been_back_for_a_while() {
    for (time, required) in [(secs(1), 0), (secs(10), 2)] {
        let judge = without_third(&[Fact::Crashed]);
        judge.record("n1", Fact::AskedToStop);
        judge.view(3, &["n0"]);
        judge.record("n1", Fact::Stopped);

        judge.record("n1", Fact::Started);
        judge.view(4, &["n0", "n1"]);
        trace::advance(time);
        judge.record("n0", Fact::Crashed);
        judge.record("n2", Fact::Started);

        assert_eq!(judge.with_majority().len(), required);
        judge.expect_excuses(&[]);
    }
}

#[test]
fn two_machines_may_wait_for_the_only_member_that_has_caught_up() {
    for (time, excuse) in [(secs(1), Some(Excuse::OnlyCopyAbsent)), (secs(5), None)] {
        let judge = without_third(&[Fact::Crashed]);
        judge.record("n1", Fact::Crashed);
        judge.record("n2", Fact::Started);
        judge.view(3, &["n0", "n2"]);

        trace::advance(time);
        judge.record("n0", Fact::Crashed);
        judge.record("n1", Fact::Started);
        assert_eq!(Vec::from_iter(judge.with_majority()), ["n1", "n2"]);
        assert_eq!(judge.excuse_standstill("n2", true), excuse);
    }
}

#[test]
fn first_member_reaches_no_majority_without_the_witness() {
    let judge = without_third(&[Fact::Crashed]);
    let began = trace::now();
    judge.record("n1", Fact::Crashed);
    trace::advance(secs(3));
    judge.record("n2", Fact::Started);
    trace::advance(secs(3));
    assert_eq!(judge.time_cut_off("n0", began), secs(3));
}

#[test]
fn majority_is_the_larger_side_of_a_partition() {
    let judge = Judge::of_three();
    let began = trace::now();
    judge.record_cut("n0", "n1");
    assert_eq!(Vec::from_iter(judge.with_majority()), ["n2"]);

    trace::advance(secs(1));
    judge.record_cut("n0", "n2");
    assert_eq!(Vec::from_iter(judge.with_majority()), ["n1", "n2"]);
    assert_eq!(judge.excuse_standstill("n1", false), None);

    trace::advance(secs(2));
    judge.record_heal();
    trace::advance(secs(4));
    assert_eq!(["n0", "n1"].map(|it| judge.time_cut_off(it, began)), [secs(2), secs(0)]);
}

#[test]
fn majority_needs_all_of_its_links() {
    let judge = Judge::of_three();
    judge.record("n3", Fact::Started);
    judge.view(2, &["n0", "n1", "n2", "n3"]);
    judge.begin_round();

    judge.record_cut("n0", "n1");
    assert_eq!(Vec::from_iter(judge.with_majority()), ["n2", "n3"]);

    judge.record("n4", Fact::Started);
    judge.view(3, &["n0", "n1", "n2", "n3", "n4"]);
    for (one, other) in [("n0", "n4"), ("n1", "n2"), ("n1", "n4"), ("n2", "n4"), ("n0", "n2")] {
        judge.record_cut(one, other);
    }
    assert!(judge.with_majority().is_empty());
}

#[test]
fn common_stop_ends_the_group_only_if_the_third_member_is_out_of_reach() {
    for is_cut_off in [false, true] {
        let judge = Judge::of_three();
        for machine in ["n0", "n1"] {
            if is_cut_off {
                judge.record_cut(machine, "n2");
            }
            judge.record(machine, Fact::AskedToStop);
            judge.record(machine, Fact::Stopped);
        }
        assert_eq!(judge.has(Fact::MembersEnded), is_cut_off);
    }
}

#[test]
fn larger_group_may_wait_for_bad_networks_only_if_it_has_removed_healthy_members() {
    for (has_crashed, excuse) in [(false, Some(Excuse::ViewHadShrunk)), (true, None)] {
        let judge = Judge::of_three();
        judge.record("n3", Fact::Started);
        judge.record("n4", Fact::Started);
        judge.view(2, &["n0", "n1", "n2", "n3", "n4"]);
        judge.begin_round();

        judge.record("n0", Fact::Impaired(Impairment::PacketLoss));
        judge.record("n1", Fact::Impaired(Impairment::PacketLoss));
        if has_crashed {
            judge.record("n4", Fact::Crashed);
        }
        judge.view(3, &["n0", "n1", "n2", "n3"]);
        assert_eq!(judge.excuse_standstill("n2", false), excuse);
    }
}

#[test]
fn failed_stop_needs_a_silent_observer() {
    let judge = Judge::of_three();
    judge.record("n3", Fact::Started);
    judge.record_cut("n0", "n1");
    assert_eq!(judge.if_observer_silent("n0"), None);

    judge.record_cut("n0", "n3");
    assert_eq!(judge.if_observer_silent("n0"), Some(Excuse::SilentObserver));
}

#[test]
fn ignored_loss_excuses_only_a_stop_on_its_machine_soon_afterwards() {
    let judge = Judge::of_three();
    judge.record("n0", Fact::IgnoredLoss);
    assert_eq!(judge.if_loss_ignored("n0"), Some(Excuse::StubbornHolder));
    assert_eq!(judge.if_loss_ignored("n1"), None);

    trace::advance(secs(11));
    assert_eq!(judge.if_loss_ignored("n0"), None);
}

#[test]
fn outage_of_a_restart_begins_after_the_hand_over() {
    let judge = Judge::of_three();
    let began = trace::now();

    for fact in [Fact::AskedToStop, Fact::HandedOver, Fact::Stopped, Fact::Started] {
        judge.record("n0", fact);
        trace::advance(secs(1));
    }
    assert_eq!(judge.time_cut_off("n0", began), secs(2));
}
