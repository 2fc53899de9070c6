//! Snapshots of the group's state, and the rates that follow from their differences.

use crate::{
    commands::{calls, doctor::diagnose, jobs},
    report::{AgentStatus, Detail, JobLine, LockLine, MemberList, Role},
};
use roundelay_agent::{Labels, health};
use roundelay_client::{api::v1, connection::Agent};
use std::{collections::BTreeMap, time::Instant};

/// The number of bits below the view number in a fence.
const FENCE_SEQUENCE_BITS: u32 = 40;

/// The state of the group at one moment.
pub(super) struct Snapshot {
    pub(super) at: Instant,
    pub(super) status: AgentStatus,
    pub(super) list: MemberList,
    pub(super) diagnosis: v1::Diagnosis,
    /// Why locks and jobs may be other than the agent knows them.
    pub(super) doubt: Option<String>,
    /// Why the group grants no locks yet.
    pub(super) embargo: Option<String>,
    /// None if the agent reaches no group, and so knows neither locks nor jobs.
    pub(super) work: Option<Work>,
}

#[derive(Default)]
pub(super) struct Work {
    pub(super) locks: Vec<LockLine>,
    /// The members that did not list their locks, and those that drain.
    pub(super) silent: Vec<String>,
    pub(super) draining: Vec<String>,
    pub(super) jobs: Vec<JobLine>,
}

impl Snapshot {
    /// Requests the state from an agent. The findings may be some seconds old.
    pub(super) async fn take(agent: &Agent) -> anyhow::Result<Self> {
        let status = calls::status(agent).await?;
        let doubt = health::doubt(&status);
        let embargo = health::embargo(&status);
        let status = AgentStatus::from(status);
        let has_group = has_group(&status);

        let (list, diagnosis, work) = tokio::try_join!(
            async { anyhow::Ok(calls::members(agent).await?) },
            Box::pin(diagnose(agent, v1::DiagnoseRequest { brief: true, recent: true })),
            async {
                if has_group { Box::pin(Work::read(agent)).await.map(Some) } else { Ok(None) }
            },
        )?;
        let list = MemberList::new(list, Detail::All);
        Ok(Self { at: Instant::now(), status, list, diagnosis, doubt, embargo, work })
    }

    pub(super) fn labels(&self) -> Labels {
        Labels::new(self.list.members.iter().map(|node| node.name.as_str()))
    }

    pub(super) fn locks(&self) -> &[LockLine] {
        self.work.as_ref().map_or(&[], |work| &work.locks)
    }

    pub(super) fn jobs(&self) -> &[JobLine] {
        self.work.as_ref().map_or(&[], |work| &work.jobs)
    }
}

/// Whether the agent reaches a group that can tell its locks and jobs.
pub(super) fn has_group(status: &AgentStatus) -> bool {
    let lacks_member = status.role == Role::Observer && status.through.is_none();
    status.view.is_some() && !lacks_member
}

impl Work {
    /// Reads the locks, and leaves out the jobs.
    pub(super) async fn read_locks(agent: &Agent) -> anyhow::Result<Self> {
        let v1::LocksResponse { locks, silent, draining, .. } =
            calls::ask(agent, agent.calls.clone().locks(v1::LocksRequest::default())).await?;

        let locks = locks.into_iter().map(LockLine::from).collect();
        Ok(Self { locks, silent, draining, jobs: Vec::new() })
    }

    async fn read(agent: &Agent) -> anyhow::Result<Self> {
        let jobs = jobs::list(agent, "").await?;
        Ok(Self { jobs, ..Self::read_locks(agent).await? })
    }
}

#[derive(Default)]
pub(super) struct Rates {
    pub(super) deliveries: Rate,
    view: Option<u64>,
    /// Grants of each lock by any member. Each grant has the next fence.
    pub(super) grants: BTreeMap<String, Rate>,
}

impl Rates {
    pub(super) fn add(&mut self, snapshot: &Snapshot) {
        let Snapshot { at, status, .. } = snapshot;
        let locks = snapshot.locks();

        // Positions can jump between views.
        if self.view != status.view {
            self.view = status.view;
            self.deliveries = Rate::default();
        }
        self.deliveries.add(*at, status.position);

        // A lock that the agent has dropped needs no rate.
        self.grants.retain(|name, _| locks.iter().any(|lock| lock.lock == *name));
        for lock in locks {
            let Some(fence) = lock.fence else { continue };
            let rate = self.grants.entry(lock.lock.clone()).or_default();
            // Fences start again in a new view.
            rate.last
                .take_if(|(_, last)| *last >> FENCE_SEQUENCE_BITS != fence >> FENCE_SEQUENCE_BITS);
            rate.add(*at, fence);
        }
    }
}

/// The growth of a counter between its last two readings.
#[derive(Default)]
pub(super) struct Rate {
    last: Option<(Instant, u64)>,
    pub(super) per_second: Option<f64>,
}

impl Rate {
    #[expect(clippy::cast_precision_loss, reason = "the differences are small")]
    fn add(&mut self, now: Instant, count: u64) {
        self.per_second = self.last.replace((now, count)).and_then(|(then, last)| {
            Some(count.checked_sub(last)? as f64 / (now - then).as_secs_f64().max(0.001))
        });
    }
}
