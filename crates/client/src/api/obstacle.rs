//! Reads from the status of an agent whom it waits for.

use super::{
    majority::needed,
    v1::{Reason, StatusResponse},
};
use crate::{
    description::{Description, observed},
    text::first_names,
};

/// The remedy for an agent that waits for `init`. The condition comes first, because a second group grants the same locks.
pub const INIT_REMEDY: &str = "if its group exists, restart it with --join and the address of a member. Only if there is \
                               no group yet, create one on this machine: roundelay init";

/// The reason for the wait of an agent that has just started.
pub const SEARCH: &str =
    "the agent has just started, and checks for a few seconds whether it belongs to another group";

/// Says why the agent can neither grant locks nor order messages, and what to do next.
pub fn obstacle(status: &StatusResponse) -> Option<String> {
    if status.view == 0 {
        return Some(format!("the agent is not in a group yet; {}", way_in(status)));
    }
    if let Some(problem) = unconfirmed(status) {
        return Some(problem.text);
    }
    if status.quorum {
        return None;
    }

    let unheard = missing(status, true);
    let names =
        (!unheard.is_empty()).then(|| format!(" (no answer from {})", first_names(&unheard)));
    let needs = needed(status).map(|machines| format!("; it needs {machines}"));
    let details: String = [names, needs].into_iter().flatten().collect();
    Some(format!(
        "the agent cannot reach a majority of the group{details}; `roundelay doctor` says what to do"
    ))
}

/// Says what an agent without a view waits for.
pub fn way_in(status: &StatusResponse) -> String {
    if status.awaits_init {
        INIT_REMEDY.into()
    } else if let Some(machines) = needed(status) {
        format!("a majority needs {machines}")
    } else if status.waiting_for.is_empty() {
        unanswered(status).map_or("`roundelay doctor` says what to do".into(), |it| it.text)
    } else {
        format!("it waits for {}, which must be running", first_names(&status.waiting_for))
    }
}

/// Names the addresses of `--join` at which nothing answers, with the remedy.
pub fn unanswered(status: &StatusResponse) -> Option<Description> {
    let (_, port) = status.unanswered.first()?.rsplit_once(':')?;

    let addresses = first_names(&status.unanswered);
    let remedy = format!("check the address, start an agent there, and open TCP port {port}");
    Some(observed(format!("nothing answers at {addresses}")).with_hint(remedy))
}

/// Explains the wait of an agent, or of the member of an observer, for new addresses of `--join`.
pub fn unconfirmed(status: &StatusResponse) -> Option<Description> {
    let member = if status.through.is_empty() { &status.node } else { &status.through };
    describe_unconfirmed(member, &status.unanswered).filter(|_| status.view > 0)
}

/// Explains why the only member of a group waits for these addresses, if there are any.
pub fn describe_unconfirmed(member: &str, unanswered: &[String]) -> Option<Description> {
    let addresses = (!unanswered.is_empty()).then(|| first_names(unanswered))?;

    let problem = observed(format!(
        "{member} has always been alone in its group, and its new --join has no answer from {addresses}, so it \
         grants no locks and sends no messages"
    ));
    Some(problem.with_remedy(format!(
        "Start the agent there with the same key, or repair the network. Only if there is no other group, confirm \
         this one on {member}: roundelay init"
    )))
}

/// Says why an agent that has just started grants no locks yet, if it may still find that it belongs to another group.
pub fn search(status: &StatusResponse) -> Option<&'static str> {
    let doubt = status.readiness?.service?;
    (doubt.reason() == Reason::Searching).then_some(SEARCH)
}

/// The names of the missing nodes that are in the view, or of those that are not.
pub fn missing(status: &StatusResponse, are_members: bool) -> Vec<&str> {
    let nodes = status.missing.iter().filter(|node| node.member == are_members);
    nodes.map(|node| node.name.as_str()).collect()
}
