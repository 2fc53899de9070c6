//! The next view at one member: its guards, fences and embargoes, effect by effect.

use super::{
    lease::{fence, lost, pass, refused, sends},
    *,
};
use crate::testing::{self, instance_id};

impl Single {
    /// Installs a view of the same members with this number.
    fn install(&mut self, number: u64, placement: Placement) -> Vec<Out> {
        self.install_view(View { number, ..self.view().clone() }, placement)
    }

    /// Wedges, installs the next view and renews the lease. Returns the effects of installing.
    fn next_view(&mut self, placement: Placement) -> Vec<Out> {
        self.command(Command::Wedge);
        let effects = self.install(self.view().number + 1, placement);
        self.renew();
        effects
    }

    /// Installs view 2 as a new member.
    pub(super) fn join(&mut self, placement: Placement) -> Vec<Out> {
        self.command(Command::Install { view: testing::view(2, 3), placement, joins: true })
    }
}

/// Places the token of lock "a" at the beginning of view 2.
fn placed(at: u16, fresh: bool) -> Placement {
    let token = Placed { fresh, ..Placed::new(name("a"), at) };
    Placement { tokens: vec![token], lost: fresh, unknown_fresh: fresh }
}

#[test]
fn guard_survives_with_its_token() {
    let mut node = Single::holder();
    node.lock(2, Wait::Queue);
    node.command(Command::Wedge);

    node.now = seconds(12);
    node.install(2, placed(0, false));
    assert_eq!((node.guards(), node.lease()), (1, seconds(15)), "the lease is not extended");
    node.echo(2, 12);

    // The guard keeps its fence, and the next one has a larger fence.
    let effects = node.unlock(1);
    assert_eq!(effects[0], released(1, 8));
    assert_eq!(fence(&effects), Some(first_fence(node.view())));
}

#[test]
fn guard_without_token_is_lost() {
    // The token is placed elsewhere, or it is replaced with a new one here.
    for placement in [placed(1, false), placed(0, true)] {
        let mut node = Single::holder();
        assert!(node.next_view(placement).contains(&lost(1, 8, Loss::Elsewhere)));
        assert_eq!(node.guards(), 0);
    }
}

#[test]
fn expired_guard_is_lost_before_next_view() {
    let mut node = Single::holder();
    node.command(Command::Wedge);

    node.now = seconds(15);
    assert_eq!(node.next_view(placed(0, false))[0], lost(1, 8, Loss::LeaseEnded));
}

#[test]
fn fence_contains_view() {
    for (mutation, has_view) in [(None, true), (Some(Mutation::ViewNotInFence), false)] {
        let mut node = Single { mutation, ..Single::leased(0) };
        node.next_view(placed(0, false));
        let first = if has_view { first_fence(node.view()) } else { 1 };
        assert_eq!(node.granted(1), Some(first));
    }
}

/// Two groups that were recovered from the same one have views of the same number, but different instances.
#[test]
fn views_of_same_number_have_different_fences() {
    let fence = |instance| {
        let mut node = Single::leased(0);
        let third = Member { life: instance_id(instance), ..member(2) };
        node.install_view(view_of(2, [member(0), member(1), third]), placed(0, false));
        node.granted(1).expect("it has a lease")
    };

    let first = fence(1000);
    let other = fence(1001);
    assert_eq!((first >> 40, other >> 40), (1, 1));
    assert_ne!(first, other);
}

#[test]
fn no_grants_after_last_view() {
    let mut node = Single::leased(0);
    let last = 1 << 23;
    node.install(last, placed(0, false));
    assert_eq!(node.granted(1), Some(first_fence(node.view())));
    node.unlock(1);

    node.next_view(placed(0, false));
    assert_eq!(node.lock(2, Wait::Queue), [refused(2, Refusal::FencesUsedUp)]);
}

/// ⌈5 s · 1.1 / 0.9⌉ + 1 ns.
const EMBARGO: Duration = Duration::from_nanos(6_111_111_113);

#[test]
fn replaced_token_waits_for_embargo() {
    for (mutation, wait) in [(None, Some(EMBARGO)), (Some(Mutation::NoEmbargo), None)] {
        let mut node = Single { mutation, ..Single::leased(0) };
        let effects = node.next_view(placed(0, true));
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
        assert_eq!(fence(&node.fire(Timer::Embargo)), Some(first_fence(node.view())));

        // The token is not fresh after its first grant.
        node.unlock(1);
        node.command(Command::Wedge);
        assert!(!node.machine.report().held[0].fresh);
    }
}

#[test]
fn new_member_waits_for_embargo() {
    let mut node = Single::new(0, 3);
    node.join(Placement { lost: false, ..placed(0, true) });
    node.renew();
    assert_eq!(node.granted(1), None);
    assert!(node.machine.status().embargo_until > node.now);

    // Before view 1 there were no guards.
    assert_eq!(Single::installed(0, 3).machine.status().embargo_until, Time::ZERO);
}

#[test]
fn unknown_lock_waits_only_after_loss_of_home() {
    let me = home(&view(3, Mode::Rest), &name("a"));
    for unknown_fresh in [false, true] {
        let mut node = Single::leased(me);
        node.next_view(Placement { lost: true, unknown_fresh, tokens: vec![] });
        assert_eq!(node.granted(1).is_none(), unknown_fresh);

        // The next loss does not concern the lock.
        node.now = seconds(10) + EMBARGO;
        node.next_view(Placement { lost: true, ..Placement::default() });
        assert!(node.guards() == 1 || node.granted(2).is_some());
    }
}

#[test]
fn later_loss_does_not_prolong_wait() {
    let mut node = Single::leased(0);
    node.next_view(placed(0, true));
    node.now = seconds(12);
    node.next_view(placed(0, true));

    let after = EMBARGO.checked_sub(Duration::from_secs(2)).unwrap();
    assert!(node.lock(1, Wait::Queue).contains(&timer(Timer::Embargo, after)));

    node.now = seconds(10) + EMBARGO;
    assert_eq!(fence(&node.fire(Timer::Embargo)), Some(first_fence(node.view())));
}

/// The lost member may still have a permit of the lock.
#[test]
fn loss_of_permit_holder_restarts_wait() {
    let mut node = Single::leased(0);
    let mut placement = placed(0, true);
    placement.tokens[0].taken = vec![Taken { at: 2, fence: 1, slots: vec![0] }];
    node.next_view(placement);

    node.now = seconds(12);
    node.install_view(view_of(3, node.view().members[..2].to_vec()), placed(0, true));
    assert!(node.lock(1, Wait::Queue).contains(&timer(Timer::Embargo, EMBARGO)));
}

#[test]
fn token_is_fresh_until_its_wait_ends() {
    for (now, is_fresh) in [(seconds(12), true), (seconds(10) + EMBARGO, false)] {
        let mut node = Single::leased(0);
        node.next_view(placed(0, true));
        node.now = now;
        node.echo(1, 12);

        let token = Token { wanted: vec![0, 0, 1], ..Token::new(3, 0, is_fresh) };
        let message = Message { view: 2, body: Body::Pass { number: 1, lock: name("a"), token } };
        assert!(node.request_from(2).contains(&Effect::Send { to: To::One(id(2)), message }));
    }
}

#[test]
fn passed_token_stays_fresh() {
    let mut node = Single::leased(0);
    node.next_view(Placement { lost: true, ..Placement::default() });
    node.receive(1, pass(1, true));
    assert_eq!(node.granted(1), None);
}

#[test]
fn home_creates_no_second_token() {
    let me = home(&view(3, Mode::Rest), &name("a"));
    let mut node = Single::leased(me);
    let holder = (me + 1) % 3;
    node.next_view(placed(holder as u16, false));

    let effects = node.request_from(((me + 2) % 3) as u16);
    assert!(matches!(&effects[..], [Effect::Send { to: To::One(to), .. }] if *to == id(holder)));
    assert!(!node.has_token());

    // The home reports the lock at the next view change.
    node.command(Command::Wedge);
    assert_eq!(node.machine.report().home, [name("a")]);
}

#[test]
fn waiting_client_requests_again_in_next_view() {
    let mut node = Single::leased(0);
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
    let mut node = Single::leased(0);
    node.next_view(Placement::default());
    node.handle(message(1, 1, pass(1, false)));
    assert!(!node.has_token());

    // Installing the same view again has no effect.
    let mut node = Single::holder();
    assert_eq!(node.install(1, Placement::default()), []);
    assert_eq!(node.guards(), 1);
}

#[test]
fn leaving_member_dismisses_clients() {
    let mut node = Single::holder();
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
