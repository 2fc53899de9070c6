//! Definitions, settled times and the full table.

use super::*;

impl Cron {
    pub(super) fn announce(&mut self, request: &Request, synonym: Option<&Schedule>) -> Answer {
        let notice = Notice::new(request.clone(), job(), request.call.time_ms);
        let notice = Notice { synonym: synonym.cloned(), ..notice }.into();
        self.ask(2, |ticket, _| Command::Announce { ticket, notice })
    }

    pub(super) fn announced_call(&mut self, request: Request, exit_code: u32) -> &'static str {
        self.announce(&request, None);
        self.call(request, exit_code)
    }
}

/// A call of a schedule with this hour of each day.
fn at(hour: u64, called_ms: u64, catches_up: bool) -> Request {
    let schedule =
        Schedule::new(format!("0 {hour} * * *").parse().unwrap(), "UTC".parse().unwrap());
    let time_ms = called_ms - (called_ms - hour * HOUR) % DAY;
    Request { timing: Timing::Schedule { schedule, time_ms, catches_up }, ..daily(called_ms) }
}

/// J17. The first run has no recorded definition, like that of an earlier version.
#[test]
fn change_cancels_the_catch_up_but_no_punctual_call() {
    let mut cron = Cron::new();
    cron.call(at(2, DAY + 2 * HOUR, false), 0);

    let calls = [
        at(5, DAY + 9 * HOUR, true),
        at(5, 2 * DAY + 9 * HOUR, true),
        at(11, 2 * DAY + 11 * HOUR, false),
    ];
    assert_eq!(calls.map(|it| cron.announced_call(it, 0)), ["settled", "ran", "ran"]);
}

#[test]
fn other_spelling_is_no_change() {
    let mut cron = Cron::new();
    cron.announced_call(daily(DAY), 0);

    let start = at(0, 2 * DAY + HOUR, true);
    cron.announce(&start, daily(DAY).schedule());

    // This caller has read the job before that announcement.
    cron.announce(&scheduled(DAY, 2 * DAY + HOUR, true), daily(DAY).schedule());
    assert_eq!(cron.call(start, 0), "ran");
}

#[test]
fn machines_that_disagree_hide_no_failure() {
    let mut cron = Cron::new();
    for (day, hour) in (1..30).flat_map(|day| [(day, 2), (day, 5)]) {
        assert_eq!(cron.announced_call(at(hour, day * DAY + hour * HOUR, false), 1), "ran");
    }
    assert_eq!(cron.job_at(0).settled_ms(30 * DAY), Some(DAY + 5 * HOUR - 1));
}

#[test]
fn job_is_known_without_its_lock_until_it_is_forgotten() {
    let mut cron = Cron::new();
    cron.announce(&daily(DAY), None);
    let mut known = Job::clone(&cron.job_at(0));
    assert!(known.exists() && known.settled_by(DAY, DAY).is_none());

    known.merge(Record { forgotten: 1, ..Record::new(job()) }.into());
    assert!(!known.exists());
}

/// J18.
#[test]
fn run_by_hand_settles_its_time_for_longer_than_the_history() {
    let mut cron = Cron::new();
    cron.announced_call(daily(DAY), 1);
    for exit_code in 0..30 {
        cron.call(now(DAY + HOUR), exit_code);
    }

    let calls = [true, false].map(|catches_up| scheduled(DAY, DAY + 2 * HOUR, catches_up));
    assert_eq!(calls.map(|it| cron.announced_call(it, 0)), ["settled", "ran"]);
}

/// J19.
#[test]
fn late_time_is_dropped_but_not_settled() {
    let limited = |time_ms| Request { max_delay_ms: Some(HOUR), ..daily(time_ms) };
    let mut cron = Cron::new();
    let calls = [DAY + HOUR, 2 * DAY + HOUR + 1];
    assert_eq!(calls.map(|time| cron.announced_call(limited(time), 0)), ["ran", "late"]);

    assert_eq!(cron.job_at(0).gaps, [Gap::new(0, 2 * DAY, 2 * DAY, Cause::Late)]);
    assert_eq!(cron.job_at(0).settled_ms(3 * DAY), Some(DAY));
}

/// J25.
#[test]
fn first_run_decides_between_two_time_zones() {
    let in_zone = |zone: &str, time_ms: u64| {
        let schedule = Schedule::new("@daily".parse().unwrap(), zone.parse().unwrap());
        let timing = Timing::Schedule { schedule, time_ms: DAY, catches_up: false };
        Request { timing, ..daily(time_ms) }
    };
    let zone = |cron: &Cron| cron.job_at(0).zone().unwrap();

    let mut cron = Cron::new();
    cron.announce(&in_zone("Asia/Tokyo", DAY), None);
    cron.announce(&in_zone("UTC", DAY + 1), None);
    assert_eq!(zone(&cron).as_str(), "UTC");

    cron.call(in_zone("Asia/Tokyo", DAY), 0);
    assert_eq!(zone(&cron).as_str(), "Asia/Tokyo");

    cron.announce(&in_zone("Europe/Berlin", DAY + 2), None);
    assert_eq!(zone(&cron).as_str(), "Europe/Berlin");
}

/// J6.
#[test]
fn only_an_idle_job_makes_room() {
    let mut first = Cron::new();
    first.announced_call(daily(DAY), 1);
    let copy = |number| {
        let name = LockName::new(&format!("job{number}")).unwrap();
        Arc::new(Job { name, attempts: Vec::new(), ..Job::clone(&first.job_at(0)) })
    };

    let mut cron = Cron::new();
    for at in 0..3 {
        cron.group.command(at, Command::Restore((0..=JOBS_MAX).map(copy).collect()));
    }
    assert_eq!(cron.group.machines[&0].jobs().count(), JOBS_MAX + 1, "a merge drops no job in use");
    assert_eq!(cron.announce(&daily(90 * DAY), None), Answer::Refused(Refusal::TooMany));

    // A call keeps its job, even without a run.
    let called = Request { job: copy(0).name.clone(), ..daily(90 * DAY) };
    assert_eq!(cron.announce(&called, None), Answer::Recorded);
    assert_eq!(cron.announced_call(daily(95 * DAY), 0), "ran");
    assert!(cron.group.machines[&0].job(&called.job).exists());

    let forgotten = Job { forgotten: 1 << 60, ..Job::new(called.job.clone()) };
    cron.group.command(0, Command::Restore([Arc::new(forgotten)].into()));
    let kept = cron.group.machines[&0].job(&called.job);
    assert_eq!(kept.forgotten, 1 << 60, "without this mark, the others would bring the job back");
}

#[cfg(feature = "recording")]
#[test]
fn recordings_keep_old_bytes_and_new_fields() {
    let mut cron = Cron::new();
    let call = daily(DAY);
    cron.call(call.clone(), 0);

    let old = cron.job_at(0);
    let of_job = (&old.name, &old.attempts, &old.pause, &old.announcement, old.forgotten);
    let of_call = (&call.job, &call.call, &call.timing, call.attempts);
    assert_eq!(postcard::to_vec(&(&old, &call)), postcard::to_vec(&(of_job, of_call)));

    let late = Request { max_delay_ms: Some(1), ..daily(2 * DAY + HOUR) };
    cron.announce(&late, None);
    cron.run_after(now(3 * DAY), HOUR);
    let attempt = &old.attempts[0];
    let of_attempt = (&attempt.run, &attempt.lock, &attempt.slot, false, false, &attempt.leftover);
    assert_eq!(postcard::to_vec(attempt), postcard::to_vec(&of_attempt));

    let of_late = (&late.job, &late.call, &late.timing, 2_u8, late.attempts, Some(1_u64), false);
    assert_eq!(postcard::to_vec(&late), postcard::to_vec(&of_late));

    let patient = Request { retry_delay_ms: 1, ..daily(4 * DAY) };
    cron.call(patient.clone(), 1);
    cron.offer(0, true, 4 * DAY);

    let all = (old, call, cron.job_at(0), late, patient);
    assert_eq!(postcard::from_bytes(&postcard::to_vec(&all).unwrap()), Ok(all));
}
