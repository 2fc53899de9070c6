//! Records a simulated run for `/api/run`: the status of each member over time, in the format of the dashboard's feed.

use roundelay_agent::dashboard::update::{Delivered, Happened, Rumor, State, Update, text};
use roundelay_core::{
    change, gossip,
    id::{Name, NodeId},
    multicast,
    protocol::Input,
    stack::{self, Stack},
    time::Time,
};
use roundelay_sim::{
    Step,
    invariant::Invariants,
    run::Failure,
    story::{Moment, Played, Script, play},
};
use serde::Serialize;
use std::collections::BTreeMap;

/// A longer recording would exceed the memory of a browser.
const FRAMES_MAX: usize = 40_000;

/// A whole run. Times are in milliseconds.
#[derive(Serialize)]
pub(super) struct Run {
    nodes: Vec<String>,
    /// The start of the transcript, and the end of the run.
    begin: f64,
    until: f64,
    frames: Vec<(f64, Frame)>,
    transcript: String,
    /// The number of steps, and the guarantees that were checked after each.
    steps: u64,
    promises: Vec<&'static str>,
    broken: Option<Violation>,
}

/// An update of the page, in the format of an agent.
#[derive(Serialize)]
#[serde(untagged)]
enum Frame {
    Update(Box<Update>),
    Unseen { node: String, unseen: &'static str },
}

#[derive(Serialize)]
struct Violation {
    at: f64,
    promise: String,
    source: String,
    what: String,
}

/// Runs a script. An error describes a mistake in the script.
pub(super) fn run(text: &str) -> Result<Run, String> {
    let script = Script::parse(text)?;
    let mut recorder = Recorder { names: script.nodes(), ..Recorder::default() };
    let Played { transcript, failure, .. } = play(&script, &mut |moment| recorder.record(moment))?;
    let Recorder { frames, steps, now, .. } = recorder;
    if frames.len() > FRAMES_MAX {
        return Err("the run is too long to show; use fewer nodes, or an earlier end".into());
    }
    let broken = failure.map(|failure| Violation {
        at: now,
        promise: failure.property().to_owned(),
        source: failure.source().to_owned(),
        what: match &failure {
            Failure::Violation { violation, name } => format!("{name}: {}", violation.what),
            other => other.to_string(),
        },
    });
    Ok(Run {
        nodes: script.nodes().iter().map(ToString::to_string).collect(),
        begin: millis(script.begin()),
        until: if broken.is_some() { now } else { millis(script.until()) },
        frames,
        transcript,
        steps,
        promises: Invariants::properties().into_iter().map(|[name, ..]| name).collect(),
        broken,
    })
}

#[derive(Default)]
struct Recorder<'a> {
    names: &'a [Name],
    last: BTreeMap<NodeId, State>,
    frames: Vec<(f64, Frame)>,
    steps: u64,
    now: f64,
}

impl Recorder<'_> {
    fn name(&self, node: NodeId) -> String {
        let name = self.names.iter().find(|name| name.id() == node);
        name.map_or_else(|| "nobody".into(), ToString::to_string)
    }

    fn record(&mut self, moment: Moment<'_>) {
        match moment {
            Moment::Step(step) => self.record_step(step),
            Moment::End { time, node } => {
                self.last.remove(&node);
                let (node, unseen) = (self.name(node), "this node is not running");
                self.push(time, Frame::Unseen { node, unseen });
            }
        }
    }

    fn record_step(&mut self, step: &Step<'_, Stack>) {
        self.steps += 1;
        self.now = millis(step.time);
        if step.effects.is_empty() && matches!(step.input, Input::Timer(_)) {
            return;
        }
        let mut update = Update { node: self.name(step.node), ..Update::default() };
        for event in step.events() {
            self.add_event(event, step.machine, &mut update);
        }
        let state = State::new(step.machine.status(), step.machine.view(), |id| self.name(*id));
        if self.last.get(&step.node) != Some(&state) {
            self.last.insert(step.node, state.clone());
            update.state = Some(state);
        }
        if !update.is_empty() {
            self.push(step.time, Frame::Update(update.into()));
        }
    }

    /// Adds a frame. One frame beyond the limit is kept, so that [`run`] detects the overflow.
    fn push(&mut self, time: Time, frame: Frame) {
        if self.frames.len() <= FRAMES_MAX {
            self.frames.push((millis(time), frame));
        }
    }

    fn add_event(&self, event: &stack::Event, machine: &Stack, update: &mut Update) {
        let Update { delivered, rumors, happened, .. } = update;
        match event {
            stack::Event::Order(multicast::Event::Delivered(delivery)) => {
                delivered.push(Delivered {
                    arrived_ms: None,
                    position: delivery.position.to_string(),
                    time: delivery.time.to_string(),
                    sender: self.name(delivery.sender),
                    sequence: delivery.sequence.to_string(),
                    text: text(&delivery.payload),
                });
            }
            stack::Event::Gossip(gossip::Event::Heard(heard)) => {
                let gossip::Heard { origin, name, sequence, hops, topic, payload } = heard;
                let from = machine.gossip().and_then(|it| it.brought_by(*origin, *sequence));
                rumors.push(Rumor {
                    origin: name.to_string(),
                    life: origin.life.0.to_string(),
                    sequence: sequence.to_string(),
                    hops: *hops,
                    from: from.map(|from| self.name(from)),
                    topic: (!topic.is_default()).then(|| topic.to_string()),
                    text: text(payload),
                });
            }
            stack::Event::Order(multicast::Event::Missed { from, to }) => {
                happened.push(Happened::Missed { from: from.to_string(), to: to.to_string() });
            }
            stack::Event::View { loss: true, position, .. } => {
                happened.push(Happened::Loss { after: position.to_string() });
            }
            stack::Event::Peer { peer, state } => {
                happened.push(Happened::Peer { name: self.name(*peer), state: (*state).into() });
            }
            stack::Event::Change(change::Event::Quorum { regained }) => {
                happened.push(Happened::Quorum { regained: *regained });
            }
            stack::Event::Lock(event) => happened.extend(Happened::to_lock(event)),
            _ => {}
        }
    }
}

fn millis(time: Time) -> f64 {
    time.since(Time::ZERO).as_secs_f64() * 1000.0
}
