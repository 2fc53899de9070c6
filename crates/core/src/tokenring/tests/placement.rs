//! Where tokens are placed, depending on the reports.

use super::*;
use crate::testing::instance_id;

/// A change of a view with three members, whose reports are empty at first.
struct Change {
    old: View,
    reports: Vec<Option<Report>>,
    /// The members that leave.
    leavers: Vec<usize>,
    /// The old positions of the members of the next view.
    survivors: Vec<usize>,
}

fn change() -> Change {
    let report = Report { received: vec![Received::default(); 3], ..Report::default() };
    Change {
        old: view(3, Mode::Rest),
        reports: vec![Some(report); 3],
        leavers: vec![],
        survivors: vec![0, 1, 2],
    }
}

fn token(lock: &str, sequence: u64) -> Known {
    Known { lock: name(lock), sequence, hops: 0, fresh: false, kind: Kind::Unused, taken: 0 }
}

impl Change {
    fn report(&mut self, position: usize) -> &mut Report {
        self.reports[position].as_mut().unwrap()
    }

    fn holds(&mut self, position: usize, lock: &str, sequence: u64) {
        self.report(position).held.push(token(lock, sequence));
    }

    fn has_sent(&mut self, from: usize, to: u16, number: u64, lock: &str, sequence: u64) {
        self.report(from).sent.push(Sent { to, number, token: token(lock, sequence) });
    }

    /// Loses a member without a report.
    fn lose(&mut self, position: usize) {
        self.reports[position] = None;
        self.survivors.retain(|p| *p != position);
    }

    fn next(&self) -> View {
        let members = self.survivors.iter().map(|p| self.old.members[*p].clone());
        View { mode: self.old.mode, ..view_of(2, members) }
    }

    fn place(&self) -> Placement {
        self.place_in(&self.next())
    }

    fn place_in(&self, next: &View) -> Placement {
        let report = |p: usize| Some((self.reports[p].as_ref()?, self.leavers.contains(&p)));
        Placement::next(&self.old, &[0, 1, 2].map(report), next)
    }

    /// Returns a new token at the home of the lock.
    fn regenerated(&self, lock: &str) -> Placed {
        let at = home(&self.next(), &name(lock)) as u16;
        Placed { fresh: true, ..Placed::new(name(lock), at) }
    }
}

fn placed(lock: &str, at: u16) -> Placed {
    Placed::new(name(lock), at)
}

#[test]
fn token_stays_with_surviving_member() {
    let mut change = change();
    change.holds(2, "a", 5);
    change.report(2).held[0].hops = 7;
    change.report(2).guards.push(name("a"));
    let expected = Placed { hops: 7, ..placed("a", 2) };
    assert_eq!(change.place(), Placement { tokens: vec![expected], ..Placement::default() });

    // The position of the member changes, and a fresh token stays fresh.
    change.lose(0);
    change.report(2).held[0].fresh = true;
    assert_eq!(change.place().tokens, [Placed { hops: 7, fresh: true, ..placed("a", 1) }]);
}

#[test]
fn pass_is_in_flight_if_receiver_reports_so() {
    let mut change = change();
    let lock = lock_with_home(3, 1);
    change.has_sent(0, 2, 3, lock.as_str(), 5);
    assert_eq!(change.place().tokens, [placed(lock.as_str(), 2)]);

    // H1: the token has arrived, and has gone on to a member that is lost.
    change.lose(1);
    for received in [Received { up_to: 3, also: vec![] }, Received { up_to: 1, also: vec![3] }] {
        change.report(2).received[0] = received;
        assert_eq!(change.place().tokens, [change.regenerated(lock.as_str())]);
    }

    // A malformed report proves nothing.
    change.report(2).received.clear();
    assert_eq!(change.place().tokens, [change.regenerated(lock.as_str())]);
}

#[test]
fn token_passed_to_lost_member_is_lost() {
    let mut change = change();
    let lock = lock_with_home(3, 1);
    change.has_sent(0, 1, 3, lock.as_str(), 5);
    change.lose(1);
    assert_eq!(change.place().tokens, [change.regenerated(lock.as_str())]);
}

#[test]
fn newer_of_two_tokens_is_placed() {
    let mut change = change();
    change.holds(0, "a", 5);
    change.has_sent(1, 2, 1, "a", 6);
    assert_eq!(change.place().tokens, [placed("a", 2)]);
}

#[test]
fn leaving_member_hands_tokens_to_successor() {
    let mut change = change();
    change.holds(0, "a", 5);
    change.has_sent(1, 0, 1, "b", 2);
    change.leavers = vec![0];
    change.survivors = vec![1, 2];

    let handed_over = vec![placed("a", 0), placed("b", 0)];
    assert_eq!(change.place(), Placement { tokens: handed_over, ..Placement::default() });

    // A member that has a guard, or does not leave, is lost.
    let regenerated = vec![change.regenerated("a"), change.regenerated("b")];
    change.report(0).guards.push(name("c"));
    let lost = Placement { tokens: regenerated, lost: true, unknown_fresh: false };
    assert_eq!(change.place(), lost);

    change.report(0).guards.clear();
    change.leavers.clear();
    assert_eq!(change.place(), lost);
}

#[test]
fn tokens_skip_leaving_successors() {
    let mut change = change();
    change.holds(1, "a", 5);
    change.leavers = vec![1, 2];
    change.survivors = vec![0];
    assert_eq!(change.place().tokens, [placed("a", 0)]);
}

#[test]
fn lost_token_known_to_home_is_replaced() {
    let mut change = change();
    change.report(1).home = vec![name("a"), name("b")];
    change.holds(1, "b", 0);
    change.lose(0);

    let tokens = vec![change.regenerated("a"), placed("b", 0)];
    assert_eq!(change.place(), Placement { tokens, lost: true, unknown_fresh: true });
}

#[test]
fn forgotten_token_is_not_replaced() {
    let mut change = change();
    let at = home(&change.old, &name("a"));
    change.has_sent((at + 1) % 3, at as u16, 3, "a", 5);
    change.report(at).received[(at + 1) % 3].up_to = 3;
    assert_eq!(change.place().tokens, []);

    // Without the report of the home, the token may still exist.
    change.lose(at);
    assert_eq!(change.place().tokens, [change.regenerated("a")]);
}

#[test]
fn circulating_token_is_always_placed() {
    let mut change = change();
    change.old.mode = Mode::Circulate;
    change.lose(0);
    assert_eq!(change.place().tokens, [change.regenerated("default")]);
}

#[test]
fn member_without_memory_counts_as_lost() {
    // H3: a member that does not remember its locks.
    let mut change = change();
    change.reports[2] = None;
    assert!(change.place().lost);

    // Another instance or incarnation with the same name is another member.
    let change = self::change();
    for other in
        [Member { life: instance_id(99), ..member(2) }, Member { incarnation: 2, ..member(2) }]
    {
        let members = [member(0), member(1), other].into();
        assert!(change.place_in(&View { members, ..change.next() }).lost);
    }
}

#[test]
fn few_homes_move_with_members() {
    // The older half are homes: five in the old view, and four in the next one.
    let old = view(9, Mode::Rest);
    let next = view(8, Mode::Rest);

    let mut moved = 0;
    for lock in (0..1_000).map(|k| name(&format!("l{k}"))) {
        let before = home(&old, &lock);
        let after = home(&next, &lock);
        assert!(before == after || before == 4, "only the locks of the former home move");
        moved += usize::from(before == 4);
    }

    assert!((150..250).contains(&moved), "{moved}");
}

/// H8: the member whose client has a permit is the authority on it.
#[test]
fn permits_are_placed_as_reported() {
    let mut change = change();
    change.holds(0, "a", 5);
    change.report(0).held[0].kind = Kind::Plain;

    // The token lists the permits of two members. One of them has ended.
    change.report(0).held[0].taken = 0b110;
    let permits = Permits { lock: name("a"), kind: Kind::Plain, fence: 4, slots: vec![0] };
    change.report(2).permits.push(permits);

    let taken = |at| Taken { at, fence: 4, slots: vec![0] };
    let plain = |at| Placed { kind: Kind::Plain, ..placed("a", at) };
    assert_eq!(change.place().tokens, [Placed { taken: vec![taken(2)], ..plain(0) }]);

    // A lost member may still have its permit.
    change.lose(1);
    let fresh = Placed { fresh: true, taken: vec![taken(1)], ..plain(0) };
    assert_eq!(change.place().tokens, [fresh]);

    // The token is lost, and only the readers know of the lock.
    change.report(0).held.clear();
    let replaced = Placed { kind: Kind::Plain, taken: vec![taken(1)], ..change.regenerated("a") };
    assert_eq!(change.place().tokens, [replaced]);
}

#[test]
fn leaving_member_has_no_permits() {
    let mut change = change();
    change.holds(0, "a", 5);
    change.report(0).held[0].taken = 0b010;
    change.leavers = vec![1];
    change.survivors = vec![0, 2];

    assert_eq!(change.place().tokens, [placed("a", 0)]);
}

#[test]
fn older_half_of_members_are_homes() {
    let homes = |view: &View| -> BTreeSet<usize> {
        (0..200).map(|k| home(view, &name(&format!("l{k}")))).collect()
    };
    let members = (0..5).map(|i| Member { incarnation: [4, 1, 3, 1, 2][i], ..member(i) });
    let view = view_of(1, members);

    assert_eq!(homes(&view), [1, 3, 4].into());
}

#[test]
fn unknown_locks_are_fresh_only_after_loss_of_home() {
    for (lost, unknown_fresh) in [(2, false), (1, true)] {
        let mut change = change();
        change.report(0).home.push(name("a"));
        change.lose(lost);

        let tokens = vec![change.regenerated("a")];
        assert_eq!(change.place(), Placement { tokens, lost: true, unknown_fresh });
    }
}
