//! The version that a node states in its introduction, or when it refuses that of a caller.

use super::{
    fields::{Checked, check, to_name},
    v1,
};
use roundelay_core::Name;
use std::fmt;

/// The number of the protocol that nodes, agents and clients speak. Only nodes with the same number form a group.
pub const PROTOCOL: u32 = 4;

/// The maximum length of a release, in bytes.
const RELEASE_BYTES_MAX: usize = 32;

/// The version of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    pub(crate) protocol: u32,
    /// The version of the program, such as `0.2.0`. It is only for operators.
    pub(crate) release: String,
}

impl Version {
    pub(crate) fn own() -> Self {
        Self { protocol: PROTOCOL, release: env!("CARGO_PKG_VERSION").into() }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "version {} (protocol {})", self.release, self.protocol)
    }
}

pub(super) fn to_version(protocol: u32, release: &str) -> Checked<Version> {
    check(release.len() <= RELEASE_BYTES_MAX, "release")?;
    check(release.bytes().all(|byte| byte.is_ascii_graphic()), "release")?;

    let release = if release.is_empty() { "unknown" } else { release };
    Ok(Version { protocol, release: release.into() })
}

/// Encodes the refusal of a caller with another protocol number, by the node `name`.
pub(crate) fn encode_mismatch(name: &Name, reason: String) -> v1::Refused {
    let Version { protocol, release } = Version::own();
    v1::Refused { reason, name: name.to_string(), protocol, release }
}

/// Returns the name and the version of the node that has sent this refusal, if its protocol number is the reason.
pub(crate) fn decode_mismatch(refused: &v1::Refused) -> Option<(Name, Version)> {
    if refused.protocol == 0 {
        return None;
    }

    Some((to_name(&refused.name).ok()?, to_version(refused.protocol, &refused.release).ok()?))
}
