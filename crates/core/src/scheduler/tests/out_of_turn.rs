//! The run that a success out of turn stands for (J11).

use super::*;

/// The two kinds of a nightly job.
const NIGHTLY: [fn(u64) -> Request; 2] = [daily, |time_ms| every(DAY, time_ms)];

#[test]
fn success_stands_for_the_night_that_was_due_and_no_later_one() {
    for nightly in NIGHTLY {
        for is_missed in [false, true] {
            let mut cron = Cron::new();
            cron.call(nightly(DAY), 0);
            if !is_missed {
                cron.call(nightly(5 * DAY), 1);
            }

            let calls = [
                now(5 * DAY + 15 * HOUR),
                nightly(5 * DAY),
                nightly(5 * DAY + 16 * HOUR),
                nightly(6 * DAY),
            ];
            assert_eq!(calls.map(|it| cron.call(it, 0)), ["ran", "done", "done", "ran"]);
        }
    }
}

#[test]
fn success_moves_nothing_if_nothing_was_due() {
    for nightly in NIGHTLY {
        let mut cron = Cron::new();
        let calls = [nightly(DAY), now(DAY + 20 * HOUR), nightly(2 * DAY)];
        assert_eq!(calls.map(|it| cron.call(it, 0)), ["ran"; 3]);
    }
}

#[test]
fn first_run_of_a_job_can_be_out_of_turn() {
    for nightly in NIGHTLY {
        let mut cron = Cron::new();
        let calls = [now(DAY), now(DAY + 9 * HOUR), nightly(DAY + 10 * HOUR), nightly(2 * DAY)];
        assert_eq!(calls.map(|it| cron.call(it, 0)), ["ran", "ran", "done", "ran"]);
    }
}

#[test]
fn start_counts_instead_of_the_call_or_the_end() {
    for nightly in NIGHTLY {
        for (waited_ms, expected) in [(HOUR, "ran"), (5 * HOUR, "done")] {
            let mut cron = Cron::new();
            cron.call(nightly(DAY), 0);
            cron.run_after(now(DAY + 20 * HOUR), waited_ms);
            assert_eq!(cron.call(nightly(2 * DAY), 0), expected);
        }
    }
}

#[test]
fn summer_time_moves_the_period_that_was_due() {
    let jump = Timing::Period(Some(ClockChange::new(DAY + 2 * HOUR, HOUR)));
    let at = |hour| Request { timing: jump.clone(), ..every(6 * HOUR, DAY + hour * HOUR) };

    let mut cron = Cron::new();
    let calls = [at(0), now(DAY + 6 * HOUR), at(5), at(11)];
    assert_eq!(calls.map(|it| cron.call(it, 0)), ["ran", "ran", "done", "ran"]);
}

#[test]
fn copy_of_an_earlier_version_keeps_the_start() {
    let mut cron = Cron::new();
    cron.run_after(now(DAY), HOUR);

    let job = Job::clone(&cron.job_at(0));
    let mut earlier = job.clone();
    earlier.attempts[0].waited_ms = 0;
    for (mut one, other) in [(job.clone(), earlier.clone()), (earlier, job.clone())] {
        one.merge(other);
        assert_eq!(one, job);
    }
}
