//! Shared and counted locks: how permits are granted and recalled.

use super::*;
use crate::testing::instance_id;
use Access::{Counted, Exclusive, Shared};

/// The lock of these tests, whose home is member 0.
fn contested() -> LockName {
    lock_with_home(3, 0)
}

impl Stepper {
    pub(super) fn want(&mut self, i: usize, ticket: Ticket, access: Access) {
        self.input(i, acquire(&contested(), ticket, access, Wait::Queue));
        self.deliver();
    }

    fn try_lock(&mut self, i: usize, ticket: Ticket, access: Access) {
        self.input(i, acquire(&contested(), ticket, access, Wait::Try));
        self.deliver();
    }

    fn release(&mut self, i: usize, ticket: Ticket) {
        self.unlock(i, &contested(), ticket);
    }
}

#[test]
fn waiting_writer_stops_later_readers() {
    let mut net = Stepper::new(3, Mode::Rest);
    for i in 0..3 {
        net.want(i, i as u64, Shared);
    }
    assert_eq!(net.grants(), [(0, 1, 0), (1, 2, 0), (2, 3, 0)]);

    let holders = net.members[2].status().locks.remove(0).holders;
    let holders: Vec<_> = holders.iter().map(|holder| (holder.fence, holder.slot)).collect();
    assert_eq!(holders, [(3, 0), (1, 0), (2, 0)], "the local permit, then those in the token");

    net.want(1, 10, Exclusive);
    net.want(0, 11, Shared);
    net.want(1, 12, Shared);
    assert_eq!(net.grants().len(), 3);

    net.release(0, 0);
    net.release(1, 1);
    assert_eq!(net.grants().len(), 3, "one reader is left");

    net.release(2, 2);
    assert_eq!(net.grants()[3..], [(10, 4, 0)]);

    net.release(1, 10);
    assert_eq!(net.grants()[4..], [(12, 5, 0), (11, 6, 0)], "both readers get the lock together");
}

/// Readers behind a writer do not wait for a timer if the writer gives up.
#[test]
fn cancelled_writer_releases_readers() {
    let mut net = Stepper::new(3, Mode::Rest);
    net.want(0, 1, Shared);
    net.want(1, 2, Exclusive);
    net.want(1, 3, Shared);
    net.want(2, 4, Shared);
    assert_eq!(net.grants().len(), 1);

    net.release(1, 2);
    assert_eq!(net.refusals(), [(2, Refusal::Cancelled)]);
    assert_eq!(net.grants()[1..], [(3, 2, 0), (4, 3, 0)]);
}

#[test]
fn permit_has_one_holder() {
    let mut net = Stepper::new(3, Mode::Rest);
    let two = Counted(2);
    for (ticket, i) in [(1, 0), (2, 1), (3, 2), (4, 0)] {
        net.want(i, ticket, two);
    }
    assert_eq!(net.grants(), [(1, 1, 0), (2, 2, 1)]);

    // The next holder of a permit has a larger fence.
    net.release(0, 1);
    assert_eq!(net.grants()[2..], [(3, 3, 0)]);
    net.release(1, 2);
    assert_eq!(net.grants()[3..], [(4, 4, 1)]);

    net.release(2, 3);
    net.release(0, 4);
    net.want(1, 5, two);
    assert_eq!(net.grants()[4..], [(5, 5, 0)]);
}

#[test]
fn lock_in_use_refuses_other_kind() {
    let mut net = Stepper::new(3, Mode::Rest);
    net.want(0, 1, Counted(2));
    for (ticket, access) in [(2, Counted(3)), (3, Exclusive), (4, Shared)] {
        net.want(1, ticket, access);
    }
    let refused = |ticket| (ticket, Refusal::OtherKind(Kind::Counted(2)));
    assert_eq!(net.refusals(), [refused(2), refused(3), refused(4)]);

    for (ticket, permits) in [(5, 0), (6, PERMITS_MAX + 1)] {
        net.want(1, ticket, Counted(permits));
        assert_eq!(net.refusals().pop(), Some((ticket, Refusal::NoSuchPermits)));
    }

    net.want(1, 7, Counted(2));
    assert_eq!(net.grants().len(), 2, "refused clients do not block others");

    let mut net = Stepper::new(3, Mode::Rest);
    net.want(0, 1, Exclusive);
    net.want(1, 2, Counted(2));
    assert_eq!(net.refusals(), []);

    // After the lock is released, the next grant decides how it is used.
    net.release(0, 1);
    assert_eq!((net.refusals().len(), net.grants().len()), (0, 2));
    net.want(2, 3, Exclusive);
    assert_eq!(net.refusals(), [(3, Refusal::OtherKind(Kind::Counted(2)))]);

    net.release(1, 2);
    net.want(2, 4, Exclusive);
    assert_eq!((net.refusals().len(), net.grants().len()), (1, 3));
}

/// H14: a recall or its answer may be lost.
#[test]
fn lost_recalls_are_repeated() {
    for lost in 0..4 {
        let mut net = Stepper::new(3, Mode::Rest);
        net.want(1, 1, Shared);
        let is_lost = |body: &Body| match body {
            Body::Recall { .. } => lost & 1 > 0,
            Body::Returned { .. } => lost & 2 > 0,
            _ => false,
        };

        net.input(2, lock(&contested(), 2));
        net.deliver_except(is_lost);
        net.input(1, unlock(&contested(), 1));
        net.deliver_except(is_lost);

        net.tick(12);
        assert_eq!(net.grants().len(), 2, "{lost}");
    }
}

/// H8: an answer names the fence of its recall.
#[test]
fn late_answer_does_not_end_newer_permit() {
    let mut net = Stepper::new(3, Mode::Rest);
    net.want(1, 1, Shared);
    net.release(1, 1);
    net.want(1, 2, Shared);
    net.want(2, 3, Exclusive);

    net.input(2, message(1, 1, Body::Returned { lock: contested(), fence: 1, slots: vec![] }));
    assert_eq!(net.grants().len(), 2);
}

#[test]
fn try_does_not_wait() {
    let mut net = Stepper::new(3, Mode::Rest);
    net.try_lock(1, 1, Exclusive);
    net.try_lock(2, 2, Exclusive);
    assert_eq!(net.refusals(), [(2, Refusal::NotAvailable)]);

    net.release(1, 1);
    net.try_lock(2, 3, Exclusive);
    assert_eq!(net.grants(), [(1, 1, 0), (3, 2, 0)]);
}

#[test]
fn try_recalls_permits() {
    let mut net = Stepper::new(3, Mode::Rest);
    net.want(1, 1, Shared);
    net.try_lock(2, 2, Shared);
    net.try_lock(0, 3, Exclusive);
    assert_eq!(net.refusals(), [(3, Refusal::NotAvailable)]);

    net.release(1, 1);
    net.release(2, 2);
    // The token still lists both permits.
    net.try_lock(1, 4, Exclusive);
    assert_eq!(net.grants().last(), Some(&(4, 3, 0)));

    net.try_lock(0, 5, Shared);
    assert_eq!(net.refusals().last(), Some(&(5, Refusal::NotAvailable)));
}

/// The token comes for a try, but is wanted at another member before the try is served.
#[test]
fn try_is_refused_when_token_leaves() {
    let mut net = Stepper::new(3, Mode::Rest);
    let many = Counted(9);
    net.input(1, acquire(&contested(), 1, many, Wait::Try));

    // Three clients use up the turn, and one waits at another member.
    for (member, ticket) in [(1, 2), (1, 3), (1, 4), (2, 5)] {
        net.input(member, acquire(&contested(), ticket, many, Wait::Queue));
    }

    // The other request arrives before the token.
    net.deliver_except(|body| matches!(body, Body::Pass { .. }));
    net.tick(1);

    assert_eq!(net.grants(), [(2, 1, 0), (3, 2, 1), (4, 3, 2), (5, 4, 3)]);
    assert_eq!(net.refusals(), [(1, Refusal::NotAvailable)]);
}

#[test]
fn sharing_needs_no_stamp_of_a_new_member() {
    let mut net = Stepper::new(3, Mode::Rest);
    let restarted = Member { life: instance_id(9), incarnation: 2, ..member(2) };
    let next = view_of(2, [member(0), member(1), restarted]);
    let install = Command::Install { view: next, placement: Placement::default(), joins: false };
    net.input(0, Input::Command(install));

    net.want(0, 1, Shared);
    assert_eq!((net.grants().len(), net.refusals().len()), (1, 0));
}

#[test]
fn leaving_member_returns_permits() {
    let mut net = Stepper::new(3, Mode::Rest);
    net.want(1, 1, Shared);
    net.want(2, 2, Exclusive);

    net.input(1, Input::Command(Command::Leave));
    net.deliver();
    assert_eq!(net.grants().len(), 2);
}

/// Readers use up no turns, and granting them needs no recursion.
#[test]
fn many_readers_are_granted_together() {
    let mut net = Stepper::new(3, Mode::Rest);
    net.want(0, 0, Exclusive);
    let lock = contested();
    (1..=50_000).for_each(|ticket| net.input(0, acquire(&lock, ticket, Shared, Wait::Queue)));
    net.want(1, 60_000, Exclusive);

    net.release(0, 0);
    assert_eq!(net.grants().len(), 50_001);
    assert_eq!(net.token_at(&lock), [1]);
}

#[test]
fn waiting_writer_keeps_circulating_token() {
    let mut net = Stepper::new(3, Mode::Circulate);
    let name = name("default");
    net.input(0, acquire(&name, 1, Shared, Wait::Queue));
    net.tick(2);

    net.lock(1, &name, 2);
    net.tick(20);
    assert_eq!((net.grants().len(), net.token_at(&name)), (1, vec![1]));

    net.input(1, unlock(&name, 2));
    let before = net.events.len();
    net.tick(20);
    let is_visit = |(_, event): &(usize, Event)| matches!(event, Event::Token { .. });
    let has_moved = net.events[before..].iter().any(is_visit);
    assert!(has_moved, "the token circulates again once the writer gives up");

    net.lock(1, &name, 3);
    net.tick(20);
    net.unlock(0, &name, 1);
    assert_eq!(net.grants().len(), 2);
}
