//! Tells the application how far the values and the job records of this node have got.

use super::Stack;
use crate::{
    detector::State,
    gossip::{Gossip, MemberState},
    id::NodeId,
    rules,
    scheduler::Scheduler,
    time::Time,
    values::{Presence, Values},
};

/// How far a node has caught up, and whether others still need its data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct Progress {
    /// Whether it has the values from before its start (K6).
    pub is_informed: bool,
    /// Whether a member keeps no values, so that the node may never be informed.
    pub has_member_without_values: bool,
    /// Whether it has read the tables of all responsive neighbours (K7).
    pub has_compared: bool,
    /// Whether other nodes may exist, and none responds.
    pub is_isolated: bool,
    /// Since when it lacks a value that a neighbour has listed.
    pub lacks_since: Option<Time>,
    /// The number of changes of its values.
    pub changes: u64,
    /// Whether it has all rumors that its neighbours have announced.
    pub has_rumors: bool,
    /// Whether it is fetching rumors.
    pub fetches_rumors: bool,
    /// Whether all members have handed it their job records (J15).
    pub has_jobs: bool,
    /// Whether it hands its values over, and a remaining node may still need them (K8).
    pub owes_values: bool,
    /// Whether a remaining member has yet to get its job records (J6).
    pub owes_jobs: bool,
}

impl Stack {
    /// Returns how far this node has caught up.
    pub fn progress(&self) -> Progress {
        let gossip = self.gossip();
        let values = self.values();
        let presence = |peer| self.presence(peer);
        let is_only_member = self.view().is_some_and(|view| view.len() == 1);
        // A node that is cut off takes the others for dead.
        let may_have_others = (!is_only_member && self.plan().is_some())
            || gossip.is_some_and(|it| it.live_count() > 1);

        Progress {
            is_informed: self.is_informed(),
            has_member_without_values: self.has_member_without_values(),
            has_compared: values.is_none_or(|it| {
                it.uncompared().all(|peer| presence(peer) != Presence::Responsive)
            }),
            is_isolated: values
                .is_some_and(|it| !is_only_member && !it.peers().any(|peer| self.is_up(peer))),
            lacks_since: values.and_then(Values::lacks_since),
            changes: values.map_or(0, |it| it.table().end()),
            has_rumors: gossip.is_none_or(Gossip::has_caught_up),
            fetches_rumors: gossip.is_some_and(Gossip::misses_rumors),
            has_jobs: self.scheduler().is_none_or(Scheduler::has_all),
            owes_values: values.is_some_and(|it| it.is_needed(may_have_others, presence)),
            owes_jobs: self.scheduler().is_some_and(|it| {
                it.receivers().iter().any(|peer| presence(*peer) != Presence::Absent)
            }),
        }
    }

    fn is_up(&self, peer: NodeId) -> bool {
        self.detector.machine.state(peer) == Some(State::Up)
    }

    fn presence(&self, peer: NodeId) -> Presence {
        let known = self.gossip().and_then(|gossip| gossip.member(peer));
        let known = known.filter(|it| rules::known_to(it.life) >= rules::VALUES);
        let has_values = known.is_some() || self.values().is_some_and(|it| it.has_summary(peer));

        if has_values && self.is_up(peer) {
            Presence::Responsive
        } else if known.is_some_and(|it| it.state == MemberState::Alive) {
            Presence::Silent
        } else {
            Presence::Absent
        }
    }

    fn has_member_without_values(&self) -> bool {
        let Some(gossip) = self.gossip() else { return false };

        let mut listed = gossip.live_group().filter(|it| it.is_announced());
        listed.any(|it| rules::known_to(it.life) < rules::VALUES)
    }
}
