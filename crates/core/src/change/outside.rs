//! The steps of a node that is not a member: it asks to join, or waits until its leave is known.

use super::{
    state::{Cx, LINGER, Leaving, Local, Outside, Role, ViewChange},
    types::{Body, Event, JoinRefusal, Message, Timer},
};
use crate::{
    id::NodeId,
    view::{MEMBERS_MAX, Record},
};
use alloc::vec::Vec;

/// A refusal is reported once it has been repeated this often. The first ones may come from a
/// member that has not noticed the end of this node's earlier instance.
const REFUSALS_MAX: u32 = 10;

impl ViewChange {
    /// Saves this instance before the group can learn of it (V6), and asks to join.
    pub(super) fn on_ready(&mut self, cx: &mut Cx<'_>) {
        let Self { node, role: Role::Outside(outside) } = self else { return };
        outside.ready = true;

        node.save_instances(cx);
        outside.ask_to_join(None, node, cx);
        node.repeat_later(cx);
    }

    /// Sends the decision that removed this node to a peer that is still in an earlier view (V1).
    pub(super) fn announce_removal(&mut self, peer: NodeId, message: &Message, cx: &mut Cx<'_>) {
        let Self { node, role: Role::Outside(outside) } = self else { return };
        let Some(value) = &outside.decided else { return };
        if message.view >= value.view.number {
            return;
        }

        let position = match &message.body {
            Body::Decided { .. } => return,
            // A new instance of a member would repeat its `Join` forever.
            Body::Join { life: instance, .. } => value.view.position_of(peer, *instance),
            _ => value.view.position(peer),
        };
        outside.is_awaited |= position.is_some();

        if outside.notified.insert(peer) {
            cx.send(peer, node.decided(value));
        }
    }

    /// A beat of a view without this node shows that the group no longer needs it.
    pub(super) fn on_beat_outside(&mut self, from: NodeId, view: u64, cx: &mut Cx<'_>) {
        let Self { node, role: Role::Outside(outside) } = self else { return };
        let since = outside.since();

        outside.is_released |= view >= since;
        if view >= since && node.leaves() {
            node.finish_leaving(cx);
        }

        // An unknown view may wait for this node, in place of an earlier instance (V6) or as its witness (W3).
        if view > since && (node.is_known || !node.earlier.is_empty()) {
            cx.send(from, Message { cluster: node.group_id, view: since, body: Body::Ask });
        }
    }

    /// Notes whether a peer says that its view lists it.
    pub(crate) fn note_listed(&mut self, peer: NodeId, is_listed: bool) {
        let Self { node, role: Role::Outside(outside) } = self else { return };

        outside.listed.retain(|other| *other != peer && node.links.trusted.contains(other));
        outside.listed.extend(is_listed.then_some(peer));
    }

    pub(super) fn on_join_refused(&mut self, reason: JoinRefusal, cx: &mut Cx<'_>) {
        let Role::Outside(outside) = &mut self.role else { return };

        if outside.refusal != Some(reason) {
            outside.refusal = Some(reason);
            outside.refusals = 0;
        }
        outside.refusals += 1;

        if outside.refusals == REFUSALS_MAX {
            cx.emit(Event::JoinRefused(reason));
        }
    }
}

impl Outside {
    /// The view that removed this node, or 0. Older views list an earlier incarnation (V7).
    pub(super) fn since(&self) -> u64 {
        self.decided.as_ref().map_or(0, |value| value.view.number)
    }

    /// Sends a join request to one member or to all reachable ones.
    pub(super) fn ask_to_join(&self, to: Option<NodeId>, node: &Local, cx: &mut Cx<'_>) {
        if !self.ready || node.leaves() || node.awaits_fitness || node.places.wants_no_place {
            return;
        }

        let mut hears: Vec<NodeId> = node.links.trusted.iter().copied().collect();
        let receivers = match to {
            Some(peer) => [peer].into(),
            None => hears[..].into(),
        };

        if hears.len() > MEMBERS_MAX {
            // The request has room for a view. Former members are trusted, too, but do not matter.
            hears.sort_by_key(|peer| !self.listed.contains(peer));
            hears.truncate(MEMBERS_MAX);
        }

        let body = Body::Join {
            name: node.config.name.clone(),
            life: node.config.life,
            next: node.config.next.clone(),
            hears,
            shares: true,
        };
        cx.send_many(&receivers, Message { cluster: node.group_id, view: self.since(), body });
    }

    /// Waits until a remaining member is in the new view: it may need messages from this node.
    pub(super) fn leave(&self, node: &mut Local, cx: &mut Cx<'_>) {
        if self.decided.is_none() || self.is_released {
            return node.finish_leaving(cx);
        }

        cx.set_timer(Timer::Patience, node.config.patience * LINGER);
        node.repeat_later(cx);
    }

    /// A leaving node stays while a remaining member still sends to it in the old view.
    pub(super) fn on_patience(&mut self, node: &mut Local, cx: &mut Cx<'_>) {
        if !node.leaves() {
            return;
        }

        if self.is_awaited {
            // The wait must outlast the pause between two repetitions of that member.
            self.is_awaited = false;
            cx.set_timer(Timer::Patience, node.config.patience + node.config.repeat);
        } else {
            node.finish_leaving(cx);
        }
    }

    /// Repeats the request to join, or the decision that lets this node leave.
    pub(super) fn on_repeat(&self, node: &mut Local, cx: &mut Cx<'_>) {
        match (node.leaving, &self.decided) {
            (Leaving::No, _) if self.ready => self.ask_to_join(None, node, cx),
            (Leaving::Asked, Some(value)) if !self.is_released => {
                cx.send_many(&value.view.peers(node.id), node.decided(value));
            }
            _ => return,
        }

        node.repeat_later(cx);
    }
}

impl Local {
    /// Adds this instance to the record, and keeps the view that the record may contain.
    fn save_instances(&mut self, cx: &mut Cx<'_>) {
        self.is_known = true;

        let instances = self.instances();
        let record = match &self.saved {
            Some(saved) if saved.lives == instances => return,
            Some(saved) => Record { lives: instances, ..Record::clone(saved) },
            None => Record::of_lives(self.group_id, &self.config.name, instances),
        };

        cx.save(record.clone());
        self.saved = Some(record.into());
    }
}
