//! The machines of a fleet, and how their agents are configured.

use crate::{dice::Dice, millis, secs, world::Clock};
use roundelay::{core::mutation::RestartMutation, host::simulated::Limits};
use std::{num::NonZeroUsize, time::Duration};

/// The number of members that a group keeps by default.
const PLACES: usize = 7;

/// The workload fills these stores in about half a minute. An agent keeps 64 KiB of published messages.
pub(crate) const TINY_STORES: Limits = Limits {
    published_divisor: Some(2048),
    ordered_messages: Some(200),
    unread_bytes: Some(16 << 10),
    job_chunk: None,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Storage {
    Memory,
    DataDir,
    Durable,
}

/// The ways of `docs/group.md` for agents to find each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum List {
    File,
    Dns,
    Addresses,
}

/// A fault that is planted on purpose, to prove that the checks find it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Plant {
    /// The clients read the values of their own agents.
    LocalRead,
    /// The agents confirm a change before a majority has it.
    EarlyCommit,
    /// A late member does not tell the others.
    HiddenLateness,
    /// Members count as having data that they may lack.
    BlindTrust,
}

#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct Setup {
    /// The machines that can be members.
    pub(crate) machines: usize,
    /// Further machines, with `--observer`.
    pub(crate) observers: usize,
    pub(crate) storage: Storage,
    pub(crate) list: List,
    /// Whether the file and DNS drop a machine while its agent is stopped, as those of an autoscaler or Kubernetes do.
    pub(crate) drops_stopped: bool,
    pub(crate) has_key: bool,
    pub(crate) has_wrong_clocks: bool,
    /// Whether the clients set values and run jobs. An agent waits for those when it stops, which can hide other faults.
    pub(crate) has_records: bool,
    /// The machine that also runs a named subscriber and a named reader of ordered messages.
    pub(crate) named_readers: Option<usize>,
    pub(crate) latency: Duration,
    pub(crate) disk_delay: Duration,
    pub(crate) limits: Limits,
    pub(crate) plant: Option<Plant>,
}

impl Setup {
    /// Good machines with a key, a file and data directories.
    pub(crate) fn of(machines: usize) -> Self {
        Self {
            machines,
            observers: 0,
            storage: Storage::DataDir,
            list: List::File,
            drops_stopped: false,
            has_key: true,
            has_wrong_clocks: false,
            has_records: true,
            named_readers: None,
            latency: Duration::ZERO,
            disk_delay: millis(5),
            limits: Limits::default(),
            plant: None,
        }
    }

    /// Draws three to twelve machines. Most fleets are small, because those run fastest. Few have no data directories,
    /// because the first restart of all ends such a run.
    pub(crate) fn draw(dice: &mut Dice) -> Self {
        use Storage::{DataDir, Durable, Memory};

        let machines = if dice.one_in(8) { 7 + dice.below(4) } else { dice.pick(&[3, 3, 3, 4, 5]) };
        let observers = dice.pick(&[0, 0, 0, 1, 1, 2]);
        Self {
            machines,
            observers,
            storage: if dice.one_in(10) { Memory } else { dice.pick(&[DataDir, Durable]) },
            list: dice.pick(&[List::File, List::Dns, List::Addresses]),
            has_key: observers > 0 || machines >= PLACES || !dice.one_in(6),
            has_wrong_clocks: dice.one_in(3),
            latency: millis(dice.pick(&[0, 20, 60])),
            disk_delay: millis(dice.pick(&[0, 10, 50])),
            has_records: !dice.one_in(3),
            limits: draw_limits(dice),
            drops_stopped: dice.one_in(2),
            named_readers: None,
            plant: None,
        }
    }

    pub(crate) fn has_disks(&self) -> bool {
        self.storage != Storage::Memory
    }

    /// Whether a view of two can have a witness. Agents without a key are fixed members, which keep the tie rule.
    pub(crate) fn has_witnesses(&self) -> bool {
        self.has_key && self.has_disks()
    }

    pub(crate) fn displaces_published(&self) -> bool {
        self.limits.published_divisor.is_some()
    }

    pub(crate) fn is_durable(&self) -> bool {
        self.storage == Storage::Durable
    }

    pub(super) fn mutation(&self) -> Option<RestartMutation> {
        match self.plant? {
            Plant::LocalRead => None,
            Plant::EarlyCommit => Some(RestartMutation::EarlyValueCommit),
            Plant::BlindTrust => Some(RestartMutation::VouchesBlindly),
            Plant::HiddenLateness => Some(RestartMutation::HidesLateness),
        }
    }

    /// Draws a clock that is as wrong as the guarantees permit.
    pub(super) fn clock(&self, dice: &mut Dice) -> Clock {
        if !self.has_wrong_clocks {
            return Clock::EXACT;
        }
        Clock { percent: dice.pick(&[90, 100, 110]), ahead: dice.up_to(secs(3)) }
    }
}

/// Most fleets keep the usual stores, because only those have to return every message in an audit.
fn draw_limits(dice: &mut Dice) -> Limits {
    let stores = if dice.one_in(3) { TINY_STORES } else { Limits::default() };
    let job_chunk = dice.pick(&[None, NonZeroUsize::new(2), NonZeroUsize::new(5)]);
    Limits { job_chunk, ..stores }
}

mod tests {
    use super::*;

    #[test]
    fn a_third_of_the_seeds_has_three_members_with_data_directories() {
        let setups = (0..900).map(|seed| Setup::draw(&mut Dice::new(seed)));
        assert!(setups.filter(|it| it.machines == 3 && it.has_witnesses()).count() > 300);
    }
}
