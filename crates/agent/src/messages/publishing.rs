//! Publishes the messages of a call, unless they are repetitions, and makes local changes of values.

use super::{
    Messages,
    batch::Next,
    confirmations::Confirmation,
    publish_error,
    repetition::{Accepted, Answers, ExpiryCheck, advance, other_content, to_id, undecidable},
    rumor_log::{Entry, Retention},
    to_topic,
};
use bytes::Bytes;
use futures_util::{FutureExt as _, future::Either};
use roundelay::{
    InstanceId, MessageId, Topic,
    core::gossip::Stamp,
    values::{RetainError, Value},
};
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::{UNKNOWN, invalid, refused, v1, with_outcome};
use std::{
    collections::VecDeque,
    future::ready,
    ops::Range,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tonic::{Code, Status};

const NOT_CAUGHT_UP: &str = "the agent has not caught up with its group, so it cannot check the id of a value; try \
                             again, or omit the id";

/// The messages of one call.
pub(super) struct Publisher {
    messages: Arc<Messages>,
    retention: Retention,
    /// The id of the next message.
    id: Option<v1::MessageId>,
    expiry: ExpiryCheck,
    confirmation: Confirmation,
    /// The first copies that another agent is known to have, so that a repeated pipe does not ask for each line.
    kept: Option<(InstanceId, Range<u64>)>,
}

impl Publisher {
    /// Waits until the log has the earlier attempts, if there may be any.
    pub(super) async fn open(
        messages: &Arc<Messages>,
        id: Option<v1::MessageId>,
        retention: Retention,
        confirmation: Confirmation,
    ) -> Result<Self, Status> {
        if let Some(id) = id.as_ref().filter(|id| !id.is_new) {
            let log = messages.unless_closed(messages.rumors.open_caught_up()).await?;
            let has_caught_up = log.borrow().catch_up == v1::CatchUp::Complete;

            // The first attempt may be old, and a new version would undo all changes since then.
            if id.repetition.is_none() && retention != Retention::None && !has_caught_up {
                return Err(refused(Code::FailedPrecondition, NOT_CAUGHT_UP));
            }

            // A local subscriber may have had the first copy, which has ended with the agent. A value is on disk.
            let needs_others = id.repetition.is_some() && retention == Retention::None;
            if needs_others && !(has_caught_up && messages.has_rumors_of_others().await) {
                return Err(undecidable("no other agent can tell whether it has arrived"));
            }
        }

        let expiry = ExpiryCheck::new(id.as_ref());
        let messages = Arc::clone(messages);
        Ok(Self { messages, retention, id, expiry, confirmation, kept: None })
    }

    /// Opens the publisher of a stream, as its first batch says.
    pub(super) async fn for_stream(
        messages: &Arc<Messages>,
        first: &v1::PublishBatch,
    ) -> Result<Self, Status> {
        let confirmation = Confirmation::new(!first.waits_for_nobody, first.is_patient);
        Self::open(messages, first.id.clone(), Retention::None, confirmation).await
    }

    /// The id of the next message, if that is on this topic.
    pub(super) fn next_id(&self, topic: &Topic) -> Result<Option<MessageId>, Status> {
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

    pub(super) fn check_expiry(&mut self, id: Option<MessageId>) -> Result<(), Status> {
        self.expiry.check(|| id.is_some_and(|id| self.messages.rumors.has_forgotten(id)))
    }

    /// Whether the topic has the value that this message would give it.
    async fn is_current(&self, topic: &Topic, payload: &Bytes) -> bool {
        let value = self.messages.node.value(topic).await;
        let wanted = (self.retention == Retention::Retain).then_some(payload);
        value.as_ref().and_then(|value| value.payload.as_ref()) == wanted
    }

    /// Whether an interrupted attempt has set this value. Its rumor may have been lost with the agent.
    async fn has_retained(&self, topic: &Topic, payload: &Bytes) -> bool {
        let is_repeated = self.id.as_ref().is_some_and(|id| id.repetition.is_some());
        let node = &self.messages.node;
        let is_own =
            |it: Arc<Value>| it.origin == *node.name() && it.payload.as_ref() == Some(payload);

        is_repeated
            && self.retention == Retention::Retain
            && node.value(topic).await.is_some_and(is_own)
    }

    /// Whether this is a removal that finds no value, although no interrupted attempt can have removed one.
    async fn removes_nothing(&self, topic: &Topic) -> bool {
        self.retention == Retention::Remove
            && self.id.as_ref().is_none_or(|id| id.repetition.is_none())
            && self.messages.admit(Need::Retain).await.is_ok()
            && self.messages.node.value(topic).await.is_none()
    }

    fn earlier_sequence(
        &self,
        id: Option<MessageId>,
        payload: &Bytes,
    ) -> Result<Option<u64>, Status> {
        Ok(self.earlier(id, payload)?.map(|(sequence, _)| sequence))
    }

    /// Returns the sequence number and the stamp of the first message with this id, if the log has one.
    pub(super) fn earlier(
        &self,
        id: Option<MessageId>,
        payload: &Bytes,
    ) -> Result<Option<(u64, Stamp)>, Status> {
        let is_new = self.id.as_ref().is_none_or(|id| id.is_new);
        let examine = |first: Entry<'_>| {
            let is_same = first.payload() == payload && first.retention() == self.retention;
            is_same.then(|| (first.sequence(), first.stamp())).ok_or_else(other_content)
        };

        id.filter(|_| !is_new).and_then(|id| self.messages.rumors.find(id, examine)).transpose()
    }
}

impl Messages {
    /// Publishes one message that is no value, and waits for its audience, or else for one other agent.
    ///
    /// Before each such wait, it calls `on_stored`, because it no longer has the payload of the request.
    pub(crate) async fn publish_plain(
        self: &Arc<Self>,
        request: v1::PublishRequest,
        on_stored: impl Fn(),
    ) -> Result<v1::PublishResponse, Status> {
        self.publish_one(request, Retention::None, None, on_stored).await
    }

    /// The same for any message. The node refuses a change from the deadline on (K12).
    pub(super) async fn publish_one(
        self: &Arc<Self>,
        request: v1::PublishRequest,
        retention: Retention,
        deadline: Option<Duration>,
        on_stored: impl Fn(),
    ) -> Result<v1::PublishResponse, Status> {
        let v1::PublishRequest { topic, payload, audience, id, is_patient } = request;
        let topic = to_topic(&topic)?;
        self.admit(Need::Publish).await?;

        let is_value = retention != Retention::None;
        let confirmation = Confirmation::new(!is_value && audience.is_none(), is_patient);
        let mut publisher = Publisher::open(self, id, retention, confirmation).await?;

        let id = publisher.next_id(&topic)?;
        let mut earlier = publisher.earlier_sequence(id, &payload)?;
        if earlier.is_none() && publisher.has_retained(&topic, &payload).await {
            earlier = Some(0);
        }
        if earlier.is_none() {
            publisher.check_expiry(id)?;
        }

        // Only an own message can be tracked, so an audience needs a second copy, which readers skip. But a value that
        // was replaced must not come back.
        let is_replaced =
            is_value && earlier.is_some() && !publisher.is_current(&topic, &payload).await;
        let audience = audience.filter(|_| !is_replaced);
        let is_tracked = audience.is_some_and(|it| it.nodes != 1);
        let keeps_value = !is_value && self.rumors.has_value(&topic);
        let had_no_value = earlier.is_none() && publisher.removes_nothing(&topic).await;

        let sequence = match earlier.filter(|_| !is_tracked) {
            Some(sequence) if is_value => {
                self.node.save_values().await.map_err(retain_error)?;
                sequence
            }
            Some(sequence) => {
                drop(payload);
                on_stored();
                publisher.confirm_first_copy(id).await?;
                sequence
            }
            None if is_value => self.change_value(topic, payload, id, retention, deadline).await?,
            None => {
                let confirmed = publisher.enqueue_new(topic, vec![payload], id).await?;
                on_stored();
                confirmed.await.remove(0)?
            }
        };

        on_stored();
        let reach = match audience {
            Some(audience) if is_value && is_tracked => {
                Some(self.wait_delivered(sequence, audience).await?)
            }
            Some(audience) => Some(self.confirm_for_audience(sequence, audience).await?),
            None => None,
        };
        let is_repetition = earlier.is_some();
        Ok(v1::PublishResponse {
            sequence,
            reach,
            is_repetition,
            keeps_value,
            had_no_value,
            version: Bytes::new(),
        })
    }

    /// Whether this agent has a neighbour, and the log has what another agent has kept from before the start of this one.
    async fn has_rumors_of_others(&self) -> bool {
        let has_earlier = self.group.read(|readiness, _| readiness.has_earlier_rumors());
        // The node may have got them only just now.
        drop(self.rumors.open().await);

        let gossip = self.node.brief_status().await.gossip;
        has_earlier && gossip.is_some_and(|it| !it.neighbors.is_empty())
    }

    async fn change_value(
        &self,
        topic: Topic,
        payload: Bytes,
        id: Option<MessageId>,
        retention: Retention,
        deadline: Option<Duration>,
    ) -> Result<u64, Status> {
        self.admit(Need::Retain).await?;

        let is_pattern = retention == Retention::Remove && topic.as_str().contains('*');
        if is_pattern && self.node.value(&topic).await.is_none() {
            return Err(pattern_error(&topic));
        }

        // Without the copy, the value would keep the whole buffer of its call.
        let content = (retention != Retention::Remove).then(|| Bytes::copy_from_slice(&payload));
        let changed = self.publisher(topic, id).change(content, deadline).await;

        let sequence = changed.map_err(retain_error)?;
        self.published.fetch_add(1, Ordering::Relaxed);
        Ok(sequence)
    }
}

pub(super) fn pattern_error(topic: &Topic) -> Status {
    invalid(format!("{topic} has no value; a removal takes one topic, not a pattern"))
}

pub(super) fn retain_error(error: RetainError) -> Status {
    match error {
        RetainError::Publish(error) => publish_error(error),
        RetainError::TooLarge => invalid(error),
        RetainError::TooMany | RetainError::Full => refused(Code::ResourceExhausted, error),
        RetainError::NoValues => refused(Code::FailedPrecondition, error),
        RetainError::Expired => refused(Code::Aborted, error),
        _ => with_outcome(Code::DataLoss, error, UNKNOWN),
    }
}
