//! The configuration of a group.

use crate::{error::FENCES_ABOVE_MAX, plan::GroupOptions};
use roundelay_core::{bootstrap::Trigger, tokenring::Mode};
use std::time::Duration;

/// A group, whose members share locks and a total order.
///
/// Either one node [creates](Self::create) the group and the others [join](Self::join) it, or all members have the
/// same [fixed list](Self::of).
///
/// ```
/// use roundelay::{Group, Node};
///
/// let first = Node::builder("p1").group(Group::create());
/// let other = Node::builder("p2").listen("127.0.0.1:7465").group(Group::join(["127.0.0.1:7464"]));
/// let fixed = Node::builder("p1").group(Group::of(["p1", "p2", "p3"]));
/// ```
#[derive(Clone, Debug)]
#[must_use = "a group is part of a builder"]
pub struct Group {
    pub(super) entry: Entry,
    pub(super) next: Option<String>,
    pub(super) fences_above: u64,
    pub(super) zone: Option<String>,
    pub(super) options: GroupOptions,
}

/// How a node gets into its group.
#[derive(Clone, Debug)]
pub(super) enum Entry {
    Create,
    /// Joins through a member at one of these addresses.
    Join(Vec<String>),
    /// Creates the group together with the nodes of these names.
    Listed(Vec<String>),
}

impl Group {
    /// The largest value for [`Group::fences_above`]: half of all fencing tokens.
    pub const FENCES_ABOVE_MAX: u64 = FENCES_ABOVE_MAX;

    /// Creates a group that others can [join](Self::join), and enables gossip among its members.
    ///
    /// With a [data directory](crate::Builder::data_dir), a restarted node returns to its group. Without one, each start
    /// creates another group, so restart the node with [`Group::join`] while other members are running.
    pub fn create() -> Self {
        Self::new(Entry::Create).open(true)
    }

    /// Joins the group of a member at one of these addresses, `host:port`, and enables gossip among its members. The
    /// list may contain the address of this node.
    ///
    /// The node never creates a group: it tries the addresses until a member admits it.
    /// [`Node::wait_ready`](crate::Node::wait_ready) waits for that.
    pub fn join<S: Into<String>>(addresses: impl IntoIterator<Item = S>) -> Self {
        Self::new(Entry::Join(addresses.into_iter().map(Into::into).collect()))
    }

    /// A group that these nodes create together. Every member lists the same names in the same order, including its
    /// own, and has the addresses of its [peers](crate::Builder::peer).
    ///
    /// The group begins once all of them are running, and then continues with any majority.
    /// [`Node::wait_ready`](crate::Node::wait_ready) names the missing ones.
    pub fn of<S: Into<String>>(members: impl IntoIterator<Item = S>) -> Self {
        Self::new(Entry::Listed(members.into_iter().map(Into::into).collect()))
    }

    fn new(entry: Entry) -> Self {
        let options = GroupOptions {
            trigger: Trigger::FirstOfList,
            mode: Mode::Rest,
            hold: Duration::from_secs(1),
            lease: Duration::from_secs(5),
            lock: true,
            order: true,
            open: false,
            automatic: false,
            declares_storage: false,
            expected: 0,
            expected_names: Vec::new(),
            join_delay: Duration::ZERO,
            avoided: None,
        };

        Self { entry, next: None, fences_above: 0, zone: None, options }
    }

    /// Lets the group decide whether this node is a member or an observer: see [`roles`](crate::roles). Default: no,
    /// the node is always a member.
    ///
    /// This makes the group [open](Self::open), and enables gossip as [`Gossip::join`](crate::Gossip::join) does. The
    /// node observes if it stores less than most members: see [`Storage`](crate::roles::Storage).
    pub fn automatic(mut self, automatic: bool) -> Self {
        self.options.automatic = automatic;
        self
    }

    /// Lets the group refuse this node if it stores less than the members, although it is not [automatic](Self::automatic).
    #[doc(hidden)]
    pub fn declare_storage(mut self) -> Self {
        self.options.declares_storage = true;
        self
    }

    /// Sets the failure domain of this node, such as a rack. The group spreads its [automatic](Self::automatic) members
    /// over the zones. The name follows the rules for names of nodes.
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.zone = Some(zone.into());
        self
    }

    /// Lets the [listed](Self::of) nodes of an [open](Self::open) group create it only when this many nodes are
    /// running, and none of them knows a group. Default: 0, the [trigger](Self::trigger) decides.
    ///
    /// All other nodes [join](Self::join) the listed ones. This has no effect on a node that lists only itself.
    pub fn expect(mut self, nodes: usize) -> Self {
        self.options.expected = nodes;
        self
    }

    /// Names nodes that have to be among the [expected](Self::expect) ones. Default: any nodes count.
    pub fn expect_names(mut self, names: impl IntoIterator<Item = crate::Name>) -> Self {
        self.options.expected_names = names.into_iter().collect();
        self
    }

    /// Lets nodes without a group wait for this time after the start, before they can join through this one. Default: 0.
    ///
    /// This is for a node that [creates](Self::create) a group because it may have forgotten its previous one. It can give
    /// up the new group after [`Event::MissedBy`](crate::Event::MissedBy), as long as no other node has joined.
    /// A joiner that is not answered within 5 seconds calls again.
    pub fn delay_joins(mut self, delay: Duration) -> Self {
        self.options.join_delay = delay;
        self
    }

    /// Keeps no links with the group of this [origin](crate::Node::origin) until this node is in another one. Default: none.
    ///
    /// This is for a node that has given up its group to join another one. The former group keeps calling it, and
    /// would otherwise take it back if the chosen group answers later.
    pub fn avoid(mut self, origin: u64) -> Self {
        self.options.avoided = Some(origin).filter(|origin| *origin != 0);
        self
    }

    /// Sets the node after this one on the ring of the lock's token. Default: the next one on the list.
    pub fn next(mut self, name: impl Into<String>) -> Self {
        self.next = Some(name.into());
        self
    }

    /// Sets when the group is created. By default the first member on the list creates it once it has reached all
    /// others.
    pub fn trigger(mut self, trigger: Trigger) -> Self {
        self.options.trigger = trigger;
        self
    }

    /// Sets how the lock's token moves. By default it moves on demand. The value of the member that creates the group
    /// applies.
    pub fn mode(mut self, mode: Mode) -> Self {
        self.options.mode = mode;
        self
    }

    /// Sets how long this node keeps a circulating token that it does not need. Default: 1 second.
    pub fn hold(mut self, hold: Duration) -> Self {
        self.options.hold = hold;
        self
    }

    /// Sets the lease: how long a member may grant locks, and guards stay valid, without contact to a majority. Default:
    /// 5 seconds, minimum: 1 second. The value of the member that creates the group applies.
    ///
    /// When a member dies, its locks become free after about this time.
    pub fn lease(mut self, lease: Duration) -> Self {
        self.options.lease = lease;
        self
    }

    /// Lets the fencing tokens of a new group start above this one. Default: 0, maximum: [`Group::FENCES_ABOVE_MAX`].
    ///
    /// This is for resources that remember the tokens of an earlier group. It only applies if this node creates the
    /// group, and lists itself alone.
    pub fn fences_above(mut self, fence: u64) -> Self {
        self.fences_above = fence;
        self
    }

    /// Sets whether the group has locks. Default: yes.
    pub fn lock(mut self, lock: bool) -> Self {
        self.options.lock = lock;
        self
    }

    /// Sets whether nodes that are not on the [list](Self::of) can join. Default: no.
    ///
    /// Members find each other by gossip, so this needs [`Gossip::join`](crate::Gossip::join). A node that lists only
    /// itself creates a group of its own: use [`Group::join`] to join an existing one.
    pub fn open(mut self, open: bool) -> Self {
        self.options.open = open;
        self
    }

    /// Sets whether the group has a total order. Default: yes.
    pub fn order(mut self, order: bool) -> Self {
        self.options.order = order;
        self
    }
}
