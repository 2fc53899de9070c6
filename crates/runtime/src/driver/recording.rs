//! Records all inputs of the core, for a replay.
//!
//! The recording is written before any effect of its inputs leaves the node or reaches the disk. So the
//! recordings of a group are complete even if processes are killed. They are not synced, and may be incomplete
//! after a power failure.

use crate::{clock::Clock, error::StartError, file, host::clock::since_epoch};
use roundelay_core::{
    EffectOf, InputOf, Time,
    recording::{Header, Recorder},
    stack,
};
use std::{
    fs::File,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

/// The buffer is flushed when it reaches this size, in bytes.
const FLUSH_BYTES: usize = 64 << 10;

pub(crate) struct Recording {
    path: PathBuf,
    file: File,
    recorder: Recorder,
    buffer: Vec<u8>,
}

impl Recording {
    pub(crate) fn begin(
        path: &Path,
        config: stack::Config,
        seed: [u8; 32],
        clock: Clock,
    ) -> Result<Self, StartError> {
        let started = start_time(clock);
        let header = Header { version: env!("CARGO_PKG_VERSION").into(), config, seed, started };
        let failed = |source| StartError::Record { path: path.to_owned(), source };

        let mut buffer = Vec::new();
        let recorder =
            Recorder::new(&header, &mut buffer).map_err(|error| failed(io::Error::other(error)))?;
        let file = file::create(path).map_err(failed)?;

        let mut recording = Self { path: path.to_owned(), file, recorder, buffer };
        recording.flush().map_err(failed)?;
        Ok(recording)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Records an input before it is handled.
    pub(super) fn input(&mut self, now: Time, input: &InputOf<stack::Stack>) -> io::Result<()> {
        self.recorder.write_input(now, input, &mut self.buffer).map_err(io::Error::other)
    }

    /// Records the effects of the last input.
    pub(super) fn effects(&mut self, effects: &[EffectOf<stack::Stack>]) -> io::Result<()> {
        self.recorder.write_effects(effects, &mut self.buffer);
        if self.buffer.len() >= FLUSH_BYTES { self.flush() } else { Ok(()) }
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        let written = self.file.write_all(&self.buffer);
        self.buffer.clear();
        written
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        // If the node has panicked, this saves the input that caused it. An error cannot be reported any more.
        let _ = self.flush();
    }
}

/// Returns when the clock showed zero, in nanoseconds since the Unix epoch.
fn start_time(clock: Clock) -> u64 {
    let age = clock.now().since(Time::ZERO);
    let now = since_epoch();
    u64::try_from(now.saturating_sub(age).as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_core::{
        Input, InstanceId, Name, NodeId, detector,
        recording::{header, read_entry},
        rules,
    };
    use std::time::Duration;

    fn config() -> stack::Config {
        let name = Name::new("p1").unwrap();
        let detector = detector::Config {
            heartbeat: Duration::from_secs(1),
            suspect_min: Duration::from_secs(3),
        };
        let life = rules::current(InstanceId(1));
        stack::Config { name, life, detector, group: None, gossip: None }
    }

    #[test]
    fn last_input_before_panic_is_recorded() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("p1.rec");
        let mut recording = Recording::begin(&path, config(), [7; 32], Clock::new()).unwrap();

        let now = Time::from_nanos(5);
        recording.input(now, &Input::LinkUp(NodeId::from_raw(1))).unwrap();
        recording.effects(&[]).unwrap();
        recording.input(now, &Input::LinkDown(NodeId::from_raw(1))).unwrap();
        // This also happens when the node panics.
        drop(recording);

        let bytes = std::fs::read(&path).unwrap();
        let (header, mut at) = header(&bytes).unwrap().unwrap();
        assert_eq!((header.config, header.seed), (config(), [7; 32]));

        let mut next = || {
            let (entry, length) = read_entry(&bytes[at..], true).unwrap().unwrap();
            at += length;
            (entry.input, entry.handled.is_some())
        };
        assert_eq!(next(), (Input::LinkUp(NodeId::from_raw(1)), true));
        assert_eq!(next(), (Input::LinkDown(NodeId::from_raw(1)), false));
        assert_eq!(at, bytes.len());
    }
}
