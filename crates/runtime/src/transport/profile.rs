//! Lets an application keep its node apart from nodes that run something else.

use roundelay_core::Name;
use std::{
    fmt::Debug,
    panic::{RefUnwindSafe, UnwindSafe},
};

/// Describes an application. Two nodes exchange their profiles before they have a link, so both learn of a mismatch.
/// This only catches mistakes: a node without a profile accepts all others.
pub trait Profile: Debug + Send + Sync + UnwindSafe + RefUnwindSafe {
    /// The profile of this node, at most 6 KiB.
    fn text(&self) -> String;

    /// Whether there may be a link to a peer with this profile. Both sides must agree. It must not block.
    /// The text is empty if the peer has no profile.
    fn accepts(&self, peer: &Name, text: &str) -> bool;
}
