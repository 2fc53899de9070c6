//! Publishes the messages of a call, unless they are repetitions.

use super::{
    Messages,
    batch::Next,
    confirmations::Confirmation,
    publish_error,
    repetition::{Accepted, Answers, ExpiryCheck, advance, to_id, undecidable},
    rumor_log::{Entry, Retention},
    to_topic,
};
use bytes::Bytes;
use futures_util::{FutureExt as _, future::Either};
use roundelay::{InstanceId, MessageId, Topic};
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::v1;
use std::{collections::VecDeque, future::ready, ops::Range, sync::Arc};
use tonic::Status;

/// The messages of one call.
pub(super) struct Publisher {
    messages: Arc<Messages>,
    /// The id of the next message.
    id: Option<v1::MessageId>,
    expiry: ExpiryCheck,
    confirmation: Confirmation,
    /// The first copies that another agent is known to have, so that a repeated pipe does not ask for each line.
    kept: Option<(InstanceId, Range<u64>)>,
}

impl Publisher {
    /// Waits until the log has the earlier attempts, if there may be any.
    async fn open(
        messages: &Arc<Messages>,
        id: Option<v1::MessageId>,
        confirmation: Confirmation,
    ) -> Result<Self, Status> {
        if let Some(id) = id.as_ref().filter(|id| !id.is_new) {
            let log = messages.unless_closed(messages.rumors.open_caught_up()).await?;
            let has_caught_up = log.borrow().catch_up == v1::CatchUp::Complete;

            // A local subscriber may have had the first copy, which has ended with the agent.
            if id.repetition.is_some() && !(has_caught_up && messages.has_rumors_of_others().await)
            {
                return Err(undecidable("no other agent can tell whether it has arrived"));
            }
        }

        let expiry = ExpiryCheck::new(id.as_ref());
        let messages = Arc::clone(messages);
        Ok(Self { messages, id, expiry, confirmation, kept: None })
    }

    /// Opens the publisher of a stream, as its first batch says.
    pub(super) async fn for_stream(
        messages: &Arc<Messages>,
        first: &v1::PublishBatch,
    ) -> Result<Self, Status> {
        let confirmation = Confirmation::new(!first.waits_for_nobody, first.is_patient);
        Self::open(messages, first.id.clone(), confirmation).await
    }

    /// The id of the next message, if that is on this topic.
    fn next_id(&self, topic: &Topic) -> Result<Option<MessageId>, Status> {
        self.id.as_ref().map(|id| to_id(id, topic.as_str())).transpose()
    }

    /// Hands the first messages to the node, unless they are repetitions. Returns a future that waits for their answers.
    pub(super) async fn enqueue(
        &mut self,
        topic: &Topic,
        unsent: &mut VecDeque<Bytes>,
    ) -> Result<impl Future<Output = Answers> + use<>, Status> {
        let id = self.next_id(topic)?;
        let next = Next::of(unsent, id, |id, payload| self.earlier_sequence(id, payload))?;
        let payloads = unsent.drain(..next.len()).collect();
        advance(&mut self.id, next.len() as u64);

        let results = if let Next::Repeated(sequence) = next {
            self.confirm_first_copy(id).await?;
            Either::Left(ready(vec![Ok(sequence)]))
        } else {
            self.check_expiry(id)?;
            Either::Right(self.enqueue_new(topic.clone(), payloads, id).await?)
        };

        let is_repetition = matches!(next, Next::Repeated(_));
        let keeps_value = self.messages.rumors.has_value(topic);
        let answer = move |result: Result<u64, Status>| {
            result.map(|number| Accepted { number, is_repetition, keeps_value })
        };
        Ok(results.map(move |results| results.into_iter().map(answer).collect()))
    }

    /// Hands messages to the node. The returned future waits for their sequence numbers, and for their receipt.
    async fn enqueue_new(
        &self,
        topic: Topic,
        payloads: Vec<Bytes>,
        id: Option<MessageId>,
    ) -> Result<impl Future<Output = Vec<Result<u64, Status>>> + use<>, Status> {
        let confirmation = self.confirmation;
        let messages = Arc::clone(&self.messages);

        let queued =
            messages.enqueue_rumors(topic, payloads, id, confirmation != Confirmation::None);
        let published = messages.wait_for_room(confirmation, queued).await?;

        Ok(async move {
            match messages.confirm_new(confirmation, published).await {
                Ok(results) => results.into_iter().map(|it| it.map_err(publish_error)).collect(),
                Err(error) => vec![Err(error)],
            }
        })
    }

    /// Waits until another agent has the first message with this id. Its own call may have failed for that very reason.
    async fn confirm_first_copy(&mut self, id: Option<MessageId>) -> Result<(), Status> {
        let id = id.filter(|_| self.confirmation != Confirmation::None);
        let place_of = |first: Entry<'_>| (first.instance(), first.sequences());
        let place = id.and_then(|id| self.messages.rumors.find(id, place_of));
        let Some((origin, sequences)) = place else { return Ok(()) };

        let is_kept = self.kept.as_ref().is_some_and(|(known, kept)| {
            *known == origin && kept.start <= sequences.start && sequences.end <= kept.end
        });
        if !is_kept {
            let first = sequences.start;
            let end = self.messages.confirm_stored(self.confirmation, origin, sequences).await?;
            self.kept = Some((origin, first..end));
        }
        Ok(())
    }

    fn check_expiry(&mut self, id: Option<MessageId>) -> Result<(), Status> {
        self.expiry.check(|| id.is_some_and(|id| self.messages.rumors.has_forgotten(id)))
    }

    /// Returns the sequence number of the first message with this id, if the log has one.
    fn earlier_sequence(
        &self,
        id: Option<MessageId>,
        payload: &Bytes,
    ) -> Result<Option<u64>, Status> {
        let Some(id) = id.filter(|_| self.id.as_ref().is_some_and(|id| !id.is_new)) else {
            return Ok(None);
        };

        let earlier = self.messages.earlier_rumor(id, payload, Retention::None)?;
        Ok(earlier.map(|(sequence, _)| sequence))
    }
}

impl Messages {
    /// Publishes one message, and waits for its audience, or else for one other agent.
    ///
    /// Before each such wait, it calls `on_stored`, because it no longer has the payload of the request.
    pub(crate) async fn publish_one(
        self: &Arc<Self>,
        request: v1::PublishRequest,
        on_stored: impl Fn(),
    ) -> Result<v1::PublishResponse, Status> {
        let v1::PublishRequest { topic, payload, audience, id, is_patient } = request;
        let topic = to_topic(&topic)?;
        self.admit(Need::Publish).await?;

        let confirmation = Confirmation::new(audience.is_none(), is_patient);
        let mut publisher = Publisher::open(self, id, confirmation).await?;

        let id = publisher.next_id(&topic)?;
        let earlier = publisher.earlier_sequence(id, &payload)?;
        if earlier.is_none() {
            publisher.check_expiry(id)?;
        }

        // Only an own message can be tracked, so an audience needs a second copy, which readers skip.
        let is_tracked = audience.is_some_and(|it| it.nodes != 1);
        let keeps_value = self.rumors.has_value(&topic);

        let sequence = if let Some(sequence) = earlier.filter(|_| !is_tracked) {
            drop(payload);
            on_stored();
            publisher.confirm_first_copy(id).await?;
            sequence
        } else {
            let confirmed = publisher.enqueue_new(topic, vec![payload], id).await?;
            on_stored();
            confirmed.await.remove(0)?
        };

        let reach = match audience {
            Some(audience) => Some(self.confirm_for_audience(sequence, audience).await?),
            None => None,
        };
        let is_repetition = earlier.is_some();
        Ok(v1::PublishResponse { sequence, reach, is_repetition, keeps_value, ..<_>::default() })
    }

    /// Whether this agent has a neighbour, and the log has what another agent has kept from before the start of this one.
    async fn has_rumors_of_others(&self) -> bool {
        let has_earlier = self.group.read(|readiness, _| readiness.has_earlier_rumors());
        // The node may have got them only just now.
        drop(self.rumors.open().await);

        let gossip = self.node.brief_status().await.gossip;
        has_earlier && gossip.is_some_and(|it| !it.neighbors.is_empty())
    }
}
