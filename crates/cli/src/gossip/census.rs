//! `/nodes`: counts the nodes that rumors of this node reach, over any number of hops.

use crate::classic::publish_hint;
use roundelay::{Node, Rumor};
use roundelay_program::node::Timer;
use std::{
    collections::BTreeSet,
    hash::{BuildHasher, RandomState},
    time::Duration,
};

/// The topic of questions and answers.
const TOPIC: &str = "roundelay.nodes";
/// How long answers may take.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1500);

/// A question and an answer are these texts, followed by the number of the question.
const QUESTION: &str = "which nodes are there? #";
const ANSWER: &str = "this node is there #";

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
        publish_hint(&self.node, TOPIC, format!("{QUESTION}{question}"));
    }

    /// Handles a question or an answer. Returns false for any other rumor.
    pub(super) fn on_rumor(&mut self, rumor: &Rumor) -> bool {
        if rumor.topic.as_str() != TOPIC {
            return false;
        }
        if let Some(question) = number_after(QUESTION, &rumor.payload)
            && rumor.hops > 0
        {
            publish_hint(&self.node, TOPIC, format!("{ANSWER}{question}"));
        } else if self.question.is_some() && self.question == number_after(ANSWER, &rumor.payload) {
            self.names.insert(rumor.origin.clone());
        }
        true
    }

    /// Waits for the answers, and returns the nodes that answered. Cancel safe.
    pub(super) async fn result(&mut self) -> Vec<String> {
        self.deadline.expired().await;
        self.names.iter().cloned().collect()
    }
}

fn number_after(prefix: &str, payload: &[u8]) -> Option<u64> {
    std::str::from_utf8(payload).ok()?.strip_prefix(prefix)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_texts_are_parsed() {
        let question = format!("which nodes are there? #{}", u64::MAX);
        assert_eq!(number_after(QUESTION, question.as_bytes()), Some(u64::MAX));
        assert_eq!(number_after(ANSWER, b"this node is there #7"), Some(7));
        assert_eq!(number_after(ANSWER, b"hello #7"), None);
    }
}
