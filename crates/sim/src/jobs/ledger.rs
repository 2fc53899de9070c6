//! The invariant: no time has two successes, and no time that was reported as settled is made up for (J4, J8, J17 to J19).

use super::{
    Report,
    caller::{Kind, MINUTE_MS, SKEW_MS},
};
use roundelay_core::scheduler::{Answer, Cause, Job, Request, Skip, Timing};
use std::collections::BTreeSet;

#[derive(Default)]
pub(super) struct Ledger {
    pub(super) report: Report,
    successes: BTreeSet<u64>,
    /// The latest time that anything has given a reason to settle.
    reason_ms: Option<u64>,
    /// The latest time that any member has ever reported as settled.
    settled_ms: Option<u64>,
    /// The latest call that has succeeded by hand.
    by_hand_ms: Option<u64>,
}

/// The ledger judges a call by these facts.
#[derive(Clone, Copy)]
pub(super) struct Duty {
    kind: Kind,
    makes_up: bool,
    /// Whether the call brings a new schedule, so long after its time that no clock could call that punctually.
    pub(super) changes_late: bool,
    /// The values of the ledger when the call got the lock.
    settled_ms: Option<u64>,
    by_hand_ms: Option<u64>,
}

impl Duty {
    /// `known` is the job, unless other calls may be changing it.
    pub(super) fn new(kind: Kind, request: &Request, known: Option<&Job>) -> Self {
        let delay_ms = request.scheduled_ms().map_or(0, |time_ms| request.call.time_ms - time_ms);
        let changes = known
            .and_then(Job::definition)
            .is_some_and(|it| it.schedule.as_ref() != request.schedule());

        Self {
            kind,
            makes_up: kind == Kind::Start || kind == Kind::Repeat && delay_ms > MINUTE_MS,
            changes_late: changes && delay_ms > SKEW_MS + MINUTE_MS,
            settled_ms: None,
            by_hand_ms: None,
        }
    }
}

impl Ledger {
    pub(super) fn may_settle(&mut self, time_ms: u64) {
        self.reason_ms = self.reason_ms.max(Some(time_ms + SKEW_MS));
    }

    pub(super) fn on_report(&mut self, settled_ms: Option<u64>) {
        self.settled_ms = self.settled_ms.max(settled_ms);
    }

    pub(super) fn on_begin(&self, duty: &mut Duty) {
        duty.settled_ms = self.settled_ms;
        duty.by_hand_ms = self.by_hand_ms;
    }

    pub(super) fn on_success(&mut self, request: &Request) -> Result<(), String> {
        match time_of(request) {
            None => self.by_hand_ms = self.by_hand_ms.max(Some(request.call.time_ms)),
            Some(time_ms) if self.successes.insert(time_ms) => {}
            Some(time_ms) => return Err(format!("the time {time_ms} has two successes")),
        }
        Ok(())
    }

    /// Checks the answer that a call gets at this time of its clock.
    pub(super) fn check(
        &mut self,
        request: &Request,
        duty: Duty,
        answer: &Answer,
        clock_ms: u64,
    ) -> Result<(), String> {
        let Some(time_ms) = time_of(request) else { return Ok(()) };
        let delay_ms = clock_ms - time_ms;
        let is_too_late = request.max_delay_ms.is_some_and(|max_ms| delay_ms > max_ms);
        // Even a call at the very end of its time may wait for a second.
        let is_overtaken = delay_ms > request.call.period_ms + 1000;

        let fault = match answer {
            _ if self.settled_ms > self.reason_ms => Some("finds a time settled without a reason"),
            Answer::Started { .. } if is_overtaken => Some("starts after the next time"),
            Answer::Started { .. } if is_too_late => Some("starts too late"),
            Answer::Started { .. } => self.on_start(duty, time_ms, delay_ms),
            Answer::Skipped(skip) => self.on_skip(duty, skip, is_too_late),
            _ => None,
        };
        fault.map_or(Ok(()), |fault| Err(format!("a call {fault}: {request:?}")))
    }

    fn on_start(&mut self, duty: Duty, time_ms: u64, delay_ms: u64) -> Option<&'static str> {
        self.report.runs += 1;
        self.report.made_up += u64::from(duty.makes_up);

        let is_delayed = duty.makes_up || duty.kind == Kind::Repeat && delay_ms > MINUTE_MS;
        let faults = [
            (duty.makes_up && Some(time_ms) <= duty.settled_ms, "makes up for a settled time"),
            (duty.makes_up && duty.changes_late, "makes up for a time before its schedule"),
            (is_delayed && Some(time_ms) <= duty.by_hand_ms, "repeats a run by hand"),
        ];
        faults.into_iter().find(|(applies, _)| *applies).map(|(_, fault)| fault)
    }

    fn on_skip(&mut self, duty: Duty, skip: &Skip, is_too_late: bool) -> Option<&'static str> {
        let is_by_hand = matches!(skip, Skip::Done(success) if success.is_out_of_turn);
        self.report.settled += u64::from(matches!(skip, Skip::Settled(_)));
        self.report.cron_by_hand += u64::from(is_by_hand && duty.kind == Kind::Cron);
        self.report.every_by_hand += u64::from(is_by_hand && duty.kind == Kind::Every);
        self.report.tried += u64::from(matches!(skip, Skip::Tried(_)));
        self.report.early += u64::from(matches!(skip, Skip::Early(_)));

        let is_justified = match skip {
            Skip::Late => is_too_late,
            Skip::Tried(_) => matches!(duty.kind, Kind::Start | Kind::Repeat),
            Skip::Settled(Cause::MadeUp | Cause::Paused) => duty.kind != Kind::Cron,
            Skip::Settled(_) | Skip::New(_) => duty.makes_up,
            _ => true,
        };
        (!is_justified).then_some("does not count for its time")
    }
}

/// Returns the time at which cron or `--repeat` was to make a call. None for a call by hand.
pub(super) fn time_of(request: &Request) -> Option<u64> {
    let is_every = matches!(request.timing, Timing::Period(_));
    if is_every { Some(request.call.time_ms) } else { request.scheduled_ms() }
}
