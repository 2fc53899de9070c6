//! Forgets a member that has stopped in order and was replaced, so that a fleet does not report it for ever.
//!
//! The group drops an absent member when a new one joins after it has gone. This module covers a replacement that comes
//! first, and a machine that is taken off the list of `--join`.

use crate::join_list::{Entry, JoinList};
use roundelay::{
    MemberState, Node, NodeId, Time,
    core::gossip::Member,
    roles::{Plan, SIZE_MIN, Voter},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::timeout;

const LOOK_PAUSE: Duration = Duration::from_secs(5);
/// A new member replaces one that goes within this time.
const OVERLAP_MAX: Duration = Duration::from_hours(1);
/// Members that join within this time of each other have started together.
const SENIORITY_MIN: Duration = Duration::from_secs(10);

/// Follows the plans of the group. Never returns.
pub(super) async fn forget_replaced(node: &Node, list: &JoinList) {
    let ids = |voters: &[Voter]| voters.iter().map(|it| it.name.id()).collect::<Vec<_>>();
    let mut turnover = Turnover::default();
    let mut listing = Listing::default();

    let mut plan = node.wait_plan(|_| true).await;
    loop {
        turnover.note(&ids(&plan.voters), &ids(&plan.absent.members), node.now());

        // Observers may be thousands, so they leave this to the members.
        if node.view().is_some() {
            let unlisted = listing.unlisted(node, list, &plan).await;
            forget_stopped(node, &plan, &(&turnover.replaced | &unlisted)).await;
        }

        let view = plan.view;
        plan = timeout(LOOK_PAUSE, node.wait_plan(|next| next.view != view)).await.unwrap_or(plan);
    }
}

/// Forgets those of these absent members that have stopped in order.
async fn forget_stopped(node: &Node, plan: &Plan, replaced: &BTreeSet<NodeId>) {
    // A smaller group needs the vote of an absent member, and only the operator may give that up.
    if replaced.is_empty() || plan.voters.len() < SIZE_MIN {
        return;
    }

    for record in node.former_members().await {
        let id = record.name.id();
        let has_stopped = record.state == MemberState::Left
            && plan.absent.find(id).is_some_and(|voter| voter.instance == record.life);

        if has_stopped && replaced.contains(&id) {
            // The next look tries again.
            _ = node.forget(record.name).await;
        }
    }
}

/// Pairs new members with the long-standing ones that go soon after them.
#[derive(Default)]
struct Turnover {
    /// The members, each with the time since which this agent knows it as one.
    members: BTreeMap<NodeId, Time>,
    /// The recent members, each with the last time at which a plan listed it.
    former: BTreeMap<NodeId, Time>,
    /// The new members that have replaced nobody yet, with the times at which they joined.
    newcomers: Vec<(NodeId, Time)>,
    /// The number of absent members without a replacement.
    vacancies: usize,
    /// The absent members that have one.
    replaced: BTreeSet<NodeId>,
}

impl Turnover {
    fn note(&mut self, members: &[NodeId], absent: &[NodeId], now: Time) {
        let is_first = self.members.is_empty();
        for &id in members {
            let is_known = self.members.contains_key(&id) || self.former.remove(&id).is_some();
            self.members.entry(id).or_insert(now);

            if !is_known && !is_first {
                match self.vacancies {
                    0 => self.newcomers.push((id, now)),
                    _ => self.vacancies -= 1,
                }
            }
        }
        self.newcomers.retain(|(id, at)| members.contains(id) && now.since(*at) <= OVERLAP_MAX);

        for (id, since) in self.members.extract_if(.., |id, _| !members.contains(id)) {
            let replaces =
                |(_, at): &(NodeId, Time)| at.since(since) >= SENIORITY_MIN.max(now.since(*at));
            if let Some(newcomer) = self.newcomers.iter().position(replaces) {
                self.newcomers.remove(newcomer);
                self.replaced.insert(id);
            }
            self.former.insert(id, now);
        }

        self.former.extend(absent.iter().map(|id| (*id, now)));
        self.former.retain(|_, at| now.since(*at) <= OVERLAP_MAX);
        self.replaced.retain(|id| absent.contains(id));
        self.vacancies = absent.len() - self.replaced.len();
    }
}

/// The members that a file or a DNS name has listed. Such a list need not name all of them.
#[derive(Default)]
struct Listing(BTreeMap<NodeId, Entry>);

impl Listing {
    /// Returns the absent members that the list had earlier, and has no longer.
    async fn unlisted(&mut self, node: &Node, list: &JoinList, plan: &Plan) -> BTreeSet<NodeId> {
        let is_member = |id: NodeId| plan.voters.iter().any(|voter| voter.name.id() == id);
        self.0.retain(|id, _| is_member(*id) || plan.absent.find(*id).is_some());

        let is_settled = plan.absent.members.is_empty() && self.0.len() == plan.voters.len();
        if is_settled || !list.can_change() {
            return BTreeSet::new();
        }

        let entries = list.read().await;
        for Member { name, address, .. } in node.members().await {
            if is_member(name.id())
                && let Some(entry) = entries.iter().find(|it| it.describes(&name, &address))
            {
                self.0.insert(name.id(), entry.clone());
            }
        }

        // A list that cannot be read is empty.
        let is_dropped =
            |entry: &Entry| !entries.is_empty() && !entries.iter().any(|it| it.is_like(entry));
        let dropped = self.0.iter().filter(|(id, entry)| !is_member(**id) && is_dropped(entry));
        dropped.map(|(id, _)| *id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(name: char) -> NodeId {
        NodeId::from_name(&name.to_string())
    }

    /// The replaced members after these plans. Each has its second, its members and its absent members.
    fn replaced(plans: &[(u64, &str, &str)]) -> String {
        let ids = |names: &str| names.chars().map(id).collect::<Vec<_>>();

        let mut turnover = Turnover::default();
        for (second, members, absent) in plans {
            turnover.note(&ids(members), &ids(absent), Time::ZERO + Duration::from_secs(*second));
        }
        ('a'..='z').filter(|name| turnover.replaced.contains(&id(*name))).collect()
    }

    #[test]
    fn newcomer_replaces_one_member() {
        let plans = [(0, "abcd", ""), (90, "abcdx", ""), (95, "bcdx", "a"), (99, "cdx", "ba")];
        assert_eq!(replaced(&plans), "a");
    }

    #[test]
    fn growing_group_replaces_nobody() {
        assert_eq!(replaced(&[(0, "abc", ""), (5, "abcx", ""), (6, "bcx", "a")]), "");
        assert_eq!(replaced(&[(0, "abc", ""), (60, "abcx", ""), (200, "bcx", "a")]), "");
        assert_eq!(replaced(&[(0, "abc", ""), (9000, "abcx", ""), (13_000, "bcx", "a")]), "");
    }

    #[test]
    fn member_that_fills_an_empty_place_replaces_no_other() {
        for filled in ["abcd", "abcx"] {
            let plans = [(0, "abc", "d"), (90, filled, ""), (95, &filled[1..], "a")];
            assert_eq!(replaced(&plans), "");
        }
    }
}
