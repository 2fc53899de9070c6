//! Converts between the types of a [`Node`] and those of the [`Stack`] within it.
//!
//! Each input of a node is an input of a stack. A stack may have further messages, timers and
//! events, whose conversion fails and returns them.

use super::{Command, Event, Message, Node, Timer};
use crate::{
    protocol::{Effect, EffectOf, Input, InputOf},
    stack::{self, Stack},
};

/// Converts an input of a node.
pub(super) fn input(input: InputOf<Node>) -> InputOf<Stack> {
    match input {
        Input::Start(saved) => Input::Start(saved),
        Input::Message { from, message } => Input::Message { from, message: message.into() },
        Input::Timer(timer) => Input::Timer(timer.into()),
        Input::Command(command) => Input::Command(command.into()),
        Input::LinkUp(peer) => Input::LinkUp(peer),
        Input::LinkDown(peer) => Input::LinkDown(peer),
        Input::Appended(number) => Input::Appended(number),
    }
}

/// Converts an effect of a stack, unless it belongs to a protocol that a node does not have.
pub(super) fn effect(effect: EffectOf<Stack>) -> Option<EffectOf<Node>> {
    Some(match effect {
        Effect::Send { to, message } => Effect::Send { to, message: message.try_into().ok()? },
        Effect::SetTimer { timer, after } => {
            Effect::SetTimer { timer: timer.try_into().ok()?, after }
        }
        Effect::CancelTimer(timer) => Effect::CancelTimer(timer.try_into().ok()?),
        Effect::Save(record) => Effect::Save(record),
        Effect::Append(entry) => Effect::Append(entry),
        Effect::Trim(number) => Effect::Trim(number),
        Effect::Emit(event) => Effect::Emit(event.try_into().ok()?),
    })
}

impl From<Message> for stack::Message {
    fn from(message: Message) -> Self {
        match message {
            Message::Detector(message) => Self::Detector(message),
            Message::Founding(message) => Self::Bootstrap(message),
            Message::Change(message) => Self::Change(message),
            Message::Lock(message) => Self::Lock(message),
            Message::Order(message) => Self::Order(message),
            Message::Gossip(message) => Self::Gossip(message),
            Message::Jobs(message) => Self::Jobs(message),
            Message::Holders(message) => Self::Holders(message),
        }
    }
}

impl TryFrom<stack::Message> for Message {
    type Error = stack::Message;

    fn try_from(message: stack::Message) -> Result<Self, Self::Error> {
        Ok(match message {
            stack::Message::Detector(message) => Self::Detector(message),
            stack::Message::Bootstrap(message) => Self::Founding(message),
            stack::Message::Change(message) => Self::Change(message),
            stack::Message::Lock(message) => Self::Lock(message),
            stack::Message::Order(message) => Self::Order(message),
            stack::Message::Gossip(message) => Self::Gossip(message),
            stack::Message::Jobs(message) => Self::Jobs(message),
            stack::Message::Holders(message) => Self::Holders(message),
            stack::Message::Holds(_)
            | stack::Message::Roles(_)
            | stack::Message::Values(_)
            | stack::Message::OrderBlock(_)
            | stack::Message::Scheduler(_) => {
                return Err(message);
            }
        })
    }
}

impl From<Timer> for stack::Timer {
    fn from(timer: Timer) -> Self {
        match timer {
            Timer::Detector(timer) => Self::Detector(timer),
            Timer::Founding(timer) => Self::Bootstrap(timer),
            Timer::Change(timer) => Self::Change(timer),
            Timer::Lock(timer) => Self::Lock(timer),
            Timer::Order(timer) => Self::Order(timer),
            Timer::Gossip(timer) => Self::Gossip(timer),
            Timer::Jobs(timer) => Self::Jobs(timer),
        }
    }
}

impl TryFrom<stack::Timer> for Timer {
    type Error = stack::Timer;

    fn try_from(timer: stack::Timer) -> Result<Self, Self::Error> {
        Ok(match timer {
            stack::Timer::Detector(timer) => Self::Detector(timer),
            stack::Timer::Bootstrap(timer) => Self::Founding(timer),
            stack::Timer::Change(timer) => Self::Change(timer),
            stack::Timer::Lock(timer) => Self::Lock(timer),
            stack::Timer::Order(timer) => Self::Order(timer),
            stack::Timer::Gossip(timer) => Self::Gossip(timer),
            stack::Timer::Jobs(timer) => Self::Jobs(timer),
            stack::Timer::Holds(_) | stack::Timer::Roles(_) | stack::Timer::Values(_) => {
                return Err(timer);
            }
        })
    }
}

impl From<Command> for stack::Command {
    fn from(command: Command) -> Self {
        match command {
            Command::Start => Self::Start,
            Command::Lock(command) => Self::Lock(command),
            Command::Order(command) => Self::Order(command),
            Command::Gossip(command) => Self::Gossip(command),
            Command::Leave => Self::Leave,
            Command::Force(names) => Self::Force(names),
            Command::StartWithout(names) => Self::StartWithout(names),
            Command::AllowAbsent => Self::AllowAbsent,
            Command::Jobs(command) => Self::Jobs(command),
            Command::Holders(question) => Self::Holders(question),
        }
    }
}

impl TryFrom<stack::Event> for Event {
    type Error = stack::Event;

    fn try_from(event: stack::Event) -> Result<Self, Self::Error> {
        Ok(match event {
            stack::Event::Peer { peer, state } => Self::Peer { peer, state },
            stack::Event::Bootstrap(event) => Self::Founding(event),
            stack::Event::View { view, joins, loss, position } => {
                Self::View { view, joins, loss, position }
            }
            stack::Event::Out { left, slow } => Self::Out { left, slow },
            stack::Event::Change(event) => Self::Change(event),
            stack::Event::Lock(event) => Self::Lock(event),
            stack::Event::Order(event) => Self::Order(event),
            stack::Event::Gossip(event) => Self::Gossip(event),
            stack::Event::LeaveDone => Self::LeaveDone,
            stack::Event::Jobs(event) => Self::Jobs(event),
            stack::Event::Holders(member, clients) => Self::Holders(member, clients),
            stack::Event::Holds(_)
            | stack::Event::Roles(_)
            | stack::Event::Values(_)
            | stack::Event::Disk(_)
            | stack::Event::Scheduler(_) => {
                return Err(event);
            }
        })
    }
}
