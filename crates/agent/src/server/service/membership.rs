//! Serves the operator calls that change the members of a group.

use crate::status::roster::Roster;
use roundelay::{ForgetError, Node, roles::ResizeError};
use roundelay_client::api::{invalid, refused, unavailable, unknown, v1};
use tonic::{Code, Status};

/// Sets the size of the group, at a member.
pub(super) async fn resize(node: &Node, size: u32) -> Result<v1::ResizeResponse, Status> {
    match node.resize(size as usize).await {
        Ok(()) => Ok(v1::ResizeResponse {}),
        Err(error @ ResizeError::Size(_)) => Err(invalid(error)),
        Err(ResizeError::Outside) => {
            Err(unavailable("the agent is not in a group; `roundelay doctor` shows why"))
        }
        Err(ResizeError::NoQuorum) => Err(unavailable(
            "no majority of the group is reachable; `roundelay doctor` says what to do",
        )),
        Err(error @ (ResizeError::TimedOut | ResizeError::Stopped)) => Err(unknown(error)),
        Err(error) => Err(refused(Code::FailedPrecondition, error)),
    }
}

/// Forgets all dead nodes that the group does not need.
pub(super) async fn forget_dead(
    node: &Node,
    roster: &Roster,
) -> Result<v1::ForgetDeadResponse, Status> {
    let mut answer = v1::ForgetDeadResponse::default();
    for name in roster.dead().await {
        match node.forget(name.clone()).await {
            Ok(()) => answer.forgotten.push(name.to_string()),
            Err(ForgetError::Needed) => answer.needed.push(name.to_string()),
            // The node has returned, or gossip has dropped its record.
            Err(ForgetError::Alive | ForgetError::Unknown) => {}
            Err(error @ ForgetError::Outside) if answer.forgotten.is_empty() => {
                return Err(refused(Code::FailedPrecondition, error));
            }
            Err(error @ (ForgetError::Outside | ForgetError::Stopped)) => {
                return Err(unknown(error));
            }
        }
    }
    Ok(answer)
}
