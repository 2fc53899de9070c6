//! Selects the members that can hear each other (V10). Safety does not depend on this file.

use crate::view::positions::{all, contains, each, select};
use crate::{
    id::NodeId,
    time::Time,
    view::{View, quorum::WITNESS},
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec,
    vec::Vec,
};

/// The reachable peers, inside and outside of the view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Links {
    /// The peers that are reachable at present.
    pub(super) trusted: BTreeSet<NodeId>,
    /// Peers without a link that still count as reachable, each until the given time.
    pub(super) in_grace: BTreeMap<NodeId, Time>,
}

impl Links {
    /// Whether a peer has a link, or is within its grace period.
    fn reaches(&self, peer: NodeId) -> bool {
        self.trusted.contains(&peer) || self.in_grace.contains_key(&peer)
    }

    /// Counts these peers as reachable until the given time.
    pub(super) fn expect(&mut self, peers: &[NodeId], until: Time) {
        for peer in peers.iter().filter(|peer| !self.trusted.contains(peer)) {
            self.in_grace.entry(*peer).or_insert(until);
        }
    }
}

/// The connections that the members of one view have reported.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Connectivity {
    me: usize,
    /// For each position, the members that this member could hear at its last beat.
    pub(super) reported: Vec<Option<u64>>,
    /// The members whose last beats have said that they are late (V16).
    pub(super) late: u64,
    /// The deadline for the first beat of each member.
    pub(super) beats_due: Option<Time>,
    /// The members that count as unreachable, although a later instance may be running (V7).
    absent: u64,
    /// The members that have been out of reach since their last beat in this view.
    lapsed: u64,
    /// The voters that have sent a beat in this heartbeat interval, and in the previous one.
    recent: [u64; 2],
}

impl Connectivity {
    pub(super) fn new(view: &View, me: usize, beats_due: Time) -> Self {
        let reported = vec![None; view.len()];
        Self {
            me,
            reported,
            late: 0,
            beats_due: Some(beats_due),
            absent: 0,
            lapsed: 0,
            recent: [0; 2],
        }
    }

    /// Notes a beat, and returns whether it is the first one of this member.
    pub(super) fn on_beat(&mut self, from: usize, hears: u64) -> bool {
        self.absent &= !(1 << from);
        self.lapsed &= !(1 << from);
        self.recent[0] |= 1 << from;
        self.set_late(from, !contains(hears, from));
        self.reported[from].replace(hears | 1 << from).is_none()
    }

    pub(super) fn set_late(&mut self, member: usize, is_late: bool) {
        self.late = self.late & !(1 << member) | u64::from(is_late) << member;
    }

    /// Notes a beat of the witness, or that it can no longer be heard.
    pub(super) fn set_witness(&mut self, is_heard: bool) {
        self.recent = self.recent.map(|voters| voters & !(1 << WITNESS));
        self.recent[0] |= u64::from(is_heard) << WITNESS;
    }

    /// Begins the next heartbeat interval.
    pub(super) fn begin_interval(&mut self) {
        self.recent = [0, self.recent[0]];
    }

    /// The voters that have sent a beat in this heartbeat interval or the previous one.
    pub(super) fn recent(&self) -> u64 {
        self.recent[0] | self.recent[1]
    }

    /// Notes that the listed instance of a member has ended.
    pub(super) fn on_ended(&mut self, member: usize) {
        self.absent |= 1 << member;
        self.reported[member] = None;
    }

    /// Marks the members as absent that have sent no beat in time.
    pub(super) fn expire(&mut self, now: Time) {
        if self.beats_due.is_some_and(|due| due <= now) {
            self.beats_due = None;
            self.absent = select(all(self.reported.len()), |p| self.reported[p].is_none());
        }
    }

    /// The members that this one can hear, itself included.
    pub(super) fn heard(&self, view: &View, links: &Links) -> u64 {
        let present = all(view.len()) & !self.absent;
        select(present, |p| links.reaches(view.members[p].id)) | 1 << self.me
    }

    /// Notes which members this one hears, and returns those that count for its quorum.
    ///
    /// Suppose A is cut off, and the group continues without it. Later A reaches B again. By the last beat of B, both would
    /// still share a view, and A would call its data current. So a member that was out of reach counts only after a new beat.
    pub(super) fn update_voters(&mut self, heard: u64) -> u64 {
        self.lapsed |= all(self.reported.len()) & !heard;
        self.mutual(heard) & !self.lapsed
    }

    /// The heard members that also hear this one.
    pub(super) fn mutual(&self, heard: u64) -> u64 {
        select(heard, |p| self.reported[p].is_none_or(|hears| contains(hears, self.me)))
    }

    /// Selects members of `keep` that can all hear each other. Repeatedly drops the member with the
    /// most missing connections. Among equals, that is one of the `late`, one of the `suspects`, or else the last one.
    pub(super) fn fully_connected(
        &self,
        heard: u64,
        mut keep: u64,
        late: u64,
        suspects: u64,
    ) -> u64 {
        let hears = self.heard_by_each(heard);

        loop {
            let missing = |member: usize| (keep & !linked(&hears, member)).count_ones();
            let rank = |member: usize| {
                (missing(member), contains(late, member), contains(suspects, member), member)
            };

            match each(keep).map(rank).max() {
                Some((1.., .., worst)) => keep &= !(1 << worst),
                _ => return keep,
            }
        }
    }

    /// Returns the ends of a link whose loss alone leaves a member out of `keep`, if there is one.
    pub(super) fn broken_link(&self, heard: u64, keep: u64) -> Option<[usize; 2]> {
        let hears = self.heard_by_each(heard);

        each(all(hears.len()) & !keep).find_map(|dropped| {
            let others = keep & !linked(&hears, dropped);
            others.is_power_of_two().then(|| [others.trailing_zeros() as usize, dropped])
        })
    }

    /// For each position, the members that it can hear. A member without a beat hears all.
    fn heard_by_each(&self, heard: u64) -> Vec<u64> {
        let others = each(heard & !(1 << self.me));
        let vouched_for = others.fold(heard, |known, p| known | self.reported[p].unwrap_or(0));

        let heard_by = |member: usize| {
            if member == self.me {
                heard
            } else if contains(vouched_for, member) {
                self.reported[member].unwrap_or(u64::MAX) | 1 << member
            } else {
                // Nobody has a recent beat of this member, so its reported connections do not count.
                1 << member
            }
        };
        (0..self.reported.len()).map(heard_by).collect()
    }
}

/// The members that hear this one, and that it hears. `hears` has the members that each position can hear.
fn linked(hears: &[u64], member: usize) -> u64 {
    select(all(hears.len()) & hears[member], |other| contains(hears[other], member))
}
