//! Calls the other members that have an archive.
//!
//! Each request names the instance that the view lists, and no other process answers it. An instance never changes its
//! branch of the group (V12), so the answer belongs to the order of this agent.

use super::{Archive, blocks};
use crate::{group::observer::ANSWER_TIMEOUT, peer};
use anyhow::{bail, ensure};
use bytes::Bytes;
use futures_util::future::join_all;
use roundelay::{
    Name,
    core::{InstanceId, id::mix64, roles::lacks_log},
};
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::{unavailable, v1};
use std::{mem::replace, ops::Range, time::Duration};
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

/// The size of a batch from a member adapts to its link, between these bounds.
const BATCH_BYTES_MIN: u32 = 64 << 10;
pub(super) const BATCH_BYTES_MAX: u32 = 1 << 20;
/// A batch should take no longer, because heartbeats wait behind it on a slow link.
const BATCH_TIME: Duration = Duration::from_millis(500);
/// The largest message takes less time on the slowest link.
const CALL_TIMEOUT: Duration = Duration::from_secs(200);
/// A list needs a new connection, whose round trips wait behind the batches on a slow link.
const LIST_TIMEOUT: Duration = Duration::from_secs(12);

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) name: Name,
    instance: InstanceId,
}

pub(super) struct Connection {
    pub(super) member: Member,
    calls: peer::Client,
    batch_bytes: u32,
}

/// The archives of the other members.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) answers: Vec<(Connection, peer::ListLogResponse)>,
    /// Whether a member has not answered.
    pub(super) is_partial: bool,
    /// One such member, if the members are known.
    pub(super) silent: Option<Name>,
}

/// A read at another member, with the pause after it. A member that leaves counts it as progress.
#[derive(Default)]
pub(super) struct Transfer {
    first: u64,
    until: Option<Instant>,
}

impl Transfer {
    pub(super) fn is_under_way(&self) -> bool {
        self.until.is_some_and(|until| Instant::now() < until)
    }

    /// A repeated read does not count, because a member that cannot store a batch would read it without end.
    fn begin(&mut self, first: u64) {
        let is_new = replace(&mut self.first, first) != first;
        self.until = is_new.then(|| Instant::now() + CALL_TIMEOUT);
    }

    fn end(&mut self, pause: Duration) {
        self.until = self.until.map(|_| Instant::now() + pause);
    }
}

impl Archive {
    /// Returns the other durable members, unless this agent does not know the members. Each agent has its own order of
    /// them, which spreads the load.
    pub(super) fn members(&self) -> Option<Vec<Member>> {
        let mut members: Vec<Member> = if let Some(view) = self.node.view() {
            let members = view.members.iter();
            members.map(|it| Member { name: it.name.clone(), instance: it.life }).collect()
        } else {
            let observed = self.log.group().filter(|_| self.node.observes())?;
            let plan = self.node.plan().filter(|plan| plan.group_id == observed.id.run)?;
            let voters = plan.voters.iter();
            voters.map(|it| Member { name: it.name.clone(), instance: it.instance }).collect()
        };

        let own = self.node.name();
        members.retain(|member| member.name != *own && !lacks_log(member.instance));
        members.sort_by_key(|member| mix64(own.id().raw() ^ member.name.id().raw()));
        Some(members)
    }

    /// Asks all members for their segments. An agent that `is_leaving` makes them fetch those that they lack.
    pub(super) async fn survey(&self, is_leaving: bool) -> Survey {
        let Some(members) = self.members() else {
            return Survey { is_partial: true, ..Survey::default() };
        };

        let mut survey = Survey::default();
        let mut calls = Vec::new();
        for member in &members {
            let call = Box::pin(self.list_at(member.clone(), is_leaving));
            calls.push(self.answer_of(member, LIST_TIMEOUT, call));
        }

        let answers = join_all(calls).await;
        for (member, answer) in members.iter().zip(answers) {
            match answer {
                Ok(Ok(answer)) => survey.answers.extend(answer),
                Ok(Err(_)) | Err(_) => survey.silent = Some(member.name.clone()),
            }
        }
        survey.is_partial = survey.silent.is_some();
        survey
    }

    /// Connects to a member. Returns None if the agents have no key to call each other.
    pub(super) async fn connect(&self, member: Member) -> anyhow::Result<Option<Connection>> {
        timeout(ANSWER_TIMEOUT, self.dial(member)).await?
    }

    /// Reads one batch at a member, from the first of these positions on.
    pub(super) async fn read_at(
        &self,
        source: &mut Connection,
        positions: Range<u64>,
    ) -> anyhow::Result<Vec<v1::Delivery>> {
        let request = peer::ReadLogRequest {
            instance: encode(source.member.instance),
            first: positions.start,
            end: positions.end,
            bytes_max: source.batch_bytes,
        };

        let began = Instant::now();
        self.transfer.send_modify(|it| it.begin(positions.start));
        let call = Box::pin(source.calls.read_log(request));
        let answer = self.answer_of(&source.member, CALL_TIMEOUT, call).await;
        let answer = answer.and_then(|reply| reply.map_err(anyhow::Error::from));

        let took = began.elapsed();
        let pause = if answer.is_ok() { took } else { Duration::ZERO };
        self.transfer.send_modify(|it| it.end(pause));
        let batch = answer?.into_inner();

        if took > BATCH_TIME {
            source.batch_bytes = BATCH_BYTES_MIN.max(source.batch_bytes / 2);
        } else if took < BATCH_TIME / 2 {
            source.batch_bytes = BATCH_BYTES_MAX.min(source.batch_bytes * 2);
        }

        let found: Vec<_> = blocks::clip_all(batch.blocks, positions.clone()).collect();
        let mut spans = found.iter().map(blocks::span);
        let end = spans.try_fold(positions.start, |next, it| (it.start == next).then_some(it.end));
        ensure!(end > Some(positions.start), "it has answered with other positions");
        Ok(found)
    }

    /// Refuses a request that is meant for another process, or that this agent cannot answer as a member.
    pub(super) async fn check_addressee(&self, instance: &[u8]) -> Result<(), Status> {
        let is_meant = self.node.instance().await.is_some_and(|own| encode(own) == instance);
        if is_meant && self.node.view().is_some() {
            return Ok(());
        }
        Err(unavailable("this agent has restarted, or is no longer a member"))
    }

    async fn list_at(
        &self,
        member: Member,
        is_leaving: bool,
    ) -> anyhow::Result<Option<(Connection, peer::ListLogResponse)>> {
        let request = peer::ListLogRequest { instance: encode(member.instance), is_leaving };
        let Some(mut source) = self.dial(member).await? else { return Ok(None) };

        let list = Box::pin(source.calls.list_log(request)).await?;
        Ok(Some((source, list.into_inner())))
    }

    async fn dial(&self, member: Member) -> anyhow::Result<Option<Connection>> {
        let dialed = Box::pin(self.group.dial(&member.name)).await?;
        Ok(dialed.map(|it| Connection { member, calls: it.peer, batch_bytes: BATCH_BYTES_MIN }))
    }

    /// Waits for an answer as long as the member may only be slow. The group removes one that has failed.
    async fn answer_of<T>(
        &self,
        member: &Member,
        limit: Duration,
        call: impl Future<Output = T>,
    ) -> anyhow::Result<T> {
        let failed = async {
            loop {
                sleep(ANSWER_TIMEOUT).await;
                let is_listed = self.members().is_some_and(|members| members.contains(member));
                if !is_listed || !self.group.has(Need::Majority) {
                    return;
                }
            }
        };

        tokio::select! {
            biased;
            answer = timeout(limit, call) => Ok(answer?),
            () = failed => bail!("it does not answer"),
        }
    }
}

fn encode(instance: InstanceId) -> Bytes {
    Bytes::copy_from_slice(&instance.0.to_be_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn transfer_counts_until_its_pause_ends_unless_it_is_repeated() {
        let mut transfer = Transfer::default();
        transfer.begin(7);
        sleep(CALL_TIMEOUT / 2).await;
        assert!(transfer.is_under_way());

        transfer.end(BATCH_TIME);
        assert!(transfer.is_under_way());
        sleep(BATCH_TIME).await;
        assert!(!transfer.is_under_way());

        transfer.begin(7);
        assert!(!transfer.is_under_way());
        transfer.end(BATCH_TIME);
        assert!(!transfer.is_under_way());
    }
}
