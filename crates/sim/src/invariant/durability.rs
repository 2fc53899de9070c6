//! Durability: with logs on disk, restarts lose no messages.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{
    change,
    id::NodeId,
    multicast::{self, Body, LogEntry, Message},
    protocol::Input,
    stack,
    view::Ballot,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// If all members have durable logs and keep their disks, no view begins with a loss. Delivered
/// messages then keep their positions, which view synchrony checks. A member with a log
/// acknowledges, reports or sends a message only after it is on disk. It accepts a proposal only
/// after its whole log is on disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Durability {
    /// Nodes that have saved that they are members.
    members: BTreeSet<NodeId>,
    /// Nodes that have used a log since then.
    logged: BTreeSet<NodeId>,
    /// Whether a member has restarted without its disk, or `force` has given one up.
    has_lost_disk: bool,
    logs: BTreeMap<Instance, Log>,
}

/// The log of one instance in its current view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Log {
    view: u64,
    me: Option<usize>,
    /// The number of the last entry.
    last: u64,
    /// The number of the last durable entry.
    durable: u64,
    /// Messages that are not durable yet: their entry, sender and sequence.
    waiting: VecDeque<(u64, usize, u64)>,
    /// For each sender, the last durable message.
    kept: Vec<u64>,
    /// The view and the ballot that were accepted last.
    accepted: Option<(u64, Ballot)>,
    /// The last view in which the instance has voted as a witness, which holds no cut.
    witnessed: u64,
}

impl Invariant for Durability {
    const NAME: &str = "durability";
    const SOURCE: &str = "docs/internals/multicast.md: writing ahead (T9)";
    const PAPER: &str = "Mohan et al. 1992: write-ahead logging";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        match seen {
            Seen::Input(Input::Start(saved)) => {
                self.has_lost_disk |= saved.is_none() && self.members.contains(&who.node);
            }
            Seen::Saved(record) => {
                self.members.insert(who.node);
                if record.installed.view.position(who.node).is_none() {
                    self.logs.entry(who).or_default().witnessed = record.installed.view.number;
                }
                // With `force`, an operator declares disks lost.
                self.has_lost_disk |= record.installed.lineage.is_some();
            }
            Seen::Input(Input::Appended(number)) => {
                self.logs.entry(who).or_default().on_durable(*number);
            }
            Seen::Appended(entry) => {
                self.logged.insert(who.node);
                self.logs.entry(who).or_default().on_append(who.node, entry);
            }
            Seen::Sent(_, message) => {
                return self.logs.get_mut(&who).map_or(Ok(()), |log| log.on_send(message));
            }
            Seen::Emitted(stack::Event::View { view, loss: true, .. })
                if self.members.is_subset(&self.logged) =>
            {
                ensure!(self.has_lost_disk, "view {} begins with a loss", view.number);
            }
            _ => {}
        }
        Ok(())
    }
}

impl Log {
    fn on_append(&mut self, me: NodeId, entry: &LogEntry) {
        self.last = entry.number;
        match &entry.line {
            multicast::Line::Began { view, cut, .. } => {
                (self.view, self.me) = (view.number, view.position(me));
                self.waiting.clear();
                self.kept.clone_from(&cut.begins);
            }
            // A restarted member that fetches messages does not take part in its earlier view.
            multicast::Line::Message { .. } if self.view == 0 => {}
            multicast::Line::Message { sender, sequence, .. } => {
                self.waiting.push_back((entry.number, usize::from(*sender), *sequence));
            }
            _ => {}
        }
    }

    fn on_durable(&mut self, number: u64) {
        self.durable = self.durable.max(number);
        while let Some((_, sender, sequence)) =
            self.waiting.pop_front_if(|(entry, ..)| *entry <= number)
        {
            self.kept[sender] = self.kept[sender].max(sequence);
        }
    }

    fn on_send(&mut self, message: &stack::Message) -> Checked {
        let kept = &self.kept;
        let is_durable = |received: &[u64]| received.iter().zip(kept).all(|(it, kept)| it <= kept);
        match message {
            stack::Message::Order(Message { view, body }) if *view == self.view => match body {
                Body::Clock { received, .. } if !is_durable(received) => {
                    return Err(format!("acknowledges {received:?} with only {kept:?} on disk"));
                }
                Body::Data { sequence, .. } => {
                    let kept = self.me.map_or(0, |me| kept[me]);
                    ensure!(*sequence <= kept, "sends message {sequence} with only {kept} on disk");
                }
                _ => {}
            },
            stack::Message::Change(change::Message { view, body, .. }) => match body {
                change::Body::Promise { report, .. } if *view == self.view => {
                    let order = &report.order;
                    let is_safe = order.as_ref().is_none_or(|order| is_durable(&order.received));
                    ensure!(is_safe, "reports {order:?} with only {kept:?} on disk");
                }
                change::Body::Accepted { ballot } if *view != self.witnessed => {
                    let again = self.accepted.replace((*view, *ballot)) == Some((*view, *ballot));
                    let (durable, last) = (self.durable, self.last);
                    let is_safe = again || durable >= last;
                    ensure!(is_safe, "accepts with only {durable} of {last} entries on disk");
                }
                _ => {}
            },
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    fn appends(n: u64, number: u64, line: multicast::Line) -> (u64, Line) {
        (n, Line::Effect(Effect::Append(LogEntry { number, line })))
    }

    #[test]
    fn loss_needs_a_missing_disk_or_log() {
        let logs = |n| [(n, active()), appends(n, 1, multicast::Line::Unlogged)];
        let start = History::of(Durability::default()).allows(&logs(1)).allows(&logs(2));
        let view = view_of(2, &[], &[1, 2, 3]);
        let loss = (1, emits(stack::Event::View { view, joins: true, loss: true, position: 9 }));
        let restarts = Line::Input(Input::Start(Some(Box::new(record().into()))));
        start.allows(&[(2, Line::Input(Input::Start(None))), loss.clone()]);
        start.allows(&[(3, active()), loss.clone()]);
        start.rejects(&[(1, restarts), loss], "begins with a loss");
    }

    /// Node 1 has received a message of node 2, and `durable` entries of its log are on disk.
    fn received(durable: u64) -> History<Durability> {
        let view = view_of(1, &[], &[1, 2]);
        let cut = Box::new(multicast::Cut::bootstrap(2));
        let began = multicast::Line::Began { view: view.into(), cut, position: 0 };
        let payload = bytes::Bytes::new();
        let message = multicast::Line::Message { sender: 1, sequence: 1, time: 1, payload };
        let synced = (1, Line::Input(Input::Appended(durable)));
        let start = History::of(Durability::default());
        start.allows(&[appends(1, 1, began), appends(1, 2, message), synced])
    }

    #[test]
    fn messages_wait_for_the_disk() {
        let order = Some(multicast::Report { received: vec![0, 1], clock: 1 });
        let report = change::Report { order, ..change::Report::default() }.into();
        let ballot = Ballot::default();
        for (line, words) in [
            (sends_clock(1, 0, &[0, 1]), "acknowledges [0, 1] with only [0, 0]"),
            (
                sends_change(change::Body::Promise { ballot, accepted: None, report }),
                "reports Some",
            ),
            (sends_change(change::Body::Accepted { ballot }), "accepts with only 1 of"),
        ] {
            received(2).allows(&[(1, line.clone())]);
            received(1).rejects(&[(1, line)], words);
        }
        received(2).rejects(&[(1, sends_data(1, 1, "x"))], "sends message 1 with only 0");
    }
}
