//! Routes each input of the lock protocol to the function that handles it.

use super::{
    invariants::named_lock,
    lock::Waiter,
    state::{Cx, TokenRing},
    types::{Body, Command, Event, Message, Timer},
};
use crate::{
    id::NodeId,
    protocol::{Input, InputOf, Protocol},
};

impl Protocol for TokenRing {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Cx<'_>) {
        if cx.checks_invariants() {
            // The handlers consume the input, so its lock is noted first.
            let named = named_lock(&input).cloned();
            self.on_input(input, cx);
            self.check_invariants(named.as_ref());
        } else {
            self.on_input(input, cx);
        }
    }
}

impl TokenRing {
    fn on_input(&mut self, input: InputOf<Self>, cx: &mut Cx<'_>) {
        match input {
            Input::Start(_) | Input::Appended(_) => {}
            Input::Message { from, message } => self.on_message(from, message, cx),
            Input::Timer(Timer::Acknowledge) => self.on_acknowledge(cx),
            Input::Timer(Timer::Repeat) => self.on_repeat(cx),
            Input::Timer(Timer::Hold) => self.on_hold(cx),
            Input::Timer(Timer::Lease) => self.on_lease(cx),
            Input::Timer(Timer::Embargo) => self.on_embargo(cx),
            Input::Timer(Timer::Idle) => self.on_idle(cx),
            Input::Command(Command::Install { view, placement, joins }) => {
                self.on_install(view, &placement, joins, cx);
            }
            Input::Command(Command::Wedge) => self.on_wedge(cx),
            Input::Command(Command::Out) => self.on_out(cx),
            Input::Command(Command::Beat) => self.on_beat(cx),
            Input::Command(Command::Lock { lock, ticket, access, wait }) => {
                self.on_lock(lock, Waiter { ticket, access }, wait, cx);
            }
            Input::Command(Command::Unlock { lock, ticket }) => self.on_unlock(lock, ticket, cx),
            Input::Command(Command::Relock { lock, ticket, next, access }) => {
                self.on_relock(lock, ticket, Waiter { ticket: next, access }, cx);
            }
            Input::Command(Command::Leave) => self.on_leave(cx),
            Input::Command(Command::Abandon) => self.on_abandon(),
            Input::LinkUp(peer) => self.on_link_up(peer, cx),
            Input::LinkDown(peer) => self.on_link_down(peer, cx),
        }

        self.set_idle_timer(cx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        let Some(ring) = &self.ring else { return };
        if message.view != ring.view.number {
            // Messages of other views are ignored, and not acknowledged (H17). Suppose a view ends
            // while A's pass to B is in flight. The next view places the token at B, which passes
            // it to C. Pass numbers restart with each view, so B could take the late pass for a new
            // one, and have a second token.
            return;
        }
        let Some(from) = ring.peer_position(from) else { return self.ignored.add() };

        let is_wedged = ring.is_wedged();
        match message.body {
            Body::Stamp { stamp, echo, answer, .. } => {
                self.on_stamp(from, stamp, echo, answer, cx);
            }

            // The report has to stay true (V2). Suppose B reports that A's pass has not arrived,
            // and then acknowledges it before A reports. Neither report would contain the token.
            _ if is_wedged => {}
            Body::Pass { number, lock, token } => self.on_pass(from, number, lock, token, cx),
            Body::PassAck(received) => self.on_pass_ack(from, &received, cx),
            Body::Request { lock, requester, number, hops } => {
                self.on_request(lock, requester, number, hops, cx);
            }
            Body::Recorded { lock, number } => self.on_recorded(&lock, number),
            Body::Try { lock, requester, number, hops } => {
                self.on_try(lock, requester, number, hops, cx);
            }
            Body::Busy { lock, number } => self.on_busy(lock, number, cx),
            Body::Recall { lock, fence } => self.on_recall(from, lock, fence, cx),
            Body::Returned { lock, fence, slots } => {
                self.on_returned(from, &lock, fence, &slots, cx);
            }
        }
    }
}
