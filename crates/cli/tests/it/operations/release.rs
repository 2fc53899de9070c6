//! Upgrades real agents of the newest release, which has another protocol number.

mod second_group;

use crate::{
    harness::{Group, PROGRAM, Process, assert_contains, wait_until},
    released::programs,
};

const FLAGS: &str = "--data-dir $NAME --durable";

const OLD: &str = "runs version 0.2.0 (protocol 3)";
const NEW: &str = concat!("runs version ", env!("CARGO_PKG_VERSION"), " (protocol 4)");
const STEPS: &str = "stop all older agents together";

/// Prepares a group whose agents and commands use the release, until [`Group::program`] changes.
fn released_group(size: usize) -> Option<Group> {
    let program = programs().pop()?.into();
    Some(Group { program, ..Group::new(size) })
}

/// Starts these agents from the file of machines.
fn start(group: &mut Group, agents: &[usize], flags: &str) {
    for index in agents {
        group.start_listed(*index, flags);
    }
}

/// Starts a command under the lock `nightly`, and waits until all members store that lock.
fn hold(group: &Group, agent: usize) -> Process {
    let line = "lock nightly -- sh -c echo $$ >pid; echo $ROUNDELAY_FENCE; read line";
    let holder = group.spawn(agent, line);

    wait_until("a hold", || {
        group.json(agent, "locks nightly")["locks"][0]["holders"][0]["expires_ms"].is_u64()
    });
    holder
}

/// A restarted agent would grant nothing for some seconds anyway, so this also checks that it has no majority.
#[track_caller]
fn assert_grants_nothing(group: &Group, agent: usize) {
    let ended = group.run(agent, "lock nightly --timeout 2s -- echo ran");
    assert_eq!(ended.stdout, "", "{ended:?}");
    assert_eq!(group.json(agent, "status")["quorum"], false);
}

#[test]
fn upgrade_of_all_agents_keeps_their_data() {
    let Some(mut group) = released_group(3) else { return };
    let flags = format!("{FLAGS} --group-key group.key");
    group.ok(0, "key generate");
    group.list(3);
    start(&mut group, &[0, 1, 2], &flags);
    group.wait_view();

    let detached = group.ok(1, "lock deploy --ttl 1h --detach");
    let job = "lock report --every 1h -- echo ran";
    assert_eq!(group.ok(2, job), "ran\n");
    for index in 0..3 {
        group.ok(index, &format!("set key{index} value{index}"));
        group.ok(index, &format!("send message{index}"));
    }
    let mut holder = hold(&group, 0);
    let mut fence: u64 = holder.line().trim().parse().unwrap();

    holder.release();
    group.stop();
    group.program = PROGRAM.into();
    start(&mut group, &[0, 1, 2], &flags);
    group.wait_view();

    for index in 0..3 {
        let next = group.fence(index, "nightly");
        assert!(next > fence, "{next} after {fence}");
        fence = next;

        group.wait_report(index, "lock deploy --try -- true", 75, "web2");
        group.run(index, job).reports(0, "web3 ran it");
        group.wait_output(index, "deliveries --from 1 --once --raw", "message0message1message2");
        for key in 0..3 {
            assert_contains(&group.ok(index, &format!("get key{key}")), &format!("value{key}"));
        }
    }

    assert_eq!(group.ok(0, "send next"), "4\n");
    group.ok(0, &format!("unlock deploy {detached}"));
    group.wait_ok(0, "doctor");
    group.stop();
}

/// The samples of the releases have only short logs, which begin at the first position.
#[test]
fn upgrade_keeps_the_end_of_a_long_log() {
    let Some(mut group) = released_group(1) else { return };
    let lines = |first: u32| (first..=25_000).map(|it| it.to_string() + "\n").collect::<String>();
    let read = "deliveries --from 15001 --count 10000 --raw";

    group.join(0, FLAGS);
    group.spawn(0, "send").pipe(&lines(1)).ok();
    group.program = PROGRAM.into();

    // The second start has these messages only in its history.
    for _ in 0..2 {
        group.stop();
        group.join(0, FLAGS);
        assert_eq!(group.ok(0, read).trim_end(), lines(15_001).replace('\n', ""));
        group.spawn(0, "send").pipe(&lines(15_001)).ok();
    }
}

#[test]
fn half_upgraded_group_waits_and_names_both_versions() {
    let Some(mut group) = released_group(3) else { return };
    let released = group.program.clone();
    group.list(3);
    start(&mut group, &[0, 1, 2], FLAGS);
    group.wait_view();
    group.ok(0, "send before");
    let mut holder = hold(&group, 0);
    let fence: u64 = holder.line().trim().parse().unwrap();

    for index in [2, 1] {
        group.remove(index).stop();
        group.program = PROGRAM.into();
        start(&mut group, &[index], FLAGS);

        let name = Group::name(index);
        let (old, new) = (format!("web1 {OLD}"), format!("{name} {NEW}"));
        for (side, own, other) in [(0, &old, &new), (index, &new, &old)] {
            group[side].wait_stderr(&format!("{own} and {other}, so they cannot form a group"));
            group[side].wait_stderr(STEPS);
        }

        group.wait_output(index, "doctor", "web1 0.2.0 (protocol 3)");
        let report = group.run(index, "doctor").prints(1, STEPS).stdout;
        assert!(!report.contains("roundelay force"), "{report}");
        assert_grants_nothing(&group, index);

        group.program = released.clone();
        group.wait_output(0, "doctor", &new.replace("runs version ", ""));
        group.ok(0, "lock other -- true");
    }

    holder.release();
    group.remove(0).stop();
    group.program = PROGRAM.into();
    start(&mut group, &[0], FLAGS);
    group.wait_view();

    for index in 0..3 {
        assert!(group.fence(index, "nightly") > fence);
        group.wait_output(index, "deliveries --from 1 --once", "before");
        group.wait_ok(index, "doctor");
    }

    // One line for the calls of web1, and one for each way in which web3 has dialed it.
    group.stop();
    let log = group[2].finish().stderr;
    assert!(log.matches(&format!("web1 {OLD}")).count() <= 3, "{log}");
}

#[test]
fn refused_newcomer_does_not_explain_a_lost_majority() {
    let Some(mut group) = released_group(4) else { return };
    let released = std::mem::replace(&mut group.program, PROGRAM.into());
    group.list(3);
    start(&mut group, &[0, 1, 2], FLAGS);
    group.wait_view();

    group.program = released;
    group.start(3, &format!("--join {}", group.address(0)));
    group.program = PROGRAM.into();
    group.kill(&[1, 2]);

    group.wait_output(0, "doctor", "web4 0.2.0");
    group.wait_output(0, "doctor", "cannot reach a majority of the group");
}

#[test]
fn upgraded_first_member_waits_for_the_command_of_the_second() {
    let Some(mut group) = released_group(2) else { return };
    group.list(2);
    start(&mut group, &[0, 1], FLAGS);
    group.wait_view();

    take_over(group, &[0]);
}

#[test]
fn upgraded_member_and_witness_wait_for_the_command_of_the_other_member() {
    let Some(mut group) = released_group(3) else { return };
    group.list(3);
    start(&mut group, &[0, 1, 2], FLAGS);
    group.wait_view();
    group.remove(2).stop();
    group.wait_output(1, "members", "web3 has left, witness");

    take_over(group, &[0, 2]);
}

/// Kills web1 while a command on web2 has a lock. The `upgraded` agents are a majority without web2.
fn take_over(mut group: Group, upgraded: &[usize]) {
    let mut holder = hold(&group, 1);
    let fence: u64 = holder.line().trim().parse().unwrap();

    group.kill(&[0]);
    group.program = PROGRAM.into();
    start(&mut group, upgraded, FLAGS);
    group[0].wait_for("ready");

    let next = "lock nightly -- sh -c kill -0 $(cat pid) && echo twice; echo $ROUNDELAY_FENCE";
    let mut next = group.spawn(0, next);
    group.wait_ok(0, "lock other -- true");
    group.run(0, "forget web2").reports(1, "the member is running");

    // Until now, the command may have kept its lock or lost it.
    holder.close_input();
    holder.exit_code();
    let next = next.finish().ok();
    assert!(next.trim().parse().is_ok_and(|next: u64| next > fence), "{next} after {fence}");

    group.kill(&[1]);
    start(&mut group, &[1], FLAGS);
    group.wait_view();
    group.ok(1, "lock nightly -- true");
    group.stop();
}
