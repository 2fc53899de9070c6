//! What follows a failed run: its output, and the next attempt.

use super::{UNTIL_GO, runs, start_command};
use crate::harness::{Group, assert_contains, wait_until};

/// Its next time does not come during a test.
const YEARLY: &str = "lock report --schedule '0 0 29 2 *' --timezone UTC";

#[test]
fn output_leaves_its_machine_only_with_the_flag() {
    let mut group = Group::joined(1, "");
    group.observe(1);
    let script = "-- sh -c seq 20000; echo password >&2; exit 3";

    group.run(1, &format!("{YEARLY} {script}")).reports(3, "password");
    let listed = group.ok(0, "jobs report");
    assert!(listed.contains("only on web2") && !listed.contains("password"), "{listed}");

    let ended = group.run(1, &format!("{YEARLY} --keep-output {script}")).reports(3, "password");
    assert_eq!(ended.stdout.lines().count(), 20_000);
    group.run(0, "jobs report").prints(0, "\n  | 19999\n");

    let listed = group.json(0, "jobs report");
    assert_eq!(listed["jobs"][0]["history"][1]["output"].as_str().unwrap().len(), 4096);
    assert!(group.json(0, "jobs")["jobs"][0]["last"]["output"].is_null());

    group.run(0, &format!("{YEARLY} --keep-output -- ./secret.sh")).reports(127, "cannot run");
    group.ok(0, &format!("{YEARLY} --keep-output -- echo secret"));
    let listed = group.ok(1, "jobs report");
    assert!(listed.contains("| cannot run the command") && !listed.contains("secret"), "{listed}");
}

#[test]
fn helper_that_keeps_the_output_open_delays_nothing_and_goes_on() {
    let group = Group::joined(1, "");
    let script = format!("({UNTIL_GO}; echo later) & echo now");

    let mut job = group.spawn(0, &format!("{YEARLY} --keep-output --close -- sh -c {script}"));
    job.expect_exit(0);
    group.dir.write("go", "");
    assert_eq!([job.line(), job.line()], ["now", "later"]);
}

#[test]
fn restarted_service_makes_up_only_for_a_run_that_it_has_stopped() {
    let group = Group::joined(2, "");
    // Only a job that is known has missed its time.
    group.run(1, &format!("{YEARLY} -- false")).reports(1, "");

    let mut stopped = start_command(&group, 0, &format!("{YEARLY} --repeat -- sh -c {UNTIL_GO}"));
    stopped.signal("TERM");
    stopped.expect_exit(143);

    let killed = "-- sh -c echo started >> ran; kill -KILL $$";
    let service = start_command(&group, 0, &format!("{YEARLY} --repeat {killed}"));
    group.wait_output(0, "jobs", "exit code 137");
    drop(service);

    for index in [0, 1] {
        let service = group.spawn(index, &format!("{YEARLY} --repeat --quiet {killed}"));
        service.wait_stderr("this machine has already tried the run for");
    }
    assert_eq!(runs(&group), 2);
}

#[test]
fn caller_that_cannot_wait_for_the_pause_gives_up() {
    let group = Group::joined(1, "");
    let job = "lock sync --every 1h --retry-delay";
    group.run(0, &format!("{job} 10m -- false")).reports(1, "");

    group.run(0, &format!("{job} 10m --timeout 1m -- true")).reports(75, "next attempt may start");
    group.run(0, &format!("{job} 2h -- true")).reports(75, "no time is left for the pause");
    group.ok(0, &format!("{job} 100ms -- true"));
}

#[test]
fn child_that_cleans_up_gets_one_sigterm() {
    let group = Group::joined(1, "");
    let pause = "i=0; while [ $i -lt 6 ]; do sleep 0.05; i=$((i + 1)); done";
    let child = format!(
        "trap 'echo TERM >> signals' TERM; echo; until [ -e signals ] || [ ! -e child.sh ]; do sleep 0.05; done; {pause}"
    );
    group.dir.write("child.sh", child);

    let mut job = group.spawn(0, &format!("{YEARLY} -- sh -c sh child.sh; true"));
    job.line();
    job.signal("TERM");
    wait_until("the end of the job", || !job.is_running());
    assert_eq!(group.dir.read("signals"), "TERM\n");
}

#[test]
fn line_for_a_shell_gets_a_hint() {
    let group = Group::joined(1, "");
    let ended = group.run(0, "lock job -- 'echo data | gzip > data.gz'").reports(127, "cannot run");
    assert_contains(&ended.stderr, "-- sh -c 'echo data | gzip > data.gz'");
}
