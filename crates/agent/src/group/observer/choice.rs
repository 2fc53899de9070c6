//! Ranks the members for an observer, by rendezvous hashing.
//!
//! Each observer has its own order of all names. So observers spread evenly without any coordination, and a change of
//! the members moves only the share of one member.

use super::ANSWER_TIMEOUT;
use roundelay::{
    MemberState, Name, Node,
    core::{gossip::Member, id::mix64},
};
use std::time::Duration;

/// A fleet spreads its optional connections over this time per node. A member needs a fraction of it for the handshakes.
const SPREAD_PER_NODE: Duration = Duration::from_millis(2);
/// A member gets this many spreads for an answer, between [`ANSWER_TIMEOUT`] and [`PATIENCE_MAX`].
const PATIENCE_SPREADS: u32 = 10;
const PATIENCE_MAX: Duration = Duration::from_secs(10);
/// The observers that a member has not answered in time spread their next attempts over this many spreads.
const BACK_OFF_SPREADS: u32 = 30;
const BACK_OFF_MAX: Duration = Duration::from_secs(30);

/// The nodes that may be members, each list with the best first.
pub(super) struct Candidates {
    /// The members that stay in the view, according to the plan.
    voters: Vec<Member>,
    /// The other nodes that take part in a group. A plan can be out of date.
    others: Vec<Member>,
    /// How long this observer waits before a connection that is not urgent.
    pub(super) delay: Duration,
    /// How long all observers together take for such a connection.
    pub(super) spread: Duration,
}

impl Candidates {
    pub(super) async fn of(node: &Node) -> Self {
        let gossip = node.brief_status().await.gossip.unwrap_or_default();
        let plan = node.plan().map(|plan| plan.without_surplus());
        let own = node.name();

        let mut alive = gossip.group;
        alive.retain(|member| member.state == MemberState::Alive && member.name != *own);
        alive.sort_by_key(|member| rank(own, &member.name));

        let is_voter =
            |it: &Member| plan.as_ref().is_none_or(|plan| plan.voter(&it.name).is_some());
        let (voters, others) = alive.into_iter().partition(is_voter);

        let place = rank(own, own) % gossip.members.max(1) as u64;
        let spread = SPREAD_PER_NODE * gossip.members as u32;
        Self { voters, others, delay: SPREAD_PER_NODE * place as u32, spread }
    }

    /// Ranks the late members last, because every call of an observer waits for the stalls of its member (V16).
    pub(super) fn avoid(&mut self, late: &[String]) {
        // Under a load that hits most members, the observers would only overload the few others.
        if 2 * late.len() < self.voters.len() {
            self.voters.sort_by_key(|member| late.iter().any(|name| name == member.name.as_str()));
        }
    }

    /// How long a member may take to answer. In a large fleet, a slow one is busy with other observers. If they gave up,
    /// their handshakes would overload the next member, too. A new plan shows a failed member earlier.
    pub(super) fn patience(&self) -> Duration {
        (PATIENCE_SPREADS * self.spread).clamp(ANSWER_TIMEOUT, PATIENCE_MAX)
    }

    /// How long this observer waits after several members were too slow. They are probably busy with other observers.
    pub(super) fn back_off(&self) -> Duration {
        let share = self.delay.div_duration_f64(self.spread.max(SPREAD_PER_NODE));
        BACK_OFF_MAX.min(BACK_OFF_SPREADS * self.spread).mul_f64(share)
    }

    pub(super) fn is_voter(&self, name: &Name) -> bool {
        self.voters.iter().any(|member| member.name == *name)
    }

    /// All candidates, the best first.
    pub(super) fn into_all(self) -> Vec<Member> {
        [self.voters, self.others].concat()
    }

    /// The voters, or the others if the plan names no node that is alive.
    pub(super) fn into_members(self) -> Vec<Member> {
        if self.voters.is_empty() { self.others } else { self.voters }
    }
}

/// The place of a member in the order of an observer. Smaller is better.
fn rank(observer: &Name, member: &Name) -> u64 {
    mix64(mix64(observer.id().raw()) ^ member.id().raw())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(index: usize) -> Name {
        Name::new(&format!("web{index}")).unwrap()
    }

    /// The member that each of 7,000 observers chooses.
    fn choices(members: [usize; 7]) -> Vec<usize> {
        let best = |it| members.into_iter().min_by_key(|member| rank(&name(it), &name(*member)));
        (100..7100).filter_map(best).collect()
    }

    #[test]
    fn only_large_fleets_wait_longer_for_a_member() {
        let seconds = |nodes: u32| {
            let spread = SPREAD_PER_NODE * nodes;
            let candidates =
                Candidates { voters: Vec::new(), others: Vec::new(), delay: spread, spread };
            candidates.patience().as_secs()
        };
        assert_eq!([8, 150, 300, 500, 10_000].map(seconds), [3, 3, 6, 10, 10]);
    }

    #[test]
    fn observers_spread_evenly_after_a_replacement() {
        let members = [1, 2, 3, 4, 5, 6, 8];
        let before = choices([1, 2, 3, 4, 5, 6, 7]);
        let after = choices(members);

        for member in members {
            let share = after.iter().filter(|choice| **choice == member).count();
            assert!((900..1100).contains(&share), "web{member} has {share} observers");
        }
        for (old, new) in before.into_iter().zip(after) {
            assert!(old == new || old == 7 || new == 8, "a move from web{old} to web{new}");
        }
    }
}
