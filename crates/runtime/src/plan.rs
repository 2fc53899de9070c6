//! A validated configuration, and its translation for the core.

use crate::{
    event::Event,
    host::net::Port,
    limits::Limits,
    mailbox::Mailbox,
    rumor::RumorItem,
    security::Credentials,
    storage::members::Contact,
    transport::{Guest, LocalPeers, Profile},
};
use roundelay_core::{
    InstanceId, Name, NodeId,
    bootstrap::{self, Trigger},
    change, detector,
    gossip::{self, Strategy},
    multicast,
    roles::{self, Storage},
    stack,
    tokenring::{self, Mode},
};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};
use tokio::sync::mpsc;

/// The minimum number of heartbeats per lease.
const HEARTBEATS: u32 = 4;

/// A validated configuration. The driver starts a node from it.
pub(crate) struct Plan {
    pub(crate) name: Name,
    /// The address book, without this node.
    pub(crate) book: BTreeMap<NodeId, (Name, String)>,
    pub(crate) group: Option<GroupPlan>,
    pub(crate) gossip: Option<(Neighbors<Name>, Strategy)>,
    pub(crate) options: Options,
}

/// The settings that need no conversion. [`Builder`](crate::Builder) documents them.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the settings are independent")]
pub(crate) struct Options {
    pub(crate) listen: String,
    pub(crate) listener: Option<Arc<Port>>,
    pub(crate) advertise: Option<String>,
    pub(crate) insecure: bool,
    pub(crate) credentials: Option<Credentials>,
    pub(crate) limits: Limits,
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) check_join: Option<Vec<String>>,
    pub(crate) durable: bool,
    pub(crate) waits_for_room: bool,
    pub(crate) keeps_after: Option<u64>,
    pub(crate) snapshots: bool,
    pub(crate) is_throwaway: bool,
    pub(crate) evict_slow: Option<Duration>,
    pub(crate) record: Option<PathBuf>,
    pub(crate) event_mailboxes: Vec<Arc<Mailbox<Event>>>,
    pub(crate) rumor_mailboxes: Vec<Arc<Mailbox<RumorItem>>>,
    pub(crate) guests: Option<mpsc::Sender<Guest>>,
    pub(crate) profile: Option<Arc<dyn Profile>>,
    pub(crate) local_peers: Option<Arc<dyn LocalPeers>>,
}

/// The group that a node belongs to.
pub(crate) struct GroupPlan {
    pub(crate) members: Vec<Name>,
    /// The addresses of members, if this node only joins and never creates a group.
    pub(crate) joins: Option<Vec<String>>,
    pub(crate) next: Option<Name>,
    pub(crate) first_view: u64,
    pub(crate) zone: Option<Name>,
    pub(crate) options: GroupOptions,
}

/// The settings of a group that need no conversion. [`Group`](crate::Group) documents them.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the settings are independent")]
pub(crate) struct GroupOptions {
    pub(crate) trigger: Trigger,
    pub(crate) mode: Mode,
    pub(crate) hold: Duration,
    pub(crate) lease: Duration,
    pub(crate) lock: bool,
    pub(crate) order: bool,
    pub(crate) open: bool,
    pub(crate) automatic: bool,
    pub(crate) declares_storage: bool,
    pub(crate) expected: usize,
    pub(crate) expected_names: Vec<Name>,
    pub(crate) join_delay: Duration,
    pub(crate) avoided: Option<u64>,
}

/// The neighbors for gossip.
#[derive(Clone, Debug)]
pub(crate) enum Neighbors<N> {
    /// The listed nodes, and all nodes that list this one.
    Listed(Vec<N>),
    /// Every peer with a link.
    AllLinks,
    /// Neighbors that the node chooses in the network at these addresses.
    Joined(Vec<String>),
}

impl Plan {
    /// Returns the peers to dial: the members of the group, and the neighbors for gossip.
    pub(crate) fn wanted(&self) -> BTreeMap<NodeId, Name> {
        let members = self.group.iter().flat_map(|group| &group.members);
        let neighbors: Vec<&Name> = match &self.gossip {
            Some((Neighbors::Listed(neighbors), _)) => neighbors.iter().collect(),
            Some((Neighbors::AllLinks, _)) => self.book.values().map(|(name, _)| name).collect(),
            Some((Neighbors::Joined(_), _)) | None => Vec::new(),
        };

        let names = members.chain(neighbors).filter(|name| **name != self.name);
        names.map(|name| (name.id(), name.clone())).collect()
    }

    /// Returns all names in this configuration.
    pub(crate) fn names(&self) -> BTreeMap<NodeId, Name> {
        let book = self.book.values().map(|(name, _)| name);
        let members = self.group.iter().flat_map(|group| &group.members);
        let names = book.chain(members).chain([&self.name]);
        names.map(|name| (name.id(), name.clone())).collect()
    }

    /// Marks the id of an instance with its role and its storage.
    pub(crate) fn mark(&self, instance: InstanceId) -> InstanceId {
        let storage = match self.options.data_dir {
            None => Storage::Memory,
            Some(_) if self.options.durable => Storage::Durable,
            Some(_) => Storage::DataDir,
        };

        match &self.group {
            Some(group) if group.options.automatic => roles::automatic(instance, storage),
            Some(group) if group.options.declares_storage => {
                roles::fixed_with_storage(instance, storage)
            }
            Some(_) => roles::fixed(instance, storage),
            None => instance,
        }
    }

    /// Returns the settings for the role of this node, unless they are the defaults.
    pub(crate) fn role_settings(&self) -> Vec<roles::Command> {
        let Some(group) = &self.group else { return Vec::new() };
        let zone = group.zone.clone();
        let expected = group.options.expected;

        let names = &group.options.expected_names;
        let expect = (!names.is_empty()).then(|| roles::Command::Expect(names.clone()));
        let configure = (zone.is_some() || expected > 0)
            .then_some(roles::Command::Configure { zone, expected });
        expect.into_iter().chain(configure).collect()
    }

    /// Returns the configuration of the core. Other nodes dial this one at `address`. `known` lists
    /// the members that an earlier instance knew.
    pub(crate) fn core(
        &self,
        instance: InstanceId,
        address: String,
        known: &[Contact],
    ) -> stack::Config {
        stack::Config {
            name: self.name.clone(),
            life: instance,
            detector: self.detector(),
            group: self.group.as_ref().map(|group| self.core_group(group, instance)),
            gossip: self.core_gossip(instance, address, known),
        }
    }

    /// A short lease needs more frequent heartbeats, and a faster suspicion.
    pub(crate) fn detector(&self) -> detector::Config {
        let Limits { heartbeat, suspect_min, .. } = self.options.limits;
        let lease = self.group.as_ref().map_or(Duration::MAX, |group| group.options.lease);

        let shortened = heartbeat.min(lease / HEARTBEATS);
        let share = shortened.as_secs_f64() / heartbeat.as_secs_f64();
        detector::Config { heartbeat: shortened, suspect_min: suspect_min.mul_f64(share) }
    }

    fn core_gossip(
        &self,
        instance: InstanceId,
        address: String,
        known: &[Contact],
    ) -> Option<gossip::Config> {
        let (neighbors, strategy) = self.gossip.as_ref()?;
        let limits = &self.options.limits;

        let neighbors = match neighbors {
            Neighbors::Listed(names) => {
                gossip::Neighbors::Listed(names.iter().map(Name::id).collect())
            }
            Neighbors::AllLinks => gossip::Neighbors::AllLinks,
            Neighbors::Joined(_) => gossip::Neighbors::Joined {
                address,
                in_group: self.group.as_ref().is_some_and(|group| group.options.open),
                known: known.to_vec(),
            },
        };

        Some(gossip::Config {
            name: self.name.clone(),
            life: instance,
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

    fn core_group(&self, group: &GroupPlan, instance: InstanceId) -> stack::GroupConfig {
        stack::GroupConfig {
            founding: bootstrap::Config {
                name: self.name.clone(),
                life: instance,
                list: group.members.clone(),
                next: group.next.clone(),
                trigger: group.options.trigger,
                mode: group.options.mode,
                lease: group.options.lease,
                first_view: group.first_view,
                open: group.options.open,
            },
            change: change::Config {
                name: self.name.clone(),
                life: instance,
                next: group.next.clone(),
                grace: self.options.limits.grace,
                patience: self.detector().suspect_min,
                repeat: self.options.limits.view_repeat,
                evict_slow: self.options.evict_slow,
            },
            lock: group.options.lock.then(|| self.core_lock(group)),
            order: group.options.order.then(|| self.core_order()),
        }
    }

    fn core_lock(&self, group: &GroupPlan) -> tokenring::Config {
        let limits = &self.options.limits;
        tokenring::Config {
            me: self.name.id(),
            hold: group.options.hold,
            turn: limits.turn,
            waiters_max: limits.waiters_max,
            locks_max: limits.locks_max,
            repeat: limits.lock_repeat,
            try_timeout: limits.try_timeout,
            idle: Some(limits.lock_idle),
        }
    }

    fn core_order(&self) -> multicast::Config {
        let limits = &self.options.limits;
        multicast::Config {
            me: self.name.id(),
            message_bytes_max: limits.message_bytes_max,
            fragment_bytes: limits.fragment_bytes,
            unstable_bytes_max: limits.unstable_bytes_max,
            unread_bytes_max: limits.unread_bytes_max,
            history_messages_max: limits.history_messages_max,
            history_bytes_max: limits.history_bytes_max,
            durable: self.options.durable,
            snapshots: self.options.snapshots,
            heartbeat: limits.multicast_heartbeat,
            repeat: limits.multicast_repeat,
            near: limits.multicast_near,
        }
    }
}
