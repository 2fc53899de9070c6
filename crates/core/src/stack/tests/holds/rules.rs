//! The rules of holds whose absence random runs detect too rarely. Each script does harm only without its rule.

use super::*;
use crate::{
    holds::{Change, Mutation},
    testing::effects_of,
    view::Ballot,
};

const MINUTE: Duration = Duration::from_mins(1);

#[track_caller]
pub(super) fn needs(mutation: Mutation, does_harm: impl Fn(Option<Mutation>) -> bool) {
    assert!(!does_harm(None), "the script does harm with all rules");
    assert!(does_harm(Some(mutation)), "the script does no harm without the rule");
}

fn is_taken(answer: Option<&Answer>) -> bool {
    matches!(answer, Some(Answer::Taken(_)))
}

/// L1: another client has the lock by the time of the take.
#[test]
fn take_needs_its_guard() {
    needs(Mutation::TakenWithoutGuard, |mutation| {
        let mut fleet = Fleet::new(3, mutation);
        let guard = fleet.guard(0, Access::Exclusive);
        fleet.unlock(guard);
        fleet.guard(1, Access::Exclusive);

        fleet.take(guard, terms(TTL)) != Some(Answer::Refused(Refusal::Lost))
    });
}

/// L1: the member that has missed the take grants the lock.
#[test]
fn take_needs_all_members() {
    needs(Mutation::ChangedByMajority, |mutation| {
        let mut fleet = Fleet::new(3, mutation);
        let guard = fleet.guard(0, Access::Exclusive);
        let rival = fleet.wait(2, Access::Exclusive);

        fleet.group.cut.insert((0, 2));
        let take = fleet.begin_take(guard, terms(TTL));
        fleet.run(MOMENT);
        fleet.group.cut.clear();
        fleet.run(1000 * MS);
        assert!(is_taken(fleet.answer(take).as_ref()));

        fleet.unlock(guard);
        fleet.run(MOMENT);
        fleet.granted(rival).is_some()
    });
}

/// L3: the member that has missed the renewal closes the hold before its deadline.
#[test]
fn renewal_needs_all_members() {
    needs(Mutation::RenewedByMajority, |mutation| {
        let mut fleet = Fleet::new(3, mutation);
        let hold = fleet.hold(0, 1000 * MS);
        fleet.run(400 * MS);

        fleet.group.cut.insert((0, 2));
        let is_extended = fleet.extends(0, hold);
        fleet.run(400 * MS);
        is_extended && fleet.state(0, hold) != Some(State::Held)
    });
}

/// L6: an excluded member grants the lock within its lease, while the next view renews the hold.
#[test]
fn hold_ends_in_two_steps() {
    needs(Mutation::EndsAtOnce, |mutation| {
        let mut fleet = Fleet::new(3, mutation);
        let guard = fleet.guard(2, Access::Exclusive);
        let rival = fleet.wait(2, Access::Exclusive);
        let hold = fleet.convert(guard, terms(1000 * MS)).id;

        (0..2).for_each(|peer| fleet.group.set_link(2, peer, false));
        fleet.run(MOMENT);
        assert!((0..4).all(|_| fleet.extends(0, hold)));

        fleet.granted(rival).is_some()
    });
}

/// L8: the timer of an excluded member has run out, and its message arrives after it has joined again.
#[test]
fn message_of_an_earlier_view_closes_no_hold() {
    needs(Mutation::AnyView, |mutation| {
        let mut fleet = Fleet::new(3, mutation);
        let hold = fleet.hold(0, MINUTE);
        for is_up in [false, true] {
            (0..2).for_each(|peer| fleet.group.set_link(2, peer, is_up));
            fleet.run(3000 * MS);
        }
        assert_eq!(fleet.group.view_size(0), Some((3, 3)));

        fleet.deliver(2, 0, 1, vec![Change::Close(hold)]);
        !fleet.extends(1, hold)
    });
}

/// L8: a take succeeds after the proposer has copied its table.
#[test]
fn wedged_member_does_not_reply() {
    let loses_hold = |seed, mutation| {
        let mut fleet = Fleet::of(group(3, seed), mutation);
        let guard = fleet.guard(1, Access::Exclusive);
        fleet.group.command(2, Command::Leave);
        fleet.group.run_until(|group| group.change(0).wedged);

        let answer = fleet.take(guard, terms(TTL));
        assert_eq!(fleet.group.view_number(0), Some(2));
        is_taken(answer.as_ref()) && fleet.holds(0).count() == 0
    };
    needs(Mutation::WedgedReplies, |mutation| (0..10).any(|seed| loses_hold(seed, mutation)));
}

/// L11: all members lose power directly after the answer.
#[test]
fn reply_waits_for_the_disk() {
    needs(Mutation::RepliesBeforeSave, |mutation| {
        let mut fleet = Fleet::new(3, mutation);
        let guard = fleet.guard(0, Access::Exclusive);
        fleet.are_disks_working = false;
        let answer = fleet.take(guard, terms(MINUTE));

        fleet.cut_power();
        is_taken(answer.as_ref()) && fleet.holds(0).count() == 0
    });
}

/// L15: a member crashes while another one receives a large message.
#[test]
fn holds_return_while_the_next_view_waits_for_a_transfer() {
    // Without a total order, only this test reports the pace.
    let without_order = |node| {
        let mut config = config(node, 3, node as u128, false);
        config.group.as_mut().unwrap().order = None;
        config
    };
    let set_underway = |fleet: &mut Fleet, underway| {
        let group = fleet.group.machines.get_mut(&1).unwrap().group.as_mut().unwrap();
        let pace = multicast::Pace { underway, ..Default::default() };
        let input = Input::Command(change::Command::Pace(pace));
        let scheduler = &mut fleet.group.scheduler;
        effects_of(&mut group.change.machine, input, scheduler.now, &mut scheduler.rng, None);
        fleet.run(1000 * MS);
    };
    let mut fleet = Fleet::of(group_of(3, 1, without_order), None);
    let hold = fleet.hold(0, MINUTE);

    set_underway(&mut fleet, u64::MAX);
    fleet.group.kill(2);
    let renewal = fleet.send(0, |ticket| Ask::Renew { ticket, ids: vec![hold] });
    fleet.run(1000 * MS);
    assert_eq!(fleet.answer(renewal), Some(Answer::Renewed(vec![Renewal::Undecided])));
    assert_eq!(fleet.holds(0).obstacle(), Some(Refusal::Stalled));

    let rival = fleet.wait(1, Access::Exclusive);
    let back = fleet.give_back(0, hold);
    fleet.run(2 * LEASE);
    let guard = fleet.granted(back).unwrap();

    // The release keeps an exchange open, for which a take must not wait.
    let release =
        fleet.send(0, |ticket| Ask::Release { ticket, lock: lock(), id: hold, is_holder: true });
    assert_eq!(fleet.take(guard, terms(MINUTE)), Some(Answer::Refused(Refusal::Stalled)));
    assert_eq!(fleet.ask(0, |ticket| Ask::Renew { ticket, ids: Vec::new() }), None);

    set_underway(&mut fleet, 0);
    assert_eq!(fleet.group.members(0), [0, 1]);
    assert_eq!(fleet.answer(release), Some(Answer::Released));
    fleet.convert(guard, terms(MINUTE));
    assert!(fleet.granted(rival).is_none());
}

/// L15: the home of the lock may be the member that is lost.
#[test]
fn idle_token_stays_with_its_hold() {
    let forgetful = |node| {
        let mut config = config(node, 3, node as u128, false);
        config.group.as_mut().unwrap().lock.as_mut().unwrap().idle = Some(1000 * MS);
        config
    };
    let mut fleet = Fleet::of(group_of(3, 1, forgetful), None);
    let hold = fleet.hold(2, MINUTE);
    fleet.run(10_000 * MS);

    fleet.group.cut.extend([(2, 0), (2, 1)]);
    let back = fleet.give_back(2, hold);
    assert!(fleet.granted(back).is_some());
}

/// L13: the first of two members restarts with an old disk, and proposes the next view.
#[test]
fn restarted_proposer_takes_the_table_of_a_running_member() {
    needs(Mutation::TrustsOwnDisk, |mutation| {
        let mut fleet = Fleet::new(2, mutation);
        let hold = fleet.hold(1, MINUTE);

        // The running member waits for the first one, because that has begun a ballot before its crash.
        fleet.group.remove(0);
        fleet.group.records.get_mut(&0).unwrap().promised =
            Some(Ballot { round: 1, ..Ballot::default() });
        fleet.disks.remove(&0);
        fleet.restart(0);
        fleet.run(5000 * MS);

        !fleet.extends(1, hold)
    });
}

/// L13: all members restart, and the disk of the proposer is old.
#[test]
fn restarted_proposer_merges_all_disks() {
    needs(Mutation::TrustsOwnDisk, |mutation| {
        let mut fleet = Fleet::new(3, mutation);
        let hold = fleet.hold(1, MINUTE);

        fleet.disks.remove(&0);
        fleet.cut_power();
        !matches!(fleet.renew(1, hold), Some(Renewal::Broken(_)))
    });
}

/// L14: the hold ends while its client waits for the token, and the next client takes its permit.
#[test]
fn ended_hold_does_not_return() {
    needs(Mutation::ReturnsClosed, |mutation| {
        let mut fleet = Fleet::new(3, mutation);
        let permit = Access::Counted(2);
        let guards = [0, 0].map(|node| fleet.guard(node, permit));
        let [first, _] = guards.map(|guard| fleet.convert(guard, terms(MINUTE)).id);

        let next = fleet.wait(1, permit);
        let back = fleet.give_back(0, first);
        fleet.release(2, first);
        fleet.convert(fleet.granted(next).unwrap(), terms(MINUTE));

        fleet.run(MOMENT);
        fleet.granted(back).is_some()
    });
}
