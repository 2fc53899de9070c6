//! `roundelay force`: recovers a group that has lost its majority for good.

use super::calls::{response, with_agent};
use crate::args::client::Force;
use roundelay_client::{api::v1, connection::Agent, waits::Awaited};
use roundelay_program::output::Output;
use std::process::ExitCode;

const RECOVERED: &str = "the group continues without the members that you named. If one of them is still running, \
    there are now two groups, until they meet and one gives way";
const LOST_DATA: &str = "values may be old or missing, and jobs may run again; check `roundelay get '*'` and `roundelay jobs`";

pub(super) async fn run(args: Force) -> anyhow::Result<ExitCode> {
    with_agent(&args.call, Awaited::Change, async |agent, output| {
        recover(agent, &args, output).await
    })
    .await
}

async fn recover(agent: &Agent, args: &Force, output: &Output) -> anyhow::Result<()> {
    let Force { dead, anyway, fence_above, .. } = args;
    let request = v1::ForceRequest {
        dead: dead.clone(),
        anyway: *anyway,
        fence_above: fence_above.unwrap_or(0),
        relayed: false,
    };
    let reply = agent.calls.clone().force(request).await;
    let v1::ForceResponse { view, former_member } = response(agent, reply)?;

    if dead.is_empty() {
        output.note(format!("the group continues with view {view}")).await;
        output.stderr_line(format!("warning: {LOST_DATA}")).await;
        return Ok(());
    }

    output.note(format!("{RECOVERED}. The new group starts with view {view}")).await;
    for warning in warnings(&former_member, fence_above.is_some(), &dead.join(", ")) {
        output.stderr_line(format!("warning: {warning}")).await;
    }
    Ok(())
}

/// Says what a recovered group may lack, and what to do about the lost machines.
fn warnings(former_member: &str, has_fence: bool, lost: &str) -> Vec<String> {
    let mut warnings = vec![if former_member.is_empty() {
        "the last ordered messages may be missing, and anything else that only the lost members had"
            .into()
    } else {
        format!(
            "the group has the data of {former_member}, a former member. Later ordered messages, values, locks and runs of jobs \
             are missing, so a job may run again"
        )
    }];

    if !former_member.is_empty() && !has_fence {
        warnings.push("the last fencing token is unknown; if a resource rejects the new ones, reset its largest token".into());
    }
    warnings.push(format!("stop any commands that still run on {lost}, and any holders that `roundelay locks` does not list"));
    warnings.push("never start a lost machine with its old data directory, because its group could replace this one".into());
    warnings
}
