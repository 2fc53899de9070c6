//! The messages and values that a client reads.

use crate::{
    Version,
    api::v1,
    fault::{CallResult, Fault},
    values::Found,
};
use bytes::Bytes;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The value of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Value {
    /// Its topic.
    pub topic: String,
    /// Its content.
    pub payload: Bytes,
    /// The name of the agent that has published it.
    pub origin: String,
    /// The time of publication, on the clock of that machine.
    pub time: SystemTime,
    /// Identifies the change that has set it.
    pub version: Version,
    /// Whether the agent is cut off or behind, so that its group may have a newer value. Only a
    /// [local](crate::Client::local) read can set this.
    pub may_be_old: bool,
}

/// A published message.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Message {
    /// Its topic.
    pub topic: String,
    /// Its content.
    pub payload: Bytes,
    /// The name of the agent that has published it.
    pub origin: String,
    /// The time of publication, on the clock of that machine.
    pub time: SystemTime,
    /// Whether it changes the value of its topic.
    pub retained: bool,
    /// Identifies that change.
    pub version: Option<Version>,
    /// Whether it removes that value. The payload is then empty.
    pub removed: bool,
    /// Whether it is a value from an agent that is cut off or behind, so that the group may have a newer one.
    pub may_be_old: bool,
}

/// An ordered message.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Delivery {
    /// Its number in the sequence that all machines share.
    pub position: u64,
    /// Its content.
    pub payload: Bytes,
    /// The name of the agent through which it was sent.
    pub sender: String,
}

impl Message {
    pub(super) fn new(rumor: v1::Rumor) -> Self {
        let v1::Rumor { topic, payload, origin, time_ms, version, removed, may_be_old, .. } = rumor;
        let time = UNIX_EPOCH + Duration::from_millis(time_ms);
        let retained = !version.is_empty();
        let version = Version::from_bytes(&version);
        Self { topic, payload, origin, time, retained, version, removed, may_be_old }
    }
}

impl Delivery {
    pub(super) fn new(v1::Message { position, payload, sender, .. }: v1::Message) -> Self {
        Self { position, payload, sender }
    }
}

pub(super) fn to_values((values, doubt): Found) -> CallResult<Vec<Value>> {
    let to_value = |Message { topic, payload, origin, time, version, .. }| {
        let version = version
            .ok_or_else(|| Fault::Other.because("the agent has sent a value without a version"))?;
        Ok(Value { topic, payload, origin, time, version, may_be_old: doubt.is_some() })
    };
    values.into_iter().filter_map(|it| it.message).map(Message::new).map(to_value).collect()
}
