//! The items that a source passes to the consumer.

use crate::report::MemberLine;
use bytes::Bytes;
use roundelay::{NodeId, core::id::hash64};
use roundelay_client::{
    api::{
        cursor::RumorId,
        v1::{self, delivery::Kind},
    },
    streams::{self, Notice, Streamed},
};
use roundelay_program::output::{Lines, Report, Rumor, text_and_base64};

pub(super) const NEW_GROUP: &str = "a new group has replaced the old one, whose last messages may be missing; positions start at 1 again";

pub(super) type Batch = streams::Batch<Item>;

#[derive(Clone)]
pub(super) enum Item {
    Rumor(v1::Rumor),
    Message(v1::Message),
    /// The state of a node has changed.
    Member(MemberLine),
    Notice(Notice),
}

impl From<streams::Item> for Item {
    fn from(item: streams::Item) -> Self {
        match item {
            streams::Item::Rumor(rumor) => Self::Rumor(rumor),
            streams::Item::Message(message) => Self::Message(message),
            streams::Item::Notice(notice) => Self::Notice(notice),
        }
    }
}

impl Streamed for Item {
    fn rumor(&self) -> Option<&v1::Rumor> {
        if let Self::Rumor(rumor) = self { Some(rumor) } else { None }
    }

    fn message(&self) -> Option<&v1::Message> {
        if let Self::Message(message) = self { Some(message) } else { None }
    }

    fn notice(&self) -> Option<&Notice> {
        if let Self::Notice(notice) = self { Some(notice) } else { None }
    }
}

impl Item {
    pub(super) fn is_notice(&self) -> bool {
        matches!(self, Self::Notice(_))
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

    /// The topic or the node whose state this item is. A newer item with the same key outdates it.
    pub(super) fn state_key(&self) -> Option<&str> {
        if let Self::Member(member) = self { Some(&member.name) } else { self.value_topic() }
    }

    /// Gives a value its own memory, so that it no longer keeps that of its whole batch.
    pub(super) fn detach_value(&mut self) {
        if let Self::Rumor(v1::Rumor { payload, instance, version, .. }) = self
            && !version.is_empty()
        {
            for bytes in [payload, instance, version] {
                *bytes = Bytes::copy_from_slice(bytes);
            }
        }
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
            Self::Rumor(rumor) => Report::Rumor(rumor_report(rumor, shows_topic)),
            Self::Message(message) => Kind::Message(message).into(),
            Self::Member(MemberLine { name, state, .. }) => Report::Peer { name, state },
            Self::Notice(Notice::Gap(gap)) => gap.into(),
            Self::Notice(Notice::Reset) => Report::Error { message: NEW_GROUP.into() },
            Self::Notice(Notice::MissedRumors(_, text)) => {
                Report::Error { message: text.to_string() }
            }
            Self::Notice(Notice::Warning(message)) => Report::Error { message },
        }
    }
}

/// Adds a line for each message of a block. They all use one report, so that no line needs an allocation.
pub(super) fn add_block(lines: &mut Lines, block: &v1::Rumor, shows_topic: bool) {
    let shared = v1::Rumor { payload: Bytes::new(), ..block.clone() };
    let mut report = Report::Rumor(rumor_report(shared, shows_topic));

    for (sequence, payload) in block.lines() {
        if let Report::Rumor(rumor) = &mut report {
            rumor.sequence = sequence;
            rumor.set_payload(payload);
        }
        lines.add(&report);
    }
}

fn rumor_report(rumor: v1::Rumor, shows_topic: bool) -> Rumor {
    let (text, base64) = text_and_base64(&rumor.payload);
    Rumor {
        origin: rumor.origin,
        sequence: rumor.sequence,
        hops: rumor.hops,
        topic: shows_topic.then_some(rumor.topic),
        text,
        base64,
        time_ms: (rumor.time_ms > 0).then_some(rumor.time_ms),
        retained: !rumor.version.is_empty(),
        removed: rumor.removed,
        may_be_old: rumor.may_be_old,
    }
}
