//! Replay: a node repeats the recorded run of a real node, and must behave in the same way.
//!
//! A node is deterministic. Its settings, its seed and its inputs with their times determine
//! everything that it does. If a driver did more than pass on inputs and perform effects, a replay
//! would diverge.
//!
//! * [`Reader`] reads a recording, entry by entry.
//! * [`Replay`] gives the entries to a node, and compares its effects.
//! * [`History`] replays the recordings of several nodes in a possible order, and checks the
//!   invariants of simulated runs.

mod history;
mod names;
mod reader;

pub use history::{Effects, Failure, Gap, History, Problem, RecordedInstance};
pub use names::RecordedNames;
pub use reader::{ReadError, Reader};

use crate::system::SystemUnderTest;
use core::fmt;
use rand_core::SeedableRng as _;
use roundelay_core::{
    protocol::{Context, EffectOf, Rng},
    recording::{Entry, Header},
};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// A node that repeats a recorded run.
#[derive(Debug)]
pub struct Replay<P: SystemUnderTest> {
    machine: P,
    rng: Rng,
    /// The trace hash of the recording after the last input.
    hash: u64,
    effects: Vec<EffectOf<P>>,
    inputs: u64,
    has_panicked: bool,
}

/// A difference between a replay and its recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Divergence {
    /// The recording has another input here.
    Input,
    /// The node has other effects.
    Effects,
    /// The node panics.
    Panic,
}

impl<P: SystemUnderTest> Replay<P> {
    /// Creates the node in its state before the first input.
    pub fn new(header: &Header) -> Self {
        Self {
            machine: P::for_replay(header),
            rng: Rng::from_seed(header.seed),
            hash: 0,
            effects: Vec::new(),
            inputs: 0,
            has_panicked: false,
        }
    }

    /// Gives the node its next input, and compares its effects with the recorded ones. Each input is
    /// compared by itself, so later ones may match again after [`Divergence::Effects`].
    pub fn step(&mut self, entry: &Entry) -> Result<(), Divergence> {
        self.effects.clear();
        if !entry.follows(self.hash) {
            return Err(Divergence::Input);
        }

        // The state that a panic leaves behind is not used again.
        if !self.has_panicked {
            let mut cx = Context::new(entry.time, &mut self.rng, &mut self.effects);
            let handle = || self.machine.handle(entry.input.clone(), &mut cx);
            self.has_panicked = catch_unwind(AssertUnwindSafe(handle)).is_err();
        }

        // A recording does not show the effects of the last input before a node was killed.
        let replayed = entry.hash_after(&self.effects);
        self.hash = entry.handled.unwrap_or(replayed);
        if self.has_panicked {
            return Err(Divergence::Panic);
        }
        self.inputs += 1;
        if replayed == self.hash { Ok(()) } else { Err(Divergence::Effects) }
    }

    /// Returns the effects of the last input. In a [`History`], those after a lost save are left out.
    pub fn effects(&self) -> &[EffectOf<P>] {
        &self.effects
    }

    /// Returns the node.
    pub fn machine(&self) -> &P {
        &self.machine
    }

    /// Returns the number of handled inputs.
    pub fn inputs(&self) -> u64 {
        self.inputs
    }

    /// Returns the trace hash so far.
    pub fn hash(&self) -> u64 {
        self.hash
    }
}

impl fmt::Display for Divergence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Input => {
                "the recording is damaged: this entry was changed, or one before it is missing"
            }
            Self::Effects => "the node reacts differently than in the recording",
            Self::Panic => "the node panics",
        })
    }
}
