//! Holds while their members stop and restart.

use super::*;
use crate::{testing::until, trio::stopped};
use futures_util::future::join_all;
use rand_core::SeedableRng as _;
use roundelay::Limits;
use roundelay::core::{
    Context, Input, Protocol as _, Rng,
    holds::{self, NOTE_BYTES_MAX},
    recording,
    stack::{Command, Stack},
    tokenring::LOCK_NAME_BYTES_MAX,
};
use std::{fs, path::Path};

/// A restarted group waits for a lease before it grants anything.
fn with_short_lease(names: &[&str]) -> Group {
    Group::of(names.iter().copied()).lease(Duration::from_secs(2))
}

/// Stops a node without leaving the group, like a killed process.
async fn kill(node: Node) {
    let events = node.events();
    drop(node);
    stopped(events).await;
}

/// Starts nodes, and waits until each is in a view of all.
async fn restart<const N: usize>(builders: [Builder; N]) -> [Node; N] {
    let started = join_all(builders.map(Builder::start)).await;
    let nodes: Vec<Node> = started.into_iter().map(Result::unwrap).collect();
    for node in &nodes {
        until("the view", || node.view().is_some_and(|view| view.len() >= N)).await;
    }
    nodes.try_into().unwrap()
}

async fn holds_of(node: &Node) -> Vec<Hold> {
    let known = node.known_holds(Bound::Unbounded, usize::MAX).await;
    known.into_iter().map(|listed| listed.hold).collect()
}

#[tokio::test]
async fn hold_outlives_the_node_that_granted_it() {
    let (_home, builders) = builders(&with_short_lease(&NAMES));
    let first = builders[0].clone();
    let [p1, p2, p3] = trio::start(builders).await;
    let hold = detach(&p1, LOCK).await;

    kill(p1).await;
    assert_eq!(soon("renewed", p2.renew_hold(LOCK, hold.id)).await, Ok(hold.clone()));

    // This grant shows that the group no longer waits for the lease of the dead member.
    drop(soon("another lock", p3.lock("other")).await.unwrap());
    assert_taken(&p3).await;

    let [p1] = restart([first]).await;
    assert_taken(&p1).await;
    soon("released", p1.unlock(LOCK, hold.id)).await.unwrap();
    assert_follows(&p3, &hold).await;
    all_leave([p1, p2, p3]).await;
}

#[tokio::test]
async fn holds_survive_a_restart_of_all_nodes() {
    let (_home, builders) = builders(&with_short_lease(&NAMES));
    let [p1, p2, p3] = trio::start(builders.clone()).await;
    let hold = detach(&p1, LOCK).await;
    let ended = detach(&p2, "ended").await;
    soon("released", p3.unlock("ended", ended.id)).await.unwrap();

    // First the holds are only in the rows of the disks, then only in the records.
    let mut nodes = [p1, p2, p3];
    for _ in 0..2 {
        join_all(nodes.map(kill)).await;
        nodes = restart(builders.clone()).await;
        for node in &nodes {
            assert_eq!(holds_of(node).await, std::slice::from_ref(&hold), "{}", node.name());
        }
    }

    let [p1, p2, p3] = nodes;
    drop(soon("the released lock", p1.lock("ended")).await.unwrap());
    assert_taken(&p1).await;
    soon("released", p2.unlock(LOCK, hold.id)).await.unwrap();
    assert_follows(&p3, &hold).await;
    all_leave([p1, p2, p3]).await;
}

/// A group of one needs no other member for its next view, so it could begin that before it has read its holds.
#[tokio::test]
async fn single_member_keeps_its_holds_and_replays_them() {
    let home = tempdir().unwrap();
    let path = home.path().join("p1.rec");
    let builder = local("p1").group(with_short_lease(&["p1"]));
    let builder = builder.data_dir(home.path().join("p1")).record(&path);

    let [node] = restart([builder.clone()]).await;
    let first = detach(&node, "first").await;
    kill(node).await;

    let [node] = restart([builder.clone()]).await;
    assert_eq!(holds_of(&node).await, std::slice::from_ref(&first));
    let second = detach(&node, "second").await;
    soon("released", node.unlock("first", first.id)).await.unwrap();
    node.leave().await;
    assert_eq!(replay(&path), [first.id]);

    let [node] = restart([builder]).await;
    assert_eq!(holds_of(&node).await, [second]);
    node.leave().await;
}

/// Checks that a recording has the same effects again. Returns the holds that its node has loaded.
fn replay(path: &Path) -> Vec<HoldId> {
    let bytes = fs::read(path).unwrap();
    let (header, mut at) = recording::header(&bytes).unwrap().unwrap();
    let mut stack = Stack::new(header.config);
    let mut rng = Rng::from_seed(header.seed);
    let mut loaded = Vec::new();

    while at < bytes.len() {
        let (entry, length) = recording::read_entry(&bytes[at..], true).unwrap().unwrap();
        at += length;
        if let Input::Command(Command::Holds(holds::Command::Load(saved))) = &entry.input {
            loaded.extend(saved.holds.keys());
        }

        let mut effects = Vec::new();
        stack.handle(entry.input.clone(), &mut Context::new(entry.time, &mut rng, &mut effects));
        assert_eq!(Some(entry.hash_after(&effects)), entry.handled, "{:?}", entry.input);
    }

    loaded
}

#[tokio::test]
async fn full_table_reaches_a_restarted_member() {
    let (_home, builders) = builders(&Group::of(NAMES).lease(Duration::from_secs(20)));
    // All three nodes share a thread, which a full table can keep busy for seconds in a debug build.
    let limits = Limits {
        suspect_min: Duration::from_secs(15),
        view_repeat: Duration::from_secs(3),
        ..Limits::default()
    };
    let builders = builders.map(|builder| builder.limits(limits.clone()));
    let last = builders[2].clone();
    let [p1, p2, p3] = trio::start(builders).await;

    // Holds with the longest texts fill the table soonest.
    let lock = "x".repeat(LOCK_NAME_BYTES_MAX);
    let guard = soon("the lock", p1.lock_as(lock.as_str(), Access::Shared)).await.unwrap();
    let mut terms = p1.hold_terms(HOUR);
    terms.note = "x".repeat(NOTE_BYTES_MAX).parse().ok();

    let mut ids = Vec::new();
    let mut is_full = false;
    while !is_full {
        for taken in soon("holds", join_all((0..500).map(|_| guard.hold(terms.clone())))).await {
            is_full |= taken == Err(HoldError::TooMany);
            ids.extend(taken.map(|hold| hold.id));
        }
        assert!(guard.is_valid());
    }
    assert!(ids.len() > 8_000, "{}", ids.len());

    drop(guard);
    p3.leave().await;
    let [p3] = restart([last]).await;
    let renewals = soon("renewed", p3.renew_holds(ids.clone())).await.unwrap();
    assert!(renewals == vec![Renewal::Extended(HOUR); ids.len()]);

    join_all([p1, p2, p3].map(kill)).await;
}
