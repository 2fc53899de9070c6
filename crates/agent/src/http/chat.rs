//! Sends the messages of chat pages.
//!
//! A delivery outlasts its request. A page that is reloaded asks again with the same id, and gets the result of the running
//! delivery. A second delivery would put another copy into the queue of the node.

use crate::{
    chat::{Draft, Gateway, Mark, Undelivered},
    messages::Messages,
    status::StatusSource,
};
use futures_util::{
    FutureExt as _, Stream,
    future::{BoxFuture, Shared},
    stream,
};
use roundelay::{Delivery, core::id::hash64};
use roundelay_client::api::v1::{self, delivery::Kind};
use roundelay_program::Shutdown;
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, PoisonError},
};
use tonic::Status;

/// The most deliveries that run, or whose results are kept. A browser has only one at a time.
const DELIVERIES_MAX: usize = 256;

const OTHER_TEXT: &str = "an earlier message has this id, but another text; use a new id";
const TOO_MANY: &str = "too many messages are waiting for delivery; try again in a moment";

/// The position of a message. None if the agent stops first.
type Outcome = Shared<BoxFuture<'static, Option<Result<u64, Undelivered>>>>;

/// The messages that pages have sent through this agent.
pub(crate) struct Outbox {
    agent: OwnAgent,
    left: Shutdown,
    deliveries: Mutex<VecDeque<Started>>,
}

struct Started {
    id: String,
    text_hash: u64,
    outcome: Outcome,
}

#[derive(Clone)]
struct OwnAgent {
    status: Arc<StatusSource>,
    messages: Arc<Messages>,
}

impl Outbox {
    pub(crate) fn new(status: Arc<StatusSource>, messages: Arc<Messages>, left: Shutdown) -> Self {
        Self { agent: OwnAgent { status, messages }, left, deliveries: Mutex::default() }
    }

    /// Waits for a group, and returns the end of its conversation.
    pub(super) async fn mark(&self) -> anyhow::Result<Mark> {
        Mark::now(&mut self.agent.clone()).await
    }

    /// Waits for the position of a message. Returns None if the agent stops first.
    pub(super) async fn deliver(&self, draft: Draft) -> Option<Result<u64, Undelivered>> {
        let may_have_arrived = draft.since.is_some();

        match self.find_or_start(draft) {
            Ok(outcome) => outcome.await,
            Err(reason) => Some(Err(Undelivered { reason: reason.into(), may_have_arrived })),
        }
    }

    fn find_or_start(&self, draft: Draft) -> Result<Outcome, &'static str> {
        let mut deliveries = self.deliveries.lock().unwrap_or_else(PoisonError::into_inner);
        let text_hash = hash64(&draft.text);
        if let Some(known) = deliveries.iter().find(|it| it.id == draft.id) {
            return (known.text_hash == text_hash).then(|| known.outcome.clone()).ok_or(OTHER_TEXT);
        }

        if deliveries.len() == DELIVERIES_MAX {
            let finished = deliveries.iter().position(|it| it.outcome.peek().is_some());
            deliveries.remove(finished.ok_or(TOO_MANY)?);
        }

        let id = draft.id.clone();
        let outcome = self.start(draft);
        deliveries.push_back(Started { id, text_hash, outcome: outcome.clone() });
        Ok(outcome)
    }

    fn start(&self, draft: Draft) -> Outcome {
        let mut agent = self.agent.clone();
        let left = self.left.clone();
        let delivery = async move {
            tokio::select! {
                biased;
                delivered = Box::pin(draft.deliver(&mut agent)) => Some(delivered),
                () = left.requested() => None,
            }
        };

        let outcome = delivery.boxed().shared();
        tokio::spawn(outcome.clone());
        outcome
    }
}

impl Gateway for OwnAgent {
    async fn status(&mut self) -> anyhow::Result<v1::StatusResponse> {
        Ok(self.status.known_here().await)
    }

    async fn send(&mut self, request: v1::SendRequest) -> Result<u64, Status> {
        Ok(self.messages.send(request).await?.number)
    }

    async fn read(
        &mut self,
        from: u64,
    ) -> Result<impl Stream<Item = Result<Kind, Status>>, Status> {
        let start = (Arc::clone(&self.status), self.status.log.cursor(from));

        Ok(stream::unfold(start, |(source, cursor)| async move {
            let name = |delivery: &Delivery| source.node.name_of(delivery.sender);
            let (entry, next) = source.log.read(cursor, name).await?;
            Some((Ok(entry), (source, next)))
        }))
    }
}
