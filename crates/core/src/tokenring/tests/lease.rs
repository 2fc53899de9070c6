//! Lease, guards, embargo and view changes at one member, effect by effect.

use super::*;

pub(super) type Out = EffectOf<TokenRing>;

const SECOND: u64 = 1_000_000_000;

/// One member. Its clock begins at 10 s, and the lease is 5 s.
pub(super) struct Single {
    pub(super) machine: TokenRing,
    view: View,
    now: Time,
    mutation: Option<Mutation>,
}

fn seconds(seconds: u64) -> Time {
    Time::from_nanos(seconds * SECOND)
}

impl Single {
    /// Creates the member at position `me` of `n`. It is in no view yet.
    fn new(me: usize, n: usize, mutation: Option<Mutation>) -> Self {
        let view = View { lease: Duration::from_secs(5), ..view(n, Mode::Rest) };
        let machine = TokenRing::new(config(me));
        let mut node = Self { machine, view, now: seconds(10), mutation };
        for peer in (0..n).filter(|peer| *peer != me) {
            node.handle(Input::LinkUp(id(peer)));
        }
        node
    }

    /// Creates a member of view 1 that has a lease until 15 s.
    pub(super) fn leased(me: usize, mutation: Option<Mutation>) -> Self {
        let mut node = Self::new(me, 3, mutation);
        node.install(1, Placement::default());
        node.echo((me + 1) % 3, 10);
        node
    }

    /// Like [`Self::leased`], in a group whose instances all know the current rules.
    fn with_current_rules(me: usize) -> Self {
        let mut node = Self::new(me, 3, None);
        node.view = with_current_rules(node.view.clone());
        node.install(1, Placement::default());
        node.echo((me + 1) % 3, 10);
        node
    }

    /// Like [`Self::leased`], and client 1 holds lock "a".
    fn holder(mutation: Option<Mutation>) -> Self {
        let mut node = Self::leased(0, mutation);
        node.receive(1, pass(1, false));
        assert_eq!(node.granted(1), Some(8));
        node
    }

    fn handle(&mut self, input: InputOf<TokenRing>) -> Vec<Out> {
        mutated_effects_of(&mut self.machine, self.now, input, self.mutation)
    }

    fn command(&mut self, command: Command) -> Vec<Out> {
        self.handle(Input::Command(command))
    }

    /// Installs the view with this number, as a member of the previous one.
    fn install(&mut self, number: u64, placement: Placement) -> Vec<Out> {
        self.view.number = number;
        self.command(Command::Install { view: self.view.clone(), placement, joins: false })
    }

    /// Installs view 2 with the same members, and renews the lease.
    fn install_next(&mut self, placement: Placement, joins: bool) -> Vec<Out> {
        self.view.number = 2;
        let effects = self.command(Command::Install { view: self.view.clone(), placement, joins });
        self.echo(1, self.now.as_nanos() / SECOND);
        effects
    }

    pub(super) fn receive(&mut self, from: usize, body: Body) -> Vec<Out> {
        self.handle(message(from, self.view.number, body))
    }

    /// Receives a stamp in which another member returns this member's reading of second `at`.
    fn echo(&mut self, from: usize, at: u64) -> Vec<Out> {
        self.receive(from, Body::Stamp { stamp: 1, echo: at * SECOND, answer: false, shares: true })
    }

    pub(super) fn fire(&mut self, timer: Timer) -> Vec<Out> {
        self.handle(Input::Timer(timer))
    }

    pub(super) fn lock(&mut self, ticket: Ticket, wait: Wait) -> Vec<Out> {
        self.handle(acquire(&name("a"), ticket, Access::Exclusive, wait))
    }

    pub(super) fn unlock(&mut self, ticket: Ticket) -> Vec<Out> {
        self.handle(unlock(&name("a"), ticket))
    }

    /// Returns the fence if the lock is granted at once.
    fn granted(&mut self, ticket: Ticket) -> Option<u64> {
        fence(&self.lock(ticket, Wait::Queue))
    }

    fn lease(&self) -> Time {
        self.machine.lease_until(self.now)
    }

    fn guards(&self) -> usize {
        self.machine.guards().count()
    }

    fn request_from(&mut self, requester: u16) -> Vec<Out> {
        let lock = name("a");
        self.receive(requester.into(), Body::Request { lock, requester, number: 1, hops: 0 })
    }

    fn has_token(&self) -> bool {
        self.machine.tokens().next().is_some()
    }
}

fn fence(effects: &[Out]) -> Option<u64> {
    effects.iter().find_map(|effect| match effect {
        Effect::Emit(Event::Granted { fence, .. }) => Some(*fence),
        _ => None,
    })
}

/// Passes the token of lock "a" after 7 grants.
fn pass(number: u64, fresh: bool) -> Body {
    let token = Token { sequence: 7, ..Token::new(3, 0, fresh) };
    Body::Pass { number, lock: name("a"), token }
}

fn stamp(to: usize, view: u64, at: u64, echo: u64, answer: bool) -> Out {
    let body = Body::Stamp { stamp: at * SECOND, echo, answer, shares: true };
    Effect::Send { to: To::One(id(to)), message: Message { view, body } }
}

fn lost(ticket: Ticket, fence: u64, reason: Loss) -> Out {
    Effect::Emit(Event::Lost { lock: name("a"), ticket, fence, reason })
}

fn released(ticket: Ticket, fence: u64) -> Out {
    Effect::Emit(Event::Released { lock: name("a"), ticket, fence })
}

fn refused(ticket: Ticket, reason: Refusal) -> Out {
    Effect::Emit(Event::Refused { lock: name("a"), ticket, reason })
}

pub(super) fn timer(timer: Timer, after: Duration) -> Out {
    Effect::SetTimer { timer, after }
}

fn sends(effects: &[Out]) -> usize {
    effects.iter().filter(|effect| matches!(effect, Effect::Send { .. })).count()
}

/// Places the token of lock "a" at the beginning of view 2.
fn placed(at: u16, fresh: bool) -> Placement {
    let token = Placed { fresh, ..Placed::new(name("a"), at) };
    Placement { tokens: vec![token], lost: fresh, unknown_fresh: fresh }
}

// ---- Lease ----

#[test]
fn lease_starts_at_reading_returned_by_quorum() {
    let mut node = Single::new(1, 3, None);
    let stamps = [stamp(2, 1, 10, 0, true), stamp(0, 1, 10, 0, true)];
    assert_eq!(node.install(1, Placement::default()), stamps);
    assert_eq!(node.lease(), Time::ZERO);
    node.now = seconds(12);
    node.echo(2, 10);
    assert_eq!(node.lease(), seconds(15));
}

#[test]
fn lease_needs_quorum_with_tie_rule() {
    let lease = |me: usize, n: usize, echoes: &[(usize, u64)]| {
        let mut node = Single::new(me, n, None);
        node.install(1, Placement::default());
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
        let mut node = Single::new(0, 3, mutation);
        node.install(1, Placement::default());
        node.receive(1, pass(1, false));
        assert_eq!(node.granted(1).is_some(), at_once, "{mutation:?}");
        if !at_once {
            assert_eq!(fence(&node.echo(1, 10)), Some(8), "the lock is granted with the lease");
        }
    }
}

#[test]
fn reading_from_the_future_is_ignored() {
    let mut node = Single::new(0, 3, None);
    node.install(1, Placement::default());
    node.echo(1, 11);
    assert_eq!((node.lease(), node.machine.status().ignored), (Time::ZERO, 1));
}

#[test]
fn stamps_leave_with_heartbeats_and_answers() {
    let mut node = Single::leased(0, None);
    node.now = seconds(11);
    let beat = [stamp(1, 1, 11, 1, false), stamp(2, 1, 11, 0, false)];
    assert_eq!(node.command(Command::Beat), beat);
    // A stamp that needs an answer gets it at once. The answer requests one in turn if that member
    // has not returned a reading yet.
    let needs = |stamp| Body::Stamp { stamp, echo: 0, answer: true, shares: true };
    assert_eq!(node.receive(1, needs(7)), [stamp(1, 1, 11, 7, false)]);
    assert_eq!(node.receive(2, needs(9)), [stamp(2, 1, 11, 9, true)]);
    assert_eq!(node.receive(2, needs(8)), [stamp(2, 1, 11, 9, true)], "the newest is echoed");
    // Less than half of the lease is left.
    node.now = seconds(13);
    assert_eq!(node.command(Command::Beat), [stamp(1, 1, 13, 7, true), stamp(2, 1, 13, 9, true)]);
}

// ---- Guards ----

#[test]
fn expired_guard_stays_invalid() {
    let mut node = Single::holder(None);
    node.now = seconds(15);
    // The guard expires before the lease is renewed.
    assert_eq!(node.echo(1, 14), [lost(1, 8, Loss::LeaseEnded)]);
    assert_eq!((node.lease(), node.guards()), (seconds(19), 0));
    assert_eq!(node.unlock(1), [refused(1, Refusal::NotHeld)]);
    assert_eq!(node.granted(2), Some(9), "the token is free");
}

#[test]
fn expired_guard_frees_token() {
    let mut node = Single::holder(None);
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
    let mut node = Single::leased(0, None);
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
    let mut node = Single::holder(None);
    node.lock(2, Wait::Queue);
    assert_eq!(node.command(Command::Out)[0], lost(1, 8, Loss::Excluded));
    assert_eq!((node.guards(), node.lease(), node.has_token()), (0, Time::ZERO, false));
    assert_eq!(node.machine.status().locks[0].waiters, 1, "the client still waits");
    assert_eq!(sends(&node.install_next(Placement::default(), true)), 3, "it requests again");
}

/// The token must move on, because another member may have a lease.
#[test]
fn member_without_lease_passes_token_later() {
    let mut node = Single::leased(0, None);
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
    let mut node = Single::holder(None);
    node.receive(1, Body::Pass { number: 3, lock: name("b"), token: Token::new(3, 4, true) });
    node.request_from(2);
    node.command(Command::Wedge);
    let held = |lock, sequence, hops, fresh, kind| {
        let lock = name(lock);
        Known { lock, sequence, hops, fresh, kind, taken: 0 }
    };
    let mut received = vec![Received::default(); 3];
    received[1] = Received { up_to: 1, also: vec![3] };
    let homes = ["a", "b"].into_iter().filter(|lock| home(&node.view, &name(lock)) == 0);
    let report = Report {
        held: vec![held("a", 8, 0, false, Kind::Plain), held("b", 0, 4, true, Kind::Unused)],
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
    assert_eq!(node.receive(1, Body::Stamp { stamp: 9, echo: 0, answer: true, shares: true }), []);
    node.command(Command::Wedge);
    assert_eq!(node.machine.report(), report, "the report is the same for every ballot");
}

#[test]
fn own_vote_stays_at_promise() {
    let mut node = Single::new(0, 2, None);
    node.install(1, Placement::default());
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
    let mut node = Single::holder(None);
    node.now = seconds(12);
    node.command(Command::Wedge);
    node.now = seconds(14);
    node.echo(2, 11);
    assert_eq!(node.lease(), seconds(16));
}

// ---- The next view ----

#[test]
fn guard_survives_with_its_token() {
    let mut node = Single::holder(None);
    node.lock(2, Wait::Queue);
    node.command(Command::Wedge);
    node.now = seconds(12);
    node.install(2, placed(0, false));
    assert_eq!((node.guards(), node.lease()), (1, seconds(15)), "the lease is not extended");
    node.echo(2, 12);
    // The guard keeps its fence, and the next one has a larger fence.
    let effects = node.unlock(1);
    assert_eq!(effects[0], released(1, 8));
    assert_eq!(fence(&effects), Some(first_fence(&node.view)));
}

#[test]
fn guard_without_token_is_lost() {
    let mut node = Single::holder(None);
    node.command(Command::Wedge);
    let effects = node.install_next(placed(1, false), false);
    assert_eq!(node.guards(), 0);
    assert!(effects.contains(&lost(1, 8, Loss::Elsewhere)));
    // A replaced token is a different one.
    let mut node = Single::holder(None);
    node.command(Command::Wedge);
    node.install_next(placed(0, true), false);
    assert_eq!(node.guards(), 0);
}

#[test]
fn expired_guard_is_lost_before_next_view() {
    let mut node = Single::holder(None);
    node.command(Command::Wedge);
    node.now = seconds(15);
    let effects = node.install_next(placed(0, false), false);
    assert_eq!(effects[0], lost(1, 8, Loss::LeaseEnded));
}

#[test]
fn fence_contains_view() {
    for (mutation, has_view) in [(None, true), (Some(Mutation::ViewNotInFence), false)] {
        let mut node = Single::leased(0, mutation);
        node.command(Command::Wedge);
        node.install_next(placed(0, false), false);
        let first = if has_view { first_fence(&node.view) } else { 1 };
        assert_eq!(node.granted(1), Some(first));
    }
}

/// Two groups that were recovered from the same one have views of the same number, but different instances.
#[test]
fn views_of_same_number_have_different_fences() {
    let fence = |instance| {
        let mut node = Single::leased(0, None);
        node.command(Command::Wedge);
        let mut members = node.view.members.to_vec();
        members[2].life = InstanceId(instance);
        node.view.members = members.into();
        node.install_next(placed(0, false), false);
        node.granted(1).expect("it has a lease")
    };
    let [first, other] = [fence(1000), fence(1001)];
    assert_eq!((first >> 40, other >> 40), (1, 1));
    assert_ne!(first, other);
}

#[test]
fn no_grants_after_last_view() {
    let mut node = Single::leased(0, None);
    node.install((1 << 23) + 1, placed(0, false));
    node.echo(1, 10);
    assert_eq!(node.lock(1, Wait::Queue), [refused(1, Refusal::FencesUsedUp)]);
    let mut node = Single::new(0, 3, None);
    node.install(1 << 23, placed(0, false));
    node.echo(1, 10);
    assert_eq!(node.granted(1), Some(first_fence(&node.view)));
}

/// ⌈5 s · 1.1 / 0.9⌉ + 1 ns.
const EMBARGO: Duration = Duration::from_nanos(6_111_111_113);

#[test]
fn replaced_token_waits_for_embargo() {
    for (mutation, wait) in [(None, Some(EMBARGO)), (Some(Mutation::NoEmbargo), None)] {
        let mut node = Single::leased(0, mutation);
        node.command(Command::Wedge);
        let effects = node.install_next(placed(0, true), false);
        assert!(effects.contains(&Effect::Emit(Event::Regenerated { lock: name("a") })));
        let effects = node.lock(1, Wait::Queue);
        assert_eq!(fence(&effects).is_some(), wait.is_none());
        let Some(wait) = wait else { continue };
        assert!(effects.contains(&timer(Timer::Embargo, wait)), "{effects:?}");
        let attempt = node.lock(2, Wait::Try);
        assert!(matches!(&attempt[0], Effect::Emit(Event::Refused { ticket: 2, .. })));
        node.now = seconds(14);
        assert_eq!(fence(&node.echo(1, 14)), None);
        node.now = seconds(10) + wait;
        assert_eq!(fence(&node.fire(Timer::Embargo)), Some(first_fence(&node.view)));
        // The token is not fresh after its first grant.
        node.unlock(1);
        node.command(Command::Wedge);
        assert!(!node.machine.report().held[0].fresh);
    }
}

#[test]
fn new_member_waits_for_embargo() {
    let mut node = Single::new(0, 3, None);
    let placement = Placement { lost: false, ..placed(0, true) };
    node.install_next(placement, true);
    assert_eq!(node.granted(1), None);
    assert!(node.machine.status().embargo_until > node.now);
    // Before view 1 there were no guards.
    let mut node = Single::new(0, 3, None);
    node.install(1, Placement::default());
    assert_eq!(node.machine.status().embargo_until, Time::ZERO);
}

#[test]
fn second_loss_prolongs_embargo_by_old_rules() {
    let mut node = Single::leased(0, None);
    node.install_next(placed(0, true), false);
    node.now = seconds(12);
    node.install(3, placed(0, true));
    assert_eq!(node.machine.status().embargo_until, seconds(12) + EMBARGO);
    node.now = seconds(13);
    node.install(4, Placement { lost: false, ..placed(0, true) });
    assert_eq!(node.machine.status().embargo_until, seconds(12) + EMBARGO);
}

#[test]
fn unknown_lock_waits_by_old_rules() {
    let me = home(&view(3, Mode::Rest), &name("a"));
    let mut node = Single::leased(me, None);
    node.command(Command::Wedge);
    node.install(2, Placement { lost: true, unknown_fresh: true, tokens: vec![] });
    node.echo((me + 1) % 3, 10);
    assert_eq!(node.granted(1), None);
    assert!(node.has_token());
}

#[test]
fn unknown_lock_waits_only_after_loss_of_home() {
    let me = home(&with_current_rules(view(3, Mode::Rest)), &name("a"));
    for unknown_fresh in [false, true] {
        let mut node = Single::with_current_rules(me);
        node.command(Command::Wedge);
        node.install(2, Placement { lost: true, unknown_fresh, tokens: vec![] });
        node.echo((me + 1) % 3, 10);
        assert_eq!(node.granted(1).is_none(), unknown_fresh);
        // The next loss does not concern the lock.
        node.now = seconds(10) + EMBARGO;
        node.install(3, Placement { lost: true, ..Placement::default() });
        node.echo((me + 1) % 3, 16);
        assert!(node.guards() == 1 || node.granted(2).is_some());
    }
}

/// A member of version 0.1 joins for a while. Its view may forget locks that are under embargo.
#[test]
fn wait_outlasts_view_with_earlier_version() {
    let me = home(&with_current_rules(view(3, Mode::Rest)), &name("a"));
    let mut node = Single::with_current_rules(me);
    node.install(2, Placement { lost: true, ..Placement::default() });
    node.install(3, Placement { unknown_fresh: true, ..Placement::default() });
    node.install(4, Placement::default());
    node.echo((me + 1) % 3, 10);
    assert_eq!(node.granted(1), None);
}

#[test]
fn later_loss_does_not_prolong_wait() {
    let mut node = Single::with_current_rules(0);
    node.install_next(placed(0, true), false);
    node.now = seconds(12);
    node.install(3, placed(0, true));
    node.echo(1, 12);
    let after = EMBARGO.checked_sub(Duration::from_secs(2)).unwrap();
    assert!(node.lock(1, Wait::Queue).contains(&timer(Timer::Embargo, after)));
    node.now = seconds(10) + EMBARGO;
    assert_eq!(fence(&node.fire(Timer::Embargo)), Some(first_fence(&node.view)));
}

/// The lost member may still have a permit of the lock.
#[test]
fn loss_of_permit_holder_restarts_wait() {
    let mut node = Single::with_current_rules(0);
    let mut placement = placed(0, true);
    placement.tokens[0].taken = vec![Taken { at: 2, fence: 1, slots: vec![0] }];
    node.install_next(placement, false);
    node.now = seconds(12);
    node.view.members = node.view.members[..2].into();
    node.view.ring = [0, 1].into();
    node.install(3, placed(0, true));
    assert!(node.lock(1, Wait::Queue).contains(&timer(Timer::Embargo, EMBARGO)));
}

#[test]
fn token_is_fresh_until_its_wait_ends() {
    for (now, is_fresh) in [(seconds(12), true), (seconds(10) + EMBARGO, false)] {
        let mut node = Single::with_current_rules(0);
        node.install_next(placed(0, true), false);
        node.now = now;
        node.echo(1, 12);
        let effects = node.request_from(2);
        let fresh = effects.iter().find_map(|effect| match effect {
            Effect::Send { message: Message { body: Body::Pass { token, .. }, .. }, .. } => {
                Some(token.fresh)
            }
            _ => None,
        });
        assert_eq!(fresh, Some(is_fresh));
    }
}

#[test]
fn passed_token_stays_fresh() {
    let mut node = Single::leased(0, None);
    node.install_next(Placement { lost: true, ..Placement::default() }, false);
    node.receive(1, pass(1, true));
    assert_eq!(node.granted(1), None);
}

#[test]
fn home_creates_no_second_token() {
    let me = home(&view(3, Mode::Rest), &name("a"));
    let mut node = Single::leased(me, None);
    let holder = (me + 1) % 3;
    node.install_next(placed(holder as u16, false), false);
    let effects = node.request_from(((me + 2) % 3) as u16);
    assert!(matches!(&effects[..], [Effect::Send { to: To::One(to), .. }] if *to == id(holder)));
    assert!(!node.has_token());
    // The home reports the lock at the next view change.
    node.command(Command::Wedge);
    assert_eq!(node.machine.report().home, [name("a")]);
}

#[test]
fn waiting_client_requests_again_in_next_view() {
    let mut node = Single::leased(0, None);
    let away = lock_with_home(3, 1);
    for (ticket, wait) in [(1, Wait::Try), (2, Wait::Queue)] {
        node.handle(acquire(&away, ticket, Access::Exclusive, wait));
    }
    let effects = node.install(2, Placement::default());
    let refused = Event::Refused { lock: away, ticket: 1, reason: Refusal::NotAvailable };
    assert_eq!(effects[0], Effect::Emit(refused));
    assert_eq!(sends(&effects), 3, "a stamp for each member, and one request");
}

#[test]
fn message_of_other_view_is_ignored() {
    let mut node = Single::leased(0, None);
    node.install_next(Placement::default(), false);
    node.handle(message(1, 1, pass(1, false)));
    assert!(!node.has_token());
    // Installing the same view again has no effect.
    let mut node = Single::holder(None);
    assert_eq!(node.install(1, Placement::default()), []);
    assert_eq!(node.guards(), 1);
}

#[test]
fn leaving_member_dismisses_clients() {
    let mut node = Single::holder(None);
    node.lock(2, Wait::Queue);
    node.request_from(2);
    let effects = node.command(Command::Leave);
    assert_eq!(effects[..2], [released(1, 8), refused(2, Refusal::Leaving)]);
    assert_eq!((sends(&effects), node.has_token()), (1, false), "the token is passed");
    assert_eq!(node.lock(3, Wait::Queue), [refused(3, Refusal::Leaving)]);
    // The next view places tokens that nobody wants.
    node.receive(1, Body::Pass { number: 2, lock: name("b"), token: Token::new(3, 0, false) });
    node.command(Command::Wedge);
    let report = node.machine.report();
    assert_eq!((report.held.len(), report.guards.len()), (1, 0));
}
