//! A deterministic simulator for Roundelay's protocols, with the properties that they must keep.
//!
//! * [`sim`] runs nodes in virtual time, from one queue of events. `network` decides what happens
//!   to each message.
//! * [`fault`] lists the kinds of faults, and counts them.
//! * [`scenario`] draws a group, its faults and its workload from a seed. [`work`] simulates the
//!   applications, and `clients` the machines that use holds.
//! * [`invariant`] has the safety properties, which are checked after every step. [`goal`] has the
//!   liveness properties, which must hold once the faults are over. `limits` has the bounds of a
//!   node's memory, and `places` the size and the storage that a view should have.
//! * [`run`] runs a scenario, and returns a report or the first violation. [`excuse`] names all that a
//!   report does not vouch for.
//! * [`replay`] repeats the recorded runs of real nodes, and checks them in the same way.
//! * [`story`] plays scripts, and writes readable transcripts.
//! * [`attempt`] runs a scenario, and reports a panic as a failure.
//! * [`shrink`] reduces a failing scenario.
//! * [`trace`] prints each step of a run as one line.
//! * [`gossip`] spreads rumors among thousands of nodes, and compares our strategy with published
//!   ones.
//! * [`jobs`] calls one job for weeks, while operators change, pause and run it.
//! * [`fleet`] runs thousands of whole nodes, and measures how their group replaces a member.
//!
//! Nothing here uses a real clock, a thread or a socket: the same seed always gives the same run.

#![warn(missing_docs)]

mod attempt;
mod clients;
mod cron;
pub mod dice;
pub mod excuse;
pub mod fault;
pub mod fleet;
pub mod goal;
pub mod gossip;
pub mod invariant;
pub mod jobs;
mod limits;
mod network;
mod places;
mod queue;
pub mod replay;
pub mod run;
pub mod scenario;
pub mod shrink;
pub mod sim;
pub mod story;
mod system;
pub mod trace;
mod words;
pub mod work;

pub use attempt::attempt;
pub use dice::Dice;
pub use fault::Fault;
pub use scenario::{Scenario, Selection};
pub use sim::{CrashPoint, Step};
pub use system::SystemUnderTest;
pub use words::NodeNames;
