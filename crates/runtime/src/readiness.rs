//! Waits for the group, and explains why a node is not a member yet.

use crate::{node::Node, transport::FailedLink};
use roundelay_core::{View, detector::State};
use std::time::Duration;

/// The reason why a node is not a member of a group. See [`Node::wait_ready`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NotReady {
    /// The members with these names are not connected.
    #[error("waiting for {}; start them, or check their addresses", .0.join(", "))]
    WaitingFor(Vec<String>),
    /// No member at these addresses has admitted this node.
    #[error(
        "waiting to join through {}; check that a member listens there, and that a majority of its group is running",
        .0.join(", ")
    )]
    Joining(Vec<String>),
    /// A node answers, but the link fails, for example because that node has another key.
    #[error("cannot connect to {}: {}", .0.address, .0.reason)]
    Link(FailedLink),
    /// All members are connected, but have not agreed on a view with this node.
    #[error(
        "all members are connected, but have not agreed on a group; check that they list the same names in the same order"
    )]
    NotAgreed,
    /// The node [observes](Node::observes), because the group has no place for it.
    #[error("this node observes the group, and becomes a member when the group needs one")]
    Observing,
    /// The node is configured without a group.
    #[error("this node has no group; configure one with Builder::group")]
    NoGroup,
    /// The node has stopped, possibly with a [failure](Node::failure).
    #[error("the node has stopped")]
    Stopped,
}

impl Node {
    /// Waits until this node is a member of its group, and returns the view.
    ///
    /// # Errors
    ///
    /// After `timeout`, the error says what the node waits for. The node keeps trying, so the call can be repeated.
    pub async fn wait_ready(&self, timeout: Duration) -> Result<View, NotReady> {
        let mut stopped = self.shared().stopped.subscribe();
        tokio::select! {
            biased;
            view = self.wait_installed() => return Ok(view),
            _ = stopped.wait_for(|stopped| *stopped) => return Err(NotReady::Stopped),
            () = self.shared().sleep(timeout) => {}
        }

        let reason = self.why_not_ready().await;
        self.view().ok_or(reason)
    }

    async fn why_not_ready(&self) -> NotReady {
        let status = self.brief_status().await;
        let Some(bootstrap) = status.founding else { return NotReady::NoGroup };
        if self.observes() {
            return NotReady::Observing;
        }
        if let Some(link) = self.failed_links().into_iter().next() {
            return NotReady::Link(link);
        }

        // After a restart, the node also waits for the members that its data directory lists.
        let down = status.peers.iter().filter(|(_, state)| *state != State::Up).map(|(id, _)| id);
        let mut absent: Vec<_> =
            down.chain(&bootstrap.absent).map(|id| self.name_of(*id)).collect();
        absent.sort();
        absent.dedup();
        if !absent.is_empty() {
            return NotReady::WaitingFor(absent);
        }

        match &self.shared().joins {
            Some(addresses) => NotReady::Joining(addresses.clone()),
            None => NotReady::NotAgreed,
        }
    }
}
