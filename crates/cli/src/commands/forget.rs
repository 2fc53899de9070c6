//! `roundelay forget`: removes dead agents from the member list.

use super::calls::{self, response, with_agent};
use crate::args::client::Forget;
use roundelay_client::{
    api::{Failure, v1},
    connection::Agent,
    waits::Awaited,
};
use roundelay_program::output::first_names;
use roundelay_program::output::{Output, escape};
use std::process::ExitCode;
use tonic::{Code, Status};

pub(super) async fn run(Forget { names, dead, call }: Forget) -> anyhow::Result<ExitCode> {
    with_agent(&call, Awaited::Change, async |agent, output| {
        if dead { forget_dead(agent, output).await } else { forget(names, agent, output).await }
    })
    .await
}

/// Forgets these agents. If one is refused, the others are still forgotten.
async fn forget(names: Vec<String>, agent: &Agent, output: &Output) -> anyhow::Result<()> {
    let mut refusals = Vec::new();
    for name in &names {
        let request = v1::ForgetRequest { member: name.clone() };
        let name = escape(name);

        match agent.calls.clone().forget(request).await {
            Ok(_) => output.note(format!("{name} is removed from the member list")).await,
            Err(error) if concerns_one_name(&error) => {
                refusals.push(format!("cannot forget {name}: {}", error.message()));
            }
            Err(error) => return Err(agent.explain(&error).into()),
        }
    }

    if refusals.len() < names.len() {
        show_majority(agent, output).await;
    }
    anyhow::ensure!(refusals.is_empty(), "{}", refusals.join("; "));
    Ok(())
}

/// Says what the group survives now, because a forgotten witness has lost its vote.
async fn show_majority(agent: &Agent, output: &Output) {
    // The change has succeeded, whether or not the agent answers again.
    let majority = calls::status(agent).await.ok().and_then(|status| status.majority);
    if let Some(sentence) = majority.and_then(|majority| majority.sentence()) {
        output.note(escape(&sentence)).await;
    }
}

fn concerns_one_name(error: &Status) -> bool {
    matches!(
        Failure::of(error),
        Failure::Refused(Code::InvalidArgument | Code::NotFound | Code::FailedPrecondition)
    )
}

async fn forget_dead(agent: &Agent, output: &Output) -> anyhow::Result<()> {
    let reply = agent.calls.clone().forget_dead(v1::ForgetDeadRequest {}).await;
    let v1::ForgetDeadResponse { forgotten, needed } = response(agent, reply)?;

    if !forgotten.is_empty() {
        let names = escape(&first_names(&forgotten));
        output.note(format!("removed from the member list: {names}")).await;
        show_majority(agent, output).await;
    } else if needed.is_empty() {
        output.note("no agent is dead").await;
    }

    anyhow::ensure!(
        needed.is_empty(),
        "cannot forget {}: they are still members; `roundelay doctor` says what to do",
        needed.join(", ")
    );
    Ok(())
}
