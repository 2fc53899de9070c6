//! `/nodes`: a count of the nodes that hear this one, over any number of hops.

use crate::program::Timer;
use roundelay::{Node, Rumor, Topic};
use std::{
    collections::BTreeSet,
    hash::{BuildHasher, RandomState},
    time::Duration,
};

/// The topic of questions and answers.
const TOPIC: &str = "roundelay.nodes";
/// How long answers may take.
const WAIT: Duration = Duration::from_millis(1500);

/// Programs without `/nodes` show these as rumors, so people can read them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Message {
    /// Who is there? The number tells the questions apart.
    Ask(u64),
    /// The sender, for the question with this number.
    Here(u64),
}

const ASK: &str = "which nodes are there? #";
const HERE: &str = "this node is there #";

impl Message {
    fn text(self) -> String {
        match self {
            Self::Ask(question) => format!("{ASK}{question}"),
            Self::Here(question) => format!("{HERE}{question}"),
        }
    }

    fn parse(payload: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(payload).ok()?;
        let number = |start| text.strip_prefix(start)?.parse().ok();
        number(ASK).map(Self::Ask).or_else(|| number(HERE).map(Self::Here))
    }
}

/// Counts nodes, and answers others that do.
pub(super) struct Count {
    node: Node,
    question: Option<u64>,
    names: BTreeSet<String>,
    /// The end of the wait for answers.
    done: Timer,
}

impl Count {
    pub(super) fn new(node: Node) -> Self {
        Self { node, question: None, names: BTreeSet::new(), done: Timer::default() }
    }

    /// Asks all nodes.
    pub(super) fn ask(&mut self) {
        let question = RandomState::new().hash_one("question") % 1_000_000;
        self.question = Some(question);
        self.names = BTreeSet::from([self.node.name().to_string()]);
        self.done = Timer::after(WAIT);
        self.publish(Message::Ask(question));
    }

    /// Whether a rumor belongs to a count, and is no text for people.
    pub(super) fn note(&mut self, rumor: &Rumor) -> bool {
        if rumor.topic.as_str() != TOPIC {
            return false;
        }
        match Message::parse(&rumor.payload) {
            Some(Message::Ask(question)) if rumor.hops > 0 => self.publish(Message::Here(question)),
            Some(Message::Here(question)) if self.question == Some(question) => {
                self.names.insert(rumor.origin.clone());
            }
            _ => {}
        }
        true
    }

    /// Waits for the answers, and says who has answered. Cancel safe.
    pub(super) async fn counted(&mut self) -> String {
        self.done.expired().await;
        let names: Vec<&str> = self.names.iter().map(String::as_str).collect();
        let nodes = if names.len() == 1 { "node" } else { "nodes" };
        format!("{} {nodes} answered: {}", names.len(), names.join(", "))
    }

    fn publish(&self, message: Message) {
        let node = self.node.clone();
        let topic = Topic::new(TOPIC).expect("the topic is short");
        // Without an answer the asker counts one node less.
        tokio::spawn(async move { node.publish(topic, message.text()).await });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_readable_and_read() {
        for message in [Message::Ask(u64::MAX), Message::Here(7)] {
            assert_eq!(Message::parse(message.text().as_bytes()), Some(message));
        }
        assert_eq!(Message::Here(7).text(), "this node is there #7");
        assert_eq!(Message::parse(b"hello #7"), None);
    }
}
