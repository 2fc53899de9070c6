//! Reads the state of the group from the status of an agent, without probes.

use super::finding::{Check, is_problem};
use roundelay_client::{
    api::{
        majority::needed,
        obstacle::{missing, obstacle, unconfirmed},
        v1::{Finding, Member, Reason, Severity, StatusResponse},
    },
    description::Description,
};
use roundelay_program::output::{OtherGroup, counted, first_names, lasting};

/// Says why locks and jobs may be other than the agent knows them.
pub fn doubt(status: &StatusResponse) -> Option<String> {
    let reason = status.readiness?.group?.reason();
    let exact = obstacle(status).filter(|_| reason != Reason::Stray);
    Some(exact.unwrap_or_else(|| reason.to_string()))
}

/// Says how long a group that has forgotten its holders grants no locks.
pub fn embargo(status: &StatusResponse) -> Option<String> {
    let wait_ms = status.holds.as_ref()?.wait_ms.filter(|ms| *ms > 0)?;

    let left = lasting(wait_ms.next_multiple_of(1000));
    Some(format!(
        "a new group grants locks in {left}, because with --in-memory it cannot know whether earlier commands still run"
    ))
}

/// Says why a lock without a holder waits for up to `left_ms`, or 0 to name no time. A member that has just joined waits
/// without knowing of any loss, so the text claims none.
pub fn lease_wait(left_ms: u64) -> String {
    let reason = "the members have just changed, so any earlier lock has to expire first";
    match left_ms.next_multiple_of(1000) {
        0 => reason.into(),
        left_ms => format!("{reason}, in at most {}", lasting(left_ms)),
    }
}

/// Describes the group in one line. `members` is their number, and `findings` are None while they are unknown.
pub(super) fn summarize(
    status: &StatusResponse,
    members: usize,
    findings: Option<&[Finding]>,
) -> (Severity, String) {
    if let Some(problem) = outage(status) {
        return (Severity::Problem, problem);
    }

    if let Some(fault) = findings.and_then(network_fault) {
        return (Severity::Problem, format!("Network: {fault}"));
    }

    let online = match members {
        0 => "the group has a majority".into(),
        1 => "1 member is online".into(),
        _ => format!("{members} members are online"),
    };
    let gone = missing(status, false);
    if !gone.is_empty() {
        return (Severity::Problem, format!("{}; {online}", names_are(&gone, "machine", "gone")));
    }
    let Some(findings) = findings else {
        return (Severity::Unknown, "Checking the group…".into());
    };

    let subjects = |is_wanted: fn(&Finding) -> bool| -> Vec<&str> {
        findings.iter().filter(|it| is_wanted(it)).map(|it| it.subject.as_str()).collect()
    };
    let problems = subjects(is_problem);
    let warnings = subjects(|finding| finding.severity() == Severity::Warning);

    if !problems.is_empty() {
        let count = counted(problems.len(), "problem");
        (Severity::Problem, format!("{count}: {}", first_names(&problems)))
    } else if !warnings.is_empty() {
        let count = counted(warnings.len(), "warning");
        (Severity::Warning, format!("{count}: {}; {online}", first_names(&warnings)))
    } else if members == 0 {
        (Severity::Good, "The group has a majority".into())
    } else {
        (Severity::Good, all_online(members, "member"))
    }
}

/// Describes the peers of a classic program in one line. They have no locks, and no operator who would read findings.
pub(crate) fn summarize_peers(status: &StatusResponse, peers: &[Member]) -> (Severity, String) {
    if status.view > 0 && !status.quorum {
        return (Severity::Problem, "No majority: messages are waiting".into());
    }
    if let Some(problem) = outage(status) {
        return (Severity::Problem, problem);
    }

    let absent: Vec<&str> = peers.iter().filter(|it| !it.member).map(|it| &*it.name).collect();
    if absent.is_empty() {
        (Severity::Good, all_online(peers.len(), "peer"))
    } else {
        (Severity::Warning, names_are(&absent, "peer", "absent"))
    }
}

fn all_online(count: usize, noun: &str) -> String {
    match count {
        1 => format!("The only {noun} is online"),
        _ => format!("All {count} {noun}s are online"),
    }
}

/// Says that machines are in a state. The number of several comes first, because a screen may cut their names off.
fn names_are(names: &[&str], noun: &str, state: &str) -> String {
    match names {
        [name] => format!("{name} is {state}"),
        _ => format!("{} are {state}: {}", counted(names.len(), noun), first_names(names)),
    }
}

/// Names the fault of the network, if it explains a problem.
fn network_fault(findings: &[Finding]) -> Option<&str> {
    let network = findings.iter().find(|it| it.check == Check::Network.name())?;
    findings.iter().any(|it| it.cause == network.subject).then_some(&network.observation)
}

/// Names the problem that stops this agent, or is about to.
fn outage(status: &StatusResponse) -> Option<String> {
    let unheard = missing(status, true);

    Some(if status.joins_other.is_some() {
        "In a different group than --join leads to".into()
    } else if unconfirmed(status).is_some() {
        format!("Waiting for an answer from {}", first_names(&status.unanswered))
    } else if status.view == 0 && status.waiting_for.is_empty() {
        "Not in a group at the moment".into()
    } else if status.view == 0 {
        let all = || first_names(&status.waiting_for);
        format!("Waiting for {}", needed(status).map_or_else(all, String::from))
    } else if !status.quorum {
        let machines = needed(status).map(|machines| format!(" for {machines}"));
        format!(
            "No majority: locks and ordered messages are waiting{}",
            machines.unwrap_or_default()
        )
    } else if !unheard.is_empty() {
        format!("Not responding: {}", first_names(&unheard))
    } else if status.draining.is_some() {
        format!("{} is draining", status.node)
    } else {
        return None;
    })
}

/// Explains why the agent, or the member of an observer, grants nothing, if it is a stray or may be one.
pub(super) fn stray_problem(status: &StatusResponse) -> Option<Description> {
    let Some(other) = status.joins_other.clone() else { return unconfirmed(status) };

    let stray = if status.through.is_empty() { &status.node } else { &status.through };
    Some(OtherGroup::from(other).stops(stray))
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_client::api::v1::{Majority, MissingMember};

    fn working() -> StatusResponse {
        StatusResponse { view: 1, quorum: true, ..<_>::default() }
    }

    #[test]
    fn group_is_good_only_after_its_checks() {
        let summary = |findings| summarize(&working(), 3, findings);
        let failed = [Check::Job.finds("backup", Severity::Problem, <_>::default())];
        let paused = [Check::Job.finds("backup", Severity::Warning, <_>::default())];

        assert_eq!(summary(None).0, Severity::Unknown);
        assert_eq!(summary(Some(&[])), (Severity::Good, "All 3 members are online".into()));
        assert_eq!(summary(Some(&failed)), (Severity::Problem, "1 problem: job backup".into()));
        assert_eq!(summary(Some(&paused)).0, Severity::Warning);
    }

    #[test]
    fn headline_begins_with_what_is_wrong() {
        let gone = |name: &str| MissingMember { name: name.into(), ..<_>::default() };
        let status = StatusResponse { missing: ["c", "d", "e"].map(gone).into(), ..working() };
        let (_, text) = summarize(&status, 2, Some(&[]));
        assert_eq!(text, "3 machines are gone: c, d, e; 2 members are online");

        let paused = [Check::Job.finds("backup", Severity::Warning, <_>::default())];
        let (_, text) = summarize(&working(), 3, Some(&paused));
        assert_eq!(text, "1 warning: job backup; 3 members are online");
    }

    #[test]
    fn lost_majority_names_the_machines_that_restore_it() {
        let majority = Some(Majority { needs: "web1 or web3".into(), ..<_>::default() });
        let stopped = StatusResponse { quorum: false, majority, ..working() };
        let restarted =
            StatusResponse { view: 0, waiting_for: vec!["web1".into()], ..stopped.clone() };

        for status in [stopped, restarted] {
            assert!(summarize(&status, 2, None).1.ends_with("aiting for web1 or web3"));
            assert!(obstacle(&status).unwrap().contains("needs web1 or web3"));
        }
    }

    #[test]
    fn obstacle_names_what_is_missing() {
        assert_eq!(obstacle(&working()), None);

        let missing = vec![MissingMember { name: "web2".into(), member: true, silent_ms: None }];
        let cut_off = StatusResponse { quorum: false, missing, ..working() };
        assert!(obstacle(&cut_off).unwrap().contains("no answer from web2"));

        let alone = StatusResponse { unanswered: vec!["[::1]:7999".into()], ..<_>::default() };
        assert!(obstacle(&alone).unwrap().ends_with("open TCP port 7999"));
    }
}
