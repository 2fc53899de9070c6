//! `roundelay sim`: runs the protocols in a simulator.

mod counts;
mod diagram;
mod export;
mod failure;
mod gossip;
mod play;
mod progress;
mod replay;
mod run;
mod stdout;
mod stories;
mod sweep;

use crate::{INTERRUPTED, args::sim::SimCommand, shutdown::Shutdown};
use roundelay_sim::{
    Scenario, Selection,
    scenario::{Protocols, ScenarioPart},
};
use std::{collections::BTreeSet, fmt::Write as _, process::ExitCode, time::Duration};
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

/// The scenario of a seed, possibly reduced, and the command that reproduces it.
#[derive(Debug)]
struct Case {
    seed: u64,
    selection: Selection,
    whole: Scenario,
    removed: BTreeSet<ScenarioPart>,
    /// Ends the faults early, after this time.
    storm: Option<Duration>,
}

impl Case {
    /// The complete scenario of a seed.
    fn new(seed: u64, selection: Selection) -> Self {
        let whole = Scenario::with(seed, selection);
        Self { seed, selection, whole, removed: BTreeSet::new(), storm: None }
    }

    fn scenario(&self) -> Scenario {
        self.whole.without(&self.removed).with_fault_time(self.storm)
    }

    /// The scenario with its original parts, whose names stay the same when others are removed.
    fn unreduced(&self) -> Scenario {
        self.whole.clone().with_fault_time(self.storm)
    }

    /// The parts that were not removed.
    fn remaining(&self) -> BTreeSet<ScenarioPart> {
        self.whole.scenario_parts().difference(&self.removed).copied().collect()
    }

    /// The command that reproduces the run.
    fn reproduction(&self) -> String {
        let mut line = format!("roundelay sim run --seed {}", self.seed);
        let Protocols { lock, order, gossip } = self.selection.protocols;
        if self.selection.protocols != Protocols::ALL {
            let names = [("lock", lock), ("multicast", order), ("gossip", gossip)];
            let names: Vec<&str> =
                names.into_iter().filter_map(|(name, selected)| selected.then_some(name)).collect();
            let _ = write!(line, " --protocol {}", names.join(","));
        }
        if let Some(nodes) = self.selection.nodes {
            let _ = write!(line, " --nodes {nodes}");
        }
        if let Some(storm) = self.storm {
            let _ = write!(line, " --storm {}ms", storm.as_secs_f64() * 1000.0);
        }
        if !self.removed.is_empty() {
            let without = self.whole.part_names(&self.removed);
            let only = self.whole.part_names(&self.remaining());
            let _ = if only.is_empty() || without.len() <= only.len() {
                write!(line, " --without {without}")
            } else {
                write!(line, " --only {only}")
            };
        }
        line
    }
}
