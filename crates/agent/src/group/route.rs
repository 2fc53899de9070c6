//! Decides where a call goes: to the node of this agent, or to a member while the node observes.
//!
//! The role can change at any moment, so each attempt of a call reads it again. All connections to members come
//! from here, and their group is checked.

mod any;
mod dialing;
mod policy;

pub(crate) use any::{Callee, Timed};
pub(crate) use dialing::Dialed;
pub(crate) use policy::Policy;

use super::observer::{ANSWER_TIMEOUT, Upstream, UpstreamMember, no_member, relay_error};
use roundelay::Node;
use roundelay_client::{
    api::{Failure, Reply, unavailable, unknown},
    connection::Client,
};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::{Response, Status};

/// The pause before a member gets a request again.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(200);
/// How long a call may wait for the group. That is enough to remove a silent member, or to begin a new group.
pub(crate) const GROUP_TIMEOUT: Duration = Duration::from_secs(15);

const SILENT: &str = "the member that this observer uses does not respond";

/// The way from this agent to its group.
pub(crate) struct Route {
    node: Node,
    upstream: Upstream,
    /// See [`crate::Options::relays`].
    relays: BTreeMap<String, String>,
}

/// The next hop of a call.
pub(crate) enum Hop {
    Own,
    Member(Box<UpstreamMember>),
}

impl Route {
    pub(crate) fn new(node: Node, upstream: Upstream, relays: BTreeMap<String, String>) -> Self {
        Self { node, upstream, relays }
    }

    /// The connection to a member, while this agent observes.
    pub(crate) fn upstream_if_observing(&self) -> Option<&Upstream> {
        self.node.observes().then_some(&self.upstream)
    }

    /// The connection to a member in any role. It has no member unless this agent observes.
    pub(crate) fn upstream(&self) -> &Upstream {
        &self.upstream
    }

    /// Waits until a call can go somewhere.
    pub(crate) async fn next_hop(&self) -> Hop {
        tokio::select! {
            biased;
            () = self.node.wait_role(false) => Hop::Own,
            member = self.upstream.connected() => Hop::Member(Box::new(member)),
        }
    }

    /// Whether the own node has refused a call that a member should get now.
    pub(crate) fn has_moved(&self, error: &Status) -> bool {
        self.node.observes() && Failure::of(error) == Failure::RefusedForNow
    }

    /// Makes a call with one answer: `own` in this agent, or `relayed` at a member.
    pub(crate) async fn call<R: Clone, T, Own, Relayed>(
        &self,
        policy: Policy,
        request: R,
        own: impl Fn(R) -> Own,
        relayed: impl Fn(Client, R) -> Relayed,
    ) -> Reply<T>
    where
        Own: Future<Output = Result<T, Status>>,
        Relayed: Future<Output = Reply<T>>,
    {
        let deadline = policy.deadline();
        loop {
            let own = || own(request.clone());
            let relayed = |member: &UpstreamMember| relayed(member.calls.clone(), request.clone());

            if let Some(answer) = self.attempt(policy, deadline, own, relayed).await {
                return answer.map(Response::new);
            }
        }
    }

    /// Makes one attempt at such a call. Returns None if it has had no effect, and should be repeated at the next hop.
    pub(crate) async fn attempt<T, Own, Relayed>(
        &self,
        policy: Policy,
        deadline: Instant,
        own: impl FnOnce() -> Own,
        relayed: impl FnOnce(&UpstreamMember) -> Relayed,
    ) -> Option<Result<T, Status>>
    where
        Own: Future<Output = Result<T, Status>>,
        Relayed: Future<Output = Reply<T>>,
    {
        let patience = ANSWER_TIMEOUT.min(deadline.saturating_duration_since(Instant::now()));

        match timeout(patience, self.next_hop()).await {
            Err(_) => Some(Err(no_member())),
            Ok(Hop::Own) => match own().await {
                Err(error) if self.has_moved(&error) => None,
                answer => Some(answer),
            },
            Ok(Hop::Member(member)) => {
                let reply = Box::pin(self.relay(policy, &member, relayed(&member), deadline)).await;
                reply.map(|reply| reply.map(Response::into_inner))
            }
        }
    }

    /// Waits for the answer of a member. Returns None if the call should be repeated elsewhere.
    async fn relay<T>(
        &self,
        policy: Policy,
        member: &UpstreamMember,
        call: impl Future<Output = Reply<T>>,
        deadline: Instant,
    ) -> Option<Reply<T>> {
        let is_read = matches!(policy, Policy::Read | Policy::SlowRead);
        let given_up = async {
            // A suspended member does not answer, although its connection stays open.
            sleep(RETRY_DELAY).await;
            self.upstream.check().await;
            self.upstream.replaced(member).await;
        };
        let error = tokio::select! {
            biased;
            reply = call => match reply {
                Ok(answer) => return Some(Ok(answer)),
                Err(error) => error,
            },
            () = sleep_until(deadline) => {
                return Some(Err(if is_read { unavailable(SILENT) } else { unknown(SILENT) }));
            }
            () = given_up, if is_read || policy == Policy::CheckedWrite => {
                return (!is_read).then(|| Err(unknown(SILENT)));
            }
        };

        if policy.repeats(Failure::of(&error)) {
            self.upstream.check().await;
            if !self.upstream.uses(member) && Instant::now() < deadline {
                return None;
            }
        }
        Some(Err(relay_error(error)))
    }
}
