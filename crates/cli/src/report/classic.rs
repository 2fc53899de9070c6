//! The reports of the classic programs: `tokenring`, `gossip` and `multicast`.

use super::{LIST_MAX, fencing_token, names, tenths, tenths_if_any, waited};
use roundelay_program::output::{Message, PeerLine, Printable, Rumor, escape, fence_fields};
use serde::Serialize;

/// An event of `tokenring`, or the answer to a command that the user has typed.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(crate) enum ClassicReport {
    /// The token has arrived. Hop 0 means that this node has replaced a lost token.
    Token { view: u64, hop: u64, from: String },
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
}

/// The status of a `tokenring` node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "each one is a JSON field")]
pub(crate) struct RingStatus {
    /// Whether the group has been created.
    pub(crate) started: bool,
    /// The number of the view, if this peer is in it.
    pub(crate) view: Option<u64>,
    /// Whether a majority is reachable.
    pub(crate) quorum: bool,
    /// Whether this node has the token.
    pub(crate) token: bool,
    /// The fencing token, if this node holds the lock.
    #[serde(flatten, serialize_with = "fence_fields")]
    pub(crate) fence: Option<u64>,
    /// Whether this node waits for the lock.
    pub(crate) waiting: bool,
    /// The hop count of the token when it was last here.
    pub(crate) hop: u64,
    /// Other nodes that want the lock, in order.
    pub(crate) wanted_by: Vec<String>,
    /// The node that this one last passed the token to.
    pub(crate) passed_to: Option<String>,
    /// The absent node that blocks the ring.
    pub(crate) waiting_for: Option<String>,
}

/// The status of a `gossip` node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct RumorStatus {
    pub(crate) neighbors: Vec<String>,
    /// Texts that are not published yet.
    pub(crate) waiting: usize,
    pub(crate) said: u64,
    pub(crate) heard: u64,
    pub(crate) duplicates: u64,
    pub(crate) repaired: u64,
    pub(crate) missing: u64,
    pub(crate) retained: usize,
    pub(crate) retained_bytes: usize,
}

/// The Lamport clocks that a node knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Clock {
    pub(crate) time: u64,
    pub(crate) position: u64,
    pub(crate) members: Vec<MemberClock>,
}

/// The last known Lamport time of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct MemberClock {
    pub(crate) name: String,
    pub(crate) time: u64,
}

/// Messages that have no position yet, and the nodes that delay them.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct Queue {
    /// The node that delays the first message most, and for how long.
    pub(crate) waiting_for: Option<String>,
    #[serde(serialize_with = "tenths_if_any")]
    pub(crate) waited_ms: Option<f64>,
    /// Everything that the first message waits for.
    pub(crate) head: Option<HeadWait>,
    pub(crate) messages: Vec<Queued>,
}

/// The members that the first message waits for: their clocks must pass its time, and a majority
/// must have received it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct HeadWait {
    #[serde(serialize_with = "tenths")]
    pub(crate) waited_ms: f64,
    pub(crate) clocks: Vec<String>,
    pub(crate) receipts: Vec<String>,
}

/// An ordered message that has no position yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Queued {
    pub(crate) time: u64,
    pub(crate) sender: String,
    pub(crate) sequence: u64,
    pub(crate) text: String,
}

impl Printable for ClassicReport {
    fn describe(&self) -> String {
        match self {
            Self::Token { hop, from, .. } => format!("token: hop {hop} from {}", escape(from)),
            Self::Ring { members, started, next } => describe_ring(members, *started, next),
            Self::RingStatus(status) => status.describe(fencing_token),
            Self::RumorStatus(status) => rumor_status(status),
            Self::Peers { peers } => list(peers, "no peers", describe_peer),
            Self::Rumors { rumors } => list(rumors, "no rumors yet", Rumor::describe),
            Self::Clock(clock) => describe_clock(clock),
            Self::Queue(queue) => describe_queue(queue),
            Self::History { messages } => list(messages, "no messages yet", Message::describe),
        }
    }
}

/// Lists names as a ring: "p1 → p2 → p1".
pub(crate) fn circle(names: &[String]) -> String {
    let first = names.first().map_or("", String::as_str);
    format!("{} → {first}", names.join(" → "))
}

fn describe_ring(members: &[String], started: bool, next: &str) -> String {
    if started {
        return escape(&circle(members));
    }
    format!("not started; peers: {}; next after this one: {}", names(members), escape(next))
}

impl RingStatus {
    /// The status for people. `name_fence` returns the words for the fencing token.
    pub(crate) fn describe(&self, name_fence: impl Fn(u64) -> String) -> String {
        if self.started && self.view.is_none() {
            return "the ring was started, and this peer waits to join it".into();
        }
        if !self.started {
            return "the ring has not started; type start at any one peer".into();
        }

        let mut lines = vec![match (self.fence, &self.passed_to) {
            (Some(fence), _) => format!("you have the lock ({})", name_fence(fence)),
            _ if self.token => format!("this peer has the token (hop {})", self.hop),
            (_, Some(name)) => format!("this peer passed the token on to {}", escape(name)),
            (_, None) => "this peer has not had the token yet".into(),
        }];

        if self.waiting {
            lines.push("you are waiting for the lock".into());
        }
        if !self.wanted_by.is_empty() {
            lines.push(format!("wanted by {}", names(&self.wanted_by)));
        }
        if let Some(name) = &self.waiting_for {
            lines.push(format!("waiting for {} to respond", escape(name)));
        }
        lines.join("\n")
    }
}

fn rumor_status(status: &RumorStatus) -> String {
    let RumorStatus { neighbors, waiting, said, heard, repaired, missing, .. } = status;
    let neighbors = if neighbors.is_empty() { "none".into() } else { names(neighbors) };
    format!(
        "connected neighbors: {neighbors}\n\
         rumors: {said} sent, {waiting} waiting to be sent, {heard} received, {repaired} repaired, {missing} missing\n\
         duplicates received: {}\nstored for other peers: {} ({} bytes)",
        status.duplicates, status.retained, status.retained_bytes
    )
}

fn describe_peer(peer: &PeerLine) -> String {
    let PeerLine { name, address, state, pushed } = peer;
    let role = match pushed {
        None => "",
        Some(true) => ", receives rumors from this peer",
        Some(false) => ", receives only digests from this peer",
    };
    format!("{} ({address}) {}{role}", escape(name), state.describe())
}

fn describe_clock(clock: &Clock) -> String {
    let Clock { time, position, members } = clock;
    let heard: Vec<String> =
        members.iter().map(|member| format!("{} {}", escape(&member.name), member.time)).collect();
    format!("Lamport time {time}, position {position}; clocks of all peers: {}", heard.join(", "))
}

fn describe_queue(queue: &Queue) -> String {
    let queued = |message: &Queued| {
        format!("time {}  {}: {}", message.time, escape(&message.sender), escape(&message.text))
    };
    let mut lines = vec![list(&queue.messages, "the queue is empty", queued)];

    if let (Some(name), Some(ms)) = (&queue.waiting_for, queue.waited_ms) {
        let name = escape(name);
        let waited = waited(ms);
        lines.push(format!("the first message has been waiting for {name} for {waited}"));
    }

    if let Some(head) = &queue.head {
        let missing = [("clocks", &head.clocks), ("acknowledgements", &head.receipts)];
        let missing = missing.iter().filter(|(_, of)| !of.is_empty());
        let missing: Vec<String> =
            missing.map(|(what, of)| format!("{what} of {}", names(of))).collect();
        if !missing.is_empty() {
            lines.push(format!("missing for {}: {}", waited(head.waited_ms), missing.join("; ")));
        }
    }
    lines.join("\n")
}

/// Formats the last items of a list, one per line.
fn list<T>(items: &[T], none: &str, describe: impl Fn(&T) -> String) -> String {
    if items.is_empty() {
        return none.into();
    }

    let left_out = items.len().saturating_sub(LIST_MAX);
    let earlier = (left_out > 0).then(|| format!("… {left_out} earlier"));
    earlier.into_iter().chain(items[left_out..].iter().map(describe)).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_program::output::to_json;

    fn rumors(rumor: Rumor, count: usize) -> ClassicReport {
        ClassicReport::Rumors { rumors: vec![rumor; count] }
    }

    fn rumor(origin: &str, text: &str) -> Rumor {
        Rumor {
            origin: origin.into(),
            sequence: 1,
            hops: 1,
            topic: None,
            text: text.into(),
            ..Rumor::default()
        }
    }

    #[test]
    fn json_format_is_stable() {
        let token = ClassicReport::Token { view: 1, hop: 17, from: "p1".into() };
        assert_eq!(to_json(&token), r#"{"event":"token","view":1,"hop":17,"from":"p1"}"#);

        let queue =
            Queue { waiting_for: Some("p1".into()), waited_ms: Some(320.0), ..Queue::default() };
        let json =
            r#"{"event":"queue","waiting_for":"p1","waited_ms":320.0,"head":null,"messages":[]}"#;
        assert_eq!(to_json(&ClassicReport::Queue(queue)), json);
    }

    #[test]
    fn reports_are_sentences() {
        let token = ClassicReport::Token { view: 1, hop: 17, from: "p1".into() };
        assert_eq!(token.describe(), "token: hop 17 from p1");

        let head = HeadWait {
            waited_ms: 400.0,
            clocks: vec!["p4".into()],
            receipts: vec!["p3".into(), "p4".into()],
        };
        let queue = Queue {
            waiting_for: Some("p4".into()),
            waited_ms: Some(320.0),
            head: Some(head),
            messages: Vec::new(),
        };
        assert_eq!(
            ClassicReport::Queue(queue).describe(),
            "the queue is empty\nthe first message has been waiting for p4 for 320 ms\n\
             missing for 400 ms: clocks of p4; acknowledgements of p3, p4"
        );
    }

    #[test]
    fn remote_texts_are_escaped() {
        let text = "\x1b]0;gotcha\x07";
        let rumor = Rumor { topic: Some("a\u{202e}b".into()), ..rumor("p\u{9b}", text) };
        let message = Message {
            position: 1,
            time: 1,
            sender: "a\x1b".into(),
            sequence: 1,
            text: text.into(),
        };

        for report in [rumors(rumor, 1), ClassicReport::History { messages: vec![message] }] {
            let shown = report.describe();
            assert!(!shown.chars().any(char::is_control), "{shown:?}");
        }
    }

    #[test]
    fn long_lists_show_their_end() {
        let shown = rumors(rumor("a", "x"), 150).describe();
        assert!(shown.starts_with("… 50 earlier\n"));
        assert_eq!(shown.lines().count(), 101);
    }

    #[test]
    fn circle_ends_with_first_name() {
        assert_eq!(circle(&["a".into(), "b".into()]), "a → b → a");
    }
}
