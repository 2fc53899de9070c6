//! Reads and changes values.

mod change;
mod reading;

pub use change::{Change, Mode, Terms};
pub use reading::{Found, read};
