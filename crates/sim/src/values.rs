//! Imitates how agents use [values](roundelay_core::values): when they are ready, and under a lock.

pub mod agents;
pub mod holders;
mod machines;
