//! Routes each input to the handler for it.

use super::{
    block::Block,
    catch_up::{ANNOUNCEMENT, Part},
    state::{Cx, Membership, Multicast, Order},
    stream::Fragment,
    types::{
        Body, Command, Config, Cut, Delivery, Event, Message, Pace, PendingSend, Report, Timer,
    },
    window::Room,
};
use crate::{
    id::NodeId,
    mutation::RestartMutation,
    protocol::{Context, Input, InputOf, Protocol},
    view::{Saved, View},
};
use alloc::vec::Vec;

impl Protocol for Multicast {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        // A lost link changes nothing that delivery or sending waits for.
        let needs_settling = !matches!(input, Input::LinkDown(_));

        match input {
            Input::Start(None) => {}
            Input::Start(Some(saved)) => self.on_start(*saved, cx),
            Input::Message { from, message } => self.on_message(from, message, cx),
            Input::Appended(number) => self.on_appended(number, cx),
            Input::LinkUp(peer) => self.in_view(|member| member.on_link_up(peer, cx)),
            Input::LinkDown(peer) => self.in_view(|member| member.on_link_down(peer)),

            Input::Timer(Timer::Flush) => self.in_view(|member| member.on_flush(cx)),
            Input::Timer(Timer::Heartbeat) => self.in_view(|member| member.on_heartbeat(cx)),
            Input::Timer(Timer::Want) => self.in_view(|member| member.on_want_timer(cx)),
            Input::Timer(Timer::Fetch) => self.in_view(|member| member.on_fetch_timer(cx)),
            Input::Timer(Timer::Learn) => self.on_catch_up_timer(cx),
            Input::Timer(Timer::Snapshot) => self.order_mut().drop_snapshot(),

            Input::Command(Command::Install { view, cut }) => self.on_install(&view, &cut, cx),
            Input::Command(Command::Restore { view, cut }) => self.on_restore(&view, &cut, cx),
            Input::Command(Command::Wedge) => self.on_wedge(cx),
            Input::Command(Command::Gather { cut, holders, insists }) => {
                self.in_view(|member| member.on_gather(*cut, holders, insists, cx));
            }
            Input::Command(Command::Close { cut }) => self.on_close(&cut, cx),
            Input::Command(Command::Out) => self.on_out(cx),
            Input::Command(Command::Learn { teachers: sources }) => self.on_catch_up(sources, cx),
            Input::Command(Command::Watch { allowed, underway }) => {
                self.in_view(|member| member.on_watch(allowed, &underway, cx));
            }

            Input::Command(Command::Send { ticket, payload }) => match &mut self.membership {
                Some(member) => member.on_send(ticket, payload, cx),
                None => self.order_mut().on_send(ticket, payload, cx),
            },
            Input::Command(Command::Read { bytes }) => self.on_read(bytes, cx),
            Input::Command(Command::Snapshot { position, state }) => {
                self.order_mut().on_snapshot(position, state, cx);
            }
            Input::Command(Command::Keep { after }) => self.order_mut().on_keep(after),
            Input::Command(Command::Late(is_late)) => self.on_late(is_late, cx),
            Input::Command(Command::Leave) => self.on_leave(cx),
        }

        if needs_settling {
            self.in_view(|member| member.settle(cx));
        }

        if cx.checks_invariants() {
            self.check_invariants();
        }
    }
}

impl Multicast {
    /// A machine that has not started.
    pub fn new(config: Config) -> Self {
        assert!(config.fragment_bytes > 0, "a fragment of a message has at least one byte");
        Self { membership: None, order: Some(Order::new(config)), catch_up: None }
    }

    /// Calls `handle` if this node is in a view.
    pub(super) fn in_view(&mut self, handle: impl FnOnce(&mut Membership)) {
        if let Some(member) = &mut self.membership {
            handle(member);
        }
    }

    // ---- Messages ----

    /// Handles the messages of a block, and then looks once for those that can be delivered.
    pub(crate) fn on_block(&mut self, from: NodeId, block: Block, cx: &mut Cx<'_>) {
        for message in block.into_messages() {
            self.on_message(from, message, cx);
        }

        self.in_view(|member| {
            // That hint covers only the last message.
            member.stays_blocked = false;
            member.settle(cx);
        });

        if cx.checks_invariants() {
            self.check_invariants();
        }
    }

    /// Handles a message. Counts and ignores it if no correct node sends it.
    fn on_message(&mut self, from: NodeId, Message { view, body }: Message, cx: &mut Cx<'_>) {
        // The membership that the message belongs to, and the position of its sender there.
        let member = self.membership.as_mut().filter(|member| member.view == view);
        let sender = member.as_ref().and_then(|member| member.peer_position(from));

        let is_valid = match (body, member, sender) {
            // These messages are handled in any view, and outside one.
            (Body::Learn { from: first }, ..) => self.on_catch_up_request(from, first, cx),
            (Body::Lesson { from: ANNOUNCEMENT, .. }, ..) => {
                if let Some(catch_up) = &mut self.catch_up {
                    catch_up.on_announcement(from, cx.now());
                }
                true
            }
            (Body::Lesson { from: requested, deliveries, position }, ..) => {
                self.on_chunk(from, requested, deliveries, position, cx);
                self.on_source_behind(from, view, position, cx);
                true
            }
            (Body::Load { snapshot, offset }, ..) => {
                self.order_mut().on_load(from, snapshot, offset, cx)
            }
            (Body::Loaded { snapshot, position, size, offset, bytes }, ..) => {
                self.on_loaded(from, &Part { snapshot, position, size, offset, bytes }, cx)
            }
            (Body::Fetch { sender, from: first, to }, ..) => {
                self.on_fetch(from, view, sender, first, to, cx)
            }

            // The others have to come from another member of this view.
            (_, None, _) => true,  // T2: the message belongs to another view.
            (_, _, None) => false, // The sender is not a member.
            (Body::Fetched { sender, sequence, time, index, count, payload }, Some(member), _) => {
                member.on_fetched(sender, Fragment { sequence, time, index, count, payload }, cx)
            }

            // V2: a wedged member ignores the rest.
            (_, Some(member), _) if member.report.is_some() => true,
            (
                Body::Data { sequence, time, index, count, payload, collects },
                Some(member),
                Some(from),
            ) => {
                let fragment = Fragment { sequence, time, index, count, payload };
                member.on_data(from, fragment, collects, cx)
            }
            (Body::Clock { time, after, received, heeds: accepts }, Some(member), Some(from)) => {
                member.on_clock(from, time, after, &received, accepts, cx)
            }
            (Body::Clocks { time, after, received }, Some(member), Some(from)) => {
                member.on_clocks(from, time, &after, &received, cx)
            }
            (Body::Lead { time, after }, Some(member), Some(from)) => {
                member.on_lead(from, time, after)
            }
            (Body::Want { from: first, to }, Some(member), Some(from)) => {
                member.on_want(from, first, to, cx)
            }
        };

        if !is_valid {
            self.order_mut().ignored.add();
        }
    }

    // ---- Views ----

    fn on_start(&mut self, saved: Saved, cx: &mut Cx<'_>) {
        if let Some(order) = &mut self.order {
            order.on_start(saved, cx);
        }
    }

    fn on_wedge(&mut self, cx: &mut Cx<'_>) {
        self.give_up_sharing(cx);
        self.in_view(|member| member.wedge(cx));
    }

    /// Answers no more sends until another member takes part in a later view (W5).
    pub(crate) fn withhold_answers(&mut self, cx: &Cx<'_>) {
        // Suppose B fails before it receives A's message, and A ends the view with the witness, which
        // fetches nothing. The cut has the message, but only the disk of A does.
        if !cx.omits(RestartMutation::AnswersCutAtOnce) {
            self.order_mut().unanswered.get_or_insert_default();
        }
    }

    fn on_close(&mut self, cut: &Cut, cx: &mut Cx<'_>) {
        if let Some(member) = self.membership.take() {
            self.order = Some(member.close(cut, cx));
        }
    }

    fn on_install(&mut self, view: &View, cut: &Cut, cx: &mut Cx<'_>) {
        self.close_restored(view.number, cut, cx);
        if let Some(member) = self.membership.take() {
            // This member was readmitted, because too many have lost their memory (V5).
            self.order = Some(member.leave(cx));
        }

        let Some(mut order) = self.order.take() else { return };
        if view.len() == 1 {
            order.release_answers(cx);
        }
        if cut.is_bootstrap() && order.position > 0 {
            order = order.begin_new_group(cx); // This node had caught up with another group.
        }

        // After a loss, the survivors first catch up with each other (T12). Suppose C has delivered
        // up to position 7, and D up to 5. If each skipped to the cut at once, D would report 6 and
        // 7 as lost, although C has applied them and could supply them.
        let shares = has_only_newcomers(view) && !cx.omits(RestartMutation::KeepsOwnOrder);
        let has_source = view.len() > 1 && (shares || !cut.lost);
        if !has_source && order.position < cut.position {
            order.miss(cut.position + 1, cx);
        }

        let member = self.membership.insert(Membership::begin(order, view, cut, cx));
        if !member.role.is_behind {
            self.end_catch_up(cx);
            return;
        }

        let sources = member.others.to_vec();
        self.catch_up_to(Some(cut.position), sources, cx);
        if let Some(catch_up) = &mut self.catch_up
            && has_only_newcomers(view)
        {
            catch_up.view_of_newcomers = Some(view.number);
            catch_up.follows_loss = cut.lost;
        }
        self.ask_all_survivors(cx);
    }

    /// Represents an earlier instance, which was a member of `view` (V6).
    fn on_restore(&mut self, view: &View, cut: &Cut, cx: &mut Cx<'_>) {
        if self.restored_view() == Some(view.number) {
            return;
        }

        // Messages from catch-up may belong to the view, and would be delivered twice.
        self.end_catch_up(cx);
        let has_closed = self.close_restored(view.number, cut, cx);
        let Some(mut order) = self.order.take() else { return };

        // An earlier instance that never saved a view has received nothing in view 1.
        let is_new = has_closed || (order.is_record_blank && view.number == 1);
        let segment = if is_new {
            order.begin_segment(view, cut, cx)
        } else {
            order.resume_view(view, cut, cx)
        };

        self.membership = Some(Membership::restore(order, view, cut, segment.as_ref(), cx));
    }

    /// The number of the view, if this node represents an earlier instance there.
    fn restored_view(&self) -> Option<u64> {
        let member = self.membership.as_ref()?;
        member.role.is_restored().then_some(member.view)
    }

    /// Ends the view if this node represents an earlier instance there. Returns whether it has
    /// delivered all of it.
    fn close_restored(&mut self, next: u64, cut: &Cut, cx: &mut Cx<'_>) -> bool {
        let Some(member) = self.membership.take_if(|member| member.role.is_restored()) else {
            return false;
        };

        let (order, is_whole) = member.close_restored(next, cut, cx);
        self.order = Some(order);
        is_whole
    }

    fn on_out(&mut self, cx: &mut Cx<'_>) {
        let Some(member) = self.membership.take() else { return };
        self.end_catch_up(cx);

        let order = self.order.insert(member.leave(cx));
        order.give_up_answers(cx);
        if order.is_leaving {
            order.refuse_remaining(cx);
        }
    }

    fn on_leave(&mut self, cx: &mut Cx<'_>) {
        self.order_mut().is_leaving = true;
        self.stop_joining(cx);
    }

    /// Ends the catch-up of a node outside of the view, and refuses the sends that wait for one.
    pub(crate) fn stop_joining(&mut self, cx: &mut Cx<'_>) {
        if let Some(order) = &mut self.order {
            order.refuse_remaining(cx);
            self.end_catch_up(cx);
        }
    }

    // ---- Application and disk ----

    fn on_read(&mut self, bytes: usize, cx: &mut Cx<'_>) {
        let order = self.order_mut();
        order.unread = order.unread.saturating_sub(bytes);
        order.logged = Vec::new();

        self.in_view(|member| member.on_read(cx));
        self.resume_catch_up(cx);
    }

    fn on_appended(&mut self, number: u64, cx: &mut Cx<'_>) {
        self.order_mut().on_appended(number, cx);
        self.in_view(|member| {
            member.report_gathered(cx);
            member.on_durable(cx);
        });

        self.resume_catch_up(cx);
        self.join_if_complete(cx);
    }

    // ---- Queries ----

    /// Whether the next send is accepted: the window has room, and no message waits to be sent.
    /// Also true if the send would be refused for another reason, so that the caller sees why.
    pub fn accepts_sends(&self) -> bool {
        let order = self.order();
        order.window.is_open() || order.is_leaving || order.incarnation == 0
    }

    /// The room for messages that are sent at once. Between views, only a single message can wait.
    pub fn room(&self) -> Room {
        let member = self.membership.as_ref().filter(|member| member.is_active());
        member.map_or_else(Room::default, |member| member.order.window.room())
    }

    /// Whether an accepted send has neither a position nor a refusal yet.
    pub(crate) fn has_pending_sends(&self) -> bool {
        self.order().has_pending_sends()
    }

    /// Whether a message of this size would be refused at once.
    pub(crate) fn refuses(&self, bytes: usize) -> bool {
        self.order().refusal(bytes).is_some()
    }

    /// The report of a wedged member, the same for every ballot (V2). None if this node is not
    /// wedged in a view, or does not know what it has received there.
    pub fn report(&self) -> Option<Report> {
        self.membership.as_ref().and_then(Membership::report)
    }

    /// The progress of the order as this member sees it (V11).
    pub fn pace(&self) -> Pace {
        self.membership.as_ref().map_or_else(Pace::default, Membership::pace)
    }

    /// Whether messages are arriving slowly: see [`Pace::is_loading`].
    pub(crate) fn is_loading(&self) -> bool {
        self.membership.as_ref().is_some_and(|member| member.transfers.are_slow)
    }

    /// Whether this member is missing messages from before its view (V4).
    pub fn is_behind(&self) -> bool {
        self.membership.as_ref().is_some_and(|member| member.role.is_behind)
    }

    /// Whether this member has agreed to gather a cut (T7).
    pub(crate) fn has_cut_to_gather(&self) -> bool {
        self.membership.as_ref().is_some_and(|member| member.gathering.is_some())
    }

    /// Whether this node has a durable log (T9).
    pub fn is_durable(&self) -> bool {
        self.order().config.durable
    }

    /// The last position of this view that was delivered from the log after a restart (T12).
    pub(crate) fn delivered_again(&self, view: u64) -> Option<u64> {
        self.order().delivered_again.filter(|(of, _)| *of == view).map(|(_, position)| position)
    }

    /// The position of the last delivery.
    pub fn position(&self) -> u64 {
        self.order().position
    }

    /// The message of this node with this sequence, until it is delivered here.
    pub fn pending_send(&self, sequence: u64) -> Option<PendingSend> {
        let Order { window, tickets, incarnation, .. } = self.order();
        let time = window.get(sequence)?.time;

        // The tickets belong to the last messages of the window.
        let later = (window.last() - sequence) as usize;
        let ticket = *tickets.iter().nth_back(later)?;
        Some(PendingSend { ticket, incarnation: *incarnation, time })
    }

    /// The kept messages from `position` on, oldest first. They lack the positions that were reported as missed.
    pub fn history(&self, position: u64) -> impl Iterator<Item = &Delivery> {
        self.order().history.since(position)
    }
}

fn has_only_newcomers(view: &View) -> bool {
    view.members.iter().all(|member| member.is_new(view.number))
}
