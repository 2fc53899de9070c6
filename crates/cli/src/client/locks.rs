//! `roundelay locks`, `roundelay jobs` and `roundelay leave`.

use super::{Talk, soon};
use crate::{
    api::v1,
    args::client::Jobs,
    output::{JobLine, LockLine, Report},
};
use anyhow::Context as _;
use roundelay::LockName;
use std::{collections::BTreeSet, time::Duration};

impl Talk {
    /// Reads one lock, or all of them page by page.
    pub(super) async fn locks(&mut self, name: Option<&LockName>) -> anyhow::Result<Report> {
        let (mut calls, lock) = (self.agent.calls.clone(), name.map(LockName::to_string));
        let (mut locks, mut silent) = (Vec::<LockLine>::new(), BTreeSet::new());
        let draining = loop {
            let after = Some(locks.last().map(|last| last.lock.clone()).unwrap_or_default());
            let request = v1::LocksRequest { own: false, after, lock: lock.clone() };
            let page = self.unless(soon(&self.agent, calls.locks(request)).await?)?;
            locks.extend(page.locks.into_iter().map(LockLine::from));
            silent.extend(page.silent);
            if !page.more {
                break page.draining;
            }
        };
        if let Some(lock) = lock {
            locks.retain(|line| line.lock == lock);
            if locks.is_empty() && silent.is_empty() {
                // A lock that nobody knows is free.
                locks.push(v1::LockInfo { lock, ..Default::default() }.into());
            }
        }
        Ok(Report::Locks { locks, silent: silent.into_iter().collect(), draining })
    }

    pub(super) async fn jobs(&mut self, Jobs { name, forget, look }: Jobs) -> anyhow::Result<()> {
        let name = name.as_ref().map(LockName::as_str);
        if let Some(name) = name.filter(|_| forget) {
            let answer =
                self.agent.calls.forget_job(v1::ForgetJobRequest { lock: name.into() }).await;
            self.unless(answer).with_context(|| format!("cannot forget {name}"))?;
            self.output.note(format!("{name} is forgotten; the next call runs it")).await;
            return Ok(());
        }
        let list = async |talk: &mut Self| {
            let mut calls = talk.agent.calls.clone();
            let mut jobs =
                talk.unless(soon(&talk.agent, calls.jobs(v1::JobsRequest {})).await?)?.jobs;
            if let Some(name) = name {
                jobs.retain(|job| job.lock == name);
                anyhow::ensure!(
                    look.watch || !jobs.is_empty(),
                    "there is no job {name}; `roundelay jobs` lists them"
                );
            }
            Ok(Report::Jobs { jobs: jobs.into_iter().map(JobLine::from).collect() })
        };
        self.show(look.watch, list).await
    }

    pub(super) async fn leave(&mut self, drain: Option<Duration>) -> anyhow::Result<()> {
        let mut calls = self.agent.calls.clone();
        if let Some(limit) = drain {
            let request = v1::DrainRequest { limit_ms: limit.as_millis() as u64 };
            let mut changes = self.unless(calls.drain(request).await)?;
            while let Some(status) =
                changes.message().await.map_err(|error| self.agent.explain(&error))?
            {
                self.output.report(Report::Draining(status.into())).await;
            }
        } else {
            self.unless(calls.leave(v1::LeaveRequest {}).await)?;
        }
        self.output.note("the agent has left its group and exited").await;
        Ok(())
    }
}
