//! `roundelay lock --every` and `roundelay jobs`.

use super::{UNTIL_GO, rejoin, runs, start_command, trio};
use crate::harness::{
    Group, assert_contains,
    calls::{connect, relayed, v1},
};
use std::time::{Duration, UNIX_EPOCH};
use tokio::time::sleep;
use tonic::Code;
use v1::lock_event::Kind;

const JOB: &str = "lock nightly --every 1h -- sh -c echo started >> ran";

#[test]
fn job_runs_once_across_restarts() {
    let mut group = trio();
    [0, 1, 2].map(|index| group.spawn(index, JOB)).iter_mut().for_each(|job| job.expect_exit(0));
    for index in 0..3 {
        group[index].signal("TERM");
        rejoin(&mut group, index);
        group.wait_output(index, "jobs", "exit code 0");
    }
    group.run(0, JOB).reports(0, "skipped nightly: web");
    let line = "lock nightly --every 1h --skipped-exit-code 9 --output json -- true";
    group.run(1, line).reports(9, r#""event":"skipped""#);
    group.run(2, "lock nightly --every 7d -- false").reports(0, "due again in 6 days");
    assert_eq!(runs(&group), 1);
    assert_contains(
        &group.get(2, "/metrics"),
        r#"roundelay_job_period_seconds{lock="nightly"} 604800"#,
    );

    group.observe(3);
    group.run(3, JOB).reports(0, "skipped");
    group.run(3, "jobs nightly --forget").prints(0, "forgotten");
    group.run(1, "jobs nightly").reports(1, "there is no job nightly");
    group.ok(3, JOB);
    group.run(2, JOB).reports(0, "web4 ran it");
    assert_eq!(runs(&group), 2);
}

#[test]
fn failed_or_lost_run_is_repeated() {
    let group = trio();
    group.spawn(0, "lock nightly --every 1h -- sh -c exit 7").expect_exit(7);
    group.run(1, "jobs").prints(0, "exit code 7");
    // This command exits with 0 when it is stopped, which is not a success.
    let stoppable = format!("lock nightly --every 1h -- sh -c trap 'exit 0' TERM; {UNTIL_GO}");
    let mut stopped = start_command(&group, 1, &stoppable);
    stopped.signal("TERM");
    stopped.finish().reports(143, "does not count as a success");
    let mut lost = start_command(&group, 2, &stoppable);
    group.wait_output(0, "jobs", "running");
    group.run(2, "lock nightly --every 1s -- true").reports(75, "cannot acquire");
    let mut next = group.spawn(1, JOB);
    group[2].signal("KILL");
    lost.finish().reports(76, "it may run again elsewhere");
    next.finish().reports(0, "the run on web3");
    group.run(0, JOB).reports(0, "web2 ran it");
    assert_eq!(runs(&group), 3);

    // The command succeeds, but no other member can confirm that.
    let cut_off = format!("lock other --every 1h -- kill -KILL {}", group[0].id());
    group.run(1, &cut_off).reports(76, "it may run again elsewhere");
}

#[test]
fn clocks_a_minute_apart_agree() {
    let group = trio();
    let now = UNIX_EPOCH.elapsed().unwrap().as_millis() as u64;
    let is_due = |(index, minutes): (usize, u64)| call(group.ports[index], now + minutes * 60_000);
    assert_eq!([(1, 1), (0, 0), (2, 2)].map(is_due), [true, false, false]);
    assert_eq!([(0, 60), (1, 61), (2, 62)].map(is_due), [true, false, false]);
}

/// Calls an hourly job at this time, and returns whether it was due.
#[tokio::main(flavor = "current_thread")]
async fn call(port: u16, called_ms: u64) -> bool {
    let job = Some(v1::Job { period_ms: 3_600_000, called_ms: Some(called_ms), ..<_>::default() });
    let request =
        v1::LockRequest { lock: "hourly".into(), job, wait_ms: Some(60_000), ..<_>::default() };
    let mut calls = connect(port).await;
    let mut events = calls.lock(request).await.unwrap().into_inner();
    loop {
        match events.message().await.unwrap().unwrap().kind.unwrap() {
            Kind::Skipped(_) => return false,
            Kind::Granted(v1::Granted { ticket, .. }) => {
                calls
                    .unlock(v1::UnlockRequest { ticket, exit_code: Some(0), ..<_>::default() })
                    .await
                    .unwrap();
                return true;
            }
            _ => {}
        }
    }
}

#[tokio::test]
async fn call_ages_on_its_way_to_a_member() {
    let group = Group::joined(1, "");
    group.ok(0, "lock ready -- true");
    let mut calls = connect(group.ports[0]).await;

    let status = calls.status(v1::StatusRequest::default()).await.unwrap().into_inner();
    let job = v1::Job {
        period_ms: 1000,
        machine: "observer".into(),
        age_clock_ns: Some(status.clock_ns),
        ..<_>::default()
    };
    sleep(Duration::from_secs(1)).await;

    let request = v1::LockRequest { lock: "often".into(), job: Some(job), ..<_>::default() };
    let mut events = calls.lock(relayed(request)).await.unwrap().into_inner();
    let error = loop {
        match events.message().await {
            Ok(event) => assert!(matches!(event.unwrap().kind, Some(Kind::Waiting(_)))),
            Err(error) => break error,
        }
    };
    assert_eq!(error.code(), Code::DeadlineExceeded, "{error}");
}

/// The lines for cron and systemd are the same job, and an agent remembers it in its directory.
#[test]
fn examples_run_once_across_a_restart() {
    let line = |example: &str| {
        let line = example.rsplit_once("roundelay ").unwrap().1.lines().next().unwrap();
        line.replace("/usr/local/bin/backup.sh", "echo done")
    };
    let mut group = Group::new(1);

    group.join(0, "--data-dir $NAME --lease 2s");
    assert_eq!(group.ok(0, &line(include_str!("../../../../../deploy/nightly.cron"))), "done\n");
    group.stop();

    group.join(0, "--data-dir $NAME --lease 2s");
    let service = line(include_str!("../../../../../deploy/nightly.service"));
    group.spawn(0, &service.replace("--quiet", "")).wait_stderr("skipped nightly: web1 ran it");
}

#[test]
fn job_refuses_flags_that_do_not_wait() {
    for flag in ["--try", "--shared", "--permits=2", "--timeout=0"] {
        let line = format!("lock x --every=1h {flag} -- true");
        Group::new(1).run(0, &line).reports(2, "cannot be used with");
    }
}
