//! Idle locks are forgotten without breaking an invariant.

use super::*;

/// Returns three members that forget idle locks, and a lock whose home is member 0.
fn setup() -> (Stepper, LockName) {
    let mut net = Stepper::new(3, Mode::Rest);
    for member in &mut net.members {
        member.config.idle = Some(Duration::from_secs(1));
    }
    (net, lock_with_home(3, 0))
}

impl Stepper {
    /// Acquires and releases the lock at member `i`, and returns the fence.
    fn use_lock(&mut self, i: usize, name: &LockName, ticket: Ticket) -> Option<u64> {
        self.lock(i, name, ticket);
        self.unlock(i, name, ticket);
        self.grants().iter().find(|grant| grant.0 == ticket).map(|grant| grant.1)
    }

    /// Fires the idle timer of all members this many times.
    fn check_idle(&mut self, times: usize) {
        for _ in 0..times {
            (0..3).for_each(|i| self.input(i, Input::Timer(Timer::Idle)));
            self.deliver();
        }
    }

    /// Returns how many locks each member remembers.
    fn known(&self) -> [usize; 3] {
        [0, 1, 2].map(|i| self.members[i].known().count())
    }
}

#[test]
fn idle_token_is_forgotten_at_its_home() {
    let (mut net, lock) = setup();
    assert_eq!(net.use_lock(1, &lock, 1), Some(1));

    net.check_idle(1);
    assert_eq!(net.token_at(&lock), [1], "it was used since the last check");

    net.input(1, Input::Timer(Timer::Idle));
    let in_flight = net.queue.make_contiguous();
    assert!(matches!(in_flight, [(1, 0, Message { body: Body::Pass { .. }, .. })]));
    net.deliver();
    assert_eq!(net.token_at(&lock), [0]);

    net.check_idle(2);
    assert_eq!(net.known(), [0, 0, 0]);

    // The new token begins after the floor.
    assert_eq!(net.use_lock(2, &lock, 2), Some(2));
}

#[test]
fn used_lock_is_not_forgotten() {
    let (mut net, lock) = setup();
    for ticket in 1..6 {
        assert_eq!(net.use_lock(1, &lock, ticket), Some(ticket));
        net.check_idle(1);
        assert_eq!(net.token_at(&lock), [1]);
    }

    // The token of a lock in use does not move.
    net.lock(1, &lock, 9);
    net.check_idle(3);
    assert_eq!(net.token_at(&lock), [1]);
}

/// A new token would list no permits.
#[test]
fn token_with_permits_is_not_forgotten() {
    let (mut net, lock) = setup();
    net.want(1, 1, Access::Shared);
    net.want(2, 2, Access::Shared);
    net.unlock(2, &lock, 2);

    net.check_idle(5);
    net.lock(0, &lock, 3);
    assert_eq!(net.grants().len(), 2, "the writer waits for the remaining reader");
}

#[test]
fn token_is_forgotten_after_permits_end() {
    let (mut net, lock) = setup();
    for reader in [1, 2] {
        net.want(reader, reader as u64, Access::Shared);
        net.unlock(reader, &lock, reader as u64);
    }

    net.check_idle(6);
    assert_eq!(net.known(), [0, 0, 0]);
}

#[test]
fn home_keeps_record_of_token_elsewhere() {
    let (mut net, lock) = setup();
    net.lock(1, &lock, 1);

    net.check_idle(4);
    net.lock(0, &lock, 2);
    assert_eq!(net.token_at(&lock), [1]);
}

/// The home has passed the token to member 1, which has passed it to member 2 and forgotten that.
#[test]
fn request_finds_token_after_forgotten_pass() {
    let (mut net, lock) = setup();
    net.use_lock(1, &lock, 1);
    net.lock(2, &lock, 2);
    net.check_idle(2);
    assert_eq!(net.known(), [1, 0, 1]);

    net.lock(1, &lock, 3);
    net.lock(0, &lock, 4);
    net.unlock(2, &lock, 2);
    assert_eq!(net.token_at(&lock), [0], "the next in ring order");

    net.unlock(0, &lock, 4);
    assert_eq!(net.token_at(&lock), [1]);
}

/// A new token would be granted at once, although the lock may be in use.
#[test]
fn fresh_token_is_kept_until_its_wait_ends() {
    for (embargo, kept) in [(Time::MAX, 1), (Time::ZERO, 0)] {
        let (mut net, lock) = setup();
        net.members[0].lock_mut(&lock).accept_token(Token::new(3, 0, true), 0, 1, embargo);

        net.check_idle(3);
        assert_eq!(net.known()[0], kept);
    }
}

#[test]
fn cached_lock_makes_room() {
    let (mut net, old) = setup();
    let new = name("another");
    net.use_lock(1, &old, 1);
    net.use_lock(2, &old, 2);

    net.members[1].config.locks_max = 1;
    assert_eq!(net.use_lock(1, &new, 3), Some(1));

    // A lock with a token here is not forgotten.
    net.lock(1, &old, 4);
    assert_eq!(net.refusals(), [(4, Refusal::TooMany)]);
}

#[test]
fn many_idle_locks_are_forgotten() {
    let (mut net, _) = setup();
    let mut peak = 0;
    for round in 0..25 {
        for k in 0..1_000 {
            let name = name(&format!("{round}-{k}"));
            net.input(k % 3, lock(&name, 1));
            net.input(k % 3, unlock(&name, 1));
        }
        net.deliver();

        for (i, event) in core::mem::take(&mut net.events) {
            if let Event::Granted { lock, ticket, .. } = event {
                net.input(i, unlock(&lock, ticket));
            }
        }

        net.check_idle(16);
        peak = peak.max(net.known().into_iter().max().unwrap());
    }
    assert!(peak < 5_000, "{peak}");

    net.check_idle(40);
    assert_eq!(net.known(), [0, 0, 0]);

    for i in 0..3 {
        net.input(i, Input::Command(Command::Wedge));
        let report = net.members[i].report();
        let received = report.received.clone();
        assert_eq!(report, Report { received, ..Report::default() });
    }
}
