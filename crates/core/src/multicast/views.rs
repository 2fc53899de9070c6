//! From view to view: a member begins a view, is wedged, gathers the cut and ends the view.

use super::{
    acks::{Acks, Collector},
    gather::{Gathering, PreviousView},
    queue::Queue,
    replay::Segment,
    resend::{PART_MESSAGES_MAX, PartLimit, Resend},
    slow::SlowMembers,
    state::{Cx, FormerSend, Membership, Memory, Multicast, Order, Role, Timers},
    stream::{Fragment, Limits, Received, Stream, fragments},
    transfers::Transfers,
    types::{Cut, Event, Holder, Message, Report, Timer},
};
use crate::{
    id::NodeId,
    mutation::RestartMutation,
    view::{POSITIONS_AHEAD, View, is_successor},
};
use alloc::{vec, vec::Vec};
use bytes::Bytes;

impl Membership {
    // ---- Beginning ----

    /// Begins `view` at `cut`. Own messages beyond the cut are sent again first, with the same
    /// sequences (T10).
    pub(super) fn begin(order: Order, view: &View, cut: &Cut, cx: &mut Cx<'_>) -> Self {
        let (mut member, unordered) = Self::new(order, view, cut, cx);
        if let Some(journal) = &mut member.order.journal {
            cx.append(journal.begin(view, cut, member.order.position));
        }

        let tickets = member.order.tickets.len();
        assert_eq!(tickets, unordered.len(), "delivered messages are not sent again");

        // Suppose A is wedged while its message waits for the disk, so that no report has it. A
        // message beyond the cut was delivered nowhere, so sending it again cannot duplicate it. It
        // goes first, or A's next message would overtake it.
        for payload in unordered {
            member.send_again(payload, cx);
        }

        if !member.role.is_behind {
            member.send_former(cx);
        }

        member
    }

    /// Represents an earlier instance in `view` (V6). With a durable log, it has the messages of
    /// `segment` (T9).
    pub(super) fn restore(
        mut order: Order,
        view: &View,
        cut: &Cut,
        segment: Option<&Segment>,
        cx: &mut Cx<'_>,
    ) -> Self {
        // This instance itself may have been the member, and have lost its memory (V5).
        order.incarnation = 0;
        let (mut member, _) = Self::new(order, view, cut, cx);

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

    /// The state at the beginning of a view, and the messages to send again. It is computed from
    /// the cut, so that new and surviving members agree (T6).
    fn new(mut order: Order, view: &View, cut: &Cut, cx: &Cx<'_>) -> (Self, Vec<Bytes>) {
        let n = view.len();
        let me = view.position(order.config.me).expect("only members install a view");
        let incarnation = view.members[me].incarnation;
        let survives = order.incarnation == incarnation;
        let has_ended = !survives || cut.lost || order.position == cut.position;
        assert!(has_ended, "the previous view has ended");

        order.incarnation = incarnation;

        // All members take `cut.clock` as the first clock of every sender. If a newcomer began at
        // 0, its first message would break that promise, and the others would reject it (T1).
        order.clock = order.clock.max(cut.clock);

        let share = (order.config.unstable_bytes_max / n).max(1);
        let unordered = order.window.begin(share, cut.begins[me]);

        // A newcomer that is behind stays mute (V4), and V5 needs one report less for it. Suppose
        // such a member C acknowledged A's message, and A delivered it and crashed. B's report
        // alone would then decide the cut, although B may lack the message.
        let is_behind = order.position < cut.position;
        let resend = Resend::new(cut.begins[me], order.config.repeat, cx.now());
        let member = Self {
            view: view.number,
            me,
            members: view.members.iter().map(|member| member.id).collect(),
            incarnations: view.members.iter().map(|member| member.incarnation).collect(),
            others: view.peers(order.config.me),
            role: Role { is_behind, is_mute: is_behind, restored: None },
            delivered_early: order.position.saturating_sub(cut.position),
            report: None,
            gathering: None,
            queue: Queue::new(cut, me, view.majority(), Limits::new(&order.config, n)),
            acks: Acks { received: cut.begins.clone(), announced: cut.clock, ..Acks::default() },
            lead: 0,
            collector: Collector::new(order.config.near, n - 1),
            resends: vec![resend; n],
            clock_sent: cx.now(),
            timers: Timers::default(),
            slow: SlowMembers::new(n, cx.now()),
            transfers: Transfers::new(n),
            stays_blocked: false,
            raise_at: cut.position + POSITIONS_AHEAD / 2,
            order,
        };

        (member, unordered)
    }

    /// Takes part in the view, now that everything from before it is delivered here (V4). A member
    /// that is already wedged stays mute.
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
        // Suppose A sends a message and is cut off. The cut may include it without A's knowledge,
        // so sending it again at once could deliver it twice. By now, A has caught up and has seen
        // which of its messages were ordered.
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

        // A report contains only what a restart preserves, because other members drop messages that
        // are reported by all (T9). An earlier instance has left its messages on disk.
        let is_restored = self.role.is_restored();
        let received = |(sender, stream): (usize, &Stream)| {
            if is_restored { stream.received() } else { self.queue.receipts.of(self.me, sender) }
        };
        let received = self.queue.streams.iter().enumerate().map(received).collect();

        // From here on, the report must stay true. Suppose A and B report without C's message, and
        // B then receives and acknowledges it. C would count a majority and could deliver the
        // message, while A and B decide a cut without it.
        self.report = Some(Report { received, clock: self.order.clock });
        self.stop_timers(cx);
    }

    /// The report of a wedged member. None if it is missing messages from before the view (V4), or
    /// represents an earlier instance without its memory (V6).
    pub(super) fn report(&self) -> Option<Report> {
        let can_report = !self.role.is_mute || self.role.restored == Some(Memory::Complete);
        if can_report { self.report.clone() } else { None }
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
        // This member has caught up with a later view, so the proposal is late or from a rival (T7).
        if !cut.lost && self.order.position > cut.position {
            return;
        }

        let n = self.members.len();
        holders.retain(|holder| holder.node != self.order.config.me && holder.received.len() == n);

        let gathering = if let Some(before) = self.gathering.take() {
            before.continue_with(cut, holders, insists)
        } else {
            let streams = self.streams_to_gather(&cut);
            Gathering::new(cut, holders, insists, streams, cx.now())
        };
        self.gathering = Some(gathering);

        self.fetch(cx);
        if self.gathering.as_ref().is_some_and(|gathering| !gathering.is_done) {
            cx.set_timer(Timer::Fetch, self.order.config.repeat);
        }
    }

    /// For each sender, an empty stream that begins where this member needs messages of the cut.
    fn streams_to_gather(&self, cut: &Cut) -> Vec<Stream> {
        let has_memory = self.has_memory();
        let continuation = |(stream, stable): (&Stream, &u64)| {
            // Without memory, this member only keeps messages that others may need.
            let skipped = if has_memory { 0 } else { *stable };
            Stream::beginning(stream.received().max(skipped), stream.clock())
        };

        self.queue.streams.iter().zip(&cut.stable).map(continuation).collect()
    }

    /// Whether this member knows what it, or its earlier instance, has received in the view.
    fn has_memory(&self) -> bool {
        self.role.restored != Some(Memory::Lost)
    }

    /// Takes a fragment of a message of the cut. Returns false if it is invalid.
    pub(super) fn on_fetched(&mut self, sender: u16, fragment: Fragment, cx: &mut Cx<'_>) -> bool {
        let sender = usize::from(sender);
        let has_memory = self.has_memory();
        let Some(gathering) = &mut self.gathering else { return true };
        if sender >= self.members.len() {
            return false;
        }

        let before = gathering.streams[sender].received();
        let ends_answer = gathering.receive(sender, fragment, &self.queue.limits, cx.now());
        let Some(ends_answer) = ends_answer else { return false };

        if has_memory && let Some(journal) = &mut self.order.journal {
            let stream = &gathering.streams[sender];
            for (sequence, message) in stream.range(before + 1, stream.received()) {
                cx.append(journal.fetch(sender, sequence, message));
            }
        }

        if ends_answer {
            self.fetch(cx);
        }
        true
    }

    pub(super) fn on_fetch_timer(&mut self, cx: &mut Cx<'_>) {
        let Some(gathering) = &mut self.gathering else { return };
        if gathering.is_done {
            return;
        }

        gathering.on_timeout(self.order.position, self.order.config.repeat, cx.now());
        cx.set_timer(Timer::Fetch, self.order.config.repeat);
        self.fetch(cx);
    }

    /// Requests the next missing messages of the cut.
    fn fetch(&mut self, cx: &mut Cx<'_>) {
        let has_memory = self.has_memory();
        let Some(gathering) = &mut self.gathering else { return };

        let is_silent = gathering.is_silent(self.order.config.repeat, cx.now());
        if !has_memory {
            gathering.skip_unavailable(is_silent);
        } else if is_silent && gathering.missing_sender().is_some() {
            cx.emit(Event::Lacking);
        }

        match gathering.next_request(cx.now()) {
            Some((holder, body)) => cx.send(holder, self.message(body)),
            None => self.report_gathered(cx),
        }
    }

    /// Emits `Gathered` once this member has the whole cut and everything from before the view, on
    /// disk if there is a durable log (T9).
    pub(super) fn report_gathered(&mut self, cx: &mut Cx<'_>) {
        let Some(gathering) = &mut self.gathering else { return };
        if gathering.is_done || gathering.missing_sender().is_some() {
            return;
        }

        let is_catching_up = self.role.is_behind && !self.role.is_restored();
        if (is_catching_up && !gathering.gives_up_catch_up()) || !self.order.is_synced() {
            return;
        }

        gathering.is_done = true;
        cx.cancel_timer(Timer::Fetch);
        cx.emit(Event::Gathered);
    }

    /// Adds the fetched messages of the cut to those that were received in the view.
    fn take_gathered(&mut self, cut: &Cut) {
        let has_memory = self.has_memory();
        let Some(gathering) = self.gathering.take() else { return };
        if !has_memory {
            // Stable messages were skipped, so the fetched ones do not follow the received ones.
            self.queue.set_streams(gathering.streams);
            return;
        }

        for (sender, stream) in gathering.streams.iter().enumerate() {
            let first = self.queue.streams[sender].received() + 1;
            for (_, Received { time, payload }) in stream.range(first, cut.ends[sender]) {
                self.queue.push(sender, *time, payload.clone());
            }
        }
    }

    // ---- Ending ----

    /// Whether the view can end with this cut: nothing beyond it is delivered here, unless the
    /// group has lost messages (V5).
    fn can_end(&self, cut: &Cut) -> bool {
        let n = self.members.len();
        if cut.ends.len() != n || cut.stable.len() != n {
            return false;
        }

        let mut ends = self.queue.streams.iter().zip(&cut.ends);
        cut.lost || ends.all(|(stream, end)| stream.delivered() <= *end)
    }

    /// Whether this member has all messages of the cut.
    fn has_all(&self, cut: &Cut) -> bool {
        let is_complete = |sender: usize| self.last_available(sender) >= cut.ends[sender];
        self.can_end(cut) && (0..self.members.len()).all(is_complete)
    }

    /// The last message of `sender` that this member has received or fetched.
    fn last_available(&self, sender: usize) -> u64 {
        let received = self.queue.streams[sender].received();
        match &self.gathering {
            Some(gathering) => received.max(gathering.streams[sender].received()),
            None => received,
        }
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

    /// Ends the view of an earlier instance. Delivers the rest of the cut only if this node has all
    /// of it (T9), and returns whether it does.
    pub(super) fn close_restored(mut self, next: u64, cut: &Cut, cx: &mut Cx<'_>) -> (Order, bool) {
        if self.role.restored == Some(Memory::Complete) {
            let is_whole = is_successor(self.view, next) && !cut.lost && self.has_all(cut);
            let order = if is_whole { self.close(cut, cx) } else { self.leave(cx) };
            return (order, is_whole);
        }

        self.take_gathered(cut);
        cx.cancel_timer(Timer::Fetch);

        let fits_view = self.queue.streams.len() == cut.stable.len();
        let order = if fits_view { self.end(cut, cx) } else { self.order };
        (order, false)
    }

    /// Leaves a view that continues without this node. Others may still fetch its messages (V1).
    pub(super) fn leave(mut self, cx: &mut Cx<'_>) -> Order {
        self.stop_timers(cx);
        cx.cancel_timer(Timer::Fetch);
        self.order.leave_view();

        if let Some(gathering) = &self.gathering {
            let cut = gathering.cut.clone();
            self.take_gathered(&cut);
        }

        // This member does not know which messages are stable, so it keeps all of them.
        self.keep_for_others(&[])
    }

    fn end(mut self, cut: &Cut, cx: &mut Cx<'_>) -> Order {
        cx.cancel_timer(Timer::Fetch);
        self.order.window.release(cut.ends[self.me]);
        self.keep_for_others(&cut.stable)
    }

    fn keep_for_others(mut self, stable: &[u64]) -> Order {
        let previous =
            PreviousView { number: self.view, members: self.members, streams: self.queue.streams };
        self.order.previous = Some(previous.without_stable(stable, &self.queue.limits));
        self.order
    }
}

impl Multicast {
    /// Returns the delivered position, unless this member is catching up or its log is not yet on disk.
    pub(crate) fn settled_position(&self) -> Option<u64> {
        (!self.is_behind() && self.order().is_synced()).then(|| self.position())
    }

    /// Whether entries of the durable log wait for the disk.
    pub(crate) fn awaits_disk(&self) -> bool {
        !self.order().is_synced()
    }

    /// Saves the delivered position, if it has changed. The stack calls this with each heartbeat (T12).
    pub(crate) fn save_position(&mut self, cx: &mut Cx<'_>) {
        // The log shows which messages were received, but not which were delivered. Suppose A and B
        // deliver messages, A is lost for good, and B loses power. Without a mark, B could prove
        // the position of none of them, and `force` would drop them all.
        if !cx.omits(RestartMutation::ForgetsPosition) {
            self.in_view(|member| member.save_position(cx));
        }
    }

    /// Logs how far this member has delivered, before it leaves its view. Only the cut would tell that otherwise, and a
    /// former member that recovers the group has none (V14).
    pub(crate) fn log_position(&mut self, cx: &mut Cx<'_>) {
        let Some(member) = self.membership.as_mut().filter(|it| !it.role.is_mute) else { return };
        let Order { journal: Some(journal), position, .. } = &mut member.order else { return };

        // An empty gap says that, and all versions can read it.
        cx.append(journal.miss(*position + 1, *position));
    }

    /// Sends the requested messages of this view or the previous one, as many as fit into one part.
    /// Returns false if the request is invalid.
    pub(super) fn on_fetch(
        &self,
        from: NodeId,
        view: u64,
        sender: u16,
        first: u64,
        to: u64,
        cx: &mut Cx<'_>,
    ) -> bool {
        let Order { previous, config, .. } = self.order();
        let (members, streams, gathering) = match (&self.membership, previous) {
            (Some(member), _) if member.view == view => {
                (&member.members, &member.queue.streams, member.gathering.as_ref())
            }
            (_, Some(ended)) if ended.number == view => (&ended.members, &ended.streams, None),
            _ => return true,
        };

        let position = usize::from(sender);
        if position >= streams.len() || !members.contains(&from) {
            return false;
        }

        // The fetched messages follow those that were received in the view.
        let fetched = gathering.map(|gathering| &gathering.streams[position]);
        let sources = [&streams[position]].into_iter().chain(fetched);
        let messages = sources.flat_map(|stream| stream.range(first, to));

        let mut limit = PartLimit::default();
        for (sequence, Received { time, payload }) in messages.take(PART_MESSAGES_MAX) {
            if !limit.admits(payload) {
                break;
            }

            for fragment in fragments(sequence, *time, payload, config.fragment_bytes) {
                cx.send(from, Message { view, body: fragment.fetched(sender) });
            }
        }

        true
    }
}
