//! The details of a failed run, and the rules for the next attempt (J21 to J23).

use super::{
    due::Skip,
    job::{Attempt, Job},
    request::Request,
    settled::is_plausible,
};
use alloc::sync::Arc;

/// The most output of a run that the group keeps, in bytes.
pub const OUTPUT_BYTES_MAX: usize = 4096;

/// The details of a run that has ended with another exit code than 0.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Failure {
    /// The end of the run, in milliseconds since 1970.
    pub ended_ms: u64,
    /// Whether its caller was asked to stop, as at a shutdown.
    pub is_stopped: bool,
    /// The end of its output, if the caller has shared that. A job keeps only the latest one (J23).
    pub output: Option<Output>,
}

/// Any text of at most [`OUTPUT_BYTES_MAX`] bytes. It may contain control characters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Output(Arc<str>);

impl Failure {
    /// Describes a run that has failed by itself at this time.
    pub fn new(ended_ms: u64) -> Self {
        Self { ended_ms, is_stopped: false, output: None }
    }
}

impl Output {
    /// Keeps as much of the end of a text as fits.
    pub fn end_of(text: &str) -> Self {
        let start = text.ceil_char_boundary(text.len().saturating_sub(OUTPUT_BYTES_MAX));
        Self(text[start..].into())
    }

    /// Returns the text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Attempt {
    /// Returns the output of a failed run, if the job has kept it.
    pub fn output(&self) -> Option<&Output> {
        self.failure.as_ref()?.output.as_ref()
    }
}

impl Job {
    /// Returns the earlier run on the machine of a repeating caller, if that forbids another one (J21).
    ///
    /// Suppose that a job runs out of memory, and its service is restarted for that. Each start would make up for the
    /// same time. The supervisor may also stop the service before the run ends, so a stop earns only one more run.
    pub(super) fn tried_here(&self, request: &Request) -> Option<&Attempt> {
        let machine = &request.call.machine;
        let mut own = self.tried_for(request).filter(|it| it.run.call.machine == *machine);
        let last = own.next_back().filter(|_| request.repeats)?;

        let is_stopped = last.failure.as_ref().is_some_and(|failure| failure.is_stopped);
        let may_make_up = is_stopped && own.next().is_none();
        (!may_make_up).then_some(last)
    }

    /// Returns why a call may not repeat the last run yet (J22). A run that was stopped or lost needs no pause.
    pub(super) fn backoff_for(&self, request: &Request, now_ms: u64) -> Option<Skip> {
        let last = self.tried_for(request).next_back().filter(|_| request.retry_delay_ms > 0)?;
        let failure = last.failure.as_ref()?;
        if failure.is_stopped || !is_plausible(failure.ended_ms, now_ms) {
            return None;
        }

        let factor = 2_u64.saturating_pow(self.tries(request).saturating_sub(1));
        let until_ms =
            failure.ended_ms.saturating_add(request.retry_delay_ms.saturating_mul(factor));
        if until_ms <= now_ms {
            return None;
        }

        let wait_ms = until_ms.saturating_sub(request.call.time_ms);
        let can_wait = u128::from(wait_ms) < request.longest_wait()?.as_millis();
        Some(if can_wait { Skip::Early(until_ms) } else { Skip::Exhausted(last.clone()) })
    }

    /// Removes the output of all runs but the latest one that has any, so that the records stay small (J23).
    pub(super) fn drop_earlier_outputs(&mut self) {
        let failures = self.attempts.iter_mut().rev().filter_map(|it| it.failure.as_mut());
        for failure in failures.filter(|failure| failure.output.is_some()).skip(1) {
            failure.output = None;
        }
    }
}
