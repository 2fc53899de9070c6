//! `force`: lets a group continue without a majority.

use super::split_names;
use futures_util::future::{BoxFuture, FutureExt};
use roundelay::{FailedLink, ForceError, Name, Node, View, core::change::ForceError as Refusal};
use roundelay_program::{node::refusing_link, output::Output};

const RECOVERED: &str = "the group continues without the peers that you named. If one of them is still running, there \
    are now two groups, until they meet and one gives way";

/// A recovery without quorum in progress.
pub(crate) type Recovery = BoxFuture<'static, Result<View, ForceError>>;

/// Starts a recovery without these nodes.
pub(crate) fn force(node: &Node, names: &str) -> Result<Recovery, String> {
    let parse = |name| Name::new(name).map_err(|_| format!("{name:?} is not a valid name"));
    let dead = split_names(names).map(parse).collect::<Result<Vec<Name>, String>>()?;
    if dead.is_empty() {
        return Err("name the peers that are switched off for good, separated by commas".into());
    }
    if let Some(FailedLink { address, reason, .. }) = refusing_link(node, &dead) {
        return Err(format!("force refused: {address} still answers, but {reason}"));
    }

    let node = node.clone();
    Ok(async move { node.force(dead).await }.boxed())
}

/// Reports the result of a recovery. The new view is reported by its own event.
pub(crate) async fn report_recovery(result: Result<View, ForceError>, output: &Output) {
    match result {
        Ok(_) => output.note(RECOVERED).await,
        Err(error) => output.error(format!("force refused: {}", refusal(&error))).await,
    }
}

/// Explains a refusal to the user of a peer.
fn refusal(error: &ForceError) -> String {
    let list = |names: &[Name]| names.iter().map(Name::as_str).collect::<Vec<_>>().join(", ");

    let ForceError::Refused(refusal) = error else { return "this peer has stopped".into() };
    match refusal {
        Refusal::NotAMember => {
            "this peer was not in the group when it lost its majority; use `force` at a peer \
            that was. Only if none is left, start all peers again, without their data directories"
                .into()
        }
        Refusal::Unknown { name, members } => {
            format!("{name} is not in the group; its peers are {}", list(members))
        }
        Refusal::Alive { name, by } if name == by => format!("{name} is this peer"),
        Refusal::Missing(names) => format!(
            "these peers are not reachable either: {}; start them. Only if they are switched off for good, name them, too",
            list(names)
        ),
        other => other.to_string(),
    }
}
