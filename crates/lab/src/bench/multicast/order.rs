//! Checks the deliveries of one member as they arrive.

use crate::bench::mix;
use bytes::Bytes;
use roundelay::{Delivery, NodeId};

/// The period of the payload pattern. It is prime, so it does not align with any boundary.
const PERIOD: usize = 251;

/// The deliveries of one member.
pub(super) struct Order {
    /// The number of deliveries.
    pub(super) got: u64,
    /// The number of deliveries that were modified or out of sequence.
    pub(super) bad: u64,
    /// A running hash of senders and numbers. Equal sequences have equal hashes.
    pub(super) hash: u64,
    /// The senders, each with the number of its last message.
    senders: Vec<(NodeId, u64)>,
    position: u64,
    /// Each sender's payload is a slice of this pattern, from a different offset.
    pattern: Bytes,
    size: usize,
}

impl Order {
    /// Begins after the first message of each member, which served as a barrier.
    pub(super) fn new(names: &[String], size: usize) -> Self {
        let senders = names.iter().map(|name| (NodeId::from_name(name), 1)).collect();
        let pattern = (0..size + PERIOD).map(|at| (at % PERIOD) as u8).collect();
        Self { got: 0, bad: 0, hash: 0, senders, position: names.len() as u64, pattern, size }
    }

    /// The payload of every message of this sender.
    pub(super) fn payload(&self, sender: usize) -> Bytes {
        self.pattern.slice(sender % PERIOD..sender % PERIOD + self.size)
    }

    pub(super) fn add(&mut self, delivery: &Delivery) {
        let Delivery { sender, sequence, position, payload, .. } = delivery;
        self.got += 1;
        let index = self.senders.iter().position(|(id, _)| id == sender);
        let good = index.is_some_and(|index| {
            let last = &mut self.senders[index].1;
            let next = *sequence == *last + 1 && *position == self.position + 1;
            *last = *sequence;
            next && payload[..] == self.pattern[index % PERIOD..][..self.size]
        });
        self.bad += u64::from(!good);
        self.position = *position;
        self.hash = mix(self.hash, sender.raw() ^ sequence.rotate_left(32));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks deliveries, given as position, sender, number, and sender of the payload.
    fn check(deliveries: &[(u64, usize, u64, usize)]) -> (u64, u64) {
        let names = ["n1".to_owned(), "n2".to_owned()];
        let mut order = Order::new(&names, 300);
        for &(position, sender, sequence, content) in deliveries {
            let sender = NodeId::from_name(&names[sender]);
            let payload = order.payload(content);
            order.add(&Delivery { position, time: 0, sender, incarnation: 1, sequence, payload });
        }
        (order.bad, order.hash)
    }

    #[test]
    fn hash_identifies_the_order() {
        let (bad, one) = check(&[(3, 0, 2, 0), (4, 1, 2, 1), (5, 0, 3, 0)]);
        let (also_bad, other) = check(&[(3, 1, 2, 1), (4, 0, 2, 0), (5, 0, 3, 0)]);
        assert_eq!((bad, also_bad), (0, 0));
        assert_ne!(one, other);
    }

    #[test]
    fn violations_are_counted() {
        let bad = |deliveries: &[_]| check(deliveries).0;
        assert_eq!(bad(&[(3, 0, 3, 0)]), 1, "missing message");
        assert_eq!(bad(&[(3, 0, 2, 0), (4, 0, 2, 0)]), 1, "duplicate");
        assert_eq!(bad(&[(4, 0, 2, 0)]), 1, "skipped position");
        assert_eq!(bad(&[(3, 0, 2, 1)]), 1, "payload of another sender");
        assert_eq!(bad(&[(3, 0, 3, 0), (4, 0, 2, 0)]), 2, "swapped messages");
    }
}
