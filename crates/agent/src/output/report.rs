//! What can be reported. The events and fields are a contract that scripts rely on.

use super::jobs::{DrainLine, JobLine, RunLine};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use serde::{Deserialize, Serialize, Serializer};

/// Something that happened, or the answer to a command.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Report {
    /// The files are read and the node listens. Peers may be absent; commands wait.
    Ready { node: String, listen: String },
    /// A view is in use. `shown` is how to say it to people.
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
    /// This part of the order has passed, and nobody keeps it.
    Missed { from: u64, to: u64 },
    /// The circulating token arrived. Hop 0 means that this node replaced a lost token, in either mode.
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
    /// A rumor, once per node.
    Rumor(Rumor),
    /// The next message of the order.
    Delivered(Message),
    /// The next message of the order, if it is not UTF-8.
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
    /// Something was refused, or went wrong.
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
    /// What `doctor` has looked at.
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

    /// What the demo has seen so far.
    Progress { seconds: u64, grants: u64, rumors: u64, messages: u64, violations: u64 },
    /// The demo found a promise broken.
    Violation { what: String },
    /// The tour has come here.
    Chapter { number: usize, of: usize, title: String, text: String },
    /// The tour has seen this, and checked it.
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

/// What the first message waits for: the clocks of some nodes must pass its time, and a majority must
/// have received it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct HeadWait {
    #[serde(serialize_with = "tenths")]
    pub waited_ms: f64,
    pub clocks: Vec<String>,
    pub receipts: Vec<String>,
}

/// A rumor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Rumor {
    pub origin: String,
    pub sequence: u64,
    pub hops: u32,
    /// What it is about, unless that is clear.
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
    /// The node that has sent the message, or that has come or gone.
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

/// A message in the order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Message {
    pub position: u64,
    pub time: u64,
    pub sender: String,
    pub sequence: u64,
    pub text: String,
}

/// A message that is not in the order yet.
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
    /// Linked and heard.
    Up,
    /// Not linked.
    Down,
    /// Linked and silent.
    Suspect,
    /// It said goodbye.
    Left,
}

/// Whether enough are heard.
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

/// What a peer of the ring knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "facts of their own, each a field for scripts")]
pub struct RingStatus {
    /// Whether the ring is made.
    pub started: bool,
    /// The number of the view, if this peer is in it.
    pub view: Option<u64>,
    /// Whether it hears enough of the others.
    pub quorum: bool,
    /// Whether this node has the token.
    pub token: bool,
    /// The fence, if the lock is held here.
    pub fence: Option<u64>,
    /// Whether the lock is wanted here.
    pub waiting: bool,
    /// The hops of the token when it was last here.
    pub hop: u64,
    /// Other nodes that want the lock, in order.
    pub wanted_by: Vec<String>,
    /// Where the token was passed last.
    pub passed_to: Option<String>,
    /// The absent node that blocks the ring.
    pub waiting_for: Option<String>,
}

/// What a node of the gossip knows.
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

/// A lock, as those know it that were asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LockLine {
    pub lock: String,
    /// The member that has it, or had it last.
    pub at: Option<String>,
    /// The fence, if it is held.
    pub fence: Option<u64>,
    /// How many wait for it.
    pub waiting: u64,
    /// The other members that want it, in order.
    pub wanted_by: Vec<String>,
    /// Whether several share it,
    pub shared: bool,
    /// and how many permits it has, if it has any.
    pub permits: Option<u32>,
    /// The current holders.
    pub holders: Vec<HolderLine>,
    /// If it waits for the lease of a lost member: how much longer at most, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease_ms: Option<u64>,
}

/// A holder of a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct HolderLine {
    pub member: String,
    pub fence: u64,
    /// Which permit it is, if the lock has permits.
    pub slot: Option<u32>,
    /// For how long it has it, in milliseconds, as far as that is known.
    pub held_ms: Option<u64>,
}

/// Somebody whom an agent knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MemberLine {
    pub name: String,
    /// Where its peers reach it, as far as that is known.
    pub address: Option<String>,
    pub role: Role,
    pub state: PeerState,
}

/// What somebody is in a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// It is in the view.
    Member,
    /// It takes part in the gossip, and uses a member for the rest.
    Observer,
    /// It is not, or not yet.
    Outside,
}

/// What `doctor` has found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub check: Check,
    /// Which member; empty if it is about none, or about all.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub of: String,
    pub ok: bool,
    /// What is so, or what is wrong and what to do.
    pub text: String,
}

/// What `doctor` looks at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Check {
    /// Whether the agent is in its group.
    Group,
    /// Whether a member is reached, and reaches the agent.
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
    /// Where the value is set: a variable, or a place in a file. Without one it is the default.
    pub origin: Option<String>,
}

/// The state of an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct AgentStatus {
    pub node: String,
    pub listen: String,
    pub version: String,
    /// The number of the view, if it is in one.
    pub view: Option<u64>,
    /// Whether it hears enough of the members.
    pub quorum: bool,
    /// Members that must start before the group can begin.
    pub waiting_for: Vec<String>,
    /// Members that are missing.
    pub missing: Vec<MissingLine>,
    /// The last position that it has delivered.
    pub position: u64,
    /// The member that delays the next message, if the delay is long.
    pub order_wait: Option<WaitLine>,
    /// The member that it uses, if it is an observer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub through: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub draining: Option<DrainLine>,
}

/// A member that the order waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct WaitLine {
    pub member: String,
    /// How long it has by now, in milliseconds.
    pub waited_ms: Option<u64>,
}

/// A member that an agent does not hear.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MissingLine {
    pub name: String,
    /// Whether it is in the view, and counts for the majority.
    pub member: bool,
    /// For how long it has said nothing, in milliseconds, if it ever has.
    pub silent_ms: Option<u64>,
}

/// The clocks of the order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Clock {
    pub time: u64,
    pub position: u64,
    pub members: Vec<MemberClock>,
}

/// What has been heard of a member's clock.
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

/// One digit after the point is as much as anybody can use.
#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn tenths<S: Serializer>(value: &f64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64((value * 10.0).round() / 10.0)
}

#[expect(clippy::ref_option, reason = "serde asks for it like this")]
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
    fn who_has_not_heard_a_rumor_is_named_if_that_was_asked() {
        let reach = Reach { heard: 2, lacking: 1, missing: vec!["p3".into()] };
        for (reach, json) in [
            (None, r#"{"event":"published","sequence":3}"#),
            (
                Some(reach),
                r#"{"event":"published","sequence":3,"heard":2,"lacking":1,"missing":["p3"]}"#,
            ),
        ] {
            assert_eq!(to_json(&Report::Published { sequence: 3, reach }), json);
        }
    }

    fn rumor(topic: Option<String>, text: String) -> Rumor {
        Rumor { origin: "p2".into(), sequence: 3, hops: 2, topic, text, base64: None }
    }

    #[test]
    fn the_contract() {
        let text = "a \"b\"\u{1b}[2J\u{7f}\u{9b}\u{202e}".to_owned();
        let delivered =
            Message { position: 9, time: 31, sender: "p2".into(), sequence: 4, text: "x".into() };
        let unheard = || vec!["p3".into()];
        let quorum = |state| Report::Quorum { state, unheard: unheard(), force: "force" };
        for (report, json) in [
            (
                Report::Ready { node: "p1".into(), listen: "127.0.0.1:7001".into() },
                r#"{"event":"ready","node":"p1","listen":"127.0.0.1:7001"}"#,
            ),
            (
                Report::View { number: 1, members: vec!["p1".into()], shown: "…".into() },
                r#"{"event":"view","number":1,"members":["p1"]}"#,
            ),
            (quorum(QuorumState::Lost), r#"{"event":"quorum","state":"lost"}"#),
            (quorum(QuorumState::Regained), r#"{"event":"quorum","state":"regained"}"#),
            (Report::Loss { after: 41 }, r#"{"event":"loss","after":41}"#),
            (
                Report::Lost { lock: "default".into(), fence: 4, reason: "why".into() },
                r#"{"event":"lost","lock":"default","fence":4,"reason":"why"}"#,
            ),
            (
                Report::Token { view: 1, hop: 17, from: "p1".into() },
                r#"{"event":"token","view":1,"hop":17,"from":"p1"}"#,
            ),
            (
                Report::Acquired { lock: "default".into(), fence: 4, waited_ms: 12.345 },
                r#"{"event":"acquired","lock":"default","fence":4,"waited_ms":12.3}"#,
            ),
            (
                Report::Released { lock: "default".into(), fence: 4 },
                r#"{"event":"released","lock":"default","fence":4}"#,
            ),
            (
                Report::Rumor(rumor(Some("deploys".into()), "v2".into())),
                r#"{"event":"rumor","origin":"p2","sequence":3,"hops":2,"topic":"deploys","text":"v2"}"#,
            ),
            (
                Report::Rumor(rumor(None, text)),
                r#"{"event":"rumor","origin":"p2","sequence":3,"hops":2,"text":"a \"b\"\u001b[2J\u007f\u009b\u202e"}"#,
            ),
            (
                Report::Delivered(delivered),
                r#"{"event":"delivered","position":9,"time":31,"sender":"p2","sequence":4,"text":"x"}"#,
            ),
            (
                Report::Peer { name: "p3".into(), state: PeerState::Suspect },
                r#"{"event":"peer","name":"p3","state":"suspect"}"#,
            ),
            (
                Report::Queue(Queue {
                    waiting_for: Some("p4".into()),
                    waited_ms: Some(320.0),
                    head: None,
                    messages: Vec::new(),
                }),
                r#"{"event":"queue","waiting_for":"p4","waited_ms":320.0,"head":null,"messages":[]}"#,
            ),
            (Report::Error { message: "no".into() }, r#"{"event":"error","message":"no"}"#),
            (
                Report::Summary { nodes: 5, grants: 1, rumors: 2, messages: 3, violations: 0 },
                r#"{"event":"summary","nodes":5,"grants":1,"rumors":2,"messages":3,"violations":0}"#,
            ),
        ] {
            assert_eq!(to_json(&report), json);
        }
    }
}
