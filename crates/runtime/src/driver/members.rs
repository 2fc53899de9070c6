//! Saves and passes on the names and addresses of members.
//!
//! A delivery contains only a hash of its sender's name, and the sender may have left the group. So
//! this node saves the names, and sends them ahead of each catch-up chunk.

use super::Driver;
use crate::storage::members::Roster;
use roundelay_core::{
    Name, NodeId,
    gossip::{self, MemberState},
    multicast::{self, Body},
    stack::Message,
    stray::JoinCheck,
    view::Saved,
};
use std::{collections::BTreeSet, sync::atomic::Ordering};

/// Beyond this number, only the senders of retained messages are saved.
const NAMES_MAX: usize = 256;

impl Driver {
    /// Learns the names that an earlier instance knew.
    pub(super) fn learn_saved(&self, saved: &Saved) {
        let views = saved.log.iter().filter_map(|entry| entry.line.view());
        let members =
            views.chain([&saved.record.installed.view]).flat_map(|view| &view.members[..]);
        let known = self.data_dir.members.iter().flat_map(|members| &members.known().names);
        members.map(|member| &member.name).chain(known).for_each(|name| self.shared.learn(name));
    }

    /// Tells the links which group this node is in, and saves its members for the next start.
    pub(super) fn note_group(&mut self) {
        let origin = self.node.branch().map_or(0, |branch| branch.origin);
        self.shared.origin.store(origin, Ordering::Relaxed);
        self.links.admission().set_group(self.node.open_group(), origin);
        self.save_members(Vec::new());
    }

    /// Saves the addresses and names of the members, and the names of these other senders.
    pub(super) fn save_members(&mut self, others: Vec<Name>) {
        self.shared.strays.update(|check| self.note_members(check));

        let Some(files) = &mut self.data_dir.members else { return };
        let view = self.node.view();
        let is_listed = |id| view.is_none_or(|view| view.position(id).is_some());
        let members = self.node.gossip().into_iter().flat_map(gossip::Gossip::group_members);
        let members = members.filter(|member| match member.state {
            MemberState::Alive => true,
            // A dead member may come back while the view lists it.
            MemberState::Dead => is_listed(member.name.id()),
            MemberState::Left => false,
        });
        let contacts =
            members.map(|member| (member.name.clone(), member.address.clone())).collect();
        let mut names = files.known().names.clone();
        if names.len() > NAMES_MAX {
            let history = self.node.order().into_iter().flat_map(|order| order.history(1));
            let senders: BTreeSet<NodeId> = history.map(|delivery| delivery.sender).collect();
            names.retain(|name| senders.contains(&name.id()));
        }
        let members = view.into_iter().flat_map(|view| &view.members[..]);
        names.extend(members.map(|member| member.name.clone()).chain(others));
        files.save(Roster { contacts, names });
    }

    /// Tells the join check which machines the group contains.
    fn note_members(&self, check: &mut JoinCheck) {
        for member in self.node.view().into_iter().flat_map(|view| &view.members[..]) {
            check.on_member(&member.name);
        }
        for member in self.node.gossip().into_iter().flat_map(gossip::Gossip::group_members) {
            check.on_address(&member.name, &member.address);
        }
    }

    /// Sends a message. A catch-up chunk is preceded by the names of its senders.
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

    /// Learns the names of the senders in the next catch-up chunk.
    pub(super) fn on_names(&mut self, names: Vec<Name>) {
        for name in &names {
            self.shared.learn(name);
        }
        self.save_members(names);
    }
}
