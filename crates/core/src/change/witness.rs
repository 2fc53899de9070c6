//! The steps of a witness: a former member that keeps its vote in a view of two (W3).
//!
//! A witness only answers. It has no state but its record, which names the witnessed view from the first vote on.

use super::{
    state::{Cx, Local, Outside, Role, ViewChange},
    types::{Body, Message, Report},
    validity::follows,
};
use crate::{
    id::{InstanceId, NodeId},
    multicast::Pace,
    mutation::RestartMutation,
    roles::Absent,
    view::{Ballot, Record, Value},
};
use alloc::{boxed::Box, vec::Vec};

impl ViewChange {
    /// Answers a member of the view that this node witnesses, if there is one with this number.
    pub(super) fn answer_as_witness(
        &mut self,
        peer: NodeId,
        view: u64,
        body: Body,
        cx: &mut Cx<'_>,
    ) {
        let Self { node, role: Role::Outside(outside) } = self else { return };
        let Some(witnessed) = outside.decided.as_deref().filter(|it| it.view.number == view) else {
            return;
        };
        let Some(from) = witnessed.view.position(peer) else { return };
        if !node.is_witness_of(witnessed, cx) {
            return;
        }

        let is_owner = |ballot: Ballot| usize::from(ballot.by) == from;
        let answer = match body {
            Body::Beat { .. } => witness_beat(),
            Body::Prepare { ballot } if is_owner(ballot) => node.vote(witnessed, ballot, None, cx),
            Body::Accept { ballot, value } if is_owner(ballot) && follows(&value, witnessed) => {
                node.vote(witnessed, ballot, Some(*value), cx)
            }
            _ => return,
        };
        cx.send(peer, Message { cluster: node.group_id, view, body: answer });
    }
}

impl Outside {
    /// Moves on to a later view without this node, if this node is its witness.
    pub(super) fn follow_as_witness(&mut self, value: Value, node: &Local, cx: &mut Cx<'_>) {
        if node.is_witness_of(&value, cx) {
            self.decided = Some(value.into());
            self.is_released = true;
            self.greet_members(node, cx);
        }
    }

    /// Tells the members at once that their witness is there. One of them may have been waiting for it.
    pub(super) fn greet_members(&self, node: &Local, cx: &mut Cx<'_>) {
        let Some(value) = self.decided.as_deref().filter(|it| node.is_witness_of(it, cx)) else {
            return;
        };

        let beat =
            Message { cluster: node.group_id, view: value.view.number, body: witness_beat() };
        cx.send_many(&value.view.peers(node.id), beat);
    }
}

impl Local {
    /// Whether this node votes on the end of a view that does not list it. A node that stops does not, because it
    /// could not join the next view (W4).
    fn is_witness_of(&self, value: &Value, cx: &Cx<'_>) -> bool {
        if self.leaves() {
            return false;
        }
        let Some(named) = witness_instance(value, self.id) else { return false };

        // Suppose A and the witness accept a value, and the witness returns with an empty disk. If it
        // voted again, it could decide a second successor with B. Only the disk that has seen the named
        // instance also has all votes since then.
        let has_disk = self.descends_from(named) || cx.omits(RestartMutation::NewDiskWitnesses);
        has_disk
            && self.saved.as_ref().is_none_or(|it| it.installed.view.number <= value.view.number)
    }

    /// Whether an instance of this node has used the disk of this one.
    fn descends_from(&self, instance: InstanceId) -> bool {
        let is_in_record = self.saved.as_ref().is_some_and(|saved| {
            saved.installed.view.position_of(self.id, instance).is_some()
                || witness_instance(&saved.installed, self.id) == Some(instance)
        });
        instance == self.config.life || self.earlier.contains(&instance) || is_in_record
    }

    /// Promises a ballot, or accepts its value, and returns the answer. The witness does not fetch the cut (W5).
    fn vote(
        &mut self,
        witnessed: &Value,
        ballot: Ballot,
        proposal: Option<Value>,
        cx: &mut Cx<'_>,
    ) -> Body {
        let before = self.saved.as_deref().filter(|saved| saved.installed == *witnessed);
        if let Some(promised) = before.and_then(|it| it.promised).filter(|it| *it > ballot) {
            return Body::Refuse { promised };
        }

        let mut accepted = before.and_then(|saved| saved.accepted.clone());
        let answer = if let Some(value) = proposal {
            accepted = Some((ballot, value));
            Body::Accepted { ballot }
        } else {
            let report = Box::new(Report { life: Some(self.config.life), ..Report::default() });
            Body::Promise { ballot, accepted: accepted.clone().map(Box::new), report }
        };

        // The next view may list the instance that has promised (V6, W4).
        self.is_known = true;
        let record = Record {
            cluster: self.group_id,
            lives: self.instances(),
            installed: witnessed.clone(),
            promised: Some(ballot),
            accepted,
            ceiling: self.saved.as_ref().map_or(0, |saved| saved.ceiling),
            stopped: None,
        };

        // The vote is on disk before the proposer can count it, like that of a member (V1). The record
        // drops the votes about earlier views. That is safe, because this node never returns to them.
        if self.saved.as_deref() != Some(&record) && !cx.omits(RestartMutation::WitnessSavesNothing)
        {
            cx.save(record.clone());
        }
        self.saved = Some(record.into());
        answer
    }
}

/// The instance that a value names as its witness, if that belongs to this node.
fn witness_instance(value: &Value, node: NodeId) -> Option<InstanceId> {
    Absent::of(value).witness().filter(|it| it.name.id() == node).map(|it| it.instance)
}

/// The beat of a witness says only that it is there.
fn witness_beat() -> Body {
    Body::Beat { hears: 0, joiners: Vec::new(), wedged: None, pace: Pace::default() }
}
