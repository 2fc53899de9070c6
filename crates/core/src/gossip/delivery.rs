//! Delivery tracking: which nodes have received a rumor.
//!
//! The origin sends a question along the route of its rumors, and the combined answers return on
//! the reverse path (propagation of information with feedback; Segall 1983, *Distributed Network
//! Protocols*). Only rumors that a publisher follows cause messages.

use super::{Event, FOLLOWED_MAX, Inquiry, MEMBERS_MAX, Origin};
use crate::{id::NodeId, time::Time};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::time::Duration;

/// Maximum number of open questions from other origins.
const QUESTIONS_MAX: usize = 1024;

/// Maximum number of receivers in one message.
pub(super) const NAMED_MAX: usize = 4096;

/// Maximum number of receivers that are counted: all members, and as many that have left since.
const RECEIVERS_MAX: usize = 2 * MEMBERS_MAX;

/// Maximum number of missing nodes that an event lists.
const MISSING_MAX: usize = 32;

/// How long an answer waits for outstanding ones, so that they can share a message.
pub(super) const GATHER: Duration = Duration::from_millis(20);

/// The time until the origin asks again, because messages get lost and members change. It doubles
/// with each round, up to [`ASK_AGAIN_MAX`]: late receivers report without being asked.
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// The longest time between two rounds. It is below [`QUESTION_AGE`], so a question is always open.
const ASK_AGAIN_MAX: Duration = Duration::from_secs(8);

/// A question that is not repeated for this long is forgotten.
const QUESTION_AGE: Duration = Duration::from_secs(10);

/// A rumor, by its origin and sequence number.
pub(super) type Key = (Origin, u64);

/// The own rumors that are followed, and the open questions of other origins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct DeliveryTracker {
    followed: BTreeMap<u64, Followed>,
    pub(super) questions: BTreeMap<Key, Question>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Followed {
    /// The nodes that have received the rumor, this one included.
    received: BTreeSet<NodeId>,
    /// The nodes that were alive in the last round and have not received it.
    missing: BTreeSet<NodeId>,
    round: u32,
    ask_at: Time,
}

/// A question that this node has received and passed on.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Question {
    pub(super) from: NodeId,
    pub(super) inquiry: Inquiry,
    pub(super) asked: Time,
    /// The nodes that were asked and have not answered.
    pub(super) awaited: BTreeSet<NodeId>,
    /// The receivers that were not reported yet.
    pub(super) unreported: Vec<NodeId>,
    /// When the unreported receivers are reported at the latest.
    pub(super) answer_at: Option<Time>,
}

impl DeliveryTracker {
    /// Follows an own rumor, which this node has received. Returns whether that is new, or None if
    /// too many are followed.
    pub(super) fn follow(&mut self, sequence: u64, own: NodeId, now: Time) -> Option<bool> {
        if self.followed.contains_key(&sequence) {
            return Some(false);
        }
        if self.followed.len() >= FOLLOWED_MAX {
            return None;
        }
        let (received, missing) = (BTreeSet::from([own]), BTreeSet::new());
        self.followed.insert(sequence, Followed { received, missing, round: 0, ask_at: now });
        Some(true)
    }

    pub(super) fn unfollow(&mut self, sequence: u64) {
        self.followed.remove(&sequence);
    }

    /// Begins another round of questions, for the nodes that are alive now. Returns its number, and
    /// the time of the next one.
    pub(super) fn begin_round(
        &mut self,
        sequence: u64,
        live: BTreeSet<NodeId>,
        now: Time,
    ) -> Option<(u32, Time)> {
        let followed = self.followed.get_mut(&sequence)?;
        followed.missing = live;
        followed.missing.retain(|id| !followed.received.contains(id));
        followed.ask_at = now + (ASK_AGAIN * (1 << followed.round.min(8))).min(ASK_AGAIN_MAX);
        followed.round = followed.round.saturating_add(1);
        Some((followed.round, followed.ask_at))
    }

    /// Adds receivers of an own rumor. Returns whether any of them is new.
    pub(super) fn add_receivers(&mut self, sequence: u64, nodes: Vec<NodeId>) -> bool {
        let Some(followed) = self.followed.get_mut(&sequence) else { return false };
        let before = followed.received.len();
        for node in nodes.into_iter().take(RECEIVERS_MAX.saturating_sub(before)) {
            followed.received.insert(node);
            followed.missing.remove(&node);
        }
        followed.received.len() > before
    }

    /// How many nodes have received an own rumor, and which have not.
    pub(super) fn coverage(
        &mut self,
        sequence: u64,
        is_alive: impl Fn(&NodeId) -> bool,
    ) -> Option<Event> {
        let followed = self.followed.get_mut(&sequence)?;
        if followed.missing.len() <= MISSING_MAX {
            // The publisher does not have to wait for nodes that are gone. With more missing nodes,
            // it has to wait anyway.
            followed.missing.retain(is_alive);
        }
        let (heard, lacking) = (followed.received.len(), followed.missing.len());
        let missing = followed.missing.iter().take(MISSING_MAX).copied().collect();
        Some(Event::HeardBy { sequence, heard, lacking, missing })
    }

    /// Whether this question has arrived before. Only the first node that asks gets the receivers.
    pub(super) fn is_repeated(&self, Inquiry { origin, sequence, round, .. }: Inquiry) -> bool {
        let known = self.questions.get(&(origin, sequence));
        known.is_some_and(|known| known.inquiry.round >= round)
    }

    pub(super) fn has_room_for(&self, key: Key) -> bool {
        self.questions.len() < QUESTIONS_MAX || self.questions.contains_key(&key)
    }

    /// Adds the receivers that a node has listed. Returns whether they answer an open question.
    pub(super) fn on_answer(
        &mut self,
        from: NodeId,
        inquiry: Inquiry,
        mut nodes: Vec<NodeId>,
    ) -> bool {
        let key = (inquiry.origin, inquiry.sequence);
        let Some(question) = self.questions.get_mut(&key) else { return false };
        if question.inquiry.hops + 1 != inquiry.hops {
            return false; // The question has taken another path since.
        }
        if question.inquiry.round == inquiry.round {
            question.awaited.remove(&from);
        }
        nodes.truncate(NAMED_MAX);
        question.unreported.append(&mut nodes);
        true
    }

    /// Forgets questions that are no longer repeated.
    pub(super) fn expire(&mut self, now: Time) {
        self.questions.retain(|_, question| now.since(question.asked) < QUESTION_AGE);
    }

    /// The own rumors to ask about now, and the questions to answer now.
    pub(super) fn due(&self, now: Time) -> (Vec<u64>, Vec<Key>) {
        let own = self.followed.iter().filter(|(_, followed)| followed.ask_at <= now);
        let is_due = |question: &Question| question.answer_at.is_some_and(|at| at <= now);
        let questions = self.questions.iter().filter(|(_, question)| is_due(question));
        (own.map(|(sequence, _)| *sequence).collect(), questions.map(|(key, _)| *key).collect())
    }

    /// When the next round or answer is due.
    pub(super) fn next_due(&self) -> Option<Time> {
        let asks = self.followed.values().map(|followed| followed.ask_at);
        let answers = self.questions.values().filter_map(|question| question.answer_at);
        asks.chain(answers).min()
    }
}
