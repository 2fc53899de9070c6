//! From view to view: a member begins a view, is wedged, gathers the cut and ends the view.

use super::{
    acks::{Acks, Collector},
    gather::{Gathering, Step},
    journal::Journal,
    previous::PreviousView,
    queue::Queue,
    replay::Segment,
    resend::{PART_BYTES_MAX, PART_MESSAGES_MAX, Resend},
    slow::SlowMembers,
    state::{Cx, FormerSend, Membership, Memory, Order, Role, Timers},
    stream::{Fragment, Limits, Received, Stream, fragments},
    types::{Cut, Event, Holder, Message, Report, Timer},
};
use crate::{
    id::NodeId,
    view::{POSITIONS_AHEAD, View, is_successor},
};
use alloc::{vec, vec::Vec};
use bytes::Bytes;

impl Membership {
    // ---- Beginning ----

    /// Begins `view` at `cut`. First sends the messages again that are not in the order of the view
    /// before, with the same sequences (T10).
    pub(super) fn begin(order: Order, view: &View, cut: &Cut, cx: &mut Cx<'_>) -> Self {
        let (mut member, again) = Self::new(order, view, cut, cx);
        if let Some(journal) = &mut member.order.journal {
            cx.append(journal.begin(view, cut, member.order.position));
        }
        assert_eq!(
            member.order.tickets.len(),
            again.len(),
            "delivered messages are not sent again"
        );
        for payload in again {
            member.send_again(payload, cx);
        }
        if !member.role.is_behind {
            member.send_former(cx);
        }
        member
    }

    /// Represents an earlier instance in `view` (V6). With a durable log, it has the messages of `segment`
    /// (T9).
    pub(super) fn restore(
        mut order: Order,
        view: &View,
        cut: &Cut,
        segment: Option<&Segment>,
        cx: &mut Cx<'_>,
    ) -> Self {
        let cut = Cut { lost: false, ..cut.clone() };
        // This instance itself may have been the member, and have lost its memory (V5).
        order.incarnation = 0;
        let (mut member, _) = Self::new(order, view, &cut, cx);
        let memory = if segment.is_some() { Memory::Complete } else { Memory::Lost };
        let is_behind = memory == Memory::Lost;
        member.role = Role { is_behind, is_mute: true, restored: Some(memory) };
        if let Some(segment) = segment {
            member.queue.set_streams(segment.streams(cut.clock));
            member.delivered_early = member.order.position - segment.start;
        }
        member.order.incarnation = 0;
        member.raise_at = u64::MAX; // It assigns no positions.
        member.wedge(cx);
        member
    }

    /// The state at the beginning of a view, and the messages to send again. It is computed from the cut,
    /// so that new and surviving members agree (T6).
    fn new(mut order: Order, view: &View, cut: &Cut, cx: &mut Cx<'_>) -> (Self, Vec<Bytes>) {
        let n = view.len();
        let me = view.position(order.config.me).expect("only members install a view");
        let incarnation = view.members[me].incarnation;
        let survives = order.incarnation == incarnation;
        let is_ended = !survives || cut.lost || order.position == cut.position;
        assert!(is_ended, "the view before has ended");
        order.incarnation = incarnation;
        order.clock = order.clock.max(cut.clock);
        let share = (order.config.unstable_bytes_max / n).max(1);
        let again = order.window.begin(share, cut.begins[me]);
        if cut.lost && order.position < cut.position {
            order.miss(cut.position + 1, cx); // V5
        }
        let is_behind = order.position < cut.position;
        let resend = Resend::new(cut.begins[me], order.config.repeat, cx.now());
        let member = Self {
            limits: Limits::new(&order.config, n),
            view: view.number,
            me,
            members: view.members.iter().map(|member| member.id).collect(),
            incarnations: view.members.iter().map(|member| member.incarnation).collect(),
            others: view.peers(order.config.me),
            role: Role { is_behind, is_mute: is_behind, restored: None },
            delivered_early: order.position.saturating_sub(cut.position),
            report: None,
            gathering: None,
            queue: Queue::new(cut, me, view.majority()),
            acks: Acks::new(&cut.begins, cut.clock),
            collector: Collector::default(),
            resends: vec![resend; n],
            clock_sent: cx.now(),
            timers: Timers::default(),
            slow: SlowMembers::new(n, cx.now()),
            stays_blocked: false,
            raise_at: cut.position + POSITIONS_AHEAD / 2,
            order,
        };
        (member, again)
    }

    /// Takes part in the view, now that everything from before it is delivered here (V4). A member that is
    /// already wedged stays mute.
    pub(super) fn on_caught_up(&mut self, cx: &mut Cx<'_>) {
        self.role.is_behind = false;
        cx.emit(Event::CaughtUp);
        self.report_gathered(cx);
        if self.report.is_none() {
            self.role.is_mute = false;
            self.send_former(cx);
            self.arm_flush(cx);
        }
    }

    /// Sends the messages of a removed incarnation that are not in the order (T8).
    fn send_former(&mut self, cx: &mut Cx<'_>) {
        for FormerSend { ticket, payload, .. } in self.order.take_former_sends(cx) {
            self.send(ticket, payload, cx);
        }
    }

    // ---- Wedging ----

    /// Stops sending, acknowledging, receiving and delivering in this view (V2).
    pub(super) fn wedge(&mut self, cx: &mut Cx<'_>) {
        if self.report.is_some() {
            return;
        }
        // A report contains only what a restart preserves, because other members drop messages that are
        // reported by all (T9). An earlier instance has left its messages on disk.
        let is_restored = self.role.is_restored();
        let received = |(sender, stream): (usize, &Stream)| {
            if is_restored { stream.received() } else { self.queue.receipts.of(self.me, sender) }
        };
        let received = self.queue.streams.iter().enumerate().map(received).collect();
        self.report = Some(Report { received, clock: self.order.clock });
        self.stop_timers(cx);
    }

    /// The report of a wedged member. None if it lacks messages from before the view (V4), or represents an
    /// earlier instance without its memory (V6).
    pub(super) fn report(&self) -> Option<Report> {
        let has_memory = !self.role.is_mute || self.role.restored == Some(Memory::Complete);
        self.report.clone().filter(|_| has_memory)
    }

    fn stop_timers(&mut self, cx: &mut Cx<'_>) {
        self.timers = Timers::default();
        self.acks.replies = 0;
        for timer in [Timer::Flush, Timer::Heartbeat, Timer::Want] {
            cx.cancel_timer(timer);
        }
    }

    // ---- Gathering ----

    pub(super) fn on_gather(
        &mut self,
        cut: Cut,
        mut holders: Vec<Holder>,
        insists: bool,
        cx: &mut Cx<'_>,
    ) {
        self.wedge(cx);
        if !self.can_end(&cut) {
            self.order.ignored.add();
            return;
        }
        let n = self.members.len();
        holders.retain(|holder| holder.node != self.order.config.me && holder.received.len() == n);
        let has_memory = self.has_memory();
        let streams = |cut: &Cut| {
            let begin = |(stream, stable): (&Stream, &u64)| {
                // Without memory, this member only keeps messages that others may lack.
                let skipped = if has_memory { 0 } else { *stable };
                Stream::beginning(stream.received().max(skipped), stream.clock())
            };
            self.queue.streams.iter().zip(&cut.stable).map(begin).collect()
        };
        let before = self.gathering.take();
        let gathering = Gathering::new(cut, holders, insists, before, streams, cx.now());
        self.gathering = Some(gathering);
        self.fetch(cx);
        if self.gathering.as_ref().is_some_and(|gathering| !gathering.is_done) {
            cx.set_timer(Timer::Fetch, self.order.config.repeat);
        }
    }

    /// Whether this member knows what it, or its earlier instance, has received in the view.
    fn has_memory(&self) -> bool {
        self.role.restored != Some(Memory::Lost)
    }

    pub(super) fn on_fetched(
        &mut self,
        sender: usize,
        fragment: Fragment,
        cx: &mut Cx<'_>,
    ) -> bool {
        let has_memory = self.has_memory();
        let Some(gathering) = &mut self.gathering else { return true };
        if sender >= self.members.len() {
            return false;
        }
        let before = gathering.stream(sender).received();
        let Some(is_answered) = gathering.receive(sender, fragment, &self.limits, cx.now()) else {
            return false;
        };
        if let Some(journal) = self.order.journal.as_mut().filter(|_| has_memory) {
            let stream = gathering.stream(sender);
            for (sequence, message) in stream.range(before + 1, stream.received()) {
                cx.append(journal.fetch(sender, sequence, message));
            }
        }
        if is_answered {
            self.fetch(cx);
        }
        true
    }

    pub(super) fn on_fetch_timer(&mut self, cx: &mut Cx<'_>) {
        if let Some(gathering) = self.gathering.as_mut().filter(|gathering| !gathering.is_done) {
            gathering.on_timeout();
            cx.set_timer(Timer::Fetch, self.order.config.repeat);
            self.fetch(cx);
        }
    }

    /// Requests the next missing messages of the cut.
    fn fetch(&mut self, cx: &mut Cx<'_>) {
        let has_memory = self.has_memory();
        let Some(gathering) = &mut self.gathering else { return };
        match gathering.next_step(!has_memory, self.order.config.repeat, cx.now()) {
            Step::Complete => self.report_gathered(cx),
            Step::Fetch { request, is_silent } => {
                if is_silent && has_memory {
                    cx.emit(Event::Lacking);
                }
                if let Some((holder, body)) = request {
                    cx.send(holder, self.message(body));
                }
            }
        }
    }

    /// Reports that this member has the whole cut, on disk if there is a durable log (T9), and everything
    /// from before the view.
    pub(super) fn report_gathered(&mut self, cx: &mut Cx<'_>) {
        let Some(gathering) = &mut self.gathering else { return };
        let is_behind = self.role.is_behind && !self.role.is_restored();
        let is_synced = self.order.journal.as_ref().is_none_or(Journal::is_synced);
        if !gathering.is_done && !gathering.is_incomplete() && !is_behind && is_synced {
            gathering.is_done = true;
            cx.cancel_timer(Timer::Fetch);
            cx.emit(Event::Gathered);
        }
    }

    /// Sends the requested messages of `sender`, which were received in the view or fetched.
    pub(super) fn on_fetch(
        &self,
        from: NodeId,
        sender: usize,
        (first, to): (u64, u64),
        cx: &mut Cx<'_>,
    ) -> bool {
        if sender >= self.members.len() || !self.members.contains(&from) {
            return false;
        }
        let fetched = self.gathering.iter().map(|gathering| gathering.stream(sender));
        let streams = [&self.queue.streams[sender]].into_iter().chain(fetched);
        let messages = streams.flat_map(|stream| stream.range(first, to));
        let fragment_bytes = self.order.config.fragment_bytes;
        send_fetched(from, (self.view, sender), messages, fragment_bytes, cx);
        true
    }

    /// Adds the fetched messages of the cut to those that were received in the view.
    fn take_gathered(&mut self, cut: &Cut) {
        let has_memory = self.has_memory();
        let Some(gathering) = self.gathering.take() else { return };
        if !has_memory {
            // It has not fetched stable messages, so the fetched ones do not follow the received ones.
            self.queue.set_streams(gathering.into_streams());
            return;
        }
        for sender in 0..self.members.len() {
            let first = self.queue.streams[sender].received() + 1;
            for (_, Received { time, payload }) in
                gathering.stream(sender).range(first, cut.ends[sender])
            {
                self.queue.push(sender, *time, payload.clone());
            }
        }
    }

    // ---- Ending ----

    /// Whether the view can end with this cut: nothing beyond it is delivered here, unless the group has
    /// lost messages (V5).
    fn can_end(&self, cut: &Cut) -> bool {
        let n = self.members.len();
        let mut ends = self.queue.streams.iter().zip(&cut.ends);
        cut.ends.len() == n
            && cut.stable.len() == n
            && (cut.lost || ends.all(|(stream, end)| stream.delivered() <= *end))
    }

    /// Whether this member has all messages of the cut.
    fn has_all(&self, cut: &Cut) -> bool {
        let fetched = |p| self.gathering.as_ref().map_or(0, |it| it.stream(p).received());
        let received = |p: usize| self.queue.streams[p].received().max(fetched(p));
        self.can_end(cut) && (0..self.members.len()).all(|p| received(p) >= cut.ends[p])
    }

    /// Ends the view and delivers the rest of the cut, even if the application does not read (T7).
    pub(super) fn close(mut self, cut: &Cut, cx: &mut Cx<'_>) -> Order {
        self.wedge(cx);
        self.take_gathered(cut);
        self.queue.truncate(&cut.ends);
        let is_whole = self.queue.streams.iter().map(Stream::received).eq(cut.ends.iter().copied());
        assert!(is_whole, "the cut is gathered, and nothing beyond it is delivered");
        assert!(!self.role.is_behind, "everything from before the view is delivered");
        while let Some(head) = self.queue.head() {
            self.deliver_head(head, cx);
        }
        self.end(cut, cx)
    }

    /// Ends the view of an earlier instance. Delivers the rest of the cut only if this node has all of it
    /// (T9), and returns whether it does.
    pub(super) fn close_restored(self, next: u64, cut: &Cut, cx: &mut Cx<'_>) -> (Order, bool) {
        if self.role.restored == Some(Memory::Complete) {
            let is_next = is_successor(self.view, next) && !cut.lost;
            return if is_next && self.has_all(cut) {
                (self.close(cut, cx), true)
            } else {
                (self.leave(cx), false)
            };
        }
        let mut member = self;
        member.take_gathered(cut);
        cx.cancel_timer(Timer::Fetch);
        let is_cut = member.queue.streams.len() == cut.stable.len();
        (if is_cut { member.end(cut, cx) } else { member.order }, false)
    }

    /// Leaves a view that continues without this node. The others may still request its messages (V1).
    pub(super) fn leave(mut self, cx: &mut Cx<'_>) -> Order {
        self.stop_timers(cx);
        cx.cancel_timer(Timer::Fetch);
        self.order.leave_view();
        let cut = self.gathering.as_ref().map(|gathering| gathering.cut.clone());
        let cut = cut.unwrap_or_default();
        self.take_gathered(&cut);
        // Which messages are stable is unknown, so all are kept.
        self.keep_for_others(&Cut { stable: Vec::new(), ..cut })
    }

    fn end(mut self, cut: &Cut, cx: &mut Cx<'_>) -> Order {
        cx.cancel_timer(Timer::Fetch);
        self.order.window.release(cut.ends[self.me]);
        self.keep_for_others(cut)
    }

    fn keep_for_others(mut self, cut: &Cut) -> Order {
        let (members, streams) = (self.members, self.queue.streams);
        let previous = PreviousView::new(self.view, members, streams, cut, &self.limits);
        self.order.previous = Some(previous);
        self.order
    }
}

impl Order {
    /// Sends messages of the previous view to a member that has not ended it yet.
    pub(super) fn on_fetch_previous(
        &self,
        from: NodeId,
        (view, sender): (u64, usize),
        range: (u64, u64),
        cx: &mut Cx<'_>,
    ) -> bool {
        let Some(previous) = self.previous.as_ref().filter(|previous| previous.number == view)
        else {
            return true;
        };
        let Some(messages) = previous.requested(from, sender, range) else { return false };
        send_fetched(from, (view, sender), messages, self.config.fragment_bytes, cx);
        true
    }
}

/// Sends these messages of one sender, as many as one frame may contain.
fn send_fetched<'a>(
    to: NodeId,
    (view, sender): (u64, usize),
    messages: impl Iterator<Item = (u64, &'a Received)>,
    fragment_bytes: usize,
    cx: &mut Cx<'_>,
) {
    let mut bytes = 0;
    for (sequence, message) in messages.take(PART_MESSAGES_MAX) {
        // A single message may have any size.
        if bytes > 0 && bytes + message.payload.len() > PART_BYTES_MAX {
            return;
        }
        bytes += message.payload.len();
        for fragment in fragments(sequence, message.time, &message.payload, fragment_bytes) {
            cx.send(to, Message { view, body: fragment.fetched(sender as u16) });
        }
    }
}
