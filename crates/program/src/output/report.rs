//! The reports that several programs print. Scripts rely on the JSON events and fields.

use super::agent::DrainLine;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use roundelay_client::api::v1::{self, delivery::Kind};
use serde::{Deserialize, Serialize};

/// Something that has happened to a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Report {
    /// The node listens. Its peers may still be absent.
    Ready { node: String, listen: String },
    /// A view was installed. `shown` is its text for people.
    View {
        number: u64,
        members: Vec<String>,
        #[serde(skip)]
        shown: String,
    },
    /// This node lost or regained its connections to a quorum of its view.
    Quorum {
        state: QuorumState,
        /// The voters that do not answer.
        #[serde(skip)]
        unheard: Vec<String>,
        /// The machines to start for a majority, as words. Fewer may be enough.
        #[serde(skip)]
        needs: Option<String>,
        /// The recovery command to recommend; empty if an unreachable member still answers.
        #[serde(skip)]
        force: &'static str,
    },
    /// Messages after this position may be lost.
    Loss { after: u64 },
    /// These ordered messages were not delivered here, and no member stores them any longer.
    Missed { from: u64, to: u64 },
    /// A rumor was delivered.
    Rumor(Rumor),
    /// An ordered message was delivered.
    Delivered(Message),
    /// An ordered message that is not UTF-8 was delivered.
    #[serde(rename = "delivered")]
    DeliveredBytes {
        #[serde(flatten)]
        message: Message,
        base64: String,
    },
    /// A peer's state changed.
    Peer { name: String, state: PeerState },
    /// A command was refused, or an operation has failed.
    Error { message: String },
    /// The operation waits for these absent peers.
    Waiting {
        #[serde(rename = "for")]
        names: Vec<String>,
        #[serde(skip)]
        addresses: Vec<String>,
    },
    /// The agent waits for commands before it leaves.
    Draining(DrainLine),
}

/// A delivered rumor.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Rumor {
    pub origin: String,
    pub sequence: u64,
    pub hops: u32,
    /// Omitted for the default topic, or if the user has named the topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    pub text: String,
    /// The exact content, if it is not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub base64: Option<String>,
    /// The time of publication in milliseconds since 1970, if the agent reports it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_ms: Option<u64>,
    /// Whether the message is the value of its topic.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub retained: bool,
    /// Whether that value was removed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub removed: bool,
    /// Whether the agent cannot vouch for that value.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub may_be_old: bool,
}

impl Rumor {
    /// Replaces the content. A text reuses the memory of the previous one.
    pub fn set_payload(&mut self, payload: &[u8]) {
        if let Ok(text) = str::from_utf8(payload) {
            text.clone_into(&mut self.text);
            self.base64 = None;
        } else {
            (self.text, self.base64) = text_and_base64(payload);
        }
    }
}

impl From<roundelay::Rumor> for Rumor {
    fn from(rumor: roundelay::Rumor) -> Self {
        let (text, base64) = text_and_base64(&rumor.payload);
        Self {
            origin: rumor.origin,
            sequence: rumor.sequence,
            hops: rumor.hops,
            topic: (!rumor.topic.is_default()).then(|| rumor.topic.to_string()),
            text,
            base64,
            ..Self::default()
        }
    }
}

/// A payload as text, and also in Base64 if the text cannot represent it.
pub fn text_and_base64(payload: &[u8]) -> (String, Option<String>) {
    match str::from_utf8(payload) {
        Ok(text) => (text.to_owned(), None),
        Err(_) => (String::from_utf8_lossy(payload).into(), Some(BASE64_STANDARD.encode(payload))),
    }
}

/// A delivered ordered message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Message {
    pub position: u64,
    pub time: u64,
    pub sender: String,
    pub sequence: u64,
    pub text: String,
}

/// The state of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PeerState {
    /// The peer is connected and responds.
    Up,
    /// The peer is not connected.
    Down,
    /// The peer is connected, but does not respond.
    Suspect,
    /// The peer has announced that it leaves.
    Left,
}

/// A change in whether a majority is reachable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum QuorumState {
    Lost,
    Regained,
}

/// A peer, as `/peers` shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PeerLine {
    pub name: String,
    pub address: String,
    pub state: PeerState,
    /// In gossip: whether rumors are pushed to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pushed: Option<bool>,
}

impl From<Kind> for Report {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Message(v1::Message { position, time, sender, sequence, payload }) => {
                let (text, base64) = text_and_base64(&payload);
                let message = Message { position, time, sender, sequence, text };
                match base64 {
                    Some(base64) => Self::DeliveredBytes { message, base64 },
                    None => Self::Delivered(message),
                }
            }
            Kind::Missed(v1::Missed { from, to, .. }) => Self::Missed { from, to },
            Kind::Loss(v1::Loss { after, .. }) => Self::Loss { after },
        }
    }
}

impl From<roundelay::PeerState> for PeerState {
    fn from(state: roundelay::PeerState) -> Self {
        match state {
            roundelay::PeerState::Up => Self::Up,
            roundelay::PeerState::Down => Self::Down,
            roundelay::PeerState::Suspect => Self::Suspect,
            roundelay::PeerState::Left => Self::Left,
        }
    }
}

impl From<roundelay::MemberState> for PeerState {
    fn from(state: roundelay::MemberState) -> Self {
        match state {
            roundelay::MemberState::Alive => Self::Up,
            roundelay::MemberState::Dead => Self::Down,
            roundelay::MemberState::Left => Self::Left,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::to_json;

    #[test]
    fn json_format_is_stable() {
        let check = |report: Report, json: &str| assert_eq!(to_json(&report), json);
        let p1 = || "p1".to_owned();
        let ready = Report::Ready { node: p1(), listen: "127.0.0.1:7001".into() };
        check(ready, r#"{"event":"ready","node":"p1","listen":"127.0.0.1:7001"}"#);
        let view = Report::View { number: 1, members: vec![p1()], shown: "…".into() };
        check(view, r#"{"event":"view","number":1,"members":["p1"]}"#);
        let quorum =
            |state| Report::Quorum { state, unheard: vec![p1()], needs: None, force: "force" };
        check(quorum(QuorumState::Lost), r#"{"event":"quorum","state":"lost"}"#);
        check(quorum(QuorumState::Regained), r#"{"event":"quorum","state":"regained"}"#);
        let peer = Report::Peer { name: p1(), state: PeerState::Suspect };
        check(peer, r#"{"event":"peer","name":"p1","state":"suspect"}"#);

        let rumor = |topic, text: &str| {
            let text = text.into();
            Report::Rumor(Rumor {
                origin: p1(),
                sequence: 3,
                hops: 2,
                topic,
                text,
                ..Rumor::default()
            })
        };
        let json = r#"{"event":"rumor","origin":"p1","sequence":3,"hops":2,"topic":"deploys","text":"v2"}"#;
        check(rumor(Some("deploys".into()), "v2"), json);
        let json = r#"{"event":"rumor","origin":"p1","sequence":3,"hops":2,"text":"a \"b\"\u001b[2J\u007f\u009b\u202e"}"#;
        check(rumor(None, "a \"b\"\u{1b}[2J\u{7f}\u{9b}\u{202e}"), json);

        let message =
            Message { position: 9, time: 31, sender: p1(), sequence: 4, text: "x".into() };
        let json =
            r#"{"event":"delivered","position":9,"time":31,"sender":"p1","sequence":4,"text":"x"}"#;
        check(Report::Delivered(message), json);
        check(Report::Loss { after: 41 }, r#"{"event":"loss","after":41}"#);

        check(Report::Error { message: "no".into() }, r#"{"event":"error","message":"no"}"#);
    }
}
