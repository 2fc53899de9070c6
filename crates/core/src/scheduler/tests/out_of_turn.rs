//! The run that a success out of turn stands for (J11).

use super::*;

/// The two kinds of a nightly job.
const NIGHTLY: [fn(u64) -> Request; 2] = [daily, |time_ms| every(DAY, time_ms)];

/// Runs a nightly job out of turn, and returns the time and the attempt that the run is told.
fn told(cron: &mut Cron, time_ms: u64, exit_code: u32) -> Option<(u64, u32)> {
    let Answer::Started { attempt, .. } = cron.begin(now(time_ms)) else { panic!("it must run") };
    let slot = cron.job_at(0).slot_due_at(&attempt, None, |_, time_ms| {
        let night_ms = time_ms - time_ms % DAY;
        Some(night_ms..night_ms + DAY)
    });

    cron.report(attempt.run.fence, Report::Ended(Outcome { duration_ms: 1, exit_code }));
    slot.map(|slot| (slot.time_ms, slot.attempt))
}

#[test]
fn run_is_told_the_night_that_is_due() {
    for nightly in NIGHTLY {
        let mut cron = Cron::new();
        assert_eq!(told(&mut cron, HOUR, 1), None, "the job has no definition");

        cron.call(nightly(DAY), 0);
        assert_eq!(told(&mut cron, DAY + 9 * HOUR, 0), None, "the night has succeeded");

        cron.call(nightly(2 * DAY), 1);
        assert_eq!(told(&mut cron, 2 * DAY + 9 * HOUR, 1), Some((2 * DAY, 2)));
        assert_eq!(told(&mut cron, 2 * DAY + 10 * HOUR, 0), Some((2 * DAY, 2)));
        assert_eq!(told(&mut cron, 2 * DAY + 11 * HOUR, 0), None, "the night is made up for");

        cron.pause(true);
        assert_eq!(told(&mut cron, 5 * DAY + 9 * HOUR, 0), Some((5 * DAY, 1)));
    }
}

#[test]
fn run_is_told_the_night_that_a_clock_ahead_has_tried() {
    for nightly in NIGHTLY {
        let mut cron = Cron::new();
        cron.call(nightly(2 * DAY), 1);
        assert_eq!(told(&mut cron, 2 * DAY - MINUTE, 0), Some((2 * DAY, 2)));
    }
}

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
