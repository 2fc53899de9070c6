//! A node whose effects a test can change. It records itself, as the driver of a real node does.
//!
//! One type serves all tests, because the whole simulator is compiled again for each type.

use rand_core::SeedableRng as _;
use roundelay_core::{
    holds,
    protocol::{Context, Effect, EffectOf, Input, InputOf, Protocol, Rng},
    recording::{Header, Recorder},
    stack::{self, Stack},
    tokenring::{Access, Command, Event},
};
use roundelay_sim::{
    Scenario, SystemUnderTest,
    run::{self, Failure},
};
use std::{
    cell::{Cell, RefCell},
    rc::Rc,
};

/// Changes the effects of an input.
pub(crate) type Change = fn(&InputOf<Stack>, &mut Vec<EffectOf<Stack>>);

/// The bytes of one recording.
type File = Rc<RefCell<Vec<u8>>>;

thread_local! {
    /// The change of this thread's last run. A replay of that run uses it, too.
    static CHANGE: Cell<Change> = const { Cell::new(unchanged) };
    /// The recordings of this thread's nodes.
    static FILES: RefCell<Vec<File>> = const { RefCell::new(Vec::new()) };
}

/// The result of a run with modified nodes.
pub(crate) struct Recorded {
    pub(crate) failure: Option<Failure>,
    /// The recording of each instance.
    pub(crate) files: Vec<Vec<u8>>,
    pub(crate) steps: u64,
}

/// Runs a scenario with nodes whose effects pass through `change`.
pub(crate) fn run(scenario: &Scenario, change: Change) -> Recorded {
    CHANGE.set(change);
    FILES.set(Vec::new());
    let mut steps = 0;
    let failure = run::run::<Modified>(scenario, &mut |_| steps += 1).err();
    Recorded { failure, files: FILES.take().iter().map(|file| file.take()).collect(), steps }
}

pub(crate) fn unchanged(_: &InputOf<Stack>, _: &mut Vec<EffectOf<Stack>>) {}

/// Grants every requested lock at once.
pub(crate) fn grant_all(input: &InputOf<Stack>, effects: &mut Vec<EffectOf<Stack>>) {
    if let Input::Command(stack::Command::Lock(Command::Lock { lock, ticket, .. })) = input {
        let (lock, ticket, access) = (lock.clone(), *ticket, Access::Exclusive);
        let granted = Event::Granted { lock, ticket, fence: 1, access, slot: 0 };
        effects.insert(0, Effect::Emit(stack::Event::Lock(granted)));
    }
}

pub(crate) struct Modified {
    node: Stack,
    /// Its seed depends only on the instance, so that a replay draws the same numbers.
    rng: Rng,
    recorder: Recorder,
    file: File,
}

impl Protocol for Modified {
    type Message = stack::Message;
    type Timer = stack::Timer;
    type Command = stack::Command;
    type Event = stack::Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        let (mut file, mut effects) = (self.file.borrow_mut(), Vec::new());
        self.recorder.write_input(cx.now(), &input, &mut file).unwrap();
        self.node.handle(input.clone(), &mut Context::new(cx.now(), &mut self.rng, &mut effects));
        CHANGE.get()(&input, &mut effects);
        self.recorder.write_effects(&effects, &mut file);
        cx.extend(effects);
    }
}

impl SystemUnderTest for Modified {
    fn new(config: stack::Config) -> Self {
        let (file, mut seed) = (File::default(), [0; 32]);
        FILES.with_borrow_mut(|files| files.push(Rc::clone(&file)));
        seed[..16].copy_from_slice(&config.life.0.to_le_bytes());
        let header = Header { version: "test".into(), config, seed, started: 0 };
        let recorder = Recorder::new(&header, &mut file.borrow_mut()).unwrap();
        Self { node: Stack::new(header.config), rng: Rng::from_seed(seed), recorder, file }
    }

    fn for_replay(header: &Header) -> Self {
        Self::new(header.config.clone())
    }

    fn node(&self) -> &Stack {
        &self.node
    }

    fn omit(&mut self, mutation: holds::Mutation) {
        SystemUnderTest::omit(&mut self.node, mutation);
    }
}
