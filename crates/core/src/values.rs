//! Values: every node keeps the newest retained message of each topic, without a time limit.
//!
//! A change travels as a rumor whose stamp has a [`Version`]. Neighbours also compare their tables, so that a node gets
//! the values that it has missed. The members can also confirm a change first. `docs/internals/values.md` has the rules and their reasons.
//!
//! | part | job |
//! | --- | --- |
//! | `machine` | takes changes, and tells each neighbour the summary of the table until it confirms |
//! | `machine::exchange` | levels the tables of all members, |
//! | `machine::sequence` | puts the confirmed changes into one order |
//! | `fetch` | reads the changes of one neighbour, and answers such requests |
//! | `peer` | notes how far this node and one neighbour have read each other |
//! | `hand_over` | tracks which values of a leaving node another one keeps |
//! | `table` | keeps the newest value of each topic, and numbers the changes |

mod confirmed;
mod fetch;
mod hand_over;
mod machine;
mod peer;
mod table;
#[cfg(test)]
mod tests;
mod types;

pub use crate::gossip::Version;
pub use confirmed::{Base, Batch, Change, Outcome, Round, Step};
pub use machine::Values;
pub use table::Table;
pub use types::{
    BYTES_MAX, Command, Event, LIST_MAX, Message, REMOVALS_MAX, Refusal, Summary, TOPICS_MAX,
    Timer, VALUE_BYTES_MAX, Value,
};

type Cx<'a> = crate::protocol::Context<'a, Values>;
