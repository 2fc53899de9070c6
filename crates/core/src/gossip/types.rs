//! The public types of the gossip protocol.

use super::Topic;
use crate::id::{InstanceId, Name, NodeId};
use alloc::{collections::BTreeSet, string::String, vec::Vec};
use bytes::Bytes;
use core::time::Duration;

/// The smallest valid [`Config::piece_bytes`].
pub const PIECE_BYTES_MIN: usize = 1000;

/// Maximum number of own rumors whose delivery is tracked at a time.
pub const FOLLOWED_MAX: usize = 16_384;

/// Maximum number of live members. A node that would exceed it gives up ([`Event::NetworkFull`]).
pub const MEMBERS_MAX: usize = 100_000;

/// Maximum number of rumors in the answer to one [`Message::Want`].
pub(super) const WANT_RUMORS: usize = 256;

/// An answer to a [`Message::Want`] ends with the rumor that brings it to this size, in bytes.
pub(super) const WANT_BYTES: usize = 512 * 1024;

/// Maximum number of ranges in a [`Message::Want`] or [`Message::Forgotten`].
pub(super) const RANGES_MAX: usize = 256;

/// Settings of the gossip protocol.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Config {
    /// The name of this node. Its record carries the name to the others.
    pub name: Name,
    /// The instance of this node.
    pub life: InstanceId,
    /// The peers that this node gossips with.
    pub neighbors: Neighbors,
    /// How rumors are forwarded.
    pub strategy: Strategy,
    /// The size of the largest rumor, in bytes.
    pub rumor_bytes_max: usize,
    /// Larger rumors are sent in chunks of this size, which is at least [`PIECE_BYTES_MIN`].
    pub piece_bytes: usize,
    /// How long rumors are retained for repair.
    pub retention_age: Duration,
    /// Maximum size of all retained rumors, in bytes. Own rumors that no neighbour has confirmed
    /// are never dropped; instead, the publisher has to wait. Stamped rumors of quiet topics may
    /// take a sixteenth more.
    pub retention_bytes: usize,
    /// The time between two rounds of [`Strategy::Rumor`].
    pub round: Duration,
    /// The time between two comparisons with neighbours.
    pub anti_entropy: Duration,
    /// Maximum number of origins (instances of nodes) that are remembered.
    pub origins_max: usize,
}

/// The peers that a node gossips with.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Neighbors {
    /// These nodes, and all nodes that list this one.
    Listed(BTreeSet<NodeId>),
    /// Every peer with a link.
    AllLinks,
    /// Members of a network that this node joins with [`Command::Join`]. The node chooses its links
    /// itself. Without the command, it is the first member.
    Joined {
        /// The address of this node for others, as `host:port`.
        address: String,
        /// See [`Member::in_group`].
        in_group: bool,
        /// Names and addresses of earlier members. They count as alive until proven otherwise.
        known: Vec<(Name, String)>,
    },
}

/// How rumors are forwarded. Lost rumors are repaired in the same way with each strategy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Strategy {
    /// Broadcast along a spanning tree. Duplicates remove links from it (Plumtree; Leitão, Pereira,
    /// Rodrigues 2007). In a joined network, each origin has its own tree, which follows from the
    /// ids of the members (prefix delegation).
    Tree,
    /// Rumor mongering (Demers et al. 1987, section 1.4): each round, a node pushes its hot rumors
    /// to a random neighbour, and drops each one that was known there with probability 1/k.
    Rumor {
        /// The k of the rule; at least 1. [`Strategy::rumor`] also takes fractions.
        k: u32,
    },
    /// The origin sends each rumor to all of its neighbours, and nobody forwards it. For a few
    /// distant nodes that all have links to each other.
    Direct,
}

/// If this bit of a `k` is set, the other bits count thousandths.
const THOUSANDTHS: u32 = 1 << 31;
const WHOLE: u32 = 1000;

impl Strategy {
    /// Rumor mongering with any `k` from 1 to a million, to the thousandth.
    #[expect(clippy::cast_sign_loss, reason = "it is at least 1")]
    pub fn rumor(k: f64) -> Self {
        let thousandths = (k.clamp(1.0, 1e6) * f64::from(WHOLE) + 0.5) as u32;

        if thousandths.is_multiple_of(WHOLE) {
            Self::Rumor { k: thousandths / WHOLE }
        } else {
            Self::Rumor { k: THOUSANDTHS | thousandths }
        }
    }

    /// The `k` of rumor mongering, as a number.
    pub fn k(self) -> Option<f64> {
        let Self::Rumor { k } = self else { return None };
        let (k, whole) = fraction(k);
        Some(f64::from(k) / f64::from(whole))
    }
}

/// Decodes a `k` into numerator and denominator.
pub(super) fn fraction(k: u32) -> (u32, u32) {
    match k & THOUSANDTHS {
        0 => (k.max(1), 1),
        _ => ((k & !THOUSANDTHS).max(WHOLE), WHOLE),
    }
}

/// One instance of a node, as the origin of a stream of numbered rumors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Origin {
    /// The node.
    pub node: NodeId,
    /// Its instance.
    pub life: InstanceId,
}

/// A rumor as nodes send it to each other.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Rumor {
    /// The instance that published it.
    pub origin: Origin,
    /// Its number in the stream of the origin. Number 0 is the origin's record.
    pub sequence: u64,
    /// The number of links that it has crossed on arrival.
    pub hops: u32,
    /// Its content.
    pub content: Content,
}

impl Rumor {
    /// The rumor as the next node receives it.
    pub(super) fn forwarded(&self) -> Self {
        Self { hops: self.hops.saturating_add(1), ..self.clone() }
    }

    /// Whether this is the record of its origin. A valid rumor is one exactly if its number is 0.
    pub(super) fn is_record(&self) -> bool {
        self.sequence == 0
    }

    pub(super) fn topic(&self) -> Option<&Topic> {
        match &self.content {
            Content::Record { .. } => None,
            Content::User { topic, .. } | Content::Piece { topic, .. } => Some(topic),
        }
    }

    pub(super) fn payload_bytes(&self) -> usize {
        match &self.content {
            Content::Record { name } => name.as_str().len(),
            Content::User { payload, .. } | Content::Piece { payload, .. } => payload.len(),
        }
    }
}

/// The content of a rumor.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Content {
    /// The record of the origin, which is number 0 of every stream.
    Record {
        /// The name of the origin's node.
        name: Name,
    },
    /// A message of the application.
    User {
        /// Its topic.
        topic: Topic,
        /// Its payload.
        payload: Bytes,
    },
    /// A chunk of an application message that is too large for one rumor. Each chunk has its own
    /// sequence number. The last one has the number of the whole message.
    Piece {
        /// The position of the chunk, from 0.
        index: u32,
        /// The number of chunks, at least 2.
        count: u32,
        /// The topic of the message.
        topic: Topic,
        /// This chunk of the payload.
        payload: Bytes,
    },
}

/// What a node has of one stream.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Have {
    /// The origin of the stream.
    pub origin: Origin,
    /// The node has all sequence numbers below this one.
    pub up_to: u64,
    /// The further ranges that it has, as first and last number. They are sorted and do not touch.
    pub beyond: Vec<(u64, u64)>,
}

/// A range of sequence numbers of one stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Range {
    /// The origin of the stream.
    pub origin: Origin,
    /// The first number.
    pub first: u64,
    /// The last number.
    pub last: u64,
}

/// What is known of a member of a joined network.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Member {
    /// Its name.
    pub name: Name,
    /// Its instance.
    pub life: InstanceId,
    /// Its address, as `host:port`.
    pub address: String,
    /// The member increases this number to refute a wrong record. Other nodes do so only when they forget it.
    pub incarnation: u64,
    /// Its state.
    pub state: MemberState,
    /// Whether it is, or wants to be, in the group for lock and total order. All members of the
    /// group have links to each other.
    pub in_group: bool,
}

/// The state of a member. Between records of the same incarnation, the later variant wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum MemberState {
    /// The member has announced itself.
    Alive,
    /// Another member has reported it dead.
    Dead,
    /// It has left the network.
    Left,
}

impl Member {
    /// The first record of an instance.
    pub(super) fn alive(name: Name, instance: InstanceId, address: String) -> Self {
        let state = MemberState::Alive;
        Self { name, life: instance, address, incarnation: 0, state, in_group: false }
    }

    /// Of two records of a member, the one with the higher rank wins. The order is total, so all
    /// nodes end with the same record, whichever arrives first.
    pub(super) fn rank(&self) -> (u64, MemberState, InstanceId) {
        (self.incarnation, self.state, self.life)
    }

    pub(super) fn id(&self) -> NodeId {
        self.name.id()
    }

    pub(super) fn origin(&self) -> Origin {
        Origin { node: self.id(), life: self.life }
    }

    /// Rumor 0 of its stream, as if the member had sent it to this node.
    pub(super) fn stream_record(&self) -> Rumor {
        let content = Content::Record { name: self.name.clone() };
        Rumor { origin: self.origin(), sequence: 0, hops: 1, content }
    }

    pub(super) fn is_alive(&self) -> bool {
        self.state == MemberState::Alive
    }
}

/// A question about the delivery of one rumor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Inquiry {
    /// The origin of the rumor.
    pub origin: Origin,
    /// Its sequence number.
    pub sequence: u64,
    /// How often the origin has asked.
    pub round: u32,
    /// The number of links that the question has crossed on arrival. The answer repeats it, and
    /// only a node one link closer to the origin accepts the answer, so answers cannot circulate.
    pub hops: u32,
}

/// What neighbours send to each other.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Message {
    /// Greets the receiver as a neighbour. Sent when a link comes up.
    Neighbor {
        /// The hash of everything that the sender has.
        hash: u64,
        /// Whether the receiver should send the same message back.
        answer: bool,
        /// Always true, and never read. Recordings have this field.
        by_parts: bool,
    },
    /// A rumor that was pushed or requested.
    Rumor(Rumor),
    /// Tree: the sender had the rumor already and wants announcements instead of rumors.
    Prune,
    /// Tree: the sender wants rumors again.
    Graft,
    /// Rumor mongering: the sender had this rumor already.
    Known {
        /// The origin of the rumor.
        origin: Origin,
        /// Its sequence number.
        sequence: u64,
    },
    /// The hash of everything that the sender has. If the receiver's differs, the two compare.
    Hash(u64),
    /// What the sender has, of all streams or of some.
    Digest {
        /// One entry per stream.
        have: Vec<Have>,
        /// Whether the sender has listed everything, and the receiver should list what it has
        /// beyond that. Set in the last message if there are several.
        answer: bool,
    },
    /// Requests rumors.
    Want {
        /// The requested rumors.
        ranges: Vec<Range>,
        /// Always true, and never read. Recordings have this field.
        together: bool,
    },
    /// The sender no longer retains these rumors.
    Forgotten(Vec<Range>),
    /// Prefix delegation: a rumor that the receiver forwards to all members whose ids share this
    /// many digits with its own.
    Delegated {
        /// The number of digits.
        level: u8,
        /// The rumor.
        rumor: Rumor,
    },
    /// Records of members. The receiver forwards those that are new to it.
    Members {
        /// As in [`Message::Delegated`].
        level: u8,
        /// The records.
        members: Vec<Member>,
    },
    /// The hash of the sender's member table. A difference is answered with [`Message::Parts`].
    Table {
        /// The hash of the table.
        hash: u64,
        /// The same as [`Message::Hash`], if rumors are compared as well.
        rumors: Option<u64>,
        /// Always false, and never read. Recordings have this field.
        whole: bool,
        /// Whether the receiver should watch the sender, which then sends this message every
        /// second. Always set; None counts as false.
        watch_me: Option<bool>,
    },
    /// Asks whether a member is alive. A receiver answers for itself, and asks the member.
    Ping {
        /// The member in question.
        member: NodeId,
        /// The node that wants to know.
        asker: NodeId,
    },
    /// Confirms that a member is alive.
    Ack {
        /// The member in question.
        member: NodeId,
        /// The node that wants to know.
        asker: NodeId,
    },
    /// Hashes of parts of the sender's data. The receiver sends the content of those that differ.
    Parts {
        /// What is compared.
        what: Compared,
        /// The numbers of the parts, and their hashes. With `answer`, the sender has listed all
        /// parts of a larger one that are not empty.
        parts: Vec<(u32, u64)>,
        /// Whether the receiver should answer with its own hashes of these parts.
        answer: bool,
    },
    /// Asks which nodes have received a rumor. The receiver forwards the question like the rumor.
    WhoHeard {
        /// The rumor in question.
        inquiry: Inquiry,
        /// As in [`Message::Delegated`].
        level: u8,
    },
    /// Lists nodes that have received a rumor. Empty if the sender reports them to another node.
    Hearers {
        /// The question, unchanged.
        inquiry: Inquiry,
        /// The nodes.
        nodes: Vec<NodeId>,
    },
    /// Requested rumors of the application with consecutive numbers. For small rumors, this saves
    /// most of the overhead.
    Rumors {
        /// Their origin.
        origin: Origin,
        /// The sequence number of the first one.
        first: u64,
        /// The hops, topic and payload of each rumor.
        said: Vec<(u32, Topic, Bytes)>,
    },
    /// Announces what the sender has of one stream, and asks for a [`Message::Receipt`].
    WantReceipt(Have),
    /// The messages of that stream that have arrived at the sender with all their chunks.
    Receipt(Have),
    /// The last digest of an answer in a comparison, even an empty one. The sender has now listed
    /// all its rumors that the receiver may lack.
    Difference(Vec<Have>),
}

impl Message {
    pub(super) fn greeting(hash: u64, answer: bool) -> Self {
        Self::Neighbor { hash, answer, by_parts: true }
    }
}

/// What [`Message::Parts`] compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Compared {
    /// The member tables.
    Members,
    /// The rumors of all origins.
    Rumors,
}

/// The timers of the gossip protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Timer {
    /// Announce new rumors to neighbours that do not get them pushed.
    Flush,
    /// Push hot rumors to a neighbour.
    Round,
    /// Request rumors that were announced and have not arrived.
    Want,
    /// Compare with a neighbour, and drop expired rumors.
    AntiEntropy,
    /// Adapt the links to the member table.
    Relink,
    /// Report to the watcher, and ping silent members.
    Watch,
    /// Ask which nodes have received a rumor, or answer such a question.
    Audience,
    /// Ask a neighbour for a receipt.
    Receipt,
}

/// Identifies a publication. The application chooses it, unique within the instance.
pub type Ticket = u64;

/// What the application can request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Command {
    /// Publish a rumor. Answered by [`Event::Published`] or [`Event::Refused`].
    Publish {
        /// Identifies this publication.
        ticket: Ticket,
        /// The topic.
        topic: Topic,
        /// The payload.
        payload: Bytes,
    },
    /// Report how many nodes have received an own rumor ([`Event::HeardBy`]), now and after each
    /// change, until [`Command::Unfollow`]. For at most [`FOLLOWED_MAX`] rumors at a time.
    Follow {
        /// The sequence number of the rumor.
        sequence: u64,
    },
    /// Stop the reports of [`Command::Follow`].
    Unfollow {
        /// The sequence number of the rumor.
        sequence: u64,
    },
    /// Ask the neighbours which own rumors they have. See [`Status::unconfirmed`].
    Confirm,
    /// Enable or disable [`Event::InOrder`].
    InOrder(bool),
    /// Join the network of this node.
    Join {
        /// Its name.
        name: Name,
        /// Its address, as `host:port`.
        address: String,
    },
    /// The machine of this peer has refused a connection: no process listens at the address.
    Absent(NodeId),
    /// The median one-way latency to other nodes.
    Latency(Duration),
    /// Tell the network that this node leaves.
    Leave,
    /// Tell the network that this dead member does not return.
    Forget(NodeId),
    /// Exchange rumors with this peer too, as if it were in [`Neighbors::Listed`].
    AddNeighbor(NodeId),
    /// Ask for a receipt for all rumors of this origin so far. See [`super::Gossip::receipt_end`]. For own rumors, the node
    /// repeats the request until they are confirmed.
    WantReceipt(Origin),
    /// An earlier instance knew this node, which had not left. It may return, until it is heard of or forgotten.
    Remember {
        /// Its name.
        name: Name,
        /// Its last address, as `host:port`.
        address: String,
    },
}

/// A rumor, as the application receives it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Heard {
    /// The instance that published it.
    pub origin: Origin,
    /// The name of its node. If the record with the name is lost, this is `#` and the id of the
    /// node in 16 hex digits.
    pub name: Name,
    /// The number of the rumor in its origin's stream, from 1. A large rumor takes one per chunk.
    pub sequence: u64,
    /// The number of links that it has crossed; 0 at the origin.
    pub hops: u32,
    /// Its topic.
    pub topic: Topic,
    /// Its payload.
    pub payload: Bytes,
}

/// What the gossip protocol reports.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Event {
    /// A rumor was received or published here. Reported once per rumor and instance.
    Heard(Heard),
    /// The same rumor again, after all earlier ones of its origin. See [`Command::InOrder`].
    InOrder {
        /// How many earlier sequence numbers were skipped because they did not arrive in time.
        missed: u64,
        /// The rumor.
        heard: Heard,
    },
    /// The rumor was published.
    Published {
        /// The publication.
        ticket: Ticket,
        /// The sequence number of the rumor.
        sequence: u64,
    },
    /// The rumor was refused and not sent to any node.
    Refused {
        /// The publication.
        ticket: Ticket,
        /// The reason.
        reason: Refusal,
    },
    /// The delivery of an own rumor. See [`Command::Follow`].
    HeardBy {
        /// The sequence number of the rumor.
        sequence: u64,
        /// How many nodes are known to have received it, this one included.
        heard: usize,
        /// How many live nodes are not known to have received it. In a joined network this covers
        /// all members, otherwise the neighbours.
        lacking: usize,
        /// Up to 32 of these nodes.
        missing: Vec<NodeId>,
    },
    /// This peer is a neighbour now.
    NeighborUp(NodeId),
    /// A member has joined the network, left it or died.
    Member(Member),
    /// Another process uses the name of this node. This node is no member any more: it should
    /// stop, and needs a name of its own.
    NameTaken {
        /// The address of the other process.
        address: String,
    },
    /// The network has [`MEMBERS_MAX`] members without this node, which should stop.
    NetworkFull,
    /// For the driver: ask again which nodes are at the addresses for joining. The contact, or
    /// every known member, is gone or unreachable.
    ContactWanted,
    /// For the driver: keep a link to this peer from now on.
    LinkWanted {
        /// Its name.
        name: Name,
        /// Its address, as `host:port`.
        address: String,
    },
    /// For the driver: the gossip protocol no longer needs a link to this peer.
    LinkUnwanted(NodeId),
}

/// Why a rumor was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Refusal {
    /// It is larger than [`Config::rumor_bytes_max`].
    TooLarge,
    /// Too many own rumors are unconfirmed. See [`super::Gossip::accepts_rumors`].
    Full,
}

/// The state of the gossip protocol, for status output and metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Status {
    /// The linked neighbours, and whether each gets rumors (true) or only announcements.
    pub neighbors: Vec<(NodeId, bool)>,
    /// The number of rumors that are retained for repair.
    pub retained: usize,
    /// The size of the retained rumors.
    pub retained_bytes: usize,
    /// The number of known origins.
    pub origins: usize,
    /// The number of members that are alive, this node included; 0 with fixed neighbours.
    pub members: usize,
    /// The live members of the group.
    pub group: Vec<Member>,
    /// The last members of the group that died or left, latest first.
    pub gone: Vec<Member>,
    /// The number of rumors that a neighbour has and this node has not received yet.
    pub missing: u64,
    /// The number of different rumors received. Here and below, each chunk of a large rumor and
    /// each record of an origin counts as a rumor.
    pub received: u64,
    /// The number of received rumors that were known already.
    pub duplicates: u64,
    /// The number of rumors that had to be requested.
    pub repaired: u64,
    /// The number of own rumors that no neighbour has confirmed.
    pub unconfirmed: usize,
    /// The number of messages that were ignored because they are impossible.
    pub ignored: u64,
}
