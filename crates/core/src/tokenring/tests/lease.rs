//! The lease and the guards of one member, effect by effect.

use super::*;

impl Single {
    /// Like [`Self::leased`], and client 1 holds lock "a".
    pub(super) fn holder() -> Self {
        let mut node = Self::leased(0);
        node.receive(1, pass(1, false));
        assert_eq!(node.granted(1), Some(8));
        node
    }

    /// Returns the fence if the lock is granted at once.
    pub(super) fn granted(&mut self, ticket: Ticket) -> Option<u64> {
        fence(&self.lock(ticket, Wait::Queue))
    }

    pub(super) fn lease(&self) -> Time {
        self.machine.lease_until(self.now)
    }

    pub(super) fn guards(&self) -> usize {
        self.machine.guards().count()
    }

    pub(super) fn request_from(&mut self, requester: u16) -> Vec<Out> {
        let lock = name("a");
        self.receive(requester.into(), Body::Request { lock, requester, number: 1, hops: 0 })
    }

    pub(super) fn has_token(&self) -> bool {
        self.machine.tokens().next().is_some()
    }
}

pub(super) fn fence(effects: &[Out]) -> Option<u64> {
    effects.iter().find_map(|effect| match effect {
        Effect::Emit(Event::Granted { fence, .. }) => Some(*fence),
        _ => None,
    })
}

/// Passes the token of lock "a" after 7 grants.
pub(super) fn pass(number: u64, fresh: bool) -> Body {
    let token = Token { sequence: 7, ..Token::new(3, 0, fresh) };
    Body::Pass { number, lock: name("a"), token }
}

/// A stamp with the reading of second `at`.
fn sent_stamp(to: usize, at: u64, echo: u64, answer: bool) -> Out {
    send(to, stamp(at * SECOND, echo, answer))
}

pub(super) fn lost(ticket: Ticket, fence: u64, reason: Loss) -> Out {
    Effect::Emit(Event::Lost { lock: name("a"), ticket, fence, reason })
}

pub(super) fn refused(ticket: Ticket, reason: Refusal) -> Out {
    Effect::Emit(Event::Refused { lock: name("a"), ticket, reason })
}

pub(super) fn sends(effects: &[Out]) -> usize {
    effects.iter().filter(|effect| matches!(effect, Effect::Send { .. })).count()
}

// ---- Lease ----

#[test]
fn lease_starts_at_reading_returned_by_quorum() {
    let mut node = Single::new(1, 3);
    let stamps = [sent_stamp(2, 10, 0, true), sent_stamp(0, 10, 0, true)];
    assert_eq!(node.install_view(view(3, Mode::Rest), Placement::default()), stamps);
    assert_eq!(node.lease(), Time::ZERO);

    node.now = seconds(12);
    node.echo(2, 10);
    assert_eq!(node.lease(), seconds(15));
}

#[test]
fn lease_needs_quorum_with_tie_rule() {
    let lease = |me: usize, n: usize, echoes: &[(usize, u64)]| {
        let mut node = Single::installed(me, n);
        node.now = seconds(14);
        for (from, at) in echoes {
            node.echo(*from, *at);
        }
        node.lease()
    };

    assert_eq!(lease(2, 5, &[(0, 13)]), Time::ZERO);
    assert_eq!(lease(2, 5, &[(0, 13), (4, 11)]), seconds(16));
    assert_eq!(lease(2, 5, &[(0, 13), (4, 11), (1, 12)]), seconds(17));

    assert_eq!(lease(2, 4, &[(1, 13)]), Time::ZERO, "half of the members, without the first");
    assert_eq!(lease(2, 4, &[(1, 13), (0, 12)]), seconds(17));
    assert_eq!(lease(2, 4, &[(1, 13), (3, 12)]), seconds(17));

    assert_eq!(lease(1, 2, &[]), Time::ZERO);
    assert_eq!(lease(1, 2, &[(0, 13)]), seconds(18));
    assert_eq!(lease(0, 2, &[]), seconds(19), "the first of two members is a quorum");
    assert_eq!(lease(0, 1, &[]), seconds(19));
}

#[test]
fn no_grant_without_lease() {
    for (mutation, at_once) in [(None, false), (Some(Mutation::GrantsWithoutLease), true)] {
        let mut node = Single { mutation, ..Single::installed(0, 3) };
        node.receive(1, pass(1, false));
        assert_eq!(node.granted(1).is_some(), at_once, "{mutation:?}");
        if !at_once {
            assert_eq!(fence(&node.echo(1, 10)), Some(8), "the lock is granted with the lease");
        }
    }
}

#[test]
fn reading_from_the_future_is_ignored() {
    let mut node = Single::installed(0, 3);
    node.echo(1, 11);
    assert_eq!((node.lease(), node.machine.status().ignored), (Time::ZERO, 1));
}

#[test]
fn stamps_leave_with_heartbeats_and_answers() {
    let mut node = Single::leased(0);
    node.now = seconds(11);
    let beat = [sent_stamp(1, 11, 1, false), sent_stamp(2, 11, 0, false)];
    assert_eq!(node.command(Command::Beat), beat);

    // A stamp that needs an answer gets it at once. The answer requests one in turn if that member
    // has not returned a reading yet.
    let needs = |reading| stamp(reading, 0, true);
    assert_eq!(node.receive(1, needs(7)), [sent_stamp(1, 11, 7, false)]);
    assert_eq!(node.receive(2, needs(9)), [sent_stamp(2, 11, 9, true)]);
    assert_eq!(node.receive(2, needs(8)), [sent_stamp(2, 11, 9, true)], "the newest is echoed");

    // Less than half of the lease is left.
    node.now = seconds(13);
    let beat = [sent_stamp(1, 13, 7, true), sent_stamp(2, 13, 9, true)];
    assert_eq!(node.command(Command::Beat), beat);
}

// ---- Guards ----

#[test]
fn expired_guard_stays_invalid() {
    let mut node = Single::holder();
    node.now = seconds(15);

    // The guard expires before the lease is renewed.
    assert_eq!(node.echo(1, 14), [lost(1, 8, Loss::LeaseEnded)]);
    assert_eq!((node.lease(), node.guards()), (seconds(19), 0));
    assert_eq!(node.unlock(1), [refused(1, Refusal::NotHeld)]);
    assert_eq!(node.granted(2), Some(9), "the token is free");
}

#[test]
fn expired_guard_frees_token() {
    let mut node = Single::holder();
    node.request_from(2);

    node.now = seconds(15);
    let effects = node.fire(Timer::Lease);
    assert_eq!(effects[0], lost(1, 8, Loss::LeaseEnded));

    // The token stays for a while, because others may have replaced it.
    assert!(node.has_token());
    assert!(sends(&node.fire(Timer::Repeat)) == 1 && !node.has_token());
}

#[test]
fn one_timer_serves_all_guards() {
    let mut node = Single::leased(0);
    node.receive(1, pass(1, false));
    assert!(node.lock(1, Wait::Queue).contains(&timer(Timer::Lease, Duration::from_secs(5))));
    node.unlock(1);

    node.now = seconds(12);
    node.echo(2, 12);
    let effects = node.lock(2, Wait::Queue);
    assert_eq!((fence(&effects), effects.len()), (Some(9), 1));

    node.now = seconds(15);
    assert_eq!(node.fire(Timer::Lease), [timer(Timer::Lease, Duration::from_secs(2))]);

    node.unlock(2);
    node.now = seconds(17);
    assert_eq!(node.fire(Timer::Lease), [], "nobody has a guard");
}

#[test]
fn removed_member_loses_guards() {
    let mut node = Single::holder();
    node.lock(2, Wait::Queue);

    assert_eq!(node.command(Command::Out)[0], lost(1, 8, Loss::Excluded));
    assert_eq!((node.guards(), node.lease(), node.has_token()), (0, Time::ZERO, false));
    assert_eq!(node.machine.status().locks[0].waiters, 1, "the client still waits");
    assert_eq!(sends(&node.join(Placement::default())), 3, "it requests again");
}

/// The token must move on, because another member may have a lease.
#[test]
fn member_without_lease_passes_token_later() {
    let mut node = Single::leased(0);
    node.now = seconds(16);
    node.receive(1, pass(1, false));
    node.lock(1, Wait::Queue);

    assert_eq!(sends(&node.request_from(2)), 0, "the requester may have no lease either");
    assert_eq!(sends(&node.fire(Timer::Repeat)), 1);
    assert!(!node.has_token());
}

// ---- Wedged ----

/// A wedged member grants, passes and accepts no token (V2), and returns no reading (H6).
#[test]
fn wedged_member_only_reports() {
    let mut node = Single::holder();
    node.receive(1, Body::Pass { number: 3, lock: name("c"), token: Token::new(3, 4, true) });
    node.request_from(2);
    node.command(Command::Wedge);

    let held = |lock, sequence, hops, fresh, kind| {
        let lock = name(lock);
        Known { lock, sequence, hops, fresh, kind, taken: 0 }
    };
    let mut received = vec![Received::default(); 3];
    received[1] = Received { up_to: 1, also: vec![3] };
    let homes = ["a", "c"].into_iter().filter(|lock| home(node.view(), &name(lock)) == 0);
    let report = Report {
        held: vec![held("a", 8, 0, false, Kind::Plain), held("c", 0, 4, true, Kind::Unused)],
        sent: vec![],
        received,
        home: homes.map(name).collect(),
        guards: vec![name("a")],
        permits: vec![],
    };
    assert_eq!(node.machine.report(), report);

    assert_eq!(node.unlock(1), [released(1, 8)]);
    assert_eq!(node.lock(2, Wait::Queue), []);
    assert_eq!(node.receive(1, pass(2, false)), []);
    assert_eq!(node.request_from(1), []);
    assert_eq!(node.command(Command::Beat), []);
    for timer in [Timer::Acknowledge, Timer::Repeat] {
        assert_eq!(node.fire(timer), []);
    }
    assert_eq!(node.receive(1, stamp(9, 0, true)), []);

    node.command(Command::Wedge);
    assert_eq!(node.machine.report(), report, "the report is the same for every ballot");
}

#[test]
fn own_vote_stays_at_promise() {
    let mut node = Single::installed(0, 2);
    let token = Token::new(2, 0, false);
    node.receive(1, Body::Pass { number: 1, lock: name("a"), token });
    assert_eq!(node.granted(1), Some(1));

    node.command(Command::Wedge);
    node.now = seconds(16);
    assert_eq!(node.lease(), seconds(15));
    assert!(node.fire(Timer::Lease).contains(&lost(1, 1, Loss::LeaseEnded)));
}

#[test]
fn wedged_member_counts_returned_readings() {
    let mut node = Single::holder();
    node.now = seconds(12);
    node.command(Command::Wedge);

    node.now = seconds(14);
    node.echo(2, 11);
    assert_eq!(node.lease(), seconds(16));
}
