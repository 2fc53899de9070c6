//! The view change protocol, with which the members agree on the next view (rules V1 to V17, and W1 to W5).
//!
//! The end of view *k* is decided by one instance of Paxos (Lamport 2001) among the members of *k*.
//! A proposer sends `Prepare`. Each member that promises is *wedged*: its lock and total order are
//! frozen in *k*, and it reports their state. The proposer computes a [`crate::view::Value`] from
//! the reports, or proposes the value that an earlier ballot may have decided. A value that a
//! quorum has accepted is decided and installed. So there is a single chain of views under all
//! faults.
//!
//! *Safety:* no two members ever install different values for the same view. *Liveness:* the
//! protocol completes as long as a quorum of the members can communicate.
//!
//! Each layer uses only those below it:
//!
//! 1. `machine` routes the inputs, and `installing` and `former` change the role of the node.
//! 2. `triggers`, `acceptor`, `proposer`, `recovery` and `member` are the steps of a member, each
//!    above the next. `outside` and `witness` have the steps of a node that is not a member, `unfit` those about
//!    unfit members, and `completeness` those about members that may lack data.
//! 3. `next_view`, `paxos`, `connectivity`, `suspects`, `pace`, `joiners`, `validity` and `invariants` have no
//!    effects.

mod acceptor;
mod attachment;
mod completeness;
mod connectivity;
mod former;
mod installing;
mod invariants;
mod joiners;
mod machine;
mod member;
mod next_view;
mod outside;
mod pace;
mod paxos;
mod proposer;
mod recovery;
mod roles;
mod state;
mod suspects;
#[cfg(test)]
pub(crate) mod tests;
mod triggers;
mod types;
mod unfit;
mod validity;
mod witness;

pub(crate) use attachment::Attachment;
pub use completeness::Completeness;
pub use state::ViewChange;
pub use types::{
    Body, Claim, Command, Condition, Config, Event, Flags, ForceError, JoinRefusal, Message,
    Report, Status, Timer,
};
