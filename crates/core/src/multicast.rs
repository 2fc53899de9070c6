//! Totally ordered messages: uniform total order multicast by Lamport clocks.
//!
//! Within a view, messages are ordered by Lamport time and sender. A message is delivered when no
//! smaller one can follow and a majority has received it. A view ends with an agreed cut, and the
//! next one begins there. `docs/internals/multicast.md` specifies the rules (T1, T2, …), their
//! guarantees and assumptions.
//!
//! Start reading at `state.rs`, then `machine.rs`, which routes each input to its handler:
//!
//! | handlers | parts that they use |
//! | --- | --- |
//! | `member.rs`: messages within a view | `queue`, `stream`, `window` |
//! | `clocks.rs`: clocks and acknowledgements | `receipts`, `acks` |
//! | `lead.rs`: the clock of a late member | |
//! | `losses.rs`: requests and repetitions | `resend`, `timeout`, `transfers` |
//! | `pace.rs`: slow members | `slow` |
//! | `views.rs`: from view to view | `gather`, `cut` |
//! | `joining.rs`: catch-up | `catch_up`, `snapshot`, `history` |
//! | `order.rs`, `restart.rs`: across views | `journal`, `replay` |
//!
//! `invariants.rs` states what holds after every input.

mod acks;
mod block;
mod catch_up;
mod clocks;
mod cut;
mod gather;
mod history;
mod invariants;
mod joining;
mod journal;
mod lead;
mod losses;
mod machine;
mod member;
mod order;
mod pace;
mod queue;
mod receipts;
mod replay;
mod resend;
mod restart;
mod slow;
mod snapshot;
mod state;
mod status;
mod stream;
#[cfg(test)]
pub(crate) mod tests;
mod timeout;
mod transfers;
mod types;
mod views;
mod window;

pub use block::Block;
pub use state::Multicast;
pub(crate) use types::ahead_max;
pub use types::{
    Body, Command, Config, Cut, DELIVERY_OVERHEAD, Delivery, Event, HeadWait, Holder, Line,
    LogEntry, Message, Pace, PendingSend, Refusal, Report, SNAPSHOT_BYTES_MAX, Status, Ticket,
    Timer, Waiting,
};
pub use window::Room;
