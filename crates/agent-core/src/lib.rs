//! The decisions of the agent, as state machines without I/O. The agent performs their effects, and so does the
//! simulator.
//!
//! Unlike `roundelay-core`, this crate is not a part of the library's API.

#![no_std]
#![warn(missing_docs)]

extern crate alloc;

pub mod attempt;
pub mod id_survey;
pub mod readiness;
pub mod session;
pub mod timing;
