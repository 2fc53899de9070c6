//! Keeps a message that its sender repeats from taking effect twice.
//!
//! An agent looks for the id before it sends the message. Two attempts may still be under way at once, so the logs also
//! hide the second copy from readers.

use super::{
    Messages,
    rumor_log::{Entry, Retention},
    send_error,
};
use bytes::Bytes;
use roundelay::{
    MessageId, SendError,
    core::{gossip::Stamp, id::hash64},
};
use roundelay_client::api::{UNKNOWN, invalid, refused, series_name, v1, with_outcome};
use tonic::{Code, Status};

/// The answer for one message.
#[derive(Clone, Copy)]
pub(crate) struct Accepted {
    /// Its position or sequence number.
    pub(crate) number: u64,
    pub(crate) is_repetition: bool,
    /// Whether its topic has a value, which it leaves unchanged.
    pub(crate) keeps_value: bool,
}

/// The answers for consecutive messages. The first error ends their call.
pub(super) type Answers = Vec<Result<Accepted, Status>>;

impl Accepted {
    pub(super) fn new(number: u64, is_repetition: bool) -> Self {
        Self { number, is_repetition, keeps_value: false }
    }
}

/// Keeps a pipe that runs again from repeating the lines whose ids have expired.
pub(crate) struct ExpiryCheck {
    is_due: bool,
}

impl ExpiryCheck {
    pub(crate) fn new(id: Option<&v1::MessageId>) -> Self {
        Self {
            is_due: id.is_some_and(|id| id.is_sequential && !id.is_new && id.repetition.is_none()),
        }
    }

    /// Checks a message whose id is unknown. If the first such message is new, all later ones are.
    pub(crate) fn check(&mut self, is_forgotten: impl FnOnce() -> bool) -> Result<(), Status> {
        if std::mem::take(&mut self.is_due) && is_forgotten() {
            return Err(undecidable(
                "an earlier run with this id has sent later lines, and the id no longer protects this one; send only the missing lines, with a new id",
            ));
        }
        Ok(())
    }
}

/// Converts the id of a call. The same series on another `topic` is another one.
pub(crate) fn to_id(id: &v1::MessageId, topic: &str) -> Result<MessageId, Status> {
    let name = series_name(&id.series).map_err(invalid)?;
    Ok(MessageId::new(&format!("{topic}\n{name}"), id.number))
}

/// Moves an id past messages that have their answers.
pub(super) fn advance(id: &mut Option<v1::MessageId>, answered: u64) {
    let Some(id) = id else { return };
    id.number = id.number.wrapping_add(answered);

    let rest = |it: v1::Repetition| v1::Repetition { count: it.count - answered, ..it };
    id.repetition = id.repetition.filter(|it| it.count > answered).map(rest);
}

pub(super) fn other_content() -> Status {
    refused(
        Code::AlreadyExists,
        "an earlier message has this id, but another content; use a new id",
    )
}

pub(crate) fn undecidable(reason: &str) -> Status {
    let text = format!("the message is not repeated, because {reason}");
    with_outcome(Code::OutOfRange, text, UNKNOWN)
}

impl Messages {
    /// Waits until the log has every earlier attempt that is in the order. Fails if it cannot have them.
    pub(super) async fn await_earlier_attempts(&self, id: &v1::MessageId) -> Result<(), Status> {
        let (group, position) =
            self.settled_order().await.ok_or_else(|| send_error(SendError::Leaving))?;
        self.log.wait_for_ids(position).await;

        match id.repetition {
            Some(first) if first.group != group => Err(undecidable("the group was replaced")),
            Some(first) if !self.log.has_ids_after(first.after) => {
                Err(undecidable("the agent no longer has all messages since the first attempt"))
            }
            _ => {
                Box::pin(self.earlier_ids.gather()).await;
                Ok(())
            }
        }
    }

    /// Waits until no member is about to be removed, whose last messages could still get positions. Returns the group and
    /// its last position, or None if the node stops first.
    async fn settled_order(&self) -> Option<(u64, u64)> {
        self.node.wait_progress(|progress| progress.has_steady_view).await?;

        let status = self.node.brief_status().await;
        Some((status.founding?.run.unwrap_or_default(), status.order?.position))
    }

    /// Returns the position of a first attempt once a majority has it. Beside a witness, the own log gets it earlier (W5).
    pub(super) async fn confirm_repetition(&self, position: u64) -> Result<u64, SendError> {
        tokio::select! {
            biased;
            steady = self.node.wait_progress(|progress| progress.has_steady_view) => {
                steady.map(|_| position).ok_or(SendError::Stopped)
            }
            () = self.node.wait_role(true) => Err(SendError::Unknown),
        }
    }

    /// Returns the sequence number and the stamp of the first rumor with this id, if the log has one.
    pub(crate) fn earlier_rumor(
        &self,
        id: MessageId,
        payload: &[u8],
        retention: Retention,
    ) -> Result<Option<(u64, Stamp)>, Status> {
        let examine = |first: Entry<'_>| {
            let is_same = first.payload()[..] == *payload && first.retention() == retention;
            is_same.then(|| (first.sequence(), first.stamp())).ok_or_else(other_content)
        };
        self.rumors.find(id, examine).transpose()
    }

    /// The position of the first ordered message with this id, if there is one.
    pub(super) fn earlier_position(
        &self,
        id: Option<MessageId>,
        payload: &Bytes,
    ) -> Result<Option<u64>, Status> {
        match id.and_then(|id| self.log.find(id)) {
            Some((_, Some(earlier))) if earlier != payload => Err(other_content()),
            Some((_, None)) => Err(undecidable("the first one with its id is no longer stored")),
            Some((position, _)) => Ok(Some(position)),
            None => match id.and_then(|id| self.earlier_ids.find(id)) {
                Some(sent) if sent.content != hash64(payload) => Err(other_content()),
                found => Ok(found.map(|sent| sent.position)),
            },
        }
    }

    /// The position at which readers see a message that has got this one. Another attempt may have been faster.
    pub(super) async fn visible_position(
        &self,
        id: Option<MessageId>,
        payload: &Bytes,
        position: u64,
    ) -> Result<u64, Status> {
        if id.is_some() {
            self.log.wait_for(position).await;
        }
        Ok(self.earlier_position(id, payload)?.unwrap_or(position))
    }
}
