//! Catch-up and joining: fetches the missing part of the order, and answers nodes that do the same.

use super::{
    catch_up::{ANNOUNCEMENT, CatchUp, Part, PartOutcome},
    journal::Journal,
    resend::{PART_MESSAGES_MAX, PartLimit},
    snapshot::{Answer, Donation, NO_SNAPSHOT, PATIENCE},
    state::{Cx, Multicast, Order},
    transfers::TRANSFER_BYTES,
    types::{Body, Delivery, Event, Message, SNAPSHOT_BYTES_MAX, Timer},
};
use crate::{id::NodeId, mutation::Mutation};
use alloc::vec::Vec;
use bytes::Bytes;

/// A node that is this close to the end of the order may ask to join.
const NEAR: u64 = 1024;

impl Multicast {
    /// The catch-up together with the order that it extends, if this node is catching up.
    fn catching_up(&mut self) -> Option<(&mut CatchUp, &mut Order)> {
        let catch_up = self.catch_up.as_mut()?;
        let order = match &mut self.membership {
            Some(member) => &mut member.order,
            None => self.order.as_mut()?,
        };
        Some((catch_up, order))
    }

    /// Sets the group that this node wants to join, so that no source in another one answers it.
    pub(crate) fn want_group(&mut self, group_id: u64) {
        self.order_mut().wanted_group = group_id;
    }

    pub(super) fn on_catch_up(&mut self, sources: Vec<NodeId>, cx: &mut Cx<'_>) {
        // A member only needs what comes before its view.
        let base = self.catch_up.as_ref().and_then(|catch_up| catch_up.base);
        if self.membership.is_none() || base.is_some() {
            self.catch_up_to(base, sources, cx);
        }
    }

    /// Catches up to position `base` if this node is in a view, or else without end.
    pub(super) fn catch_up_to(&mut self, base: Option<u64>, sources: Vec<NodeId>, cx: &mut Cx<'_>) {
        let mut catch_up = CatchUp::new(sources, base, cx.now());
        if let Some(before) = self.catch_up.take() {
            catch_up.continue_download(before);
        }
        self.catch_up = Some(catch_up);

        if let Some((catch_up, order)) = self.catching_up() {
            cx.set_timer(Timer::Learn, order.config.repeat);
            request_next(catch_up, order, cx);
        }
    }

    pub(super) fn end_catch_up(&mut self, cx: &mut Cx<'_>) {
        if self.catch_up.take().is_some() {
            cx.cancel_timer(Timer::Learn);
        }
    }

    /// Continues after a pause, when the application has read or the disk has caught up.
    pub(super) fn resume_catch_up(&mut self, cx: &mut Cx<'_>) {
        if let Some((catch_up, order)) = self.catching_up()
            && catch_up.is_paused
            && !is_catch_up_paused(order)
            && !catch_up.is_complete(order.position)
        {
            request_next(catch_up, order, cx);
        }
    }

    /// Tells the catch-up whether the disk is full, and whether this node does without a place.
    pub(crate) fn limit_catch_up(&mut self, is_full: bool, rests: bool, cx: &mut Cx<'_>) {
        let journal = self.order_mut().journal.as_mut();
        if journal.is_some_and(|journal| journal.note_disk(is_full, rests)) {
            self.resume_catch_up(cx);
        }
    }

    pub(super) fn on_catch_up_timer(&mut self, cx: &mut Cx<'_>) {
        let Some((catch_up, order)) = self.catching_up() else { return };
        cx.set_timer(Timer::Learn, order.config.repeat);

        let source = catch_up.source();
        if let Some(next) = catch_up.on_timeout(order.position, order.config.snapshots, cx.now()) {
            order.miss(next, cx);
        }

        request_next(catch_up, order, cx);
        if catch_up.source() != source {
            self.ask_all_survivors(cx);
        }
        self.join_if_complete(cx);
    }

    /// Asks the remaining sources after a loss, because the gap begins only where all of them end (T12).
    pub(super) fn ask_all_survivors(&mut self, cx: &mut Cx<'_>) {
        if let Some((catch_up, order)) = self.catching_up()
            && catch_up.end_of_loss(order.position).is_some()
        {
            let body = Body::Learn { from: order.position + 1 };
            cx.send_many(&catch_up.other_sources().collect(), Message { view: 0, body });
        }
    }

    /// Accepts the loss at the own position, because the view ends. A member that stayed mute would report no memory, and
    /// the group would wait for the one whose failure ends the view (V5).
    pub(super) fn give_up_sharing(&mut self, cx: &mut Cx<'_>) {
        let Some((catch_up, order)) = self.catching_up() else { return };
        if !catch_up.follows_loss {
            return;
        }

        if let Some(next) = catch_up.end_of_loss(order.position) {
            order.miss(next, cx);
        }
        self.join(cx);
    }

    /// Takes a catch-up chunk. Its sender has delivered everything up to position `last`.
    pub(super) fn on_chunk(
        &mut self,
        from: NodeId,
        requested: u64,
        deliveries: Vec<Delivery>,
        last: u64,
        cx: &mut Cx<'_>,
    ) {
        if let Some((catch_up, order)) = self.catching_up()
            && catch_up.has_source(from)
        {
            let first = deliveries.first().map_or(last.saturating_add(1), |first| first.position);
            let is_usable = if first <= order.position + 1 {
                true
            } else if let Some(next) = catch_up.end_of_loss(order.position)
                && requested == order.position + 1
                && first >= next
            {
                // This source has passed the gap, so it has found that no survivor has more.
                order.miss(next, cx);
                false
            } else if catch_up.expects(from, requested, order.position) {
                skip_gap(catch_up, order, first, cx)
            } else {
                catch_up.on_unexpected(from, requested, order.position);
                false
            };

            if is_usable {
                take_chunk(catch_up, order, deliveries, last, cx);
            }
        }

        self.join_if_complete(cx);
    }

    /// Skips the messages before this view if no member has them.
    pub(super) fn on_source_behind(&mut self, from: NodeId, view: u64, last: u64, cx: &mut Cx<'_>) {
        if let Some((catch_up, order)) = self.catching_up()
            && catch_up.view_of_newcomers == Some(view)
            && let Some(next) = catch_up.on_behind(from, last, order.position)
        {
            order.miss(next, cx);
            self.join_if_complete(cx);
        }
    }

    /// Takes a part of a snapshot. Returns false if it is invalid.
    pub(super) fn on_loaded(&mut self, from: NodeId, part: &Part, cx: &mut Cx<'_>) -> bool {
        let Some((catch_up, order)) = self.catching_up() else { return true };
        match catch_up.on_part(from, part, order.position, cx.now()) {
            PartOutcome::Invalid => return false,
            PartOutcome::Nothing => return true,
            PartOutcome::Partial => {}
            PartOutcome::Complete(state) => {
                order.restore_state(part.position, state, cx);
                catch_up.note_progress();
            }
        }

        if !catch_up.is_complete(order.position) {
            request_next(catch_up, order, cx);
        }
        self.join_if_complete(cx);
        true
    }

    /// Takes part in the view once this node has everything from before it. With a durable log it
    /// must be on disk, because the others will rely on it (T9).
    pub(super) fn join_if_complete(&mut self, cx: &mut Cx<'_>) {
        let Some((catch_up, order)) = self.catching_up() else { return };
        let is_durable = order.journal.as_ref().is_none_or(Journal::is_catch_up_durable);
        if catch_up.is_complete(order.position) && is_durable {
            self.join(cx);
        }
    }

    fn join(&mut self, cx: &mut Cx<'_>) {
        if let Some(member) = &mut self.membership {
            member.on_caught_up(cx);
            self.end_catch_up(cx);
        }
    }
}

/// Whether the application does not read, or the disk is behind or full.
fn is_catch_up_paused(order: &Order) -> bool {
    order.is_paused() || order.journal.as_ref().is_some_and(|it| it.is_behind() || it.lacks_room())
}

fn request_next(catch_up: &mut CatchUp, order: &Order, cx: &mut Cx<'_>) {
    catch_up.is_paused = is_catch_up_paused(order);
    if let Some((source, body)) = catch_up.next_request(order.position, cx.now()) {
        let view = if catch_up.base.is_none() { order.wanted_group } else { 0 };
        cx.send(source, Message { view, body });
    }
}

/// Handles a chunk that begins too late, at position `first`. Returns whether it can be used after
/// all, because no source keeps the messages before it.
fn skip_gap(catch_up: &mut CatchUp, order: &mut Order, first: u64, cx: &mut Cx<'_>) -> bool {
    catch_up.note_gap(first);
    if let Some(next) = catch_up.next_source(order.position, order.config.snapshots, cx.now()) {
        order.miss(next, cx);
    }
    if catch_up.is_complete(order.position) {
        return false;
    }

    let follows = first <= order.position + 1;
    if !follows {
        request_next(catch_up, order, cx);
    }
    follows
}

fn take_chunk(
    catch_up: &mut CatchUp,
    order: &mut Order,
    deliveries: Vec<Delivery>,
    last: u64,
    cx: &mut Cx<'_>,
) {
    let before = order.position;
    for delivery in deliveries {
        // Messages of the view are received there. Unread ones are requested again.
        if catch_up.is_complete(order.position) || order.is_paused() {
            break;
        }
        if delivery.position == order.position + 1 {
            order.deliver_from_chunk(delivery, cx);
        }
    }

    let has_progress = order.position > before;
    if has_progress {
        catch_up.note_progress();
    }

    if !catch_up.is_reported && last <= order.position + NEAR {
        catch_up.is_reported = true;
        cx.emit(Event::Learned);
    }

    if has_progress && last > order.position && !catch_up.is_complete(order.position) {
        request_next(catch_up, order, cx);
    }
}

// ---- Answers to other nodes ----

impl Multicast {
    /// Answers a request for the order from position `first` on. Returns false if it is invalid.
    pub(super) fn on_catch_up_request(&self, from: NodeId, first: u64, cx: &mut Cx<'_>) -> bool {
        if first == 0 {
            return false;
        }

        let view = self.catch_up.as_ref().and_then(|catch_up| catch_up.view_of_newcomers);
        self.order().send_chunk(from, first, view.unwrap_or(0), cx);
        true
    }
}

impl Order {
    /// Sends a catch-up chunk from position `first` on. A node that was never a member does not
    /// answer. `view` is 0, unless this node is behind in a view of newcomers.
    fn send_chunk(&self, to: NodeId, first: u64, view: u64, cx: &mut Cx<'_>) {
        if self.incarnation == 0 && self.position == 0 {
            return;
        }

        let mut limit = PartLimit::default();
        let kept = self.history.consecutive(first).take(PART_MESSAGES_MAX);
        let deliveries: Vec<_> =
            kept.take_while(|delivery| limit.admits(&delivery.payload)).cloned().collect();
        let position = self.position;

        let bytes: usize = deliveries.iter().map(|delivery| delivery.payload.len()).sum();
        if bytes >= TRANSFER_BYTES {
            let body = Body::Lesson { from: ANNOUNCEMENT, deliveries: Vec::new(), position };
            cx.send(to, Message { view: 0, body });
        }

        cx.send(to, Message { view, body: Body::Lesson { from: first, deliveries, position } });
    }

    /// Sends a part of a snapshot. If there is none, asks the application for one at this position,
    /// so that it includes exactly the messages delivered so far.
    pub(super) fn on_load(
        &mut self,
        from: NodeId,
        snapshot: u64,
        offset: u64,
        cx: &mut Cx<'_>,
    ) -> bool {
        if !self.config.snapshots || self.position == 0 {
            cx.send(from, Message { view: 0, body: NO_SNAPSHOT });
            return true;
        }

        // A snapshot is useless without the messages that follow it.
        let position = self.position;
        let is_useful = |donation: &Donation| self.history.follows(donation.position, position);
        if !self.donation.as_ref().is_some_and(is_useful) {
            let name = cx.random().max(1);
            self.donation =
                Some(Donation { name, position, answer: Answer::Pending, receiver: from });
            self.history.hold(Some(position));
            cx.emit(Event::SnapshotWanted { position });
        }

        self.send_part(from, snapshot, offset, cx)
    }

    /// Sends a part of the donated snapshot. Returns false if the snapshot has no such part.
    fn send_part(&mut self, to: NodeId, snapshot: u64, offset: u64, cx: &mut Cx<'_>) -> bool {
        let Some(donation) = &mut self.donation else { return true };
        donation.receiver = to;
        if donation.answer != Answer::Refused {
            cx.set_timer(Timer::Snapshot, PATIENCE);
        }

        // A pending snapshot is sent when the application answers.
        if donation.answer == Answer::Pending {
            return true;
        }
        let Some(body) = donation.part(snapshot, offset, self.config.fragment_bytes) else {
            return false;
        };

        // An empty part announces a large one.
        if let Body::Loaded { snapshot, position, size, offset, ref bytes } = body
            && bytes.len() >= TRANSFER_BYTES
        {
            let body = Body::Loaded { snapshot, position, size, offset, bytes: Bytes::new() };
            cx.send(to, Message { view: 0, body });
        }

        cx.send(to, Message { view: 0, body });
        true
    }

    /// Takes the snapshot that the application provides, or its refusal.
    pub(super) fn on_snapshot(&mut self, position: u64, state: Option<Bytes>, cx: &mut Cx<'_>) {
        let Some(donation) = &mut self.donation else { return };
        if donation.position != position || donation.answer != Answer::Pending {
            return;
        }

        // The snapshot keeps the position at which it was requested (T8). Suppose that was 10, and
        // this member delivers 11 and 12 before the application answers. Labelled 12, the state
        // would make the newcomer continue at 13, and silently lack two messages.
        if cx.has(Mutation::MisplacesSnapshots) {
            donation.position = self.position;
        }

        match state {
            Some(state) if state.len() <= SNAPSHOT_BYTES_MAX => {
                donation.answer = Answer::State(state);
            }
            _ => {
                donation.answer = Answer::Refused;
                self.history.hold(None);
            }
        }

        let receiver = donation.receiver;
        self.send_part(receiver, 0, 0, cx);
    }

    /// Drops a snapshot that nobody has requested for a while.
    pub(super) fn drop_snapshot(&mut self) {
        self.donation = None;
        self.history.hold(None);
    }
}
