//! The configuration of a node.

mod check;
mod group;

pub use group::Group;

use crate::{
    driver::{engine::Engine, start},
    error::StartError,
    event::{Events, UNREAD_EVENTS_MAX},
    gossip::Rumors,
    host::net::Port,
    limits::Limits,
    mailbox::Mailbox,
    node::Node,
    plan::{Neighbors, Options},
    rumor::{UNREAD_RUMOR_BYTES_MAX, UNREAD_RUMORS_MAX},
    transport::{Guest, LocalPeers, Profile},
};
use roundelay_core::gossip::Strategy;
#[cfg(any(feature = "disk", feature = "recording"))]
use std::path::PathBuf;
use std::{sync::Arc, time::Duration};
use tokio::sync::mpsc;

/// The port spells "RING" on the keypad of a telephone.
const DEFAULT_LISTEN: &str = "127.0.0.1:7464";

/// Configures and starts a node.
///
/// ```no_run
/// # async fn f() -> Result<(), Box<dyn std::error::Error>> {
/// use roundelay::{Credentials, Gossip, Group, Node};
///
/// let node = Node::builder("p1")
///     .listen("10.0.0.4:7464")
///     .peer("p2", "10.0.0.5:7464")
///     .peer("p3", "10.0.0.6:7464")
///     .group(Group::of(["p1", "p2", "p3"]))
///     .gossip(Gossip::all_links())
///     .credentials(Credentials::group_key("group.key"))
///     .data_dir("state")
///     .start()
///     .await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "the node runs once it is started"]
pub struct Builder {
    name: String,
    peers: Vec<(String, String)>,
    group: Option<Group>,
    gossip: Option<Gossip>,
    options: Options,
}

impl Node {
    /// Begins to configure a node. Its name has to be unique among all nodes that it can reach.
    pub fn builder(name: impl Into<String>) -> Builder {
        let options = Options { listen: DEFAULT_LISTEN.into(), ..Options::default() };
        Builder { name: name.into(), peers: Vec::new(), group: None, gossip: None, options }
    }
}

impl Builder {
    /// Sets the address to listen on, `host:port`. Port 0 selects a free port. Default: `127.0.0.1:7464`.
    ///
    /// Other machines can only connect to a network address, which needs [credentials](Self::credentials).
    pub fn listen(mut self, address: impl Into<String>) -> Self {
        self.options.listen = address.into();
        self
    }

    /// Uses a socket that listens already, instead of the [listen](Self::listen) address. The node also serves the
    /// connections that wait there.
    pub fn listener(self, listener: std::net::TcpListener) -> Self {
        self.port(Port::Real(listener))
    }

    #[doc(hidden)]
    pub fn port(mut self, port: Port) -> Self {
        self.options.listener = Some(port.into());
        self
    }

    /// Sets the address that others dial, `host:port`. Needed behind a forwarded port, and if the node listens on all
    /// addresses. Default: the listen address.
    pub fn advertise(mut self, address: impl Into<String>) -> Self {
        self.options.advertise = Some(address.into());
        self
    }

    /// Adds a peer to the address book. Its address, `host:port`, is resolved at each connection attempt. An entry for
    /// this node itself is ignored, so all nodes can use the same list.
    pub fn peer(mut self, name: impl Into<String>, address: impl Into<String>) -> Self {
        self.peers.push((name.into(), address.into()));
        self
    }

    /// Makes this node a member of a group, for locks and totally ordered messages.
    pub fn group(mut self, group: Group) -> Self {
        self.group = Some(group);
        self
    }

    /// Enables gossip. [`Group::create`], [`Group::join`] and [`Group::automatic`] enable it, too, and always choose
    /// the neighbors as [`Gossip::join`] does.
    pub fn gossip(mut self, gossip: Gossip) -> Self {
        self.gossip = Some(gossip);
        self
    }

    /// Allows the node to listen on a network address without credentials. Anybody who can connect is then trusted.
    pub fn insecure(mut self, insecure: bool) -> Self {
        self.options.insecure = insecure;
        self
    }

    /// Sets the credentials for mutual authentication. All traffic is then encrypted with TLS 1.3. Nodes can only
    /// connect to each other if both have credentials that the other one trusts, or if neither has any.
    #[cfg(feature = "tls")]
    pub fn credentials(mut self, credentials: crate::Credentials) -> Self {
        self.options.credentials = Some(credentials);
        self
    }

    /// Lets a node without a data directory grant holds of any length. That is safe only if it never restarts.
    #[doc(hidden)]
    pub fn throwaway(mut self, is_throwaway: bool) -> Self {
        self.options.is_throwaway = is_throwaway;
        self
    }

    /// Refuses links to nodes whose profiles do not fit this one.
    #[doc(hidden)]
    pub fn profile(mut self, profile: Arc<dyn Profile>) -> Self {
        self.options.profile = Some(profile);
        self
    }

    /// Limits the processes of this machine that can be peers of a node without credentials.
    #[doc(hidden)]
    pub fn local_peers(mut self, peers: Arc<dyn LocalPeers>) -> Self {
        self.options.local_peers = Some(peers);
        self
    }

    /// Replaces the default limits.
    pub fn limits(mut self, limits: Limits) -> Self {
        self.options.limits = limits;
        self
    }

    /// Sets the data directory, which lets the node return to its group after a restart. It contains the current
    /// view, but no locks, and messages only with [`Builder::durable`]. Each node needs a directory of its own. A missing
    /// directory is created.
    ///
    /// The node waits for the disk when its view changes. With [`Builder::spawn`], other tasks of the same thread wait,
    /// too. If writing fails, or the directory disappears, the node stops, and [`Node::failure`] returns the reason.
    #[cfg(feature = "disk")]
    pub fn data_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.options.data_dir = Some(dir.into());
        self
    }

    /// Checks that the group in the data directory is the one at these addresses, `host:port`. A node that once ran
    /// alone has a group of its own, and returns to it even if it is told to join another one.
    ///
    /// The node keeps working whatever it finds. The application must take no locks and send no messages unless
    /// [`Node::standing`] is clear, because other nodes rely on that. Set this in every run, also without
    /// addresses, so that the node remembers the machines of its group.
    #[cfg(feature = "disk")]
    pub fn check_join(mut self, addresses: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.options.check_join = Some(addresses.into_iter().map(Into::into).collect());
        self
    }

    /// Stores ordered messages in the data directory, so that they survive a restart of all members. Set this on all
    /// members: a message is only safe on those that store it.
    ///
    /// After a restart, the retained messages ([`Limits::history_messages_max`]) are delivered again, at the same
    /// positions. Each batch of messages waits for one disk write at its sender, and for another one at its receivers.
    #[cfg(feature = "disk")]
    pub fn durable(mut self, durable: bool) -> Self {
        self.options.durable = durable;
        self
    }

    /// Keeps the node running when its disk is full. The applications of all members have to heed [`Node::full_members`].
    #[doc(hidden)]
    #[cfg(feature = "disk")]
    pub fn wait_for_room(mut self) -> Self {
        self.options.waits_for_room = true;
        self
    }

    /// Starts the node as after [`Node::keep_after`]. The first reader then gets those messages from the durable log.
    #[doc(hidden)]
    pub fn keep_after(mut self, position: u64) -> Self {
        self.options.keeps_after = Some(position);
        self
    }

    /// Lets members catch up from a snapshot, for applications that derive a state from the total order. Set this on
    /// all members.
    ///
    /// When a member has missed messages that nobody retains, another application provides its state
    /// ([`Delivered::Snapshot`](crate::Delivered::Snapshot)), and the late one restores it
    /// ([`Delivered::Restored`](crate::Delivered::Restored)). The example `replicated_map` shows this.
    ///
    /// The application has to read [`Node::deliveries`] from the start: before that, senders wait. With
    /// [`Builder::durable`], a restarted member only gets the retained messages again, so the application has to save
    /// its own state and position.
    pub fn snapshots(mut self, snapshots: bool) -> Self {
        self.options.snapshots = snapshots;
        self
    }

    /// Removes members that delay the total order for this time and make no progress, for example because their
    /// application does not read. By default, all members wait for the slowest reader. A group that others
    /// can join removes a member whose disk needs seconds for a write in any case.
    ///
    /// This takes effect if a majority of the members sets it. A removed member gets
    /// [`Event::Out`](crate::Event::Out) and loses its locks. It rejoins when it keeps up again, after this time at the
    /// earliest, and twice as long after each repetition. Slow progress with a large message is no reason for removal.
    /// The minimum is twice [`Limits::heartbeat`].
    pub fn evict_slow(mut self, after: Duration) -> Self {
        self.options.evict_slow = Some(after);
        self
    }

    /// Records all inputs of the node's protocols in a file, for `roundelay sim replay`. An existing file is replaced.
    ///
    /// The file contains all messages in plain text, and grows as long as the node runs. If writing fails, the recording
    /// ends with [`Event::RecordingEnded`](crate::Event::RecordingEnded), and the node continues.
    #[cfg(feature = "recording")]
    pub fn record(mut self, path: impl Into<PathBuf>) -> Self {
        self.options.record = Some(path.into());
        self
    }

    /// Subscribes to all events from the start on. [`Node::events`] may miss the first ones.
    pub fn events(&mut self) -> Events {
        let mailbox = Arc::new(Mailbox::new(UNREAD_EVENTS_MAX, usize::MAX));
        self.options.event_mailboxes.push(Arc::clone(&mailbox));
        Events { mailbox }
    }

    /// Subscribes to all rumors from the start on. [`Node::subscribe_all`] may miss the first ones.
    pub fn subscribe_all(&mut self) -> Rumors {
        let mailbox = Arc::new(Mailbox::new(UNREAD_RUMORS_MAX, UNREAD_RUMOR_BYTES_MAX));
        self.options.rumor_mailboxes.push(Arc::clone(&mailbox));
        Rumors::of(mailbox)
    }

    /// Passes connections from clients, rather than peers, to the application, which can serve them on the node's
    /// port. By default they are closed.
    ///
    /// Clients without TLS are not authenticated ([`Guest::is_trusted`]). A connection that is not received within five
    /// seconds is closed.
    pub fn guests(mut self, guests: mpsc::Sender<Guest>) -> Self {
        self.options.guests = Some(guests);
        self
    }

    /// Starts the node on a thread of its own, where the application cannot block it. When this returns, the node
    /// listens and connects to its peers.
    ///
    /// # Errors
    ///
    /// The configuration is not valid, or the address or the data directory cannot be used. See [`StartError`].
    pub async fn start(self) -> Result<Node, StartError> {
        start::start(self.check()?).await
    }

    /// Starts the node as a task of the current Tokio runtime, which needs I/O and time enabled.
    ///
    /// On a current-thread runtime, requests are faster, because they do not change threads. However, if the application
    /// blocks that thread for long, peers suspect the node.
    ///
    /// # Errors
    ///
    /// Those of [`Builder::start`].
    pub async fn spawn(self) -> Result<Node, StartError> {
        start::spawn(self.check()?).await
    }

    /// Creates a node without sockets, threads and clock, for applications with a network of their own. Only the name,
    /// the group, the gossip and the limits apply. An engine is never [automatic](Group::automatic).
    ///
    /// # Errors
    ///
    /// The configuration is not valid.
    pub fn engine(mut self) -> Result<Engine, StartError> {
        self.options.data_dir = None;
        self.options.durable = false;
        Engine::new(&self.check()?)
    }
}

/// The gossip configuration of a node: its neighbors, and how rumors spread.
///
/// ```no_run
/// # async fn f() -> Result<(), Box<dyn std::error::Error>> {
/// use roundelay::{Gossip, Node};
///
/// // The first node of a network has no address to join.
/// let first = Node::builder("p1").gossip(Gossip::join::<&str>([])).start().await?;
/// let known = first.listen_addr().to_string();
/// let second = Node::builder("p2").listen("127.0.0.1:0").gossip(Gossip::join([known]));
/// let second = second.start().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "the gossip is part of a builder"]
pub struct Gossip {
    neighbors: Neighbors<String>,
    strategy: Strategy,
}

impl Gossip {
    /// Gossips with these peers, and with all nodes that list this one.
    pub fn with_neighbors<S: Into<String>>(neighbors: impl IntoIterator<Item = S>) -> Self {
        let neighbors = neighbors.into_iter().map(Into::into).collect();
        Self { neighbors: Neighbors::Listed(neighbors), strategy: Strategy::Tree }
    }

    /// Gossips with every connected peer.
    pub fn all_links() -> Self {
        Self { neighbors: Neighbors::AllLinks, strategy: Strategy::Tree }
    }

    /// Joins a network of any size through one of these addresses, `host:port`. The node learns about all members,
    /// and connects to a few of them. The first node of a network joins no address, or its own.
    ///
    /// Other members have to be able to dial this node at its [listen](Builder::listen) or
    /// [advertised](Builder::advertise) address.
    pub fn join<S: Into<String>>(addresses: impl IntoIterator<Item = S>) -> Self {
        let addresses = addresses.into_iter().map(Into::into).collect();
        Self { neighbors: Neighbors::Joined(addresses), strategy: Strategy::Tree }
    }

    /// Sets how rumors spread. Default: along a tree.
    pub fn strategy(mut self, strategy: Strategy) -> Self {
        self.strategy = strategy;
        self
    }
}
