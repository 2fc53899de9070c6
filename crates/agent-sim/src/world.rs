//! Machines, their processes and their network, in virtual time. This part knows nothing of agents.
//!
//! Each process is a Tokio runtime whose time is paused. In one step, the network delivers what is due, and then each
//! runtime runs until its clock has caught up with that of its machine. So Tokio schedules all tasks. A frozen process
//! misses its steps, and a fast clock gets longer ones.

mod disk;
mod machine;
mod network;
mod process;

pub(crate) use machine::{Clock, Machine};
pub(crate) use process::{Ending, Process, Quota};

use crate::{dice::Dice, trace};
use network::Network;
use process::Running;
use roundelay::host::simulated::Limits;
use std::{
    net::Ipv4Addr,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tempfile::TempDir;
use tracing::subscriber::DefaultGuard;

/// The length of a step, which is also the shortest time from one process to another.
const STEP: Duration = Duration::from_millis(10);

pub(crate) struct World {
    running: Vec<Running>,
    machines: Vec<Arc<Machine>>,
    network: Arc<Mutex<Network>>,
    last_process: usize,
    dice: Dice,
    root: TempDir,
    _log: DefaultGuard,
}

impl World {
    /// Creates a world without machines, whose connections have at most this latency.
    pub(crate) fn new(mut dice: Dice, latency: Duration) -> Self {
        // The database syncs its real files, which takes no time in memory.
        let root = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();

        Self {
            running: Vec::new(),
            machines: Vec::new(),
            network: Arc::new(Mutex::new(Network::new(dice.fork(), latency))),
            last_process: 0,
            dice,
            _log: trace::begin(root.path()),
            root,
        }
    }

    /// The directory for files that all machines have.
    pub(crate) fn root(&self) -> &Path {
        self.root.path()
    }

    pub(crate) fn network(&self) -> MutexGuard<'_, Network> {
        lock(&self.network)
    }

    /// Adds a machine that is switched off. DNS knows its name.
    pub(crate) fn add_machine(&mut self, name: &str, clock: Clock, limits: Limits) -> Arc<Machine> {
        let ip = Ipv4Addr::new(10, 0, 0, self.machines.len() as u8 + 1).into();
        self.network().set_name(name, vec![ip]);

        let machine = Arc::new(Machine::new(name, ip, clock, limits, self.root().join(name)));
        self.machines.push(Arc::clone(&machine));
        machine
    }

    /// Starts a process, and switches its machine on if necessary. `main` returns the exit code.
    pub(crate) fn spawn(
        &mut self,
        machine: &Arc<Machine>,
        program: &str,
        main: impl Future<Output = i32> + 'static,
    ) -> Arc<Process> {
        if self.network().switch_on(machine.ip) {
            machine.boot();
        }

        self.last_process += 1;
        let dice = self.dice.fork();
        let running = Running::new(self.last_process, program, machine, &self.network, dice);
        running.start(main);

        let process = Arc::clone(&running.process);
        self.running.push(running);
        process
    }

    pub(crate) fn kill(&mut self, process: &Process) {
        process.end(Ending::Killed);
        self.remove_ended();
    }

    /// Ends all processes of a machine without a word to their peers, and loses what was not synced.
    pub(crate) fn cut_power(&mut self, machine: &Machine) {
        self.network().switch_off(machine.ip);
        for running in self.running.iter().filter(|it| it.process.machine.ip == machine.ip) {
            running.process.end(Ending::Killed);
        }

        self.remove_ended();
        machine.disk().lose_unsynced();
    }

    pub(crate) fn step(&mut self) {
        self.network().step();

        let end = trace::now() + STEP;
        for running in &self.running {
            running.run_until(end);
        }

        trace::advance(STEP);
        self.remove_ended();
    }

    fn remove_ended(&mut self) {
        self.running.retain(|running| running.process.ending().is_none());
    }
}

/// Only one thread uses a world, but the sockets of the product have to be `Send`.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
