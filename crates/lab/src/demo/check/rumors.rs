//! Checks the guarantees of gossip.

use crate::node_name;
use anyhow::{Result, ensure};
use std::collections::{BTreeMap, BTreeSet};

/// Checks that each rumor reaches every node exactly once and unchanged.
pub(crate) struct Rumors {
    /// The nodes that were not killed. A rumor is complete when it has reached all of them.
    alive: BTreeSet<usize>,
    streams: BTreeMap<String, Stream>,
}

/// The rumors of one origin.
#[derive(Default)]
struct Stream {
    /// All rumors up to this sequence number are complete, and no longer stored.
    up_to: u64,
    later: BTreeMap<u64, Rumor>,
}

struct Rumor {
    text: String,
    receivers: BTreeSet<usize>,
}

impl Stream {
    /// Drops the complete rumors at the start of the stream.
    fn trim(&mut self, alive: &BTreeSet<usize>) {
        while self.later.get(&(self.up_to + 1)).is_some_and(|it| alive.is_subset(&it.receivers)) {
            self.up_to += 1;
            self.later.remove(&self.up_to);
        }
    }
}

impl Rumors {
    pub(crate) fn new(nodes: usize) -> Self {
        Self { alive: (0..nodes).collect(), streams: BTreeMap::new() }
    }

    /// Records a rumor that a node received.
    pub(crate) fn received(
        &mut self,
        node: usize,
        origin: &str,
        sequence: u64,
        hops: u32,
        text: &str,
    ) -> Result<()> {
        let name = node_name(node);
        let id = format!("published message {sequence} of {origin}");
        let stream = self.streams.entry(origin.to_owned()).or_default();
        ensure!(sequence > stream.up_to, "{name} received {id} twice");
        let new = || Rumor { text: text.to_owned(), receivers: BTreeSet::new() };
        let rumor = stream.later.entry(sequence).or_insert_with(new);
        ensure!(rumor.receivers.insert(node), "{name} received {id} twice");
        let original = rumor.text.clone();
        stream.trim(&self.alive);
        ensure!(text == original, "{name} received {text:?} as {id}, not {original:?}");
        ensure!((hops == 0) == (name == origin), "{name} received {id} after {hops} hops");
        Ok(())
    }

    /// Records that a node was killed.
    pub(crate) fn killed(&mut self, node: usize) {
        self.alive.remove(&node);
        for stream in self.streams.values_mut() {
            // A rumor that only killed nodes received is lost with them.
            stream.later.retain(|_, rumor| !rumor.receivers.is_disjoint(&self.alive));
            stream.trim(&self.alive);
        }
    }

    /// The number of complete rumors.
    pub(crate) fn count(&self) -> u64 {
        let later = self.streams.values().flat_map(|stream| stream.later.values());
        let complete = later.filter(|rumor| self.alive.is_subset(&rumor.receivers)).count();
        complete as u64 + self.streams.values().map(|stream| stream.up_to).sum::<u64>()
    }

    /// Lists incomplete and invented rumors. `published` has the number of rumors of each node, or
    /// `None` for a killed node, whose rumors count up to the last one that any node received.
    pub(crate) fn finish(&self, published: &[Option<u64>]) -> Vec<String> {
        let empty = Stream::default();
        let mut found = Vec::new();
        for (node, published) in published.iter().enumerate() {
            let origin = node_name(node);
            let Stream { up_to, later } = self.streams.get(&origin).unwrap_or(&empty);
            let last = later.keys().next_back().copied().unwrap_or(*up_to);
            let published = published.unwrap_or(last);
            for sequence in up_to + 1..=published {
                let receivers = later.get(&sequence).map(|it| it.receivers.clone());
                let missing = &self.alive - &receivers.unwrap_or_default();
                let names = missing.into_iter().map(node_name).collect::<Vec<_>>().join(", ");
                if !names.is_empty() {
                    found.push(format!(
                        "published message {sequence} of {origin} never reached {names}"
                    ));
                }
            }
            if last > published {
                found.push(format!(
                    "published message {last} of {origin} was received, but never sent"
                ));
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::{super::rejects, *};

    #[test]
    fn correct_rumors_pass() {
        let mut rumors = Rumors::new(2);
        for (node, sequence, hops) in [(0, 1, 0), (0, 2, 0), (1, 2, 1), (1, 1, 3)] {
            rumors.received(node, "n1", sequence, hops, "x").unwrap();
        }
        assert_eq!(rumors.finish(&[Some(2), Some(0)]), Vec::<String>::new());
        assert_eq!(rumors.count(), 2);
    }

    #[test]
    fn duplicate_rumors_are_found() {
        let mut rumors = Rumors::new(2);
        rumors.received(0, "n1", 1, 0, "x").unwrap();
        rejects(rumors.received(0, "n1", 1, 0, "x"), "n1 received published message 1 of n1 twice");
        rumors.received(1, "n1", 1, 1, "x").unwrap();
        rejects(rumors.received(1, "n1", 1, 2, "x"), "n2 received published message 1 of n1 twice");
        // The same while an earlier rumor is still incomplete.
        for node in [0, 1] {
            rumors.received(node, "n1", 3, u32::try_from(node).unwrap(), "x").unwrap();
        }
        rejects(rumors.received(1, "n1", 3, 1, "x"), "n2 received published message 3 of n1 twice");
    }

    #[test]
    fn modified_rumors_are_found() {
        let mut rumors = Rumors::new(2);
        rumors.received(0, "n1", 1, 0, "x").unwrap();
        rejects(rumors.received(1, "n1", 1, 1, "y"), "not \"x\"");
        rejects(rumors.received(0, "n1", 2, 1, "x"), "after 1 hops");
        rejects(rumors.received(1, "n1", 2, 0, "x"), "after 0 hops");
    }

    #[test]
    fn lost_and_invented_are_found() {
        let mut rumors = Rumors::new(2);
        rumors.received(0, "n1", 1, 0, "x").unwrap();
        assert_eq!(
            rumors.finish(&[Some(1), Some(0)]),
            ["published message 1 of n1 never reached n2"]
        );
        let all = [
            "published message 1 of n1 never reached n2",
            "published message 2 of n1 never reached n1, n2",
        ];
        assert_eq!(rumors.finish(&[Some(2), Some(0)]), all);
        let invented = ["published message 1 of n1 was received, but never sent"];
        assert_eq!(rumors.finish(&[Some(0), Some(0)]), invented);
        rumors.received(1, "n1", 1, 1, "x").unwrap();
        assert_eq!(rumors.finish(&[Some(0), Some(0)]), invented);
        assert_eq!(rumors.finish(&[Some(1), Some(0)]), Vec::<String>::new());
    }

    #[test]
    fn killed_node_may_miss_rumors() {
        let mut rumors = Rumors::new(3);
        for (node, sequence) in [(0, 1), (1, 1), (2, 2), (1, 2), (2, 3)] {
            let hops = u32::from(node != 2);
            rumors.received(node, "n3", sequence, hops, "x").unwrap();
        }
        rumors.killed(2);
        assert_eq!(rumors.count(), 1);
        let published = [Some(0), Some(0), None];
        assert_eq!(rumors.finish(&published), ["published message 2 of n3 never reached n1"]);
        rumors.received(0, "n3", 2, 2, "x").unwrap();
        assert_eq!(rumors.finish(&published), Vec::<String>::new());
    }
}
