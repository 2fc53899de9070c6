//! The state of the Paxos instance that ends one view (V1, V3). It ignores the members' health.

use super::types::{Body, Report};
use crate::{
    multicast::Holder,
    view::positions::{contains, set_of},
    view::{Ballot, Value, View, quorum::Quorum},
};
use alloc::{boxed::Box, collections::BTreeMap, vec::Vec};

/// The acceptor of one member, and its own ballot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Paxos {
    pub(super) promised: Option<Ballot>,
    pub(super) accepted: Option<(Ballot, Value)>,
    /// The largest known ballot.
    pub(super) largest: Ballot,
    pub(super) proposer: Option<Proposer>,
    /// The value that waits for the messages of its cut (T7).
    pub(super) gathering: Option<(Purpose, Value)>,
}

/// The next step with a value whose messages are being fetched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Purpose {
    /// Propose it. It is new if no member is known to have accepted it.
    Propose {
        is_new: bool,
    },
    Accept(Ballot),
    Install,
}

/// A ballot of this member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Proposer {
    pub(super) ballot: Ballot,
    pub(super) phase: Phase,
    /// Whether the time for reports beyond a quorum is over.
    pub(super) is_overdue: bool,
    /// The voters of the view.
    quorum: Quorum,
    /// The promises by position, including that of the witness.
    promises: BTreeMap<usize, Promise>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Promise {
    pub(super) accepted: Option<Box<(Ballot, Value)>>,
    pub(super) report: Box<Report>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Phase {
    /// Waits for promises.
    Collecting,
    /// Waits for messages of the cut.
    Gathering,
    /// Has proposed the value. `accepted` has a bit for each member that accepted it.
    Proposing { value: Box<Value>, accepted: u64 },
}

impl Paxos {
    pub(super) fn note(&mut self, ballot: Ballot) {
        self.largest = self.largest.max(ballot);
    }

    /// Promises a ballot and drops the work for smaller ones. Returns false if it is not larger.
    pub(super) fn promise(&mut self, ballot: Ballot) -> bool {
        if self.promised >= Some(ballot) {
            return false;
        }

        self.promised = Some(ballot);
        self.note(ballot);

        // A decided value stays valid, whatever ballot follows.
        self.proposer = None;
        if self.decided().is_none() {
            self.gathering = None;
        }
        true
    }

    /// Drops the own ballot, and the value whose messages are being fetched.
    pub(super) fn abort(&mut self) {
        self.proposer = None;
        self.gathering = None;
    }

    /// The ballot in which this member has last accepted a value.
    pub(super) fn accepted_ballot(&self) -> Option<Ballot> {
        self.accepted.as_ref().map(|(ballot, _)| *ballot)
    }

    /// The answer to a ballot that is smaller than the promised one.
    pub(super) fn refusal(&self, ballot: Ballot) -> Option<Body> {
        let promised = self.promised?;
        (promised > ballot).then_some(Body::Refuse { promised })
    }

    /// The decided value, while the messages of its cut are being fetched.
    pub(super) fn decided(&self) -> Option<&Value> {
        match &self.gathering {
            Some((Purpose::Install, value)) => Some(value),
            _ => None,
        }
    }

    pub(super) fn proposer_of(&mut self, ballot: Ballot) -> Option<&mut Proposer> {
        self.proposer.as_mut().filter(|proposer| proposer.ballot == ballot)
    }

    /// Moves the own ballot to this phase, and returns it.
    pub(super) fn enter(&mut self, phase: Phase) -> Option<Ballot> {
        let proposer = self.proposer.as_mut()?;
        proposer.phase = phase;
        Some(proposer.ballot)
    }
}

impl Proposer {
    pub(super) fn new(ballot: Ballot, own: Promise, quorum: Quorum) -> Self {
        let promises = BTreeMap::from([(usize::from(ballot.by), own)]);
        Self { ballot, phase: Phase::Collecting, is_overdue: false, quorum, promises }
    }

    /// Adds a promise and returns true, unless a value is already chosen (V3), or a restarted
    /// member would withdraw its earlier report (V5).
    pub(super) fn add(&mut self, from: usize, promise: Promise) -> bool {
        let had_memory = self.promises.get(&from).is_some_and(Promise::has_memory);
        if self.phase != Phase::Collecting || (had_memory && !promise.has_memory()) {
            return false;
        }

        self.promises.insert(from, promise);
        true
    }

    /// The voters that have promised.
    pub(super) fn promised(&self) -> u64 {
        set_of(self.promises.keys().copied())
    }

    /// The reports of the members by position.
    pub(super) fn reports(&self, view: &View) -> Vec<Option<&Report>> {
        (0..view.len()).map(|position| self.report(position)).collect()
    }

    pub(super) fn report(&self, position: usize) -> Option<&Report> {
        Some(&self.promises.get(&position)?.report)
    }

    /// The promises of the members. A witness holds no messages, even of a value that it has accepted (W5).
    fn of_members(&self, view: &View) -> impl Iterator<Item = (&usize, &Promise)> {
        self.promises.range(..view.len())
    }

    /// The value that an earlier ballot may have decided (V3.1).
    pub(super) fn last_accepted(&self, view: &View) -> Option<&Value> {
        let accepted = self.promises.values().filter_map(|promise| promise.accepted.as_deref());
        let (_, value) = accepted.max_by_key(|(ballot, _)| *ballot)?;

        // Suppose A accepts its own value, whose cut has a message that only A holds, and restarts
        // without a log. Every later ballot would repeat the value, and wait for that message
        // forever. Dropping the value is safe once all have promised and the acceptors are no
        // quorum: no earlier ballot has decided, and none can gain another vote (V3.3).
        let is_abandoned = self.is_undecided() && self.has_lost_messages(value, view);
        (!is_abandoned).then_some(value)
    }

    /// Whether the promises prove that no value has been decided (V3.3).
    fn is_undecided(&self) -> bool {
        let acceptors = self.promises.iter().filter(|(_, promise)| promise.accepted.is_some());
        let acceptors = set_of(acceptors.map(|(position, _)| *position));
        self.promises.len() == self.quorum.voters() && !self.quorum.is_reached(acceptors)
    }

    /// Whether all acceptors of a value have restarted, and the members with memory would wait for its messages in vain.
    pub(super) fn has_lost_messages(&self, value: &Value, view: &View) -> bool {
        let has_running_acceptor = self.of_members(view).any(|(position, promise)| {
            let is_listed =
                promise.report.life.is_none_or(|life| life == view.members[*position].life);
            is_listed && promise.accepted_value() == Some(value)
        });

        let with_memory = self.promises.values().filter(|promise| promise.has_memory());
        let held: Vec<&[u64]> = with_memory.filter_map(|it| it.held_messages(value)).collect();
        let is_missing =
            |(sender, end): (usize, &u64)| held.iter().all(|it| it.get(sender) < Some(end));

        !has_running_acceptor
            && !held.is_empty()
            && value.order.ends.iter().enumerate().any(is_missing)
    }

    /// The messages of the cut that each other member holds: all, if it has accepted the value.
    pub(super) fn holders(&self, view: &View, value: &Value) -> Vec<Holder> {
        let me = usize::from(self.ballot.by);
        let others = self.of_members(view).filter(|(position, _)| **position != me);

        let holder = |(position, promise): (&usize, &Promise)| {
            let received = promise.held_messages(value)?.to_vec();
            Some(Holder { node: view.members[*position].id, received })
        };
        others.filter_map(holder).collect()
    }

    /// The request that `member` has not answered yet.
    pub(super) fn unanswered(&self, member: usize) -> Option<Body> {
        let ballot = self.ballot;
        match &self.phase {
            Phase::Collecting if !self.promises.contains_key(&member) => {
                Some(Body::Prepare { ballot })
            }
            Phase::Proposing { value, accepted } if !contains(*accepted, member) => {
                Some(Body::Accept { ballot, value: value.clone() })
            }
            _ => None,
        }
    }
}

impl Promise {
    /// The value that the member has last accepted.
    pub(super) fn accepted_value(&self) -> Option<&Value> {
        self.accepted.as_deref().map(|(_, value)| value)
    }

    /// Whether the member remembers the total order of the view.
    fn has_memory(&self) -> bool {
        self.report.order.is_some()
    }

    /// For each sender, the last message that the member holds. `None` if it has no memory.
    fn held_messages<'a>(&'a self, value: &'a Value) -> Option<&'a [u64]> {
        if self.accepted_value() == Some(value) {
            Some(&value.order.ends)
        } else {
            Some(&self.report.order.as_ref()?.received)
        }
    }
}
