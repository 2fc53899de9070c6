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
mod step;
mod stories;
mod sweep;

use crate::{args::sim::SimCommand, shutdown::Shutdown};
use roundelay_sim::{
    Scenario, Selection,
    scenario::{Protocols, ScenarioPart},
};
use std::{
    collections::BTreeSet,
    fmt::Write as _,
    process::ExitCode,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use stdout::Stdout;

/// The exit code after Ctrl-C.
const INTERRUPTED: u8 = 130;
/// The time limit for printing results after an interrupt, even if nobody reads them.
const LAST_OUTPUT: Duration = Duration::from_secs(2);

/// Runs a command of the simulator, which ends soon after an interrupt.
pub async fn run(command: SimCommand, shutdown: Shutdown) -> anyhow::Result<ExitCode> {
    if let SimCommand::Play(args) = &command {
        return play::run(args, shutdown).await;
    }
    let stop = Stop::default();
    let stopper = stop.clone();
    let patience = match command {
        // These commands have no summary.
        SimCommand::Run(_) | SimCommand::Story(_) => Duration::ZERO,
        SimCommand::Sweep(_)
        | SimCommand::Replay(_)
        | SimCommand::Export(_)
        | SimCommand::Gossip(_)
        | SimCommand::Play(_) => LAST_OUTPUT,
    };
    let waiting = tokio::spawn(async move {
        shutdown.requested().await;
        stopper.request();
        tokio::time::sleep(patience).await;
        std::process::exit(INTERRUPTED.into());
    });
    // The simulator computes without waiting, so it needs a thread of its own.
    let ended = tokio::task::spawn_blocking(move || {
        let mut out = Stdout::new();
        match command {
            SimCommand::Run(args) => run::run(&args, &mut out),
            SimCommand::Sweep(args) => sweep::run(&args, &mut out, &stop),
            SimCommand::Replay(args) => replay::run(&args, &mut out, &stop),
            SimCommand::Export(args) => export::run(&args, &mut out, &stop),
            SimCommand::Gossip(args) => gossip::run(&args, &mut out, &stop),
            SimCommand::Story(args) => stories::run(&args, &mut out),
            SimCommand::Play(_) => unreachable!("it was served above"),
        }
    });
    let ended = ended.await?;
    waiting.abort();
    ended
}

/// The request to stop, for threads that compute.
#[derive(Clone, Debug, Default)]
struct Stop(Arc<AtomicBool>);

impl Stop {
    fn request(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn is_requested(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// The scenario of a seed, possibly reduced, and the command that reproduces it.
#[derive(Debug)]
struct Case {
    seed: u64,
    selection: Selection,
    /// The complete scenario.
    whole: Scenario,
    /// The parts that were removed.
    removed: BTreeSet<ScenarioPart>,
    /// An earlier end of the faults.
    storm: Option<Duration>,
}

impl Case {
    /// The complete scenario of a seed.
    fn new(seed: u64, selection: Selection) -> Self {
        let whole = Scenario::with(seed, selection);
        Self { seed, selection, whole, removed: BTreeSet::new(), storm: None }
    }

    /// The scenario to run.
    fn scenario(&self) -> Scenario {
        self.whole.without(&self.removed).with_fault_time(self.storm)
    }

    /// The remaining parts.
    fn left(&self) -> BTreeSet<ScenarioPart> {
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
            let without = self.whole.spell(&self.removed);
            let only = self.whole.spell(&self.left());
            let _ = if only.is_empty() || without.len() <= only.len() {
                write!(line, " --without {without}")
            } else {
                write!(line, " --only {only}")
            };
        }
        line
    }
}
