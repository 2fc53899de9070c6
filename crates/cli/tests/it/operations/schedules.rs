//! Jobs with schedules, and how an operator steers them.

use super::{UNTIL_GO, runs, start_command, trio};
use crate::harness::{
    Group, Process, assert_contains,
    calls::{call_job, v1},
    is_alive, secs, signal, wait_until,
};
use std::{collections::BTreeSet, time::UNIX_EPOCH};

/// Its next time does not come during a test.
const YEARLY: &str = "lock report --schedule '0 0 29 2 *' --timezone UTC";
const HOUR: u64 = 3_600_000;

/// Three members, and an observer with the index 3.
fn with_observer() -> Group {
    let mut group = trio();
    group.observe(3);
    group
}

#[test]
fn repetition_and_summer_time_drop_no_run() {
    /// Sunday, 28 March 2027, 00:00 in Berlin. Summer time begins two hours later.
    const MIDNIGHT: u64 = 1_806_188_400_000;
    let group = Group::joined(1, "");
    let berlin = v1::Job { timezone: "Europe/Berlin".into(), ..<_>::default() };

    for job in [
        v1::Job { period_ms: 6 * HOUR, ..berlin.clone() },
        v1::Job { schedule: "0 */6 * * *".into(), ..berlin },
    ] {
        let calls = [(0, 1), (3, 0), (4, 0), (5, 0), (10, 0), (11, 0)];
        let due = calls
            .map(|(hours, code)| call_job(group.ports[0], &job, MIDNIGHT + hours * HOUR, code));
        assert_eq!(due, [true, true, false, true, false, true], "{job:?}");
        group.run(0, "jobs nightly --forget").prints(0, "starts a new period");
    }
}

#[test]
fn advice_for_an_overdue_job_works() {
    let group = Group::joined(1, "");
    group.wait_ok(0, "lock report --every 1s -- true");
    group.wait_output(0, "jobs", "overdue");

    let mut hanging =
        start_command(&group, 0, &format!("lock report --every 1s -- sh -c {UNTIL_GO}"));
    group.follow_doctor(0, "unlock --break");
    hanging.expect_exit(76);
    group.ok(0, "jobs report --forget");

    group.wait_ok(0, "lock report --every 1s -- true");
    group.follow_doctor(0, "jobs report");
    group.ok(0, "doctor");
}

#[test]
fn missed_time_is_overdue() {
    let group = Group::joined(1, "");
    let now_ms = UNIX_EPOCH.elapsed().unwrap().as_millis() as u64;
    let job = v1::Job { schedule: "@daily".into(), ..<_>::default() };

    assert!(call_job(group.ports[0], &job, now_ms - 72 * HOUR, 0));
    group.run(0, "jobs").prints(0, "overdue: last success 3 days ago");
    group.run(0, "doctor").prints(1, "overdue: no run for");

    assert!(call_job(group.ports[0], &job, now_ms, 0));
    group.ok(0, "doctor");
    let listed = &group.json(0, "jobs")["jobs"][0];
    assert_eq!(listed["overdue_ms"], listed["next_ms"].as_u64().unwrap() + HOUR);
}

#[test]
fn repeating_callers_run_each_time_once() {
    let group = with_observer();
    let line = "lock tick --schedule '*/2 * * * * *' --repeat --quiet -- sh -c echo started >> ran";
    let mut callers = [0, 1, 3].map(|index| group.spawn(index, line));
    wait_until("four runs", || runs(&group) >= 4);

    // A busy machine may miss some times.
    wait_until("successes at two consecutive times", || {
        let times = successful_times(&group);
        times.len() >= 3 && times.array_windows().any(|[one, next]| next - one == 2000)
    });

    for caller in &mut callers {
        caller.signal("TERM");
        caller.exit_code();
    }
    let times = successful_times(&group);
    assert!(times.iter().all(|time| time % 2000 == 0), "{times:?}");
    assert_eq!(BTreeSet::from_iter(&times).len(), times.len(), "{times:?}");
}

/// The scheduled times at which the job `tick` has succeeded.
fn successful_times(group: &Group) -> Vec<u64> {
    let listed = group.json(2, "jobs tick");
    let history = listed["jobs"][0]["history"].as_array().unwrap().iter();
    let successes = history.filter(|run| run["exit_code"] == 0);
    successes.map(|run| run["scheduled_ms"].as_u64().unwrap()).collect()
}

#[test]
fn repeating_caller_waits_for_its_agent_and_for_the_first_time() {
    let mut group = Group::new(1);
    let mut caller = group.spawn(0, &format!("{YEARLY} --repeat -- sh -c echo started >> ran"));
    caller.wait_stderr("00:00:00 UTC (time zone UTC)");
    caller.wait_stderr("trying again");

    group.join(0, "--data-dir $NAME");
    caller.wait_stderr("it is new, and runs for the first time at");
    group.run(0, "jobs").prints(0, "never");
    assert!(caller.is_running() && runs(&group) == 0);
}

#[test]
fn repeating_caller_warns_of_a_missing_program() {
    let group = Group::new(1);
    let caller = group.spawn(0, &format!("{YEARLY} --repeat -- ./missing.sh"));
    caller.wait_stderr("./missing.sh is not an executable file");
}

#[test]
fn attempts_count_on_all_machines_and_failures_stay_visible() {
    let group = with_observer();
    let failing = format!("{YEARLY} --attempts 2 --quiet -- sh -c echo started >> ran; exit 7");
    let mut callers = [0, 1, 2, 3].map(|index| group.spawn(index, &failing));
    let mut codes = callers.each_mut().map(|caller| caller.exit_code().unwrap());
    codes.sort_unstable();
    assert_eq!((codes, runs(&group)), ([7, 7, 75, 75], 2));

    group.run(3, &failing).reports(75, "all attempts for");
    group.run(3, "doctor").prints(1, "failed on 2 machines");

    group.ok(3, "lock report --now -- true");
    group.ok(3, "doctor");
    group
        .run(3, "jobs report")
        .prints(0, "  --now")
        .prints(0, "exit code 7")
        .prints(0, "attempt 2");

    group.spawn(3, &format!("{YEARLY} --repeat -- false")).wait_stderr("has made up for it");
    group.spawn(3, "lock report --schedule @yearly --repeat -- false").wait_stderr("needs no run");
    group.run(0, "jobs").prints(0, "@yearly");

    let other = format!("{YEARLY} --job other");
    group.run(3, &format!("{other} --max-delay 1s -- true")).reports(75, "--max-delay");
    group.run(3, "jobs other").prints(0, "dropped: too late");

    let printing = format!("{other} -- sh -c echo $ROUNDELAY_SCHEDULED $ROUNDELAY_ATTEMPT; false");
    group.run(0, &printing).prints(1, "-02-29T00:00:00+00:00 1");
    group.run(3, &printing).prints(1, "-02-29T00:00:00+00:00 2");
}

#[test]
fn success_by_hand_stands_for_the_run_that_was_due() {
    let mut group = Group::joined(1, "");
    let jobs = [YEARLY, "lock sync --every 1h"];
    let waiting = jobs.map(|job| group.spawn(1, &format!("{job} --timeout 1h -- false")));

    for (job, caller) in jobs.iter().zip(&waiting) {
        caller.wait_stderr("trying again");
        group.run(0, &format!("{job} -- false")).reports(1, "");
        group.ok(0, &format!("{job} --now -- true"));
    }

    group.observe(1);
    for mut caller in waiting {
        caller.finish().reports(0, "web1 ran it");
    }

    let listed = &group.json(0, "jobs sync")["jobs"][0];
    let failed_ms = listed["history"][0]["called_ms"].as_u64().unwrap();
    assert_eq!(listed["next_ms"], failed_ms + HOUR * 9 / 10);
}

#[test]
fn run_by_hand_is_told_the_time_that_it_stands_for() {
    const PRINT: &str = "-- sh -c echo $ROUNDELAY_SCHEDULED $ROUNDELAY_ATTEMPT";
    const MIDNIGHT: &str = "-02-29T00:00:00+09:00";
    let mut group = Group::joined(1, "");
    group.observe(1);

    let job = "lock report --schedule '0 0 29 2 *' --timezone Asia/Tokyo";
    let fail = |index, line: &str, told: &str| {
        group.run(index, &format!("{line} {PRINT}; false")).prints(1, told);
    };
    fail(0, job, &format!("{MIDNIGHT} 1"));

    let second = format!("{MIDNIGHT} 2");
    fail(0, "lock report --now", &second);
    fail(1, "lock report --now", &second);
    fail(1, &format!("{job} --now"), &second);
    fail(1, "lock report --now --timezone UTC", "-02-28T15:00:00+00:00 2");
    fail(1, "lock report --now --schedule @yearly --timezone UTC", "-01-01T00:00:00+00:00 1");

    // After a success, a further run stands for none.
    let by_hand = format!("lock report --now {PRINT}");
    group.run(1, &by_hand).prints(0, &second);
    assert!(!group.ok(1, &by_hand).contains(MIDNIGHT));
    fail(1, &format!("{job} --now"), &format!("{MIDNIGHT} 1"));
}

#[test]
fn repeating_caller_keeps_its_time_zone() {
    /// The last line of such a file has the rules of the zone.
    const ZONES: [&str; 2] = ["AAA-1", "BBB-2"];
    let group = Group::joined(1, "");
    group.dir.write("localtime", ZONES[0]);

    let line =
        "lock tick --schedule '* * * * * *' --repeat -- sh -c echo $ROUNDELAY_SCHEDULED >> ran";
    let caller = Process::spawn(group.command(0, line).env("TZ", group.dir.join("localtime")));
    caller.wait_stderr(ZONES[0]);

    group.dir.write("localtime", ZONES[1]);
    let times = || group.dir.read("ran");
    let before = times().lines().count();
    wait_until("two more runs", || times().lines().count() >= before + 2);
    assert!(times().lines().all(|time| time.ends_with("+01:00")), "{}", times());
}

#[test]
fn caller_without_a_time_zone_uses_that_of_the_job() {
    const JOB: &str = "lock report --schedule '0 0 29 2 *'";
    let mut group = Group::joined(1, "");
    group.observe(1);
    let start = |index, variable: &str, zone: &str, flags: &str| {
        Process::spawn(group.command(index, &format!("{JOB} {flags}")).env(variable, zone))
    };

    let late = "--max-delay 1s -- true";
    start(0, "CRON_TZ", "Tokyo", late).pipe("").reports(2, "cannot use CRON_TZ");
    start(0, "CRON_TZ", "Asia/Tokyo", late).pipe("").reports(75, "Asia/Tokyo, from CRON_TZ");
    start(1, "TZ", "UTC", late).pipe("").reports(75, "Asia/Tokyo, which the job already had");

    let printing = start(1, "TZ", "UTC", "--quiet -- sh -c echo $ROUNDELAY_SCHEDULED").pipe("");
    printing.prints(0, "-02-29T00:00:00+09:00").reports(0, "which this call uses instead of UTC");
    start(0, "TZ", "UTC", "-- false").pipe("").reports(0, "web2 ran it");
    start(0, "TZ", "UTC", "--repeat -- false").wait_stderr("(time zone Asia/Tokyo)");
}

#[test]
fn second_line_for_the_same_job_is_not_skipped_in_silence() {
    let mut group = Group::joined(1, "");
    group.observe(1);
    let line = |flags: &str| format!("{YEARLY} --quiet {flags}");

    // Each machine may have a command of its own.
    for (index, command) in [(0, "-- echo backup"), (1, "-- echo backup v2")] {
        group.ok(index, &line(command));
        group.ok(index, &line("--now -- true"));
        assert_eq!(group.ok(index, &line(command)), "");
        assert_eq!(group.ok(index, &line("--job report -- echo cleanup")), "");

        group.run(index, &line("-- echo cleanup")).reports(2, "its own name with --job");
    }
    group.spawn(0, &format!("{YEARLY} --repeat -- echo edited")).wait_stderr("web1 ran it");
}

#[test]
fn paused_job_is_skipped_also_after_a_restart() {
    let mut group = Group::joined(1, "");
    group.run(0, "jobs report --pause").reports(1, "no such job");
    group.run(0, &format!("{YEARLY} -- false")).reports(1, "");
    group.run(0, "jobs report --pause").prints(0, "is paused");

    group.stop();
    group.join(0, "--data-dir $NAME");
    group.observe(1);
    let job = format!("{YEARLY} --skipped-exit-code 9 -- echo done");
    group.run(1, &job).reports(9, "it was paused on web1");
    group.run(1, "doctor").prints(0, "`roundelay jobs report --resume`");
    assert_contains(&group.get(0, "/metrics"), r#"roundelay_job_paused{lock="report"} 1"#);

    group.follow_doctor(1, "jobs report");
    assert_eq!(group.ok(1, &job), "done\n");
}

#[test]
fn broken_run_is_not_started_elsewhere() {
    let group = with_observer();
    let job = format!("{YEARLY} --job leap -- sh -c {UNTIL_GO}");
    let mut running = start_command(&group, 3, &job);
    let mut waiting = group.spawn(1, &job);
    group.wait_output(0, "locks report", "1 waiting");
    assert_contains(&group.get(1, "/metrics"), "roundelay_job_waiters 1");

    group.run(2, "unlock leap --break").reports(1, "runs under the lock report");
    group.ok(2, "unlock report --break");
    assert!(!running.finish().reports(76, "was broken by").stderr.contains("may run again"));
    waiting.finish().reports(75, "was stopped with `unlock --break`");
    assert_eq!(runs(&group), 1);
}

#[test]
fn waiters_learn_the_result_without_the_lock() {
    let group = with_observer();
    let job = format!("{YEARLY} -- sh -c {UNTIL_GO}");
    let mut running = start_command(&group, 0, &job);

    // This caller is first in the queue, and keeps the lock.
    let _next = group.spawn(1, "lock report -- sh -c read line");
    group.wait_output(0, "locks report", "1 waiting");
    let mut waiting = [1, 2, 3].map(|index| group.spawn(index, &job));
    group.wait_output(0, "locks report", "4 waiting");

    group.dir.write("go", "");
    running.expect_exit(0);
    for caller in &mut waiting {
        caller.finish().reports(0, "web1 ran it");
    }
}

#[test]
fn time_limit_stops_a_run_that_hangs() {
    let group = Group::joined(1, "");
    let stubborn =
        "--time-limit 300ms --grace 200ms -- sh -c trap '' TERM; sleep 600 & echo $! > child; wait";
    group.run(0, &format!("{YEARLY} {stubborn}")).reports(124, "longer than --time-limit 300ms");
    assert!(!is_alive(group.dir.read("child").trim()));
    group.run(0, "jobs").prints(0, "exit code 124");

    group.ok(0, "lock other --time-limit 1h -- true");
}

#[test]
fn leftover_process_is_named_with_the_remedy() {
    let group = Group::joined(1, "");
    let mut job = group.spawn(0, &format!("{YEARLY} -- sh -c sleep 600 & echo $! > child"));
    job.wait_stderr("add --close");

    let child = group.dir.read("child");
    let named = format!("sleep (process {}) still holds the lock", child.trim());
    group.wait_output(0, "jobs", &named);
    group.wait_report(0, &format!("{YEARLY} --timeout 100ms -- true"), 75, &named);

    let blocked = format!("{YEARLY} --job blocked --timeout 100ms");
    group.wait_report(0, &format!("{blocked} -- true"), 75, &named);
    group.wait_output(0, "jobs blocked", "dropped: lock was busy");
    group.spawn(0, &format!("{blocked} --repeat -- true")).wait_stderr("dropped blocked for");

    signal(child.trim(), "TERM");
    job.expect_exit(0);
    assert!(!group.ok(0, "jobs").contains("still holds"));
}

#[test]
fn jobs_that_differ_say_so_even_if_quiet() {
    let group = Group::joined(1, "");
    group.ok(0, "lock repo --every 1h -- true");
    group.run(0, "lock repo --every 24h --quiet -- false").reports(0, "had a period of 1h");
    assert_eq!(group.ok(0, "lock repo --every 24h --job daily -- echo done"), "done\n");
    group
        .run(0, "lock other --every 24h --job daily -- true")
        .reports(2, "runs under the lock repo");

    let failing = |zone| {
        group.run(0, &format!("lock sync --schedule @yearly --timezone {zone} --quiet -- false"))
    };
    failing("UTC");
    failing("Asia/Tokyo").reports(1, "had the schedule '@yearly' (UTC)");
    failing("UTC");
    group.run(0, "doctor").prints(1, "machines disagree");
}

#[test]
fn bad_flags_are_explained() {
    let cases = [
        ("--schedule '0 25 * * *'", "not a valid hour"),
        ("--schedule @daily --timezone Berlin", "not a time zone"),
        ("--schedule @daily --every 1h", "cannot be used with"),
        ("--schedule @daily --try", "cannot be used with"),
        ("--schedule @daily --attempts 0", "from 1"),
        ("--every 1h --repeat", "--repeat"),
        ("--schedule @daily --max-delay 0s", "from 1s"),
        ("--job a", "--schedule"),
        ("--keep-output", "--schedule"),
        ("--schedule @daily --retry-delay 0", "longer than 0"),
    ];

    for (flags, words) in cases {
        Group::new(1).run(0, &format!("lock x {flags} -- true")).reports(2, words);
    }
}

#[test]
fn job_waits_for_a_lost_agent_only_while_it_could_run() {
    let mut group = Group::joined(1, "");
    let _holder = group.hold(0, "tick");
    let mut job = group.enqueue(0, 1, "tick --every 20s -- true");

    group.kill(&[0]);
    job.expect_exit_within(3, secs(25));
}
