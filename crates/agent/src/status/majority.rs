//! Tells clients how the majority stands, without asking other agents.

use roundelay::{
    Name, NodeId, PeerState,
    core::stack::{LastView, Status},
};
use roundelay_client::api::{
    majority::{Voters, standing},
    v1,
};

/// Describes the view `last`, unless the agent is outside of it and cannot know which of its members run.
pub(super) fn describe(
    own: &v1::StatusResponse,
    last: &LastView,
    status: &Status,
) -> Option<v1::Majority> {
    // A restarted member has no view yet, but votes on the end of its last one.
    let change = status.change.as_ref().filter(|change| change.view.is_some());
    if own.view == 0 && change.is_none() {
        return None;
    }

    let is_linked = |id: NodeId| status.peers.contains(&(id, PeerState::Up));
    let is_silent = |name: &&Name| name.as_str() != own.node && !is_linked(name.id());
    let silent_witness = last.witness.as_ref().filter(is_silent).map(Name::as_str);
    let is_absent = |name: &&Name| {
        own.missing.iter().any(|node| node.name == name.as_str())
            || change.is_some_and(|change| change.unheard.contains(&name.id()))
    };
    let absent_members = last.members.iter().map(|(name, _)| name).filter(is_absent);
    let absent = absent_members.map(Name::as_str).chain(silent_witness);

    let members: Vec<&str> = last.members.iter().map(|(name, _)| name.as_str()).collect();
    let standing = standing(&Voters {
        first: members.first().copied(),
        members,
        witness: last.witness.as_ref().map(Name::as_str),
        absent: absent.collect(),
        witness_fails: change.is_some_and(|change| !change.quorum),
    });

    // The node has the last word. A group that is changing its members may be about to tolerate less, or be stuck.
    if own.quorum && !own.changing && standing.needs.is_none() {
        return Some(v1::Majority::working(standing));
    }
    let needs = standing.needs.filter(|_| !own.quorum).unwrap_or_default();
    Some(v1::Majority { needs, ..<_>::default() })
}
