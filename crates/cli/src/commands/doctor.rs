//! `roundelay doctor`: prints the findings of the agent.

use super::calls::{self, ask, repeat_with_agent, response};
use crate::{
    args::client::Doctor,
    failure::error_text,
    report::{Answer, Finding},
};
use roundelay_agent::health::{self, Facts};
use roundelay_client::{
    api::{Reply, v1},
    connection::{Agent, Unsupported},
    waits::Awaited,
};
use roundelay_program::output::Output;
use std::{process::ExitCode, sync::LazyLock, time::Duration};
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

/// Asks the agent for its findings. For an earlier version, runs the same checks here.
pub(crate) async fn diagnose(
    agent: &Agent,
    request: v1::DiagnoseRequest,
) -> anyhow::Result<v1::Diagnosis> {
    match slow_call(agent, agent.calls.clone().diagnose(request)).await {
        Err(error) if error.is::<Unsupported>() && request.recent => Box::pin(recent(agent)).await,
        Err(error) if error.is::<Unsupported>() => {
            Ok(health::diagnose(&facts(agent).await?, request.brief).await)
        }
        answer => answer,
    }
}

/// Answers at once, and repeats the checks in the background when they are due.
async fn recent(agent: &Agent) -> anyhow::Result<v1::Diagnosis> {
    static DOCTOR: LazyLock<health::Doctor> = LazyLock::new(health::Doctor::default);

    let status = calls::status(agent).await?;
    let agent = agent.clone();
    let examine = Box::pin(async move { facts(&agent).await.ok() });
    Ok(DOCTOR.recent(&status, examine).await)
}

async fn facts(agent: &Agent) -> anyhow::Result<Facts> {
    let status = calls::status(agent).await?;
    let list = calls::members(agent).await?;
    let examined = slow_call(agent, agent.calls.clone().examine(v1::ExamineRequest {})).await?;

    let jobs = match ask(agent, agent.calls.clone().jobs(v1::JobsRequest::default())).await {
        Ok(answer) => Ok(answer.jobs),
        Err(error) if error.is::<Unsupported>() => Ok(Vec::new()),
        Err(error) => Err(error_text(&error)),
    };
    Ok(Facts { jobs, ..Facts::new(status, list, examined) })
}

async fn slow_call<T>(agent: &Agent, call: impl Future<Output = Reply<T>>) -> anyhow::Result<T> {
    response(agent, timeout(CHECK_TIMEOUT, call).await.map_err(|_| agent.silent())?)
}
