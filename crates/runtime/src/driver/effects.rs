//! Passes inputs to the core, and performs its effects.

use super::{Driver, recording::Recording};
use crate::{error::Loss, event::Event, storage::StorageError};
use roundelay_core::{
    Context, Effect, EffectOf, Input, InputOf, Protocol as _, Time,
    stack::{self, Command},
    tokenring,
    view::Record,
};
use std::io;

impl Driver {
    pub(super) fn command(&mut self, command: Command) {
        self.input(Input::Command(command));
    }

    /// Handles one input, and performs all of its effects before the next one.
    pub(super) fn input(&mut self, input: InputOf<stack::Stack>) {
        if self.data_dir.has_failed {
            return;
        }
        self.inputs += 1;
        let now = self.now;
        self.record(|recording| recording.input(now, &input));
        let mut effects = std::mem::take(&mut self.effects);
        self.node.handle(input, &mut Context::new(now, &mut self.rng, &mut effects));
        self.record(|recording| recording.effects(&effects));
        self.renew_lease(&effects);
        for effect in effects.drain(..) {
            match effect {
                Effect::Send { to, message } => self.send(to.peers(), &message),
                Effect::SetTimer { timer, after } => self.timers.set(timer, now, after),
                Effect::CancelTimer(timer) => self.timers.cancel(timer),
                // The effects after a failed save must not happen.
                Effect::Save(record) if !self.save(&record) => break,
                Effect::Save(_) => {}
                Effect::Append(entry) => self.data_dir.append(&entry),
                Effect::Trim(number) => self.data_dir.trim(number),
                Effect::Emit(event) => self.on_event(event),
            }
        }
        self.effects = effects;
    }

    /// Publishes the lease before any caller gets a guard that depends on it. Lost guards are
    /// marked first, because a renewal must not make them valid again (H7).
    fn renew_lease(&mut self, effects: &[EffectOf<stack::Stack>]) {
        let Some(lock) = self.node.lock() else { return };
        // A node that is a quorum by itself has an endless lease.
        let until = lock.lease_until(Time::MAX);
        if until == self.lease {
            return;
        }
        for effect in effects {
            if let Effect::Emit(stack::Event::Lock(tokenring::Event::Lost {
                ticket, reason, ..
            })) = effect
            {
                self.shared.lease.lose(*ticket, Loss::from(*reason));
            }
        }
        self.lease = until;
        self.shared.lease.set(until);
    }

    /// Returns false if saving fails. A node must not make a promise that it cannot remember (V1).
    fn save(&mut self, record: &Record) -> bool {
        if self.data_dir.has_failed {
            return false;
        }
        self.flush_recording();
        let Err(error) = self.data_dir.save(record) else { return true };
        self.on_storage_error(error);
        false
    }

    /// Stops the node without any further input, because its data directory has failed.
    pub(super) fn on_storage_error(&mut self, error: StorageError) {
        self.data_dir.has_failed = true;
        self.stop_now(error.into());
        self.shared.lease.stop();
    }

    /// Flushes the recording. Call this before any effect becomes visible outside the node.
    pub(super) fn flush_recording(&mut self) {
        self.record(Recording::flush);
    }

    /// Writes to the recording, if there is one. After an error, the node continues without it.
    fn record(&mut self, write: impl FnOnce(&mut Recording) -> io::Result<()>) {
        let Some(Err(error)) = self.recording.as_mut().map(write) else { return };
        let Some(recording) = self.recording.take() else { return };
        let path = recording.path.display();
        self.emit(&Event::RecordingEnded(format!(
            "the recording has stopped: cannot write {path}: {error}"
        )));
    }
}
