//! Observers: agents that take part in gossip without being members. They have no vote and no
//! token, and the group never waits for them. An observer uses locks and ordered messages through a
//! member, like a program on another machine.

use crate::messages::message_log::MessageLog;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use roundelay::{
    Node,
    core::{bootstrap::GroupId, gossip::MemberState, view::EPOCH_VIEWS},
};
use roundelay_client::{
    api::{OUTCOME, Reply, refused, unavailable, unknown, v1},
    connection::{Agent, Client, MemberTarget},
};
use roundelay_program::{
    log::TARGET,
    output::{Output, Report},
};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tonic::{Code, Status};

/// The pause before another member is tried.
const RETRY_DELAY: Duration = Duration::from_millis(500);
const REPORT_AFTER_FAILURES: u64 = 6;
const STATUS_INTERVAL: Duration = Duration::from_secs(1);
/// How long a node of `--join` may take to name its group. It may be gone for good.
const JOIN_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a member may take for a call that it answers at once.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a member may take for a call that waits for all members. Its own limit is shorter.
const GROUP_CALL_TIMEOUT: Duration = Duration::from_secs(18);

/// The connection of an observer to a member.
pub(crate) struct Upstream {
    node: Node,
    /// The addresses of `--join`.
    joins: Vec<String>,
    /// Receives the ordered messages of the group.
    log: Arc<MessageLog>,
    current: watch::Sender<Option<UpstreamMember>>,
}

/// A connected member.
#[derive(Clone)]
pub(crate) struct UpstreamMember {
    /// The address of the member, and the credentials for it.
    pub(crate) target: MemberTarget,
    pub(crate) calls: Client,
    /// A second connection for ordered messages. On a slow link, they would delay all other calls.
    messages: Client,
    /// The last status that the member has reported.
    pub(crate) status: v1::StatusResponse,
}

impl Upstream {
    pub(crate) fn new(node: Node, joins: Vec<String>, log: Arc<MessageLog>) -> Self {
        Self { node, joins, log, current: watch::Sender::new(None) }
    }

    /// The current member, if there is one.
    pub(crate) fn current(&self) -> Option<UpstreamMember> {
        self.current.borrow().clone()
    }

    /// The member to ask for a lock: the current one, or all in turn while that drains.
    pub(crate) async fn member_for_locks(&self, turn: usize) -> Option<MemberTarget> {
        let UpstreamMember { target, status, .. } = self.current()?;
        if status.draining.is_none() {
            return Some(target);
        }

        let mut members = self.members().await;
        let index = turn.checked_rem(members.len())?;
        Some(MemberTarget { address: members.swap_remove(index), ..target })
    }

    /// A client for the current member.
    pub(crate) fn member(&self) -> Result<Client, Status> {
        self.current().map(|member| member.calls).ok_or_else(no_member)
    }

    /// A client that sends ordered messages to the current member.
    pub(crate) fn member_for_messages(&self) -> Result<Client, Status> {
        self.current().map(|member| member.messages).ok_or_else(no_member)
    }

    /// Passes a call about holds on to the current member, which may have to wait for the group.
    pub(crate) async fn relay_for_holds<T, F>(&self, call: impl FnOnce(Client) -> F) -> Reply<T>
    where
        F: Future<Output = Reply<T>>,
    {
        // The observer finds another member soon, if the last one has just gone.
        drop(timeout(ANSWER_TIMEOUT, self.connected()).await);
        let UpstreamMember { calls, status, .. } = self.current().ok_or_else(no_member)?;
        if status.holds.is_none() {
            let reason = format!("{} runs a version without holds; upgrade it first", status.node);
            return Err(refused(Code::FailedPrecondition, reason));
        }

        let silent = |_| unknown("the member that this observer uses does not respond");
        timeout(GROUP_CALL_TIMEOUT, call(calls)).await.map_err(silent)?.map_err(relay_error)
    }

    /// Asks the current member whether the group can store holds.
    pub(crate) async fn holds_status(&self) -> Option<v1::HoldsStatus> {
        let status = relayed_in_time(self.member().ok()?.status(v1::StatusRequest {})).await;
        Some(holds_status(status.ok()?.get_ref()))
    }

    /// Waits until the observer is connected to a member.
    pub(crate) async fn connected(&self) {
        let _ = self.current.subscribe().wait_for(Option::is_some).await;
    }

    /// Copies the ordered messages from a member, and switches to another one when it fails.
    pub(crate) async fn follow(&self, output: &Output) {
        let mut failures = 0;
        let mut group = GroupId { run: 0, lineage: 0 };
        // Observers start at different members.
        let mut turn = self.node.name().id().raw() as usize;

        loop {
            let members = self.members().await;
            failures += 1;
            if !members.is_empty() {
                turn = turn.wrapping_add(1);
                let address = members[turn % members.len()].clone();
                let target = MemberTarget::new(&self.node, address);
                let ended = Box::pin(self.follow_member(&target, &mut group, output)).await;

                self.node.observe_group(None);
                if self.current.send_replace(None).is_some() {
                    failures = 0;
                }
                if let Err(error) = ended {
                    tracing::debug!(target: TARGET, %error, member = %target.address, "cannot follow the ordered messages of this member");
                }
            }

            if failures == REPORT_AFTER_FAILURES {
                output.line("cannot reach any member of the group; locks and ordered messages wait for one").await;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Copies the ordered messages of one member from the last known position, until it fails.
    async fn follow_member(
        &self,
        target: &MemberTarget,
        group: &mut GroupId,
        output: &Output,
    ) -> anyhow::Result<()> {
        let Agent { mut calls, .. } =
            timeout(ANSWER_TIMEOUT, Agent::reach_member(target)).await??;
        let status = usable_status(&mut calls).await?;
        self.adopt_group(&status, group).await?;
        self.log.note_joined(status.position);

        let from = self.log.last() + 1;
        let mut messages = timeout(ANSWER_TIMEOUT, Agent::reach_member(target)).await??.calls;
        let order = messages.deliveries(v1::DeliveriesRequest { from });
        let mut order = timeout(ANSWER_TIMEOUT, order).await??.into_inner();
        output.line(format!("observing the group through {}", status.node)).await;

        let member = |calls: &Client, status| {
            let calls = calls.clone();
            let messages = messages.clone();
            Some(UpstreamMember { target: target.clone(), calls, messages, status })
        };
        self.current.send_replace(member(&calls, status));

        let mut pause = Box::pin(sleep(STATUS_INTERVAL));
        loop {
            tokio::select! {
                delivery = order.message() => {
                    let Some(delivery) = delivery? else { anyhow::bail!("it has stopped") };
                    if let Some(after) = delivery.kind.and_then(|kind| self.log.add_relayed(kind)) {
                        output.report(Report::Loss { after }).await;
                    }
                }
                () = &mut pause => {
                    let status = usable_status(&mut calls).await?;
                    self.current.send_replace(member(&calls, status));
                    pause.set(sleep(STATUS_INTERVAL));
                }
            }
        }
    }

    /// Observes the group of this member from now on, unless `--join` leads to another one.
    async fn adopt_group(
        &self,
        member: &v1::StatusResponse,
        group: &mut GroupId,
    ) -> anyhow::Result<()> {
        // Members of an older version do not report their group.
        if member.group == 0 {
            return Ok(());
        }

        let is_wrong = member.group != group.run && self.joins_other_group(member).await;
        anyhow::ensure!(!is_wrong, "it is in another group than the nodes of --join");

        let now = GroupId { run: member.group, lineage: member.view / EPOCH_VIEWS };
        self.node.observe_group(Some((now, member.origin)));

        let before = std::mem::replace(group, now);
        let is_another = before.run != 0 && before.run != now.run;
        if is_another && before.lineage >= now.lineage {
            self.log.start_over();
        }
        Ok(())
    }

    /// Whether `--join` leads only to other groups than that of this member. Gossip lists the members
    /// of two groups if an observer connects them.
    async fn joins_other_group(&self, member: &v1::StatusResponse) -> bool {
        let ask = async |address: &String| {
            let target = MemberTarget::new(&self.node, address.clone());
            let mut calls = Agent::reach_member(&target).await.ok()?.calls;
            Some(calls.status(v1::StatusRequest {}).await.ok()?.into_inner())
        };
        let answers = self.joins.iter().map(|address| timeout(JOIN_TIMEOUT, ask(address)));
        let mut answers: FuturesUnordered<_> = answers.collect();

        let mut has_other = false;
        while let Some(answer) = answers.next().await {
            let Ok(Some(status)) = answer else { continue };
            if status.group == member.group {
                return false;
            }
            has_other |= status.origin != 0 && member.origin != 0 && status.origin != member.origin;
        }
        has_other
    }

    /// The addresses of members, according to gossip.
    async fn members(&self) -> Vec<String> {
        let known =
            self.node.brief_status().await.gossip.into_iter().flat_map(|gossip| gossip.group);
        let members = known.filter(|member| member.state == MemberState::Alive);
        members.map(|member| member.address).collect()
    }
}

/// Waits for a call that a member answers at once. A suspended member does not answer, although its
/// connection stays open.
pub(crate) async fn relayed_in_time<T>(call: impl Future<Output = Reply<T>>) -> Reply<T> {
    let silent = |_| unavailable("the member that this observer uses does not respond");
    timeout(ANSWER_TIMEOUT, call).await.map_err(silent)?.map_err(relay_error)
}

/// Converts the error of a call to a member for a client of this agent.
pub(crate) fn relay_error(error: Status) -> Status {
    if error.metadata().contains_key(OUTCOME) {
        return error;
    }
    let reason = error.message();
    unknown(format!("the member that this observer uses closed the connection: {reason}"))
}

/// Returns whether the group of a member can store holds. An earlier version does not say, and cannot.
pub(crate) fn holds_status(member: &v1::StatusResponse) -> v1::HoldsStatus {
    let old = || v1::HoldsStatus { old_member: member.node.clone(), ..Default::default() };
    member.holds.clone().unwrap_or_else(old)
}

fn no_member() -> Status {
    unavailable("this agent is an observer and cannot reach any member of the group")
}

/// Reads the status of a member. An error means that the observer should use another one.
async fn usable_status(calls: &mut Client) -> anyhow::Result<v1::StatusResponse> {
    let status = timeout(ANSWER_TIMEOUT, calls.status(v1::StatusRequest {})).await??.into_inner();
    anyhow::ensure!(status.view > 0 && status.quorum, "it is not in the group");
    anyhow::ensure!(status.through.is_empty(), "it is an observer itself");
    // An older member reports no clock, and would release a lock when it loses the observer.
    anyhow::ensure!(status.clock_ns > 0, "its version does not support observers");
    Ok(status)
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_client::api::{REFUSED, UNKNOWN};

    #[test]
    fn lost_member_makes_outcome_unknown() {
        let outcome = |error| relay_error(error).metadata().get(OUTCOME).unwrap().clone();
        assert_eq!(outcome(Status::unavailable("connection reset")), UNKNOWN);
        assert_eq!(outcome(unavailable("no quorum")), REFUSED);
    }
}
