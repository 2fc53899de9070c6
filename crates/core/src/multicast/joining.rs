//! Catch-up and joining: fetches the missing part of the order, and answers nodes that do the same.

use super::{
    catch_up::CatchUp,
    journal::Journal,
    resend::{PART_BYTES_MAX, PART_MESSAGES_MAX},
    snapshot::{Donation, PATIENCE, Part, Progress},
    state::{Cx, Multicast, Order},
    types::{Body, Delivery, Event, Message, Timer},
};
use crate::{id::NodeId, mutation::Mutation};
use alloc::vec::Vec;
use bytes::Bytes;

/// A node that is this close to the end of the order may ask to join.
const NEAR: u64 = 1024;

impl Multicast {
    fn catching_up(&mut self) -> Option<(&mut CatchUp, &mut Order)> {
        let order = self.membership.as_mut().map(|member| &mut member.order);
        Some((self.catch_up.as_mut()?, order.or(self.order.as_mut())?))
    }

    pub(super) fn on_learn(&mut self, sources: Vec<NodeId>, cx: &mut Cx<'_>) {
        // A member only needs what comes before its view.
        let base = self.catch_up.as_ref().and_then(|catch_up| catch_up.base);
        if self.membership.is_none() || base.is_some() {
            self.begin_catch_up(sources, base, cx);
        }
    }

    /// Catches up from `sources`: to position `base` if this node is in a view, or else without end.
    pub(super) fn begin_catch_up(
        &mut self,
        sources: Vec<NodeId>,
        base: Option<u64>,
        cx: &mut Cx<'_>,
    ) {
        self.catch_up = Some(CatchUp::new(sources, base, self.catch_up.take(), cx.now()));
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

    pub(super) fn on_learn_timer(&mut self, cx: &mut Cx<'_>) {
        let Some((catch_up, order)) = self.catching_up() else { return };
        cx.set_timer(Timer::Learn, order.config.repeat);
        let snapshots = order.config.snapshots;
        if let Some(next) = catch_up.on_timeout(order.position, snapshots, cx.now()) {
            order.miss(next, cx);
        }
        request_next(catch_up, order, cx);
        self.join_if_complete(cx);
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
        if let Some((catch_up, order)) = self.catching_up().filter(|(it, _)| it.has_source(from)) {
            let first = deliveries.first().map_or(last.saturating_add(1), |first| first.position);
            if first <= order.position + 1
                || skip_gap(catch_up, order, (from, requested, first), cx)
            {
                take_chunk(catch_up, order, deliveries, last, cx);
            }
        }
        self.join_if_complete(cx);
    }

    /// Skips the messages before this view if no member has them.
    pub(super) fn on_source_behind(&mut self, from: NodeId, view: u64, last: u64, cx: &mut Cx<'_>) {
        if let Some((catch_up, order)) = self.catching_up()
            && let Some(next) = catch_up.on_behind(from, view, last, order.position)
        {
            order.miss(next, cx);
            self.join_if_complete(cx);
        }
    }

    /// Takes a part of a snapshot. Returns false if it is invalid.
    pub(super) fn on_loaded(&mut self, from: NodeId, part: &Part, cx: &mut Cx<'_>) -> bool {
        let Some((catch_up, order)) = self.catching_up() else { return true };
        match catch_up.on_part(from, part, order.position, cx.now()) {
            Progress::Invalid => return false,
            Progress::Nothing => return true,
            Progress::Partial => {}
            Progress::Complete(state) => {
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

    /// Takes part in the view once this node has everything from before it. With a durable log it must be
    /// on disk, because the others will rely on it (T9).
    pub(super) fn join_if_complete(&mut self, cx: &mut Cx<'_>) {
        let Some((catch_up, order)) = self.catching_up() else { return };
        let is_durable = order.journal.as_ref().is_none_or(Journal::has_learned);
        let is_complete = catch_up.is_complete(order.position) && is_durable;
        if let Some(member) = self.membership.as_mut().filter(|_| is_complete) {
            member.on_caught_up(cx);
            self.end_catch_up(cx);
        }
    }
}

/// Whether the application does not read, or the disk is behind.
fn is_catch_up_paused(order: &Order) -> bool {
    order.is_paused() || order.journal.as_ref().is_some_and(Journal::is_behind)
}

fn request_next(catch_up: &mut CatchUp, order: &Order, cx: &mut Cx<'_>) {
    let is_paused = is_catch_up_paused(order);
    if let Some((source, body)) = catch_up.next_request(order.position, is_paused, cx.now()) {
        cx.send(source, Message { view: 0, body });
    }
}

/// A source keeps nothing before position `first`. Returns whether its messages follow now, because no
/// source keeps what comes before them.
fn skip_gap(
    catch_up: &mut CatchUp,
    order: &mut Order,
    (from, requested, first): (NodeId, u64, u64),
    cx: &mut Cx<'_>,
) -> bool {
    if !catch_up.expects(from, requested, order.position) {
        return false;
    }
    let snapshots = order.config.snapshots;
    if let Some(next) = catch_up.on_gap(first, order.position, snapshots, cx.now()) {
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
            order.learn(delivery, cx);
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

impl Order {
    /// Sends the kept messages from position `first` on, as many as one frame may contain. A node that was
    /// never a member has no order to tell. `view` is 0, unless this node is behind in a view of newcomers.
    pub(super) fn on_learn(&self, from: NodeId, first: u64, view: u64, cx: &mut Cx<'_>) -> bool {
        if first == 0 || (self.incarnation == 0 && self.position == 0) {
            return first != 0;
        }
        let mut bytes = 0;
        let fits = |delivery: &&Delivery| {
            // A single message may have any size.
            let fits = bytes == 0 || bytes + delivery.payload.len() <= PART_BYTES_MAX;
            bytes += delivery.payload.len();
            fits
        };
        let kept = self.history.since(first).take(PART_MESSAGES_MAX).take_while(fits);
        let deliveries = kept.cloned().collect();
        let body = Body::Lesson { from: first, deliveries, position: self.position };
        cx.send(from, Message { view, body });
        true
    }

    /// Sends a part of a snapshot. If there is none, asks the application for one at this position, so that
    /// it includes exactly the messages delivered so far.
    pub(super) fn on_load(
        &mut self,
        from: NodeId,
        snapshot: u64,
        offset: u64,
        cx: &mut Cx<'_>,
    ) -> bool {
        if !self.config.snapshots || self.position == 0 {
            cx.send(from, Message { view: 0, body: Part::none().body() });
            return true;
        }
        // A snapshot is useless without the messages that follow it.
        let position = self.position;
        let is_useful = |donation: &Donation| self.history.follows(donation.position, position);
        if !self.donation.as_ref().is_some_and(is_useful) {
            self.donation = Some(Donation::new(cx.random().max(1), position, from));
            self.history.hold(Some(position));
            cx.emit(Event::SnapshotWanted { position });
        }
        self.send_part(from, snapshot, offset, cx)
    }

    fn send_part(&mut self, to: NodeId, snapshot: u64, offset: u64, cx: &mut Cx<'_>) -> bool {
        let Some(donation) = &mut self.donation else { return true };
        donation.receiver = to;
        if !donation.is_refused() {
            cx.set_timer(Timer::Snapshot, PATIENCE);
        }
        if donation.is_pending() {
            return true; // The answer of the application will be sent.
        }
        let part = donation.part(snapshot, offset, self.config.fragment_bytes);
        let is_valid = part.is_some();
        if let Some(part) = part {
            cx.send(to, Message { view: 0, body: part.body() });
        }
        is_valid
    }

    /// Takes the answer of the application.
    pub(super) fn on_snapshot(&mut self, position: u64, state: Option<Bytes>, cx: &mut Cx<'_>) {
        let is_requested =
            |donation: &&mut Donation| donation.position == position && donation.is_pending();
        let Some(donation) = self.donation.as_mut().filter(is_requested) else { return };
        if cx.has(Mutation::MisplacesSnapshots) {
            donation.position = self.position;
        }
        donation.set_state(state);
        if donation.is_refused() {
            self.history.hold(None);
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
