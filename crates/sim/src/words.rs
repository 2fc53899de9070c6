//! The wording of messages, timers, commands and events, which traces and transcripts share.

mod events;
mod holds;
mod jobs;
mod messages;
mod roles;
mod scheduler;
mod values;

use bytes::Bytes;
use core::fmt::Debug;
pub(crate) use events::ticket;
pub(crate) use messages::{kind, protocol};
use roundelay_core::{
    gossip::{self, Origin, Topic},
    id::{Name, NodeId},
    multicast, stack,
    tokenring::{self, Access, Wait},
    view::View,
};

/// The longest part of a payload that is shown.
const PAYLOAD_MAX: usize = 40;
/// The most items of a list that are shown.
const ITEMS_MAX: usize = 8;

/// The names of the nodes in a run or in recordings.
pub trait NodeNames {
    /// Returns the name of a node.
    fn name(&self, node: NodeId) -> String;

    /// Returns the name of the node at this position in the list of members.
    fn position(&self, position: u16) -> String;

    /// Whether this is not the first instance of its node.
    fn is_later_instance(&self, origin: Origin) -> bool;

    /// Returns the length of the longest name.
    fn width(&self) -> usize;
}

/// Describes the messages and events of one node.
#[derive(Clone, Copy)]
pub(crate) struct Wording<'a> {
    pub(crate) names: &'a dyn NodeNames,
    /// The current view of the node, to whose members positions refer.
    pub(crate) view: Option<&'a View>,
}

impl Wording<'_> {
    /// Describes a timer.
    pub(crate) fn timer(timer: stack::Timer) -> String {
        let (protocol, timer): (_, &dyn Debug) = match &timer {
            stack::Timer::Detector(timer) => ("detector", timer),
            stack::Timer::Bootstrap(timer) => ("bootstrap", timer),
            stack::Timer::Change(timer) => ("view change", timer),
            stack::Timer::Lock(timer) => ("lock", timer),
            stack::Timer::Jobs(timer) => ("jobs", timer),
            stack::Timer::Holds(timer) => ("holds", timer),
            stack::Timer::Roles(timer) => ("roles", timer),
            stack::Timer::Order(timer) => ("order", timer),
            stack::Timer::Gossip(timer) => ("gossip", timer),
            stack::Timer::Values(timer) => ("values", timer),
            other => ("stack", other),
        };
        format!("{protocol} {}", lower(&timer))
    }

    /// Describes a command of the application.
    pub(crate) fn command(self, command: &stack::Command) -> String {
        match command {
            stack::Command::Start => "start the group".into(),
            stack::Command::StartWithout(absent) => {
                format!("start the group without {}", names(absent))
            }
            stack::Command::StartAbove(fence) => format!("start the group above fence {fence}"),
            stack::Command::AllowAbsent => "agree to starts without absent members".into(),
            stack::Command::Jobs(command) => jobs::command(command),
            stack::Command::Scheduler(command) => scheduler::command(command),
            stack::Command::Holds(command) => holds::command(command),
            stack::Command::Roles(command) => roles::command(command),
            stack::Command::Values(command) => values::command(command),
            stack::Command::Holders(question) => format!("ask who holds {}", question.lock),
            stack::Command::Leave => "leave".into(),
            stack::Command::Force(dead) | stack::Command::Recover { dead, .. } => {
                format!("continue without a quorum, without {}", names(dead))
            }
            stack::Command::Lock(tokenring::Command::Lock { lock, ticket, access, wait }) => {
                let verb = if *wait == Wait::Queue { "lock" } else { "try" };
                format!("{verb} {lock}{} #{ticket}", access_text(*access))
            }
            stack::Command::Lock(tokenring::Command::Unlock { lock, ticket }) => {
                format!("unlock {lock} #{ticket}")
            }
            stack::Command::Lock(tokenring::Command::Relock { lock, ticket, next, access }) => {
                format!("unlock {lock} #{ticket}, lock it{} #{next}", access_text(*access))
            }
            stack::Command::Order(multicast::Command::Send { ticket, payload }) => {
                format!("send #{ticket} {}", quoted(payload))
            }
            stack::Command::SendAll(sends) => {
                let texts =
                    sends.iter().map(|(ticket, text)| format!("#{ticket} {}", quoted(text)));
                format!("send {}", first_of(texts))
            }
            stack::Command::Order(multicast::Command::Read { bytes }) => format!("read {bytes} B"),
            stack::Command::Order(multicast::Command::Snapshot { position, state }) => {
                let state = state.as_ref().map_or("none".into(), quoted);
                format!("take the snapshot at position {position}: {state}")
            }
            stack::Command::Gossip(gossip::Command::Publish { ticket, topic, payload }) => {
                format!("publish #{ticket} {}", rumor_text(topic, payload))
            }
            stack::Command::Gossip(gossip::Command::InOrder(wanted)) => {
                format!("deliver rumors in order: {wanted}")
            }
            stack::Command::Gossip(gossip::Command::Absent(peer)) => {
                format!("note that {} has ended", self.names.name(*peer))
            }
            stack::Command::Gossip(gossip::Command::Forget(peer)) => {
                format!("forget the dead node {}", self.names.name(*peer))
            }
            stack::Command::Gossip(gossip::Command::Follow { sequence }) => {
                format!("track the delivery of rumor {sequence}")
            }
            stack::Command::Lock(other) => lower(other),
            stack::Command::Order(other) => lower(other),
            stack::Command::Gossip(other) => lower(other),
            other => format!("{other:?}"),
        }
    }

    pub(crate) fn nodes(self, nodes: impl IntoIterator<Item = NodeId>) -> String {
        list(nodes.into_iter().map(|node| self.names.name(node)), " ")
    }

    /// Names the nodes at these positions in the list of members.
    fn positions(self, positions: impl IntoIterator<Item = u16>) -> String {
        list(positions.into_iter().map(|position| self.names.position(position)), " ")
    }

    /// Names the member at this position of a view. The first view has the order of the list.
    fn member(self, view: u64, position: u16) -> String {
        let known = self.view.filter(|known| known.number == view);
        match known.and_then(|view| view.members.get(usize::from(position))) {
            Some(member) => member.name.to_string(),
            None if view == 1 => self.names.position(position),
            None => format!("member {}", position + 1),
        }
    }

    /// Names an instance; the name of a restarted node gets a prime.
    fn origin(self, origin: Origin) -> String {
        let name = self.names.name(origin.node);
        if self.names.is_later_instance(origin) { format!("{name}′") } else { name }
    }

    fn view(self, view: &View) -> String {
        let members = self.nodes(view.members.iter().map(|member| member.id));
        format!("view {} of {members}", view.number)
    }
}

/// Joins the first items of a list.
fn list(items: impl IntoIterator<Item = String>, separator: &str) -> String {
    let mut items: Vec<String> = items.into_iter().collect();
    let more = items.len().saturating_sub(ITEMS_MAX);
    if more > 1 {
        items.truncate(ITEMS_MAX);
        items.push(format!("and {more} more"));
    }
    items.join(separator)
}

fn names(names: &[Name]) -> String {
    list(names.iter().map(Name::to_string), " ")
}

/// Describes how a lock is shared, unless it is exclusive.
pub(crate) fn access_text(access: Access) -> String {
    match access {
        Access::Exclusive => String::new(),
        Access::Shared => " (shared)".into(),
        Access::Counted(permits) => format!(" (one of {permits})"),
    }
}

/// Turns an identifier of the code into words.
pub(crate) fn lower(what: &impl Debug) -> String {
    let mut text = String::new();
    for c in format!("{what:?}").chars() {
        if c.is_uppercase() && text.ends_with(|last: char| last.is_lowercase()) {
            text.push(' ');
        }
        text.extend(c.to_lowercase());
    }
    text
}

fn rumor_text(topic: &Topic, payload: &Bytes) -> String {
    if topic.is_default() { quoted(payload) } else { format!("{topic}: {}", quoted(payload)) }
}

/// Quotes the beginning of a payload up to the first character that is not printable. Adds the size
/// if anything is left out.
pub(crate) fn quoted(payload: &Bytes) -> String {
    let text = String::from_utf8_lossy(&payload[..payload.len().min(PAYLOAD_MAX)]);
    let shown: String = text.chars().take_while(|c| !c.is_control() && *c != '\u{fffd}').collect();
    if shown.len() == payload.len() {
        format!("“{shown}”")
    } else {
        format!("“{}…” ({} B)", shown.trim_end(), payload.len())
    }
}

/// Describes a batch by its first message.
fn first_of(mut texts: impl Iterator<Item = String>) -> String {
    let first = texts.next().unwrap_or_else(|| "nothing".into());
    match texts.count() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}
