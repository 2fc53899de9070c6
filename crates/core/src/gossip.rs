//! Gossip: every connected node receives every rumor, and delivers it once.
//!
//! Nodes gossip with fixed neighbours, or join a network that chooses its own links. There are
//! several strategies to forward rumors, and one way to repair losses. `docs/protocols/gossip.md`
//! has the rules and their reasons.
//!
//! `machine` routes the inputs, sends messages and sets timers. The other parts only keep state:
//!
//! | part | what it knows |
//! | --- | --- |
//! | `store` | all streams, and the rumors that are retained for others |
//! | `neighbors` | the neighbours, and what each of them has |
//! | `missing` | the missing rumors, and the open requests for them |
//! | `members` | the member table of a joined network, and the links and delegates that follow from it |
//! | `pruning`, `mongering` | which links leave the tree; which rumors are still pushed |
//! | `fifo`, `delivery` | rumors that wait for earlier ones; which nodes have received a rumor |
//!
//! `prefix`, `hash_tree` and `sequences` contain the algorithms that they share.

mod delivery;
mod fifo;
mod hash_tree;
mod machine;
mod members;
mod missing;
mod mongering;
mod neighbors;
mod prefix;
mod pruning;
mod sequences;
mod store;
#[cfg(test)]
pub(crate) mod tests;
mod topic;
mod types;

pub use machine::Gossip;
pub use members::Roster;
pub use topic::{TOPIC_BYTES_MAX, Topic};
pub use types::{
    Command, Compared, Config, Content, Event, FOLLOWED_MAX, Have, Heard, Inquiry, MEMBERS_MAX,
    Member, MemberState, Message, Neighbors, Origin, PIECE_BYTES_MIN, Range, Refusal, Rumor,
    Status, Strategy, Ticket, Timer,
};
use types::{RANGES_MAX, WANT_BYTES, WANT_RUMORS};
