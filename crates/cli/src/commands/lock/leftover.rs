//! Reports a process that keeps a lock after its command has ended, as gpg-agent does.

use crate::{
    commands::{guarded, reporter::Reporter},
    report::LockReport,
};
use roundelay_client::{api::v1, connection::Agent};
use std::{
    mem,
    time::{Duration, Instant},
};

/// Processes that end within this time after the command are not reported.
const DELAY: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Leftover {
    /// When the command was first seen to have ended.
    since: Option<Instant>,
    is_printed: bool,
    /// Whether the report was sent since the last restart of the agent.
    is_reported: bool,
}

impl Leftover {
    /// Call this regularly while only descendants of the command remain. Tells the caller and the agent once.
    pub(super) fn check(&mut self, lock: &str, fence: u64, agent: &Agent, reporter: Reporter) {
        if self.is_reported || self.since.get_or_insert_with(Instant::now).elapsed() < DELAY {
            return;
        }
        self.is_reported = true;

        let process = guarded::name_descendant().unwrap_or_else(|| "one of its processes".into());
        if !mem::replace(&mut self.is_printed, true) {
            reporter
                .announce(&LockReport::Leftover { lock: lock.into(), process: process.clone() });
        }

        // The lock does not depend on this report.
        let request = v1::LeftoverRequest { lock: lock.into(), fence, process };
        let mut calls = agent.calls.clone();
        tokio::spawn(async move { drop(calls.report_leftover(request).await) });
    }

    pub(super) fn on_resumed(&mut self) {
        self.is_reported = false;
    }
}
