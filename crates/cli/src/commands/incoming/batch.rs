//! The items that a source passes to the consumer, and the position after them.

use crate::{args::receive::Receive, report::MemberLine};
use anyhow::Context as _;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use roundelay::{NodeId, core::id::hash64};
use roundelay_client::api::{
    cursor::{Cursor, RumorId},
    v1::{self, delivery::Kind},
};
use roundelay_program::output::{Report, Rumor, text_and_base64};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

/// The most messages in a batch. Saving a file is slow, and a stopping command finishes its batch.
pub(super) fn batch_max(receive: &Receive) -> u32 {
    if receive.save.is_some() { 1 } else { 1024 }
}

pub(super) struct Batch {
    pub(super) items: Vec<Item>,
    /// The position after the items, if the source knows it.
    pub(super) position: Option<Position>,
}

#[derive(Clone)]
pub(super) enum Item {
    Rumor(v1::Rumor),
    Message(v1::Message),
    /// The state of a node has changed.
    Member(MemberLine),
    /// Some messages are missing.
    Notice(Box<Report>),
}

/// The point at which a subscription continues.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Position {
    Cursor(#[serde(serialize_with = "to_base64", deserialize_with = "from_base64")] Bytes),
    Order {
        group: Group,
        next: u64,
        /// Version 0.1.1 neither writes nor reads this.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        landmark: Option<Landmark>,
    },
}

/// The last finished message of a reader, or its first unfinished one. A restored group has another one at that position.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Landmark {
    pub(super) position: u64,
    pub(super) checksum: u32,
}

/// Identifies the group whose order a position belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Group {
    pub(super) id: u64,
    /// The number of recoveries without a quorum.
    pub(super) epoch: u64,
}

impl Landmark {
    pub(super) fn of(message: &v1::Message) -> Self {
        let mut checksum = crc32fast::Hasher::new();
        checksum.update(&message.time.to_be_bytes());
        checksum.update(&message.payload);
        Self { position: message.position, checksum: checksum.finalize() }
    }
}

impl Item {
    pub(super) fn notice(message: String) -> Self {
        Self::Notice(Report::Error { message }.into())
    }

    pub(super) fn payload(&self) -> Option<&Bytes> {
        match self {
            Self::Rumor(rumor) if rumor.removed => None,
            Self::Rumor(v1::Rumor { payload, .. }) | Self::Message(v1::Message { payload, .. }) => {
                Some(payload)
            }
            Self::Member(_) | Self::Notice(_) => None,
        }
    }

    /// The topic, if the item is the value of one.
    pub(super) fn value_topic(&self) -> Option<&str> {
        let Self::Rumor(rumor) = self else { return None };
        (!rumor.version.is_empty()).then_some(&rumor.topic)
    }

    /// The node that has sent a message, or whose state has changed.
    pub(super) fn origin(&self) -> &str {
        match self {
            Self::Rumor(rumor) => &rumor.origin,
            Self::Message(message) => &message.sender,
            Self::Member(member) => &member.name,
            Self::Notice(_) => "",
        }
    }

    /// Identifies a message on all machines. It contains no text that the sender has chosen.
    pub(super) fn id(&self) -> Option<String> {
        match self {
            Self::Rumor(rumor) if let Ok(version) = rumor.version[..].try_into() => {
                // Values of different topics can have the same version.
                let topic = hash64(rumor.topic.as_bytes());
                Some(format!("{:032x}-{topic:016x}", u128::from_be_bytes(version)))
            }
            Self::Rumor(rumor) if let Some(id) = RumorId::of(rumor) => Some(id.to_string()),
            Self::Rumor(v1::Rumor { origin, sequence, .. }) => {
                Some(format!("{:016x}-{sequence:010}", NodeId::from_name(origin).raw()))
            }
            Self::Message(message) => Some(format!("{:010}", message.position)),
            Self::Member(_) | Self::Notice(_) => None,
        }
    }

    pub(super) fn into_report(self, shows_topic: bool) -> Report {
        match self {
            Self::Rumor(rumor) => {
                let (text, base64) = text_and_base64(&rumor.payload);
                Report::Rumor(Rumor {
                    origin: rumor.origin,
                    sequence: rumor.sequence,
                    hops: rumor.hops,
                    topic: shows_topic.then_some(rumor.topic),
                    text,
                    base64,
                    time_ms: (rumor.time_ms > 0).then_some(rumor.time_ms),
                    retained: !rumor.version.is_empty(),
                    removed: rumor.removed,
                })
            }
            Self::Message(message) => Kind::Message(message).into(),
            Self::Member(MemberLine { name, state, .. }) => Report::Peer { name, state },
            Self::Notice(report) => *report,
        }
    }
}

impl Position {
    /// The position from which a subscriber receives these earlier items again.
    pub(super) fn before<'a>(&self, items: impl Iterator<Item = &'a Item>) -> anyhow::Result<Self> {
        let mut items = items.peekable();
        match *self {
            _ if items.peek().is_none() => Ok(self.clone()),
            Self::Cursor(ref cursor) => {
                let mut cursor = Cursor::decode(cursor)
                    .context("the agent uses a newer kind of cursor; upgrade this command")?;
                for item in items {
                    let Item::Rumor(rumor) = item else { continue };
                    cursor.rewind_value(rumor);
                    if let Some(id) = RumorId::of(rumor) {
                        cursor.rewind(&id);
                    }
                }
                Ok(Self::Cursor(cursor.encode()))
            }
            Self::Order { group, .. } => {
                // The messages are in their order.
                let first = items.find_map(|item| match item {
                    Item::Message(message) => Some(Landmark::of(message)),
                    _ => None,
                });
                Ok(first.map_or_else(
                    || self.clone(),
                    |first| Self::Order { group, next: first.position, landmark: Some(first) },
                ))
            }
        }
    }
}

fn to_base64<S: Serializer>(bytes: &Bytes, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(&BASE64_STANDARD.encode(bytes))
}

fn from_base64<'de, D: Deserializer<'de>>(from: D) -> Result<Bytes, D::Error> {
    BASE64_STANDARD.decode(String::deserialize(from)?).map(Bytes::from).map_err(D::Error::custom)
}
