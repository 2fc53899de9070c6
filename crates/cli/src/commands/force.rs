//! `roundelay force`: recovers a group that has lost its majority for good.

use super::calls::{self, response, use_agent, with_output};
use crate::{args::client::Force, report::RECOVERED};
use roundelay_client::{
    api::v1::{self, member::State},
    connection::Agent,
    link::Patience,
    waits::Awaited,
};
use roundelay_program::output::{Output, escape};
use std::{
    io::{self, IsTerminal as _},
    process::ExitCode,
    time::Duration,
};
use tokio::time::sleep;

/// How long a person has to read the warning about a witness, and to interrupt the command.
const READING_TIME: Duration = Duration::from_secs(30);

pub(super) async fn run(args: Force) -> anyhow::Result<ExitCode> {
    let call = &args.call;

    with_output(call, Patience::within(call.timeout), async |output| {
        let must_pause = use_agent(call, Awaited::Change, output, async |agent| {
            // A failed check must not prevent the recovery, which reports the errors of its own call.
            if let Ok(Some(witness)) = overlooked_witness(agent, &args.dead).await {
                output.stderr_line(witness_warning(&escape(&witness))).await;
                if io::stderr().is_terminal() {
                    return Ok(true);
                }
            }
            recover(agent, &args, output).await.map(|()| false)
        });

        // The pause does not count towards --timeout. The agent refuses if the witness has restored the majority meanwhile.
        if must_pause.await? {
            pause(output).await;
            let recover = async |agent: &Agent| recover(agent, &args, output).await;
            use_agent(call, Awaited::Change, output, recover).await?;
        }
        Ok(())
    })
    .await
}

/// Returns the witness of a stopped group, if it does not answer and is not among the `dead`.
async fn overlooked_witness(agent: &Agent, dead: &[String]) -> anyhow::Result<Option<String>> {
    let status = calls::status(agent).await?;
    if status.quorum && !status.changing {
        return Ok(None);
    }

    // This call also asks the other agents, which may know of a later view.
    let examined = agent.calls.clone().examine(v1::ExamineRequest {}).await;
    let witness = response(agent, examined)?.witness;
    if witness.is_empty() || dead.contains(&witness) {
        return Ok(None);
    }

    let nodes = calls::members(agent).await?.members;
    let answers = nodes.iter().any(|node| node.name == witness && node.state() == State::Up);
    Ok((!answers).then_some(witness))
}

fn witness_warning(witness: &str) -> String {
    format!(
        "warning: the witness {witness} does not answer, and its disk may have newer data, which `force` gives up. \
         Starting {witness} may restore the majority without a loss. Only if it is switched off for good, add it to --dead"
    )
}

async fn pause(output: &Output) {
    let seconds = READING_TIME.as_secs();
    output.stderr_line(format!("continuing in {seconds} s; press Ctrl-C to change nothing")).await;
    sleep(READING_TIME).await;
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

    output.note(format!("{RECOVERED}. The new group starts with view {view}")).await;
    for warning in warnings(&former_member, fence_above.is_some(), &dead.join(", ")) {
        output.stderr_line(format!("warning: {warning}")).await;
    }
    Ok(())
}

/// Says what a recovered group may lack, and what to do about the lost machines.
fn warnings(former_member: &str, has_fence: bool, lost: &str) -> Vec<String> {
    let mut warnings = vec![if former_member.is_empty() {
        "the last ordered messages may be missing, and anything that the lost members did after they were cut off".into()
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

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_program::args::Format;
    use std::sync::mpsc::channel;
    use tokio::time::timeout;

    #[tokio::test(start_paused = true)]
    async fn pause_is_announced_and_ends_by_itself() {
        let (sender, printed) = channel();
        let output = Output::to(Format::Human, move |text| drop(sender.send(text)));

        assert!(timeout(Duration::from_secs(29), pause(&output)).await.is_err());
        assert!(printed.try_recv().unwrap().contains("continuing in 30 s"));
        assert!(timeout(Duration::from_secs(31), pause(&output)).await.is_ok());
    }
}
