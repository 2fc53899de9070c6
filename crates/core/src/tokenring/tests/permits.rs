//! Shared and counted locks: how permits are granted and recalled.

use super::{
    steps::{Hand, lock_with_home},
    *,
};

const SHARED: Access = Access::Shared;
const ALONE: Access = Access::Exclusive;

fn none(_: usize, _: usize, _: &Body) -> bool {
    false
}

/// Three members whose clients want one lock.
struct Readers {
    hand: Hand,
    lock: LockName,
}

impl Readers {
    fn new() -> Self {
        let hand = Hand::new(3, Mode::Rest);
        Self { hand, lock: lock_with_home(3, 0) }
    }

    fn want(&mut self, i: usize, ticket: Ticket, access: Access) {
        self.hand.want(i, &self.lock, ticket, access, Wait::Queue);
        self.hand.deliver(none);
    }

    fn try_to(&mut self, i: usize, ticket: Ticket, access: Access) {
        self.hand.want(i, &self.lock, ticket, access, Wait::Try);
        self.hand.deliver(none);
    }

    fn unlock(&mut self, i: usize, ticket: Ticket) {
        let lock = self.lock.clone();
        self.hand.input(i, Input::Command(Command::Unlock { lock, ticket }));
        self.hand.deliver(none);
    }

    /// Returns ticket, fence and slot of each grant so far.
    fn grants(&self) -> Vec<(Ticket, u64, u16)> {
        let grant = |(_, event): &(NodeId, Event)| match event {
            Event::Granted { ticket, fence, slot, .. } => Some((*ticket, *fence, *slot)),
            _ => None,
        };
        self.hand.events.iter().filter_map(grant).collect()
    }

    fn refusals(&self) -> Vec<(Ticket, Refusal)> {
        let refusal = |(_, event): &(NodeId, Event)| match event {
            Event::Refused { ticket, reason, .. } => Some((*ticket, reason.clone())),
            _ => None,
        };
        self.hand.events.iter().filter_map(refusal).collect()
    }

    fn holders(&self, i: usize) -> Vec<(u64, u16)> {
        let status = self.hand.m[&id(i)].status();
        let lock = status.locks.into_iter().find(|lock| lock.lock == self.lock);
        lock.map(|lock| lock.holders.iter().map(|holder| (holder.fence, holder.slot)).collect())
            .unwrap_or_default()
    }
}

#[test]
fn waiting_writer_stops_later_readers() {
    let mut readers = Readers::new();
    for i in 0..3 {
        readers.want(i, i as u64, SHARED);
    }
    assert_eq!(readers.grants(), [(0, 1, 0), (1, 2, 0), (2, 3, 0)]);
    assert_eq!(readers.holders(2), [(3, 0), (1, 0), (2, 0)], "the table, and its own");
    readers.want(1, 10, ALONE);
    readers.want(0, 11, SHARED);
    readers.want(1, 12, SHARED);
    assert_eq!(readers.grants().len(), 3);
    readers.unlock(0, 0);
    readers.unlock(1, 1);
    assert_eq!(readers.grants().len(), 3, "one reader is left");
    readers.unlock(2, 2);
    assert_eq!(readers.grants()[3..], [(10, 4, 0)]);
    readers.unlock(1, 10);
    assert_eq!(readers.grants()[4..], [(12, 5, 0), (11, 6, 0)], "and now both at once");
}

/// The second reader comes before the first one ends, but after the writer.
#[test]
fn overlapping_readers_do_not_starve_writer() {
    let mut readers = Readers::new();
    readers.want(0, 0, SHARED);
    readers.want(1, 100, ALONE);
    readers.want(2, 1, SHARED);
    readers.unlock(0, 0);
    assert_eq!(readers.grants().last(), Some(&(100, 2, 0)));
}

/// Readers behind a writer do not wait for a timer if the writer gives up.
#[test]
fn cancelled_writer_releases_readers() {
    let mut readers = Readers::new();
    readers.want(0, 1, SHARED);
    readers.want(1, 2, ALONE);
    readers.want(1, 3, SHARED);
    readers.want(2, 4, SHARED);
    assert_eq!(readers.grants().len(), 1);
    readers.unlock(1, 2);
    assert_eq!(readers.refusals(), [(2, Refusal::Cancelled)]);
    assert_eq!(readers.grants()[1..], [(3, 2, 0), (4, 3, 0)]);
}

#[test]
fn permit_has_one_holder() {
    let mut readers = Readers::new();
    let two = Access::Counted(2);
    for (ticket, i) in [(1, 0), (2, 1), (3, 2), (4, 0)] {
        readers.want(i, ticket, two);
    }
    assert_eq!(readers.grants(), [(1, 1, 0), (2, 2, 1)]);
    // The next holder of a permit has a larger fence.
    readers.unlock(0, 1);
    assert_eq!(readers.grants()[2..], [(3, 3, 0)]);
    readers.unlock(1, 2);
    assert_eq!(readers.grants()[3..], [(4, 4, 1)]);
    readers.unlock(2, 3);
    readers.unlock(0, 4);
    readers.want(1, 5, two);
    assert_eq!(readers.grants()[4..], [(5, 5, 0)]);
}

#[test]
fn lock_in_use_refuses_other_kind() {
    let mut readers = Readers::new();
    readers.want(0, 1, Access::Counted(2));
    for (ticket, access) in [(2, Access::Counted(3)), (3, ALONE), (4, SHARED)] {
        readers.want(1, ticket, access);
    }
    let refused = |ticket| (ticket, Refusal::OtherKind(Kind::Counted(2)));
    assert_eq!(readers.refusals(), [refused(2), refused(3), refused(4)]);
    for (ticket, permits) in [(5, 0), (6, PERMITS_MAX + 1)] {
        readers.want(1, ticket, Access::Counted(permits));
        assert_eq!(readers.refusals().pop(), Some((ticket, Refusal::NoSuchPermits)));
    }
    readers.want(1, 7, Access::Counted(2));
    assert_eq!(readers.grants().len(), 2, "nobody is held up");

    let mut readers = Readers::new();
    readers.want(0, 1, ALONE);
    readers.want(1, 2, Access::Counted(2));
    assert_eq!(readers.refusals(), []);
    // After the lock is released, the next grant decides how it is used.
    readers.unlock(0, 1);
    assert_eq!((readers.refusals().len(), readers.grants().len()), (0, 2));
    readers.want(2, 3, ALONE);
    assert_eq!(readers.refusals(), [(3, Refusal::OtherKind(Kind::Counted(2)))]);
    readers.unlock(1, 2);
    readers.want(2, 4, ALONE);
    assert_eq!((readers.refusals().len(), readers.grants().len()), (1, 3));
}

/// H14: a recall or its answer may be lost.
#[test]
fn lost_recalls_are_repeated() {
    for lost in 0..4 {
        let mut readers = Readers::new();
        readers.want(1, 1, SHARED);
        let lose = |_: usize, _: usize, body: &Body| match body {
            Body::Recall { .. } => lost & 1 > 0,
            Body::Returned { .. } => lost & 2 > 0,
            _ => false,
        };
        readers.hand.want(2, &readers.lock.clone(), 2, ALONE, Wait::Queue);
        readers.hand.deliver(lose);
        let lock = readers.lock.clone();
        readers.hand.input(1, Input::Command(Command::Unlock { lock, ticket: 1 }));
        readers.hand.deliver(lose);
        for _ in 0..12 {
            readers.hand.tick(none);
        }
        assert_eq!(readers.grants().len(), 2, "{lost}");
    }
}

/// H8: an answer names the fence of its recall.
#[test]
fn late_answer_does_not_end_newer_permit() {
    let mut readers = Readers::new();
    readers.want(1, 1, SHARED);
    readers.unlock(1, 1);
    readers.want(1, 2, SHARED);
    readers.want(2, 3, ALONE);
    let (lock, slots) = (readers.lock.clone(), vec![]);
    let message = Message { view: 1, body: Body::Returned { lock, fence: 1, slots } };
    readers.hand.input(2, Input::Message { from: id(1), message });
    assert_eq!(readers.grants().len(), 2);
}

#[test]
fn try_recalls_permits() {
    let mut readers = Readers::new();
    readers.want(1, 1, SHARED);
    readers.try_to(2, 2, SHARED);
    readers.try_to(0, 3, ALONE);
    assert_eq!(readers.refusals(), [(3, Refusal::NotAvailable)], "without waiting");
    readers.unlock(1, 1);
    readers.unlock(2, 2);
    // The token still lists both permits.
    readers.try_to(1, 4, ALONE);
    assert_eq!(readers.grants().last(), Some(&(4, 3, 0)));
    readers.try_to(0, 5, SHARED);
    assert_eq!(readers.refusals().last(), Some(&(5, Refusal::NotAvailable)));
}

/// The token comes for a try, but is wanted at another member before the try is served.
#[test]
fn try_is_refused_when_token_goes_on() {
    let mut readers = Readers::new();
    let many = Access::Counted(9);
    readers.hand.want(1, &readers.lock, 1, many, Wait::Try);
    // Three clients use up the turn, and one waits at another member.
    for (member, ticket) in [(1, 2), (1, 3), (1, 4), (2, 5)] {
        readers.hand.want(member, &readers.lock, ticket, many, Wait::Queue);
    }
    // The other request arrives before the token.
    readers.hand.deliver(|_, _, body| matches!(body, Body::Pass { .. }));
    readers.hand.tick(none);
    assert_eq!(readers.grants(), [(2, 1, 0), (3, 2, 1), (4, 3, 2), (5, 4, 3)]);
    assert_eq!(readers.refusals(), [(1, Refusal::NotAvailable)]);
}

#[test]
fn sharing_waits_for_stamp_of_new_member() {
    let mut readers = Readers::new();
    let mut next = view(3, Mode::Rest);
    let mut members = next.members.to_vec();
    (members[2].life, members[2].incarnation, next.number) = (InstanceId(9), 2, 2);
    next.members = members.into();
    let install = Command::Install { view: next, placement: Placement::default(), joins: false };
    readers.hand.input(0, Input::Command(install));
    readers.want(0, 1, SHARED);
    assert_eq!((readers.grants().len(), readers.refusals().len()), (0, 0));
    let body = Body::Stamp { stamp: 9, echo: 0, answer: false, shares: true };
    readers.hand.input(0, Input::Message { from: id(2), message: Message { view: 2, body } });
    assert_eq!((readers.grants().len(), readers.refusals().len()), (1, 0));
}

#[test]
fn leaving_member_returns_permits() {
    let mut readers = Readers::new();
    readers.want(1, 1, SHARED);
    readers.want(2, 2, ALONE);
    readers.hand.input(1, Input::Command(Command::Leave));
    readers.hand.deliver(none);
    assert_eq!(readers.grants().len(), 2);
}

/// Readers use up no turns, and granting them needs no recursion.
#[test]
fn many_readers_are_granted_together() {
    let mut readers = Readers::new();
    readers.want(0, 0, ALONE);
    for ticket in 1..=50_000 {
        readers.hand.want(0, &readers.lock.clone(), ticket, SHARED, Wait::Queue);
    }
    readers.want(1, 60_000, ALONE);
    readers.unlock(0, 0);
    assert_eq!(readers.grants().len(), 50_001);
    assert_eq!(readers.hand.holders(&readers.lock), [1]);
}

#[test]
fn waiting_writer_keeps_circulating_token() {
    let mut hand = Hand::new(3, Mode::Circulate);
    let lock = LockName::default_lock();
    let grants = |hand: &Hand| {
        hand.events.iter().filter(|(_, event)| matches!(event, Event::Granted { .. })).count()
    };
    hand.want(0, &lock, 1, SHARED, Wait::Queue);
    for _ in 0..2 {
        hand.tick(none);
    }
    hand.want(1, &lock, 2, ALONE, Wait::Queue);
    for _ in 0..20 {
        hand.tick(none);
    }
    assert_eq!((grants(&hand), hand.holders(&lock)), (1, vec![1]));
    hand.input(1, Input::Command(Command::Unlock { lock: lock.clone(), ticket: 2 }));
    let hops = |hand: &Hand| {
        hand.events.iter().filter(|(_, event)| matches!(event, Event::Token { .. })).count()
    };
    let before = hops(&hand);
    for _ in 0..20 {
        hand.tick(none);
    }
    assert!(hops(&hand) > before, "it goes on when nobody waits any more");
    hand.want(1, &lock, 3, ALONE, Wait::Queue);
    for _ in 0..20 {
        hand.tick(none);
    }
    hand.input(0, Input::Command(Command::Unlock { lock, ticket: 1 }));
    hand.deliver(none);
    assert_eq!(grants(&hand), 2);
}
