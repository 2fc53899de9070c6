//! Runs an agent inside another program, the demo. It starts, serves and leaves like `roundelay agent`.

use super::{reload::Reload, serve, startup::Startup};
use crate::{args::Agent, server::entrance::Entrance, state::AgentState};
use clap::{Args as _, Command, FromArgMatches as _};
use futures_util::future::LocalBoxFuture;
use roundelay::Node;
use roundelay_program::{args::Security, files::Peers, log::Level, node::Context};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};
use tokio::sync::oneshot;

/// The settings of a hosted agent. It reads none from files or from the environment.
#[derive(Debug)]
pub struct Settings {
    pub name: String,
    /// The agents that create the group. All of them stay members.
    pub members: Peers,
    /// The same agents, with the addresses that this one dials. The host can cut a network of relays.
    pub routes: Peers,
    pub lease: Duration,
    pub data_dir: PathBuf,
    /// If set, the node records its inputs in this file.
    pub record: Option<PathBuf>,
}

/// Passes the agent to its host once it serves clients.
pub type Started = oneshot::Sender<(Node, Arc<AgentState>)>;

/// Runs the agent until its exit is requested.
pub fn run(
    settings: Settings,
    context: Context,
    level: Level,
    started: Started,
) -> LocalBoxFuture<'static, anyhow::Result<()>> {
    Box::pin(async move {
        let args = flags(&settings)?;
        let Settings { name, members, routes, record, .. } = settings;
        let startup = Startup::hosted(&args, &name, members, routes, record)?;
        let reload = Reload::new(|| Ok(BTreeMap::new()), level)?;
        let mut entrance = Entrance::open(&args, Entrance::check(&args)?)?;

        let exit =
            Box::pin(serve(&args, startup, &context, &mut entrance, reload, None, Some(started)))
                .await?;
        anyhow::ensure!(exit.is_none(), "the agent has given up its group");
        Ok(())
    })
}

/// The default flags of an agent, with the lease and the data directory of the host.
fn flags(settings: &Settings) -> anyhow::Result<Agent> {
    let lease = format!("--lease={}ms", settings.lease.as_millis());
    let command = Agent::augment_args(Command::new("agent"));
    let defaults = Agent::from_arg_matches(&command.try_get_matches_from(["agent", &lease])?)?;

    let data_dir = Some(settings.data_dir.clone());
    Ok(Agent { data_dir, security: Security::default(), ..defaults })
}
