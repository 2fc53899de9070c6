//! Measures the load on the machines of a fleet.

use super::links::Links;
use crate::sim::Step;
use roundelay_core::{
    id::NodeId,
    protocol::{Effect, Input},
    recording::Recorder,
    stack::Stack,
    time::Time,
};
use std::collections::BTreeMap;

/// The load on a machine. It includes the messages that the machine sends, and those that it receives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Load {
    /// The open links at the end of the period.
    pub links: u64,
    /// The messages per second.
    pub messages_per_s: u64,
    /// Their bytes per second, as a recording stores them. Real links have another encoding, and headers.
    pub bytes_per_s: u64,
}

/// The messages of all machines in a period.
pub(super) struct Traffic {
    since: Time,
    /// The number of messages and of bytes.
    totals: BTreeMap<NodeId, (u64, u64)>,
    buffer: Vec<u8>,
}

impl Load {
    /// Returns the larger of each value.
    pub(super) fn max(self, other: Self) -> Self {
        Self {
            links: self.links.max(other.links),
            messages_per_s: self.messages_per_s.max(other.messages_per_s),
            bytes_per_s: self.bytes_per_s.max(other.bytes_per_s),
        }
    }
}

impl Traffic {
    pub(super) fn since(since: Time) -> Self {
        Self { since, totals: BTreeMap::new(), buffer: Vec::new() }
    }

    /// Counts the messages of a step at their sender and at their receivers.
    pub(super) fn count(&mut self, step: &Step<'_, Stack>) {
        for effect in step.effects {
            let Effect::Send { to, message } = effect else { continue };
            let input = Input::Message { from: step.node, message: message.clone() };

            self.buffer.clear();
            let written = Recorder::default().write_input(Time::ZERO, &input, &mut self.buffer);
            written.expect("a recording has room for any message");

            for node in to.peers().iter().flat_map(|peer| [step.node, *peer]) {
                let (messages, bytes) = self.totals.entry(node).or_default();
                *messages += 1;
                *bytes += self.buffer.len() as u64;
            }
        }
    }

    /// The number of sent messages.
    pub(super) fn messages(&self) -> u64 {
        self.totals.values().map(|(messages, _)| messages).sum::<u64>() / 2
    }

    pub(super) fn mean_load(&self, nodes: &[NodeId], links: &Links, now: Time) -> Load {
        let count = nodes.len().max(1) as u64;
        let millis = (now.since(self.since).as_millis() as u64).max(1) * count;
        let per_second = |total: u64| (total * 1000 + millis / 2) / millis;
        let totals = nodes.iter().filter_map(|node| self.totals.get(node));

        Load {
            links: nodes.iter().map(|node| links.count(*node) as u64).sum::<u64>() / count,
            messages_per_s: per_second(totals.clone().map(|(messages, _)| messages).sum()),
            bytes_per_s: per_second(totals.map(|(_, bytes)| bytes).sum()),
        }
    }
}
