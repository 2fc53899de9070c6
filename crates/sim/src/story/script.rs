//! The script language of `roundelay sim story` and the lecture, with one instruction per line.
//!
//! ```text
//! # What the story shows.                  a comment; every script begins with one
//! nodes p1 p2 p3                           names of the nodes, in the order of the list of members
//! parts lock order gossip                  protocols that the nodes run, besides creating a group
//! next p1 -> p3                            next node on the ring, if it is not the next in the list
//! open                                     no list of members: each node joins the group that it finds
//! without wait-for-majority                leave out a rule
//! mode circulate                           let the token circulate; by default it moves on demand
//! neighbors p1-p2 p2-p3                    neighbors for gossip; by default all nodes
//! gossip rumor 2                           rumor mongering with k = 2; by default a tree
//! latency 10ms                             latency of every message; by default 10ms
//! show pass ack                            messages to print, by kind or by protocol
//! founded by p1                            create the group before the transcript begins, at 1s
//! from 1s                                  begin the transcript at this time
//! at 1s p2: lock default                   a command: lock, share, try, unlock, send, publish, start,
//!                                          leave, status, force p3 p4, or `lock default for 800ms`
//! at 1s p3 pauses 2s                       also: crashes, restarts, restarts without disk
//! at 1s p3 cannot save                     the next write to disk fails, and the node stops
//! at 1s cut p1 -> p2 for 300ms             lose all messages from p1 to p2, including those in flight
//! at 1s drop pass p1 -> p2 sent at 995ms   lose one message; its kind is its first word in the transcript.
//!                                          Add `number 2` for the second one of that millisecond
//! at 1s jam p1 -> p2 for 300ms             hold messages back, and deliver them all at the end
//! at 1s slow p1 -> p2 by 20ms for 300ms    delay messages
//! at 1s double p1 -> p2 20ms later for 1ms deliver messages twice
//! at 1s split p1 p2 | p3 for 2s            disconnect groups of nodes from each other
//! at 1s+2 p3 crashes                       act after the first two events of that millisecond, not after all
//! do at 1s p3 crashes                      an action of the lecture's reader: the run goes on for 10s after it,
//!                                          and skips the lines that it has made impossible
//! until 3s                                 end of the run
//! ```

use super::{place::Place, rule::Rule};
use crate::words::NodeNames as _;
use roundelay_core::{
    gossip::Strategy,
    id::{Name, NodeId},
    mutation::Mutation,
    time::Time,
    tokenring::{Access, LockName, Mode, Wait},
    view::MEMBERS_MAX,
};
use std::{collections::BTreeSet, time::Duration};

/// The longest duration of a story.
const LONGEST: Duration = Duration::from_mins(10);
/// A group has recovered from a fault of a few seconds after this time.
const AFTERMATH: Duration = Duration::from_secs(10);
const NO_COMMENT: &str =
    "a script begins with a comment about what it shows, like \"# The holder of the lock dies\"";
const NO_END: &str = "the end is missing, or before the beginning; add a line like: until 10s";
const UNKNOWN_EVENT: &str = "unknown event; write one like p2 crashes, p2 pauses 2s or p2 restarts";
const UNKNOWN_FAULT: &str =
    "unknown network fault; write one like cut p1 -> p2, or split p1 | p2 p3";
const UNKNOWN_MESSAGE: &str = "unknown message; write one like drop pass p1 -> p2 sent at 995ms";
const EARLY_DROP: &str = "the message has not left yet; drop it at least 1ms after it is sent";
const UNKNOWN_COMMAND: &str =
    "unknown command; write one like lock default, send hello or publish hello";

/// A parsed script.
#[derive(Clone, Debug)]
pub struct Script {
    pub(super) nodes: Vec<Name>,
    pub(super) parts: BTreeSet<String>,
    /// For each node, the index of its successor on the ring.
    pub(super) next: Vec<usize>,
    pub(super) open: bool,
    pub(super) mutation: Option<Mutation>,
    pub(super) mode: Mode,
    pub(super) neighbors: Option<Vec<(NodeId, NodeId)>>,
    pub(super) strategy: Strategy,
    pub(super) latency: Duration,
    pub(super) show: BTreeSet<String>,
    pub(super) starter: Option<NodeId>,
    pub(super) from: Time,
    pub(super) until: Time,
    pub(super) timeline: Vec<Timed>,
}

/// A line that begins with `at`.
#[derive(Clone, Debug)]
pub(super) struct Timed {
    pub(super) at: Time,
    /// The exact place, if the line interrupts the events of its millisecond.
    pub(super) place: Option<Place>,
    /// The index among the actions of the reader, if the line is one.
    pub(super) by_reader: Option<usize>,
    pub(super) text: String,
    pub(super) action: Action,
}

impl Timed {
    /// Returns the time when a fault of the network begins to affect messages. Some messages of an interrupted
    /// millisecond have already arrived, so the fault spares all of them.
    pub(super) fn onset(&self) -> Time {
        self.place.map_or(self.at, Place::end)
    }
}

#[derive(Clone, Debug)]
pub(super) enum Action {
    Command(NodeId, Command),
    Pause(NodeId, Duration),
    Crash(NodeId),
    CannotSave(NodeId),
    Restart { node: NodeId, keeps_disk: bool },
    Fault(NetworkFault, Duration),
    Drop(MessageName),
}

#[derive(Clone, Debug)]
pub(super) enum Command {
    Start,
    Leave,
    /// The lock is kept for this duration, or until it is unlocked.
    Lock(LockName, Access, Wait, Option<Duration>),
    Unlock(LockName),
    Send(String),
    Publish(String),
    Force(Vec<Name>),
    Status,
}

/// A temporary fault of the network.
#[derive(Clone, Debug)]
pub(super) enum NetworkFault {
    Cut(NodeId, NodeId),
    Jam(NodeId, NodeId),
    Slow(NodeId, NodeId, Duration),
    Double(NodeId, NodeId, Duration),
    Split(Vec<Vec<NodeId>>),
}

impl NetworkFault {
    /// Whether this loses all messages from one node to another. A node on no side of a split reaches nobody.
    pub(super) fn blocks(&self, from: NodeId, to: NodeId) -> bool {
        match self {
            Self::Cut(sender, receiver) => (*sender, *receiver) == (from, to),
            Self::Split(sides) => !sides.iter().any(|it| it.contains(&from) && it.contains(&to)),
            Self::Jam(..) | Self::Slow(..) | Self::Double(..) => false,
        }
    }
}

/// Names one copy of a message. The loss of other messages does not change the name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MessageName {
    pub(super) kind: String,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    /// The time of its sending, in whole milliseconds.
    pub(super) sent: Time,
    /// Counts the messages that agree in all other fields, from 1.
    pub(super) number: usize,
}

impl MessageName {
    /// Returns the words that follow `drop`.
    pub(super) fn words(&self, script: &Script) -> String {
        let from = script.nodes.name(self.from);
        let to = script.nodes.name(self.to);
        let sent = self.sent.since(Time::ZERO).as_millis();

        let words = format!("{} {from} -> {to} sent at {sent}ms", self.kind);
        if self.number == 1 { words } else { format!("{words} number {}", self.number) }
    }
}

impl Script {
    /// Returns the nodes in the order of their list.
    pub fn nodes(&self) -> &[Name] {
        &self.nodes
    }

    /// Returns the beginning of the transcript.
    pub fn begin(&self) -> Time {
        self.from
    }

    /// Returns the end of the story.
    pub fn until(&self) -> Time {
        self.until
    }

    /// Leaves out a rule.
    pub fn without(self, rule: &str) -> Result<Self, String> {
        Ok(Self { mutation: Some(Rule::find(rule)?.mutation), ..self })
    }

    /// Restores the rule that is left out.
    #[must_use]
    pub fn with_all_rules(self) -> Self {
        Self { mutation: None, ..self }
    }

    /// Returns the rule that is left out.
    pub fn missing_rule(&self) -> Option<Rule> {
        self.mutation.map(Rule::of)
    }

    /// Adds an action of the reader, such as `at 2s p1 crashes`, like a line that begins with `do`.
    pub fn with_action(mut self, line: &str) -> Result<Self, String> {
        let words: Vec<&str> = line.split_whitespace().collect();
        self.add_action(&words).map_err(|reason| format!("{line}: {reason}"))?;
        Ok(self.arranged())
    }

    /// Returns the actions of the reader.
    pub(super) fn actions(&self) -> impl Iterator<Item = &Timed> {
        self.timeline.iter().filter(|line| line.by_reader.is_some())
    }

    fn add_action(&mut self, words: &[&str]) -> Result<(), String> {
        let ["at", at, words @ ..] = words else {
            return Err("an action begins with its time, like: at 2s p1 crashes".into());
        };

        let by_reader = Some(self.actions().count());
        self.timeline.push(Timed { by_reader, ..self.timed(at, words)? });
        Ok(())
    }

    /// Sorts the lines, and makes the story long enough to show the effect of each action.
    fn arranged(mut self) -> Self {
        self.timeline.sort_by_key(|line| (line.at, line.place));
        self.until = self.actions().map(|line| line.at + AFTERMATH).fold(self.until, Time::max);
        self
    }

    /// Returns the position of a node in the list.
    pub(super) fn position(&self, node: NodeId) -> usize {
        self.nodes
            .iter()
            .position(|name| name.id() == node)
            .expect("only the nodes of the script run")
    }

    /// Whether messages of this protocol and kind are shown.
    pub(super) fn shows(&self, protocol: &str, kind: &str) -> bool {
        // Messages that accompany heartbeats are shown only by their kind.
        let is_routine = matches!(kind, "stamp" | "beat" | "claim");
        !is_routine && self.show.contains(protocol) || self.show.contains(kind)
    }

    /// Parses a script. An error names the line and the reason.
    pub fn parse(text: &str) -> Result<Self, String> {
        if !text.trim_start().starts_with("# ") {
            return Err(NO_COMMENT.into());
        }
        let mut script = Self {
            nodes: Vec::new(),
            parts: BTreeSet::new(),
            next: Vec::new(),
            open: false,
            mutation: None,
            mode: Mode::Rest,
            neighbors: None,
            strategy: Strategy::Tree,
            latency: Duration::from_millis(10),
            show: BTreeSet::new(),
            starter: None,
            from: Time::ZERO,
            until: Time::ZERO,
            timeline: Vec::new(),
        };
        for (number, line) in text.lines().enumerate() {
            let words: Vec<&str> = line.split_whitespace().collect();
            let locate = |reason| format!("line {}: {line}: {reason}", number + 1);
            script.line(&words).map_err(locate)?;
        }
        if script.nodes.is_empty() {
            return Err("the nodes are missing; add a line like: nodes p1 p2 p3".into());
        }
        if script.until <= script.from {
            return Err(NO_END.into());
        }
        Ok(script.arranged())
    }

    fn line(&mut self, words: &[&str]) -> Result<(), String> {
        match words {
            [] | ["#", ..] => {}
            ["nodes", names @ ..] => {
                if !self.nodes.is_empty() || !(1..=MEMBERS_MAX).contains(&names.len()) {
                    return Err(format!("one line lists all nodes, at most {MEMBERS_MAX}"));
                }
                for name in names {
                    let name = Name::new(name).map_err(|error| error.to_string())?;
                    if self.nodes.contains(&name) {
                        return Err(format!("{name} is listed twice"));
                    }
                    self.nodes.push(name);
                }
                self.next = (0..names.len()).map(|node| (node + 1) % names.len()).collect();
            }
            ["parts", parts @ ..] => self.parts.extend(parts.iter().map(ToString::to_string)),
            ["show", kinds @ ..] => self.show.extend(kinds.iter().map(|kind| current_kind(kind))),
            ["next", from, "->", to] => {
                let (from, to) = (self.index(from)?, self.index(to)?);
                self.next[from] = to;
            }
            ["open"] => self.open = true,
            ["without" | "break", rule] => self.mutation = Some(Rule::find(rule)?.mutation),
            ["mode", "circulate"] => self.mode = Mode::Circulate,
            ["neighbors", pairs @ ..] => {
                let pair = |pair: &&str| {
                    let (a, b) =
                        pair.split_once('-').ok_or("write neighbors as pairs, like p1-p2")?;
                    Ok((self.node(a)?, self.node(b)?))
                };
                self.neighbors = Some(pairs.iter().map(pair).collect::<Result<_, String>>()?);
            }
            ["gossip", "rumor", k] => {
                self.strategy = Strategy::Rumor { k: k.parse().map_err(|_| "k must be a number")? };
            }
            ["latency", span] => self.latency = duration(span)?,
            ["founded", "by", node] => {
                self.starter = Some(self.node(node)?);
                self.from = time("1s")?;
            }
            ["from", at] => self.from = time(at)?,
            ["until", at] => self.until = time(at)?,
            ["at", at, words @ ..] => self.timeline.push(self.timed(at, words)?),
            ["do", words @ ..] => self.add_action(words)?,
            _ => return Err("unknown instruction".into()),
        }
        Ok(())
    }

    fn timed(&self, at: &str, words: &[&str]) -> Result<Timed, String> {
        let (at, place) = time_and_place(at)?;
        let action = self.action(words)?;

        let line = Timed { at, place, by_reader: None, text: words.join(" "), action };
        if matches!(&line.action, Action::Drop(name) if line.onset() <= name.sent) {
            return Err(EARLY_DROP.into());
        }
        Ok(line)
    }

    fn action(&self, words: &[&str]) -> Result<Action, String> {
        if let [node, words @ ..] = words
            && let Some(node) = node.strip_suffix(':')
        {
            return Ok(Action::Command(self.node(node)?, command(words)?));
        }
        if let [words @ .., "for", span] = words {
            return Ok(Action::Fault(self.network_fault(words)?, duration(span)?));
        }
        Ok(match words {
            [node, "pauses", span] => Action::Pause(self.node(node)?, duration(span)?),
            [node, "crashes"] => Action::Crash(self.node(node)?),
            [node, "cannot", "save"] => Action::CannotSave(self.node(node)?),
            [node, "restarts", disk @ ..] if matches!(disk, [] | ["without", "disk"]) => {
                Action::Restart { node: self.node(node)?, keeps_disk: disk.is_empty() }
            }
            ["drop", name @ ..] => Action::Drop(self.message_name(name)?),
            _ => return Err(UNKNOWN_EVENT.into()),
        })
    }

    fn message_name(&self, words: &[&str]) -> Result<MessageName, String> {
        let [kind, from, "->", to, "sent", "at", sent, rest @ ..] = words else {
            return Err(UNKNOWN_MESSAGE.into());
        };
        let number = match rest {
            [] => 1,
            ["number", number] => {
                number.parse().map_err(|_| format!("{number} is not a number"))?
            }
            _ => return Err(UNKNOWN_MESSAGE.into()),
        };

        Ok(MessageName {
            kind: current_kind(kind),
            from: self.node(from)?,
            to: self.node(to)?,
            sent: time(sent)?,
            number,
        })
    }

    fn network_fault(&self, words: &[&str]) -> Result<NetworkFault, String> {
        Ok(match words {
            ["cut", from, "->", to] => NetworkFault::Cut(self.node(from)?, self.node(to)?),
            ["jam", from, "->", to] => NetworkFault::Jam(self.node(from)?, self.node(to)?),
            ["slow", from, "->", to, "by", lag] => {
                NetworkFault::Slow(self.node(from)?, self.node(to)?, duration(lag)?)
            }
            ["double", from, "->", to, lag, "later"] => {
                NetworkFault::Double(self.node(from)?, self.node(to)?, duration(lag)?)
            }
            ["split", islands @ ..] => {
                let islands = islands.split(|word| *word == "|");
                let island = |names: &[&str]| names.iter().map(|name| self.node(name)).collect();
                NetworkFault::Split(islands.map(island).collect::<Result<_, String>>()?)
            }
            _ => return Err(UNKNOWN_FAULT.into()),
        })
    }

    fn index(&self, name: &str) -> Result<usize, String> {
        let place = self.nodes.iter().position(|node| node.as_str() == name);
        place.ok_or_else(|| format!("there is no node {name}"))
    }

    fn node(&self, name: &str) -> Result<NodeId, String> {
        Ok(self.nodes[self.index(name)?].id())
    }
}

fn command(words: &[&str]) -> Result<Command, String> {
    let lock = |name: &str| LockName::new(name).ok_or("this is not a valid name of a lock");
    Ok(match words {
        ["start"] => Command::Start,
        ["leave"] => Command::Leave,
        ["status"] => Command::Status,
        ["lock", name] => Command::Lock(lock(name)?, Access::Exclusive, Wait::Queue, None),
        ["lock", name, "for", span] => {
            Command::Lock(lock(name)?, Access::Exclusive, Wait::Queue, Some(duration(span)?))
        }
        ["share", name] => Command::Lock(lock(name)?, Access::Shared, Wait::Queue, None),
        ["try", name] => Command::Lock(lock(name)?, Access::Exclusive, Wait::Try, None),
        ["unlock", name] => Command::Unlock(lock(name)?),
        ["send", text @ ..] if !text.is_empty() => Command::Send(text.join(" ")),
        ["force", names @ ..] => {
            let name = |name: &&str| Name::new(name).or(Err("this is not a valid name of a node"));
            Command::Force(names.iter().map(name).collect::<Result<_, _>>()?)
        }
        ["publish", text @ ..] if !text.is_empty() => Command::Publish(text.join(" ")),
        _ => return Err(UNKNOWN_COMMAND.into()),
    })
}

/// Translates the former names of kinds of messages.
fn current_kind(kind: &str) -> String {
    match kind {
        "founding" => "bootstrap",
        "learn" => "catch-up",
        "lesson" => "catch-up-chunk",
        current => current,
    }
    .into()
}

/// Parses `1090ms`, or `1090ms+2`.
fn time_and_place(text: &str) -> Result<(Time, Option<Place>), String> {
    let Some((at, events)) = text.split_once('+') else { return Ok((time(text)?, None)) };

    let millisecond = time(at)?;
    let events = events
        .parse()
        .map_err(|_| format!("{text} has no number of events; write it like 500ms+2"))?;
    Ok((millisecond, Some(Place { millisecond, events })))
}

fn time(text: &str) -> Result<Time, String> {
    Ok(Time::ZERO + duration(text)?)
}

fn duration(text: &str) -> Result<Duration, String> {
    let (number, unit) = match text.strip_suffix("ms") {
        Some(number) => (number, 1),
        None => (text.strip_suffix('s').unwrap_or("-"), 1000),
    };
    let count: u64 =
        number.parse().map_err(|_| format!("{text} is not a time; write it like 500ms or 2s"))?;
    let span = count.checked_mul(unit).map(Duration::from_millis);
    span.filter(|span| *span <= LONGEST).ok_or_else(|| format!("{text} is too long"))
}
