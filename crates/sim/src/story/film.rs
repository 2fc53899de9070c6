//! A story as a film: the state of each member over time, the messages in flight, and one sentence for each event.
//!
//! An invariant usually fails before anything visible goes wrong: a second token exists before a second member
//! holds the lock. So a film continues after a violation, until the harm can be seen.
//!
//! Times are in milliseconds. Events of the same virtual time are a tiny fraction apart, so that a picture can show
//! the state between them, and the reader can act there. Members are given by their index in [`Film::members`].

mod actions;
mod captions;
mod faults;
mod flights;
mod folding;
mod harm;
mod recorder;

use super::{
    Rule, Script, Topic,
    play::{LEASE, observe},
    script::{Action, Command, NetworkFault},
};
pub use actions::{Opening, Span};
use folding::Subject;
use recorder::Recorder;
use roundelay_core::{
    mutation::Mutation,
    time::Time,
    tokenring::{LockName, Mode},
};
use serde::Serialize;

/// More members do not fit into a picture.
const MEMBERS_MAX: usize = 16;
/// The largest number of lines that make the network copy messages.
const DOUBLES_MAX: usize = 4;

/// A whole run.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Film {
    /// The names of the members.
    pub members: Vec<String>,
    /// The protocols that they run.
    pub topics: Vec<Topic>,
    /// The pairs of members that gossip with each other.
    pub links: Vec<[usize; 2]>,
    /// The first lock that the script uses.
    pub lock: String,
    /// Whether the token moves even if nobody wants it.
    pub circulates: bool,
    /// The duration of a lease, if leases play a part in this run.
    pub lease: Option<f64>,
    /// The rule that is left out.
    pub without: Option<Rule>,
    /// The time of the first picture.
    pub begin: f64,
    /// The time of the last picture.
    pub end: f64,
    /// Each change of a member.
    pub frames: Vec<Frame>,
    /// The visible messages.
    pub flights: Vec<Flight>,
    /// The faults of the network.
    pub obstacles: Vec<Obstacle>,
    /// The rumors that were published after the beginning.
    pub rumors: Vec<Rumor>,
    /// The ordered messages that the members have delivered.
    pub deliveries: Vec<Delivery>,
    /// One sentence for each event.
    pub captions: Vec<Caption>,
    /// The place before each visible event.
    pub openings: Vec<Opening>,
    /// When each action of the reader happens, in the order of their lines. The film may end before an action.
    pub actions: Vec<Option<Span>>,
    /// The harm that ends the film.
    pub harm: Option<Harm>,
    /// The same run as text.
    pub transcript: String,
}

/// The state of a member from a certain time on.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Frame {
    /// The time.
    pub at: f64,
    /// The member.
    pub member: usize,
    /// Its state.
    pub state: State,
}

/// The state of a member.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct State {
    /// The state of its process.
    pub process: Process,
    /// The start of its process. It has forgotten all that happened before.
    pub started: f64,
    /// Whether it knows that it is in no group.
    pub is_outside: bool,
    /// Whether it has a token.
    pub has_token: bool,
    /// The locks that its programs rely on. The program of a killed member does so until the lease ends.
    pub holds: Vec<String>,
    /// Whether only the programs of an ended process hold these locks, so that it cannot release them.
    pub is_orphaned: bool,
    /// Whether its program waits for a lock.
    pub waits: bool,
    /// The end of its lease, unless it needs none.
    pub lease_until: Option<f64>,
    /// It may not use a token that replaces a lost one before this time.
    pub embargo_until: f64,
    /// Its Lamport clock.
    pub clock: u64,
    /// The messages that it holds back, in their order.
    pub queue: Vec<Message>,
    /// What the first of them waits for.
    pub queue_waits_for: Option<String>,
}

impl State {
    /// Returns the state of a process before its first step: in no group, and without a lease.
    fn starting(started: f64) -> Self {
        Self { started, is_outside: true, lease_until: Some(0.0), ..Self::default() }
    }
}

/// The state of a process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Process {
    /// It works.
    #[default]
    Running,
    /// It is suspended, and does not notice.
    Paused,
    /// It was killed, or has exited.
    Stopped,
}

/// An ordered message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Message {
    /// The sender.
    pub sender: usize,
    /// The Lamport time.
    pub time: u64,
    /// The content.
    pub text: String,
}

/// The delivery of an ordered message at one member.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Delivery {
    /// The time.
    pub at: f64,
    /// The member.
    pub member: usize,
    /// The position in its history, from 1.
    pub position: u64,
    /// The message.
    pub message: Message,
}

/// A rumor.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Rumor {
    /// The content.
    pub text: String,
    /// The time and the member of each reception. The publisher comes first.
    pub heard: Vec<(f64, usize)>,
}

/// A message on its way.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Flight {
    /// The sender.
    pub from: usize,
    /// The receiver.
    pub to: usize,
    /// The protocol.
    pub topic: Topic,
    /// The kind of the message.
    pub kind: Kind,
    /// Its content, or a word for its purpose.
    pub label: String,
    /// The Lamport time of an ordered message or of a clock.
    pub time: Option<u64>,
    /// The time of its sending.
    pub sent: f64,
    /// Its arrival time, even if it is lost.
    pub due: f64,
    /// The end of its flight. A message for a paused member waits after it is due.
    pub ends: f64,
    /// Whether it has a [`loss`](Self::loss).
    pub is_lost: bool,
    /// How it is lost.
    pub loss: Option<Loss>,
    /// The words that name it after `drop` in a script.
    pub name: String,
}

impl Flight {
    /// Whether its link was already cut when it was sent, or its receiver had stopped.
    fn is_lost_from_start(&self) -> bool {
        self.loss.is_some_and(|loss| loss.since <= self.sent)
    }
}

/// The loss of a message.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Loss {
    /// Until this time, the message flies like any other.
    pub since: f64,
    /// The message stops at this time.
    pub at: f64,
    /// Whether a line of the script drops just this message.
    pub is_dropped: bool,
}

/// The kind of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Kind {
    /// The token of a lock.
    Token,
    /// An ordered message.
    Data,
    /// A rumor.
    Rumor,
    /// A message about other messages. It is visible only if the script shows its kind.
    Control,
}

/// A fault of the network, in one direction of a link.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Obstacle {
    /// The sender.
    pub from: usize,
    /// The receiver.
    pub to: usize,
    /// The beginning.
    pub since: f64,
    /// The end.
    pub until: f64,
    /// A word for the fault. A link that loses everything has none.
    pub label: Option<&'static str>,
}

/// A sentence about an event.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Caption {
    /// The time right after the event.
    pub at: f64,
    /// The protocol.
    pub topic: Topic,
    /// The sentence.
    pub text: String,
    /// The time of the first event, if the sentence stands for several. See [`Film::folded`].
    pub since: Option<f64>,
    #[serde(skip)]
    subject: Subject,
}

/// The visible result of a missing rule.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Harm {
    /// The protocol.
    pub topic: Topic,
    /// One sentence that says what is wrong.
    pub text: String,
    /// The affected members.
    pub members: Vec<usize>,
    /// The position of the first difference between their histories.
    pub position: Option<u64>,
}

/// How long a film continues after a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ending {
    /// Until the harm is visible. The protocols may panic before that, because their assumptions no longer hold.
    AtHarm,
    /// Not at all. This is for platforms that cannot catch a panic.
    AtViolation,
}

impl Film {
    /// Runs a script. An error says why it cannot be shown.
    pub fn of(script: &Script, ending: Ending) -> Result<Self, String> {
        if script.nodes.len() > MEMBERS_MAX {
            return Err(format!(
                "at most {MEMBERS_MAX} nodes fit into the picture; `roundelay sim story` plays more"
            ));
        }

        // Each of these lines doubles the copies of the others.
        let doubles = script
            .timeline
            .iter()
            .filter(|line| matches!(line.action, Action::Fault(NetworkFault::Double(..), _)));
        if doubles.count() > DOUBLES_MAX {
            return Err(format!(
                "a script for the picture can have at most {DOUBLES_MAX} lines with `double`"
            ));
        }

        let mut recorder = Recorder::new(script, Self::empty(script), ending);
        let played = observe(script, &mut |seen| recorder.record(seen))?;
        // Ending at that violation would take back events that the reader has seen, and the action with them.
        let failure = played.failure.filter(|_| !recorder.has_recovered_with_later_action());
        let mut film = recorder.finish()?;
        film.transcript = played.transcript;

        match failure {
            _ if film.harm.is_some() => {}
            // The run has recovered from the violation, or has panicked after it.
            Some(_) if ending == Ending::AtHarm => return Self::of(script, Ending::AtViolation),
            Some(failure) => return Err(format!("the simulated code {failure}")),
            None if script.mutation.is_some() => {
                let intact = Self::of(&script.clone().with_all_rules(), ending)?;
                film.harm = harm::unfinished_work(&film, &intact);
            }
            None => {}
        }
        Ok(film)
    }

    /// Replaces each series of sentences that only repeat earlier ones with a single sentence.
    #[must_use]
    pub fn folded(self) -> Self {
        Self { captions: folding::fold(&self.captions), ..self }
    }

    fn empty(script: &Script) -> Self {
        let parts = [("lock", Topic::Lock), ("gossip", Topic::Gossip), ("order", Topic::Order)];
        let topics = parts.into_iter().filter(|(part, _)| script.parts.contains(*part));

        let first_lock = script.timeline.iter().find_map(|line| match &line.action {
            Action::Command(_, Command::Lock(lock, ..)) => Some(lock.clone()),
            _ => None,
        });

        Self {
            members: script.nodes.iter().map(ToString::to_string).collect(),
            topics: topics.map(|(_, topic)| topic).collect(),
            links: links(script),
            lock: first_lock.unwrap_or_else(LockName::default_lock).to_string(),
            circulates: script.mode == Mode::Circulate,
            lease: do_leases_matter(script).then(|| millis(Time::ZERO + LEASE)),
            without: script.missing_rule(),
            begin: millis(script.from),
            end: millis(script.until),
            frames: Vec::new(),
            flights: Vec::new(),
            obstacles: Vec::new(),
            rumors: Vec::new(),
            deliveries: Vec::new(),
            captions: Vec::new(),
            openings: Vec::new(),
            actions: vec![None; script.actions().count()],
            harm: None,
            transcript: String::new(),
        }
    }

    /// Lists members by name, like "p1, p2 and p3".
    fn names(&self, members: impl IntoIterator<Item = usize>) -> String {
        enumerate(members.into_iter().map(|member| self.members[member].clone()).collect())
    }
}

fn do_leases_matter(script: &Script) -> bool {
    let silences = |action: &Action| match action {
        Action::Command(..)
        | Action::Drop(_)
        | Action::Fault(NetworkFault::Slow(..) | NetworkFault::Double(..), _) => false,
        Action::Pause(..)
        | Action::Crash(_)
        | Action::CannotSave(_)
        | Action::Restart { .. }
        | Action::Fault(..) => true,
    };
    let has_silence = script.timeline.iter().any(|line| silences(&line.action));
    has_silence && script.mutation != Some(Mutation::GrantsWithoutLease)
}

fn links(script: &Script) -> Vec<[usize; 2]> {
    let count = script.nodes.len();
    match &script.neighbors {
        Some(pairs) => {
            pairs.iter().map(|(a, b)| [script.position(*a), script.position(*b)]).collect()
        }
        None => (0..count).flat_map(|a| (a + 1..count).map(move |b| [a, b])).collect(),
    }
}

fn text(payload: &[u8]) -> String {
    String::from_utf8_lossy(payload).into_owned()
}

fn millis(time: Time) -> f64 {
    #[expect(clippy::cast_precision_loss, reason = "a story lasts minutes")]
    let nanos = time.as_nanos() as f64;
    nanos / 1e6
}

/// Joins items like "a, b and c".
fn enumerate(mut items: Vec<String>) -> String {
    match items.pop() {
        Some(last) if items.is_empty() => last,
        Some(last) => format!("{} and {last}", items.join(", ")),
        None => "nobody".into(),
    }
}
