//! Checks the values of the agent, and the files that it has set aside.

use super::finding::{Check, finding};
use roundelay_client::{
    api::v1::{self, Finding, Reason, Severity},
    description::{Description, observed},
};
use roundelay_program::output::first_names;

pub(super) fn check(status: &v1::StatusResponse, examined: &v1::ExamineResponse) -> Vec<Finding> {
    let readiness = status.readiness.unwrap_or_default();
    let is = |doubt: Option<v1::Doubt>, reason| doubt.is_some_and(|doubt| doubt.reason() == reason);
    let is_overdue = readiness.values.is_some_and(|doubt| doubt.wait_ms.is_none());
    let mut findings = Vec::new();

    if is(readiness.retain, Reason::Clock) {
        findings.push(finding(Check::Values, "", Err(Reason::Clock.describe())));
    } else if is(readiness.service, Reason::Behind) {
        findings.push(finding(Check::Values, "", Err(behind())));
    } else if is(readiness.values, Reason::Behind) && is_overdue && status.quorum {
        findings.push(Check::Values.finds("", Severity::Warning, behind()));
    }

    if !examined.future_topics.is_empty() {
        let topics = first_names(&examined.future_topics);
        let warning = observed(format!(
            "these topics have versions from the future, so the later change may not win after a partition: {topics}"
        ))
        .with_remedy("Correct the clocks, and then move these values to new topics");
        findings.push(Check::Values.finds("", Severity::Warning, warning));
    }

    if status.history.is_some_and(|history| history.lacks_room) {
        let warning = observed(
            "the disk is nearly full, so the agent drops its oldest ordered messages early",
        )
        .with_remedy("Free some space, or set a smaller --history-size");
        findings.push(Check::Disk.finds("", Severity::Warning, warning));
    }

    if let Some(disk) = examined.disk.as_ref().filter(|disk| !disk.set_aside.is_empty()) {
        let names = first_names(&disk.set_aside);
        let warning = observed(format!("the agent has set aside {names} in {}", disk.directory))
            .with_hint("delete that once you have checked that the group has all values and jobs");
        findings.push(Check::Disk.finds("", Severity::Warning, warning));
    }
    findings
}

fn behind() -> Description {
    observed("this agent has not caught up with the values and messages of its group").with_hint(
        "stop no other agent until it has. If this lasts, check its links, and start the agents that have stopped. Only \
         if they are lost for good, restart this one to go on without their values",
    )
}
