//! Recordings of simulated runs. Unchanged ones must replay as one valid history, and changed ones
//! must fail.

use crate::mutations::bent::{Bend, Bent};
use bytes::Bytes;
use rand_core::SeedableRng as _;
use roundelay_core::{
    gossip::Command::Publish,
    node::{self, Command, Node},
    protocol::{Context, Effect, EffectOf, Input, InputOf, Protocol, Rng},
    recording::{self, Header, Recorder},
    tokenring,
};
use roundelay_sim::{
    Scenario, SystemUnderTest,
    invariant::Invariants,
    replay::{Divergence, Failure, Gap, History, Problem, Reader},
    run,
    sim::Clock,
};
use std::{cell::RefCell, iter, mem, rc::Rc};

/// The bytes of one recording.
type File = Rc<RefCell<Vec<u8>>>;

thread_local! {
    /// All recordings since the last call.
    static FILES: RefCell<Vec<File>> = const { RefCell::new(Vec::new()) };
}

/// A node that records itself with its own seed, as the driver of a real node does.
#[derive(Debug)]
struct Recorded<P: SystemUnderTest> {
    node: P,
    config: node::Config,
    running: Option<(Recorder, Rng)>,
    file: File,
    effects: Vec<EffectOf<P>>,
}

impl<P: SystemUnderTest> Recorded<P> {
    fn start(&self, random: u64) -> (Recorder, Rng) {
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&random.to_le_bytes());
        let (version, config) = ("test".into(), self.config.clone());
        let header = Header { version, config, seed, started: 0 };
        let recorder = Recorder::new(&header, &mut self.file.borrow_mut()).unwrap();
        (recorder, Rng::from_seed(seed))
    }
}

impl<P: SystemUnderTest> Protocol for Recorded<P> {
    type Message = node::Message;
    type Timer = node::Timer;
    type Command = node::Command;
    type Event = node::Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        let random = cx.random();
        let (mut recorder, mut rng) = self.running.take().unwrap_or_else(|| self.start(random));
        let mut file = self.file.borrow_mut();
        recorder.input(cx.now(), &input, &mut file).unwrap();
        self.node.handle(input, &mut Context::new(cx.now(), &mut rng, &mut self.effects));
        recorder.effects(&self.effects, &mut file);
        self.running = Some((recorder, rng));
        cx.extend(self.effects.drain(..));
    }
}

impl<P: SystemUnderTest> SystemUnderTest for Recorded<P> {
    fn new(config: node::Config) -> Self {
        let file = File::default();
        FILES.with_borrow_mut(|files| files.push(Rc::clone(&file)));
        let node = P::new(config.clone());
        Self { node, config, running: None, file, effects: Vec::new() }
    }

    fn node(&self) -> &Node {
        self.node.node()
    }
}

/// Grants every requested lock, without asking the node.
#[derive(Debug, Default)]
struct GrantsAll(Option<tokenring::Event>);

impl Bend for GrantsAll {
    fn input(&mut self, input: InputOf<Node>) -> Vec<InputOf<Node>> {
        let Input::Command(Command::Lock(tokenring::Command::Lock { lock, ticket, .. })) = input
        else {
            return vec![input];
        };
        let (access, slot) = (tokenring::Access::Exclusive, 0);
        self.0 = Some(tokenring::Event::Granted { lock, ticket, fence: 1, access, slot });
        Vec::new()
    }

    fn effects(&mut self, effects: &mut Vec<EffectOf<Node>>) {
        effects.extend(self.0.take().map(|granted| Effect::Emit(node::Event::Lock(granted))));
    }
}

/// Runs a scenario, and returns the recordings and the number of inputs. All faults can happen
/// except duplicated messages, which real links do not produce.
fn record<P: SystemUnderTest>(scenario: &mut Scenario) -> (Vec<Vec<u8>>, u64) {
    // A replay rightly reports the two holders of a group that an operator has split.
    (scenario.fault_plan.forces, scenario.fault_plan.restores) = (false, false);
    scenario.fault_plan.duplication = 0;
    // The invariants compare the guards of different nodes by the start times in the recordings.
    // These are equal here, so the clocks must start together and be exact.
    for node in &mut scenario.nodes {
        node.clock = Clock::default();
    }
    let mut steps = 0;
    // The result does not matter, only the recordings.
    let _ = run::run::<Recorded<P>>(scenario, &mut |_| steps += 1);
    let files = FILES.with_borrow_mut(mem::take);
    let files = files.iter().map(|file| file.take()).filter(|file| !file.is_empty());
    (files.collect(), steps)
}

fn invariant_count() -> usize {
    Invariants::properties().len()
}

/// The result of a replayed history.
#[derive(Debug)]
struct Outcome {
    inputs: u64,
    unmatched: u64,
    gap: Option<Gap>,
    checked: usize,
    failure: Option<Failure>,
}

fn replayed<P: SystemUnderTest>(files: &[Vec<u8>]) -> Outcome {
    let readers = files.iter().map(|file| Reader::new(&file[..]).unwrap()).collect();
    let mut history = History::<P, _>::new(readers).unwrap();
    let failure = loop {
        match history.advance(&mut |_| ()) {
            Ok(true) => {}
            Ok(false) => break None,
            Err(failure) => break Some(*failure),
        }
    };
    let (inputs, unmatched, gap) = (history.inputs(), history.unmatched(), history.gap());
    Outcome { inputs, unmatched, gap, checked: history.checked().len(), failure }
}

#[track_caller]
fn assert_effects_differ(failure: &Failure) {
    assert!(matches!(failure.problem, Problem::Diverged(Divergence::Effects)), "{failure:?}");
    assert!(failure.step.is_some());
}

#[test]
fn every_run_replays_as_one_history() {
    for seed in 0..100 {
        let (files, steps) = record::<Node>(&mut Scenario::new(seed));
        let outcome = replayed::<Node>(&files);
        assert!(outcome.failure.is_none(), "seed {seed}: {outcome:?}");
        assert_eq!((outcome.inputs, outcome.unmatched), (steps, 0), "seed {seed}: {outcome:?}");
        assert_eq!((outcome.gap, outcome.checked), (None, invariant_count()));
    }
}

#[test]
fn missing_recording_is_no_violation() {
    let mut gaps = 0;
    for seed in 0..60 {
        let (mut files, _) = record::<Node>(&mut Scenario::new(seed));
        // One node was killed, and one never recorded.
        let torn = seed as usize % files.len();
        let (_, start) = recording::header(&files[torn]).unwrap().unwrap();
        let entries = files[torn].len() - start;
        files[torn].truncate(start + entries * (seed as usize % 7) / 7);
        let outcome = replayed::<Node>(&files);
        assert!(outcome.failure.is_none(), "seed {seed}, torn: {outcome:?}");
        files.remove(torn);
        gaps += u64::from(outcome.gap.is_some());
        let outcome = replayed::<Node>(&files);
        assert!(outcome.failure.is_none(), "seed {seed}, missing: {outcome:?}");
        if outcome.gap.is_some() {
            assert!(outcome.checked > 0 && outcome.checked < invariant_count(), "{outcome:?}");
        }
    }
    assert!(gaps > 10, "{gaps} of 60 torn recordings have left a gap");
}

#[test]
fn recorded_violation_is_detected() {
    Bent::select::<GrantsAll>();
    let mut found = 0;
    for seed in 0..30 {
        let (files, _) = record::<Bent>(&mut Scenario::new(seed));
        match replayed::<Bent>(&files).failure {
            Some(Failure { problem: Problem::Violated(violation), step, .. }) => {
                assert!(step.is_some());
                // The first grant may come before the first view.
                let expected = ["exclusion", "fences", "active_majority"];
                assert!(expected.contains(&violation.invariant), "{violation:?}");
                found += 1;
            }
            Some(other) => panic!("seed {seed}: {other:?}"),
            // Some runs have no locks.
            None => {}
        }
    }
    assert!(found > 5, "{found} of 30");
}

#[test]
fn different_behavior_is_detected() {
    Bent::select::<GrantsAll>();
    let mut found = 0;
    for seed in 0..30 {
        let (files, _) = record::<Bent>(&mut Scenario::new(seed));
        if let Some(failure) = replayed::<Node>(&files).failure {
            assert_effects_differ(&failure);
            found += 1;
        }
    }
    assert!(found > 20, "{found} of 30");
}

/// Returns a recording with each entry changed by `change`. It has correct hashes of the inputs,
/// and the original hashes of the effects.
fn forged(file: &[u8], change: impl Fn(u64, &mut Header, &mut InputOf<Node>)) -> Vec<u8> {
    let mut reader = Reader::new(file).unwrap();
    let mut header = reader.header().clone();
    change(0, &mut header, &mut Input::Start(None));
    let mut bytes = Vec::new();
    let mut recorder = Recorder::new(&header, &mut bytes).unwrap();
    let mut node = Node::new(reader.header().config.clone());
    let mut rng = Rng::from_seed(reader.header().seed);
    let mut number = 0;
    while let Some(mut entry) = reader.next_entry().unwrap() {
        number += 1;
        let mut effects = Vec::new();
        let input = entry.input.clone();
        node.handle(input, &mut Context::new(entry.time, &mut rng, &mut effects));
        change(number, &mut header, &mut entry.input);
        recorder.input(entry.time, &entry.input, &mut bytes).unwrap();
        recorder.effects(&effects, &mut bytes);
    }
    bytes
}

/// Returns the recording of a node that publishes a rumor, and the number of that input.
fn publisher() -> (Vec<u8>, u64) {
    let mut files = (0..100).flat_map(|seed| record::<Node>(&mut Scenario::new(seed)).0);
    let found = files.find_map(|file| {
        let mut reader = Reader::new(&file[..]).unwrap();
        let mut entries = iter::from_fn(|| reader.next_entry().unwrap());
        let at = entries
            .position(|it| matches!(it.input, Input::Command(Command::Gossip(Publish { .. }))))?;
        Some((file, at as u64 + 1))
    });
    found.expect("some node publishes a rumor")
}

#[test]
fn changed_input_or_seed_is_detected() {
    let (file, at) = publisher();
    let same = forged(&file, |_, _, _| ());
    assert_eq!(same, file);
    let outcome = replayed::<Node>(&[same]);
    assert!(outcome.failure.is_none(), "{outcome:?}");

    let other_text = forged(&file, |number, _, input| {
        if let Input::Command(Command::Gossip(Publish { payload, .. })) = input
            && number == at
        {
            *payload = Bytes::from_static(b"something else");
        }
    });
    let failure = replayed::<Node>(&[other_text]).failure.unwrap();
    assert_effects_differ(&failure);
    assert_eq!(failure.number, at);

    let other_seed = forged(&file, |_, header, _| header.seed[0] ^= 1);
    assert_effects_differ(&replayed::<Node>(&[other_seed]).failure.unwrap());
}

#[test]
fn two_runs_do_not_make_one_history() {
    let seed = (0..100).find(|seed| Scenario::new(*seed).group_can_start()).unwrap();
    let mut scenario = Scenario::new(seed);
    // The first recording must last until the group has a view.
    scenario.fault_plan.outages.clear();
    let (mut first, _) = record::<Node>(&mut scenario);
    // The same group runs again at another time.
    for plan in &mut scenario.nodes {
        plan.config.life.0 += 1;
        if let Some(gossip) = &mut plan.config.gossip {
            gossip.life = plan.config.life;
        }
        if let Some(group) = &mut plan.config.group {
            group.founding.life = plan.config.life;
            group.change.life = plan.config.life;
        }
    }
    let (second, _) = record::<Node>(&mut scenario);
    first.truncate(1);
    first.extend(second.into_iter().skip(1));
    let failure = replayed::<Node>(&first).failure.unwrap();
    let Problem::Violated(violation) = failure.problem else { panic!("{failure:?}") };
    assert!(["one_group", "one_chain"].contains(&violation.invariant), "{violation:?}");
}

#[test]
fn wrong_length_costs_no_memory() {
    let (file, _) = publisher();
    let (_, start) = recording::header(&file).unwrap().unwrap();
    let mut damaged = file[..start].to_vec();
    damaged.extend_from_slice(&(200_u32 << 20).to_le_bytes());
    damaged.extend_from_slice(&[0; 100]);
    let mut reader = Reader::new(&damaged[..]).unwrap();
    assert_eq!(reader.next_entry().unwrap(), None);
    assert!(reader.is_torn());
}
