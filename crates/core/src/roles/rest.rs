//! Decides whether a node with a slow disk does without a place (V15).

use super::{leavers::Leavers, plan::Plan};
use crate::{id::NodeId, rules, time::Time};
use alloc::collections::BTreeMap;
use core::time::Duration;

/// A member repeats the report about its disk with each heartbeat. It counts for this long.
const REPORT_LIFETIME: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Rest {
    /// Whether this node takes no place at present.
    pub(super) is_active: bool,
    /// Whether this node would be a member if it had not rested.
    pub(super) has_cost_place: bool,
    /// The duration of a sync that each member has reported, and the time of its report.
    reports: BTreeMap<NodeId, (Duration, Time)>,
}

impl Rest {
    pub(super) fn on_report(&mut self, member: NodeId, took: Duration, now: Time) {
        self.reports.retain(|_, (_, time)| now.since(*time) < REPORT_LIFETIME);
        self.reports.insert(member, (took, now));
    }

    /// Whether the group is better off without a disk that takes this long: it goes on, and most of its members have much
    /// quicker ones. Otherwise each restart would cost a group with equally slow disks a member. So would each step of an
    /// upgrade, if the silence of an earlier version counted as a quick disk.
    pub(super) fn helps(&self, own: Duration, plan: &Plan, leavers: &Leavers, now: Time) -> bool {
        let staying = leavers.staying(plan).voters;
        let is_similar =
            |(took, time): &(Duration, Time)| *took > own / 2 && now.since(*time) < REPORT_LIFETIME;
        let similar = staying.iter().filter(|voter| {
            rules::known_to(voter.instance) < rules::DISK_REPORTS
                || self.reports.get(&voter.name.id()).is_some_and(is_similar)
        });

        2 * similar.count() < staying.len()
    }
}
