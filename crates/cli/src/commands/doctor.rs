//! `roundelay doctor`: prints the findings of the agent.

use super::calls::{self, repeat_with_agent, response};
use crate::{
    args::client::Doctor,
    report::{Answer, Finding},
};
use roundelay_client::{api::v1, connection::Agent, waits::Awaited};
use roundelay_program::output::Output;
use std::{process::ExitCode, time::Duration};
use tokio::time::timeout;

/// The time limit for the checks, which include a test of the disk.
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn run(Doctor { all, call }: Doctor) -> anyhow::Result<ExitCode> {
    repeat_with_agent(&call, Awaited::Answer, async |agent, output: &Output| {
        // This fails sooner than the checks if the agent is frozen.
        calls::status(agent).await?;

        let request = v1::DiagnoseRequest { brief: output.is_human() && !all, recent: false };
        let findings = diagnose(agent, request).await?.findings;
        let findings: Vec<Finding> = findings.into_iter().map(Finding::from).collect();
        let is_healthy = findings.iter().all(|finding| finding.ok);

        for finding in findings {
            output.report(Answer::Checked(finding)).await;
        }
        Ok(if is_healthy { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    })
    .await
}

/// Says what `doctor` would say about the group, if it has no majority.
pub(super) async fn lost_majority(agent: &Agent) -> anyhow::Result<Option<String>> {
    let status = calls::status(agent).await?;
    if status.quorum || status.view == 0 {
        return Ok(None);
    }

    let findings = diagnose(agent, v1::DiagnoseRequest::default()).await?.findings;
    let cause = findings.into_iter().next();
    Ok(cause.filter(|finding| finding.severity() > v1::Severity::Good).map(|finding| finding.text))
}

/// Asks the agent for its findings.
pub(crate) async fn diagnose(
    agent: &Agent,
    request: v1::DiagnoseRequest,
) -> anyhow::Result<v1::Diagnosis> {
    let reply = timeout(CHECK_TIMEOUT, agent.calls.clone().diagnose(request)).await;
    Ok(response(agent, reply.map_err(|_| agent.silent())?)?)
}
