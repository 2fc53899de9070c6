//! Recordings of simulated runs. Unchanged ones must replay as one valid history, and changed ones
//! must fail.

use crate::modified::{self, Change, Modified, Recorded, grant_all, unchanged};
use bytes::Bytes;
use rand_core::SeedableRng as _;
use roundelay_core::{
    gossip::Command::Publish,
    id::InstanceId,
    protocol::{Context, Input, InputOf, Protocol, Rng},
    recording::{self, Header, Recorder},
    stack::{Command, Stack},
    time::Time,
};
use roundelay_sim::{
    CrashPoint, Scenario, Selection, SystemUnderTest,
    invariant::Invariants,
    replay::{Divergence, Failure, Gap, History, Problem, Reader},
    scenario::{Outage, set_instance},
    sim::Clock,
};
use std::iter;

/// Records a scenario. All faults can happen except duplicated messages, which real links do not
/// produce.
fn record(mut scenario: Scenario, change: Change) -> Recorded {
    // A replay rightly reports the two holders of a group that an operator has split.
    (scenario.fault_plan.forces, scenario.fault_plan.restores) = (false, false);
    scenario.fault_plan.drills = false;
    scenario.fault_plan.duplication = 0;
    // The invariants compare the guards of different nodes by the start times in the recordings.
    // These are equal here, so the clocks must start together and be exact.
    for node in &mut scenario.nodes {
        node.clock = Clock::default();
    }
    modified::run(&scenario, change)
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
        let Recorded { files, steps, .. } = record(Scenario::new(seed), unchanged);
        let outcome = replayed::<Stack>(&files);
        assert!(outcome.failure.is_none(), "seed {seed}: {outcome:?}");
        assert_eq!((outcome.inputs, outcome.unmatched), (steps, 0), "seed {seed}: {outcome:?}");
        assert_eq!((outcome.gap, outcome.checked), (None, invariant_count()));
    }
}

/// The first of two members decides alone. If it cannot save that view, the two agree on another one after their restart.
#[test]
fn view_that_was_never_saved_is_no_violation() {
    let pairs =
        (0..40).map(|seed| Scenario::with(seed, Selection { nodes: Some(2), ..Selection::ALL }));

    for mut scenario in pairs.filter(Scenario::group_can_start) {
        let (seed, span) = (scenario.seed, scenario.fault_time / 2);
        let outage = |node: usize, crash_point| {
            let node = scenario.nodes[node].id();
            Outage { node, at: Time::ZERO + span, crash_point, span, keeps_disk: true }
        };
        scenario.fault_plan.outages =
            vec![outage(0, Some(CrashPoint::FailedSave)), outage(1, None)];

        let outcome = replayed::<Stack>(&record(scenario, unchanged).files);
        assert!(outcome.failure.is_none(), "seed {seed}: {outcome:?}");
        assert_eq!(outcome.gap, None, "seed {seed}");
    }
}

#[test]
fn missing_recording_is_no_violation() {
    let mut gaps = 0;
    for seed in 0..60 {
        let mut files = record(Scenario::new(seed), unchanged).files;
        // One node was killed, and one never recorded.
        let torn = seed as usize % files.len();
        let (_, start) = recording::header(&files[torn]).unwrap().unwrap();
        let entries = files[torn].len() - start;
        files[torn].truncate(start + entries * (seed as usize % 7) / 7);
        let outcome = replayed::<Stack>(&files);
        assert!(outcome.failure.is_none(), "seed {seed}, torn: {outcome:?}");
        files.remove(torn);
        gaps += u64::from(outcome.gap.is_some());
        let outcome = replayed::<Stack>(&files);
        assert!(outcome.failure.is_none(), "seed {seed}, missing: {outcome:?}");
        if outcome.gap.is_some() {
            assert!(outcome.checked > 0 && outcome.checked < invariant_count(), "{outcome:?}");
        }
    }
    assert!(gaps > 10, "{gaps} of 60 torn recordings have left a gap");
}

#[test]
fn modified_node_is_detected() {
    let mut found = 0;
    for seed in 0..30 {
        let files = record(Scenario::new(seed), grant_all).files;
        // Some runs have no locks.
        let Some(failure) = replayed::<Modified>(&files).failure else { continue };
        let Problem::Violated(violation) = failure.problem else { panic!("{seed}: {failure:?}") };
        assert!(failure.step.is_some());
        // The first grant may come before the first view.
        let expected = ["exclusion", "fences", "active_majority", "answers"];
        assert!(expected.contains(&violation.invariant), "{violation:?}");
        // A correct node does not repeat that grant.
        assert_effects_differ(&replayed::<Stack>(&files).failure.unwrap());
        found += 1;
    }
    assert!(found > 5, "{found} of 30");
}

#[test]
fn recording_of_another_version_is_checked_while_its_effects_are_known() {
    fn first_failure<P: SystemUnderTest>(files: &[Vec<u8>]) -> Option<Box<Failure>> {
        let readers = files.iter().map(|file| Reader::new(&file[..]).unwrap()).collect();
        let mut history = History::<P, _>::new(readers).unwrap();
        let mut steps =
            iter::repeat_with(|| history.advance_despite_changes("another", &mut |_, _| ()));
        steps.find(|step| !matches!(step, Ok(true)))?.err()
    }

    let mut runs = (0..30).map(|seed| record(Scenario::new(seed), grant_all).files);
    let files = runs.find(|files| replayed::<Modified>(files).failure.is_some()).unwrap();

    let failure = first_failure::<Modified>(&files).expect("the wrong grant is replayed");
    assert!(matches!(failure.problem, Problem::Violated(_)), "{failure:?}");
    // A correct node does not repeat the grant, so the effects are unknown from there on.
    assert!(first_failure::<Stack>(&files).is_none());
}

/// Returns a recording with each entry changed by `change`. It has correct hashes of the inputs,
/// and the original hashes of the effects.
fn forged(file: &[u8], change: impl Fn(u64, &mut Header, &mut InputOf<Stack>)) -> Vec<u8> {
    let mut reader = Reader::new(file).unwrap();
    let mut header = reader.header().clone();
    change(0, &mut header, &mut Input::Start(None));
    let mut bytes = Vec::new();
    let mut recorder = Recorder::new(&header, &mut bytes).unwrap();
    let mut node = Stack::new(reader.header().config.clone());
    let mut rng = Rng::from_seed(reader.header().seed);
    let mut number = 0;
    while let Some(mut entry) = reader.next_entry().unwrap() {
        number += 1;
        let mut effects = Vec::new();
        let input = entry.input.clone();
        node.handle(input, &mut Context::new(entry.time, &mut rng, &mut effects));
        change(number, &mut header, &mut entry.input);
        recorder.write_input(entry.time, &entry.input, &mut bytes).unwrap();
        recorder.write_effects(&effects, &mut bytes);
    }
    bytes
}

/// Returns the recording of a node that publishes a rumor, and the number of that input.
fn publisher() -> (Vec<u8>, u64) {
    let mut files = (0..100).flat_map(|seed| record(Scenario::new(seed), unchanged).files);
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
    let outcome = replayed::<Stack>(&[same]);
    assert!(outcome.failure.is_none(), "{outcome:?}");

    let other_text = forged(&file, |number, _, input| {
        if let Input::Command(Command::Gossip(Publish { payload, .. })) = input
            && number == at
        {
            *payload = Bytes::from_static(b"something else");
        }
    });
    let failure = replayed::<Stack>(&[other_text]).failure.unwrap();
    assert_effects_differ(&failure);
    assert_eq!(failure.number, at);

    let other_seed = forged(&file, |_, header, _| header.seed[0] ^= 1);
    assert_effects_differ(&replayed::<Stack>(&[other_seed]).failure.unwrap());
}

#[test]
fn two_runs_do_not_make_one_history() {
    let mut scenario = (0..100).map(Scenario::new).find(Scenario::group_can_start).unwrap();
    // The first recording must last until the group has a view.
    scenario.fault_plan.outages.clear();
    let mut first = record(scenario.clone(), unchanged).files;
    // The same group runs again at another time.
    for node in &mut scenario.nodes {
        let next = InstanceId(node.config.life.0 + 1);
        set_instance(&mut node.config, next);
    }
    let second = record(scenario, unchanged).files;
    first.truncate(1);
    first.extend(second.into_iter().skip(1));
    let failure = replayed::<Stack>(&first).failure.unwrap();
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
