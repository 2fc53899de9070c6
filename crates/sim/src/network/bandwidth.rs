//! Links with a bandwidth. As in the runtime, urgent messages overtake bulk data, and a link drops
//! repetitions of data that is still underway.

use super::{Packet, Rule, Verdict};
use crate::fault::Fault;
use core::{mem::replace, time::Duration};
use roundelay_core::{
    gossip::{self, Content},
    id::NodeId,
    link::{Lane, Subject, Underway},
    multicast::Body,
    stack::Message,
    time::Time,
};
use std::collections::{BTreeMap, VecDeque};

/// The size of a message without its payloads, in bytes.
const HEADER_BYTES: usize = 40;

/// The bandwidth of each machine, which all its outgoing links share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bandwidth {
    /// The bytes of bulk data that a machine sends per second.
    pub bytes_per_s: u32,
    /// A message that would have to wait longer is dropped, because the queue is full.
    pub wait_max: Duration,
}

/// One lane of a link. Its positions are the times at which messages leave, in nanoseconds.
#[derive(Default)]
struct Queue {
    underway: Underway,
    departures: VecDeque<Time>,
    /// The time of the last message.
    batch: Time,
}

impl Rule<Message> {
    pub(crate) fn bandwidth(
        Bandwidth { bytes_per_s, wait_max }: Bandwidth,
        trip: Duration,
    ) -> Self {
        let mut busy_until: BTreeMap<NodeId, Time> = BTreeMap::new();
        let mut queues: BTreeMap<(NodeId, NodeId, usize), Queue> = BTreeMap::new();

        Self::new(Some(Fault::Slowness), move |&Packet { from, to, sent, message }, _| {
            let lane = Lane::of(message);
            if lane == Lane::Urgent {
                return Verdict::Pass;
            }

            let queue = queues.entry((from, to, lane as usize)).or_default();
            let busy_until = busy_until.entry(from).or_default();
            if !queue.admits(message, trip, sent) {
                return Verdict::Drop;
            }

            let has_room = busy_until.since(sent) <= wait_max;
            if has_room {
                let takes = Duration::from_secs(size(message) as u64) / bytes_per_s;
                *busy_until = sent.max(*busy_until) + takes;
            }
            queue.departures.push_back(*busy_until);
            if has_room { Verdict::DeliverAfter(busy_until.since(sent)) } else { Verdict::Drop }
        })
    }
}

impl Queue {
    fn admits(&mut self, message: &Message, trip: Duration, now: Time) -> bool {
        // The messages of one instant are a batch, so it includes all fragments of a message.
        if replace(&mut self.batch, now) != now
            && let Some(last) = self.departures.back()
        {
            self.underway.on_queued(last.as_nanos());
            while let Some(departure) = self.departures.pop_front_if(|it| *it <= now) {
                self.underway.on_sent(departure.as_nanos(), trip, departure);
            }
        }
        Subject::of(message).is_none_or(|subject| self.underway.admits(subject, now))
    }
}

fn size(message: &Message) -> usize {
    let payloads = match message {
        Message::OrderBlock(block) => block.payloads().iter().map(bytes::Bytes::len).sum(),
        Message::Order(message) => match &message.body {
            Body::Data { payload, .. } | Body::Fetched { payload, .. } => payload.len(),
            Body::Lesson { deliveries, .. } => deliveries.iter().map(|it| it.payload.len()).sum(),
            Body::Loaded { bytes, .. } => bytes.len(),
            _ => 0,
        },
        Message::Gossip(
            gossip::Message::Rumor(rumor) | gossip::Message::Delegated { rumor, .. },
        ) => match &rumor.content {
            Content::User { payload, .. } | Content::Piece { payload, .. } => payload.len(),
            Content::Record { .. } => 0,
        },
        Message::Gossip(gossip::Message::Rumors { said, .. }) => {
            said.iter().map(|(.., payload)| payload.len()).sum()
        }
        _ => 0,
    };
    HEADER_BYTES + payloads
}
