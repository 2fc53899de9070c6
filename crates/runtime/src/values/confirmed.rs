//! The calls with which the agent reads current values, and lets the members confirm changes (K14).

use super::{RetainError, Value};
use crate::{
    error::PublishError,
    gossip::Publisher,
    node::Node,
    request::{Publication, Request},
};
use roundelay_core::{
    gossip::Topic,
    values::{Change, Command, Outcome, Table},
};
use std::sync::Arc;
use tokio::sync::oneshot;

/// Withdraws a change whose caller has given up. It would otherwise wait for a majority without a limit.
struct Submitted<'a> {
    node: &'a Node,
    ticket: Option<u64>,
}

impl Drop for Submitted<'_> {
    fn drop(&mut self) {
        if let Some(ticket) = self.ticket {
            self.node.requests().send_now(Request::WithdrawChange { ticket });
        }
    }
}

impl Node {
    /// Lets the members confirm a change. It waits for as long as this node is no member, or keeps no values.
    #[doc(hidden)]
    pub async fn confirm_change(&self, change: Change) -> Outcome {
        let ticket = self.shared().ticket();
        let (reply, answer) = oneshot::channel();
        let mut submitted = Submitted { node: self, ticket: Some(ticket) };
        self.requests().send_now(Request::ChangeValue { ticket, change, reply });

        let outcome = answer.await.unwrap_or(Outcome::Unknown);
        submitted.ticket = None;
        outcome
    }

    /// Reads the table once it has all changes that were confirmed before this call. It waits like
    /// [`Node::confirm_change`]. Returns `None` if the node has stopped.
    #[doc(hidden)]
    pub async fn read_current<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Table) -> T + Send + 'static,
    ) -> Option<T> {
        let ticket = self.shared().ticket();
        let mut current = self.shared().current.subscribe();
        self.requests().send_now(Request::Values(Command::Read(ticket)));

        current.wait_for(|current| *current >= ticket).await.map(drop).ok()?;
        self.inspect(|core| Some(read(core.values()?.table()))).await
    }

    /// Returns the value or the removal that this node has for a topic.
    #[doc(hidden)]
    pub async fn last_change(&self, topic: &Topic) -> Option<Arc<Value>> {
        let topic = topic.clone();
        self.inspect(move |core| core.values()?.table().get(&topic).cloned()).await
    }
}

impl Publisher<'_> {
    /// Publishes the rumor of a change that the members have confirmed, and returns its number.
    #[doc(hidden)]
    pub async fn announce(&self, value: Arc<Value>) -> Result<u64, RetainError> {
        let (reply, answer) = oneshot::channel();
        self.push(Publication::Confirmed { value, reply }).await?;
        answer.await.map_err(|_| PublishError::Stopped)?
    }
}
