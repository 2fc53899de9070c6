//! The client's half of the lock protocol.

mod call;
mod deadline;
mod greeting;
mod holder;
mod request;

pub use call::LockCall;
pub use deadline::Deadline;
pub use holder::Holder;
pub use request::{Options, Request, Waiter};
