//! `roundelay cron`: one crontab on all machines.

use super::{UNTIL_GO, runs};
use crate::harness::{
    Dir, Group, PROGRAM, Process, assert_contains, children, is_alive, is_available, retry, signal,
    wait_until,
};
use std::collections::BTreeSet;

const OFTEN: &str = "*/2 * * * * * *";
/// Its next time does not come during a test.
const RARELY: &str = "0 0 29 2 *";
const LOG_RUN: &str = "echo $ROUNDELAY_SCHEDULED >> ran";

/// A line with these options.
fn line(options: &str, schedule: &str, command: &str) -> String {
    format!("# @roundelay {options}\n{schedule} {command}\n")
}

/// Runs the file `crontab`, with the directory of the test as the home directory.
fn start(group: &Group, index: usize, flags: &str) -> Process {
    let mut command = group.command(index, &format!("cron crontab {flags}"));
    Process::spawn(command.env("HOME", group.dir.path()))
}

/// Waits for a run that begins from now on.
fn wait_for_run(group: &Group) {
    let before = runs(group);
    wait_until("a run", || runs(group) > before);
}

#[test]
fn check_lists_the_jobs_or_the_errors_without_an_agent() {
    let dir = Dir::new();
    let jobs =
        line("--job leap", RARELY, "echo \u{1b}[2J") + "*/90 * * * * true\n0 0 2 * * * * true";
    dir.write("crontab", format!("CRON_TZ=Asia/Tokyo\nMAILTO=ann\n{jobs}"));

    let ended = dir.run("cron --check crontab").reports(0, "warning: crontab:2: MAILTO");
    assert_contains(&ended.stderr, "crontab:5: the schedule '*/90 * * * *'");
    assert!(!ended.stderr.contains("crontab:6"), "seconds need no warning: {ended:?}");
    assert!(ended.stdout.starts_with("leap (line 4): echo \\u{1b}[2J\n"), "{ended:?}");
    assert_eq!(ended.stdout.matches("-02-29 00:00:00 JST\n").count(), 3);

    dir.write("crontab", "60 * * * * true\n@daily true\n@daily root true\n");
    for command in ["cron --check crontab", "cron crontab"] {
        let ended = dir.run(command).reports(2, "error: crontab:1: ");
        assert_contains(&ended.stderr, "error: crontab:3: root is a user");
    }
}

#[test]
fn each_time_runs_on_one_machine() {
    let mut group = Group::joined(2, "");
    group.observe(2);
    group.dir.write("crontab", line("--job tick", OFTEN, LOG_RUN));

    let [mut first, mut second, mut observer] = [0, 1, 2].map(|index| start(&group, index, ""));
    wait_until("three runs", || runs(&group) >= 3);
    for member in [&mut first, &mut second] {
        member.signal("TERM");
        assert!(!member.finish().reports(0, "read crontab: 1 job").stderr.contains("ran it"));
    }
    wait_for_run(&group);
    observer.stop();

    let times = group.dir.read("ran");
    assert_eq!(times.lines().collect::<BTreeSet<_>>().len(), runs(&group), "{times}");
}

#[test]
fn two_crontabs_of_a_machine_cannot_share_a_job_in_silence() {
    let group = Group::joined(1, "");
    group.dir.write("crontab", line("--job a", OFTEN, LOG_RUN));
    group.dir.write("other", line("--job a", OFTEN, &format!("true; {LOG_RUN}")));

    let mut crons = ["crontab", "other"].map(|file| {
        let mut command = group.command(0, &format!("cron {file}"));
        let cron = Process::spawn(command.env("HOME", group.dir.path()));
        cron.wait_stderr(": 1 job");
        cron
    });
    let before = runs(&group);
    wait_until("three runs", || runs(&group) >= before + 3);

    let mut log = String::new();
    for cron in &mut crons {
        cron.signal("TERM");
        log += &cron.finish().stderr;
    }
    assert_contains(&log, "has already called the job a with another command");
}

#[test]
fn command_gets_its_variables_and_input_and_its_output_has_its_name() {
    let group = Group::joined(1, "");
    let script = format!(
        "cat; echo $GREETING $ROUNDELAY_LOCK $ROUNDELAY_ATTEMPT $(cat marker); '{PROGRAM}' members; \
         printf 'bad \\377' >&2; printf last%one%two"
    );
    // The keeper would refuse this format.
    let variables = "GREETING='hello world'\nROUNDELAY_LOG_FORMAT=wrong\n";
    let script = format!("unset ROUNDELAY_LOG_FORMAT; {script}");
    group.dir.write("crontab", variables.to_owned() + &line("--job a --lock b", OFTEN, &script));
    group.dir.shell("mkdir home; echo home > home/marker");

    let mut command = group.dir.command(PROGRAM, "cron crontab --agent");
    let mut cron =
        Process::spawn(command.arg(group.address(0)).env("HOME", group.dir.join("home")));

    let lines = [cron.line(), cron.line(), cron.line()];
    assert_eq!(lines, ["a: one", "a: two", "a: hello world b 1 home"]);
    cron.wait_text("a: web1 is up");
    cron.wait_text("a: last");
    cron.wait_stderr("a: bad \u{fffd}\n");
    cron.wait_stderr("a: ended with exit code 0\n");
}

#[test]
fn failed_run_is_repeated_elsewhere_and_keeps_its_output() {
    let group = Group::joined(2, "");
    let script = "echo no such bucket; echo $ROUNDELAY_ATTEMPT >> ran; exit 3";
    group.dir.write("crontab", line("--job upload --retry-delay 1ms", OFTEN, script));

    let _crons = [0, 1].map(|index| start(&group, index, "--keep-output"));
    wait_until("a second attempt", || group.dir.read("ran").contains('2'));
    group.wait_output(1, "jobs upload", "| no such bucket");
}

#[test]
fn edit_spares_the_running_job_and_a_broken_file_changes_nothing() {
    let group = Group::joined(1, "");
    let old = format!("{UNTIL_GO}; echo old >> order");
    group.dir.write("crontab", line("--job a", OFTEN, &old) + &line("--job b", RARELY, "true"));
    let mut cron = start(&group, 0, "");
    wait_until("a run", || runs(&group) > 0);

    let new = line("--job a", OFTEN, "echo new >> order") + &line("--job c", OFTEN, LOG_RUN);
    group.dir.write("edited", new);
    group.dir.shell("mv edited crontab");
    wait_until("two runs of the new line", || runs(&group) >= 3);
    group.wait_output(0, "jobs b", "retired");

    group.dir.write("crontab", "wrong\n");
    cron.wait_stderr("the last valid version of crontab stays in force");
    group.dir.write("go", "");
    wait_until("the new command", || group.dir.read("order").contains("new"));
    assert!(group.dir.read("order").starts_with("old\nnew\n"));

    cron.signal("TERM");
    assert_eq!(cron.finish().reports(0, "").stderr.matches("error: crontab:1: ").count(), 1);
}

#[test]
fn job_with_another_lock_runs_once_it_is_forgotten() {
    let group = Group::joined(1, "");
    group.ok(0, "lock a --schedule @yearly -- true");
    group.dir.write("crontab", line("--job a --lock b", OFTEN, LOG_RUN));

    let cron = start(&group, 0, "");
    cron.wait_stderr("crontab:2: the job a cannot run: the job runs under the lock a");
    cron.wait_stderr("`roundelay jobs a --forget`");
    assert_eq!(runs(&group), 0);
    group.wait_ok(0, "jobs a --forget");
    wait_until("a run", || runs(&group) > 0);

    group.dir.write("crontab", "");
    cron.signal("HUP");
    cron.wait_stderr("read crontab: 0 jobs");
    cron.wait_stderr("the group has recorded the change of crontab");
}

#[test]
fn stop_lets_a_running_job_finish_and_starts_no_other() {
    let group = Group::joined(1, "");
    let mut holder = group.hold(0, "busy");
    let waiting = line("--job waiting --lock busy", OFTEN, "touch late");
    group.dir.write("crontab", line("--job running", OFTEN, UNTIL_GO) + &waiting);

    let mut cron = start(&group, 0, "--drain 1h");
    wait_until("a run", || runs(&group) > 0);
    cron.signal("TERM");
    wait_until("the end of the waiting call", || children(&cron.id().to_string()).len() == 1);
    cron.wait_stderr("stopping: waiting up to 1h (--drain) for ");
    wait_until("an empty queue", || !group.ok(0, "locks busy").contains("1 waiting"));

    holder.release();
    group.dir.write("go", "");
    cron.finish().reports(0, "running: ended with exit code 0");
    assert!(runs(&group) == 1 && !group.dir.join("late").exists());
}

#[test]
fn job_that_outlasts_the_stop_gets_one_sigterm_and_is_killed() {
    let group = Group::joined(1, "");
    let script = format!("trap 'echo TERM >> signals' TERM; echo $$; {UNTIL_GO}");
    group.dir.write("crontab", line("--job a --grace 2s", OFTEN, &script));

    let mut cron = start(&group, 0, "--drain 100ms");
    let pid = cron.line().replace("a: ", "");
    cron.signal("TERM");
    cron.finish().reports(0, "a: stopping it");

    wait_until("the end of the job", || !is_alive(&pid));
    assert_eq!(group.dir.read("signals"), "TERM\n");
}

#[test]
fn killed_cron_leaves_no_command_without_its_lock() {
    let group = Group::joined(1, "");
    let script = format!("trap '' TERM; echo $$; {UNTIL_GO}");
    group.dir.write("crontab", line("--job a", OFTEN, &script));

    let mut cron = start(&group, 0, "");
    let pid = cron.line().replace("a: ", "");
    cron.kill();

    group.ok(0, "lock a -- true");
    assert!(!is_alive(&pid));
}

#[test]
fn cron_waits_for_its_agent_and_survives_its_restart() {
    let mut group = Group::new(1);
    group.dir.write("crontab", line("--job a", OFTEN, LOG_RUN));
    let mut cron = start(&group, 0, "");
    cron.wait_stderr("waiting: ");

    for _ in 0..2 {
        group.join(0, "--data-dir $NAME --lease 3s");
        wait_for_run(&group);
        group.stop();
    }
    cron.stop();
}

#[test]
fn jobs_go_on_if_their_output_is_closed() {
    let group = Group::joined(1, "");
    group.dir.write("crontab", line("--job a", OFTEN, &format!("seq 50000 && {LOG_RUN}")));

    let mut cron = start(&group, 0, "");
    cron.close_output();
    wait_for_run(&group);
    cron.stop();
}

#[test]
fn first_process_of_a_container_reaps_orphans_and_stops() {
    const UNSHARE: &str = "--map-root-user --pid --kill-child";
    if !is_available("process namespaces", &format!("unshare {UNSHARE} true")) {
        return;
    }
    let group = Group::joined(1, "");
    let helper = line("--job a --close", OFTEN, &format!("({UNTIL_GO}) &"));
    group.dir.write("crontab", format!("HOME={}\n{helper}", group.dir.path().display()));

    let command = format!("{UNSHARE} '{PROGRAM}' cron crontab --agent {}", group.address(0));
    let mut container = group.dir.start_other("unshare", &command);
    let first = container.child();
    retry("an orphan", || children(&first).get(1).cloned());

    group.dir.write("go", "");
    wait_until("the end of all orphans", || children(&first).len() == 1);
    signal(&first, "TERM");
    container.expect_exit(0);
}
