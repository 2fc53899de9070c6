//! Delivery tracking: which nodes have received a rumor.
//!
//! The origin sends a question along the route of its rumors, and the combined answers return on
//! the reverse path (propagation of information with feedback; Segall 1983, *Distributed Network
//! Protocols*). Only rumors that a publisher follows cause messages.

use super::turns::{Turn, Turns};
use crate::{
    gossip::{
        CHECKED_MAX, Event, FOLLOWED_MAX, Inquiry, MEMBERS_MAX, Message, Origin, Rumor, Strategy,
        Timer,
        effects::{Alarm, Cx, send_shared},
        membership::{Delegates, Membership},
        neighbors::NeighborTable,
        prefix::LEVELS,
        shared::Shared,
    },
    id::NodeId,
    mutation::Mutation,
    time::Time,
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    vec::Vec,
};
use core::time::Duration;

/// Maximum number of remembered questions from other origins.
const QUESTIONS_MAX: usize = 1024;

/// Maximum number of receivers in one message.
const NAMED_MAX: usize = 4096;

/// Maximum number of receivers that are counted: all members, and as many that have left since.
const RECEIVERS_MAX: usize = 2 * MEMBERS_MAX;

/// Maximum number of missing nodes that an event lists.
const MISSING_MAX: usize = 32;

/// How long an answer waits for outstanding ones, so that they can share a message.
const GATHER: Duration = Duration::from_millis(20);

/// The time until the origin asks again, because messages get lost and members change. It doubles
/// with each round, up to [`ASK_AGAIN_MAX`]: late receivers report without being asked.
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// The longest time between two rounds. It is below [`QUESTION_AGE`], so a question does not expire.
const ASK_AGAIN_MAX: Duration = Duration::from_secs(8);

/// A question that is not repeated for this long is forgotten.
const QUESTION_AGE: Duration = Duration::from_secs(10);

/// In a full table, a question of this age makes room, although it lacks answers. No copy of it is still under way.
const STALE_AGE: Duration = Duration::from_secs(2);

/// A rumor, by its origin and sequence number.
type Key = (Origin, u64);

/// The own rumors that are followed, and the questions of other origins.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Tracking {
    followed: BTreeMap<u64, Followed>,
    turns: Turns,
    questions: BTreeMap<Key, Question>,
    alarm: Alarm,
}

/// An own rumor whose receivers are counted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Followed {
    /// The nodes that have received the rumor, this one included.
    received: BTreeSet<NodeId>,
    /// The nodes that were alive in the last round and have not received it. Empty before the first round.
    missing: BTreeSet<NodeId>,
    round: u32,
    /// None before the first round.
    turn: Option<Turn>,
}

/// A question that this node has received and passed on.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Question {
    from: NodeId,
    inquiry: Inquiry,
    asked: Time,
    /// Whether this node is one of the receivers.
    is_delivered: bool,
    /// The nodes that were asked and have not answered.
    awaited: BTreeSet<NodeId>,
    /// The receivers that were not reported yet.
    unreported: Vec<NodeId>,
    /// When the unreported receivers are reported at the latest.
    answer_at: Option<Time>,
}

impl Tracking {
    pub(super) fn new() -> Self {
        Self {
            followed: BTreeMap::new(),
            turns: Turns::default(),
            questions: BTreeMap::new(),
            alarm: Alarm::new(Timer::Audience),
        }
    }

    /// Begins to count the receivers of an own rumor, and reports those that are known.
    pub(crate) fn follow(
        &mut self,
        sequence: u64,
        mut membership: Option<&mut Membership>,
        shared: &mut Shared,
        cx: &mut Cx<'_>,
    ) {
        let is_published = sequence > 0 && sequence < shared.store.own_end();
        let is_new = !self.followed.contains_key(&sequence);
        let has_room = !is_new || self.followed.len() < FOLLOWED_MAX;
        if !is_published || !has_room {
            return shared.ignore();
        }

        if is_new {
            let mut followed = Followed::new(shared.own.node);
            followed.expect(live_nodes(membership.as_deref(), &shared.neighbors));
            self.followed.insert(sequence, followed);

            if self.turns.admit(sequence, cx.now()) {
                self.begin_round(sequence, membership.as_deref_mut(), shared, cx);
            } else {
                self.await_turn(cx);
            }
        }
        self.report_coverage(sequence, membership.as_deref(), &shared.neighbors, cx);
    }

    /// Stops counting the receivers of a rumor, which may give another one its turn.
    pub(crate) fn unfollow(
        &mut self,
        sequence: u64,
        membership: Option<&mut Membership>,
        shared: &Shared,
        cx: &mut Cx<'_>,
    ) {
        if let Some(followed) = self.followed.remove(&sequence) {
            self.turns.remove(sequence, followed.turn);
            self.begin_due_rounds(membership, shared, cx);
        }
    }

    /// Another node asks which nodes have received a rumor.
    pub(crate) fn on_inquiry(
        &mut self,
        from: NodeId,
        inquiry: Inquiry,
        level: u8,
        membership: Option<&mut Membership>,
        shared: &mut Shared,
        cx: &mut Cx<'_>,
    ) {
        let Inquiry { origin, sequence, .. } = inquiry;
        let key = (origin, sequence);
        let known = self.questions.get(&key);

        // Only the first node that asks gets the receivers.
        let is_repeated = known.is_some_and(|known| known.inquiry.round >= inquiry.round);
        if origin == shared.own || is_repeated {
            return cx.send(from, Message::Hearers { inquiry, nodes: Vec::new() });
        }

        if inquiry.hops == u32::MAX {
            return shared.ignore();
        }

        // The question can overtake the rumor. If B listed itself merely because it was asked, the
        // origin would report a delivery that may never happen.
        let is_delivered =
            shared.store.was_delivered(origin, sequence) || cx.has(Mutation::AnswersUnheard);
        let unreported = is_delivered.then_some(shared.own.node).into_iter().collect();

        // Without a place in the table, this node answers only for itself. The origin will ask again.
        if known.is_none() && !self.make_room(cx.now()) {
            if is_delivered {
                cx.send(from, Message::Hearers { inquiry, nodes: unreported });
            }
            return;
        }

        let passed_on = Inquiry { hops: inquiry.hops + 1, ..inquiry };
        let awaited = ask(passed_on, level, Some(from), membership, shared, cx);

        let asked = cx.now();
        let question =
            Question { from, inquiry, asked, is_delivered, awaited, unreported, answer_at: None };
        let question = self.questions.entry(key).insert_entry(question).into_mut();
        question.answer(&mut self.alarm, &shared.neighbors, cx);
    }

    /// A node that was asked lists receivers of a rumor.
    pub(crate) fn on_receivers(
        &mut self,
        from: NodeId,
        inquiry: Inquiry,
        receivers: Vec<NodeId>,
        membership: Option<&Membership>,
        shared: &Shared,
        cx: &mut Cx<'_>,
    ) {
        let Inquiry { origin, sequence, .. } = inquiry;

        if origin == shared.own {
            let Some(followed) = self.followed.get_mut(&sequence) else { return };
            if followed.add_receivers(receivers) {
                self.report_coverage(sequence, membership, &shared.neighbors, cx);
            }
        } else {
            let Some(question) = self.questions.get_mut(&(origin, sequence)) else { return };
            if question.add_receivers(from, inquiry, receivers) {
                question.answer(&mut self.alarm, &shared.neighbors, cx);
            }
        }
    }

    /// The application has received a rumor. Another node may have asked for that already.
    pub(super) fn on_delivered(&mut self, rumor: &Rumor, shared: &Shared, cx: &mut Cx<'_>) {
        let keys = (rumor.origin, rumor.sequence)..=(rumor.origin, rumor.last());
        for (_, question) in self.questions.range_mut(keys) {
            question.is_delivered = true;
            question.unreported.push(shared.own.node);
            question.answer(&mut self.alarm, &shared.neighbors, cx);
        }
    }

    /// Repeats the own questions that are due, and sends the answers that have waited long enough.
    pub(crate) fn on_timer(
        &mut self,
        membership: Option<&mut Membership>,
        shared: &Shared,
        cx: &mut Cx<'_>,
    ) {
        let now = cx.now();
        self.alarm.on_fired();
        self.begin_due_rounds(membership, shared, cx);

        for question in self.questions.values_mut() {
            if question.answer_at.is_some_and(|at| at <= now) {
                question.answer(&mut self.alarm, &shared.neighbors, cx);
            }
        }

        if let Some(next) = self.questions.values().filter_map(|it| it.answer_at).min() {
            self.alarm.set(next, cx);
        }
    }

    /// Forgets questions that are no longer repeated.
    pub(super) fn expire(&mut self, now: Time) {
        self.questions.retain(|_, question| now.since(question.asked) < QUESTION_AGE);
    }

    pub(super) fn check_invariants(&self, shared: &Shared) {
        assert!(self.followed.len() <= FOLLOWED_MAX, "the number of followed rumors is limited");
        assert_eq!(self.turns.len(), self.followed.len(), "each followed rumor gets its turn");
        assert!(self.questions.len() <= QUESTIONS_MAX, "the number of questions is limited");

        if let Some((sequence, _)) = self.followed.last_key_value() {
            assert!(*sequence < shared.store.own_end(), "only published rumors are followed");
            assert!(self.alarm.is_set(), "a followed rumor has a next round");
        }

        for question in self.questions.values().take(CHECKED_MAX) {
            let is_waiting = question.answer_at.is_some();
            assert_eq!(is_waiting, !question.unreported.is_empty(), "receivers have a deadline");
            assert!(!is_waiting || self.alarm.is_set(), "a delayed answer has a timer");
        }
    }

    /// Returns whether another question fits. A full table forgets a finished one, or else a stale one.
    ///
    /// A question is remembered so that it cannot circulate. But a node passes it on before it answers, so once all
    /// asked nodes have answered, none of them sends it here again. Others never finish, because a node is frozen or
    /// has given up their rumors. If they kept their places, this node would pass on no question of any origin.
    ///
    /// An answer does not say whether a more distant receiver will follow. An origin that waits for one asks again, so
    /// repeated questions go last. Apart from that, the oldest one goes first.
    fn make_room(&mut self, now: Time) -> bool {
        if self.questions.len() < QUESTIONS_MAX {
            return true;
        }

        let is_needless = |it: &Question| it.is_finished() || now.since(it.asked) >= STALE_AGE;
        let needless = self.questions.iter().filter(|(_, question)| is_needless(question));
        let first =
            needless.min_by_key(|(_, it)| (!it.is_finished(), it.inquiry.round > 1, it.asked));
        let Some((&key, _)) = first else { return false };

        self.questions.remove(&key);
        true
    }

    fn begin_due_rounds(
        &mut self,
        mut membership: Option<&mut Membership>,
        shared: &Shared,
        cx: &mut Cx<'_>,
    ) {
        while let Some(sequence) = self.turns.take_due(cx.now()) {
            // Members may have joined or left.
            let followed =
                self.followed.get_mut(&sequence).expect("only followed rumors have turns");
            followed.expect(live_nodes(membership.as_deref(), &shared.neighbors));

            self.begin_round(sequence, membership.as_deref_mut(), shared, cx);
            self.report_coverage(sequence, membership.as_deref(), &shared.neighbors, cx);
        }
        self.await_turn(cx);
    }

    fn await_turn(&mut self, cx: &mut Cx<'_>) {
        if let Some(next) = self.turns.next_due() {
            self.alarm.set(next, cx);
        }
    }

    /// Asks which nodes have received an own rumor.
    fn begin_round(
        &mut self,
        sequence: u64,
        membership: Option<&mut Membership>,
        shared: &Shared,
        cx: &mut Cx<'_>,
    ) {
        let Some(followed) = self.followed.get_mut(&sequence) else { return };
        let turn = followed.begin_round(cx.now());
        self.turns.note_asked(sequence, turn);

        let inquiry = Inquiry { origin: shared.own, sequence, round: followed.round, hops: 1 };
        ask(inquiry, 0, None, membership, shared, cx);
        self.alarm.set(turn.next, cx);
    }

    /// Reports to the application how many nodes have received an own rumor, and which have not.
    fn report_coverage(
        &mut self,
        sequence: u64,
        membership: Option<&Membership>,
        neighbors: &NeighborTable,
        cx: &mut Cx<'_>,
    ) {
        let Some(followed) = self.followed.get_mut(&sequence) else { return };

        // Thousands of rumors can wait for their first turn, so they keep no list of all nodes.
        let is_unasked = followed.turn.is_none();
        if is_unasked {
            followed.expect(live_nodes(membership, neighbors));
        }

        // The publisher does not have to wait for nodes that are gone. With more missing nodes, it
        // has to wait anyway.
        if followed.missing.len() <= MISSING_MAX {
            followed.missing.retain(|id| match membership {
                Some(membership) => membership.members().is_live(*id),
                None => neighbors.is_active(*id),
            });
        }

        cx.emit(Event::HeardBy {
            sequence,
            heard: followed.received.len(),
            lacking: followed.missing.len(),
            missing: followed.missing.iter().take(MISSING_MAX).copied().collect(),
        });
        if is_unasked {
            followed.missing.clear();
        }
    }
}

impl Followed {
    fn new(own: NodeId) -> Self {
        Self { received: BTreeSet::from([own]), missing: BTreeSet::new(), round: 0, turn: None }
    }

    /// Notes which nodes are alive now.
    fn expect(&mut self, live: BTreeSet<NodeId>) {
        self.missing = live;
        self.missing.retain(|id| !self.received.contains(id));
    }

    fn begin_round(&mut self, now: Time) -> Turn {
        let delay = ASK_AGAIN * (1 << self.round.min(8));
        self.round = self.round.saturating_add(1);

        *self.turn.insert(Turn { began: now, next: now + delay.min(ASK_AGAIN_MAX) })
    }

    /// Returns whether any of these receivers is new.
    fn add_receivers(&mut self, receivers: Vec<NodeId>) -> bool {
        let before = self.received.len();

        for node in receivers.into_iter().take(RECEIVERS_MAX.saturating_sub(before)) {
            self.received.insert(node);
            self.missing.remove(&node);
        }

        self.received.len() > before
    }
}

impl Question {
    /// Whether this node has reported itself, and the answers of all nodes that it has asked.
    fn is_finished(&self) -> bool {
        self.is_delivered && self.awaited.is_empty() && self.unreported.is_empty()
    }

    /// Adds the receivers that a node has listed. Returns whether they answer this question.
    fn add_receivers(&mut self, from: NodeId, inquiry: Inquiry, mut nodes: Vec<NodeId>) -> bool {
        if self.inquiry.hops + 1 != inquiry.hops {
            return false; // The question has taken another path since.
        }

        if self.inquiry.round == inquiry.round {
            self.awaited.remove(&from);
        }

        nodes.truncate(NAMED_MAX);
        self.unreported.append(&mut nodes);
        true
    }

    /// Reports new receivers to the node that has asked. Waits for further ones until all asked
    /// nodes have answered, a message is full, or [`GATHER`] has passed.
    fn answer(&mut self, alarm: &mut Alarm, neighbors: &NeighborTable, cx: &mut Cx<'_>) {
        if !neighbors.is_active(self.from) {
            // The question itself is kept, so that it cannot circulate.
            self.unreported.clear();
            self.answer_at = None;
        }
        if self.unreported.is_empty() {
            return;
        }

        let answer_at = *self.answer_at.get_or_insert(cx.now() + GATHER);
        let expects_more = !self.awaited.is_empty() && self.unreported.len() < NAMED_MAX;
        if expects_more && cx.now() < answer_at {
            alarm.set(answer_at, cx);
            return;
        }

        self.answer_at = None;
        for nodes in core::mem::take(&mut self.unreported).chunks(NAMED_MAX) {
            cx.send(self.from, Message::Hearers { inquiry: self.inquiry, nodes: nodes.to_vec() });
        }
    }
}

fn live_nodes(membership: Option<&Membership>, neighbors: &NeighborTable) -> BTreeSet<NodeId> {
    match membership {
        Some(membership) => membership.members().announced().collect(),
        None => neighbors.active_ids().collect(),
    }
}

/// Sends a question to the nodes that would get the rumor from this one. Returns these nodes.
fn ask(
    inquiry: Inquiry,
    level: u8,
    from: Option<NodeId>,
    membership: Option<&mut Membership>,
    shared: &Shared,
    cx: &mut Cx<'_>,
) -> BTreeSet<NodeId> {
    let delegates = match (shared.config.strategy, membership) {
        (Strategy::Tree, Some(membership)) => membership.delegates(level, &shared.neighbors),
        (Strategy::Direct, _) if inquiry.origin != shared.own => Arc::default(),
        (Strategy::Tree | Strategy::Rumor { .. } | Strategy::Direct, _) => {
            let others = shared.neighbors.active_ids().filter(|peer| Some(*peer) != from);
            Arc::new([Delegates { level: LEVELS, to: others.collect() }])
        }
    };

    for Delegates { level, to } in &*delegates {
        send_shared(to, Message::WhoHeard { inquiry, level: *level }, cx);
    }
    delegates.iter().flat_map(|delegates| delegates.to.iter().copied()).collect()
}
