//! Observers: agents that take part in gossip without being members. They have no vote and no
//! token, and the group never waits for them. An observer uses locks and ordered messages through a
//! member, like a program on another machine.

use super::message_log::MessageLog;
use crate::{
    api::{
        OUTCOME,
        outcome::{refused, unknown},
        v1::{self, agent_client::AgentClient},
    },
    args::{agent::Whom, security::Keys},
    connection::{Agent, Connection},
    log::TARGET,
    output::{Output, Report},
};
use roundelay::{
    Node,
    core::{bootstrap::GroupId, gossip::MemberState, view::EPOCH_VIEWS},
};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tonic::{Code, Response, Status};

/// The pause before another member is tried.
const AGAIN: Duration = Duration::from_millis(500);
/// The number of failed attempts after which the agent reports them.
const FAILURES: u64 = 6;
/// The interval at which the status of the member is checked, and the time limit for an answer.
const ASK: Duration = Duration::from_secs(1);
const ANSWER: Duration = Duration::from_secs(3);

/// The connection of an observer to a member.
#[derive(Debug)]
pub(super) struct Upstream {
    node: Node,
    /// Receives the ordered messages of the group.
    log: Arc<MessageLog>,
    keys: Keys,
    current: watch::Sender<Option<UpstreamMember>>,
}

/// A connected member.
#[derive(Clone, Debug)]
pub(super) struct UpstreamMember {
    /// Its address and the credentials.
    pub(super) whom: Whom,
    pub(super) calls: AgentClient<Connection>,
    /// Its last known status.
    pub(super) status: v1::StatusResponse,
}

impl Upstream {
    pub(super) fn new(node: Node, log: Arc<MessageLog>, keys: Keys) -> Self {
        Self { node, log, keys, current: watch::Sender::new(None) }
    }

    /// The current member, if there is one.
    pub(super) fn current(&self) -> Option<UpstreamMember> {
        self.current.borrow().clone()
    }

    /// The member to ask for a lock: the current one, or all in turn while that drains.
    pub(super) async fn member_for_locks(&self, turn: usize) -> Option<Whom> {
        let UpstreamMember { whom, status, .. } = self.current()?;
        if status.draining.is_none() {
            return Some(whom);
        }
        let mut members = self.members().await;
        Some(Whom { address: members.swap_remove(turn.checked_rem(members.len())?), ..whom })
    }

    /// The calls of the current member.
    pub(super) fn member(&self) -> Result<AgentClient<Connection>, Status> {
        self.current().map(|member| member.calls).ok_or_else(|| {
            let reason = "this agent is an observer and cannot reach any member of the group";
            refused(Code::Unavailable, reason)
        })
    }

    /// Waits for a member.
    pub(super) async fn found(&self) -> UpstreamMember {
        let mut current = self.current.subscribe();
        let found = current.wait_for(Option::is_some).await.expect("this keeps the sender");
        found.clone().expect("waited for")
    }

    /// Receives the ordered messages from a member, and from another one when that is gone, as long as the agent runs.
    pub(super) async fn follow(&self, output: &Output) {
        let (mut failures, mut group) = (0, GroupId { run: 0, epoch: 0 });
        // Observers start at different members.
        let mut turn = self.node.name().id().raw() as usize;
        loop {
            let members = self.members().await;
            failures += 1;
            if !members.is_empty() {
                turn = turn.wrapping_add(1);
                let address = members[turn % members.len()].clone();
                let whom = Whom { address, keys: self.keys.clone() };
                let ended = Box::pin(self.hear(&whom, &mut group, output)).await;
                if self.current.send_replace(None).is_some() {
                    failures = 0;
                }
                if let Err(error) = ended {
                    tracing::debug!(target: TARGET, %error, member = %whom.address, "cannot follow the ordered messages of this member");
                }
            }
            if failures == FAILURES {
                output.line("cannot reach any member of the group; locks and ordered messages wait for one").await;
            }
            sleep(AGAIN).await;
        }
    }

    /// Receives the ordered messages of one member, from the last known position on, until the
    /// member fails.
    async fn hear(&self, whom: &Whom, group: &mut GroupId, output: &Output) -> anyhow::Result<()> {
        let Agent { mut calls, .. } = timeout(ANSWER, Agent::reach(whom)).await??;
        let status = ask(&mut calls).await?;
        // Members of an older version do not report their group.
        let now = GroupId { run: status.group, epoch: status.view / EPOCH_VIEWS };
        if now.run != 0 {
            let before = std::mem::replace(group, now);
            let is_another = before.run != 0 && before.run != now.run;
            if is_another && before.epoch >= now.epoch {
                self.log.start_over();
            }
        }
        self.log.note_past(status.position);
        let from = self.log.last() + 1;
        let order = calls.deliveries(v1::DeliveriesRequest { from });
        let mut order = timeout(ANSWER, order).await??.into_inner();
        output.line(format!("observing the group through {}", status.node)).await;
        let member = |calls: &AgentClient<Connection>, status| {
            Some(UpstreamMember { whom: whom.clone(), calls: calls.clone(), status })
        };
        self.current.send_replace(member(&calls, status));
        let mut pause = Box::pin(sleep(ASK));
        loop {
            tokio::select! {
                delivery = order.message() => {
                    let Some(delivery) = delivery? else { anyhow::bail!("it has stopped") };
                    if let Some(after) = delivery.kind.and_then(|kind| self.log.add_relayed(kind)) {
                        output.report(Report::Loss { after }).await;
                    }
                }
                () = &mut pause => {
                    let status = ask(&mut calls).await?;
                    self.current.send_replace(member(&calls, status));
                    pause.set(sleep(ASK));
                }
            }
        }
    }

    /// The addresses of members, as far as the gossip knows.
    async fn members(&self) -> Vec<String> {
        let known = self.node.status().await.gossip.into_iter().flat_map(|gossip| gossip.group);
        let members = known.filter(|member| member.state == MemberState::Alive);
        members.map(|member| member.address).collect()
    }
}

/// Waits for an answer that should come at once. A suspended member does not answer, although its
/// connection stays open.
pub(super) async fn soon<T>(answer: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let silent =
        |_| refused(Code::Unavailable, "the member that this observer uses does not respond");
    timeout(ANSWER, answer).await.map_err(silent)?
}

/// Converts the answer of a member for a client of this agent.
pub(super) fn relayed<T>(answer: Result<Response<T>, Status>) -> Result<Response<T>, Status> {
    answer.map_err(relay_error)
}

/// Converts the error of a call to a member.
pub(super) fn relay_error(error: Status) -> Status {
    if error.metadata().contains_key(OUTCOME) {
        return error;
    }
    unknown(format!(
        "the member that this observer uses closed the connection: {}",
        error.message()
    ))
}

/// Reads the status of a member. An error means that the observer should use another one.
async fn ask(calls: &mut AgentClient<Connection>) -> anyhow::Result<v1::StatusResponse> {
    let status = timeout(ANSWER, calls.status(v1::StatusRequest {})).await??.into_inner();
    anyhow::ensure!(status.view > 0 && status.quorum, "it is not in the group");
    anyhow::ensure!(status.through.is_empty(), "it is an observer itself");
    // An older member would release a lock when it loses the observer, and does not report its
    // clock.
    anyhow::ensure!(status.clock_ns > 0, "its version does not support observers");
    Ok(status)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{REFUSED, UNKNOWN};

    #[test]
    fn nobody_knows_what_a_member_has_done_that_gives_no_answer() {
        let outcome = |error| {
            let error = relayed::<()>(Err(error)).unwrap_err();
            error.metadata().get(OUTCOME).unwrap().to_str().unwrap().to_owned()
        };
        assert_eq!(outcome(Status::unavailable("connection reset")), UNKNOWN);
        assert_eq!(outcome(refused(Code::NotFound, "nobody of that name")), REFUSED);
    }
}
