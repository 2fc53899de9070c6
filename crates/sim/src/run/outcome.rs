//! The result of a run.

use crate::{
    excuse::Excuses,
    fault::Tally,
    goal::{Counts, Unmet},
    invariant::Violation,
};
use core::{fmt, time::Duration};
use roundelay_core::time::Time;

/// The result of a successful run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The trace hash.
    pub hash: u64,
    /// The number of processed inputs.
    pub steps: u64,
    /// The virtual time that the run took.
    pub time: Duration,
    /// The time from the last planned event until all goals were reached.
    pub healing: Duration,
    /// Counts of what happened.
    pub counts: Counts,
    /// Counts of the injected faults.
    pub faults: Tally,
    /// The reasons why the run has demanded less than usual.
    pub excuses: Excuses,
}

/// The failure of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// A safety property was violated.
    Violation {
        /// The violation.
        violation: Violation,
        /// The name of the node.
        name: String,
    },
    /// These goals were not reached after the faults.
    Unreached(Vec<Unmet>),
    /// An idle node went on sending.
    Restless {
        /// The true time.
        time: Time,
        /// The name of the node.
        name: String,
        /// The message.
        message: String,
    },
    /// The run exceeded the limit for steps.
    Busy,
    /// An assertion of the tested code failed.
    Panic {
        /// The file, line and column.
        place: String,
        /// The message of the panic.
        message: String,
    },
}

impl Failure {
    /// Returns the name of the first violated property.
    pub fn property(&self) -> &str {
        match self {
            Self::Violation { violation, .. } => violation.invariant,
            Self::Unreached(unmet) => unmet[0].goal.name,
            Self::Restless { .. } => "silence",
            Self::Busy => "an_end",
            Self::Panic { .. } => "no_panic",
        }
    }

    /// Returns the document that promises the violated property.
    pub fn source(&self) -> &str {
        match self {
            Self::Violation { violation, .. } => violation.source,
            Self::Unreached(unmet) => unmet[0].goal.source,
            Self::Restless { .. } => "docs/internals: an idle group falls silent",
            Self::Busy => "crates/core/src/protocol.rs, 6: bounded",
            Self::Panic { .. } => "crates/core/src/protocol.rs, 5: infallible",
        }
    }

    /// Whether another failure violates the same property, as far as this can be determined.
    pub fn resembles(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Panic { place, .. }, Self::Panic { place: other, .. }) => place == other,
            (Self::Unreached(unmet), Self::Unreached(others)) => {
                others.iter().any(|other| other.goal == unmet[0].goal)
            }
            _ => self.property() == other.property(),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Violation { violation: Violation { invariant, time, what, .. }, name } => {
                write!(f, "at {time:?} {name} violates {invariant}: {what}")
            }
            Self::Unreached(unmet) => {
                let unmet: Vec<&str> = unmet.iter().map(|unmet| unmet.what.as_str()).collect();
                write!(f, "long after the last fault, {}", unmet.join("; "))
            }
            Self::Restless { time, name, message } => {
                write!(f, "all work is done, but at {time:?} {name} still sends {message}")
            }
            Self::Busy => f.write_str("the run does not end after millions of steps"),
            Self::Panic { place, message } => write!(f, "panics at {place}: {message}"),
        }
    }
}
