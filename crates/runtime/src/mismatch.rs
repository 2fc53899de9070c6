//! Remembers the running nodes that speak another protocol.
//!
//! Such a node gets no link, so to the protocols it looks like the other side of a partition. Majorities and leases are
//! safe against that. But some steps take silence as proof that no other group is running, and they ask here first:
//! a recovery, forgetting a member, and the creation of a group.

use crate::{node::Node, sync::lock, wire::Version};
use roundelay_core::Name;
use std::{
    collections::BTreeMap,
    fmt,
    sync::{Mutex, MutexGuard},
    time::Duration,
};
use tokio::time::Instant;

/// How long a node counts as running after a refusal. One side dials again every few seconds.
const RUNNING_TIME: Duration = Duration::from_secs(8);
/// The maximum number of listed nodes.
const LISTED_MAX: usize = 64;

/// A running node with another [protocol number](crate::PROTOCOL). See [`Node::mismatches`].
///
/// Its text names the versions of both nodes, and the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mismatch {
    own_name: Name,
    name: Name,
    version: Version,
}

impl Mismatch {
    /// The steps that end a mismatch, as a sentence for operators.
    pub const REMEDY: &str = "To upgrade, give all agents a data directory, end the commands under a lock, stop all \
                              older agents together, and start them with the newer version; its changelog has all steps";

    pub(crate) fn new(own_name: Name, name: Name, version: Version) -> Self {
        Self { own_name, name, version }
    }

    /// Returns the name of the other node.
    pub fn name(&self) -> &Name {
        &self.name
    }

    /// Returns the version of the other node.
    pub fn version(&self) -> &str {
        &self.version.release
    }

    /// Returns the protocol number of the other node.
    pub fn protocol(&self) -> u32 {
        self.version.protocol
    }
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { own_name, name, version } = self;
        write!(f, "{own_name} runs {} and {name} runs {version}, ", Version::own())?;
        write!(f, "so they cannot form a group. {}", Self::REMEDY)
    }
}

#[derive(Default)]
pub(crate) struct Mismatches(Mutex<BTreeMap<Name, Entry>>);

struct Entry {
    mismatch: Mismatch,
    last_refusal: Instant,
    /// Whether that node has called this one, and is in a group.
    has_group: bool,
}

impl Mismatches {
    /// Notes a refusal in either direction. Returns whether the node is listed now.
    pub(crate) fn note(&self, mismatch: &Mismatch, has_group: bool) -> bool {
        let mut entries = self.recent();
        let earlier = entries.remove(&mismatch.name);
        let has_group = has_group || earlier.is_some_and(|it| it.has_group);

        // A crowd of observers must not hide a member.
        if entries.len() >= LISTED_MAX {
            let other = entries.iter().find(|(_, entry)| !entry.has_group);
            let Some((name, _)) = other.filter(|_| has_group) else { return false };

            let name = name.clone();
            entries.remove(&name);
        }

        let entry = Entry { mismatch: mismatch.clone(), last_refusal: Instant::now(), has_group };
        entries.insert(mismatch.name.clone(), entry);
        true
    }

    /// Notes that the node with this name speaks the protocol of this one now.
    pub(crate) fn clear(&self, name: &Name) {
        lock(&self.0).remove(name);
    }

    /// Returns a node that is in a group, and has called this one.
    pub(crate) fn caller_with_group(&self) -> Option<Mismatch> {
        let entries = self.recent();
        entries.values().find(|entry| entry.has_group).map(|entry| entry.mismatch.clone())
    }

    fn list(&self) -> Vec<Mismatch> {
        self.recent().values().map(|entry| entry.mismatch.clone()).collect()
    }

    fn recent(&self) -> MutexGuard<'_, BTreeMap<Name, Entry>> {
        let mut entries = lock(&self.0);
        entries.retain(|_, entry| entry.last_refusal.elapsed() < RUNNING_TIME);
        entries
    }
}

impl Node {
    /// Returns up to 64 nodes with another [protocol number](crate::PROTOCOL), sorted by name. Each of them has
    /// refused this node in the last few seconds, or was refused by it.
    pub fn mismatches(&self) -> Vec<Mismatch> {
        self.shared().mismatches.list()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::name;
    use tokio::time::sleep;

    fn mismatch(other: &str) -> Mismatch {
        Mismatch::new(name("own"), name(other), Version { protocol: 9, release: "9.0.0".into() })
    }

    #[tokio::test(start_paused = true)]
    async fn node_is_listed_while_it_calls() {
        let mismatches = Mismatches::default();
        mismatches.note(&mismatch("a"), true);
        mismatches.note(&mismatch("b"), false);

        sleep(RUNNING_TIME / 2).await;
        mismatches.note(&mismatch("a"), false);
        sleep(RUNNING_TIME / 2).await;
        assert_eq!(mismatches.list(), [mismatch("a")]);
        assert_eq!(mismatches.caller_with_group(), Some(mismatch("a")));

        mismatches.clear(&name("a"));
        assert_eq!(mismatches.list(), []);
    }

    #[test]
    fn full_list_has_room_for_a_member() {
        let mismatches = Mismatches::default();
        for number in 0..2 * LISTED_MAX {
            let is_listed = mismatches.note(&mismatch(&format!("observer{number}")), false);
            assert_eq!(is_listed, number < LISTED_MAX);
        }

        assert!(mismatches.note(&mismatch("member"), true));
        assert_eq!(mismatches.caller_with_group(), Some(mismatch("member")));
        assert_eq!(mismatches.list().len(), LISTED_MAX);
    }
}
