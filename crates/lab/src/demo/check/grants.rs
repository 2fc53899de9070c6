//! Checks the guarantees of the lock.

use anyhow::{Result, bail, ensure};
use std::collections::BTreeMap;

/// Checks that grants never overlap, that fences increase, and that no increment of the counter is
/// lost.
#[derive(Default)]
pub(crate) struct Grants {
    /// The holder and its fence.
    held: Option<(String, u64)>,
    /// Whether the holder announced that it keeps the lock.
    kept: bool,
    /// A grant whose holder was disconnected. Only the holder knows when it ends.
    stale: Option<(String, u64)>,
    pub(crate) last_fence: u64,
    counter: u64,
    /// The number of killed holders that may or may not have incremented the counter.
    doubtful: u64,
    /// The number of grants that ended without incrementing the counter.
    uncounted: u64,
    pub(crate) count: u64,
    /// The number of grants of each node.
    pub(crate) by_node: BTreeMap<String, u64>,
}

impl Grants {
    /// Records that `node` acquired the lock.
    pub(crate) fn acquired(&mut self, node: &str, fence: u64) -> Result<()> {
        self.count += 1;
        *self.by_node.entry(node.to_owned()).or_default() += 1;
        let held = self.held.replace((node.to_owned(), fence));
        self.kept = false;
        let last = self.last_fence;
        self.last_fence = fence.max(last);
        if let Some((holder, held)) = held {
            bail!(
                "{node} got the lock (fencing token {fence}) while {holder} had it (fencing token {held})"
            );
        }
        ensure!(fence > last, "{node} got fencing token {fence} after {last} had been granted");
        Ok(())
    }

    /// Records that `node` released the lock after it had set the counter to `value`.
    pub(crate) fn released(&mut self, node: &str, fence: u64, value: u64) -> Result<()> {
        // A disconnected holder may still finish, unless it has a successor.
        let held = self.held.take().or_else(|| self.stale.take_if(|_| fence == self.last_fence));
        let before = std::mem::replace(&mut self.counter, value);
        let was_held = held == Some((node.to_owned(), fence));
        ensure!(was_held, "{node} released fencing token {fence}, which it did not hold");
        let most = before + 1 + std::mem::take(&mut self.doubtful);
        let is_possible = before < value && value <= most;
        ensure!(is_possible, "{node} counted to {value} (fencing token {fence}) after {before}");
        self.uncounted += most - value;
        Ok(())
    }

    /// Records that `node` holds the lock and will not release it by itself.
    pub(crate) fn keeps(&mut self, node: &str, fence: u64) -> Result<()> {
        self.kept = self.held.as_ref().is_some_and(|held| held.0 == node && held.1 == fence);
        ensure!(self.kept, "{node} keeps fencing token {fence}, which it does not hold");
        Ok(())
    }

    /// The node that keeps the lock.
    pub(crate) fn keeper(&self) -> Option<&str> {
        self.held.as_ref().filter(|_| self.kept).map(|(node, _)| &**node)
    }

    /// Records that `node` lost the lock before it incremented the counter.
    pub(crate) fn lost(&mut self, node: &str, fence: u64) -> Result<()> {
        let same = |held: &mut (String, u64)| held.0 == node && held.1 == fence;
        let grant = self.held.take_if(same).or_else(|| self.stale.take_if(same));
        ensure!(grant.is_some(), "{node} lost fencing token {fence}, which it did not hold");
        self.uncounted += 1;
        Ok(())
    }

    /// Records that the holder was disconnected from the others.
    pub(crate) fn cut_off(&mut self) {
        self.stale = self.held.take();
    }

    /// Whether a disconnected holder has not given up the lock yet.
    pub(crate) fn is_stale(&self) -> bool {
        self.stale.is_some()
    }

    /// Records that `node` was killed, which ends its grant.
    pub(crate) fn killed(&mut self, node: &str) {
        if self.held.take_if(|(holder, _)| holder == node).is_some() {
            self.doubtful += 1;
        }
    }

    /// Compares the final value of the counter with the grants.
    pub(crate) fn finish(&self, value: u64) -> Result<()> {
        if let Some((holder, fence)) = self.held.as_ref().or(self.stale.as_ref()) {
            bail!("{holder} never released the lock (fencing token {fence})");
        }
        let counted = self.count - self.uncounted;
        let is_possible = value <= counted && value + self.doubtful >= counted;
        ensure!(is_possible, "the counter is {value} after {counted} grants");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::rejects, *};

    #[test]
    fn correct_grants_pass() {
        let mut grants = Grants::default();
        for (node, fence, value) in [("n1", 1, 1), ("n2", 2, 2), ("n1", 9, 3)] {
            grants.acquired(node, fence).unwrap();
            grants.released(node, fence, value).unwrap();
        }
        grants.finish(3).unwrap();
    }

    #[test]
    fn overlap_is_found() {
        let mut grants = Grants::default();
        grants.acquired("n1", 1).unwrap();
        rejects(grants.acquired("n2", 2), "while n1 had it");
        rejects(grants.released("n1", 1, 1), "which it did not hold");
    }

    #[test]
    fn decreasing_fences_are_found() {
        for fence in [4, 5] {
            let mut grants = Grants::default();
            grants.acquired("n1", 5).unwrap();
            grants.released("n1", 5, 1).unwrap();
            rejects(grants.acquired("n2", fence), "after 5 had been granted");
        }
    }

    #[test]
    fn lost_increments_are_found() {
        let mut grants = Grants::default();
        for (fence, node) in [(1, "n1"), (2, "n2")] {
            grants.acquired(node, fence).unwrap();
            let check = grants.released(node, fence, 1);
            assert_eq!(check.is_err(), fence == 2, "{check:?}");
        }
        rejects(grants.finish(1), "the counter is 1 after 2 grants");
        grants.acquired("n1", 3).unwrap();
        rejects(grants.finish(3), "never released the lock");
    }

    #[test]
    fn release_without_grant_is_found() {
        let mut grants = Grants::default();
        rejects(grants.released("n1", 1, 1), "which it did not hold");
        grants.acquired("n1", 2).unwrap();
        rejects(grants.released("n2", 2, 2), "which it did not hold");
        grants.acquired("n1", 3).unwrap();
        rejects(grants.released("n1", 2, 3), "which it did not hold");
    }

    #[test]
    fn killed_holder_may_have_counted() {
        for counted in [0, 1] {
            let mut grants = Grants::default();
            grants.acquired("n1", 1).unwrap();
            grants.killed("n2");
            rejects(grants.finish(counted), "n1 never released the lock");
            grants.killed("n1");
            grants.finish(counted).unwrap();
            rejects(grants.finish(2), "the counter is 2 after 1 grants");
            grants.acquired("n2", 2).unwrap();
            grants.released("n2", 2, 1 + counted).unwrap();
            grants.finish(1 + counted).unwrap();
            grants.acquired("n2", 3).unwrap();
            rejects(grants.released("n2", 3, 3 + counted), "n2 counted to");
        }
    }

    #[test]
    fn only_holder_can_keep_the_lock() {
        let mut grants = Grants::default();
        rejects(grants.keeps("n1", 1), "which it does not hold");
        grants.acquired("n1", 1).unwrap();
        assert_eq!(grants.keeper(), None);
        grants.keeps("n1", 1).unwrap();
        assert_eq!(grants.keeper(), Some("n1"));
        grants.released("n1", 1, 1).unwrap();
        assert_eq!(grants.keeper(), None);
        grants.acquired("n2", 2).unwrap();
        assert_eq!(grants.keeper(), None);
    }

    #[test]
    fn isolated_holder_may_finish_before_the_next_grant() {
        for has_successor in [false, true] {
            let mut grants = Grants::default();
            grants.acquired("n1", 1).unwrap();
            grants.cut_off();
            if has_successor {
                grants.acquired("n2", 2).and(grants.lost("n2", 2)).unwrap();
            }
            assert_eq!(grants.released("n1", 1, 1).is_err(), has_successor);
        }
    }

    #[test]
    fn isolated_holder_must_not_count() {
        let mut grants = Grants::default();
        rejects(grants.lost("n1", 1), "which it did not hold");
        grants.acquired("n1", 1).unwrap();
        grants.cut_off();
        grants.acquired("n2", 2).unwrap();
        rejects(grants.finish(0), "n2 never released the lock");
        grants.released("n2", 2, 1).unwrap();
        assert!(grants.is_stale());
        rejects(grants.finish(1), "n1 never released the lock");
        grants.lost("n1", 1).and(grants.finish(1)).unwrap();
        rejects(grants.released("n1", 1, 2), "which it did not hold");
    }
}
