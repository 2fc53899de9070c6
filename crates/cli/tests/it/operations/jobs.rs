//! `roundelay lock --every` and `roundelay jobs`.

use super::{
    calls::{connect, v1},
    trio::{Trio, UNTIL_GO, ends},
};
use crate::process::{Dir, Process, SOON, free_ports, run, web};
use std::time::UNIX_EPOCH;
use v1::lock_event::Kind;

const JOB: &str = "lock nightly --every 1h -- echo started >> ran";

#[test]
fn job_runs_once_across_restarts() {
    let mut trio = Trio::start();
    [0, 1, 2].map(|at| trio.spawn(at, JOB)).into_iter().for_each(|call| ends(call, 0, ""));
    for at in 0..3 {
        trio.agents[at].signal("TERM");
        trio.start_again(at);
        trio.wait_shown(at, "jobs", "exit code 0");
    }
    trio.expect(0, JOB, 0, "skipped nightly: web");
    trio.expect(
        1,
        "lock nightly --every 1h --skipped-exit-code 9 --output json -- true",
        9,
        r#""event":"skipped""#,
    );
    trio.expect(2, "lock nightly --every 7d -- false", 0, "due again in 6 days");
    assert_eq!(trio.runs(), 1);
    let metrics = web::ask(trio.ports[2], "GET /metrics", &[], "").text();
    assert!(metrics.contains("roundelay_job_period_seconds{lock=\"nightly\"} 3600"), "{metrics}");

    let _observer = trio.agent(3, &["--observer", "--join", &trio.address(0)]);
    trio.expect(3, JOB, 0, "skipped");
    trio.expect(3, "jobs nightly --forget", 0, "forgotten");
    trio.expect(1, "jobs nightly", 1, "there is no job nightly");
    trio.expect(3, JOB, 0, "");
    trio.expect(2, JOB, 0, "web4 ran it");
    assert_eq!(trio.runs(), 2);
}

#[test]
fn next_machine_repeats_a_failed_or_lost_run() {
    let trio = Trio::start();
    trio.expect(0, "lock nightly --every 1h -- exit 7", 7, "");
    trio.expect(1, "jobs", 0, "exit code 7");
    // It ends with 0 when it is stopped, which is no success.
    let stoppable = format!("lock nightly --every 1h -- trap 'exit 0' TERM; {UNTIL_GO}");
    let stopped = trio.hold(1, &stoppable);
    stopped.signal("TERM");
    ends(stopped, 143, "does not count as a success");
    let lost = trio.hold(2, &stoppable);
    trio.wait_shown(0, "jobs", "running");
    trio.expect(2, "lock nightly --every 1s -- true", 75, "cannot acquire");
    let next = trio.spawn(1, JOB);
    trio.agents[2].signal("KILL");
    ends(lost, 76, "it may run again elsewhere");
    ends(next, 0, "the run on web3");
    trio.expect(0, JOB, 0, "web2 ran it");
    assert_eq!(trio.runs(), 3);

    // The command succeeds, but no other member can confirm that.
    let cut_off = format!("lock other --every 1h -- kill -KILL {}", trio.agents[0].id());
    trio.expect(1, &cut_off, 76, "it may run again elsewhere");
}

#[test]
fn clocks_a_minute_apart_agree() {
    let trio = Trio::start();
    let now = UNIX_EPOCH.elapsed().unwrap().as_millis() as u64;
    let runs = |(at, minutes): (usize, u64)| call(trio.ports[at], now + minutes * 60_000);
    assert_eq!([(1, 1), (0, 0), (2, 2)].map(runs), [true, false, false]);
    assert_eq!([(0, 60), (1, 61), (2, 62)].map(runs), [true, false, false]);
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
                calls.unlock(v1::UnlockRequest { ticket, exit_code: Some(0) }).await.unwrap();
                return true;
            }
            _ => {}
        }
    }
}

/// The lines for cron and systemd are the same job, and an agent remembers it in its directory.
#[test]
fn examples_run_once_across_a_restart() {
    let (dir, [port]) = (Dir::new(), free_ports());
    let address = format!("127.0.0.1:{port}");
    let examples = [
        include_str!("../../../../../deploy/nightly.service"),
        include_str!("../../../../../deploy/nightly.cron"),
    ];
    let said = examples.map(|example| {
        let args = [
            "agent",
            "--name",
            "web1",
            "--listen",
            &address,
            "--data-dir",
            "state",
            "--output",
            "json",
        ];
        let mut agent = Process::start(&dir, &args);
        agent.wait_for("view");
        let line = example.split_once("/usr/bin/roundelay ").unwrap().1;
        let line =
            line.replace("-- /usr/local/bin/backup.sh", &format!("--agent {address} -- echo done"));
        let ended = run(&dir, &line.split_whitespace().collect::<Vec<_>>(), "");
        assert_eq!(ended.code, Some(0), "{}", ended.stderr);
        agent.signal("TERM");
        agent.wait_end(SOON);
        ended.stdout + &ended.stderr
    });
    assert_eq!(said, ["done\n", ""]);
}

#[test]
fn job_refuses_flags_that_do_not_wait() {
    let (dir, [port]) = (Dir::new(), free_ports());
    let agent = format!("--agent=127.0.0.1:{port}");
    for flag in ["--try", "--shared", "--permits=2", "--timeout=0"] {
        ends(
            Process::start(&dir, &["lock", "x", &agent, "--every=1h", flag, "--", "true"]),
            2,
            "cannot be used with",
        );
    }
}
