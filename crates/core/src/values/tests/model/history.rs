//! Decides whether the requests are linearizable.
//!
//! It needs no search, because the protocol names the order: a change takes effect when it first enters any table. So each
//! new value has to follow the current one and to meet its condition. Each answer has to name a value that was current
//! at some time during its request.

use crate::{
    gossip::{Ticket, Topic},
    values::{Base, Change, Outcome, Table, Value, Version},
};
use alloc::collections::BTreeMap;

/// The version of each topic that has one.
type Versions = BTreeMap<Topic, Version>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Violation {
    /// A change has entered the tables with two versions.
    Twice,
    /// A value has entered a table after a later one was current.
    OutOfOrder,
    /// A change has replaced another version than its base, so two swaps of one version may succeed.
    BrokenCondition,
    /// A read or a conflict has missed a change that had taken effect before it began.
    Stale,
    /// A change that was given up in one view has taken effect after a read in a later one had missed it.
    Resurrected,
    /// An outcome contradicts the tables.
    WrongOutcome,
    /// A request or a timer has not ended without faults.
    Stall,
}

#[derive(Clone, Default, Hash)]
pub(super) struct History {
    current: Versions,
    /// The changes, by their ids.
    changes: BTreeMap<u64, Record>,
    pub(super) open: BTreeMap<Ticket, Request>,
    pub(super) violation: Option<Violation>,
}

#[derive(Clone, Hash)]
struct Record {
    base: Base,
    /// Set once it has taken effect.
    version: Option<Version>,
    is_repeated: bool,
    /// The first view that began after its last attempt had ended without an effect.
    given_up_before: Option<u64>,
    is_void: bool,
}

#[derive(Clone, Hash)]
pub(super) struct Request {
    pub(super) node: usize,
    /// None for a read of all topics.
    pub(super) change: Option<Change>,
    /// The current versions at its start.
    oldest: Versions,
}

impl History {
    pub(super) fn begin(&mut self, ticket: Ticket, node: usize, change: Option<Change>) {
        if let Some(change) = &change {
            let first = Record {
                base: change.base,
                version: None,
                is_repeated: false,
                given_up_before: None,
                is_void: false,
            };
            self.changes.entry(change.id()).and_modify(|it| it.is_repeated = true).or_insert(first);
        }
        self.open.insert(ticket, Request { node, change, oldest: self.current.clone() });
    }

    /// Whether a client has made several attempts at this change.
    pub(super) fn is_repeated(&self, change: &Change) -> bool {
        self.changes[&change.id()].is_repeated
    }

    /// Returns the number of changes that have taken effect.
    pub(super) fn effects(&self) -> usize {
        self.changes.values().filter(|it| it.version.is_some()).count()
    }

    pub(super) fn on_view(&mut self, view: u64) {
        for (id, record) in self.changes.iter_mut().filter(|(_, it)| it.version.is_none()) {
            if !self.open.values().flat_map(|it| &it.change).any(|it| it.id() == *id) {
                record.given_up_before.get_or_insert(view);
            }
        }
    }

    /// Takes a value that has entered any table.
    pub(super) fn on_changed(&mut self, value: &Value) {
        let record = self.changes.get_mut(&value.version.writer()).unwrap();
        let Record { base, is_void, .. } = *record;
        if let Some(first) = record.version.replace(value.version) {
            return self.require(first == value.version, Violation::Twice);
        }

        let replaced = self.current.insert(value.topic.clone(), value.version);
        let is_allowed = matches!(base, Base::Any | Base::Since(_)) || base == Base::of(replaced);
        self.require(is_allowed, Violation::BrokenCondition);
        self.require(replaced < Some(value.version), Violation::OutOfOrder);
        self.require(!is_void, Violation::Resurrected);
    }

    pub(super) fn on_decided(&mut self, ticket: Ticket, outcome: Outcome) {
        let Some(Request { change: Some(change), oldest, .. }) = self.open.remove(&ticket) else {
            return self.require(false, Violation::WrongOutcome);
        };
        let record = &self.changes[&change.id()];
        let topic = &change.value.topic;

        let is_true = match outcome {
            Outcome::Done { version, .. } | Outcome::Repeated(version) => {
                record.version == Some(version)
            }
            // The agent tells a conflict from an earlier attempt that was replaced.
            Outcome::Moved { version, .. } => {
                let has_failed = record.version.is_none() || record.is_repeated;
                let is_conflict = change.base != Base::Any && change.base != Base::of(version);
                self.require(version >= oldest.get(topic).copied(), Violation::Stale);
                has_failed && is_conflict && version <= self.current.get(topic).copied()
            }
            Outcome::Refused(_) => false,
            Outcome::Unknown => true,
        };
        self.require(is_true, Violation::WrongOutcome);
    }

    /// Answers the reads of a node up to a ticket from its table.
    pub(super) fn on_current(&mut self, node: usize, view: u64, last: Ticket, table: &Table) {
        let reads = self.open.extract_if(..=last, |_, it| it.node == node && it.change.is_none());
        let oldest = reads.flat_map(|(_, read)| read.oldest);

        let missed = oldest.filter(|(topic, version)| table.lacks(topic, *version)).count();
        self.require(missed == 0, Violation::Stale);

        // A group that has never had a batch writes none for a read, so nothing outranks its first one.
        for record in self.changes.values_mut().filter(|_| !self.current.is_empty()) {
            record.is_void |= record.given_up_before.is_some_and(|it| it <= view);
        }
    }

    pub(super) fn require(&mut self, holds: bool, violation: Violation) {
        if !holds {
            self.violation.get_or_insert(violation);
        }
    }
}
