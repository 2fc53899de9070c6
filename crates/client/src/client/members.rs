//! The nodes of the group.

use super::{log::warn, non_empty};
use crate::{
    api::{
        readiness::Subject,
        v1::{self, Reason, member::State},
    },
    calls::members,
    doubt::{doubt_of, settle},
    fault::CallResult,
    link::Link,
};

/// A node that the agent knows.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member {
    /// Its name.
    pub name: String,
    /// Its part in the group.
    pub role: Role,
    /// The state that the agent sees. If the agent is cut off, the others appear to be down.
    pub state: MemberState,
    /// Its address for other nodes.
    pub address: Option<String>,
    /// Its failure domain.
    pub zone: Option<String>,
}

/// The part of a node in its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Role {
    /// The node counts for the majority.
    Member,
    /// The node uses the group through a member.
    Observer,
    /// The node has not joined yet, or the group has removed it.
    Outside,
}

/// Says whether a node is running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum MemberState {
    /// The node answers.
    Up,
    /// The node has recently stopped answering.
    Suspect,
    /// The node counts as failed.
    Down,
    /// The node has left on purpose.
    Left,
    /// The agent reports no state that this client knows.
    Unknown,
}

pub(super) async fn list(link: &mut Link) -> CallResult<Vec<Member>> {
    // The list is most useful when the majority is missing, so any group will do.
    let lacks_group = |status: &v1::StatusResponse| status.view == 0 || status.provisional;
    let mut status = link.status().await?;
    if lacks_group(&status) {
        status = settle(link, link.patience()).await?;
    }

    match doubt_of(&status, Subject::Group) {
        Some(doubt @ Reason::Stray) => warn(doubt),
        Some(doubt) if lacks_group(&status) => return Err(doubt.into()),
        _ => {}
    }
    Ok(members(&link.agent).await?.members.into_iter().map(to_member).collect())
}

fn to_member(node: v1::Member) -> Member {
    let role = match (node.member, node.observer) {
        (true, _) => Role::Member,
        (false, true) => Role::Observer,
        (false, false) => Role::Outside,
    };
    let state = match node.state() {
        State::Up => MemberState::Up,
        State::Suspect => MemberState::Suspect,
        State::Down => MemberState::Down,
        State::Left => MemberState::Left,
        State::Unspecified => MemberState::Unknown,
    };

    Member {
        name: node.name,
        role,
        state,
        address: non_empty(node.address),
        zone: non_empty(node.zone),
    }
}
