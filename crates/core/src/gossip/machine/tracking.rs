//! Delivery tracking: asks which nodes have received a rumor, and answers such questions.

use super::{Cx, Gossip, send_shared};
use crate::{
    gossip::{
        Inquiry, Message, Origin, Strategy, Timer,
        delivery::{Answer, Key, NAMED_MAX},
        members::Delegates,
        prefix::LEVELS,
    },
    id::NodeId,
    mutation::Mutation,
    time::Time,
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
        let living: BTreeSet<NodeId> = match &self.members {
            Some(members) => members.announced().collect(),
            None => self.neighbors.active_ids().collect(),
        };
        let Some((round, next)) = self.delivery.begin_round(sequence, living, cx.now()) else {
            return;
        };
        self.ask(Inquiry { origin: self.own, sequence, round, hops: 1 }, 0, None, cx);
        self.arm_delivery(next, cx);
    }

    /// Reports to the application how many nodes have received an own rumor.
    fn report_coverage(&mut self, sequence: u64, cx: &mut Cx<'_>) {
        let (members, neighbors) = (&self.members, &self.neighbors);
        let coverage = self.delivery.coverage(sequence, |id| match members {
            Some(members) => members.live().contains(id),
            None => neighbors.is_active(*id),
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
        let receiver = has_received.then_some(self.own.node);
        self.delivery.add_question(from, inquiry, awaited, receiver, cx.now());
        self.answer((origin, sequence), cx);
    }

    /// A node that was asked names receivers.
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
        if self.delivery.on_receipt((origin, sequence), self.own.node) {
            self.answer((origin, sequence), cx);
        }
    }

    fn answer(&mut self, key: Key, cx: &mut Cx<'_>) {
        let asker = self.delivery.asker(key);
        let can_reach_asker = asker.is_some_and(|asker| self.neighbors.is_active(asker));
        match self.delivery.answer(key, can_reach_asker, cx.now()) {
            Answer::Nothing => {}
            Answer::Later(at) => self.arm_delivery(at, cx),
            Answer::Send { to, inquiry, nodes } => {
                for nodes in nodes.chunks(NAMED_MAX) {
                    cx.send(to, Message::Hearers { inquiry, nodes: nodes.to_vec() });
                }
            }
        }
    }

    // ---- Timer ----

    pub(super) fn on_delivery_timer(&mut self, cx: &mut Cx<'_>) {
        let (followed, questions) = self.delivery.take_due(cx.now());
        for sequence in followed {
            self.ask_receivers(sequence, cx);
            self.report_coverage(sequence, cx); // Members may have come or gone.
        }
        for key in questions {
            self.answer(key, cx);
        }
        if let Some(next) = self.delivery.next_due() {
            self.arm_delivery(next, cx);
        }
    }

    fn arm_delivery(&mut self, at: Time, cx: &mut Cx<'_>) {
        if self.delivery.schedule(at) {
            cx.set_timer(Timer::Audience, at.since(cx.now()));
        }
    }
}
