//! The health of the group: a summary, and findings with remedies. `doctor`, `top` and the dashboard present it.

pub(crate) mod causes;
mod certificate;
mod checks;
mod data;
mod disk;
pub(crate) mod doctor;
mod evidence;
mod finding;
mod fitness;
mod fleet;
mod inspector;
pub(crate) mod jobs;
mod late;
mod locks;
mod majority;
pub(crate) mod metric;
mod nodes;
mod others;
pub(crate) mod subscribers;
mod summary;

use crate::group::probe;

pub use causes::sort_by_urgency;
pub use doctor::{Doctor, diagnose};
pub use evidence::Facts;
pub(crate) use evidence::last_voters;
pub use fleet::MEMBERS_ADVISED_MAX;
pub(crate) use inspector::Depth;
pub use inspector::Inspector;
pub(crate) use locks::ignored_lease;
pub use locks::short_ttl;
pub(crate) use summary::summarize_peers;
pub use summary::{doubt, embargo, lease_wait};
