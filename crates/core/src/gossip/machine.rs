//! The state machine: passes each input to its part, and connects the parts where an input concerns
//! several of them.

use super::{
    Command, Content, Event, Gossip, Have, Member, Message, Neighbors, Origin, Rumor, Strategy,
    Timer, Topic, WANT_RUMORS, anti_entropy, comparison,
    delivery::Delivery,
    effects::Cx,
    forwarding, membership,
    neighbors::{LinkState, Neighbor},
    prefix::LEVELS,
    publisher::{Outlet, Publisher},
    receipts,
    repair::{self, Repair},
    shared::Shared,
    store::Retained,
};
use crate::{
    id::NodeId,
    mutation::Mutation,
    protocol::{Input, InputOf, Protocol},
    time::Time,
};
use alloc::vec::Vec;
use bytes::Bytes;

/// If more rumors than this are missing before a direct one, the two nodes were disconnected.
const LOST_MAX: u64 = 2;

impl Protocol for Gossip {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Cx<'_>) {
        match input {
            Input::Start(_) => self.on_start(cx),
            Input::Message { from, message } => self.on_message(from, message, cx),
            Input::Timer(timer) => self.on_timer(timer, cx),
            Input::Command(command) => self.on_command(command, cx),
            Input::LinkUp(peer) => self.on_link_up(peer, cx),
            Input::LinkDown(peer) => self.on_link_down(peer, cx),
            Input::Appended(_) => {}
        }

        // Any input can confirm chunks, or close a gap that rumors wait for.
        if self.publisher.is_sending_chunks() {
            let (publisher, mut outlet) = self.publisher_and_outlet();
            publisher.send_chunks(&mut outlet, cx);
            self.receipts.schedule(&self.shared.store, cx);
        }
        self.delivery.deliver_in_order(&self.shared, cx);

        if cx.checks_invariants() {
            self.check_invariants();
        }
    }
}

impl Gossip {
    // ---- Inputs ----

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.publisher.start(&mut self.shared, cx.now());
        anti_entropy::start(&mut self.shared, cx);
        if let Some(membership) = &mut self.membership {
            membership.start(cx);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        if let Message::Neighbor { hash, answer, .. } = message {
            return self.on_greeting(from, hash, answer, cx);
        }

        let is_neighbor = self.note_message(from, cx.now()) || self.adopt(from, cx);
        if !is_neighbor {
            return self.shared.ignore();
        }

        let Self { delivery, repair, membership, shared, .. } = self;
        match message {
            Message::Neighbor { .. } => unreachable!("handled above"),
            Message::Rumor(rumor) => self.on_rumor(from, rumor, LEVELS, cx),
            Message::Delegated { level, rumor } => self.on_rumor(from, rumor, level, cx),
            Message::Rumors { origin, first, said: batch } => {
                self.on_batch(from, origin, first, batch, cx);
            }

            Message::Prune => shared.set_eager(from, false),
            Message::Graft => shared.set_eager(from, true),
            Message::Known { origin, sequence } => {
                forwarding::on_known(from, origin, sequence, shared, cx);
            }

            Message::Hash(hash) => {
                // A member of a joined network asks for confirmations only with its table.
                let is_report =
                    membership.as_ref().is_some_and(|it| it.members().get(from).is_some());
                comparison::on_hash(from, hash, is_report, repair, shared, cx);
            }
            Message::Digest { have, answer: false } => {
                self.on_digest(from, have, LinkState::Synced, cx);
            }
            Message::Digest { have, answer: true } => {
                self.on_digest(from, have, LinkState::Listed, cx);
                comparison::send_difference(from, &self.shared, cx);
            }
            Message::Difference(have) => self.on_digest(from, have, LinkState::Listed, cx),
            Message::Parts { what, parts, answer } => {
                comparison::on_parts(from, what, &parts, answer, membership.as_mut(), shared, cx);
            }
            Message::Table { hash, rumors, watch_me, .. } => {
                let is_report = watch_me == Some(true);
                comparison::on_table(from, hash, is_report, membership.as_mut(), shared, cx);
                if let Some(hash) = rumors {
                    if let Some(membership) = membership {
                        comparison::answer_first_agreement(from, hash, membership, shared, cx);
                    }
                    comparison::on_hash(from, hash, is_report, repair, shared, cx);
                }
            }

            Message::WantReceipt(have) => self.on_receipt_request(from, have, cx),
            Message::Receipt(have) => self.on_receipt(from, have, cx),

            Message::Want { ranges, .. } => repair::answer_request(from, &ranges, shared, cx),
            Message::Forgotten(ranges) => repair.on_forgotten(from, &ranges, shared, cx),

            Message::Members { level, members } => self.on_members(from, level, members, cx),
            Message::Ping { member, asker } => {
                membership::answer_ping(from, member, asker, shared, cx);
            }
            Message::Ack { member, asker } => self.on_ack(from, member, asker, cx),

            Message::WhoHeard { inquiry, level } => {
                let tracking = delivery.tracking();
                tracking.on_inquiry(from, inquiry, level, membership.as_mut(), shared, cx);
            }
            Message::Hearers { inquiry, nodes } => {
                let tracking = delivery.tracking();
                tracking.on_receivers(from, inquiry, nodes, membership.as_ref(), shared, cx);
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        let Self { forwarding, delivery, repair, membership, shared, .. } = self;
        match (timer, membership.as_mut()) {
            (Timer::Flush, _) => forwarding.on_flush(shared, cx),
            (Timer::Round, _) => forwarding.on_round(shared, cx),
            (Timer::Want, membership) => repair.on_timer(membership.as_deref(), shared, cx),
            (Timer::Audience, membership) => delivery.tracking().on_timer(membership, shared, cx),
            (Timer::Receipt, membership) => self.receipts.on_timer(membership, shared, cx),
            (Timer::AntiEntropy, _) => self.on_anti_entropy(cx),
            (Timer::Relink, Some(membership)) => membership.relink(&shared.neighbors, cx),
            (Timer::Watch, Some(membership)) => membership.on_watch(shared, cx),
            (Timer::Relink | Timer::Watch, None) => {}
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_>) {
        let Self { delivery, membership, shared, .. } = self;
        match (command, membership.as_mut()) {
            (Command::Publish { ticket, topic, payload }, _) => {
                let (publisher, mut outlet) = self.publisher_and_outlet();
                publisher.publish(ticket, topic, payload, &mut outlet, cx);
            }
            (Command::Follow { sequence }, membership) => {
                delivery.tracking().follow(sequence, membership, shared, cx);
            }
            (Command::Unfollow { sequence }, membership) => {
                delivery.tracking().unfollow(sequence, membership, shared, cx);
            }
            (Command::WantReceipt(origin), _) => self.want_receipt(origin, cx),
            (Command::Confirm, _) => comparison::greet_all(shared, cx),
            (Command::InOrder(wanted), _) => delivery.set_in_order(wanted, &shared.store),
            (Command::AddNeighbor(peer), _) => self.on_add_neighbor(peer, cx),

            // The other commands have a meaning only in a joined network.
            (_, None) => {}
            (Command::Join { name, address }, Some(membership)) => {
                membership.join(name, address, &shared.neighbors, cx);
            }
            (Command::Leave, Some(membership)) => membership.leave(&shared.neighbors, cx),
            (Command::Forget(peer), Some(membership)) => membership.forget(peer, shared, cx),
            (Command::Remember { name, address }, Some(membership)) => {
                membership.remember(name, address);
            }
            (Command::Absent(peer), Some(membership)) => membership.on_absent(peer, shared, cx),
            (Command::Latency(latency), Some(membership)) => membership.on_latency(latency, cx),
        }
    }

    /// Drops what has expired, and compares with the next neighbour.
    fn on_anti_entropy(&mut self, cx: &mut Cx<'_>) {
        let shared = &mut self.shared;
        self.delivery.expire(shared, cx);
        shared.expire(cx.now());

        let needs_confirmation = self.publisher.needs_confirmation(&shared.store);
        self.anti_entropy.on_timer(needs_confirmation, self.membership.as_mut(), shared, cx);
    }

    fn publisher_and_outlet(&mut self) -> (&mut Publisher, Outlet<'_>) {
        let Self { publisher, forwarding, delivery, membership, shared, .. } = self;
        (publisher, Outlet { forwarding, delivery, membership: membership.as_mut(), shared })
    }

    // ---- Rumors ----

    /// Handles a pushed or requested rumor. A level below [`LEVELS`] delegates it to this node.
    fn on_rumor(&mut self, from: NodeId, rumor: Rumor, level: u8, cx: &mut Cx<'_>) {
        let Rumor { origin, sequence, .. } = rumor;
        let last = rumor.last();
        if !self.shared.is_valid(&rumor) || !self.shared.store.has_room_for(origin) {
            return self.shared.ignore();
        }

        self.name_stream(origin, cx);
        self.shared.note_has(from, origin, sequence, last);

        if sequence == last {
            return self.on_part(from, &rumor, level, cx);
        }

        // A repair may have brought some messages of this block.
        let mut first = sequence;
        while first <= last {
            let part = rumor.part(first..=last.min(self.shared.store.last_like(origin, first)));
            self.on_part(from, &part, level, cx);
            first += part.count();
        }
    }

    /// Handles a valid rumor whose messages are all known, or all unknown.
    fn on_part(&mut self, from: NodeId, rumor: &Rumor, level: u8, cx: &mut Cx<'_>) {
        // A rumor can arrive over several paths. Suppose A pushes it to B and C, and B forwards it
        // to C. If C took the second copy as new, it would deliver and forward the rumor again.
        let is_known = self.shared.store.knows(rumor.origin, rumor.sequence);
        if is_known && !cx.has(Mutation::NoDeduplication) {
            self.on_duplicate(from, rumor, level, cx);
        } else if self.shared.store.admits(rumor) {
            self.on_new_rumor(from, rumor, level, cx);
        }
        // A rumor without room stays unknown, so neighbours will announce it again.
    }

    /// Handles requested rumors with consecutive numbers.
    fn on_batch(
        &mut self,
        from: NodeId,
        origin: Origin,
        first: u64,
        batch: Vec<(u32, Topic, Bytes)>,
        cx: &mut Cx<'_>,
    ) {
        let batch = batch.into_iter().take(WANT_RUMORS);
        for (sequence, (hops, topic, payload)) in (first..u64::MAX).zip(batch) {
            let content = Content::User { topic, payload };
            self.on_rumor(from, Rumor { origin, sequence, hops, content }, LEVELS, cx);
        }
    }

    /// Stores a rumor, delivers it and passes it on.
    fn on_new_rumor(&mut self, from: NodeId, rumor: &Rumor, level: u8, cx: &mut Cx<'_>) {
        let Self { forwarding, delivery, repair, membership, shared, .. } = self;
        let Rumor { origin, sequence, .. } = *rumor;
        let arrival = repair.on_arrival(rumor, from);
        let is_repaired = level == LEVELS && arrival.asked.contains(&from);
        shared.counters.received.add_many(rumor.count());

        let retained = Retained {
            from: Some(from),
            asked: arrival.asked,
            overdue: if is_repaired { arrival.overdue } else { None },
            ..Retained::new(rumor.clone(), level, cx.now())
        };
        let is_new_stream = shared.store.insert(retained);
        if is_new_stream && let Some(membership) = membership {
            membership.note_stream(origin, &mut shared.store);
        }

        delivery.deliver_if_named(rumor, shared, cx);

        if is_repaired {
            shared.counters.repaired.add_many(rumor.count());
            shared.counters.user_repaired.add_many(rumor.user_messages());

            repair.on_answer(from, arrival.request, rumor, cx);
            if membership.as_ref().is_none_or(|it| it.announces_repairs(cx.now())) {
                forwarding.on_repaired(origin, shared, cx);
            }
        } else {
            if let Some(overdue) = arrival.overdue {
                forwarding::on_late_push(overdue, from, repair, shared, cx);
            }
            forwarding.forward(rumor, level, membership.as_mut(), shared, cx);
            self.find_gaps(from, origin, sequence, cx);
        }

        self.shared.store.expire(cx.now());
    }

    fn on_duplicate(&mut self, from: NodeId, rumor: &Rumor, level: u8, cx: &mut Cx<'_>) {
        let Self { forwarding, repair, membership, shared, .. } = self;
        shared.counters.duplicates.add_many(rumor.count());
        shared.counters.user_duplicates.add_many(rumor.user_messages());

        let mut was_requested = false;
        if let Some(retained) = shared.store.get_mut(rumor.origin, rumor.sequence) {
            if level < retained.level {
                // The first copy came by repair or a wrong table, and covered fewer members.
                // If this one comes in parts, all of them are forwarded.
                if rumor.last() == retained.rumor.last() {
                    retained.level = level;
                }
                forwarding.forward(rumor, level, membership.as_mut(), shared, cx);
                return;
            }
            was_requested = retained.asked.contains(&from);
        }

        if was_requested {
            repair.on_answer(from, None, rumor, cx);
        }
        forwarding.on_duplicate(from, rumor, was_requested, repair, shared, cx);
    }

    /// Requests the missing rumors that precede a pushed one.
    fn find_gaps(&mut self, from: NodeId, origin: Origin, sequence: u64, cx: &mut Cx<'_>) {
        match self.shared.config.strategy {
            // In a joined network, all rumors of an origin take the same path, one after the other.
            Strategy::Tree if self.membership.is_some() => {
                self.repair.expect_earlier(from, origin, sequence, &mut self.shared, cx);
            }

            // The origin has sent all earlier rumors to this node as well.
            Strategy::Direct if from == origin.node => {
                let was_complete = self.repair.missing().total() == 0;
                let have = Have { origin, up_to: sequence + 1, beyond: Vec::new() };
                self.on_digest(from, alloc::vec![have], LinkState::Synced, cx);

                if was_complete && self.repair.missing().total() > LOST_MAX {
                    // Rumors of other nodes on its side are probably missing, too.
                    cx.send(from, Message::Hash(self.shared.store.hash()));
                }
            }

            Strategy::Tree | Strategy::Rumor { .. } | Strategy::Direct => {}
        }
    }

    /// A neighbour has described what it has. Requests what is missing here, and advances its link.
    fn on_digest(&mut self, from: NodeId, have: Vec<Have>, link: LinkState, cx: &mut Cx<'_>) {
        for have in have {
            self.on_have(from, have, cx);
        }

        if let Some(neighbor) = self.shared.neighbors.get_mut(from) {
            neighbor.advance(link);
        }
        self.repair.arm(cx);
    }

    /// Notes what a neighbour has of one stream, and which of those rumors are missing here.
    fn on_have(&mut self, from: NodeId, have: Have, cx: &mut Cx<'_>) {
        let origin = have.origin;
        let Some(sequences) = self.shared.read_have(have) else { return self.shared.ignore() };
        let is_expected = self.shared.neighbors.get(from).is_some_and(Neighbor::is_synced);

        self.name_stream(origin, cx);
        self.repair.add_missing(origin, &sequences, is_expected, &self.shared.store, cx.now());
        self.shared.note_has_all(from, origin, &sequences);
    }

    // ---- Receipts ----

    fn want_receipt(&mut self, origin: Origin, cx: &mut Cx<'_>) {
        let shared = &self.shared;
        if origin == shared.own && shared.store.first_unconfirmed().is_some() {
            self.receipts.want(self.publisher.accepted_end(shared), &shared.store, cx);
        } else {
            let peers: Vec<NodeId> = shared.neighbors.active_ids().collect();
            receipts::request(&peers, origin, &shared.store, cx);
        }
    }

    fn on_receipt_request(&mut self, from: NodeId, have: Have, cx: &mut Cx<'_>) {
        let origin = have.origin;
        self.on_have(from, have, cx);
        self.repair.arm(cx);

        receipts::answer(from, origin, &self.shared.store, cx);
    }

    fn on_receipt(&mut self, from: NodeId, have: Have, cx: &mut Cx<'_>) {
        let origin = have.origin;
        let before = self.shared.store.unconfirmed();
        let Some(whole) = self.shared.read_have(have.clone()) else { return self.shared.ignore() };
        self.on_have(from, have, cx);
        self.repair.arm(cx);

        if let Some(neighbor) = self.shared.neighbors.get_mut(from) {
            neighbor.note_receipt(origin, &whole);
        }
        if self.shared.store.unconfirmed() < before {
            self.receipts.on_progress(from, cx.now());
        }
    }

    // ---- Members ----

    /// Takes the record of a stream from the member table. This happens when the stream has rumors,
    /// since most members publish none.
    fn name_stream(&mut self, origin: Origin, cx: &mut Cx<'_>) {
        if let Some(membership) = &self.membership
            && !self.shared.store.knows(origin, 0)
            && let Some(member) = membership.members().instance(origin)
        {
            let record = member.stream_record();
            add_record(record, &mut self.repair, &mut self.delivery, &mut self.shared, cx);
        }
    }

    fn on_members(&mut self, from: NodeId, level: u8, records: Vec<Member>, cx: &mut Cx<'_>) {
        let Self { delivery, repair, membership, shared, .. } = self;
        let Some(membership) = membership else { return };

        membership.on_members(from, level, records, shared, cx, |record, shared, cx| {
            add_record(record, repair, delivery, shared, cx);
        });
    }

    fn on_ack(&mut self, from: NodeId, member: NodeId, asker: NodeId, cx: &mut Cx<'_>) {
        if asker != self.shared.own.node {
            membership::relay_ack(from, member, asker, &self.shared, cx);
        } else if let Some(membership) = &mut self.membership {
            membership.on_ack(member, cx);
        }
    }

    // ---- Links and neighbours ----

    fn on_link_up(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        if let Some(membership) = &mut self.membership {
            membership.reset_routes();
        }

        let is_direct = self.shared.config.strategy == Strategy::Direct;
        let has_only_own_record = self.shared.store.has_only_own_record();
        let Some(neighbor) = self.shared.admit_neighbor(peer) else { return };
        neighbor.connect();

        if neighbor.is_accepted() && is_direct && has_only_own_record {
            // This node has nothing to compare. If the peer has something, it sends a greeting.
            neighbor.skip_greeting();
            cx.emit(Event::NeighborUp(peer));
        } else if neighbor.is_accepted() {
            self.activate_and_greet(peer, cx);
        }

        if let Some(membership) = &mut self.membership {
            membership.on_link_up(peer, cx);
        }
    }

    fn on_link_down(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        if let Some(membership) = &mut self.membership {
            membership.reset_routes();
        }

        let was_known = self.shared.neighbors.disconnect(peer);
        if !was_known {
            return;
        }

        self.repair.forget_requests_to(peer, cx);
        if let Some(membership) = &mut self.membership {
            membership.on_link_down(peer, &mut self.shared, cx);
        }
    }

    /// A peer greets this node as its neighbour.
    fn on_greeting(&mut self, from: NodeId, hash: u64, answer: bool, cx: &mut Cx<'_>) {
        let Some(neighbor) = self.shared.admit_neighbor(from) else { return };
        let was_active = neighbor.is_active();
        neighbor.accept();
        if !neighbor.is_linked() {
            return; // It gets an answer when the link is up.
        }

        if !was_active {
            self.activate(from, cx);
        } else if answer {
            // It does not know this node, so it may be another instance, which has nothing yet.
            neighbor.reset();
            self.repair.forget_requests_to(from, cx);
        }

        self.note_message(from, cx.now());
        comparison::on_greeting(from, hash, answer, &mut self.shared, cx);
    }

    /// Adds a listed neighbour. Without a link, the exchange begins when the link comes up.
    fn on_add_neighbor(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        let Neighbors::Listed(listed) = &mut self.shared.config.neighbors else { return };
        if !listed.insert(peer) {
            return;
        }

        let Some(neighbor) = self.shared.neighbors.get_mut(peer) else { return };
        let was_accepted = neighbor.is_accepted();
        neighbor.accept();

        if !was_accepted && neighbor.is_linked() {
            self.activate_and_greet(peer, cx);
        }
    }

    /// Notes that a message has arrived from a peer. Returns whether it is a neighbour.
    fn note_message(&mut self, from: NodeId, now: Time) -> bool {
        let Some(neighbor) = self.shared.neighbors.get_mut(from) else { return false };
        neighbor.advance(LinkState::Responsive);

        if let Some(membership) = &mut self.membership {
            membership.note_alive(from, now);
        }
        neighbor.is_accepted()
    }

    /// Accepts a peer whose greeting was lost. Returns false if there are too many neighbours.
    fn adopt(&mut self, from: NodeId, cx: &mut Cx<'_>) -> bool {
        let Some(neighbor) = self.shared.admit_neighbor(from) else { return false };
        neighbor.accept();

        if neighbor.is_linked() {
            self.activate_and_greet(from, cx);
        }
        self.note_message(from, cx.now())
    }

    fn activate_and_greet(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        self.activate(peer, cx);
        cx.send(peer, Message::greeting(self.shared.store.hash(), true));
    }

    /// Begins to exchange rumors with a peer.
    fn activate(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        if let Some(neighbor) = self.shared.neighbors.get_mut(peer) {
            neighbor.reset();
        }

        cx.emit(Event::NeighborUp(peer));
        self.forwarding.on_neighbor_up(&self.shared, cx);
        self.receipts.on_neighbor_up(&self.shared.store, cx);
    }
}

/// Stores a record from the member table, and delivers the rumors that have waited for it.
fn add_record(
    record: Rumor,
    repair: &mut Repair,
    delivery: &mut Delivery,
    shared: &mut Shared,
    cx: &mut Cx<'_>,
) {
    if !shared.store.admits(&record) {
        return;
    }

    let origin = record.origin;
    repair.cancel_record(origin);
    shared.store.insert(Retained::new(record, LEVELS, cx.now()));
    delivery.deliver_held(origin, shared, cx);
}
