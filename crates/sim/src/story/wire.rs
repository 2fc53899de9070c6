//! The network of a story. A script lists all faults in advance, so the fate of a message is known when it is sent.

use super::{
    place::Place,
    script::{Action, MessageName, NetworkFault, Script},
};
use crate::{
    Fault,
    network::{Jam, Network, Packet, Path, Rule, Slowness, Verdict},
    words::{Wording, kind},
};
use core::{cell::RefCell, mem, time::Duration};
use roundelay_core::{id::NodeId, stack::Message, time::Time};
use std::{collections::BTreeMap, rc::Rc};

/// One copy of a message, with its fate.
pub(super) struct Parcel {
    pub(super) name: MessageName,
    pub(super) message: Message,
    /// The time of its arrival, if it is not lost.
    pub(super) due: Time,
    pub(super) fate: Fate,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Arrives,
    /// Its link is cut during this period, which overlaps its flight.
    Blocked {
        since: Time,
        until: Time,
    },
    /// A line of the script drops it.
    Dropped,
}

/// Decides which messages are lost, and keeps a record of all.
pub(super) struct Wire {
    script: Script,
    parcels: Vec<Parcel>,
    /// The millisecond of the last message.
    millisecond: Time,
    /// The number of messages in that millisecond, by sender, receiver and kind.
    counts: BTreeMap<(NodeId, NodeId, String), usize>,
    dropped: Vec<MessageName>,
}

impl Wire {
    /// Gives a network the latency and the faults of a script.
    pub(super) fn attach(script: &Script, network: &mut Network<Message>) -> Rc<RefCell<Self>> {
        network.latency = (script.latency, script.latency);
        for line in &script.timeline {
            if let Action::Fault(fault, span) = &line.action {
                add_delays(network, fault, line.onset(), line.at + *span);
            }
        }

        let wire = Rc::new(RefCell::new(Self {
            script: script.clone(),
            parcels: Vec::new(),
            millisecond: Time::ZERO,
            counts: BTreeMap::new(),
            dropped: Vec::new(),
        }));
        let shared = wire.clone();
        network.filter =
            Some(Box::new(move |packet, delay| shared.borrow_mut().carry(packet, delay)));
        wire
    }

    /// Returns the parcels since the last call, in the order of their sending.
    pub(super) fn take_parcels(&mut self) -> Vec<Parcel> {
        mem::take(&mut self.parcels)
    }

    pub(super) fn has_dropped(&self, name: &MessageName) -> bool {
        self.dropped.contains(name)
    }

    /// Records one copy of a message, and returns whether it arrives.
    fn carry(&mut self, packet: &Packet<'_, Message>, delay: Duration) -> bool {
        let name = self.next_name(packet);
        let due = packet.sent + delay.max(Duration::from_nanos(1));
        let fate = self.fate(&name, packet.sent, due);

        if fate == Fate::Dropped {
            self.dropped.push(name.clone());
        }
        self.parcels.push(Parcel { name, message: packet.message.clone(), due, fate });
        fate == Fate::Arrives
    }

    fn next_name(&mut self, packet: &Packet<'_, Message>) -> MessageName {
        let sent = Place::start_of(packet.sent).millisecond;
        if mem::replace(&mut self.millisecond, sent) != sent {
            self.counts.clear();
        }

        let text = Wording { names: &self.script.nodes, view: None }.message(packet.message);
        let kind = kind(&text).to_owned();
        let count = self.counts.entry((packet.from, packet.to, kind.clone())).or_default();
        *count += 1;

        MessageName { kind, from: packet.from, to: packet.to, sent, number: *count }
    }

    /// The earliest line that stops a message decides its fate.
    fn fate(&self, name: &MessageName, sent: Time, due: Time) -> Fate {
        let first = self.script.timeline.iter().find_map(|line| match &line.action {
            Action::Drop(dropped)
                if dropped == name && line.at <= self.last_chance(name.to, due) =>
            {
                Some(Fate::Dropped)
            }
            Action::Fault(fault, span) if fault.blocks(name.from, name.to) => {
                let since = line.onset().max(sent);
                let until = line.at + *span;
                (since < due.min(until)).then_some(Fate::Blocked { since, until })
            }
            _ => None,
        });
        first.unwrap_or(Fate::Arrives)
    }

    /// Returns the latest time for dropping a message. A message for a paused node waits until the node wakes up.
    fn last_chance(&self, to: NodeId, due: Time) -> Time {
        let wakes = self.script.timeline.iter().filter_map(|line| match line.action {
            Action::Pause(node, span) if node == to && line.at <= due => Some(line.at + span),
            _ => None,
        });

        // The page rounds the time of a click up to a whole millisecond.
        wakes.fold(due, Time::max) + Duration::from_millis(1)
    }
}

/// Adds the rules of a fault that delays or copies messages.
fn add_delays(network: &mut Network<Message>, fault: &NetworkFault, since: Time, until: Time) {
    let path = |from, to| Path { from: Some(from), to: Some(to) };
    let rule = match *fault {
        NetworkFault::Cut(..) | NetworkFault::Split(_) => return,
        NetworkFault::Jam(from, to) => {
            Rule::jam(Jam { path: path(from, to), shuffled: false, since, until })
        }
        NetworkFault::Slow(from, to, by) => {
            Rule::slowness(Slowness { path: path(from, to), min: by, max: by, since, until })
        }
        NetworkFault::Double(from, to, lag) => {
            let double = Rule::on_path(Fault::Duplication, path(from, to), |_| Verdict::Duplicate);
            network.add([double.during(since..until)]);
            // Of two copies of a message, one is delayed.
            let mut is_late = false;
            Rule::on_path(Fault::Straggling, path(from, to), move |_| {
                is_late = !is_late;
                if is_late { Verdict::DeliverAfter(lag) } else { Verdict::Pass }
            })
        }
    };
    network.add([rule.during(since..until)]);
}
