//! Stories: scripts with a few nodes, their commands and the faults, and the transcripts of their
//! runs. The same script always gives the same transcript.
//!
//! All invariants are checked after every step. A script can leave out a rule to show its purpose.
//! The story then ends with the violated property.

mod draw;
pub mod film;
mod known;
mod place;
mod play;
mod rule;
mod script;
mod transcript;
mod wire;

use crate::{run::Failure, sim::Step};
use core::fmt;
pub use draw::draw;
pub use known::{KNOWN, Known, comment_of, find, script_of};
pub use play::play;
use roundelay_core::{id::NodeId, stack::Stack, time::Time};
pub use rule::{Rule, Topic};
pub use script::Script;
pub use transcript::clock;

/// An observation of a story while it runs.
#[derive(Debug)]
pub enum Moment<'a> {
    /// A node processes an input.
    Step(&'a Step<'a, Stack>),
    /// An instance ends.
    End {
        /// The true time.
        time: Time,
        /// The node.
        node: NodeId,
    },
}

/// The result of a script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Played {
    /// One line for each command (`?`), message (`>`), event (`!`) and fault (`~`), with the
    /// virtual time.
    pub transcript: String,
    /// The messages in the transcript.
    pub arrows: Vec<Arrow>,
    /// The violated property. It ends the story.
    pub failure: Option<Failure>,
}

impl fmt::Display for Played {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.transcript.trim_end())?;
        let Some(failure) = &self.failure else { return Ok(()) };
        f.write_str(if self.transcript.is_empty() { "" } else { "\n" })?;
        write!(f, "a guarantee is violated: {}", failure.property())?;
        write!(f, "\n  what     {failure}\n  defined  {}", failure.source())
    }
}

/// A message from one node to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arrow {
    /// The line of the transcript that shows its sending, from 0.
    pub line: usize,
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The time of its arrival, unless it was lost.
    pub arrived: Option<Time>,
}
