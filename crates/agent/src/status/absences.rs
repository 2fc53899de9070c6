//! Decides when a dead node leaves the reports. Gossip keeps its record after that, because it dials
//! dead nodes to heal partitions.

use roundelay::{InstanceId, NodeId, Time};
use std::{collections::BTreeMap, time::Duration};

/// A node that is gone stays in the member list for this time.
const LISTED_FOR: Duration = Duration::from_hours(1);

/// The former members that count as failed while they are down. The plan lists the absent members, too, but it does not
/// say whether they have stopped in order.
#[derive(Default)]
pub(super) struct Vacancies {
    members: Vec<NodeId>,
    is_full: bool,
    /// The latest is last. A newcomer replaces that one, because the view is then as large as before it went.
    former: Vec<NodeId>,
}

/// The time since each node has been gone.
#[derive(Default)]
pub(super) struct Expiry(BTreeMap<NodeId, Absence>);

#[derive(Clone, Copy)]
struct Absence {
    instance: InstanceId,
    since: Time,
    has_expired: bool,
}

impl Vacancies {
    /// Notes the members from a file or from the data directory. They may have gone before this agent started.
    pub(super) fn expect(&mut self, members: impl IntoIterator<Item = NodeId>) {
        for id in members {
            if !self.is_full && !self.misses(id) {
                self.former.insert(0, id);
            }
        }
    }

    /// Notes the current members of a group that admits up to `places`, and that expects the `absent` ones back.
    pub(super) fn note_view(&mut self, members: &[NodeId], places: usize, absent: &[NodeId]) {
        let newcomers = members.iter().filter(|id| !self.misses(**id)).count();
        let is_first = self.members.is_empty();

        self.former.append(&mut self.members);
        self.former.retain(|id| !members.contains(id));
        self.members = members.to_vec();
        self.is_full = members.len() >= places;

        if self.is_full {
            self.former.clear();
        } else if !is_first {
            // The plan knows whom the newcomers have not replaced.
            self.former.sort_by_key(|id| !absent.contains(id));
            self.former.truncate(self.former.len().saturating_sub(newcomers));
        }
    }

    /// Whether the group lacks this node if it is down.
    pub(super) fn misses(&self, id: NodeId) -> bool {
        self.members.contains(&id) || self.former.contains(&id)
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_full
    }
}

impl Expiry {
    /// Notes all nodes that are gone now. None expires while the group is short of members.
    pub(super) fn update(
        &mut self,
        gone: impl IntoIterator<Item = (NodeId, InstanceId)>,
        is_short: bool,
        now: Time,
    ) {
        let absence = |(id, instance)| {
            let known = self.0.get(&id).copied().filter(|known| known.instance == instance);
            let mut absence = known.unwrap_or(Absence { instance, since: now, has_expired: false });

            absence.has_expired |= !is_short && now.since(absence.since) >= LISTED_FOR;
            (id, absence)
        };
        self.0 = gone.into_iter().map(absence).collect();
    }

    pub(super) fn has_expired(&self, id: NodeId) -> bool {
        self.0.get(&id).is_some_and(|absence| absence.has_expired)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(name: char) -> NodeId {
        NodeId::from_name(&name.to_string())
    }

    /// The former members that a group with five places misses after these views.
    fn missed(expected: &str, views: &[&str]) -> String {
        let mut vacancies = Vacancies::default();
        vacancies.expect(expected.chars().map(id));
        for view in views {
            vacancies.note_view(&view.chars().map(id).collect::<Vec<_>>(), 5, &[]);
        }

        let is_member = |name: &char| views.last().unwrap().contains(*name);
        ('a'..='z').filter(|name| !is_member(name) && vacancies.misses(id(*name))).collect()
    }

    #[test]
    fn member_is_missed_until_the_view_is_as_large_as_before() {
        assert_eq!(missed("", &["abc", "ab", "ab"]), "c");
        assert_eq!(missed("", &["abc", "ab", "abx"]), "");
        assert_eq!(missed("", &["abc", "abx"]), "");
        assert_eq!(missed("", &["abcd", "abc", "ab", "abx"]), "d");
    }

    #[test]
    fn plan_decides_who_was_replaced() {
        let mut vacancies = Vacancies::default();
        for (view, absent) in [("abcd", ""), ("abc", "d"), ("ab", "cd"), ("abx", "c")] {
            let [view, absent] = [view, absent].map(|it| it.chars().map(id).collect::<Vec<_>>());
            vacancies.note_view(&view, 5, &absent);
        }
        assert!(vacancies.misses(id('c')) && !vacancies.misses(id('d')));
    }

    #[test]
    fn returning_member_replaces_no_other() {
        assert_eq!(missed("", &["abcd", "abc", "ab", "abd"]), "c");
    }

    #[test]
    fn full_view_misses_nobody() {
        assert_eq!(missed("", &["abcdefg", "abcde"]), "");
        assert_eq!(missed("", &["abcde", "abcd", "abcdx", "abcx"]), "d");
    }

    #[test]
    fn restarted_agent_misses_the_members_that_it_remembers() {
        assert_eq!(missed("abc", &["ab"]), "c");
        assert_eq!(missed("abc", &["ab", "abx"]), "");
        assert_eq!(missed("xyz", &["abcde"]), "");
    }

    /// Updates with these instances of a dead node, at these minutes. Returns whether it has expired in the end.
    fn expires(steps: &[(u64, Option<u128>, bool)]) -> bool {
        let mut expiry = Expiry::default();
        for (minute, instance, is_short) in steps {
            let gone = instance.map(|instance| (id('a'), InstanceId(instance)));
            expiry.update(gone, *is_short, Time::ZERO + Duration::from_mins(*minute));
        }
        expiry.has_expired(id('a'))
    }

    #[test]
    fn dead_node_expires_after_an_hour() {
        assert!(!expires(&[(5, Some(1), false), (64, Some(1), false)]));
        assert!(expires(&[(5, Some(1), false), (65, Some(1), false)]));
    }

    #[test]
    fn hour_begins_again_after_a_return() {
        assert!(!expires(&[(0, Some(1), false), (30, None, false), (70, Some(1), false)]));
        assert!(!expires(&[(0, Some(1), false), (70, Some(1), false), (71, Some(2), false)]));
    }

    #[test]
    fn short_group_delays_expiry_but_does_not_undo_it() {
        assert!(!expires(&[(0, Some(1), false), (600, Some(1), true)]));
        assert!(expires(&[(0, Some(1), true), (600, Some(1), true), (601, Some(1), false)]));
        assert!(expires(&[(0, Some(1), false), (60, Some(1), false), (61, Some(1), true)]));
    }
}
