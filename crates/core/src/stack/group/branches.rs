//! Exchanges claims with nodes that may be on another branch, and acts on them (V12).

use super::Group;
use crate::{
    branch::Branch,
    change::{self, Body, Claim},
    holds::Holds,
    id::NodeId,
    multicast,
    mutation::Mutation,
    protocol::Input,
    stack::{Cx, Event, rivals::Local},
    tokenring,
    view::{Record, Value, View},
};
use alloc::{collections::BTreeSet, vec};
use core::ops::ControlFlow;

impl Group {
    /// Sends the claim as the first message of a link, so that the peer has it before it trusts
    /// this node.
    pub(in crate::stack) fn introduce(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        self.rivals.forget(peer);
        self.send_claim([peer], cx);
    }

    /// Handles the claim of a peer in this group. Breaks if this instance has given way.
    pub(in crate::stack) fn on_claim(
        &mut self,
        from: NodeId,
        group_id: u64,
        claim: Claim,
        cx: &mut Cx<'_>,
    ) -> ControlFlow<()> {
        self.change.machine.note_listed(from, claim.is_listed);
        self.rivals.on_claim(from, group_id, claim);
        self.update_branch(cx);

        let local = self.local(cx);
        let view = self.rivals.branch.as_ref().map_or(0, |own| own.view);

        // Suppose an operator forces A to continue alone, while B and C are only cut off. Each side
        // has a quorum of its own view, so no view change ends the split. Unless one side gives way
        // when they meet, both grant the same locks forever. The loser waits until the winner has
        // the larger view: see `lift_fences`.
        if let Some(winner) = self.rivals.winner(from, local).cloned()
            && (winner.view > view || cx.has(Mutation::FencesNotLifted))
            && !cx.has(Mutation::NobodyGivesWay)
        {
            self.give_way(from, group_id, &winner, cx);
            return ControlFlow::Break(());
        }

        self.change.machine.note_replaced(self.rivals.is_replaced(local));
        self.update_peers(cx);
        self.lift_fences(cx);
        ControlFlow::Continue(())
    }

    /// Sends the claim with a heartbeat.
    pub(super) fn repeat_claim(&mut self, cx: &mut Cx<'_>) {
        self.update_branch(cx);

        let local = self.local(cx);
        if let Some(from) = self.rivals.on_beat(local) {
            cx.emit(Event::Change(change::Event::Split { from }));
        }
        self.change.machine.note_replaced(self.rivals.is_replaced(local));

        // A member without a quorum or a lease may have rivals even within its view.
        let view = if local.works { self.change.machine.view() } else { None };
        self.claim_outside_of(view, cx);
    }

    /// Sends the claim to all rivals, and to all peers outside of this view.
    fn claim_outside_of(&self, view: Option<&View>, cx: &mut Cx<'_>) {
        let is_outside = |peer: &NodeId| view.is_none_or(|view| view.position(*peer).is_none());
        let mut peers: BTreeSet<NodeId> = self.up.iter().copied().filter(is_outside).collect();
        peers.extend(self.rivals.all(self.local(cx)).map(|(peer, _)| peer));
        self.send_claim(peers, cx);
    }

    /// Announces a new view to rivals and joiners. Ends it again if its fences are still too small.
    pub(super) fn claim_view(&mut self, cx: &mut Cx<'_>) {
        self.claim_outside_of(self.change.machine.view(), cx);
        self.lift_fences(cx);
    }

    /// Puts this node on the branch of a value that it has installed or restored.
    pub(super) fn enter_branch(&mut self, value: &Value) {
        let mut branch = Branch::of(self.change.machine.group_id(), value);

        // Suppose A delivers up to 100 from its log, while B and C return from copies that end at 10, and order other
        // messages from there. If A claimed no position, it would catch up with them from 101, and mix both orders.
        let order = self.order.as_ref().map(|order| &order.machine);
        if let Some(position) = order.and_then(|order| order.delivered_again(branch.view)) {
            branch.delivered = position;
        }
        self.rivals.enter(branch, self.position());
    }

    /// Updates the branch of this node. A joiner follows the members of one branch, catches up with
    /// them, and may then join only that branch.
    pub(super) fn update_branch(&mut self, cx: &Cx<'_>) {
        let local = self.local(cx);
        if !local.is_listed {
            self.rivals.follow_members(local.group_id);
        } else if self.change.machine.view().is_some() {
            self.rivals.deliver(self.position());
        }
    }

    fn position(&self) -> u64 {
        self.order.as_ref().map_or(0, |order| order.machine.position())
    }

    /// Returns the branch of the decided value in a message, if the message is from this group.
    pub(super) fn decided_branch(&self, message: &change::Message) -> Option<Branch> {
        let Body::Decided { value } = &message.body else { return None };
        if message.cluster != self.change.machine.group_id() {
            return None;
        }

        Some(Branch::of(message.cluster, value))
    }

    /// Returns the present state of this node, for the comparison with its rivals.
    pub(super) fn local(&self, cx: &Cx<'_>) -> Local {
        let change = &self.change.machine;
        let has_lease = |view: &View| match &self.lock {
            Some(lock) => cx.now() < lock.machine.lease_until(cx.now()),
            None => change.is_open(view.number),
        };

        Local {
            group_id: self.bootstrap.machine.group_id().unwrap_or(0),
            is_listed: change.is_listed(),
            works: change.reaches_quorum() && change.view().is_some_and(has_lease),
        }
    }

    fn send_claim(&self, peers: impl IntoIterator<Item = NodeId>, cx: &mut Cx<'_>) {
        let local = self.local(cx);
        let Some(claim) = self.rivals.claim(local) else { return };

        let view = claim.branch.view;
        let message =
            change::Message { cluster: local.group_id, view, body: Body::Claim(claim.into()) };
        cx.send_many(&peers.into_iter().collect(), message);
    }

    /// Moves to a view above that of a losing rival, so that the rival can give way.
    fn lift_fences(&mut self, cx: &mut Cx<'_>) {
        // Suppose the loser was forced into view 65,536, and the winner is in view 5. A resource
        // that has seen a fence of the loser would reject every holder of the winner. Since a node
        // gives way only to a larger view, the winner's fences are larger by then.
        if let Some(view) = self.rivals.view_to_exceed(self.local(cx))
            && !cx.has(Mutation::FencesNotLifted)
        {
            self.change.command(change::Command::Exceed(view), cx);
        }
    }

    /// Drops all guards, and replaces the record by one that leads the next instance to the winner.
    fn give_way(&mut self, to: NodeId, group_id: u64, winner: &Branch, cx: &mut Cx<'_>) {
        self.drive_lock(Input::Command(tokenring::Command::Out), cx);
        self.with_holds(cx, Holds::leave_view);
        self.drive_order(Input::Command(multicast::Command::Out), cx);
        cx.emit(Event::Change(change::Event::GaveWay { to }));

        let config = self.change.machine.config();
        let mut record = Record::of_lives(group_id, &config.name, vec![config.life]);
        // The next instance must not vote in place of this one, whose promises it does not know.
        record.lives.clear();
        record.installed.later = winner.encode();
        cx.save(record);
    }
}
