//! The attempts after a failed run, and its output.

use super::*;

const FAILED: Outcome = Outcome { duration_ms: 1, exit_code: 1 };

impl Cron {
    /// Makes a call that has to run, and fails in this way.
    fn fail(&mut self, request: Request, failure: Failure) {
        let Answer::Started { attempt, .. } = self.begin(request) else { panic!("not due") };
        self.report(attempt.run.fence, Report::of_end(FAILED, failure));
    }
}

/// A call of a daily job from a service on this machine.
fn repeating(at: usize, called_ms: u64) -> Request {
    let mut request = Request { repeats: true, ..daily(called_ms) };
    request.call.machine = name(at);
    request
}

fn patient(called_ms: u64) -> Request {
    Request { retry_delay_ms: HOUR, ..daily(called_ms) }
}

fn stopped(ended_ms: u64) -> Failure {
    Failure { is_stopped: true, ..Failure::new(ended_ms) }
}

fn printing(text: &str) -> Failure {
    Failure { output: Some(Output::end_of(text)), ..Failure::new(DAY) }
}

/// J21.
#[test]
fn machine_of_a_service_tries_each_time_once() {
    let mut cron = Cron::new();
    let calls = [
        repeating(0, DAY),
        repeating(0, DAY + HOUR),
        repeating(1, DAY + HOUR),
        daily(DAY + HOUR),
        repeating(0, 2 * DAY),
    ];
    assert_eq!(calls.map(|it| cron.call(it, 137)), ["ran", "tried", "ran", "ran", "ran"]);
}

/// J21, J13.
#[test]
fn run_without_a_report_counts_as_tried_unless_it_is_withdrawn() {
    let request = repeating(0, DAY);
    let mut cron = Cron::new();
    cron.begin(request.clone());
    assert_eq!(cron.job_at(0).skip_without_lock(&request), None);
    assert_eq!(cron.call(repeating(0, DAY + HOUR), 0), "tried");

    cron.ask(0, |ticket, _| Command::Withdraw {
        ticket,
        request: request.clone().into(),
        fence: 1,
    });
    assert_eq!(cron.call(request, 0), "ran");
}

/// J21.
#[test]
fn stopped_run_is_made_up_for_once() {
    let mut cron = Cron::new();
    cron.fail(repeating(0, DAY), stopped(DAY));
    cron.fail(repeating(0, DAY + HOUR), stopped(DAY + HOUR));
    assert_eq!(cron.call(repeating(0, DAY + 2 * HOUR), 0), "tried");
}

/// J22: the pauses last for 1, 2, 4 and 8 hours. The next one would end after midnight.
#[test]
fn pause_doubles_and_never_passes_the_next_time() {
    let mut cron = Cron::new();
    cron.call(patient(DAY), 1);

    for hour in [1, 3, 7, 15] {
        let until_ms = DAY + hour * HOUR;
        assert_eq!(
            cron.begin(patient(until_ms - 1)),
            Answer::Skipped(Skip::Early(until_ms).into())
        );
        assert_eq!(cron.job_at(2).skip_without_lock(&patient(until_ms - 1)), None);
        assert_eq!(cron.call(patient(until_ms), 1), "ran");
    }

    let calls = [patient(DAY + 16 * HOUR), now(DAY + 16 * HOUR), patient(2 * DAY)];
    assert_eq!(calls.map(|it| cron.call(it, 1)), ["exhausted", "ran", "ran"]);
}

/// J22.
#[test]
fn stop_and_wrong_clock_cause_no_pause() {
    for failure in [stopped(DAY), Failure::new(1000 * DAY)] {
        let mut cron = Cron::new();
        cron.fail(patient(DAY), failure);
        assert_eq!(cron.call(patient(DAY + 1), 0), "ran");
    }
}

/// J23.
#[test]
fn job_keeps_only_its_latest_output() {
    let mut cron = Cron::new();
    cron.fail(daily(DAY), printing("first"));
    let early = Job::clone(&cron.job_at(2));

    cron.fail(daily(DAY), printing("second"));
    cron.call(daily(DAY), 1);
    cron.call(daily(DAY), 0);
    let late = Job::clone(&cron.job_at(2));

    for (mut one, other) in [(early.clone(), late.clone()), (late, early)] {
        one.merge(other);
        let outputs = one.attempts.iter().map(|it| it.output().map(Output::as_str));
        assert_eq!(outputs.collect::<Vec<_>>(), [None, Some("second"), None, None]);
    }
}

#[test]
fn output_is_cut_between_characters() {
    let output = Output::end_of(&format!("{}end", "ü".repeat(OUTPUT_BYTES_MAX)));

    assert_eq!(output.as_str().len(), OUTPUT_BYTES_MAX - 1);
    assert!(output.as_str().ends_with("üend"));
}
