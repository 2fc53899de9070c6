//! An agent says when its answers may be old, and confirms only what lasts.

use crate::harness::{Group, clock, secs, wait_until, web};
use std::{fs, time::Instant};

const DISK: &str = "--data-dir $NAME";
const JOB: &str = "lock purge --every 1h -- false";

#[test]
fn pause_survives_sigkill_or_fails() {
    let mut group = Group::joined(1, "");
    let obstacle = group.dir.join("web1/jobs.journal.new");
    fs::create_dir(&obstacle).unwrap();
    group.run(0, JOB).reports(1, "");
    group.run(0, "jobs purge --pause").reports(1, "may not survive a restart");

    fs::remove_dir(obstacle).unwrap();
    group.ok(0, "jobs purge --resume");
    group.ok(0, "jobs purge --pause");
    group.kill(&[0]);

    group.join(0, DISK);
    group.run(0, "jobs").prints(0, "paused");
}

#[test]
fn id_counts_on_every_member_after_an_orderly_restart() {
    let mut group = Group::listed(3, DISK);
    group.remove(2).stop();
    let position = group.ok(0, "send pay --id order-17");
    group.stop();
    group.nodes.clear();

    (0..3).for_each(|index| _ = group.start_listed(index, DISK));
    group.wait_view();
    for index in 0..3 {
        assert_eq!(group.ok(index, "send pay --id order-17 --timeout 1m"), position);
    }
    group.run(2, "send refund --id order-17").reports(1, "another content");
}

#[test]
fn reads_warn_without_a_majority() {
    let mut group = Group::listed(3, DISK);
    group.ok(0, "publish config --retain one");
    group.kill(&[1, 2]);
    wait_until("the loss of the majority", || {
        group.get(0, "/readyz").contains("cannot reach a majority")
    });

    for line in ["get config --local", "subscribe config --once", "subscribe other --once"] {
        group.run(0, line).reports(0, "cannot reach a majority");
    }
}

#[test]
fn agent_stays_with_the_only_copy() {
    let mut group = Group::listed(3, DISK);
    group.ok(0, "publish config --retain one");
    group.kill(&[1, 2]);
    group.ok(0, "publish config --retain two --local");
    group.run(0, "leave").reports(1, "all values (topics: config)");

    (1..3).for_each(|index| _ = group.start_listed(index, DISK));
    group.wait_ok(0, "leave");
    group.wait_output(1, "get config", "two");
}

#[test]
fn agent_stays_while_the_others_cannot_save_its_values() {
    let group = Group::listed(2, DISK);
    group.dir.shell("mkdir web2/values.redb.new");
    group.ok(0, "publish config --retain one --local --wait all");
    group.run(0, "leave --drain 1m").reports(1, "all values (topics: config)");

    group.dir.shell("rmdir web2/values.redb.new");
    group.ok(0, "leave");
}

#[test]
fn deleted_file_stops_the_agent_and_damaged_file_is_reported() {
    let mut group = Group::joined(1, "");
    let file = group.dir.join("web1/values.redb");
    group.ok(0, "publish config --retain one");
    fs::remove_file(&file).unwrap();
    group.remove(0).wait_error("values.redb");

    fs::write(&file, "damaged").unwrap();
    group.start(0, DISK);
    group.wait_output(0, "doctor", "has set aside values.redb.damaged");

    group.wait_output(0, "doctor", "jobs may run again: roundelay force");
    group.run(0, "force").reports(0, "values may be old or missing");
    group.ok(0, "set config two");
}

#[test]
fn agent_stays_if_the_receiver_dies_before_it_saves() {
    let mut group = Group::listed(2, DISK);
    group.dir.shell("mkdir web2/values.redb.new web2/jobs.journal.new");
    group.run(0, JOB).reports(1, "");
    group.run(0, "leave").reports(1, "has saved all job records");

    group.ok(0, "publish config --retain one --local --wait all");
    group.kill(&[1]);
    group.run(0, "leave").reports(1, "values (topics: config)");

    group[0].signal("TERM");
    group[0].wait_stderr("values (topics: config)");
}

#[test]
fn agent_changes_no_values_while_its_clock_is_refused() {
    let mut group = Group::new(2);
    let Some([library, _]) = clock::ahead(&group.dir, secs(365 * 86_400)) else { return };
    group.dir.run("key generate").ok();
    group.dir.shell("touch web2.ahead");

    for (index, join) in [String::new(), format!("--join {}", group.address(0))].iter().enumerate()
    {
        let flags =
            format!("{DISK} {join} --group-key group.key --socket $NAME.sock --output json");
        let switch = format!("{}.ahead", Group::name(index));
        let variables = [library, ("AHEAD", &switch)];
        group
            .nodes
            .insert(index, group.dir.start_with(&group.agent_line(index, &flags), &variables));
        group[index].wait_for("ready");
    }

    let retain = "publish config --retain one --local --agent ./web2.sock";
    group.run(1, retain).reports(1, "for its clock");
    group.dir.shell("rm web2.ahead");
    group.wait_view();
    group.wait_ok(1, retain);

    // The links stay open during a jump.
    group.dir.shell("touch web2.ahead");
    group.run(1, retain).reports(1, "for its clock");
    group.dir.shell("touch web1.ahead");
    group.wait_ok(1, retain);
}

#[test]
fn message_during_a_rejoin_arrives_or_is_reported() {
    let mut group = Group::new(3);
    (0..3).for_each(|index| group.join(index, ""));
    group.kill(&[0]);
    group.wait_view();

    let publisher = group.spawn(0, "publish boot early --timeout 1m");
    group.start(0, "").wait_view_size(3);
    publisher.pipe("").ok();
    group.wait_output(1, "subscribe boot --once", "early");

    group.kill(&[0]);
    group.wait_view();
    (1..3).for_each(|index| group[index].signal("STOP"));
    group.start(0, "").wait_view_size(1);
    group.ok(0, "publish boot late");

    (1..3).for_each(|index| group[index].signal("CONT"));
    group[0].wait_stderr("the previous group has not got 1 message");
}

#[test]
fn dashboard_of_an_idle_observer_is_not_behind() {
    let mut group = Group::joined(1, "");
    group.observe(1);
    group.wait_ok(1, "jobs");

    let mut feed = web::get(group.ports[1], "/api/picture");
    let since = Instant::now();
    while since.elapsed() < secs(6) {
        let doubt = feed.next_event()["freshness"]["locks"]["doubt"].to_string();
        assert!(!doubt.contains("not caught up"), "{doubt}");
    }
}
