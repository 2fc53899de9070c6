//! The answers to requests about holds, and the effect of holds on waiting clients and on records.

use super::*;
use crate::holds::{Change, NOTE_BYTES_MAX, TABLE_BYTES_MAX};

fn refused(refusal: Refusal) -> Answer {
    Answer::Refused(refusal)
}

fn detached() -> Terms {
    Terms { is_detached: true, ..terms(TTL) }
}

fn breaking(ticket: u64) -> Ask {
    Ask::Break { ticket, lock: lock(), by: "root".parse().unwrap() }
}

impl Fleet {
    /// Returns a group of one whose view has begun with holds of at least this size in total.
    fn with_table(bytes: usize, ttl: Duration) -> Self {
        let hold = |number: usize| Hold {
            id: HoldId(number as u64),
            lock: LockName::new(&format!("{number:0200}")).unwrap(),
            fence: 1,
            access: Access::Exclusive,
            slot: 0,
            terms: Terms { note: "x".repeat(NOTE_BYTES_MAX).parse().ok(), ..terms(ttl) },
            state: State::Held,
        };
        let holds = (0..bytes.div_ceil(hold(0).encode().len())).map(hold);
        let holds = holds.map(|hold| (hold.id, hold)).collect();

        let mut fleet = Self::new(1, None);
        fleet.disks.insert(0, Saved::new(1, holds));
        fleet.cut_power();
        fleet
    }
}

#[test]
fn wrong_release_changes_nothing() {
    let mut fleet = Fleet::new(3, None);
    let hold = fleet.hold(0, TTL);
    let other = LockName::new("other").unwrap();

    for (lock, id, is_holder, refusal) in [
        (other, hold, true, Refusal::OtherLock(lock())),
        (lock(), hold, false, Refusal::Running(name(7))),
        (lock(), HoldId(!hold.0), true, Refusal::Unknown),
    ] {
        let answer = fleet.ask(1, |ticket| Ask::Release { ticket, lock, id, is_holder });
        assert_eq!(answer, Some(refused(refusal)));
    }
    assert!(fleet.extends(2, hold));
}

#[test]
fn anybody_can_release_a_detached_hold() {
    let mut fleet = Fleet::new(3, None);
    let guard = fleet.guard(0, Access::Exclusive);
    let id = fleet.convert(guard, detached()).id;

    let release = |ticket| Ask::Release { ticket, lock: lock(), id, is_holder: false };
    assert_eq!(fleet.ask(2, release), Some(Answer::Released));
    assert_eq!(fleet.ask(1, release), Some(refused(Refusal::Unknown)));
    assert_eq!(fleet.renew(0, id), Some(Renewal::Ended));
}

#[test]
fn long_hold_needs_a_disk_at_every_member() {
    let mut fleet = Fleet::new(3, None);
    fleet.group.kill(2);
    fleet.group.replace(config(2, 3, 100, false));
    fleet.run(5000 * MS);

    let guard = fleet.guard(0, Access::Exclusive);
    for terms in [detached(), terms(TTL + MS)] {
        assert_eq!(fleet.take(guard, terms), Some(refused(Refusal::NoDisk(name(2)))));
    }
    fleet.convert(guard, terms(TTL));
    assert_eq!(fleet.holds(2).count(), 1, "the refused holds have ended");
}

#[test]
fn cancelled_take_frees_the_lock() {
    let mut fleet = Fleet::new(3, None);
    let guard = fleet.guard(0, Access::Exclusive);
    let take = fleet.begin_take(guard, terms(TTL));
    fleet.group.command(0, Command::Holds(Ask::Cancel(take)));
    fleet.unlock(guard);

    fleet.run(MOMENT);
    fleet.guard(1, Access::Exclusive);
    assert_eq!(fleet.answer(take), None);
}

#[test]
fn full_table_refuses_a_take() {
    let mut fleet = Fleet::with_table(TABLE_BYTES_MAX, Duration::from_mins(1));
    fleet.run(2 * LEASE);
    let count = fleet.holds(0).count();

    let guard = fleet.guard(0, Access::Exclusive);
    assert_eq!(fleet.take(guard, terms(TTL)), Some(refused(Refusal::TooMany)));
    assert_eq!(fleet.holds(0).count(), count);
}

#[test]
fn permit_keeps_its_slot() {
    let mut fleet = Fleet::new(3, None);
    let permit = Access::Counted(2);
    let [first, second] = [0, 1].map(|node| fleet.guard(node, permit));
    let hold = fleet.convert(second, terms(TTL));
    fleet.unlock(first);

    // The return gets its own permit, although an earlier one is free.
    let back = fleet.give_back(0, hold.id);
    let back = fleet.granted(back).unwrap();
    assert_eq!((hold.slot, back.slot), (1, 1));
    fleet.unlock(back);

    assert_eq!(fleet.guard(2, permit).slot, 0);
    let third = fleet.wait(2, permit);
    assert!(fleet.granted(third).is_none());

    fleet.release(1, hold.id);
    assert_eq!(fleet.granted(third).unwrap().slot, 1);
}

#[test]
fn waiters_keep_their_order() {
    let mut fleet = Fleet::new(3, None);
    let hold = fleet.hold(0, TTL);
    let waiters = [2, 2, 1].map(|node| fleet.wait(node, Access::Exclusive));
    assert!(waiters.iter().all(|ticket| fleet.granted(*ticket).is_none()));

    fleet.release(0, hold);
    for ticket in waiters {
        fleet.unlock(fleet.granted(ticket).expect("it is the turn of this client"));
        fleet.run(MOMENT);
    }
}

#[test]
fn broken_hold_blocks_its_lock_until_the_release() {
    let mut fleet = Fleet::new(3, None);
    let hold = fleet.hold(0, TTL);
    let before = fleet.holds(0).get(hold).unwrap().clone();
    let rival = fleet.wait(1, Access::Exclusive);

    // The break is repeated in the next view.
    fleet.group.remove(2);
    let ticket = fleet.send(1, breaking);
    fleet.run(MOMENT);
    fleet.group.kill(2);
    fleet.run(1000 * MS);
    assert_eq!(fleet.answer(ticket), Some(Answer::Broken(vec![before])));

    assert_eq!(fleet.renew(0, hold), Some(Renewal::Broken("root".parse().unwrap())));
    assert!(fleet.granted(rival).is_none());
    fleet.release(0, hold);
    assert!(fleet.granted(rival).is_some());
}

#[test]
fn broken_hold_lasts_while_it_is_renewed_unless_it_is_detached() {
    for terms in [terms(TTL), detached()] {
        let is_detached = terms.is_detached;
        let mut fleet = Fleet::new(3, None);
        let guard = fleet.guard(0, Access::Exclusive);
        let hold = fleet.convert(guard, terms).id;
        let rival = fleet.wait(1, Access::Exclusive);
        fleet.ask(1, breaking);

        for _ in 0..4 {
            assert!(!fleet.extends(2, hold));
            fleet.run(TTL / 2);
        }
        assert_eq!(fleet.granted(rival).is_some(), is_detached);

        fleet.run(TTL);
        assert!(fleet.granted(rival).is_some());
    }
}

/// The late member could otherwise propose a view in which the hold is not broken.
#[test]
fn break_waits_for_a_take_that_it_has_overtaken() {
    let mut fleet = Fleet::new(3, None);
    let guard = fleet.guard(1, Access::Exclusive);
    fleet.group.cut.insert((1, 0));
    let take = fleet.begin_take(guard, terms(TTL));
    fleet.run(MOMENT);

    let ticket = fleet.send(2, breaking);
    fleet.run(MOMENT);
    assert_eq!(fleet.answer(ticket), None);

    let hold = fleet.holds(2).of_lock(&lock()).next().unwrap().clone();
    fleet.deliver(1, 0, 1, vec![Change::Take(hold.clone().into())]);
    fleet.run(MOMENT);
    assert!(matches!(fleet.answer(ticket), Some(Answer::Broken(_))));
    assert_eq!(fleet.state(0, hold.id), Some(hold.state));

    fleet.group.cut.clear();
    fleet.run(TTL / 4);
    assert!(matches!(fleet.answer(take), Some(Answer::Refused(Refusal::Broken(_)))));
}

#[test]
fn break_does_not_claim_a_take_that_the_next_view_repeats() {
    let mut fleet = Fleet::new(4, None);
    let guard = fleet.guard(1, Access::Exclusive);
    fleet.group.cut.extend([(1, 0), (1, 3)]);
    fleet.begin_take(guard, terms(TTL));
    fleet.run(MOMENT);

    let ticket = fleet.send(2, breaking);
    fleet.run(MOMENT);
    let hold = fleet.holds(2).of_lock(&lock()).next().unwrap().id;

    // The proposer of the next view lacks the hold.
    fleet.group.command(3, Command::Leave);
    fleet.run(MOMENT);
    fleet.group.cut.clear();
    fleet.run(TTL / 4);

    let Some(Answer::Broken(broken)) = fleet.answer(ticket) else { panic!("no answer") };
    assert_eq!(broken.is_empty(), fleet.state(0, hold) == Some(State::Held));
}

#[test]
fn chosen_id_is_refused_while_it_is_in_use() {
    let mut fleet = Fleet::new(3, None);
    let mut take = || {
        let Guard { fence, access, slot, .. } = fleet.guard(0, Access::Shared);
        let hold = Hold::new(HoldId(7), lock(), fence, access, slot, terms(TTL)).into();
        fleet.ask(0, |ticket| Ask::TakeAs { ticket, hold })
    };

    assert!(matches!(take(), Some(Answer::Taken(_))));
    assert_eq!(take(), Some(refused(Refusal::IdInUse)));
    assert!(fleet.extends(1, HoldId(7)));
}

#[test]
fn break_can_name_one_holder() {
    let mut fleet = Fleet::new(3, None);
    let readers = [0, 1].map(|node| {
        let guard = fleet.guard(node, Access::Shared);
        fleet.convert(guard, terms(TTL))
    });

    let fences = vec![readers[0].fence];
    fleet.ask(2, |ticket| Ask::BreakOnly {
        ticket,
        lock: lock(),
        by: "root".parse().unwrap(),
        fences,
    });
    assert_eq!(readers.map(|hold| fleet.extends(2, hold.id)), [false, true]);
}

/// L10.
#[test]
fn restarts_neither_prolong_nor_shorten_a_hold() {
    let mut fleet = Fleet::new(3, None);
    let hold = fleet.hold(0, 100 * TTL);
    let end = fleet.holds(0).expiry(hold).unwrap();

    for node in [0, 1, 2, 0, 1, 2] {
        fleet.group.remove(node);
        fleet.restart(node);
        fleet.run(TTL);
        assert!((end..end + MOMENT).contains(&fleet.holds(node).expiry(hold).unwrap()));
    }
}
