//! Names and addresses of members, which outlast the members and this process.
//!
//! A delivery contains only a hash of its sender's name. So this node saves the names, and sends them together
//! with the messages that another node catches up on.

use super::Driver;
use crate::storage::members::Known;
use roundelay_core::{
    Name, NodeId,
    gossip::{self, MemberState},
    multicast::{self, Body},
    node::Message,
    view::Saved,
};
use std::collections::BTreeSet;

/// Beyond this number, only the senders of retained messages are saved.
const NAMES_MAX: usize = 256;

impl Driver {
    /// Learns the names that an earlier instance knew.
    pub(super) fn learn_saved(&self, saved: &Saved) {
        let views = saved.log.iter().filter_map(|entry| entry.line.view());
        let members =
            views.chain([&saved.record.installed.view]).flat_map(|view| &view.members[..]);
        let known = self.saving.known_members().into_iter().flat_map(|known| &known.names);
        members.map(|member| &member.name).chain(known).for_each(|name| self.shared.learn(name));
    }

    /// Tells the links which group this node is in, and saves its members for the next start.
    pub(super) fn note_group(&mut self) {
        let origin = self.node.branch().map_or(0, |branch| branch.origin);
        self.links.set_group(self.node.open_group(), origin);
        self.save_members(Vec::new());
    }

    /// Saves the members, and the names of others whose messages follow.
    pub(super) fn save_members(&mut self, others: Vec<Name>) {
        let Some(known) = self.saving.known_members() else { return };
        let view = self.node.view();
        let is_listed = |id| view.is_none_or(|view| view.position(id).is_some());
        let members = self.node.gossip().into_iter().flat_map(gossip::Gossip::group_members);
        let members = members.filter(|member| match member.state {
            MemberState::Alive => true,
            // A dead member may come back while the view lists it.
            MemberState::Dead => is_listed(member.name.id()),
            MemberState::Left => false,
        });
        let places = members.map(|member| (member.name.clone(), member.address.clone())).collect();
        let mut names = known.names.clone();
        if names.len() > NAMES_MAX {
            let history = self.node.order().into_iter().flat_map(|order| order.history(1));
            let senders: BTreeSet<NodeId> = history.map(|delivery| delivery.sender).collect();
            names.retain(|name| senders.contains(&name.id()));
        }
        let members = view.into_iter().flat_map(|view| &view.members[..]);
        names.extend(members.map(|member| member.name.clone()).chain(others));
        self.saving.save_members(Known { places, names });
    }

    /// Sends a message, after the names of the senders if it contains earlier deliveries.
    pub(super) fn send(&mut self, to: &[NodeId], message: &Message) {
        if let Message::Order(multicast::Message {
            body: Body::Lesson { deliveries, .. }, ..
        }) = message
        {
            let senders: BTreeSet<NodeId> = deliveries.iter().map(|it| it.sender).collect();
            let names: Vec<Name> =
                senders.into_iter().filter_map(|id| self.shared.find(id)).collect();
            self.links.send_names(to, &names);
        }
        self.links.send(to, message);
    }

    /// Learns the senders of the messages that follow.
    pub(super) fn on_names(&mut self, names: Vec<Name>) {
        for name in &names {
            self.shared.learn(name);
        }
        self.save_members(names);
    }
}
