//! Finds members that are running but too slow (V11). Safety does not depend on this file.

use crate::view::positions::{all, contains, select};
use crate::{id::InstanceId, multicast::Pace, time::Time, view::View};
use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

/// The largest number of times that the waiting time of a slow member doubles.
const DOUBLINGS_MAX: u32 = 6;

/// The progress of the members of one view in the total order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Paces {
    /// The last report of each position.
    pub(super) reported: Vec<Pace>,
    /// The members that were too slow at the last two heartbeats. They are left out.
    pub(super) slow: u64,
    /// The members that were too slow at the last heartbeat.
    suspected: u64,
    /// The members that this one accuses of being unfit (V15).
    pub(super) accused_unfit: u64,
}

impl Paces {
    /// A newcomer counts as behind until it reports that it has caught up.
    pub(super) fn new(view: &View) -> Self {
        let behind = view.members.iter().map(|member| member.is_new(view.number));
        let reported = behind.map(|behind| Pace { behind, ..Pace::default() }).collect();
        Self { reported, slow: 0, suspected: 0, accused_unfit: 0 }
    }

    /// The members that are missing messages from before the view (V4).
    pub(super) fn behind(&self) -> u64 {
        select(all(self.reported.len()), |p| self.reported[p].behind)
    }

    /// The members that are receiving messages over a slow link (V10).
    pub(super) fn loading(&self) -> u64 {
        select(all(self.reported.len()), |p| self.reported[p].is_loading())
    }

    /// The members that call themselves unfit (V15).
    pub(super) fn unfit(&self) -> u64 {
        select(all(self.reported.len()), |p| contains(self.reported[p].accused, p))
    }

    /// Updates the slow members at a heartbeat. One heartbeat is not enough: if all members are
    /// slow, some accuse the others before these can accuse them in turn.
    pub(super) fn update(&mut self, view: &View, heard: u64) {
        let slow = self.too_slow(view, heard);
        self.slow = slow & self.suspected;
        self.suspected = slow;
    }

    /// The members that a quorum accuses. Accusers that a quorum accuses do not count.
    pub(super) fn too_slow(&self, view: &View, heard: u64) -> u64 {
        self.accused_by(view, heard & !self.accused_by(view, heard))
    }

    /// The members that are accused by a quorum within this set.
    fn accused_by(&self, view: &View, among: u64) -> u64 {
        select(all(view.len()), |member| {
            let others = among & !(1 << member);
            let accusers = select(others, |other| contains(self.reported[other].accused, member));
            let is_majority = accusers.count_ones() as usize >= view.majority();

            // Mutual accusations of two halves prove nothing.
            let is_mutual = self.reported[member].accused & accusers != 0;
            is_majority || (!is_mutual && view.is_quorum(accusers))
        })
    }
}

/// The instances that were removed as too slow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Evictions(BTreeMap<InstanceId, Eviction>);

/// The last removal of a slow instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Eviction {
    /// The number of earlier removals.
    earlier: u32,
    /// The time when the instance may rejoin.
    until: Time,
}

impl Evictions {
    /// Records removals. Each one doubles the waiting time of the instance, up to a limit. An
    /// instance that has kept up for the longest waiting time is forgotten.
    pub(super) fn add(
        &mut self,
        slow: impl Iterator<Item = InstanceId>,
        wait: Duration,
        now: Time,
    ) {
        let span = |earlier: u32| wait.saturating_mul(1 << earlier.min(DOUBLINGS_MAX));
        self.0.retain(|_, eviction| now < eviction.until + span(DOUBLINGS_MAX));

        for instance in slow {
            let earlier = self.0.get(&instance).map_or(0, |last| last.earlier + 1);
            self.0.insert(instance, Eviction { earlier, until: now + span(earlier) });
        }
    }

    /// The instances that are not admitted at present.
    pub(super) fn waiting(&self, now: Time) -> impl Iterator<Item = InstanceId> {
        let waiting = self.0.iter().filter(move |(_, eviction)| now < eviction.until);
        waiting.map(|(instance, _)| *instance)
    }
}
