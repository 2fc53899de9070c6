//! Which links a node needs: those of prefix delegation, those of the group, and a few to former
//! members that may return.

use super::{links::Links, load::LARGE, members::Members};
use crate::{
    gossip::{
        effects::Cx,
        prefix::{self, WIDTH_MAX, WIDTH_MIN},
    },
    id::NodeId,
    time::Time,
};
use alloc::{collections::BTreeSet, vec::Vec};
use core::time::Duration;

/// Latency samples to collect before the fan-out is first chosen, and between later changes. Every
/// change rebuilds links.
const FIRST_SAMPLES: u32 = 4;
const NEXT_SAMPLES: u32 = 1024;

/// How long a former member is dialled, to find out whether it is back.
const PROBE: Duration = Duration::from_secs(2);
/// The number of former members of the group that are always dialled.
const GROUP_PROBES: usize = 8;
/// About this many members of a large network dial a dead one at the same time.
const PROBERS: u64 = 32;

/// The choices that determine the links of a node, apart from the member table.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Topology {
    /// The fan-out. See [`prefix::width`].
    width: usize,
    latency_samples: u32,
    /// The former members that are dialled, to find out whether they are back.
    probes: Vec<NodeId>,
    probed_until: Time,
}

impl Topology {
    pub(super) fn new() -> Self {
        Self { width: WIDTH_MIN, latency_samples: 0, probes: Vec::new(), probed_until: Time::ZERO }
    }

    pub(super) fn width(&self) -> usize {
        self.width
    }

    /// Counts a report of the latency. Returns whether this one should be used.
    pub(super) fn count_sample(&mut self) -> bool {
        self.latency_samples = self.latency_samples.wrapping_add(1);
        self.latency_samples == FIRST_SAMPLES || self.latency_samples.is_multiple_of(NEXT_SAMPLES)
    }

    /// Chooses the fan-out for this latency. Returns whether it has changed.
    pub(super) fn adapt_width(&mut self, latency: Duration) -> bool {
        let before = self.width;
        self.width = prefix::width(latency, before);
        self.width != before
    }

    /// The members that this node needs links to now.
    pub(super) fn needed_links(
        &self,
        members: &Members,
        links: &Links,
        is_linked: impl Fn(NodeId) -> bool,
    ) -> BTreeSet<NodeId> {
        let is_usable = |id| !links.is_replaced(id);
        let mut needed = prefix::links(members.live(), members.me(), is_usable, self.width);

        if members.own().in_group {
            needed.extend(members.peers_of_group());
            // A member that restarts may be back in the view before it has refuted its departure,
            // so its links stay open.
            needed.extend(members.departed_of_group().take(GROUP_PROBES));
        }

        let ideal = if links.are_all_up() {
            BTreeSet::new()
        } else {
            prefix::links(members.live(), members.me(), |_| true, self.width)
        };
        for id in links.wanted() {
            let is_kept = if members.is_live(id) {
                // An unreachable member stays wanted until it is dead.
                links.is_replaced(id) && (!links.is_reachable_by_others(id) || ideal.contains(&id))
            } else {
                // A dead member with a link will refute its death.
                members.is_dead(id) && is_linked(id)
            };

            if is_kept {
                needed.insert(id);
            }
        }

        needed.extend(self.probes.iter().filter(|id| members.get(**id).is_some()));
        needed
    }

    /// Chooses the former members to dial. Returns whether the links have to change.
    ///
    /// After a partition, somebody has to dial a dead member, so the dead are dialled in turn. The
    /// last former members of the group are always dialled: one that returns without its data
    /// directory may have created another group, and has to learn of this one immediately.
    ///
    /// In a large network, a few members at a time are enough for this, beside those of the group.
    pub(super) fn choose_probes(&mut self, members: &Members, cx: &mut Cx<'_>) -> bool {
        if cx.now() < self.probed_until {
            return false;
        }
        self.probed_until = cx.now() + PROBE;

        let size = members.live().len();
        let always_probes = size <= LARGE || members.own().in_group;
        let mut probes = Vec::new();
        if always_probes {
            probes.extend(members.departed_of_group().take(GROUP_PROBES));
        }

        let has_dead = members.dead().next().is_some();
        if always_probes || (has_dead && cx.random_below(size as u64) < PROBERS) {
            let dead: Vec<NodeId> = members.dead().filter(|id| !probes.contains(id)).collect();
            if !dead.is_empty() {
                probes.push(dead[cx.random_below(dead.len() as u64) as usize]);
            }
        }

        let has_changed = probes != self.probes;
        self.probes = probes;
        has_changed
    }

    pub(super) fn check_invariants(&self) {
        assert!((WIDTH_MIN..=WIDTH_MAX).contains(&self.width), "the fan-out is within its bounds");
        assert!(self.probes.len() <= GROUP_PROBES + 1, "few former members are dialled");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        gossip::{
            Member,
            MemberState::{Alive, Left},
            membership::members::tests::{member, own},
        },
        testing::{id, name},
    };

    fn needed_links(members: &Members, is_linked: bool) -> BTreeSet<NodeId> {
        Topology::new().needed_links(members, &Links::default(), |_| is_linked)
    }

    #[test]
    fn members_of_the_group_are_linked() {
        let mut members = Members::new(Member { in_group: true, ..own() }, &[]);
        for number in 0..60 {
            members.replace(&Member { in_group: number < 30, ..member(number, 0, Alive) });
        }

        let links = needed_links(&members, true);
        assert!((0..30).all(|n| links.contains(&id(n))));
        assert!(links.len() < 50, "{} links", links.len());

        members.replace(&Member { in_group: true, ..member(7, 0, Left) });
        assert!(needed_links(&members, false).contains(&id(7)), "it may restart at once");
    }

    #[test]
    fn earlier_member_is_dialled_until_it_answers() {
        let mut members = Members::new(own(), &[(name(7), "h:old".into())]);
        let known = member(7, 0, Alive);
        assert!(needed_links(&members, false).contains(&known.id()));
        assert_eq!(members.address(known.id()).unwrap().1, "h:old");

        assert!(members.is_newer(&known));
        members.replace(&known);
        assert_eq!(members.address(known.id()).unwrap().1, "h:1");
    }

    #[test]
    fn probe_of_a_forgotten_member_ends() {
        let topology = Topology { probes: alloc::vec![id(0)], ..Topology::new() };
        let mut members = Members::new(own(), &[]);

        for number in 0..4096 {
            members.replace(&member(number, 1, Left));
        }

        assert!(topology.needed_links(&members, &Links::default(), |_| false).is_empty());
    }
}
