//! A machine that calls the job: from cron with `--schedule` or `--every`, or with `--repeat`.

use super::job;
use crate::dice::Dice;
use core::num::NonZeroU32;
use roundelay_core::{
    Name,
    jobs::Call,
    scheduler::{Request, Schedule, Timing},
};

pub(super) const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
pub(super) const DAY_MS: u64 = 24 * HOUR_MS;
/// The largest difference between two clocks.
pub(super) const SKEW_MS: u64 = 4 * MINUTE_MS;

/// Some schedules share times, and some have times that are closer than the clocks differ.
const SCHEDULES: [Times; 6] = [
    Times { text: "0 2 * * *", period_ms: DAY_MS, offset_ms: 2 * HOUR_MS },
    Times { text: "1 2 * * *", period_ms: DAY_MS, offset_ms: 2 * HOUR_MS + MINUTE_MS },
    Times { text: "0 5 * * *", period_ms: DAY_MS, offset_ms: 5 * HOUR_MS },
    Times { text: "0 2 * * thu", period_ms: 7 * DAY_MS, offset_ms: 2 * HOUR_MS },
    Times { text: "0 * * * *", period_ms: HOUR_MS, offset_ms: 0 },
    Times { text: "*/10 * * * *", period_ms: 10 * MINUTE_MS, offset_ms: 0 },
];

/// The times at which cron starts a job with `--every`. A tenth of their distance is more than the clocks differ.
const PERIODS: [Times; 3] = [SCHEDULES[0], SCHEDULES[3], SCHEDULES[4]];

#[derive(Clone, Copy)]
pub(super) struct Times {
    text: &'static str,
    period_ms: u64,
    offset_ms: u64,
}

/// The origin of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Cron,
    /// A line with `--every`, which cron starts punctually.
    Every,
    /// The first call of `--repeat`.
    Start,
    Repeat,
    ByHand,
}

pub(super) struct Caller {
    pub(super) times: Times,
    name: Name,
    ahead_ms: u64,
    /// The kind of the call at each of its times.
    kind: Kind,
    attempts: Option<NonZeroU32>,
    max_delay_ms: Option<u64>,
    retry_delay_ms: u64,
    /// The true time of the last call or start.
    woken_ms: u64,
}

impl Times {
    /// Draws the times of a job with `--every`, or None for a job with a schedule.
    pub(super) fn of_period(dice: &mut Dice) -> Option<Self> {
        dice.chance(250).then(|| dice.pick(&PERIODS))
    }
}

impl Caller {
    pub(super) fn new(name: Name, period: Option<Times>, now_ms: u64, dice: &mut Dice) -> Self {
        let kind = if dice.chance(750) { Kind::Repeat } else { Kind::Cron };
        Self {
            times: period.unwrap_or(SCHEDULES[0]),
            name,
            ahead_ms: dice.pick(&[0, 0, 500, SKEW_MS]),
            kind: if period.is_some() { Kind::Every } else { kind },
            attempts: NonZeroU32::new(dice.pick(&[0, 0, 2])),
            max_delay_ms: dice.chance(200).then_some(30 * MINUTE_MS),
            retry_delay_ms: dice.pick(&[0, 0, MINUTE_MS]),
            woken_ms: now_ms,
        }
    }

    pub(super) fn change(&mut self, dice: &mut Dice) {
        self.times = dice.pick(&SCHEDULES);
    }

    pub(super) fn clock(&self, now_ms: u64) -> u64 {
        now_ms + self.ahead_ms
    }

    /// Returns the true time of the next call.
    pub(super) fn next_ms(&self) -> u64 {
        self.latest_ms(self.woken_ms) + self.times.period_ms - self.ahead_ms
    }

    pub(super) fn restart(&mut self, now_ms: u64) -> Option<Kind> {
        self.woken_ms = now_ms;
        (self.kind == Kind::Repeat).then_some(Kind::Start)
    }

    /// Returns the call that is due. It is late if the machine was suspended, but a late `--every` would begin
    /// another period, and is left out.
    pub(super) fn wake(&mut self, now_ms: u64) -> Option<Kind> {
        let next_ms = self.next_ms();
        if now_ms < next_ms {
            return None;
        }

        self.woken_ms = now_ms;
        (self.kind != Kind::Every || now_ms == next_ms).then_some(self.kind)
    }

    pub(super) fn request(&self, kind: Kind, now_ms: u64) -> Request {
        let call = Call {
            machine: self.name.clone(),
            time_ms: self.clock(now_ms),
            period_ms: self.times.period_ms,
        };
        if kind == Kind::ByHand {
            return Request::new(job(), call, Timing::OutOfTurn);
        }
        if kind == Kind::Every {
            let mut request = Request::new(job(), call, Timing::Period(None));
            request.attempts = self.attempts;
            return request;
        }

        let text = |text: &str| text.parse().expect("a short text");
        let schedule = Schedule::new(text(self.times.text), text("UTC"));
        let timing = Timing::Schedule {
            schedule,
            time_ms: self.latest_ms(now_ms),
            catches_up: kind == Kind::Start,
        };

        let mut request = Request::new(job(), call, timing);
        request.repeats = kind != Kind::Cron;
        request.attempts = self.attempts;
        request.max_delay_ms = self.max_delay_ms;
        request.retry_delay_ms = self.retry_delay_ms;
        request
    }

    fn latest_ms(&self, now_ms: u64) -> u64 {
        let clock_ms = self.clock(now_ms);
        clock_ms - (clock_ms - self.times.offset_ms) % self.times.period_ms
    }
}
