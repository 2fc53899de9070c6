//! Checks that the group has the right members: enough of them, in several zones, and with successors.

use super::finding::Check;
use roundelay::{
    Name,
    roles::{SIZE_DEFAULT, Storage},
};
use roundelay_client::{
    api::{
        majority::spare_members,
        v1::{self, Finding, Promotion, Severity, member::State},
    },
    description::{Description, observed},
};
use roundelay_program::{
    node::storage::settings_below,
    output::{counted, first_names},
};
use std::collections::BTreeMap;

/// A group is designed for up to this many members.
pub const MEMBERS_ADVISED_MAX: usize = 33;

/// Returns the findings that apply. A small, healthy group has none.
pub(super) fn check(list: &v1::MembersResponse) -> impl Iterator<Item = Finding> {
    let nodes = &list.members;
    let size = list.size.and_then(|size| too_few(size, nodes).or_else(|| too_many(size, nodes)));

    [size, storage(nodes), zones(nodes), dispensable(nodes)].into_iter().flatten()
}

/// Returns an observer for each place that should have been filled. It may be unfit to vote.
pub(super) fn awaited_observers(list: &v1::MembersResponse) -> impl Iterator<Item = &v1::Member> {
    let members = list.members.iter().filter(|node| node.member).count();
    let wanted = list.size.map_or(0, |size| size.wanted as usize);

    let candidates = list.members.iter().filter(|node| has_prospects(node, Promotion::Possible));
    candidates.take(wanted.saturating_sub(members))
}

fn too_few(size: v1::GroupSize, nodes: &[v1::Member]) -> Option<Finding> {
    let members = nodes.iter().filter(|node| node.member).count();
    if members >= size.wanted as usize {
        return None;
    }

    let remedy = if !observers(nodes, Promotion::Possible).is_empty() {
        "Observers are promoted within seconds, if the group has a majority, they can reach all members, and they are fit to vote"
    } else if lacking_storage(nodes).is_some() {
        "No observer has the storage of the members, see below"
    } else {
        "No observer can be promoted: restart some without --observer"
    };

    let agents = nodes.iter().filter(|node| node.state() == State::Up).count();
    let text = format!(
        "a group of {} depends on {}, and should have {}",
        counted(agents, "agent"),
        counted(members, "member"),
        size.wanted
    );
    Some(Check::Size.finds("", Severity::Problem, observed(text).with_remedy(remedy)))
}

fn too_many(size: v1::GroupSize, nodes: &[v1::Member]) -> Option<Finding> {
    let members = nodes.iter().filter(|node| node.member).count();
    if members <= MEMBERS_ADVISED_MAX {
        return None;
    }

    let is_resized = (1..=MEMBERS_ADVISED_MAX).contains(&(size.size as usize));
    let fixed = nodes.iter().filter(|node| node.member && !node.can_retire).count();
    let remedy = if is_resized && fixed > MEMBERS_ADVISED_MAX {
        format!(
            "{fixed} of them cannot retire, which needs the current version and, on a network, a key"
        )
    } else if is_resized {
        "It is shrinking to its size".into()
    } else {
        format!("`roundelay resize {SIZE_DEFAULT}` lets the others observe, without a restart")
    };

    let text =
        format!("the group has {members} members, and is designed for up to {MEMBERS_ADVISED_MAX}");
    Some(warning(Check::Size, observed(text).with_remedy(remedy)))
}

/// Warns of members that store less than the `best` one.
pub(super) fn weakened(best: Storage, names: &[Name]) -> Finding {
    let names: Vec<&str> = names.iter().map(Name::as_str).collect();
    let text = format!(
        "a power failure can lose data, because not all members have {}: {}",
        describe(best),
        first_names(&names)
    );
    let remedy = format!("Start these without {}", settings_below(best));
    warning(Check::Storage, observed(text).with_remedy(remedy))
}

fn storage(nodes: &[v1::Member]) -> Option<Finding> {
    let (needed, names) = lacking_storage(nodes)?;
    let text = format!(
        "{} cannot be promoted without {}, which the members have: {}",
        counted(names.len(), "observer"),
        describe(needed),
        first_names(&names)
    );
    let remedy = format!(
        "Start these without {}, or with --observer if they should never vote",
        settings_below(needed)
    );
    Some(warning(Check::Storage, observed(text).with_remedy(remedy)))
}

/// The storage that running observers lack, and their names.
fn lacking_storage(nodes: &[v1::Member]) -> Option<(Storage, Vec<&str>)> {
    let needs =
        [(Storage::DataDir, Promotion::NeedsDataDir), (Storage::Durable, Promotion::NeedsDurable)];
    let mut needs = needs.into_iter().map(|(storage, need)| (storage, observers(nodes, need)));
    needs.find(|(_, names)| !names.is_empty())
}

fn describe(storage: Storage) -> &'static str {
    if storage == Storage::Durable { "durable messages" } else { "a data directory" }
}

fn zones(nodes: &[v1::Member]) -> Option<Finding> {
    let members = nodes.iter().filter(|node| node.member);
    let mut zones = BTreeMap::<&str, usize>::new();
    for member in members.clone().filter(|member| !member.zone.is_empty()) {
        *zones.entry(&member.zone).or_default() += 1;
    }
    if zones.len() < 2 {
        return None;
    }

    let is_complete = members.clone().all(|it| it.state() == State::Up && !it.zone.is_empty());
    let members = members.count();
    let (zone, largest) = zones.iter().max_by_key(|(_, count)| **count)?;
    if *largest <= spare_members(members, members) {
        let text =
            format!("the members are in {} zones, and any one of them may fail", zones.len());
        return is_complete.then(|| note(Check::Zones, text));
    }

    let text = format!(
        "{largest} of the {members} members are in zone {zone}, so its loss can stop the group"
    );
    let remedy = "Run enough agents that can be promoted in each of at least three zones";
    Some(warning(Check::Zones, observed(text).with_remedy(remedy)))
}

fn dispensable(nodes: &[v1::Member]) -> Option<Finding> {
    let names: Vec<&str> = nodes.iter().filter(|it| it.dispensable).map(|it| &*it.name).collect();

    (!names.is_empty()).then(|| {
        let dead = counted(names.len(), "dead agent");
        let text = format!("the group does not need {dead}: {}", first_names(&names));
        note(Check::Fleet, text)
    })
}

/// The names of the running observers with these prospects.
fn observers(nodes: &[v1::Member], promotion: Promotion) -> Vec<&str> {
    nodes
        .iter()
        .filter(|node| has_prospects(node, promotion))
        .map(|node| node.name.as_str())
        .collect()
}

fn has_prospects(node: &v1::Member, promotion: Promotion) -> bool {
    node.promotion() == promotion && node.state() == State::Up
}

fn note(check: Check, text: String) -> Finding {
    check.finds("", Severity::Good, observed(text))
}

fn warning(check: Check, description: Description) -> Finding {
    check.finds("", Severity::Warning, description)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a group without a size that has one member in each of these zones.
    fn findings(zones: &[&str]) -> Vec<Finding> {
        let member = |zone: &&str| v1::Member {
            member: true,
            state: State::Up.into(),
            zone: (*zone).into(),
            ..<_>::default()
        };
        let members = zones.iter().map(member).collect();
        check(&v1::MembersResponse { view: 1, members, size: Some(<_>::default()) }).collect()
    }

    #[test]
    fn zone_with_a_majority_is_a_warning() {
        assert_eq!(findings(&["a", "a", ""]), []);
        assert_eq!(findings(&["a", "b", "c", "", ""]), []);
        assert_eq!(findings(&["a", "a", "b", "b", "c"])[0].severity(), Severity::Good);

        let found = &findings(&["a", "b", "b", "b", "c"])[0];
        assert_eq!(found.severity(), Severity::Warning);
        assert!(found.text.starts_with("3 of the 5 members are in zone b"), "{found:?}");
    }

    #[test]
    fn large_group_should_be_resized() {
        assert_eq!(findings(&[""; 33]), []);

        let found = &findings(&[""; 34])[0];
        assert_eq!(found.severity(), Severity::Warning);
        assert!(found.text.contains("`roundelay resize 7`"), "{found:?}");
    }
}
