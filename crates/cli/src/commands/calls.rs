//! Runs a command with its agent, its output and its time limit.

pub(crate) use roundelay_client::calls::{POLL, ask, long_call, members, response, status, within};

use crate::args::client::{AgentArgs, AgentTarget};
use roundelay_client::{
    connection::Agent,
    link::{Link, Patience},
};
use roundelay_program::{Shutdown, log, output::Output};
use std::{
    io::Write as _,
    process::{ExitCode, Termination},
    time::Duration,
};

/// Connects to the agent and runs `work` once, until the time limit expires or the output stops it.
/// The limit does not apply to the output of finished work.
pub(crate) async fn with_agent<T: Termination>(
    client: &AgentArgs,
    limit: Option<Duration>,
    work: impl AsyncFnOnce(&Agent, &Output) -> anyhow::Result<T>,
) -> anyhow::Result<ExitCode> {
    with_link(client, limit, Patience::within(limit), async |link, output| {
        link.confirm();
        let work = Box::pin(work(&link.agent, output));
        if limit.is_some() { work.await } else { long_call(&link.agent, work).await? }
    })
    .await
}

/// Like [`with_agent`], for work that can continue after a restart of the agent.
pub(super) async fn with_link<T: Termination>(
    client: &AgentArgs,
    limit: Option<Duration>,
    patience: Patience,
    work: impl AsyncFnOnce(&mut Link, &Output) -> anyhow::Result<T>,
) -> anyhow::Result<ExitCode> {
    let output = Output::start(client.output.format, None, Shutdown::new());
    let work = Box::pin(async {
        let mut link = open_link(&client.target, patience, &output).await?;
        work(&mut link, &output).await
    });

    let ended = tokio::select! {
        biased;
        ended = within(limit, work) => ended.map(T::report),
        () = output.stop().requested() => Ok(ExitCode::SUCCESS),
    };
    crate::exit::finish(ended, &output, patience.deadline()).await
}

/// Connects to the agent, and reports outages on stderr.
pub(super) async fn open_link(
    target: &AgentTarget,
    patience: Patience,
    output: &Output,
) -> anyhow::Result<Link> {
    let writers = output.log_writers();
    // An error means that nobody reads stderr.
    let notify = move |text: &str| drop(writeln!(writers(), "{}", log::note(text)));
    Link::open(target.to_target(), patience, notify).await
}
