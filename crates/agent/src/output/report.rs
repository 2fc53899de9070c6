//! The reports that programs print. Scripts rely on the JSON events and fields.

use super::{
    jobs::{DrainLine, JobLine, RunLine},
    stray::OtherGroup,
};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use serde::{Deserialize, Serialize, Serializer};

/// Something that happened, or the answer to a command.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Report {
    /// The node listens. Its peers may still be absent.
    Ready { node: String, listen: String },
    /// A view was installed. `shown` is its text for people.
    View {
        number: u64,
        members: Vec<String>,
        #[serde(skip)]
        shown: String,
    },
    /// This node lost or regained its connections to a quorum of its view.
    Quorum {
        state: QuorumState,
        #[serde(skip)]
        unheard: Vec<String>,
        /// The recovery command to recommend; empty if an unreachable member still answers.
        #[serde(skip)]
        force: &'static str,
    },
    /// Messages after this position may be lost.
    Loss { after: u64 },
    /// These ordered messages were not delivered here, and no member stores them any longer.
    Missed { from: u64, to: u64 },
    /// The token has arrived. Hop 0 means that this node has replaced a lost token.
    Token { view: u64, hop: u64, from: String },
    /// This node has the lock.
    Acquired {
        lock: String,
        fence: u64,
        #[serde(serialize_with = "tenths")]
        waited_ms: f64,
    },
    /// This node released the lock.
    Released { lock: String, fence: u64 },
    /// This node lost the lock, which no longer protects anything.
    Lost { lock: String, fence: u64, reason: String },
    /// A rumor was delivered.
    Rumor(Rumor),
    /// An ordered message was delivered.
    Delivered(Message),
    /// An ordered message that is not UTF-8 was delivered.
    #[serde(rename = "delivered")]
    DeliveredBytes {
        #[serde(flatten)]
        message: Message,
        base64: String,
    },
    /// A message was written to a file.
    Saved {
        path: String,
        bytes: usize,
        origin: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        topic: Option<String>,
    },
    /// A handler has exited.
    Handled(Handled),
    /// A peer's state changed.
    Peer { name: String, state: PeerState },
    /// A command was refused, or an operation has failed.
    Error { message: String },

    /// The operation waits for these absent peers.
    Waiting {
        #[serde(rename = "for")]
        names: Vec<String>,
        #[serde(skip)]
        addresses: Vec<String>,
    },
    /// Answers `ring`.
    Ring { members: Vec<String>, started: bool, next: String },
    /// Answers `status` in tokenring.
    #[serde(rename = "status")]
    RingStatus(RingStatus),
    /// Answers `/status` in gossip.
    #[serde(rename = "status")]
    RumorStatus(RumorStatus),
    /// Answers `/peers`.
    Peers { peers: Vec<PeerLine> },
    /// Answers `/rumors`.
    Rumors { rumors: Vec<Rumor> },
    /// Answers `/clock`.
    Clock(Clock),
    /// Answers `/queue`.
    Queue(Queue),
    /// Answers `/history`.
    History { messages: Vec<Message> },

    /// Answers `locks`.
    Locks {
        locks: Vec<LockLine>,
        /// Members that did not answer.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        silent: Vec<String>,
        /// Members that leave when their clients have released their locks.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        draining: Vec<String>,
    },
    /// Answers `jobs`.
    Jobs { jobs: Vec<JobLine> },
    /// The job is not due, because this run has succeeded.
    Skipped {
        lock: String,
        #[serde(flatten)]
        success: RunLine,
    },
    /// The job runs again, because this run did not report back.
    Unfinished {
        lock: String,
        #[serde(flatten)]
        run: RunLine,
    },
    /// The agent waits for commands before it leaves.
    Draining(DrainLine),
    /// Answers `members`.
    Members { view: u64, members: Vec<MemberLine> },
    /// Answers `status` of an agent.
    #[serde(rename = "status")]
    AgentStatus(AgentStatus),
    /// The result of one check of `doctor`.
    Checked(Finding),
    /// Answers `config show`.
    Settings { file: Option<String>, settings: Vec<Setting> },
    /// Answers `publish`, with the coverage if the caller asked for it.
    Published {
        sequence: u64,
        #[serde(flatten)]
        reach: Option<Reach>,
    },
    /// Answers `send`: the message has this position.
    Sent { position: u64 },

    /// The totals of the demo so far.
    Progress { seconds: u64, grants: u64, rumors: u64, messages: u64, violations: u64 },
    /// The demo has found a violated guarantee.
    Violation { what: String },
    /// A chapter of the tour begins.
    Chapter { number: usize, of: usize, title: String, text: String },
    /// A check of the tour has passed.
    Seen { what: String },
    /// The end of the demo.
    Summary { nodes: usize, grants: u64, rumors: u64, messages: u64, violations: u64 },
    /// A node of the demo stopped working, with the totals of its work.
    Rested { grants: u64, rumors: u64, messages: u64 },
}

/// Messages that have no position yet, and the nodes that delay them.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Queue {
    /// The node that delays the first message most, and for how long.
    pub waiting_for: Option<String>,
    #[serde(serialize_with = "tenths_if_any")]
    pub waited_ms: Option<f64>,
    /// Everything that the first message waits for.
    pub head: Option<HeadWait>,
    pub messages: Vec<Queued>,
}

/// The members that the first message waits for: their clocks must pass its time, and a majority
/// must have received it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct HeadWait {
    #[serde(serialize_with = "tenths")]
    pub waited_ms: f64,
    pub clocks: Vec<String>,
    pub receipts: Vec<String>,
}

/// A delivered rumor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Rumor {
    pub origin: String,
    pub sequence: u64,
    pub hops: u32,
    /// Omitted for the default topic, or if the user has named the topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    pub text: String,
    /// The exact content, if it is not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub base64: Option<String>,
}

impl From<roundelay::Rumor> for Rumor {
    fn from(rumor: roundelay::Rumor) -> Self {
        let (text, base64) = text_and_base64(&rumor.payload);
        Self {
            origin: rumor.origin,
            sequence: rumor.sequence,
            hops: rumor.hops,
            topic: (!rumor.topic.is_default()).then(|| rumor.topic.to_string()),
            text,
            base64,
        }
    }
}

/// A payload as text, and also in Base64 if the text cannot represent it.
pub fn text_and_base64(payload: &[u8]) -> (String, Option<String>) {
    match str::from_utf8(payload) {
        Ok(text) => (text.to_owned(), None),
        Err(_) => (String::from_utf8_lossy(payload).into(), Some(BASE64_STANDARD.encode(payload))),
    }
}

/// One run of a handler.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Handled {
    /// The sender of the message, or the node whose state has changed.
    pub origin: String,
    pub id: Option<String>,
    pub attempt: u64,
    pub ok: bool,
    pub code: Option<i32>,
    pub signal: Option<i32>,
    pub timed_out: bool,
    pub took_ms: u64,
    /// The pause before the next attempt, if there is one.
    pub retry_ms: Option<u64>,
    /// Names the message for people.
    #[serde(skip)]
    pub subject: String,
}

/// How many nodes have received a rumor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Reach {
    pub heard: u64,
    pub lacking: u64,
    /// Nodes that have not received it; only the first ones if there are many.
    pub missing: Vec<String>,
}

/// A delivered ordered message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Message {
    pub position: u64,
    pub time: u64,
    pub sender: String,
    pub sequence: u64,
    pub text: String,
}

/// An ordered message that has no position yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Queued {
    pub time: u64,
    pub sender: String,
    pub sequence: u64,
    pub text: String,
}

/// The state of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PeerState {
    /// The peer is connected and responds.
    Up,
    /// The peer is not connected.
    Down,
    /// The peer is connected, but does not respond.
    Suspect,
    /// The peer has announced that it leaves.
    Left,
}

/// A change in whether a majority is reachable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum QuorumState {
    Lost,
    Regained,
}

/// A peer, as `/peers` shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PeerLine {
    pub name: String,
    pub address: String,
    pub state: PeerState,
    /// In gossip: whether rumors are pushed to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pushed: Option<bool>,
}

/// The status of a `tokenring` node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "each one is a JSON field")]
pub struct RingStatus {
    /// Whether the group has been created.
    pub started: bool,
    /// The number of the view, if this peer is in it.
    pub view: Option<u64>,
    /// Whether a majority is reachable.
    pub quorum: bool,
    /// Whether this node has the token.
    pub token: bool,
    /// The fencing token, if this node holds the lock.
    pub fence: Option<u64>,
    /// Whether this node waits for the lock.
    pub waiting: bool,
    /// The hop count of the token when it was last here.
    pub hop: u64,
    /// Other nodes that want the lock, in order.
    pub wanted_by: Vec<String>,
    /// The node that this one last passed the token to.
    pub passed_to: Option<String>,
    /// The absent node that blocks the ring.
    pub waiting_for: Option<String>,
}

/// The status of a `gossip` node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RumorStatus {
    pub neighbors: Vec<String>,
    /// Texts that are not published yet.
    pub waiting: usize,
    pub said: u64,
    pub heard: u64,
    pub duplicates: u64,
    pub repaired: u64,
    pub missing: u64,
    pub retained: usize,
    pub retained_bytes: usize,
}

/// The state of a lock, combined from the members that have answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LockLine {
    pub lock: String,
    /// The member that has the token, or had it last.
    pub at: Option<String>,
    /// The fencing token, if the lock is held.
    pub fence: Option<u64>,
    /// The number of waiting clients.
    pub waiting: u64,
    /// The other members that have requested the token, in order.
    pub wanted_by: Vec<String>,
    /// Whether the lock is held in shared mode.
    pub shared: bool,
    /// The number of permits, if the lock is a semaphore.
    pub permits: Option<u32>,
    pub holders: Vec<HolderLine>,
    /// The longest remaining wait for the lease of a lost member, if there is such a wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease_ms: Option<u64>,
}

/// A holder of a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct HolderLine {
    pub member: String,
    pub fence: u64,
    /// The number of the permit, if the lock is a semaphore.
    pub slot: Option<u32>,
    /// How long the lock has been held, if that is known.
    pub held_ms: Option<u64>,
}

/// A node that an agent knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MemberLine {
    pub name: String,
    /// The address that its peers dial, if that is known.
    pub address: Option<String>,
    pub role: Role,
    pub state: PeerState,
}

/// The role of a node in a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// The node is in the view.
    Member,
    /// The node takes part in gossip, and uses a member for locks and ordered messages.
    Observer,
    /// The node is neither in the view nor an observer.
    Outside,
}

/// The result of a check of `doctor`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub check: Check,
    /// The member that was checked. Empty if the check is not about one member.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub of: String,
    pub ok: bool,
    /// The observation, with a remedy if there is a problem.
    pub text: String,
}

/// The checks of `doctor`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Check {
    /// Whether the agent is in its group.
    Group,
    /// Whether a member and the agent can reach each other.
    Member,
    Versions,
    Clocks,
    Certificate,
    Disk,
}

/// A setting of the agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Setting {
    /// The name of its flag.
    pub name: String,
    pub value: Option<String>,
    /// The environment variable or the position in a file. None for a default.
    pub origin: Option<String>,
}

/// The state of an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct AgentStatus {
    pub node: String,
    pub listen: String,
    pub version: String,
    /// The view number, or None outside a group.
    pub view: Option<u64>,
    /// Whether a majority is reachable.
    pub quorum: bool,
    /// Whether locks and messages wait for a change of the members.
    pub changing: bool,
    /// Members that must start before the group can begin.
    pub waiting_for: Vec<String>,
    /// Nodes that do not respond.
    pub missing: Vec<MissingLine>,
    /// The position of the last ordered message.
    pub position: u64,
    /// The member that delays the next message, if the delay is long.
    pub order_wait: Option<WaitLine>,
    /// The member that an observer is connected to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub through: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub draining: Option<DrainLine>,
    /// The other group at a join address, if the agent is a stray.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub joins_other: Option<OtherGroup>,
    /// Nodes of other groups that try to join through the agent.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub strays: Vec<OtherGroup>,
}

impl AgentStatus {
    /// Explains why the agent, or the member of an observer, grants nothing, if it is a stray.
    pub fn stray_problem(&self) -> Option<String> {
        Some(self.joins_other.as_ref()?.stops(self.through.as_ref().unwrap_or(&self.node)))
    }
}

/// A member that delays ordered messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct WaitLine {
    pub member: String,
    pub waited_ms: Option<u64>,
}

/// A node that does not respond to an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MissingLine {
    pub name: String,
    /// Whether the node is in the view, and so counts for the majority.
    pub member: bool,
    /// The time since its last message, if it has ever sent one.
    pub silent_ms: Option<u64>,
}

/// The Lamport clocks that a node knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Clock {
    pub time: u64,
    pub position: u64,
    pub members: Vec<MemberClock>,
}

/// The last known Lamport time of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MemberClock {
    pub name: String,
    pub time: u64,
}

impl From<roundelay::PeerState> for PeerState {
    fn from(state: roundelay::PeerState) -> Self {
        match state {
            roundelay::PeerState::Up => Self::Up,
            roundelay::PeerState::Down => Self::Down,
            roundelay::PeerState::Suspect => Self::Suspect,
            roundelay::PeerState::Left => Self::Left,
        }
    }
}

impl From<roundelay::MemberState> for PeerState {
    fn from(state: roundelay::MemberState) -> Self {
        match state {
            roundelay::MemberState::Alive => Self::Up,
            roundelay::MemberState::Dead => Self::Down,
            roundelay::MemberState::Left => Self::Left,
        }
    }
}

/// Rounds to one decimal place.
#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn tenths<S: Serializer>(value: &f64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64((value * 10.0).round() / 10.0)
}

#[expect(clippy::ref_option, reason = "serde passes a reference")]
fn tenths_if_any<S: Serializer>(number: &Option<f64>, to: S) -> Result<S::Ok, S::Error> {
    match number {
        Some(number) => tenths(number, to),
        None => to.serialize_none(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::to_json;

    #[test]
    fn json_format_is_stable() {
        let check = |report: Report, json: &str| assert_eq!(to_json(&report), json);
        let (p1, lock) = (|| "p1".to_owned(), || "default".to_owned());
        let ready = Report::Ready { node: p1(), listen: "127.0.0.1:7001".into() };
        check(ready, r#"{"event":"ready","node":"p1","listen":"127.0.0.1:7001"}"#);
        let view = Report::View { number: 1, members: vec![p1()], shown: "…".into() };
        check(view, r#"{"event":"view","number":1,"members":["p1"]}"#);
        let quorum = |state| Report::Quorum { state, unheard: vec![p1()], force: "force" };
        check(quorum(QuorumState::Lost), r#"{"event":"quorum","state":"lost"}"#);
        check(quorum(QuorumState::Regained), r#"{"event":"quorum","state":"regained"}"#);
        let peer = Report::Peer { name: p1(), state: PeerState::Suspect };
        check(peer, r#"{"event":"peer","name":"p1","state":"suspect"}"#);

        let token = Report::Token { view: 1, hop: 17, from: p1() };
        check(token, r#"{"event":"token","view":1,"hop":17,"from":"p1"}"#);
        let acquired = Report::Acquired { lock: lock(), fence: 4, waited_ms: 12.345 };
        check(acquired, r#"{"event":"acquired","lock":"default","fence":4,"waited_ms":12.3}"#);
        let released = Report::Released { lock: lock(), fence: 4 };
        check(released, r#"{"event":"released","lock":"default","fence":4}"#);
        let lost = Report::Lost { lock: lock(), fence: 4, reason: "why".into() };
        check(lost, r#"{"event":"lost","lock":"default","fence":4,"reason":"why"}"#);

        let rumor = |topic, text: &str| {
            let text = text.into();
            Report::Rumor(Rumor { origin: p1(), sequence: 3, hops: 2, topic, text, base64: None })
        };
        let json = r#"{"event":"rumor","origin":"p1","sequence":3,"hops":2,"topic":"deploys","text":"v2"}"#;
        check(rumor(Some("deploys".into()), "v2"), json);
        let json = r#"{"event":"rumor","origin":"p1","sequence":3,"hops":2,"text":"a \"b\"\u001b[2J\u007f\u009b\u202e"}"#;
        check(rumor(None, "a \"b\"\u{1b}[2J\u{7f}\u{9b}\u{202e}"), json);
        let published = |reach| Report::Published { sequence: 3, reach };
        check(published(None), r#"{"event":"published","sequence":3}"#);
        let json = r#"{"event":"published","sequence":3,"heard":2,"lacking":1,"missing":["p1"]}"#;
        check(published(Some(Reach { heard: 2, lacking: 1, missing: vec![p1()] })), json);

        let message =
            Message { position: 9, time: 31, sender: p1(), sequence: 4, text: "x".into() };
        let json =
            r#"{"event":"delivered","position":9,"time":31,"sender":"p1","sequence":4,"text":"x"}"#;
        check(Report::Delivered(message), json);
        let queue = Queue { waiting_for: Some(p1()), waited_ms: Some(320.0), ..Queue::default() };
        let json =
            r#"{"event":"queue","waiting_for":"p1","waited_ms":320.0,"head":null,"messages":[]}"#;
        check(Report::Queue(queue), json);
        check(Report::Loss { after: 41 }, r#"{"event":"loss","after":41}"#);

        check(Report::Error { message: "no".into() }, r#"{"event":"error","message":"no"}"#);
        let json =
            r#"{"event":"summary","nodes":5,"grants":1,"rumors":2,"messages":3,"violations":0}"#;
        check(Report::Summary { nodes: 5, grants: 1, rumors: 2, messages: 3, violations: 0 }, json);
    }
}
