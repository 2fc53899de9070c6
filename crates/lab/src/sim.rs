//! `roundelay sim`: runs the protocols in a simulator.

mod case;
mod counts;
mod diagram;
mod excuses;
mod export;
mod fleet;
mod gossip;
mod play;
mod progress;
mod replay;
mod run;
mod stdout;
mod stories;
mod sweep;

use crate::{INTERRUPTED, args::sim::SimCommand};
use roundelay_program::Shutdown;
use std::{process::ExitCode, time::Duration};
use tokio::task::spawn_blocking;

/// The time limit for printing results after an interrupt, even if nobody reads them.
const GRACE_PERIOD: Duration = Duration::from_secs(2);

/// Runs a command of the simulator, which ends soon after an interrupt.
pub async fn run(command: SimCommand, shutdown: Shutdown) -> anyhow::Result<ExitCode> {
    let has_summary = !matches!(command, SimCommand::Run(_) | SimCommand::Story(_));
    let stop = shutdown.clone();
    // The simulator never yields, so it needs a thread of its own.
    let simulation = match command {
        SimCommand::Play(args) => return play::run(&args, shutdown).await,
        SimCommand::Run(args) => spawn_blocking(move || run::run(&args)),
        SimCommand::Story(args) => spawn_blocking(move || stories::run(&args)),
        SimCommand::Sweep(args) => spawn_blocking(move || sweep::run(&args, &stop)),
        SimCommand::Replay(args) => spawn_blocking(move || replay::run(&args, &stop)),
        SimCommand::Export(args) => spawn_blocking(move || export::run(&args, &stop)),
        SimCommand::Fleet(args) => spawn_blocking(move || fleet::run(&args, &stop)),
        SimCommand::Gossip(args) => spawn_blocking(move || gossip::run(&args, &stop)),
    };
    let interrupted = async {
        shutdown.requested().await;
        tokio::time::sleep(if has_summary { GRACE_PERIOD } else { Duration::ZERO }).await;
    };
    tokio::select! {
        ended = simulation => ended?,
        () = interrupted => std::process::exit(INTERRUPTED.into()),
    }
}

fn exit_code(success: bool) -> ExitCode {
    if success { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
