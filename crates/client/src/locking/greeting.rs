//! Checks a connection before a lock depends on it.

use crate::{
    api::{v1, versions},
    boot,
    calls::{ask, status},
    connection::{Agent, Misconfigured, NoAgent},
    connector::Connector,
    explanation::Explanation,
    link::Patience,
};
use std::time::Duration;

/// Returns a connection on which the agent has just answered, and that answer.
pub(super) async fn greet(
    connector: &Connector,
    patience: Patience,
    is_detached: bool,
) -> anyhow::Result<(Agent, v1::StatusResponse)> {
    let (agent, status) = match attempt(connector, patience, is_detached).await {
        // The agent may have restarted since the last call.
        Err(error) if connector.is_shared() && error.is::<NoAgent>() => {
            attempt(connector, patience, is_detached).await?
        }
        greeted => greeted?,
    };

    if connector.is_shared() && versions::limits_cancellations(&status) {
        let separate = Connector::from(connector.target.clone());
        return attempt(&separate, patience, is_detached).await;
    }
    Ok((agent, status))
}

async fn attempt(
    connector: &Connector,
    patience: Patience,
    is_detached: bool,
) -> anyhow::Result<(Agent, v1::StatusResponse)> {
    let agent = connector.reach(patience).await?;
    let answer = if is_detached { status(&agent).await } else { local_status(&agent).await };

    let status = answer.inspect_err(|_| connector.retire(&agent))?;
    Ok((agent, status))
}

/// Reads the status of the agent. It has to be on this machine, because deadlines refer to its clock.
async fn local_status(agent: &Agent) -> anyhow::Result<v1::StatusResponse> {
    const NEED: &str =
        "`roundelay lock` needs an agent on the machine where the command runs; start one here";
    anyhow::ensure!(agent.is_here, Misconfigured::new(format!("{NEED}, and omit --agent")));

    let asked = boot::now();
    let status = ask(agent, agent.calls.clone().status(v1::StatusRequest { local: true })).await?;
    if !shares_boot_clock(&status, asked) {
        let need =
            Explanation::either(NEED, "a lock needs an agent on this machine; start one here");
        anyhow::bail!(Misconfigured(need.map(|need| {
            format!("the agent runs on another machine or has its own clock (a tunnel or a virtual machine?), but {need}")
        })));
    }
    Ok(status)
}

/// Whether the deadlines of an agent refer to the boot clock of this machine.
fn shares_boot_clock(status: &v1::StatusResponse, asked: Duration) -> bool {
    let read = Duration::from_nanos(status.clock_ns);
    read.is_zero() || (asked..=boot::now()).contains(&read)
}
