//! One group: there is a single first view, and all nodes belong to the same group.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{
    stack::Event,
    view::{Record, Recovery, View},
};
use std::collections::BTreeMap;

/// All instances that install view 1 install the same one, with the ring of the next pointers.
/// After a node has used it, no node becomes active in another group, except through recovery
/// without quorum.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct OneGroup {
    pointers: Pointers,
    first: Option<View>,
    /// The active group of each instance, by number.
    clusters: BTreeMap<Instance, u64>,
    /// The group whose view was installed first.
    cluster: Option<u64>,
    /// Groups from a recovery without quorum, each with the previous group.
    forced: BTreeMap<u64, u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
enum Pointers {
    /// The next pointers form this ring, or no ring.
    Known(Option<Vec<u16>>),
    #[default]
    Unknown,
}

impl OneGroup {
    /// Creates the invariant for nodes whose next pointers form this ring, as positions in the
    /// list, or no ring.
    pub(super) fn new(ring: Option<Vec<u16>>) -> Self {
        Self { pointers: Pointers::Known(ring), ..Self::default() }
    }
}

impl Invariant for OneGroup {
    const NAME: &str = "one_group";
    const SOURCE: &str = "docs/internals/token-ring.md, bootstrap: only one group results (V8, S3)";
    const PAPER: &str = "Birman and Joseph 1987: one sequence of views";
    const ALLOWS_GAPS: bool = true;

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        match seen {
            Seen::Saved(record) => self.on_save(who, record),
            Seen::Emitted(Event::View { view, .. }) => self.on_view(who, view),
            _ => Ok(()),
        }
    }
}

impl OneGroup {
    fn on_save(&mut self, who: Instance, record: &Record) -> Checked {
        // A recovery without quorum creates a new group from a single earlier one (V9).
        if let Some(Recovery { cluster, former, .. }) = record.installed.lineage {
            let is_new =
                cluster != former && *self.forced.entry(cluster).or_insert(former) == former;
            ensure!(is_new, "continues by force in group {cluster}, created from {former}");
        }
        let cluster = record.cluster;
        self.clusters.insert(who, cluster);
        if let Some(used) = self.cluster.filter(|_| !self.forced.contains_key(&cluster)) {
            ensure!(used == cluster, "is active in group {cluster}, but the group is {used}");
        }
        Ok(())
    }

    fn on_view(&mut self, who: Instance, view: &View) -> Checked {
        self.cluster = self.cluster.or(self.clusters.get(&who).copied());
        if view.number != 1 {
            return Ok(());
        }
        if let Pointers::Known(pointers) = &self.pointers {
            let ring = &view.ring;
            let matches = pointers.as_deref() == Some(&**ring);
            ensure!(matches, "installs ring {ring:?}, but the pointers make {pointers:?}");
        }
        let first = self.first.get_or_insert_with(|| view.clone());
        ensure!(first == view, "installs {view:?}, but others installed {first:?}");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    fn with_ring(ring: &[u16]) -> History<OneGroup> {
        History::of(OneGroup::new(Some(ring.to_vec())))
    }

    fn first(members: &[u64], ring: &[u16]) -> Line {
        installs_view(View { ring: ring.into(), ..view_of(1, members, &[]) }, false, 0)
    }

    #[test]
    fn all_install_the_same_first_view() {
        let one = with_ring(&[0, 2, 1]).allows(&[(1, first(&[1, 2, 3], &[0, 2, 1]))]);
        one.allows(&[(3, first(&[1, 2, 3], &[0, 2, 1]))]);
        one.rejects(&[(2, first(&[2, 1, 3], &[0, 2, 1]))], "others");
    }

    #[test]
    fn first_ring_follows_the_pointers() {
        with_ring(&[0, 2, 1]).rejects(&[(1, installs(3))], "pointers");
        History::of(OneGroup::new(None)).rejects(&[(1, installs(3))], "pointers");
    }

    #[test]
    fn only_force_creates_another_group() {
        let start = with_ring(&[0, 1]).allows(&[(1, active()), (1, installs(2)), (2, active())]);
        start.rejects(&[(2, saves(Record { cluster: 2, ..record() }))], "group 2");
        let forced = |cluster, former| {
            let mut record = Record { cluster, ..record() };
            record.installed.lineage = Some(Recovery { cluster, former, after: 1 });
            (2, saves(record))
        };
        start.allows(&[forced(2, 1), forced(3, 2)]);
        start.rejects(&[forced(1, 1)], "by force");
        start.rejects(&[forced(2, 1), forced(2, 3)], "by force");
    }
}
