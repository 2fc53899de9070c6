//! The public types for changes that the members confirm (K14 to K17).

use super::{Refusal, Value, Version};
use alloc::{sync::Arc, vec::Vec};

/// A request to change a value.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Change {
    /// The new value, with the lowest version that it may get. The writer of that version identifies the change, and has
    /// to be the same in all its attempts.
    pub value: Arc<Value>,
    /// What the change may replace.
    pub base: Base,
}

/// The condition of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Base {
    /// The change has no condition.
    Any,
    /// The topic has neither a value nor a removal.
    Blank,
    /// The value or removal of the topic has this version.
    Version(Version),
    /// The topic has this version, or the sequencer remembers all changes since then (K17).
    Since(Version),
}

/// How a change has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Outcome {
    /// The change has taken effect.
    Done {
        /// Its version.
        version: Version,
        /// Whether it has replaced a value.
        had_value: bool,
    },
    /// An earlier attempt has taken effect, with this version.
    Repeated(Version),
    /// The topic has another base, so the change has not taken effect.
    Moved {
        /// The version of its value or removal.
        version: Option<Version>,
        /// Whether it has a value.
        has_value: bool,
    },
    /// The change exceeds a limit.
    Refused(Refusal),
    /// The change may have taken effect, or may still do so.
    Unknown,
}

/// The changes of one round. Each member keeps the last batch that it has accepted, also on its disk.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Batch {
    /// The [origin](crate::branch::Branch::origin) of the group.
    pub group: u64,
    /// The place of the batch among those of its group.
    pub round: Round,
    /// The new values, in their order.
    pub values: Vec<Arc<Value>>,
}

/// Names a round. Later ones are greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Round {
    /// The number of the view.
    pub view: u64,
    /// The rounds of a view count from 1.
    pub number: u64,
}

/// What the sequencer of a view and its members send to each other.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Step {
    /// A member asks for a round. It has one submission at a time.
    Submit {
        /// The submissions of a member count from 1 in each view.
        number: u64,
        /// A member that only reads has no changes.
        changes: Vec<Change>,
    },
    /// Answers [`Step::Submit`] and [`Step::Collect`] if the sender keeps no values.
    Decline,
    /// The sequencer asks for the last batch of a member.
    Collect,
    /// Answers [`Step::Collect`].
    Collected(Option<Batch>),
    /// The sequencer begins a round, which also commits the one before.
    Propose {
        /// The number of the round.
        round: u64,
        /// The values of its batch. A round without a batch needs no disk.
        values: Option<Vec<Arc<Value>>>,
        /// The outcomes of the receiver's submission, if the round includes that.
        outcomes: Option<Vec<Outcome>>,
    },
    /// Answers [`Step::Propose`], and again once the batch is on disk.
    Accept {
        /// The number of the round.
        round: u64,
        /// Whether the sender has saved the batch, or has nothing to save.
        is_saved: bool,
    },
    /// The round with this number has taken effect.
    Commit(u64),
}

impl Change {
    pub(super) fn id(&self) -> u64 {
        self.value.version.writer()
    }
}

impl Base {
    /// Returns the condition that holds until a topic with this version changes.
    pub fn of(version: Option<Version>) -> Self {
        version.map_or(Self::Blank, Self::Version)
    }
}

impl Step {
    /// Returns about how many bytes its values take.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Submit { changes, .. } => changes.iter().map(|it| it.value.size()).sum(),
            Self::Collected(Some(Batch { values, .. }))
            | Self::Propose { values: Some(values), .. } => values.iter().map(|it| it.size()).sum(),
            _ => 0,
        }
    }
}
