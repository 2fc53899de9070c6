//! `set` succeeds only with a majority, and `get` prints the current value or fails. `--local` does without both.

use super::agents;
use crate::harness::{Group, clock, secs};
use roundelay_client::{Client, ErrorKind};

const DATA: &str = "--data-dir $NAME";

#[test]
fn every_agent_reads_the_last_change_at_once() {
    let group = agents(3, 1);

    for writer in 0..4 {
        group.ok(writer, &format!("set state/last {writer}"));
        group.ok(writer, &format!("set state/{writer} done"));

        for reader in 0..4 {
            assert_eq!(group.ok(reader, "get state/last"), format!("{writer}\n"));
            let listed = group.json(reader, "get state/*");
            assert_eq!(listed["values"].as_array().unwrap().len(), writer + 2);
        }
    }

    group.ok(3, "publish state/last --remove");
    (0..4).for_each(|reader| _ = group.run(reader, "get state/last").reports(5, "no value"));
}

#[test]
fn calls_wait_for_no_observer() {
    let group = agents(2, 2);
    group[3].signal("STOP");

    group.ok(2, "set config new");
    assert_eq!(group.ok(1, "get config"), "new\n");
}

#[test]
fn only_local_calls_work_without_a_majority() {
    let mut group = agents(3, 1);
    group.ok(0, "set config old --wait all");
    group.kill(&[1, 2]);

    for index in [0, 3] {
        for line in ["set config new", "publish config --remove", "get config", "get"] {
            let ended = group.run(index, &format!("{line} --timeout 1s"));
            assert_eq!(ended.reports(4, "no answer").stdout, "");
        }
        assert_eq!(group.ok(index, "get config --local"), "old\n");
    }

    let reader = group.spawn(0, "get config --timeout 2m");
    reader.wait_stderr("--local needs no majority");
    let writer = group.spawn(0, "set other late --timeout 2m");
    writer.wait_stderr("--local needs no majority");
    group.ok(0, "set load/web1 high --local");

    (1..3).for_each(|index| _ = group.start(index, DATA));
    reader.pipe("").ok();
    writer.pipe("").ok();
    assert_eq!(group.ok(2, "get other --timeout 2m"), "late\n");
    group.wait_output(2, "get load/web1 --local", "high");
}

#[test]
fn change_that_the_members_have_not_answered_has_an_unknown_outcome() {
    let group = agents(3, 0);
    group.ok(0, "set config old");
    (1..3).for_each(|index| group[index].signal("STOP"));

    // The agent refuses the change instead if it has already noticed the silence.
    let ended = group.run(0, "set config new --timeout 3s --unknown-exit-code 9");
    assert_eq!(ended.code == Some(9), ended.stderr.contains("the outcome is unknown"), "{ended:?}");

    (1..3).for_each(|index| group[index].signal("CONT"));
    let value = group.ok(1, "get config --timeout 2m");
    assert!(ended.code == Some(9) || (ended.code == Some(4) && value == "old\n"), "{ended:?}");
}

#[test]
fn confirmed_value_survives_the_loss_of_its_machine() {
    let mut group = agents(3, 0);
    group.ok(0, "set config kept");
    group.kill(&[0, 1, 2]);

    (1..3).for_each(|index| _ = group.start(index, DATA));
    assert_eq!(group.ok(1, "get config --timeout 2m"), "kept\n");
}

#[test]
fn member_that_has_missed_a_change_never_prints_the_old_value() {
    for is_restart in [false, true] {
        let mut group = agents(3, 0);
        group.ok(0, "set config old --wait all");

        if is_restart {
            group.remove(2).stop();
        } else {
            group[2].signal("STOP");
        }
        group.ok(0, "set config new --timeout 2m");

        (0..2).for_each(|index| group[index].signal("STOP"));
        if is_restart {
            group.start(2, DATA).wait_for("ready");
        } else {
            group[2].signal("CONT");
        }
        assert_eq!(group.run(2, "get config --timeout 3s").reports(4, "no answer").stdout, "");

        (0..2).for_each(|index| group[index].signal("CONT"));
        assert_eq!(group.ok(2, "get config --timeout 2m"), "new\n");
    }
}

#[test]
fn later_change_wins_against_a_fast_clock() {
    let mut group = Group::new(3);
    let Some(fast_clock) = clock::ahead(&group.dir, secs(40)) else { return };
    (0..2).for_each(|index| group.join(index, DATA));

    let flags = format!("{DATA} --join {} --output json", group.address(0));
    group.nodes.insert(2, group.dir.start_with(&group.agent_line(2, &flags), &fast_clock));
    group.wait_view();

    group.remove(1).stop();
    group.ok(2, "set primary earlier");

    // The second agent gets the later change before it can learn of the earlier one.
    for index in [0, 2] {
        group[index].signal("STOP");
    }
    group.start(1, DATA).wait_for("ready");
    let later = group.spawn(1, "set primary later --timeout 2m");
    later.wait_stderr("trying again");
    for index in [0, 2] {
        group[index].signal("CONT");
    }

    later.pipe("").ok();
    (0..3).for_each(|index| assert_eq!(group.ok(index, "get primary --timeout 2m"), "later\n"));
}

#[tokio::test]
async fn only_a_local_client_works_without_a_majority() {
    let mut group = agents(2, 0);
    let client = Client::connect_to(&group.address(1)).await.unwrap();
    client.set("config", "old").wait(roundelay_client::Audience::All).await.unwrap();
    group.kill(&[0]);

    let error = client.with_timeout(secs(1)).get("config").await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::TimedOut);

    let local = client.local();
    assert_eq!(local.get("config").await.unwrap().unwrap().payload, "old");
    assert_eq!(local.set("load", "high").await.unwrap().version, None);
    assert_eq!(local.get("load").await.unwrap().unwrap().payload, "high");
}
