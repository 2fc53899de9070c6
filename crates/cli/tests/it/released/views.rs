//! The first view change after an upgrade ends a stored view, whose members have followed the rules of their release.

use super::{
    V0_1_0, V0_1_1, V0_1_2, V0_1_4, V0_1_7, home,
    samples::{Sample, unpack},
    trio::{Trio, update_addresses},
};
use crate::harness::{Group, secs};
use serde::Deserialize;
use std::{
    fs, thread,
    time::{Duration, Instant},
};

/// The sample was made once, with 0.1.7. After `web3` was killed, `web1` and `web2` accepted view 4 without it. A preloaded
/// library blocked the `fdatasync` that installs the view, and then both were killed, too.
#[test]
fn accepted_view_is_proposed_again() {
    let (sample, mut trio) = Sample::of(V0_1_7, "undecided");

    trio.start(&[1, 2]);
    trio.group.wait_view();
    for agent in trio.group.nodes.values() {
        let first = agent.all("view")[0];
        assert!(first["number"].as_u64().unwrap() > 4, "view 4 has other members: {first}");
    }

    trio.start(&[0]);
    sample.assert_continues(&mut trio);
}

/// The sample was made once, with 0.1.7. `web3` stopped in order, then `web1` beside that witness, and `web2` was killed
/// after a further message. The first two have stored a promise to position 63, which lies outside their views.
#[test]
fn members_with_closed_promises_wait_for_the_last_one() {
    let (sample, mut trio) = Sample::of(V0_1_7, "closed-promise");

    trio.start(&[0, 2]);
    trio.group[0].listen(secs(5));
    for agent in [0, 2] {
        trio.group[agent].first("ready");
        assert_eq!(trio.group.json(agent, "status")["quorum"], false);
    }

    trio.start(&[1]);
    sample.assert_continues(&mut trio);
}

/// Up to 0.1.4, a member did not say that it left for good. As a witness, it might never vote.
#[test]
fn absent_member_becomes_a_witness_only_if_it_has_known_witnesses() {
    for (commit, is_witness) in [(V0_1_4, false), (V0_1_7, true)] {
        let (_, mut trio) = Sample::of(commit, "agents-killed");
        trio.start(&[0, 1]);
        trio.group.wait_view();
        trio.send(0, "new");

        let members = trio.group.ok(0, "members");
        assert_eq!(members.contains("witness"), is_witness, "{commit}: {members}");
    }
}

/// Up to 0.1.2, a member could be any number of positions ahead of the others.
#[test]
fn positions_and_fences_grow_if_the_third_member_starts_late() {
    for name in ["agents-killed", "durable-agents-killed"] {
        thread::scope(|scope| {
            for commit in [V0_1_0, V0_1_1, V0_1_2] {
                scope.spawn(move || check_late_member(commit, name));
            }
        });
    }
}

fn check_late_member(commit: &str, name: &str) {
    let (sample, mut trio) = Sample::of(commit, name);
    start_and_wait(&mut trio, &[0, 1]);

    // The two may answer these alone, or wait for the third.
    let sender = trio.group.spawn(0, "send early");
    let holder = trio.group.spawn(1, "lock nightly -- sh -c echo $ROUNDELAY_FENCE");
    trio.group[0].listen(secs(5));
    trio.start(&[2]);

    let [position, fence] =
        [sender, holder].map(|it| it.pipe("").ok().trim().parse::<u64>().unwrap());
    assert!(position > sample.texts.len() as u64, "{commit}, {name}: position {position}");
    assert!(fence > sample.fences["nightly"], "{commit}, {name}: fence {fence}");

    sample.assert_continues(&mut trio);
    assert!(trio.send(2, "late") > position, "{commit}, {name}");
    assert!(trio.lock(2, "nightly") > fence, "{commit}, {name}");
}

/// In a view of 0.1.0, every member is a home. No report names the locks that a killed home has granted.
#[test]
fn unknown_lock_waits_for_the_embargo_after_a_view_of_the_first_release() {
    const LEASE_OF_SAMPLE: Duration = secs(5);
    let (_, mut trio) = Sample::of(V0_1_0, "agents-killed");

    let since = Instant::now();
    start_and_wait(&mut trio, &[0, 1, 2]);
    trio.group.fence(0, "unknown");

    let waited = since.elapsed();
    assert!(waited >= LEASE_OF_SAMPLE, "the lock was granted after {waited:?}");
}

/// The description of the sample `nine-members`.
#[derive(Deserialize)]
struct NineMembers {
    /// The last fencing token of the lock `nightly`.
    fence: u64,
}

/// Groups of 0.1.0 and 0.1.1 have no size, and the default of seven would retire members.
///
/// The sample was made once, with 0.1.1: nine agents created their group from `--machines machines.txt`, and were killed.
#[test]
fn group_without_a_size_keeps_all_its_members() {
    const FLAGS: &str = "--data-dir $NAME --lease 3s";
    let all: Vec<usize> = (0..9).collect();
    let (sample, dir) = unpack::<NineMembers>(&home().join(V0_1_1).join("nine-members.toml"));
    let mut group = Group { dir, ..Group::new(all.len()) };
    group.list(all.len());

    let start_all = |group: &mut Group| {
        for &member in &all {
            update_addresses(group, member);
            group.start_listed(member, FLAGS);
        }
        group.wait_view();
    };
    start_all(&mut group);

    // A machine that would create a new group loses its data, and so does one that would observe it.
    for member in [0, 7] {
        group.remove(member).stop();
        fs::remove_dir_all(group.dir.join(&Group::name(member))).unwrap();
        group.start_listed(member, FLAGS).wait_view_size(all.len());
    }

    group.kill(&all);
    start_all(&mut group);

    let mut last = sample.fence;
    for &member in &all {
        let fence = group.fence(member, "nightly");
        assert!(fence > last, "{} has granted {fence} after {last}", Group::name(member));
        last = fence;
    }

    let listed = group.json(0, "members");
    let members = listed["members"].as_array().unwrap().iter().filter(|it| it["role"] == "member");
    assert_eq!(members.count(), all.len(), "{listed}");
}

/// Starts these agents, and waits until they accept calls.
fn start_and_wait(trio: &mut Trio, agents: &[usize]) {
    trio.start(agents);
    for &agent in agents {
        trio.group[agent].first("ready");
    }
}
