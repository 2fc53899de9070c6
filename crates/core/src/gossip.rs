//! Gossip: every connected node receives every rumor, and delivers it once.
//!
//! Nodes gossip with fixed neighbours, or join a network that chooses its own links. There are
//! several strategies to forward rumors, and one way to repair losses. `docs/internals/gossip.md`
//! has the rules and their reasons.
//!
//! Start reading at `state.rs`, which defines [`Gossip`], then `machine.rs`, which passes each
//! input to the parts concerned. Each part owns its state and sends its own messages. It gets
//! everything else as arguments, and calls only parts further down in this table:
//!
//! | part | job | state |
//! | --- | --- | --- |
//! | `publisher` | publishes own rumors | the large rumor that is being sent in chunks |
//! | `receipts` | asks a neighbour to confirm own rumors | the last request, the fastest neighbour |
//! | `anti_entropy` | decides when to compare, and with whom | whose turn it is |
//! | `comparison` | finds the differences from a neighbour | none |
//! | `forwarding` | passes new rumors on, by the strategy | hot rumors, announcements |
//! | `delivery` | hands rumors to the application | rumors that wait for their turn; receivers |
//! | `repair` | requests missing rumors, and answers requests | missing ranges, open requests |
//! | `membership` | runs a joined network | member table, wanted links, suspects |
//! | `shared` | holds the data of all parts | settings, the `store` of rumors, the `neighbors` |
//!
//! `effects` and `digest` send messages and set timers for them. `prefix`, `hash_tree` and
//! `sequences` contain plain algorithms. `block` lets one rumor carry several messages.

mod anti_entropy;
mod block;
mod comparison;
mod delivery;
mod digest;
mod effects;
mod forwarding;
mod hash_tree;
mod machine;
mod membership;
mod neighbors;
mod prefix;
mod publisher;
mod receipts;
mod repair;
mod sequences;
mod shared;
mod stamp;
mod state;
mod store;
#[cfg(test)]
pub(crate) mod tests;
mod topic;
mod types;
mod usage;

#[doc(hidden)]
pub use block::Block;
pub use membership::{Roster, SharedTables};
pub use stamp::{Stamp, Version};
pub use state::Gossip;
pub use topic::{TOPIC_BYTES_MAX, Topic};
pub use types::{
    Command, Compared, Config, Content, Event, FOLLOWED_MAX, Have, Heard, Inquiry, MEMBERS_MAX,
    Member, MemberState, Message, Neighbors, Origin, PIECE_BYTES_MIN, Range, Refusal, Rumor,
    Status, Strategy, Ticket, Timer,
};
use types::{RANGES_MAX, WANT_BYTES, WANT_RUMORS};
#[doc(hidden)]
pub use usage::{Usage, is_internal};

/// How many entries of a collection the checks of invariants read at most. They run after every
/// input, also in simulations of thousands of nodes.
const CHECKED_MAX: usize = 8;
