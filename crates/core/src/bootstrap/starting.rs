//! The start of a walk at this node: on a command, or automatically.

use super::{
    Event, Message, Refusal, Start, StartError, Timer, Trigger,
    state::{Bootstrap, Cx, REPEAT, State},
};
use crate::{
    tokenring::first_view_above,
    view::{
        Record, instances_of,
        positions::{all, each},
    },
};
use alloc::vec::Vec;

impl Bootstrap {
    /// Starts an instance whose record, if there is one, contains no view.
    pub(super) fn on_start(&mut self, record: Option<Record>, cx: &mut Cx<'_>) {
        // A node that has given way only joins (V12).
        self.leaving = record.as_ref().is_some_and(Record::gave_way);
        self.earlier = record.map_or_default(|record| record.lives);

        // A node that has asked to join a group returns there, and starts none alone (V8).
        let was_joining = self.starts_alone() && !self.earlier.is_empty();
        if self.is_automatic() && !self.leaving && !was_joining {
            self.wants_start = true;
            self.start_or_wait(cx);
        }
    }

    /// Lets the first listed node start the group by itself from now on (R9).
    pub(crate) fn start_automatically(&mut self, cx: &mut Cx<'_>) {
        let was_automatic = self.is_automatic();
        self.config.trigger = Trigger::FirstOfList;

        if self.is_automatic() && !was_automatic && !self.leaving && self.state == State::Idle {
            self.wants_start = true;
            self.start_or_wait(cx);
        }
    }

    pub(super) fn on_command_start(&mut self, cx: &mut Cx<'_>) {
        if let Some(error) = self.start_error() {
            cx.emit(Event::Refused(error));
            return;
        }

        self.wants_start = true;
        self.start_or_wait(cx);
    }

    pub(super) fn on_start_above(&mut self, fence: u64, cx: &mut Cx<'_>) {
        // Other listed nodes would accept only view 1.
        if self.others.is_empty() && self.state == State::Idle {
            self.config.first_view = self.config.first_view.max(first_view_above(fence));
        }

        self.on_start_without(&[], cx);
    }

    /// Takes part in no further bootstrap.
    pub(super) fn on_leave(&mut self, cx: &mut Cx<'_>) {
        self.leaving = true;
        self.wants_start = false;
        self.take_back_yes(cx);
    }

    /// Starts the walk if all needed nodes are connected. Otherwise reports the absent ones.
    pub(super) fn start_or_wait(&mut self, cx: &mut Cx<'_>) {
        // Nodes that have connected since take part.
        self.absent.named &= !self.running(self.absent.named);

        let needed = all(self.ids.len()) & !self.absent.named & !(1 << self.me);
        let missing = needed & !self.running(needed);
        if missing != 0 {
            let names = each(missing).map(|position| self.config.list[position].clone());
            cx.emit(Event::WaitingFor(names.collect()));
            return;
        }

        self.wants_start = false;
        let start = Start { index: self.me, run: cx.random() };
        self.say_yes(start, self.absent.named, cx);

        let first_step = self.step(&[]);
        if first_step.next == self.me {
            self.on_walk_returned(&[first_step], cx);
        } else {
            self.send_walk(start, self.absent.agreed, Vec::new(), cx);
            cx.set_timer(Timer::Repeat, REPEAT);
        }
    }

    /// Withdraws the walk of this node, and starts a new one.
    pub(super) fn start_again(&mut self, cx: &mut Cx<'_>) {
        self.withdraw(cx);
        self.wants_start = true;
        self.start_or_wait(cx);
    }

    /// Saves the yes to another node's walk before it is sent (V8). The view that follows lists this
    /// instance, and the next instance with this disk has to know that.
    pub(super) fn save_yes(&mut self, start: Start, cx: &mut Cx<'_>) {
        // Only the starter turns its walk into a view, and it saves that view first. So its own yes
        // needs no record, which would only displace an earlier instance that a view may list.
        if start.index == self.me || self.has_saved_yes {
            return;
        }

        self.has_saved_yes = true;
        let instances = instances_of(&self.earlier, self.config.life);
        cx.save(Record::of_lives(start.run, &self.config.name, instances));
    }

    /// Sends a refusal to the starter of a walk.
    pub(super) fn refuse(&self, start: Start, reason: Refusal, cx: &mut Cx<'_>) {
        cx.send(self.id(start.index), Message::Refuse { run: start.run, reason });
    }

    /// Returns the walk of this node, if it is under way.
    pub(super) fn own_start(&self) -> Option<Start> {
        match self.state {
            State::Tentative(start) if start.index == self.me => Some(start),
            _ => None,
        }
    }

    /// Whether this node lists only itself, in a group that others may join.
    fn starts_alone(&self) -> bool {
        self.config.open && self.others.is_empty()
    }

    /// Returns why this node cannot start the group now.
    fn start_error(&self) -> Option<StartError> {
        match &self.state {
            State::Active(group) | State::Outside(group) => Some(self.already_started(group)),
            State::Tentative(start) if start.index < self.me => {
                Some(StartError::GaveWay(self.name(start.index)))
            }
            _ if self.wants_start || self.own_start().is_some() => Some(StartError::Starting),
            _ => None,
        }
    }
}
