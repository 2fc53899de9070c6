//! How the members of a walk leave, restart and join, and how it decides their views.

use super::*;
use crate::view::positions::{all, select};

impl Walk {
    pub(super) fn wedge(&mut self, i: usize) {
        if self.peers[i].view == Some(self.views.len() as u64) {
            self.input(i, Input::Command(Command::Wedge));
        }
    }

    pub(super) fn leave(&mut self, i: usize) {
        self.peers[i].leaving = true;
        self.input(i, Input::Command(Command::Leave));
    }

    /// Replaces a member with a new instance, which waits to join. The clients of the old one continue.
    pub(super) fn restart(&mut self, i: usize) {
        if !self.has_quorum_without(i) {
            return;
        }

        let deadline = self.peers[i].machine.lease_until(self.clock(i));
        for (lock, grant) in guards(&self.peers[i].machine) {
            self.orphans.push(Orphan { lock: lock.clone(), grant: *grant, node: i, deadline });
        }

        self.instances += 1;
        let peer = &mut self.peers[i];
        peer.machine = TokenRing::new(config(i));
        peer.instance = instance_id(self.instances);
        peer.view = None;
        peer.leaving = false;
        peer.timers.clear();
        peer.waiting.clear();
        peer.holding.clear();
        self.link(i);
    }

    /// Returns whether the other members can still decide the next view.
    fn has_quorum_without(&self, i: usize) -> bool {
        let (last, _) = self.views.last().unwrap();
        let remembers = |p: usize| {
            let member = &last.members[p];
            let node = self.index(member.id);
            // A new member may not have installed the view yet.
            let follows = self.peers[node].view.is_some() || member.incarnation == last.number;
            node != i && follows && self.peers[node].instance == member.life
        };

        last.is_quorum(select(all(last.len()), remembers))
    }

    /// Decides the next view if a quorum is wedged.
    pub(super) fn decide(&mut self) {
        let last = self.views.last().unwrap().0.clone();
        let wedged = |member: &Member| {
            let i = self.index(member.id);
            let peer = &self.peers[i];
            let is_member = peer.instance == member.life && peer.view == Some(last.number);
            (is_member && peer.machine.is_wedged()).then_some(i)
        };

        // By position: the node of each member that reports.
        let reporters: Vec<Option<usize>> = last.members.iter().map(wedged).collect();
        if !last.is_quorum(select(all(last.len()), |p| reporters[p].is_some())) {
            return;
        }

        let next = self.next_view(&last, reporters.iter().flatten().copied().collect());
        let report = |i: &Option<usize>| {
            let peer = &self.peers[(*i)?];
            Some((peer.machine.ring().wedged.as_ref()?, peer.leaving))
        };
        let reports: Vec<_> = reporters.iter().map(report).collect();

        let placement = Placement::next(&last, &reports, &next);
        self.views.push((next, placement));
    }

    /// Returns a view with most of the nodes that have reported, and some that wait to join.
    fn next_view(&mut self, last: &View, reporters: Vec<usize>) -> View {
        let mut survivors = reporters.clone();
        survivors.retain(|i| !self.peers[*i].leaving);
        if survivors.len() > 1 && self.dice(4) == 0 {
            survivors.remove(self.dice(survivors.len()));
        }
        if survivors.is_empty() {
            survivors = reporters;
        }

        let number = last.number + 1;
        let survivor = |i: &usize| last.members[last.position(self.peers[*i].id).unwrap()].clone();
        let wants_to_join = |(_, peer): &(usize, &Peer)| peer.view.is_none() && !peer.leaving;
        let joiner = |(i, peer): (usize, &Peer)| Member {
            life: peer.instance,
            incarnation: number,
            ..member(i)
        };
        let joiners = self.peers.iter().enumerate().filter(wants_to_join).map(joiner);

        let members = survivors.iter().map(survivor).chain(joiners.take(survivors.len()));
        View { mode: last.mode, lease: last.lease, ..view_of(number, members) }
    }

    /// Installs the next view at a node, or the one that admits it.
    pub(super) fn install(&mut self, i: usize) {
        let peer = &self.peers[i];
        let is_listed = |view: &View, incarnation: u64| {
            let position = view.position_of(peer.id, peer.instance);
            position.is_some_and(|p| view.members[p].incarnation == incarnation)
        };

        let (view, joins) = match peer.view {
            Some(view) if view == self.views.len() as u64 => return,
            Some(view) => {
                let (old, _) = &self.views[view as usize - 1];
                let p = old.position_of(peer.id, peer.instance).unwrap();
                if !is_listed(&self.views[view as usize].0, old.members[p].incarnation) {
                    self.peers[i].view = None;
                    return self.input(i, Input::Command(Command::Out));
                }
                (view as usize, false)
            }
            None => {
                let last = self.views.len();
                if !is_listed(&self.views[last - 1].0, last as u64) {
                    return;
                }
                (last - 1, last > 1)
            }
        };

        let (view, placement) = self.views[view].clone();
        self.peers[i].view = Some(view.number);
        self.input(i, Input::Command(Command::Install { view, placement, joins }));
    }

    fn install_all(&mut self) {
        for i in 0..self.peers.len() {
            (0..self.views.len()).for_each(|_| self.install(i));
        }
    }

    /// Lets all running nodes into one view. Returns false if too many have restarted to decide it.
    pub(super) fn reunite(&mut self) -> bool {
        for peer in &mut self.peers {
            peer.paused_until = 0;
        }

        for _ in 0..3 {
            self.install_all();
            (0..self.peers.len()).for_each(|i| self.wedge(i));
            let last = self.views.len();
            self.decide();
            if self.views.len() == last {
                return false;
            }
        }

        self.install_all();
        true
    }
}
