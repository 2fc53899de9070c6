//! The view change: members suspect each other while others send.

use super::{
    adapter::{Action, Goal, Setup},
    check::explore,
    lock::{lock, share},
    member::Member,
    order::send,
};
use roundelay_core::{
    change,
    multicast::Timer as OrderTimer,
    stack::{Command, Timer},
    tokenring::Mode,
};

pub(crate) const SECOND_VIEW: Goal =
    ("view 2 is in use", |_, state| state.counts().any(|it| it.views == 2));

const RESTARTED_ACCEPTS: Goal = ("a restarted member has accepted the next view", |_, state| {
    let has_accepted =
        |member: &Member| member.saved.as_ref().is_some_and(|saved| saved.accepted.is_some());
    state.members.iter().any(|member| member.restarts > 0 && has_accepted(member))
});

const RESTARTED_REJOINS: Goal = ("a restarted member is in a later view", |_, state| {
    let is_later = |member: &Member| member.machine.view().is_some_and(|view| view.number > 1);
    state.members.iter().any(|member| member.restarts > 0 && is_later(member))
});

pub(crate) fn changing(scripts: &[&[Command]], suspects: &[&[usize]]) -> Setup {
    let fires = |timer: &Timer| {
        matches!(timer, Timer::Change(_) | Timer::Order(OrderTimer::Flush | OrderTimer::Fetch))
    };
    let suspects = suspects.iter().map(|peers| peers.to_vec()).collect();
    Setup { order: Some(8), suspects, fires, goals: vec![SECOND_VIEW], ..Setup::new(scripts) }
}

#[test]
#[ignore = "a long model (make model)"]
fn one_suspects() {
    let setup = changing(&[&[], &[], &[]], &[&[2], &[], &[]]);
    explore("views, 3 nodes, 1 suspects", &setup, 17);
}

#[test]
#[ignore = "a long model (make model)"]
fn two_suspect() {
    let setup = changing(&[&[], &[], &[]], &[&[2], &[2], &[]]);
    explore("views, 3 nodes, 2 suspect", &setup, 14);
}

#[test]
#[ignore = "a long model (make model)"]
fn one_suspects_and_two_send() {
    let setup = changing(&[&[send(1, "a")], &[send(1, "b")], &[]], &[&[2], &[], &[]]);
    explore("views, 3 nodes, 2 messages, 1 suspects", &setup, 11);
}

/// Two members have sent messages and do not reach each other, and both try to end the view. The
/// third one decides, and may restart.
#[test]
fn two_coordinate_and_one_restarts() {
    let mut setup = restarting(&[&[send(1, "a")], &[send(1, "b")], &[]], &[0, 0, 1]);
    setup.suspects = vec![vec![1], vec![0], vec![]];
    let begins = |node| {
        let grace = Timer::Change(change::Timer::Grace);
        [Action::Request(node, 0), Action::Suspect(node, 0), Action::Fire(node, grace)]
    };
    setup.opening = [0, 1].into_iter().flat_map(begins).collect();
    explore("views, 3 nodes, 2 coordinate, 2 messages, 1 restart", &setup, 6);
}

/// The restarted member knows only its saved record, and takes part in the decision.
fn restarting(scripts: &[&[Command]], restarts: &[u8]) -> Setup {
    let goals = vec![SECOND_VIEW, RESTARTED_ACCEPTS];
    Setup { restarts: restarts.to_vec(), goals, ..changing(scripts, &[&[], &[], &[]]) }
}

#[test]
#[ignore = "a long model (make model)"]
fn one_is_restarted() {
    let setup = restarting(&[&[], &[], &[]], &[0, 0, 1]);
    explore("views, 3 nodes, 1 is restarted", &setup, 12);
}

#[test]
#[ignore = "a long model (make model)"]
fn one_is_restarted_and_two_send() {
    let setup = restarting(&[&[send(1, "a")], &[send(1, "b")], &[]], &[0, 0, 1]);
    explore("views, 3 nodes, 2 messages, 1 is restarted", &setup, 8);
}

#[test]
#[ignore = "a long model (make model)"]
fn a_sender_is_restarted() {
    let setup = restarting(&[&[send(1, "a")], &[send(1, "b")], &[]], &[0, 1, 0]);
    explore("views, 3 nodes, 2 messages, 1 of their senders is restarted", &setup, 9);
}

#[test]
#[ignore = "a long model (make model)"]
fn two_are_restarted() {
    let mut setup = restarting(&[&[], &[], &[]], &[0, 1, 1]);
    setup.goals.push(RESTARTED_REJOINS);
    explore("views, 3 nodes, 2 are restarted", &setup, 10);
}

/// Two senders lose their memory, and announce the loss without the third member, which keeps running.
#[test]
fn majority_announces_a_loss() {
    let mut setup = restarting(&[&[send(1, "a")], &[send(1, "b")], &[]], &[1, 1, 0]);
    setup.opening =
        vec![Action::Request(0, 0), Action::Request(1, 0), Action::Restart(0), Action::Restart(1)];
    setup.goals.push(("two members continue with a loss", |_, state| {
        let mut records = state.members.iter().filter_map(|member| member.saved.as_ref());
        records.any(|record| record.installed.loss && record.installed.view.len() == 2)
    }));
    explore("views, 3 nodes, 2 lose their messages", &setup, 7);
}

/// A group with a lock instead of a total order.
fn locking(scripts: &[&[Command]], suspects: &[&[usize]]) -> Setup {
    let fires = |timer: &Timer| matches!(timer, Timer::Change(_) | Timer::Lock(_));
    Setup { order: None, lock: Some(Mode::Rest), fires, ..changing(scripts, suspects) }
}

/// The others remove a reader while a writer waits for it.
#[test]
#[ignore = "a long model (make model)"]
fn a_reader_is_left_out() {
    let mut setup = locking(&[&[lock(1)], &[], &[share(1)]], &[&[2], &[2], &[]]);
    setup.goals.push(("the reader is left out with its permit", |_, state| {
        let (writer, reader) = (&state.members[0], &state.members[2]);
        reader.counts.granted == 1 && reader.counts.views == 1 && writer.counts.views == 2
    }));
    explore("views, 3 nodes, a reader is left out", &setup, 11);
}

/// The others remove the holder together with its token, and regenerate the token.
#[test]
#[ignore = "a long model (make model)"]
fn token_is_regenerated() {
    let mut setup = locking(&[&[], &[], &[lock(1)]], &[&[2], &[], &[]]);
    setup.goals.push(("the holder is left out, and there is a token again", |_, state| {
        let has_token =
            |it: &Member| it.machine.lock().is_some_and(|lock| lock.tokens().count() > 0);
        let (others, holder) = (&state.members[..2], &state.members[2].counts);
        (holder.granted, holder.views) == (1, 1)
            && others.iter().any(|member| member.counts.views == 2 && has_token(member))
    }));
    explore("views, 3 nodes, a holder is left out", &setup, 14);
}
