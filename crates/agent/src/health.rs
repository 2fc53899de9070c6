//! The health of the group: a summary, and findings with remedies. `doctor`, `top` and the dashboard present it.
//!
//! The checks depend only on the answers of an agent, so a command can run them for an earlier version.

mod certificate;
mod checks;
mod data;
pub(crate) mod doctor;
mod finding;
mod fleet;
pub(crate) mod jobs;
mod locks;
mod majority;
mod probe;
mod summary;

pub use checks::{Facts, check_all};
pub use doctor::{Doctor, diagnose};
pub use fleet::MEMBERS_ADVISED_MAX;
pub(crate) use locks::ignored_lease;
pub(crate) use summary::way_in;
pub use summary::{doubt, embargo, obstacle};
