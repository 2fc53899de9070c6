//! Whether the agent works, and whether its group does: for probes, the service manager and `roundelay status`.

use super::{drain::Drain, group::GroupState, observer::Upstream};
use crate::shutdown::Shutdown;
use futures_util::FutureExt as _;
use roundelay::{Node, core::node};
use std::{sync::Arc, time::Duration};
use tokio::time::timeout;

/// How long the node may take to respond.
const LIVELY: Duration = Duration::from_secs(2);

/// Checks the health of the agent.
#[derive(Debug)]
pub(super) struct Health {
    pub(super) node: Node,
    pub(super) group: Arc<GroupState>,
    pub(super) upstream: Option<Arc<Upstream>>,
    pub(super) drain: Arc<Drain>,
    pub(super) shutdown: Shutdown,
}

impl Health {
    /// The number of the view, and whether a majority of it is reachable. An observer reports those of its member.
    pub(super) fn view(&self, status: &node::Status) -> (u64, bool) {
        if let Some(upstream) = &self.upstream {
            return upstream.current().map_or((0, false), |it| (it.status.view, it.status.quorum));
        }
        let quorum = status.change.as_ref().is_some_and(|change| change.quorum);
        self.node.view().map_or((0, false), |view| (view.number, quorum))
    }

    /// Checks that the process does its work, or says why not.
    pub(super) async fn is_alive(&self) -> Result<(), &'static str> {
        // A node that has stopped answers at once, and knows nothing any more.
        match timeout(LIVELY, self.node.status()).await {
            Ok(status) if status.gossip.is_some() || status.order.is_some() => Ok(()),
            Ok(_) => Err("the node has stopped"),
            Err(_) => Err("the node does not respond"),
        }
    }

    /// Checks that locks and messages make progress here, or says why not.
    pub(super) async fn is_ready(&self) -> Result<(), String> {
        if self.shutdown.requested().now_or_never().is_some() {
            return Err("leaving the group".into());
        }
        if self.drain.is_on() {
            return Err("draining: leaving the group when the running commands have ended".into());
        }
        let Ok(status) = timeout(LIVELY, self.node.status()).await else {
            return Err("the node does not respond".into());
        };
        if self.upstream.is_some() {
            let (view, _) = self.view(&status);
            return if view > 0 {
                Ok(())
            } else {
                Err("cannot reach any member of the group".into())
            };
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
        match self.group.locked_out().next() {
            Some(link) => Err(format!(
                "alone in a group, because it cannot join {}: {}",
                link.address, link.reason
            )),
            None => Ok(()),
        }
    }
}
