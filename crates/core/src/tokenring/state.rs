//! The state of the lock protocol at one member.

use super::{
    homes::Homes,
    lease::Lease,
    links::PassLink,
    lock::{Grant, Lock},
    reservations::Reservations,
    types::{
        Body, Config, Holder, LockName, LockStatus, Message, Mode, Report, Status, Taken, Token,
    },
};
use crate::{id::NodeId, protocol::Context, tally::Tally, time::Time, view::View};
use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::ops::Bound;

/// The queue of idle locks does not shrink below this capacity.
const IDLE_CAPACITY_MIN: usize = 64;

pub(super) type Cx<'a> = Context<'a, TokenRing>;

/// Whether this member leaves the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Leaving {
    No,
    /// It will leave, and its clients keep their locks.
    Abandoning,
    /// It leaves, and serves no clients any more.
    Yes,
}

/// The lock protocol of one member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct TokenRing {
    pub(super) config: Config,
    /// The installed view, if there is one.
    pub(super) ring: Option<Ring>,
    pub(super) locks: BTreeMap<LockName, Lock>,
    /// The locks that have holds (L2).
    pub(super) reserved: BTreeMap<LockName, Reservations>,
    /// Whether clients replace their holds by ordinary guards (L14).
    pub(super) holds_return: bool,
    /// Whether the view that is installed next has a witness (W1).
    pub(super) has_witness: bool,
    pub(super) leaving: Leaving,
    /// The peers with a working link.
    pub(super) reachable: BTreeSet<NodeId>,
    /// When the guards of all instances lost so far have expired (§4, rule 4).
    pub(super) embargo: Time,
    /// The end of the embargo after the loss of a home. Until then, a lock that no home knows may
    /// be in use (H2).
    pub(super) unknown_embargo: Time,
    /// How many local clients wait, over all locks.
    pub(super) waiters: usize,
    /// How many requests this member has made, over all locks (H13).
    pub(super) requests: u64,
    pub(super) idle: IdleQueue,
    /// Locks with a request or a try that is repeated until it is answered.
    pub(super) to_repeat: BTreeSet<LockName>,
    /// Locks whose token this member has, but cannot grant or pass yet.
    pub(super) blocked: BTreeSet<LockName>,
    pub(super) repeat_timer_is_set: bool,
    pub(super) lease_timer: Option<Time>,
    pub(super) embargo_timer: Option<Time>,
    /// Locks with requests that were not confirmed yet.
    pub(super) unconfirmed: Vec<LockName>,
    pub(super) ack_timer_is_set: bool,
    /// The unreachable member that the lock waits for, if there is one.
    pub(super) waiting_for: Option<NodeId>,
    pub(super) ignored: Tally,
}

/// The installed view, as the lock uses it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Ring {
    pub(super) view: View,
    /// The position of this member.
    pub(super) me: usize,
    /// The other positions in ring order, beginning with the successor.
    pub(super) order: Vec<usize>,
    /// By position. The own one is unused.
    pub(super) links: Vec<PassLink>,
    pub(super) homes: Homes,
    /// The largest sequence of a token that was forgotten here. New tokens begin after it.
    pub(super) floor: u64,
    /// The first grant of each lock has the sequence after this one.
    pub(super) first_sequence: u64,
    pub(super) lease: Lease,
    /// The report of this member, if it is wedged (V2).
    pub(super) wedged: Option<Report>,
}

impl TokenRing {
    /// Creates a member that is in no view yet.
    pub fn new(config: Config) -> Self {
        Self {
            config,
            ring: None,
            locks: BTreeMap::new(),
            reserved: BTreeMap::new(),
            holds_return: false,
            has_witness: false,
            leaving: Leaving::No,
            reachable: BTreeSet::new(),
            embargo: Time::ZERO,
            unknown_embargo: Time::ZERO,
            waiters: 0,
            requests: 0,
            idle: IdleQueue::default(),
            to_repeat: BTreeSet::new(),
            blocked: BTreeSet::new(),
            repeat_timer_is_set: false,
            lease_timer: None,
            embargo_timer: None,
            unconfirmed: Vec::new(),
            ack_timer_is_set: false,
            waiting_for: None,
            ignored: Tally::default(),
        }
    }

    /// Returns the state for status reports.
    pub fn status(&self) -> Status {
        Status { locks: self.lock_statuses(Bound::Unbounded, usize::MAX), ..self.brief_status() }
    }

    /// Returns when the guards of lost instances for this lock have expired. Another member may know an earlier time.
    pub fn embargo_until(&self, lock: &LockName) -> Time {
        match self.locks.get(lock).filter(|lock| lock.token.is_some()) {
            Some(lock) => lock.embargo_end().unwrap_or(Time::ZERO),
            None => self.embargo,
        }
    }

    /// Like [`Self::status`], without the list of locks.
    pub(crate) fn brief_status(&self) -> Status {
        let ring = self.ring.as_ref();
        Status {
            locks: Vec::new(),
            unacknowledged: ring.map_or(0, Ring::unacknowledged),
            waiting_for: self.waiting_for,
            lease_until: ring.map_or(Time::ZERO, |ring| ring.lease.end().unwrap_or(Time::MAX)),
            embargo_until: self.embargo,
            ignored: self.ignored.count(),
        }
    }

    /// Returns the state of up to `limit` locks from a name on, in the order of their names.
    pub fn lock_statuses(&self, from: Bound<&LockName>, limit: usize) -> Vec<LockStatus> {
        let locks = self.locks.range((from, Bound::Unbounded)).take(limit);
        locks.map(|(name, lock)| self.lock_status(name, lock)).collect()
    }

    /// Returns the tokens of this member: the lock, and the sequence of its last grant.
    pub fn tokens(&self) -> impl Iterator<Item = (&LockName, u64)> {
        self.locks.iter().filter_map(|(name, lock)| Some((name, lock.token.as_ref()?.sequence)))
    }

    /// Returns the locks that this member remembers.
    pub fn known(&self) -> impl Iterator<Item = &LockName> {
        self.locks.keys()
    }

    fn lock_status(&self, name: &LockName, lock: &Lock) -> LockStatus {
        let token = lock.token.as_ref();

        LockStatus {
            lock: name.clone(),
            token: token.is_some(),
            fence: lock.guards().last().map(|grant| grant.fence),
            access: lock.access(),
            holders: self.holders(lock),
            sequence: token.map_or(lock.sequence, |token| token.sequence),
            waiters: lock.waiters.len(),
            wanted_by: token.map_or_else(Vec::new, |token| self.ring().waiting_members(token)),
            hops: lock.hops,
            passed_to: lock.passed_to.map(|position| self.ring().id_at(position)),
        }
    }

    /// Returns the holders of a lock, as far as this member knows.
    fn holders(&self, lock: &Lock) -> Vec<Holder> {
        let member = self.config.me;
        let local = lock.guards().map(|&Grant { fence, slot, .. }| Holder { member, fence, slot });
        let mut holders: Vec<Holder> = local.collect();

        if let Some(token) = &lock.token {
            for &Taken { at, fence, ref slots } in &token.taken {
                let member = self.ring().id_at(at.into());
                holders.extend(slots.iter().map(|&slot| Holder { member, fence, slot }));
            }
        }

        holders
    }

    /// Returns the installed view. Tokens, requests and accepted messages exist only in a view.
    pub(super) fn ring(&self) -> &Ring {
        self.ring.as_ref().expect("a view is installed")
    }

    pub(super) fn is_wedged(&self) -> bool {
        self.ring.as_ref().is_some_and(Ring::is_wedged)
    }

    /// Returns the installed view, unless this member is wedged.
    pub(super) fn open_ring(&self) -> Option<&Ring> {
        self.ring.as_ref().filter(|ring| !ring.is_wedged())
    }

    pub(super) fn circulates(&self, name: &LockName) -> bool {
        let mode = self.ring.as_ref().map(|ring| ring.view.mode);
        mode == Some(Mode::Circulate) && name.is_default()
    }

    /// Returns how many local waiters are served in one turn.
    pub(super) fn turn(&self, name: &LockName) -> usize {
        if self.circulates(name) { 1 } else { self.config.turn }
    }

    /// Returns the state of a lock, which is created if necessary, and marks the lock as used.
    pub(super) fn lock_mut(&mut self, name: &LockName) -> &mut Lock {
        if !self.locks.contains_key(name) {
            let members = self.ring.as_ref().map_or(0, |ring| ring.view.len());
            self.locks.insert(name.clone(), Lock::new(members));
        }

        let lock = self.locks.get_mut(name).expect("inserted above");
        if self.config.idle.is_some() {
            self.idle.mark_used(name, lock);
        }

        lock
    }
}

impl Ring {
    /// Returns the position of another member.
    pub(super) fn peer_position(&self, peer: NodeId) -> Option<usize> {
        self.view.position(peer).filter(|position| *position != self.me)
    }

    /// Returns the id of the member at a position.
    pub(super) fn id_at(&self, position: usize) -> NodeId {
        self.view.members[position].id
    }

    /// Returns the position of the home of a lock.
    pub(super) fn home(&self, name: &LockName) -> usize {
        self.homes.home(&self.view, name)
    }

    /// Returns whether this member has promised to end the view, so that its state is frozen (V2).
    pub(super) fn is_wedged(&self) -> bool {
        self.wedged.is_some()
    }

    pub(super) fn unacknowledged(&self) -> usize {
        self.links.iter().map(|link| link.unacknowledged.len()).sum()
    }

    pub(super) fn send(&self, to: usize, body: Body, cx: &mut Cx<'_>) {
        cx.send(self.id_at(to), Message { view: self.view.number, body });
    }

    /// Returns the other members that wait for a token, in the order of their turns.
    fn waiting_members(&self, token: &Token) -> Vec<NodeId> {
        let waiting = self.order.iter().filter(|peer| token.is_wanted_by(**peer));
        waiting.map(|peer| self.id_at(*peer)).collect()
    }
}

/// The locks that may be forgotten, in the order of their checks.
///
/// Using a lock only sets a flag, which the next check clears. No lock needs a timer of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct IdleQueue {
    pub(super) names: VecDeque<LockName>,
    /// How many locks are left to check in this round.
    pub(super) due: usize,
    pub(super) timer_is_set: bool,
}

impl IdleQueue {
    /// Notes that a lock is used, and queues it for a check.
    pub(super) fn mark_used(&mut self, name: &LockName, lock: &mut Lock) {
        lock.used = true;
        if !lock.queued {
            lock.queued = true;
            self.names.push_back(name.clone());
        }
    }

    pub(super) fn pop(&mut self) -> Option<LockName> {
        self.due = self.due.saturating_sub(1);

        // A burst of locks leaves a large buffer behind.
        let capacity = self.names.capacity();
        if capacity > IDLE_CAPACITY_MIN && self.names.len() < capacity / 4 {
            self.names.shrink_to(capacity / 2);
        }

        self.names.pop_front()
    }
}
