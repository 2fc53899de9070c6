//! Requests the lock of `roundelay lock`, and explains waits and refusals.

use super::{
    calls::{ask, status},
    job_call,
    reporter::Reporter,
};
use crate::{
    args::client::Lock,
    failure::{error_text, exit_code},
    report::LockReport,
};
use roundelay_agent::health::{embargo, lease_wait, short_ttl};
use roundelay_client::{
    api::{
        obstacle::{obstacle, search},
        v1,
    },
    connection::Agent,
    enclosing::{LOCK, is_enclosing_lock},
    fault::{CallError, Fault, WorkError as _},
    locking::{Options, Request, Waiter},
};
use roundelay_program::{
    args::Format,
    output::{OtherGroup, describe_holders},
};
use std::{env, process::ExitCode, time::Duration};

/// Printed if a nested command requests the same lock again.
const SELF_DEADLOCK: &str = "the command that started this one holds the same lock";
/// Printed if a job with a pause waits for a lock that is free.
const PAUSE: &str = "after a failed run, the next attempt waits for --retry-delay";

/// Tells the user why `roundelay lock` waits.
pub(super) struct Explainer {
    lock: String,
    job: String,
    /// Whether the job pauses after a failed run.
    may_pause: bool,
    /// The time to live, if a short one deserves a warning.
    ttl: Option<Duration>,
    grace: Option<Duration>,
    reporter: Reporter,
}

/// The request that the flags ask for.
pub(super) fn request(args: &Lock, reporter: Reporter) -> anyhow::Result<Request<Explainer>> {
    let message = v1::LockRequest {
        lock: args.name.to_string(),
        wait_ms: args.try_only.then_some(0),
        shared: args.shared,
        permits: args.permits.unwrap_or(0).into(),
        nested: env::var_os(LOCK).is_some(),
        job: job_call::job(args)?,
        grace_ms: args.grace.map_or(0, |grace| grace.as_millis() as u64),
        ttl_ms: args.ttl.map_or(0, |ttl| ttl.as_millis() as u64),
        note: args.note.as_ref().map_or_default(ToString::to_string),
        ..<_>::default()
    };

    let options = Options {
        message,
        timeout: args.timeout,
        is_patient: args.job.repeat,
        has_answered: false,
        is_detached: args.detach,
    };
    let explainer = Explainer {
        lock: args.name.to_string(),
        job: job_call::job_name(args),
        may_pause: args.job.retry_delay.is_some() && !args.job.now,
        ttl: args.ttl.filter(|_| !args.detach && !args.job.quiet),
        grace: args.grace,
        reporter,
    };
    Ok(Request::new(args.target.to_target(), options, explainer)?)
}

impl Waiter for Explainer {
    fn on_status(&self, status: v1::StatusResponse) {
        if let Some(risk) = self.ttl.and_then(|ttl| short_ttl(ttl, self.grace, status.lease_ms)) {
            self.reporter.advise(&format!("warning: {risk}"));
        }

        // A stray that cannot reach this group grants the same lock.
        for stray in status.strays {
            self.reporter.waiting(&format!("warning: {}", OtherGroup::from(stray).calls()));
        }
    }

    fn on_outage(&self, error: &CallError) {
        self.print_waiting(&format!(": {error}; trying again"));
    }

    fn on_warning(&self, message: String) {
        let lock = self.lock.clone();
        self.reporter.announce(&LockReport::Warning { lock, job: self.job.clone(), message });
    }

    /// Explains the wait at a terminal, or if something is wrong.
    async fn on_delay(&self, agent: &Agent) {
        // The request itself reports an agent that has failed.
        let Ok(status) = status(agent).await else { return };

        if let Some(reason) = obstacle(&status) {
            self.print_waiting(&format!(": {reason}"));
        } else if is_enclosing_lock(&self.lock) {
            let details = format!(": {SELF_DEADLOCK}, so this may wait forever; lock only once");
            self.print_waiting(&details);
        } else if env::var_os(LOCK).is_none() && status.draining.is_some() {
            self.print_waiting(": the agent is draining; trying again after its restart");
        } else if self.reporter.format == Format::Human && self.reporter.is_terminal {
            let reason = self.ordinary_reason(agent).await.map(|reason| format!(": {reason}"));
            self.print_waiting(reason.as_deref().unwrap_or("…"));
        }
    }
}

impl Explainer {
    /// Says why a working group does not grant the lock yet.
    async fn ordinary_reason(&self, agent: &Agent) -> Option<String> {
        let status = status(agent).await.ok()?;
        if let Some(wait) = embargo(&status).or_else(|| search(&status).map(Into::into)) {
            return Some(wait);
        }
        if let Some(holders) = self.holders(agent).await {
            return Some(holders);
        }

        let request = v1::LocksRequest { lock: Some(self.lock.clone()), ..<_>::default() };
        let locks = ask(agent, agent.calls.clone().locks(request)).await.ok()?.locks;
        let lease = locks.first().and_then(|lock| lock.lease_ms).map(lease_wait);
        lease.or_else(|| self.may_pause.then(|| PAUSE.to_owned()))
    }

    async fn holders(&self, agent: &Agent) -> Option<String> {
        let mut calls = agent.calls.clone();
        let lock = self.lock.clone();
        let mut holders = ask(agent, calls.holders(v1::HoldersRequest { lock })).await.ok()?;
        // One of them is this request.
        holders.waiting = holders.waiting.saturating_sub(1);
        describe_holders(&holders)
    }

    fn print_waiting(&self, details: &str) {
        self.reporter.waiting(&format!("waiting for the lock {}{details}", self.lock));
    }
}

/// Reports how `roundelay lock` has ended, and returns its exit code.
pub(super) fn conclude(
    ended: anyhow::Result<ExitCode>,
    args: &Lock,
    reporter: Reporter,
) -> anyhow::Result<ExitCode> {
    match ended {
        Err(ref error)
            if let Some(fault @ (Fault::LockBusy | Fault::LockRefused(_))) = error.fault() =>
        {
            let reason = if *fault == Fault::LockBusy && is_reentrant(args) {
                format!("{SELF_DEADLOCK}; lock only once")
            } else {
                error.to_string()
            };
            reporter.error(&format!("cannot acquire the lock {}: {reason}", args.name));
            Ok(ExitCode::from(args.conflict_exit_code))
        }
        Err(ref error) if let Some(Fault::NotDue(success)) = error.fault() => {
            Ok(job_call::conclude_not_due(success, args, reporter).into())
        }
        Err(ref error) if let Some(Fault::Withheld(reason)) = error.fault() => {
            Ok(job_call::conclude_withheld(*reason, error.to_string(), args, reporter).into())
        }
        Err(error) if reporter.format == Format::Json => {
            reporter.error(&error_text(&error));
            Ok(exit_code(&error).into())
        }
        ended => ended,
    }
}

/// Whether an enclosing command is the reason why the lock is busy. With several permits, others hold it, too.
fn is_reentrant(args: &Lock) -> bool {
    is_enclosing_lock(args.name.as_str()) && args.permits.is_none_or(|permits| permits == 1)
}
