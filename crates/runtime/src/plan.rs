//! A checked configuration: what the driver starts a node from.

use crate::{
    event::Event, limits::Limits, mailbox::Mailbox, rumor::Told, security::Credentials,
    storage::members::Place, transport::Guest,
};
use roundelay_core::{
    InstanceId, Name, NodeId,
    bootstrap::{self, Trigger},
    change, detector,
    gossip::{self, Strategy},
    multicast, node,
    tokenring::{self, Mode},
};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};
use tokio::sync::mpsc;

/// The minimum number of heartbeats per lease.
const HEARTBEATS: u32 = 4;

/// A checked configuration.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) name: Name,
    pub(crate) listen: String,
    pub(crate) advertise: Option<String>,
    pub(crate) insecure: bool,
    pub(crate) credentials: Option<Credentials>,
    pub(crate) limits: Limits,
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) durable: bool,
    pub(crate) snapshots: bool,
    pub(crate) evict_slow: Option<Duration>,
    pub(crate) record: Option<PathBuf>,
    /// The address book, without this node.
    pub(crate) book: BTreeMap<NodeId, (Name, String)>,
    pub(crate) group: Option<GroupPlan>,
    pub(crate) gossip: Option<(Neighbors<Name>, Strategy)>,
    pub(crate) subscribed: Subscribed,
    pub(crate) guests: Option<mpsc::Sender<Guest>>,
}

/// The group that a node belongs to.
#[derive(Clone, Debug)]
pub(crate) struct GroupPlan {
    pub(crate) members: Vec<Name>,
    /// The addresses of members, if this node only joins and never creates a group.
    pub(crate) joins: Option<Vec<String>>,
    pub(crate) next: Option<Name>,
    pub(crate) trigger: Trigger,
    pub(crate) mode: Mode,
    pub(crate) hold: Duration,
    pub(crate) lease: Duration,
    pub(crate) first_view: u64,
    pub(crate) lock: bool,
    pub(crate) order: bool,
    pub(crate) open: bool,
}

/// The neighbors for gossip.
#[derive(Clone, Debug)]
pub(crate) enum Neighbors<N> {
    /// These, and all nodes that list this one.
    Listed(Vec<N>),
    /// Every peer with a link.
    AllLinks,
    /// Neighbors that the node chooses in the network at these addresses.
    Joined(Vec<String>),
}

/// Streams that exist before the node does.
#[derive(Clone, Debug, Default)]
pub(crate) struct Subscribed {
    pub(crate) events: Vec<Arc<Mailbox<Event>>>,
    pub(crate) rumors: Vec<Arc<Mailbox<Told>>>,
}

impl Plan {
    /// Returns the peers to dial: members of the group, listed neighbors, and with [`Neighbors::AllLinks`] the whole
    /// address book.
    pub(crate) fn wanted(&self) -> BTreeMap<NodeId, Name> {
        let members = self.group.iter().flat_map(|group| &group.members);
        let neighbors = match &self.gossip {
            Some((Neighbors::Listed(neighbors), _)) => &neighbors[..],
            _ => &[],
        };
        let everyone = matches!(self.gossip, Some((Neighbors::AllLinks, _)));
        let book = self.book.values().filter(|_| everyone).map(|(name, _)| name);
        let names = members.chain(neighbors).chain(book).filter(|name| **name != self.name);
        names.map(|name| (name.id(), name.clone())).collect()
    }

    /// Returns all names in this configuration.
    pub(crate) fn names(&self) -> BTreeMap<NodeId, Name> {
        let book = self.book.values().map(|(name, _)| name);
        let members = self.group.iter().flat_map(|group| &group.members);
        let names = book.chain(members).chain([&self.name]);
        names.map(|name| (name.id(), name.clone())).collect()
    }

    /// Returns the configuration of the core. Other nodes reach this one at `address`, and it may find members of its
    /// network at the `known` places.
    pub(crate) fn core(&self, life: InstanceId, address: String, known: &[Place]) -> node::Config {
        node::Config {
            name: self.name.clone(),
            life,
            detector: self.detector(),
            group: self.group.as_ref().map(|group| self.core_group(group, life)),
            gossip: self.core_gossip(life, address, known),
        }
    }

    /// A short lease needs more frequent heartbeats, and a faster suspicion.
    fn detector(&self) -> detector::Config {
        let Limits { heartbeat, suspect_min, .. } = self.limits;
        let lease = self.group.as_ref().map_or(Duration::MAX, |group| group.lease);
        let sooner = heartbeat.min(lease / HEARTBEATS);
        let share = sooner.as_secs_f64() / heartbeat.as_secs_f64();
        detector::Config { heartbeat: sooner, suspect_min: suspect_min.mul_f64(share) }
    }

    fn core_gossip(
        &self,
        life: InstanceId,
        address: String,
        known: &[Place],
    ) -> Option<gossip::Config> {
        let limits = &self.limits;
        let (neighbors, strategy) = self.gossip.as_ref()?;
        let neighbors = match neighbors {
            Neighbors::Listed(names) => {
                gossip::Neighbors::Listed(names.iter().map(Name::id).collect())
            }
            Neighbors::AllLinks => gossip::Neighbors::AllLinks,
            Neighbors::Joined(_) => gossip::Neighbors::Joined {
                address,
                in_group: self.group.as_ref().is_some_and(|group| group.open),
                known: known.to_vec(),
            },
        };
        Some(gossip::Config {
            name: self.name.clone(),
            life,
            neighbors,
            strategy: *strategy,
            rumor_bytes_max: limits.rumor_bytes_max,
            piece_bytes: limits.fragment_bytes.max(gossip::PIECE_BYTES_MIN),
            retention_age: limits.retention_age,
            retention_bytes: limits.retention_bytes,
            round: limits.round,
            anti_entropy: limits.anti_entropy,
            origins_max: limits.origins_max,
        })
    }

    fn core_group(&self, group: &GroupPlan, life: InstanceId) -> node::GroupConfig {
        node::GroupConfig {
            bootstrap: bootstrap::Config {
                name: self.name.clone(),
                life,
                list: group.members.clone(),
                next: group.next.clone(),
                trigger: group.trigger,
                mode: group.mode,
                lease: group.lease,
                first_view: group.first_view,
                open: group.open,
            },
            change: change::Config {
                name: self.name.clone(),
                life,
                next: group.next.clone(),
                grace: self.limits.grace,
                patience: self.detector().suspect_min,
                repeat: self.limits.view_repeat,
                evict_slow: self.evict_slow,
            },
            lock: group.lock.then(|| self.core_lock(group)),
            order: group.order.then(|| self.core_order()),
        }
    }

    fn core_lock(&self, group: &GroupPlan) -> tokenring::Config {
        let limits = &self.limits;
        tokenring::Config {
            me: self.name.id(),
            hold: group.hold,
            turn: limits.turn,
            waiters_max: limits.waiters_max,
            locks_max: limits.locks_max,
            repeat: limits.lock_repeat,
            try_timeout: limits.try_timeout,
            idle: Some(limits.lock_idle),
        }
    }

    fn core_order(&self) -> multicast::Config {
        let limits = &self.limits;
        multicast::Config {
            me: self.name.id(),
            message_bytes_max: limits.message_bytes_max,
            fragment_bytes: limits.fragment_bytes,
            unstable_bytes_max: limits.unstable_bytes_max,
            unread_bytes_max: limits.unread_bytes_max,
            history_messages_max: limits.history_messages_max,
            history_bytes_max: limits.history_bytes_max,
            durable: self.durable,
            snapshots: self.snapshots,
            heartbeat: limits.multicast_heartbeat,
            repeat: limits.multicast_repeat,
            near: limits.multicast_near,
        }
    }
}
