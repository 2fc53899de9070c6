//! The core of a node, with all that a replay needs: its random numbers and the recording of its inputs.

use super::recording::Recording;
use crate::host;
use rand_core::SeedableRng as _;
use roundelay_core::{
    Context, EffectOf, InputOf, Protocol as _, Rng, Time,
    stack::{Config, Stack},
};
use std::{io, mem};

pub(super) struct Machine {
    stack: Stack,
    rng: Rng,
    /// An empty buffer for the effects of the next input.
    spare_effects: Vec<EffectOf<Stack>>,
    recording: Option<Recording>,
    /// The reason why the recording has ended, until it is reported.
    recording_error: Option<String>,
}

impl Machine {
    pub(super) fn new(config: Config, seed: [u8; 32], recording: Option<Recording>) -> Self {
        Self {
            stack: Stack::new(config),
            rng: Rng::from_seed(seed),
            spare_effects: Vec::new(),
            recording,
            recording_error: None,
        }
    }

    pub(super) fn stack(&self) -> &Stack {
        &self.stack
    }

    /// Records and handles an input, and returns its effects. Give the buffer back with [`Self::reuse`].
    pub(super) fn handle(&mut self, now: Time, input: InputOf<Stack>) -> Vec<EffectOf<Stack>> {
        self.record(|recording| recording.input(now, &input));

        let mut effects = mem::take(&mut self.spare_effects);
        #[expect(clippy::disallowed_methods, reason = "only a simulated process has a mutation")]
        let mut cx =
            Context::new(now, &mut self.rng, &mut effects).with_restart_mutation(host::mutation());
        self.stack.handle(input, &mut cx);

        self.record(|recording| recording.effects(&effects));
        effects
    }

    /// Keeps an emptied buffer, so that the next input needs no allocation.
    pub(super) fn reuse(&mut self, effects: Vec<EffectOf<Stack>>) {
        debug_assert!(effects.is_empty(), "effects are performed only once");
        self.spare_effects = effects;
    }

    pub(super) fn flush_recording(&mut self) {
        self.record(Recording::flush);
    }

    pub(super) fn end_recording(&mut self) {
        self.recording = None;
    }

    /// Returns the error that has ended the recording, but only once.
    pub(super) fn take_recording_error(&mut self) -> Option<String> {
        self.recording_error.take()
    }

    /// Writes to the recording, if there is one. After an error, the node continues without it.
    fn record(&mut self, write: impl FnOnce(&mut Recording) -> io::Result<()>) {
        let Some(recording) = &mut self.recording else { return };

        if let Err(error) = write(recording) {
            let path = recording.path().display();
            self.recording_error =
                Some(format!("the recording has stopped: cannot write {path}: {error}"));
            self.recording = None;
        }
    }
}
