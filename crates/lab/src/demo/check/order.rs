//! Checks the guarantees of the total order.

use crate::node_name;
use anyhow::{Result, ensure};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Checks that all nodes deliver the same messages at the same positions without gaps, and the
/// messages of one sender in the order in which they were sent.
#[derive(Default)]
pub(crate) struct Order {
    /// The last position that each node delivered, or `None` for a killed node.
    at: Vec<Option<u64>>,
    /// The messages after position `base`, which some node has yet to deliver.
    agreed: VecDeque<Delivered>,
    base: u64,
    /// For each sender, the last sequence number and the number of messages.
    last: BTreeMap<String, (u64, u64)>,
    /// Nodes that return as new members and start counting at 1 again.
    rejoining: BTreeSet<String>,
}

#[derive(Debug, PartialEq, Eq)]
struct Delivered {
    sender: String,
    sequence: u64,
    text: String,
}

impl Order {
    pub(crate) fn new(nodes: usize) -> Self {
        Self { at: vec![Some(0); nodes], ..Self::default() }
    }

    /// Records a delivery at a node.
    pub(crate) fn delivered(
        &mut self,
        node: usize,
        position: u64,
        sender: &str,
        sequence: u64,
        text: &str,
    ) -> Result<()> {
        let name = node_name(node);
        let before = self.at(node);
        ensure!(position == before + 1, "{name} delivered position {position} after {before}");
        self.at[node] = Some(position);
        let delivered = Delivered { sender: sender.into(), sequence, text: text.into() };
        // The positions of a node have no gaps, so it is never ahead of the agreed messages.
        if let Some(agreed) = self.agreed.get((position - self.base - 1) as usize) {
            ensure!(
                *agreed == delivered,
                "{name} delivered {delivered:?} at position {position}, where another delivered \
                 {agreed:?}"
            );
        } else {
            let (last, count) = self.last.get(sender).copied().unwrap_or_default();
            self.last.insert(sender.into(), (sequence, count + 1));
            self.agreed.push_back(delivered);
            let is_next = sequence == last + 1 || sequence == 1 && self.rejoining.remove(sender);
            ensure!(
                is_next,
                "message {sequence} of {sender} was delivered after its message {last}"
            );
        }
        self.trim();
        Ok(())
    }

    /// Drops the messages that all nodes have delivered.
    fn trim(&mut self) {
        while !self.agreed.is_empty() && self.at.iter().flatten().all(|at| *at > self.base) {
            self.agreed.pop_front();
            self.base += 1;
        }
    }

    /// The last position that a node delivered.
    pub(crate) fn at(&self, node: usize) -> u64 {
        self.at[node].unwrap_or(0)
    }

    /// Records that a node was disconnected from the majority.
    pub(crate) fn cut_off(&mut self, node: usize) {
        self.rejoining.insert(node_name(node));
    }

    /// Records that a node was killed. The others must still deliver what it has delivered.
    pub(crate) fn killed(&mut self, node: usize) {
        self.at[node] = None;
        self.trim();
    }

    /// The number of messages that all nodes delivered.
    pub(crate) fn count(&self) -> u64 {
        self.base
    }

    /// Compares the order with the number of messages that each node sent (`None` for a killed
    /// node), and lists what is missing.
    pub(crate) fn finish(&self, sent: &[Option<u64>]) -> Vec<String> {
        let mut missing = Vec::new();
        for (node, sent) in sent.iter().enumerate() {
            let (sender, Some(sent)) = (node_name(node), sent) else { continue };
            let (_, count) = self.last.get(&sender).copied().unwrap_or_default();
            if count != *sent {
                missing.push(format!("{sender} sent {sent} messages, but {count} were delivered"));
            }
        }
        let end = self.base + self.agreed.len() as u64;
        for (node, at) in self.at.iter().enumerate() {
            if let Some(at) = at.filter(|at| *at != end) {
                missing.push(format!("{} stopped at position {at} of {end}", node_name(node)));
            }
        }
        missing
    }
}

#[cfg(test)]
mod tests {
    use super::{super::rejects, *};

    #[test]
    fn survivors_deliver_what_killed_node_did() {
        let mut order = Order::new(2);
        order.delivered(0, 1, "n1", 1, "a").unwrap();
        order.killed(0);
        assert_eq!(order.finish(&[None, Some(0)]), ["n2 stopped at position 0 of 1"]);
        order.delivered(1, 1, "n1", 1, "a").unwrap();
        assert_eq!((order.finish(&[None, Some(0)]), order.count()), (Vec::new(), 1));
        order.delivered(1, 2, "n2", 1, "b").unwrap();
        assert_eq!(order.count(), 2);
    }

    #[test]
    fn correct_order_passes() {
        let mut order = Order::new(2);
        for node in [0, 1] {
            order.delivered(node, 1, "n2", 1, "a").unwrap();
            order.delivered(node, 2, "n1", 1, "b").unwrap();
            order.delivered(node, 3, "n2", 2, "c").unwrap();
        }
        assert_eq!(order.finish(&[Some(1), Some(2)]), Vec::<String>::new());
        assert_eq!((order.count(), order.agreed.len()), (3, 0));
    }

    #[test]
    fn different_orders_are_found() {
        let mut order = Order::new(2);
        order.delivered(0, 1, "n1", 1, "a").unwrap();
        order.delivered(0, 2, "n2", 1, "b").unwrap();
        rejects(order.delivered(1, 1, "n2", 1, "b"), "where another delivered");
        let mut order = Order::new(2);
        order.delivered(0, 1, "n1", 1, "a").unwrap();
        rejects(order.delivered(1, 1, "n1", 1, "b"), "where another delivered");
    }

    #[test]
    fn gaps_and_repetitions_are_found() {
        let mut order = Order::new(2);
        rejects(order.delivered(0, 2, "n1", 1, "a"), "position 2 after 0");
        order.delivered(0, 1, "n1", 1, "a").unwrap();
        rejects(order.delivered(0, 1, "n1", 1, "a"), "position 1 after 1");
        rejects(order.delivered(0, 3, "n1", 2, "a"), "position 3 after 1");
    }

    #[test]
    fn sender_order_is_checked() {
        let mut order = Order::new(2);
        for (position, sequence, last) in [(1, 2, 0), (2, 1, 2)] {
            let what = format!("message {sequence} of n1 was delivered after its message {last}");
            rejects(order.delivered(0, position, "n1", sequence, "a"), &what);
        }
    }

    #[test]
    fn only_isolated_node_restarts_count() {
        for cut_off in [false, true] {
            let mut order = Order::new(2);
            order.delivered(0, 1, "n2", 1, "a").unwrap();
            if cut_off {
                order.cut_off(1);
            }
            assert_eq!(order.delivered(0, 2, "n2", 1, "b").is_ok(), cut_off);
            let what = "message 1 of n2 was delivered after its message 1";
            rejects(order.delivered(0, 3, "n2", 1, "c"), what);
        }
    }

    #[test]
    fn missing_messages_are_found() {
        let mut order = Order::new(2);
        order.delivered(0, 1, "n1", 1, "a").unwrap();
        assert_eq!(order.finish(&[Some(1), Some(0)]), ["n2 stopped at position 0 of 1"]);
        order.delivered(1, 1, "n1", 1, "a").unwrap();
        assert_eq!(order.finish(&[Some(2), Some(0)]), ["n1 sent 2 messages, but 1 were delivered"]);
    }
}
