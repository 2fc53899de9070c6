//! The failure of a node whose branch of a split group has given way to another branch (V12).
//!
//! The application has to restart, too: it has seen messages and locks that no longer count.

use crate::{error::Failure, storage::StorageError};
use roundelay_core::Name;
use std::{fmt, io, path::PathBuf};

/// The cause of the [`Failure`].
#[derive(Debug, thiserror::Error)]
struct GaveWay {
    /// The name of a member of the other branch.
    to: String,
    address: Option<String>,
    /// The directory with the former data of this node.
    aside: Option<PathBuf>,
}

/// Returns the failure of the node `me`, which has given way to the branch of the member `to` at this address.
pub(super) fn failure(
    me: &Name,
    to: String,
    address: Option<String>,
    aside: Option<PathBuf>,
) -> Failure {
    // A new variant of `Failure` or `StorageError` would break programs that match all of them.
    let source = io::Error::other(GaveWay { to, address, aside });
    let path = me.as_str().into();
    StorageError::Io { action: "keep the state of", path, source }.into()
}

/// Returns the warning that this member is in another branch, and that neither branch gives way.
pub(super) fn split_warning(member: &str) -> String {
    format!(
        "the group has split: {member} is in another part, and neither part can give way safely; start all missing \
         members. Only if the split remains, choose the part to keep, and restart the members of the other one \
         with empty data directories"
    )
}

impl Failure {
    /// Returns the addresses to rejoin through, if the node has stopped because its group had split
    /// and its part gave way to the other one. The list is empty if the node knows no address.
    ///
    /// Discard the state that the application has built from ordered messages, and start a new node. With the same
    /// data directory, it joins the other part. Without one, it must not create a group.
    pub fn rejoin_addresses(&self) -> Option<&[String]> {
        let Self::Storage(StorageError::Io { source, .. }) = self else { return None };
        let gave_way = source.get_ref()?.downcast_ref::<GaveWay>()?;
        Some(gave_way.address.as_slice())
    }
}

impl fmt::Display for GaveWay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the group had split, by `force` or an old copy of a data directory, and this node gave way to the part \
             of {}. Its locks have ended, and messages that only its own part delivered no longer count. ",
            self.to
        )?;

        if let Some(aside) = &self.aside {
            write!(f, "Its former data is in {}. ", aside.display())?;
        }

        f.write_str("After a restart, it joins as a new member")
    }
}
