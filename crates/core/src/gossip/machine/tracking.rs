//! Delivery tracking: asks which nodes have received a rumor, and answers such questions.

use super::{Cx, Gossip, arm, send_shared};
use crate::{
    gossip::{
        Inquiry, Message, Origin, Strategy, Timer,
        delivery::{GATHER, Key, NAMED_MAX, Question},
        members::Delegates,
        prefix::LEVELS,
    },
    id::NodeId,
    mutation::Mutation,
};
use alloc::{collections::BTreeSet, sync::Arc, vec::Vec};

impl Gossip {
    // ---- Own rumors ----

    pub(super) fn on_follow(&mut self, sequence: u64, cx: &mut Cx<'_>) {
        let is_published = sequence > 0 && sequence < self.store.own_end();
        let follow = || self.delivery.follow(sequence, self.own.node, cx.now());
        let Some(is_new) = is_published.then(follow).flatten() else { return self.ignored.add() };
        if is_new {
            self.ask_receivers(sequence, cx);
        }
        self.report_coverage(sequence, cx);
    }

    /// Asks which nodes have received an own rumor.
    fn ask_receivers(&mut self, sequence: u64, cx: &mut Cx<'_>) {
        let live: BTreeSet<NodeId> = match &self.members {
            Some(members) => members.announced().collect(),
            None => self.neighbors.active_ids().collect(),
        };
        let Some((round, next)) = self.delivery.begin_round(sequence, live, cx.now()) else {
            return;
        };
        self.ask(Inquiry { origin: self.own, sequence, round, hops: 1 }, 0, None, cx);
        arm(Timer::Audience, &mut self.delivery_at, next, cx);
    }

    /// Reports to the application how many nodes have received an own rumor.
    fn report_coverage(&mut self, sequence: u64, cx: &mut Cx<'_>) {
        let coverage = self.delivery.coverage(sequence, |id| match &self.members {
            Some(members) => members.live().contains(id),
            None => self.neighbors.is_active(*id),
        });
        if let Some(event) = coverage {
            cx.emit(event);
        }
    }

    // ---- Questions ----

    /// Sends a question to the nodes that would get the rumor from this one. Returns these nodes.
    fn ask(
        &mut self,
        inquiry: Inquiry,
        level: u8,
        from: Option<NodeId>,
        cx: &mut Cx<'_>,
    ) -> BTreeSet<NodeId> {
        let delegates = match self.config.strategy {
            Strategy::Tree if self.members.is_some() => self.delegates(level),
            Strategy::Direct if inquiry.origin != self.own => Arc::default(),
            Strategy::Tree | Strategy::Rumor { .. } | Strategy::Direct => {
                let others = self.neighbors.active_ids().filter(|peer| Some(*peer) != from);
                Arc::new([Delegates { level: LEVELS, to: others.collect() }])
            }
        };
        for Delegates { level, to } in &*delegates {
            send_shared(to, Message::WhoHeard { inquiry, level: *level }, cx);
        }
        delegates.iter().flat_map(|delegates| delegates.to.iter().copied()).collect()
    }

    /// Another node asks which nodes have received a rumor.
    pub(super) fn on_inquiry(
        &mut self,
        from: NodeId,
        inquiry: Inquiry,
        level: u8,
        cx: &mut Cx<'_>,
    ) {
        let Inquiry { origin, sequence, .. } = inquiry;
        if origin == self.own || self.delivery.is_repeated(inquiry) {
            return cx.send(from, Message::Hearers { inquiry, nodes: Vec::new() });
        }
        let has_room = self.delivery.has_room_for((origin, sequence));
        let Some(hops) = inquiry.hops.checked_add(1).filter(|_| has_room) else {
            return self.ignored.add(); // The origin will ask again.
        };
        let awaited = self.ask(Inquiry { hops, ..inquiry }, level, Some(from), cx);
        let has_received =
            self.store.was_delivered(origin, sequence) || cx.has(Mutation::AnswersUnheard);
        let unreported = Vec::from_iter(has_received.then_some(self.own.node));
        let question =
            Question { from, inquiry, asked: cx.now(), awaited, unreported, answer_at: None };
        self.delivery.questions.insert((origin, sequence), question);
        self.answer((origin, sequence), cx);
    }

    /// A node that was asked lists receivers of a rumor.
    pub(super) fn on_receivers(
        &mut self,
        from: NodeId,
        inquiry: Inquiry,
        nodes: Vec<NodeId>,
        cx: &mut Cx<'_>,
    ) {
        let Inquiry { origin, sequence, .. } = inquiry;
        if origin == self.own {
            if self.delivery.add_receivers(sequence, nodes) {
                self.report_coverage(sequence, cx);
            }
        } else if self.delivery.on_answer(from, inquiry, nodes) {
            self.answer((origin, sequence), cx);
        }
    }

    /// The application has received a rumor. Another node may have asked for that already.
    pub(super) fn note_receipt(&mut self, origin: Origin, sequence: u64, cx: &mut Cx<'_>) {
        if let Some(question) = self.delivery.questions.get_mut(&(origin, sequence)) {
            question.unreported.push(self.own.node);
            self.answer((origin, sequence), cx);
        }
    }

    /// Reports new receivers to the node that has asked. Waits for further ones until all asked
    /// nodes have answered, a message is full, or [`GATHER`] has passed.
    fn answer(&mut self, key: Key, cx: &mut Cx<'_>) {
        let Some(question) = self.delivery.questions.get_mut(&key) else { return };
        if !self.neighbors.is_active(question.from) {
            // The question itself is kept, so that it cannot circulate.
            question.unreported.clear();
            question.answer_at = None;
        }
        if question.unreported.is_empty() {
            return;
        }
        let answer_at = *question.answer_at.get_or_insert(cx.now() + GATHER);
        let waits = !question.awaited.is_empty() && question.unreported.len() < NAMED_MAX;
        if waits && cx.now() < answer_at {
            return arm(Timer::Audience, &mut self.delivery_at, answer_at, cx);
        }
        question.answer_at = None;
        for nodes in core::mem::take(&mut question.unreported).chunks(NAMED_MAX) {
            let (inquiry, nodes) = (question.inquiry, nodes.to_vec());
            cx.send(question.from, Message::Hearers { inquiry, nodes });
        }
    }

    pub(super) fn on_delivery_timer(&mut self, cx: &mut Cx<'_>) {
        self.delivery_at = None;
        let (followed, questions) = self.delivery.due(cx.now());
        for sequence in followed {
            self.ask_receivers(sequence, cx);
            self.report_coverage(sequence, cx); // Members may have joined or left.
        }
        for key in questions {
            self.answer(key, cx);
        }
        if let Some(next) = self.delivery.next_due() {
            arm(Timer::Audience, &mut self.delivery_at, next, cx);
        }
    }
}
