//! The request for a change, and the earlier call with its id.

use super::{Values, retain_error};
use crate::messages::{
    repetition::{ExpiryCheck, to_id},
    rumor_log::Retention,
    to_topic,
};
use bytes::Bytes;
use roundelay::{
    MessageId, Topic,
    core::gossip::Stamp,
    values::{RetainError, VALUE_BYTES_MAX},
};
use roundelay_client::api::{invalid, refused, v1};
use tonic::{Code, Status};

const NOT_CAUGHT_UP: &str = "the agent has not caught up with its group, so it cannot check the id of a value; try \
                             again, or omit the id";

pub(super) struct Request {
    pub(super) topic: Topic,
    /// None for a removal.
    pub(super) content: Option<Bytes>,
    pub(super) audience: Option<v1::Audience>,
    pub(super) id: Option<MessageId>,
    /// The id as the client has stated it, with what it knows of earlier attempts.
    stated: Option<v1::MessageId>,
}

impl Request {
    pub(super) fn parse(
        message: Option<v1::PublishRequest>,
        is_removal: bool,
    ) -> Result<Self, Status> {
        let v1::PublishRequest { topic, payload, audience, id: stated, .. } =
            message.ok_or_else(|| invalid("the request has no message"))?;
        if is_removal && !payload.is_empty() {
            return Err(invalid("a removal cannot have a payload"));
        }
        if payload.len() > VALUE_BYTES_MAX {
            return Err(retain_error(RetainError::TooLarge));
        }

        let topic = to_topic(&topic)?;
        let id = stated.as_ref().map(|id| to_id(id, topic.as_str())).transpose()?;
        // Without the copy, the value would keep the whole buffer of its call.
        let content = (!is_removal).then(|| Bytes::copy_from_slice(&payload));
        Ok(Self { topic, content, audience, id, stated })
    }

    /// Whether the client has lost the answer to an earlier attempt.
    pub(super) fn is_in_doubt(&self) -> bool {
        self.stated.as_ref().is_some_and(|id| id.repetition.is_some())
    }

    /// Whether this is a removal whose user may have meant a pattern.
    pub(super) fn may_be_pattern(&self) -> bool {
        self.content.is_none() && self.topic.as_str().contains('*')
    }
}

impl Values {
    /// Returns the sequence number and the stamp of the rumor of an earlier change with the id of this request.
    pub(super) async fn earlier(&self, request: &Request) -> Result<Option<(u64, Stamp)>, Status> {
        let stated = request.stated.as_ref().filter(|id| !id.is_new);
        let Some(id) = stated.and(request.id) else { return Ok(None) };

        let rumors = &self.messages.rumors;
        let log = self.messages.unless_closed(rumors.open_caught_up()).await?;
        let has_caught_up = log.borrow().catch_up == v1::CatchUp::Complete;

        // The first attempt may be old, and a new version would undo all changes since then.
        if !has_caught_up && !request.is_in_doubt() {
            return Err(refused(Code::FailedPrecondition, NOT_CAUGHT_UP));
        }

        let earlier = match &request.content {
            Some(content) => self.messages.earlier_rumor(id, content, Retention::Retain)?,
            None => self.messages.earlier_rumor(id, &[], Retention::Remove)?,
        };
        if earlier.is_none() {
            ExpiryCheck::new(stated).check(|| rumors.has_forgotten(id))?;
        }
        Ok(earlier)
    }
}
