//! Observers: agents that take part in gossip without being members. They have no vote and no
//! token, and the group never waits for them. An observer uses locks and ordered messages through a
//! member, like a program on another machine.
//!
//! `choice` ranks the members, and `follower` keeps the connection to the best one that works.

mod choice;
mod follower;

use crate::{message_log::MessageLog, peer};
use choice::Candidates;
use roundelay::{Name, Node};
use roundelay_agent_core::readiness::Readiness;
use roundelay_client::{
    api::{Failure, unavailable, unknown, v1},
    connection::{Agent, Client, MemberTarget},
};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, timeout},
};
use tonic::Status;

/// How long a member may take for a call that it answers at once.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// A client gets a status of the member that is at most this old, unless the member is slow.
pub(crate) const STATUS_AGE_MAX: Duration = Duration::from_millis(250);
/// How long a client waits for a newer status.
const CHECK_TIMEOUT: Duration = Duration::from_millis(500);

/// The connection of an observer to a member.
pub(crate) struct Upstream {
    node: Node,
    /// The addresses of `--join`.
    joins: Vec<String>,
    /// Receives the ordered messages of the group.
    log: Arc<MessageLog>,
    current: watch::Sender<Option<UpstreamMember>>,
    readiness: watch::Sender<Readiness>,
    /// Makes the follower ask for the status of its member.
    check_wanted: Notify,
    /// Tells the follower that its member has lost the majority, or has become late.
    member_worsened: Notify,
}

/// A connected member.
#[derive(Clone)]
pub(crate) struct UpstreamMember {
    pub(crate) name: Name,
    /// The address of the member, and the credentials for it.
    pub(super) target: MemberTarget,
    pub(crate) calls: Client,
    pub(crate) peer: peer::Client,
    /// A second connection for ordered messages. On a slow link, they would delay all other calls.
    pub(crate) messages: Agent,
    /// The last status that the member has reported.
    pub(crate) status: v1::StatusResponse,
    /// When that status has arrived.
    checked: Instant,
    /// When the connections were opened. This tells them from later ones to the same member.
    opened: Instant,
}

impl Upstream {
    pub(crate) fn new(
        node: Node,
        joins: Vec<String>,
        log: Arc<MessageLog>,
        readiness: watch::Sender<Readiness>,
    ) -> Self {
        Self {
            node,
            joins,
            log,
            current: watch::Sender::new(None),
            readiness,
            check_wanted: Notify::new(),
            member_worsened: Notify::new(),
        }
    }

    /// The current member, if there is one. Its status may be some seconds old.
    pub(crate) fn current(&self) -> Option<UpstreamMember> {
        self.current.borrow().clone()
    }

    /// Reports each new member, and each new status.
    pub(super) fn changes(&self) -> watch::Receiver<Option<UpstreamMember>> {
        self.current.subscribe()
    }

    /// The current member with a recent status. An idle observer rarely asks for one.
    pub(crate) async fn refreshed(&self) -> Option<UpstreamMember> {
        let is_stale = self.current.borrow().as_ref()?.is_stale();
        if is_stale {
            self.check().await;
        }
        self.current()
    }

    /// Like [`Self::recheck`], but waits only briefly.
    pub(crate) async fn check(&self) {
        drop(timeout(CHECK_TIMEOUT, self.recheck()).await);
    }

    /// Waits until the current member has reported a newer status, or until the observer has given it up.
    pub(crate) async fn recheck(&self) {
        let mut changes = self.changes();
        if changes.borrow().is_some() {
            self.check_wanted.notify_one();
            let _ = changes.changed().await;
        }
    }

    /// Waits before the next attempt of a call that this member has not served. Another member gets it at once.
    pub(crate) async fn pause_after(&self, member: &UpstreamMember, pause: Duration) {
        if timeout(pause, self.replaced(member)).await.is_err() {
            self.refreshed().await;
        }
    }

    /// Waits until the observer is connected to a member, and returns that.
    pub(crate) async fn connected(&self) -> UpstreamMember {
        let mut current = self.current.subscribe();
        let member = current.wait_for(Option::is_some).await.expect("`self` holds the sender");
        member.clone().expect("it waited for one")
    }

    /// Whether the observer still uses this connection.
    pub(crate) fn uses(&self, member: &UpstreamMember) -> bool {
        member.is_same(self.current.borrow().as_ref())
    }

    /// Waits until the observer no longer uses this connection.
    pub(crate) async fn replaced(&self, member: &UpstreamMember) {
        let _ = self.current.subscribe().wait_for(|now| !member.is_same(now.as_ref())).await;
    }

    /// The addresses of the members that this observer does not use, the best first.
    pub(super) async fn other_members(&self) -> Vec<String> {
        let members = Candidates::of(&self.node).await.into_members().into_iter();

        let current = self.current.borrow();
        let used = current.as_ref().map(|member| &member.name);
        members.filter(|it| Some(&it.name) != used).map(|it| it.address).collect()
    }

    /// The origin of the group that this agent has observed last.
    pub(super) fn last_origin(&self) -> Option<u64> {
        self.log.group().map(|group| group.origin)
    }

    /// Reads the last status of the current member and its age, if there is one.
    pub(super) fn read_status<T>(
        &self,
        read: impl FnOnce(&v1::StatusResponse, Duration) -> T,
    ) -> Option<T> {
        self.current.borrow().as_ref().map(|member| read(&member.status, member.checked.elapsed()))
    }
}

impl UpstreamMember {
    /// Whether the status is too old to show that the member still works.
    pub(crate) fn is_stale(&self) -> bool {
        self.checked.elapsed() > STATUS_AGE_MAX
    }

    fn is_same(&self, other: Option<&Self>) -> bool {
        other.is_some_and(|other| other.opened == self.opened)
    }
}

/// Converts the error of a call to a member for a client of this agent.
pub(crate) fn relay_error(error: Status) -> Status {
    if Failure::of(&error) != Failure::Disconnected {
        return error;
    }
    let reason = error.message();
    unknown(format!("the member that this observer uses closed the connection: {reason}"))
}

pub(crate) fn no_member() -> Status {
    unavailable(
        "this agent is an observer and cannot reach any member of the group; `roundelay doctor` says what to do",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::Code;

    #[test]
    fn lost_member_makes_outcome_unknown() {
        let outcome = |error| Failure::of(&relay_error(error));
        assert_eq!(
            outcome(Status::unavailable("connection reset")),
            Failure::Unknown(Code::Unknown)
        );
        assert_eq!(outcome(unavailable("no quorum")), Failure::RefusedForNow);
    }
}
