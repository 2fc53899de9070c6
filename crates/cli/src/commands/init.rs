//! `roundelay init`: creates a new group, or confirms a group of one, at an agent that waits for that.

use super::calls::{limited_call, response, with_link};
use crate::args::client::Init;
use roundelay_agent::{ROUNDED_FENCES, has_rounded_fences};
use roundelay_client::{api::v1, link::Patience, waits::Awaited};
use std::process::ExitCode;

pub(super) async fn run(Init { fence_above, call }: Init) -> anyhow::Result<ExitCode> {
    // A script runs this right after it has started the agent, which may not listen yet.
    let patience = call.timeout.map_or(Patience::Restart, |limit| Patience::within(Some(limit)));
    let request = v1::InitRequest { fence_above: fence_above.unwrap_or(0) };

    with_link(&call, Awaited::Change, patience, async |link, output| {
        let agent = &link.agent;
        let reply = limited_call(agent, Box::pin(agent.calls.clone().init(request))).await?;
        let v1::InitResponse { view } = response(agent, reply)?;

        let effect = match view {
            0 => "confirmed the group of this agent".into(),
            _ => format!("created a new group (view {view})"),
        };
        output.note(format!("{effect}; other agents join it with --join")).await;
        if has_rounded_fences(view) {
            output.stderr_line(ROUNDED_FENCES).await;
        }
        Ok(())
    })
    .await
}
