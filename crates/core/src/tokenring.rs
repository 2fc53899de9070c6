//! The lock: mutual exclusion by a token on a logical ring.
//!
//! Each lock has one token per view, and the member that has the token may grant the lock.
//!
//! * In [`Mode::Rest`], the token stays where it was last used. It goes directly to the next member in ring order
//!   that wants it. Each member on the way of a request records it. (The token of Suzuki and Kasami 1985 carries the
//!   same two vectors, but requests are broadcast there.)
//! * In [`Mode::Circulate`], the token of the default lock circles the ring all the time (Le Lann 1977).
//!
//! *Guarantees,* whatever messages are lost, duplicated, delayed or reordered:
//!
//! * Each lock has at most one token per view.
//! * Fencing tokens grow with every grant.
//! * Once its request has arrived, a member waits for at most one turn of each other member.
//! * A token that is lost with its member is replaced in the next view. It is granted only when no guard from the lost
//!   token can be valid, if clocks run at nearly the same rate (§4).
//!
//! A lock can also be shared by readers, or have a number of permits. Its token then lists the
//! permits in use, and moves on while clients hold them.

mod acks;
mod clients;
mod fences;
mod granting;
mod guards;
mod homes;
mod idle;
mod install;
mod invariants;
mod lease;
mod links;
mod lock;
mod machine;
mod passing;
mod permits;
mod placement;
mod repeat;
mod requests;
mod reservations;
mod stamps;
mod state;
#[cfg(test)]
pub(crate) mod tests;
mod types;

pub use crate::view::lock_name::{BadLockName, LOCK_NAME_BYTES_MAX};
#[cfg(test)]
pub(crate) use fences::first_fence;
pub use fences::{first_view_above, grant_number};
pub use homes::{home, is_home};
pub use state::TokenRing;
pub use types::{
    Access, Body, Command, Config, Event, Holder, Kind, Known, LockName, LockStatus, Loss, Message,
    Mode, PERMITS_MAX, Permits, Placed, Placement, Received, Refusal, Report, Sent, Status, Taken,
    Ticket, Timer, Token, Wait,
};
