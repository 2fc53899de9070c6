//! `roundelay resize`: shows or changes the number of members that the group keeps.

use super::calls::{self, repeat_with_agent, response};
use crate::{
    args::client::Resize,
    report::{AgentStatus, Answer, SizeLine},
};
use anyhow::{Context as _, bail};
use roundelay_client::{api::v1, fault::Fault, waits::Awaited};
use std::process::ExitCode;

pub(super) async fn run(Resize { size, call }: Resize) -> anyhow::Result<ExitCode> {
    let awaited = if size.is_some() { Awaited::Change } else { Awaited::Answer };
    repeat_with_agent(&call, awaited, async |agent, output| {
        // The list from before the change shows who will be promoted or retire.
        let list = calls::members(agent).await?;
        let status = AgentStatus::from(calls::status(agent).await?);
        if let Some(problem) = status.stray_problem() {
            bail!(problem);
        }

        if list.view == 0 && status.view.is_some() {
            bail!(
                Fault::Postponed
                    .because("no member of the group has answered; `roundelay doctor` shows why")
            );
        }
        let Some(current) = list.size.filter(|_| list.view > 0) else {
            bail!(
                Fault::Postponed
                    .because("the agent is not in a group yet; `roundelay doctor` shows why")
            );
        };

        if let Some(size) = size {
            let reply = agent.calls.clone().resize(v1::ResizeRequest { size }).await;
            response(agent, reply).context("cannot resize the group")?;
        } else if !status.quorum {
            // The majority may have changed the size.
            bail!(Fault::Postponed.because(
                "no majority of the group is reachable; `roundelay doctor` says what to do"
            ));
        }

        let line = SizeLine::new(size.unwrap_or(current.size), &list.members);
        output.report(Answer::Size(line)).await;
        Ok(())
    })
    .await
}
