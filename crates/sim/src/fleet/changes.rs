//! Counts the work of a whole fleet when one observer joins, leaves or dies.

use super::{Death, Fleet, Unfinished, load::Traffic, machines};
use core::time::Duration;
use roundelay_core::{
    id::NodeId,
    stack::{Command, Stack},
};

/// An idle machine compares its rumors once in this time, so all such periods have the same idle traffic.
const PERIOD: Duration = Duration::from_secs(32);

/// The work that a change causes, beyond that of the idle fleet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Cost {
    /// The new links. Each takes two connections.
    pub links: u64,
    /// The messages.
    pub messages: u64,
}

/// The cost of each change of an observer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Costs {
    /// A new machine joins.
    pub join: Cost,
    /// It leaves.
    pub leave: Cost,
    /// The process of another one is killed.
    pub death: Cost,
}

/// Simulates one change of each kind.
///
/// # Panics
///
/// If there are fewer than [`MACHINES_MIN`](super::MACHINES_MIN) machines.
pub fn costs(machines: usize, seed: u64) -> Result<Costs, Unfinished> {
    let mut progress = |_| true;
    let mut fleet = Fleet::steady(machines, seed, &mut progress)?;

    let joiner = machines::name(machines + 1).id();
    let join = fleet.cost_of(|fleet| machines::join(&mut fleet.sim, machines + 1))?;
    let leave = fleet.cost_of(|fleet| fleet.sim.command(joiner, Command::Leave))?;
    let death = fleet.cost_of(|fleet| fleet.end(machines::name(machines).id(), Death::Killed))?;
    Ok(Costs { join, leave, death })
}

impl Fleet<'_> {
    /// Compares the period after a change with the idle one that follows.
    fn cost_of(&mut self, change: impl FnOnce(&mut Self)) -> Result<Cost, Unfinished> {
        let opened = self.links.opened();
        change(self);
        let busy = self.count_messages()?;

        if !self.has_true_tables() {
            return Err(Unfinished::Unreached("the true member table at every machine"));
        }

        let idle = self.count_messages()?;
        Ok(Cost { links: self.links.opened() - opened, messages: busy.saturating_sub(idle) })
    }

    fn count_messages(&mut self) -> Result<u64, Unfinished> {
        self.traffic = Some(Traffic::since(self.sim.now()));
        self.pass(PERIOD)?;
        Ok(self.traffic.take().expect("a measurement has begun").messages())
    }

    fn has_true_tables(&self) -> bool {
        let running = self.sim.running().count();
        let knows_all = |(_, machine): (NodeId, &Stack)| {
            machine.gossip().is_some_and(|gossip| gossip.members().count() == running)
        };
        self.sim.running().all(knows_all)
    }
}
