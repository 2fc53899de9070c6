//! Liveness and readiness checks for probes, the service manager and `roundelay status`.

use super::{drain::Drain, group::GroupState, observer::Upstream};
use crate::shutdown::Shutdown;
use roundelay::{Node, core::node};
use std::{sync::Arc, time::Duration};
use tokio::time::timeout;

/// How long the node may take to respond.
const NODE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Health {
    pub(super) node: Node,
    pub(super) group: Arc<GroupState>,
    pub(super) upstream: Option<Arc<Upstream>>,
    pub(super) drain: Arc<Drain>,
    pub(super) shutdown: Shutdown,
}

impl Health {
    /// The view number, and whether there is a quorum. An observer reports those of its member.
    pub(super) fn view(&self, status: &node::Status) -> (u64, bool) {
        if let Some(upstream) = &self.upstream {
            return upstream.current().map_or((0, false), |it| (it.status.view, it.status.quorum));
        }
        let quorum = status.change.as_ref().is_some_and(|change| change.quorum);
        self.node.view().map_or((0, false), |view| (view.number, quorum))
    }

    /// Checks that the node runs and responds.
    pub(super) async fn is_alive(&self) -> Result<(), &'static str> {
        // A stopped node answers at once, with an empty status.
        match timeout(NODE_TIMEOUT, self.node.status()).await {
            Ok(status) if status.gossip.is_some() || status.order.is_some() => Ok(()),
            Ok(_) => Err("the node has stopped"),
            Err(_) => Err("the node does not respond"),
        }
    }

    /// Checks that locks and messages can make progress through this agent.
    pub(super) async fn is_ready(&self) -> Result<(), String> {
        if self.shutdown.is_requested() {
            return Err("leaving the group".into());
        }
        if self.drain.is_active() {
            return Err("draining: leaving the group when the running commands have ended".into());
        }
        let Ok(status) = timeout(NODE_TIMEOUT, self.node.status()).await else {
            return Err("the node does not respond".into());
        };
        if self.upstream.is_some() {
            let is_connected = self.view(&status).0 > 0;
            return is_connected.then_some(()).ok_or("cannot reach any member of the group".into());
        }
        if self.node.view().is_none() {
            let absent = status.founding.map(|bootstrap| bootstrap.absent).unwrap_or_default();
            let names: Vec<String> = absent.iter().map(|id| self.node.name_of(*id)).collect();
            return Err(if names.is_empty() {
                "not in a group".into()
            } else {
                format!("the group starts when these members are running: {}", names.join(", "))
            });
        }
        if !status.change.is_some_and(|change| change.quorum) {
            return Err("cannot reach a majority of the group".into());
        }
        // An agent that is alone has a majority. But if members refuse it, its group is elsewhere.
        let Some(link) = self.group.refusing_members().next() else { return Ok(()) };
        Err(format!("alone in a group, because it cannot join {}: {}", link.address, link.reason))
    }
}
