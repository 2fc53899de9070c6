//! The messages that have reached each member of a view. Acknowledgements are compared with them.

use super::{
    Instance, Seen,
    views::{Stream, Views},
};
use roundelay_core::{
    change,
    id::NodeId,
    multicast::{Body, Event},
    protocol::Input,
    stack,
    view::{self, View},
};
use std::collections::{BTreeMap, BTreeSet};

/// For each view, member and sender, the last of the messages that have arrived completely and
/// without gaps (T5). That includes ordered messages of earlier views, and everything that arrived
/// between the installation of the view and the member's promise to end it. The member may have
/// accepted less, but never more.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Arrivals {
    groups: BTreeMap<u64, Vec<Member>>,
    /// For each decided view and each sender, the number of messages that were ordered before it.
    begins: BTreeMap<u64, Vec<u64>>,
    /// For each sender, the number of ordered messages.
    ordered: BTreeMap<Stream, u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Member {
    who: Instance,
    /// True from the installation of the view until the promise to end it (V2).
    listens: bool,
    /// The number of the member's last sent message.
    sent: u64,
    /// The received messages, by the position of the sender.
    streams: Vec<Received>,
}

/// The received messages of one sender.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Received {
    /// The last message that has arrived completely, like all before it.
    complete: u64,
    /// The chunks of later messages.
    beyond: BTreeMap<u64, Chunks>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Chunks {
    count: u32,
    indices: BTreeSet<u32>,
}

impl Arrivals {
    pub(super) fn see(&mut self, who: Instance, seen: Seen<'_>, views: &Views) {
        match seen {
            Seen::Input(Input::Message { from, message: stack::Message::Order(message) }) => {
                if let Body::Data { sequence, index, count, .. } = message.body
                    && let Some(stream) = self.stream(who, *from, message.view, views)
                {
                    stream.insert(sequence, index, count);
                }
            }
            Seen::Input(Input::Message { from, message: stack::Message::OrderBlock(block) }) => {
                if let Some(stream) = self.stream(who, *from, block.view, views) {
                    block.keys().for_each(|(_, sequence)| stream.insert(sequence, 0, 1));
                }
            }
            Seen::Sent(_, stack::Message::Order(message)) => {
                if let Body::Data { sequence, .. } = message.body
                    && let Some(member) = self.member(who, message.view)
                {
                    member.sent = member.sent.max(sequence);
                }
            }
            Seen::Sent(_, stack::Message::Change(message)) => {
                use change::Body::{Accepted, Prepare, Promise};
                if let Promise { .. } | Prepare { .. } | Accepted { .. } = message.body
                    && let Some(member) = self.member(who, message.view)
                {
                    member.listens = false;
                }
            }
            Seen::Saved(record) => {
                let value = &record.installed;
                let begins = &value.order.begins;
                self.begins.entry(value.view.number).or_insert_with(|| begins.clone());
            }
            Seen::Emitted(stack::Event::View { view, .. }) => self.on_view(who, view),
            Seen::Emitted(stack::Event::Order(Event::Delivered(delivery))) => {
                let stream = (delivery.sender, delivery.incarnation);
                let last = self.ordered.entry(stream).or_default();
                *last = (*last).max(delivery.sequence);
            }
            _ => {}
        }
    }

    /// Returns the messages that a member has from a sender, unless it takes no more in this view.
    fn stream(
        &mut self,
        who: Instance,
        from: NodeId,
        view: u64,
        views: &Views,
    ) -> Option<&mut Received> {
        let sender = views.get(view)?.position(from)?;
        let member = self.member(who, view).filter(|it| it.listens)?;
        Some(&mut member.streams[sender])
    }

    /// Returns the number of members of a view, if it is installed anywhere.
    pub(super) fn len(&self, view: u64) -> Option<usize> {
        self.groups.get(&view).map(Vec::len)
    }

    /// Returns the last message of `sender` that `member` has received. A member has all of its own
    /// messages.
    pub(super) fn of(&self, view: u64, member: usize, sender: usize) -> u64 {
        let group = &self.groups[&view];
        if member == sender { group[member].sent } else { group[member].streams[sender].complete }
    }

    /// Returns the number of members that have a message, including its sender.
    pub(super) fn holders(&self, view: u64, sender: usize, sequence: u64) -> usize {
        let has = |member: &usize| *member == sender || self.of(view, *member, sender) >= sequence;
        (0..self.groups[&view].len()).filter(has).count()
    }

    fn member(&mut self, who: Instance, view: u64) -> Option<&mut Member> {
        self.groups.get_mut(&view)?.iter_mut().find(|member| member.who == who)
    }

    fn on_view(&mut self, who: Instance, view: &View) {
        if !self.groups.contains_key(&view.number) {
            let delivered = |member: &view::Member| {
                self.ordered.get(&(member.id, member.incarnation)).copied().unwrap_or(0)
            };
            // Without a saved view, the member that installs it has delivered everything ordered so
            // far.
            let begins = self.begins.get(&view.number).filter(|begins| !begins.is_empty());
            let begins =
                begins.cloned().unwrap_or_else(|| view.members.iter().map(delivered).collect());
            let received = |complete: &u64| Received { complete: *complete, ..Received::default() };
            let empty = |(member, begin): (&view::Member, &u64)| Member {
                who: Instance::of(member),
                listens: false,
                sent: *begin,
                streams: begins.iter().map(received).collect(),
            };
            let members = view.members.iter().zip(&begins).map(empty).collect();
            self.groups.insert(view.number, members);
        }
        if let Some(member) = self.member(who, view.number) {
            member.listens = true;
        }
    }
}

impl Received {
    fn insert(&mut self, sequence: u64, index: u32, count: u32) {
        if sequence <= self.complete || index >= count {
            return;
        }
        if count == 1 && sequence == self.complete + 1 {
            self.complete += 1;
            self.beyond.remove(&sequence);
        } else {
            let empty = || Chunks { count, indices: BTreeSet::new() };
            self.beyond.entry(sequence).or_insert_with(empty).indices.insert(index);
        }
        while let Some(first) = self.beyond.first_entry() {
            let is_whole = first.get().indices.len() == first.get().count as usize;
            if *first.key() != self.complete + 1 || !is_whole {
                return;
            }
            self.complete += 1;
            first.remove();
        }
    }
}
