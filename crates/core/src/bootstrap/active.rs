//! Becoming active in a group, learning of one from other nodes, and using its first view (V8).

use super::{
    Event, Message, StartError, Timer,
    state::{Active, Bootstrap, Cx, REPEAT, State},
};
use crate::{
    id::{InstanceId, NodeId},
    mutation::Mutation,
    view::{Member, Record, Value, View, instances_of},
};

impl Bootstrap {
    /// Becomes active in the first view of a group.
    pub(super) fn activate(&mut self, group_id: u64, view: View, leader: u16, cx: &mut Cx<'_>) {
        // The record is saved before any peer learns of the view (V8). Without a data directory, it
        // stays in memory.
        let installed = Value::first(view.clone(), usize::from(leader));
        cx.save(Record::of(group_id, instances_of(&self.earlier, self.config.life), installed));

        let active = Active::new(group_id, view, leader, false);
        if self.listed_leader(&active) == self.me {
            cx.send_many(&self.peers(), active.announce(0));
        }

        self.enter(active, cx);
        self.install_when_majority(cx);
    }

    /// Becomes active in a group, and tells all peers.
    pub(super) fn enter(&mut self, active: Active, cx: &mut Cx<'_>) {
        cx.send_many(&self.peers(), Message::Active { run: active.group_id, answer: true });
        cx.set_timer(Timer::Repeat, REPEAT);
        self.state = State::Active(active);
    }

    /// Continues as an active node of the group that an earlier instance was active in (V8).
    pub(super) fn on_restart(&mut self, record: Record, cx: &mut Cx<'_>) {
        let leader = record.founder();
        let active = Active::new(record.cluster, record.installed.view, leader, true);

        self.state = State::Active(active);
        cx.set_timer(Timer::Repeat, REPEAT);
    }

    /// Becomes active in a group that has admitted this instance.
    pub(super) fn on_adopt(&mut self, group_id: u64, view: View, cx: &mut Cx<'_>) {
        match &self.state {
            State::Active(_) => {}
            State::Outside(group) if group.group_id == group_id => {
                self.enter(Active { installed: true, ..group.clone() }, cx);
            }
            State::Idle | State::Tentative(_) | State::Outside(_) => {
                // This node had asked to join, and then said yes to another bootstrap.
                self.wants_start = false;
                self.take_back_yes(cx);
                self.on_change(group_id, view, cx);
            }
        }
    }

    /// Begins to use the first view, if this node is active and does not use it yet.
    pub(super) fn use_view(&mut self, cx: &mut Cx<'_>) {
        if let State::Active(active) = &mut self.state
            && !active.installed
        {
            active.installed = true;
            let value = Value::first(active.view.clone(), usize::from(active.leader));
            cx.emit(Event::Installed { run: active.group_id, value: value.into() });
        }
    }

    pub(super) fn on_active(&mut self, from: NodeId, group_id: u64, answer: bool, cx: &mut Cx<'_>) {
        match &self.state {
            State::Active(active) if active.group_id == group_id => {
                self.outsiders.remove(&from);
                if answer {
                    cx.send(from, Message::Active { run: group_id, answer: false });
                }
                self.install_when_majority(cx);
            }
            State::Outside(group) if group.group_id == group_id => {}
            State::Active(_) | State::Outside(_) => self.on_outsider(from, answer, cx),
            State::Idle if self.has_other_contact(from) => {}
            State::Idle | State::Tentative(_) => self.ask(from, cx),
        }
    }

    /// Asks a peer for the view that it is active in.
    pub(super) fn ask(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        // Only the starter of a walk knows whether it is still under way.
        let walk_id = match self.state {
            State::Tentative(start) if self.id(start.index) == peer => Some(start.run),
            _ => None,
        };

        if self.nonce == 0 {
            self.nonce = cx.random() | 1;
        }
        cx.send(peer, Message::Ask { run: walk_id, nonce: self.nonce });
    }

    pub(super) fn on_ask(&self, from: NodeId, walk_id: Option<u64>, nonce: u64, cx: &mut Cx<'_>) {
        if let State::Active(active) = &self.state {
            cx.send(from, active.announce(nonce));
        } else if let Some(walk_id) = walk_id
            && self.own_start().is_none_or(|start| start.run != walk_id)
        {
            cx.send(from, Message::Withdraw { run: walk_id });
        }
    }

    pub(super) fn on_announce(
        &mut self,
        from: NodeId,
        nonce: u64,
        group_id: u64,
        view: View,
        leader: u16,
        cx: &mut Cx<'_>,
    ) {
        // A yes that has lapsed never counts again. Suppose A announces its view and crashes. B
        // says yes to a second bootstrap, which completes, but loses the link to its starter. A's
        // late announcement would make B active in the first group, beside the second. So only a
        // fresh answer of an active node can replace the yes.
        let is_fresh = nonce != 0 && nonce == self.nonce;

        match &self.state {
            State::Active(own) | State::Outside(own) if own.group_id != group_id => {
                if is_fresh {
                    self.on_other_group(from, group_id, &view, cx);
                }
            }
            State::Active(_) | State::Outside(_) => self.on_active(from, group_id, true, cx),
            State::Tentative(start) => {
                // A starter that is active in the view of another walk has given up its own.
                let is_from_starter = self.id(start.index) == from;
                if start.run == group_id || (is_fresh && is_from_starter) {
                    self.follow(group_id, view, leader, cx);
                }
            }
            State::Idle if self.has_other_contact(from) => {}
            State::Idle if is_fresh => self.follow(group_id, view, leader, cx),
            State::Idle => self.ask(from, cx),
        }
    }

    /// Repeats that this node is active, and returns whether any peer needs to hear that.
    ///
    /// Disconnected nodes get the message when their link comes up. Active nodes get it until the
    /// view is in use here, because they may have continued without this node.
    pub(super) fn repeat_active(&self, active: &Active, cx: &mut Cx<'_>) -> bool {
        let mut has_sent = false;

        for &peer in self.peers().iter() {
            let is_settled = active.installed && self.is_active_with(peer);
            if is_settled || !self.connected.contains(&peer) {
                continue;
            }

            if self.listed_leader(active) == self.me {
                cx.send(peer, active.announce(0));
            }
            cx.send(peer, Message::Active { run: active.group_id, answer: true });
            has_sent = true;
        }
        has_sent
    }

    /// Returns whether this is an instance of this node that may have said yes. If the view lists
    /// an earlier instance, this one only votes in its place (V6).
    pub(super) fn is_self(&self, instance: InstanceId) -> bool {
        instance == self.config.life || self.earlier.contains(&instance)
    }

    /// Whether enough nodes are known to be active for the first view to be used.
    pub(super) fn has_active_majority(&self, active: &Active) -> bool {
        let others = self.others.iter().filter(|peer| self.is_active_with(**peer)).count();
        let with_this_node = others + 1;
        with_this_node >= self.active_needed(&active.view)
    }

    /// The error for a start after this group was created.
    pub(super) fn already_started(&self, group: &Active) -> StartError {
        StartError::AlreadyStarted(self.name(self.listed_leader(group)))
    }

    /// Uses the first view once a strict majority is known to be active (V8).
    fn install_when_majority(&mut self, cx: &mut Cx<'_>) {
        // Suppose A, the first of two nodes without disks, grants a lock as soon as its walk
        // returns, and crashes before B hears of the view. B's yes lapses, so B and the restarted A
        // create another group, which grants the same fence again. Once B is active, it refuses
        // that second bootstrap.
        if let State::Active(active) = &self.state
            && (self.has_active_majority(active) || cx.has(Mutation::UsedEarly))
        {
            self.use_view(cx);
        }
    }

    /// Becomes active in an announced view if it lists this node, and stays outside otherwise.
    fn follow(&mut self, group_id: u64, view: View, leader: u16, cx: &mut Cx<'_>) {
        let is_leader_listed = usize::from(leader) < self.ids.len();
        let is_first = view.number == 1 && view.len() == self.ids.len() && is_leader_listed;
        let own = self.own_entry(&view, is_first);

        // A closed group accepts only a view that fits its list.
        let is_other_node = own.is_some_and(|member| member.name != self.config.name);
        let fits_list = is_leader_listed && (view.number != 1 || is_first) && !is_other_node;
        if !self.config.open && !fits_list {
            return;
        }

        let is_listed = !is_other_node && own.is_some_and(|member| self.is_self(member.life));
        let wanted_start = core::mem::take(&mut self.wants_start);
        if !is_listed {
            // The view may list an earlier instance, which has left no record. This one does not
            // know what that instance held and sent: in its place, it could create a second token
            // (H3) or break the total order (V6).
            self.state = State::Outside(Active::new(group_id, view, leader, false));
            cx.emit(Event::Outside { run: group_id });
            return;
        }

        if wanted_start {
            let error = self.already_started(&Active::new(group_id, view.clone(), leader, false));
            self.give_up(error, cx);
        }
        self.activate(group_id, view, leader, cx);
    }

    /// The member at the place of this node in a first view. Later views have no such place.
    fn own_entry<'a>(&self, view: &'a View, is_first: bool) -> Option<&'a Member> {
        if self.is_partial_view(view) {
            view.position(self.id(self.me)).map(|position| &view.members[position])
        } else if is_first {
            view.members.get(usize::from(self.me))
        } else {
            None
        }
    }
}
