//! `/nodes`: counts the nodes that rumors of this node reach, over any number of hops.

use crate::program::{Timer, publish_hint};
use roundelay::{Node, Rumor};
use std::{
    collections::BTreeSet,
    hash::{BuildHasher, RandomState},
    time::Duration,
};

/// The topic of questions and answers.
const TOPIC: &str = "roundelay.nodes";
/// How long answers may take.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1500);

/// Encoded as readable text, because older versions print these messages like any rumor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Message {
    /// Asks all nodes to answer. The number identifies the question.
    AgentArgs(u64),
    /// Answers the question with this number.
    Here(u64),
}

const ASK: &str = "which nodes are there? #";
const HERE: &str = "this node is there #";

impl Message {
    fn text(self) -> String {
        match self {
            Self::AgentArgs(question) => format!("{ASK}{question}"),
            Self::Here(question) => format!("{HERE}{question}"),
        }
    }

    fn parse(payload: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(payload).ok()?;
        let number = |start| text.strip_prefix(start)?.parse().ok();
        number(ASK).map(Self::AgentArgs).or_else(|| number(HERE).map(Self::Here))
    }
}

/// Counts nodes, and answers the questions of other nodes.
pub(super) struct Census {
    node: Node,
    question: Option<u64>,
    names: BTreeSet<String>,
    deadline: Timer,
}

impl Census {
    pub(super) fn new(node: Node) -> Self {
        Self { node, question: None, names: BTreeSet::new(), deadline: Timer::default() }
    }

    /// Asks all nodes.
    pub(super) fn ask(&mut self) {
        let question = RandomState::new().hash_one("question") % 1_000_000;
        self.question = Some(question);
        self.names = BTreeSet::from([self.node.name().to_string()]);
        self.deadline = Timer::after(ANSWER_TIMEOUT);
        self.publish(Message::AgentArgs(question));
    }

    /// Handles a question or an answer. Returns false for any other rumor.
    pub(super) fn on_rumor(&mut self, rumor: &Rumor) -> bool {
        if rumor.topic.as_str() != TOPIC {
            return false;
        }
        match Message::parse(&rumor.payload) {
            Some(Message::AgentArgs(question)) if rumor.hops > 0 => {
                self.publish(Message::Here(question));
            }
            Some(Message::Here(question)) if self.question == Some(question) => {
                self.names.insert(rumor.origin.clone());
            }
            _ => {}
        }
        true
    }

    /// Waits for the answers, and lists the nodes that answered. Cancel safe.
    pub(super) async fn result(&mut self) -> String {
        self.deadline.expired().await;
        let names: Vec<&str> = self.names.iter().map(String::as_str).collect();
        let nodes = if names.len() == 1 { "node" } else { "nodes" };
        format!("{} {nodes} answered: {}", names.len(), names.join(", "))
    }

    fn publish(&self, message: Message) {
        publish_hint(&self.node, TOPIC, message.text());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_round_trip_as_text() {
        for message in [Message::AgentArgs(u64::MAX), Message::Here(7)] {
            assert_eq!(Message::parse(message.text().as_bytes()), Some(message));
        }
        assert_eq!(Message::Here(7).text(), "this node is there #7");
        assert_eq!(Message::parse(b"hello #7"), None);
    }
}
