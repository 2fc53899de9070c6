//! The updates that a dashboard receives about real or simulated members. Numbers that may exceed
//! the precision of JavaScript are strings.

use crate::{
    group::missing_nodes, locks::table::waits_for_lease, picture::messages::preview,
    status::StatusSource,
};
use bytes::Bytes;
use roundelay::{
    NodeId, View,
    core::{multicast, stack::Status, tokenring},
    holds::Hold,
};
use roundelay_program::output::PeerState;
use serde::{Deserialize, Serialize};
use std::time::{SystemTime, UNIX_EPOCH};

/// The limit of shown locks and waiting messages. Locks in use come first.
pub(crate) const LOCKS_MAX: usize = 100;
const QUEUE_MAX: usize = 50;
/// Longer texts are truncated.
const TEXT_BYTES_MAX: usize = 2000;
/// The limit for a waiting message, which every update repeats.
const WAITING_BYTES_MAX: usize = 200;

/// The changes at a member since its last update.
#[derive(Debug, Default, Serialize)]
pub struct Update {
    pub node: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<State>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub delivered: Vec<Delivered>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rumors: Vec<Rumor>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub happened: Vec<Happened>,
}

/// The state of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct State {
    pub version: &'static str,
    pub listen: String,
    view: Option<String>,
    /// In the order of the ring.
    members: Vec<String>,
    quorum: bool,
    waiting_for: Vec<String>,
    /// Nodes that do not respond, whether or not they are still members.
    missing: Vec<String>,
    peers: Vec<(String, PeerState)>,
    /// The observers among the peers, and this node if it is one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    observers: Vec<String>,
    locks: Vec<LockState>,
    order: Option<Order>,
    gossip: Option<Gossip>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub story: Option<Story>,
}

/// The parts of a [`State`] that an agent knows better than its node.
pub(crate) struct Roles {
    missing: Vec<String>,
    observers: Vec<String>,
    /// Set on an observer, which has no view of its own.
    observed: Option<Observed>,
}

struct Observed {
    view: u64,
    quorum: bool,
    members: Vec<String>,
}

/// A chapter of a tour, which the page shows beside the group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Story {
    /// The number of the chapter, and of all chapters.
    pub number: usize,
    pub of: usize,
    pub title: String,
    pub text: String,
    /// The page that shows what the chapter tells.
    pub page: String,
    /// The nodes that the tour has killed, and those that it has cut off.
    pub killed: Vec<String>,
    pub isolated: Vec<String>,
    /// The checks that have passed in this chapter.
    pub seen: Vec<String>,
    /// The note beside the Next button, while the tour waits for the user.
    pub next: Option<String>,
    /// The message that this chapter follows. The page then shows nothing else.
    pub spread: Option<Spread>,
    /// The finished chapters, for the Back button.
    pub earlier: Vec<Self>,
}

/// The way of one published message through a network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spread {
    pub text: String,
    pub nodes: Vec<SpreadNode>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpreadNode {
    pub name: String,
    /// Its place in the drawing.
    pub column: usize,
    pub row: usize,
    pub neighbors: Vec<String>,
    pub hops: u32,
    /// The neighbor whose copy came first; none for the origin.
    pub from: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
struct LockState {
    lock: String,
    /// Whether this member has the token.
    token: bool,
    fence: Option<String>,
    /// The machine of the holder, if the lock is a hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    machine: Option<String>,
    /// Whether others can hold the lock at the same time.
    together: bool,
    waiting: usize,
    wanted_by: Vec<String>,
    /// The latest end of the lease of a lost member, in milliseconds of Unix time, if clients wait
    /// for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    lease_until: Option<u64>,
    #[serde(skip)]
    is_leased: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Order {
    clock: String,
    position: String,
    /// The last position that all members have received.
    stable: String,
    /// The clocks of all members, as far as this one knows them.
    clocks: Vec<(String, String)>,
    queue: Vec<Waiting>,
    waits_for: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Waiting {
    time: String,
    sender: String,
    sequence: String,
    text: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Gossip {
    /// Each neighbor, and whether its link is part of the broadcast tree.
    neighbors: Vec<(String, bool)>,
    retained: usize,
    missing: u64,
    duplicates: u64,
    repaired: u64,
}

#[derive(Debug, Serialize)]
pub struct Delivered {
    pub position: String,
    pub time: String,
    pub sender: String,
    pub sequence: String,
    pub text: String,
    /// The minute of its arrival at this member, in milliseconds of Unix time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub arrived_ms: Option<u64>,
}

#[derive(Debug, Serialize)]
pub struct Rumor {
    pub origin: String,
    /// The instance of the origin. Each instance restarts its numbers.
    pub life: String,
    pub sequence: String,
    pub hops: u32,
    /// The neighbor that sent it; none for the origin itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    pub text: String,
}

#[derive(Debug, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Happened {
    /// The connection to a peer has changed.
    Peer { name: String, state: PeerState },
    /// This member has lost or regained its majority.
    Quorum { regained: bool },
    /// A client has lost its lock.
    Lost { lock: String, fence: String },
    /// A token was lost with its member and replaced.
    Regenerated { lock: String },
    /// Messages after this position may be lost.
    Loss { after: String },
    /// Messages that were delivered elsewhere while this member was away.
    Missed { from: String, to: String },
}

impl Update {
    /// Whether the update contains nothing.
    pub fn is_empty(&self) -> bool {
        let Self { node: _, state, delivered, rumors, happened } = self;
        state.is_none() && delivered.is_empty() && rumors.is_empty() && happened.is_empty()
    }
}

impl Roles {
    pub(crate) fn of(source: &StatusSource, status: &Status) -> Self {
        let StatusSource { node, roster, .. } = source;
        let name = |id: &NodeId| roster.name_of(*id);
        let voters = roster.voters();

        // Without a member table, as in a fixed group, there are no observers.
        let in_group = status.gossip.as_ref().map_or(&[][..], |gossip| &gossip.group);
        let observes = |id: &NodeId| {
            !in_group.is_empty()
                && in_group.iter().all(|member| member.name.id() != *id)
                && voters.as_ref().is_none_or(|voters| !voters.ids.contains(id))
        };
        let connected =
            status.peers.iter().filter(|(_, state)| PeerState::from(*state) == PeerState::Up);
        let nodes = connected.map(|(id, _)| *id).chain([node.name().id()]);
        let observers = nodes.filter(observes).map(|id| name(&id)).collect();

        let observed = voters.filter(|_| node.view().is_none()).map(|voters| Observed {
            view: voters.view,
            quorum: source.view(status).1,
            members: voters.ids.iter().map(name).collect(),
        });
        Self { missing: roster.missing(status).iter().map(name).collect(), observers, observed }
    }
}

impl State {
    /// The state of a node in this view.
    pub fn new(status: Status, view: Option<&View>, name: impl Fn(&NodeId) -> String) -> Self {
        let missing = missing_nodes(&status, view);
        let bootstrap = status.founding.filter(|_| view.is_none());
        let members =
            view.iter().flat_map(|view| view.members.iter()).map(|member| name(&member.id));

        Self {
            version: env!("CARGO_PKG_VERSION"),
            listen: String::new(),
            members: members.collect(),
            quorum: view.is_some() && status.change.is_some_and(|change| change.quorum),
            view: view.map(|view| view.number.to_string()),
            waiting_for: bootstrap.iter().flat_map(|status| &status.absent).map(&name).collect(),
            missing: missing.iter().map(&name).collect(),
            peers: status.peers.iter().map(|(id, state)| (name(id), (*state).into())).collect(),
            observers: Vec::new(),
            locks: status.lock.map_or_default(|lock| locks(lock, &name)),
            order: status.order.map(|status| order(&status, &name)),
            gossip: status.gossip.map(|gossip| Gossip {
                neighbors: gossip.neighbors.iter().map(|(id, tree)| (name(id), *tree)).collect(),
                retained: gossip.retained,
                missing: gossip.missing,
                duplicates: gossip.duplicates,
                repaired: gossip.repaired,
            }),
            story: None,
        }
    }

    /// Removes the dead nodes that the group does not miss, and lets an observer show the group as a member does.
    pub(crate) fn note_roles(&mut self, Roles { missing, observers, observed }: Roles) {
        if let Some(Observed { view, quorum, members }) = observed {
            // An observer has links to few members.
            let state = |name| if missing.contains(name) { PeerState::Down } else { PeerState::Up };
            self.peers.retain(|(name, _)| !members.contains(name));
            self.peers.extend(members.iter().map(|name| (name.clone(), state(name))));

            self.view = Some(view.to_string());
            self.quorum = quorum;
            self.members = members;
            self.waiting_for.clear();
        }

        if self.view.is_some() {
            self.peers.retain(|(name, state)| *state != PeerState::Down || missing.contains(name));
        }
        self.missing = missing;
        self.observers = observers;
    }

    /// Shows a lock as held. Every member reports each hold, because a page may not get the updates of the others.
    pub(crate) fn note_hold(&mut self, hold: &Hold) {
        let name = hold.lock.as_str();
        let index = self.locks.partition_point(|lock| lock.lock.as_str() < name);
        if self.locks.get(index).is_none_or(|lock| lock.lock != name) {
            self.locks.insert(index, LockState { lock: name.into(), ..LockState::default() });
        }

        let lock = &mut self.locks[index];
        lock.fence = Some(hold.holder_fence().to_string());
        lock.machine = Some(hold.terms.machine.to_string());
        lock.together = hold.access != tokenring::Access::Exclusive;
        lock.is_leased = false;
    }

    /// Records when the leases of lost members end.
    pub(crate) fn note_leases(&mut self, until: SystemTime) {
        let until = until.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
        for lock in self.locks.iter_mut().filter(|lock| lock.is_leased) {
            lock.lease_until = Some(until);
        }
    }
}

fn order(status: &multicast::Status, name: impl Fn(&NodeId) -> String) -> Order {
    let waiting = |waiting: &multicast::Waiting| Waiting {
        time: waiting.time.to_string(),
        sender: name(&waiting.sender),
        sequence: waiting.sequence.to_string(),
        text: preview(&waiting.payload, WAITING_BYTES_MAX),
    };
    // Every clock is needed, but only the receipts of a majority.
    let awaited = match &status.head {
        Some(head) if !head.clocks.is_empty() => head.clocks.clone(),
        Some(head) if !head.receipts.is_empty() => head.receipts.clone(),
        _ => status.waiting_for.iter().map(|(id, _)| *id).collect(),
    };

    Order {
        clock: status.clock.to_string(),
        position: status.position.to_string(),
        stable: status.stable.to_string(),
        clocks: status.clocks.iter().map(|(id, time)| (name(id), time.to_string())).collect(),
        queue: status.queue.iter().take(QUEUE_MAX).map(waiting).collect(),
        waits_for: awaited.iter().map(&name).collect(),
    }
}

fn locks(status: tokenring::Status, name: impl Fn(&NodeId) -> String) -> Vec<LockState> {
    let is_idle = |lock: &tokenring::LockStatus| {
        lock.fence.is_none() && lock.waiters == 0 && lock.wanted_by.is_empty()
    };
    let mut locks = status.locks;
    // A stable sort, so that the same idle locks are shown each time.
    locks.sort_by_key(is_idle);
    locks.truncate(LOCKS_MAX);
    locks.sort_by(|a, b| a.lock.cmp(&b.lock));

    let shown = |lock: tokenring::LockStatus| LockState {
        lock: lock.lock.to_string(),
        token: lock.token,
        fence: lock.fence.map(|fence| fence.to_string()),
        machine: None,
        together: lock.access != tokenring::Access::Exclusive,
        waiting: lock.waiters,
        wanted_by: lock.wanted_by.iter().map(&name).collect(),
        lease_until: None,
        is_leased: waits_for_lease(&lock),
    };
    locks.into_iter().map(shown).collect()
}

impl Happened {
    /// Converts a lock event, if the dashboard shows it.
    pub fn to_lock(event: &tokenring::Event) -> Option<Self> {
        match event {
            tokenring::Event::Lost { lock, fence, .. } => {
                Some(Self::Lost { lock: lock.to_string(), fence: fence.to_string() })
            }
            tokenring::Event::Regenerated { lock } => {
                Some(Self::Regenerated { lock: lock.to_string() })
            }
            _ => None,
        }
    }
}

/// The beginning of a payload as text.
pub fn text(payload: &Bytes) -> String {
    preview(payload, TEXT_BYTES_MAX)
}
