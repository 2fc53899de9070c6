//! `roundelay trace export`: writes recorded runs as a log for `ShiViz`, which draws space-time
//! diagrams.
//!
//! `ShiViz` needs a vector clock for each event (Fidge 1988, Mattern 1989): the number of events of
//! each node that happened before it. The clocks are computed from the recorded messages.

use super::{replay, stdout::Stdout};
use crate::{INTERRUPTED, args::sim::Export};
use roundelay_core::{
    id::NodeId,
    protocol::{Effect, Input},
    stack::{Message, Stack},
    trace::TraceHasher,
};
use roundelay_program::{Shutdown, args::Format, log::print_warning};
use roundelay_sim::{
    NodeNames, Step,
    replay::{Effects, RecordedNames},
    trace,
};
use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    hash::{Hash as _, Hasher as _},
    process::ExitCode,
};

/// The first line of the file tells `ShiViz` how to parse the others. The second line would
/// separate several runs and is empty.
const FORMAT: &str = r"(?<event>.*)\n(?<host>\S*) (?<clock>\{.*\})";

/// Exports the joint history of several recordings.
pub(super) fn run(args: &Export, stop: &Shutdown) -> anyhow::Result<ExitCode> {
    let (names, mut history) = replay::open_all(&args.files)?;
    let mut log = Log::begin(&names);

    loop {
        let advanced = history.advance_despite_changes(replay::VERSION, &mut |step, effects| {
            log.write(step, effects);
        });
        match advanced {
            Ok(true) if stop.is_requested() => return Ok(ExitCode::from(INTERRUPTED)),
            Ok(true) => {}
            Ok(false) => break,
            Err(failure) => anyhow::bail!(
                "cannot replay {} beyond input {}; the events before it are written, and \
                 `roundelay sim replay` shows what is wrong",
                args.files[failure.recording].display(),
                failure.number
            ),
        }
    }

    for (instance, path) in history.instances().iter().zip(&args.files) {
        if instance.reader().is_torn() {
            let file = path.display();
            print_warning(&format!(
                "{file} ends within an entry: its node was killed, or it is damaged"
            ));
        }
    }
    if log.unknown > 0 {
        print_warning(&format!(
            "the rules have changed since the recording, so {} of {} inputs have unknown effects; \
             after the first of them, no guarantee was checked, and arrows may be missing or begin \
             too late; for an exact log, export with the version that recorded",
            log.unknown,
            history.inputs()
        ));
    } else if history.unmatched() > 0 {
        print_warning(&format!(
            "the sending of {} messages was not recorded, so they have no arrows; pass the whole \
             recordings of all nodes, and of one run only",
            history.unmatched()
        ));
    }
    Ok(ExitCode::SUCCESS)
}

/// The log on stdout.
struct Log<'a> {
    out: Stdout,
    names: &'a RecordedNames,
    clocks: Clocks,
    /// The number of steps with unknown effects.
    unknown: u64,
}

impl<'a> Log<'a> {
    fn begin(names: &'a RecordedNames) -> Self {
        let mut out = Stdout::new(Format::Human);
        out.line(FORMAT);
        out.line("");
        Self { out, names, clocks: Clocks::default(), unknown: 0 }
    }

    /// Writes a step as an event of two lines: its description, then its node and clock.
    fn write(&mut self, step: &Step<'_, Stack>, effects: Effects) {
        let description = describe(self.names, step);
        match effects {
            Effects::Replayed if is_internal(step) => return,
            Effects::Replayed => self.out.line(description),
            Effects::Unknown => {
                self.unknown += 1;
                self.out.line(format_args!("{description} → effects unknown"));
            }
        }

        let clock = self.clocks.tick(step).iter();
        let clock: BTreeMap<_, _> = clock.map(|(node, n)| (self.names.name(*node), n)).collect();
        let clock = serde_json::to_string(&clock).expect("plain data is JSON");
        self.out.line(format_args!("{} {clock}", self.names.name(step.node)));
    }
}

/// Whether a node neither receives, sends nor emits anything in this step.
fn is_internal(step: &Step<'_, Stack>) -> bool {
    let is_visible =
        |effect: &Effect<_, _, _>| matches!(effect, Effect::Send { .. } | Effect::Emit(_));
    !matches!(step.input, Input::Message { .. }) && !step.effects.iter().any(is_visible)
}

/// Describes the input of a step and its effects in one line.
pub(super) fn describe(names: &dyn NodeNames, step: &Step<'_, Stack>) -> String {
    let step = trace::describe(names, step);
    let arrow = if step.effects.is_empty() { "" } else { " → " };
    format!("{}{arrow}{}", step.input, step.effects.join(" · "))
}

/// For each node, the number of its events that happened before.
type Clock = BTreeMap<NodeId, u64>;

/// The clocks of all nodes.
#[derive(Default)]
struct Clocks {
    nodes: BTreeMap<NodeId, Clock>,
    /// The clocks of messages in flight, by a hash of sender, receiver and contents.
    sent: HashMap<u64, VecDeque<Clock>>,
}

impl Clocks {
    /// Advances the clock of a node by one event.
    fn tick(&mut self, step: &Step<'_, Stack>) -> &Clock {
        let received = match &step.input {
            Input::Message { from, message } => self.take(*from, step.node, message),
            _ => Clock::new(),
        };
        let own = self.nodes.entry(step.node).or_default();
        for (node, count) in received {
            let known = own.entry(node).or_default();
            *known = count.max(*known);
        }
        *own.entry(step.node).or_default() += 1;
        for effect in step.effects {
            let Effect::Send { to, message } = effect else { continue };
            for peer in to.peers() {
                let sent = self.sent.entry(message_key(step.node, *peer, message)).or_default();
                sent.push_back(own.clone());
            }
        }
        own
    }

    /// The clock of a message, or an empty one if its sender was not recorded.
    fn take(&mut self, from: NodeId, to: NodeId, message: &Message) -> Clock {
        let key = message_key(from, to, message);
        let Some(sent) = self.sent.get_mut(&key) else { return Clock::new() };
        let clock = sent.pop_front().unwrap_or_default();
        if sent.is_empty() {
            self.sent.remove(&key);
        }
        clock
    }
}

/// Identifies a message by a hash of sender, receiver and contents.
pub(super) fn message_key(from: NodeId, to: NodeId, message: &Message) -> u64 {
    let mut hasher = TraceHasher::default();
    (from, to, message).hash(&mut hasher);
    hasher.finish()
}
