//! A simulated disk that may lose power, and then keeps a random part of the unsynced data.

use crate::wire::tests::random::Random;
use redb::{BackendError, StorageBackend};
use std::{
    io,
    sync::{Arc, Mutex, MutexGuard},
};

/// The disk writes this many bytes atomically.
const SECTOR: usize = 512;

/// A disk with one file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Disk {
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    /// Synced data.
    synced: Vec<u8>,
    /// Later changes, in order.
    unsynced: Vec<Change>,
    /// The data that processes read.
    visible: Vec<u8>,
    power: Power,
    lost_power: bool,
    /// Counts processes. Only the last one is alive.
    process: u64,
}

impl State {
    /// Counts a write or sync, and returns whether the power has failed.
    fn spend(&mut self) -> bool {
        if let Power::Until(left) = &mut self.power {
            self.lost_power = *left == 0;
            *left = left.saturating_sub(1);
        }
        self.lost_power
    }
}

#[derive(Clone, Debug)]
enum Change {
    Write(usize, Vec<u8>),
    Resize(usize),
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Power {
    #[default]
    Stable,
    /// The power fails after this number of writes and syncs.
    Until(usize),
}

impl Disk {
    pub(crate) fn with(bytes: Vec<u8>) -> Self {
        let state = State { synced: bytes.clone(), visible: bytes, ..State::default() };
        Self { state: Arc::new(Mutex::new(state)) }
    }

    /// Starts a process that uses the disk.
    pub(crate) fn powered(&self, power: Power) -> Process {
        let mut state = self.state();
        state.process += 1;
        state.power = power;
        state.lost_power = false;

        Process { disk: self.clone(), number: state.process }
    }

    pub(crate) fn limit(&self, power: Power) {
        self.state().power = power;
    }

    pub(crate) fn lost_power(&self) -> bool {
        self.state().lost_power
    }

    /// Ends the process. In two of three cases, the power fails, too, and each unsynced sector is either
    /// written or not.
    pub(crate) fn crash(&self, random: &mut Random) {
        let mut state = self.state();
        state.process += 1;
        if random.below(3) == 0 {
            return;
        }

        let unsynced = std::mem::take(&mut state.unsynced);
        let kept = random.below(101);
        for change in unsynced {
            apply_some(&mut state.synced, change, || random.below(100) < kept);
        }

        state.visible = state.synced.clone();
    }

    pub(crate) fn bytes(&self) -> Vec<u8> {
        self.state().visible.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
}

fn apply_some(bytes: &mut Vec<u8>, change: Change, mut kept: impl FnMut() -> bool) {
    match change {
        Change::Resize(length) => {
            if kept() {
                bytes.resize(length, 0);
            }
        }
        Change::Write(at, data) => {
            let mut from = 0;
            while from < data.len() {
                let to = data.len().min((at + from) / SECTOR * SECTOR + SECTOR - at);
                // Data beyond the end belongs to a length that was lost.
                if kept() && at + to <= bytes.len() {
                    bytes[at + from..at + to].copy_from_slice(&data[from..to]);
                }
                from = to;
            }
        }
    }
}

#[derive(Debug)]
pub(crate) struct Process {
    disk: Disk,
    number: u64,
}

impl Process {
    fn state(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.disk.state();
        let is_alive = state.process == self.number && !state.lost_power;
        if is_alive { Ok(state) } else { Err(io::Error::other("there is no power")) }
    }

    fn change(&self, change: Change) -> io::Result<()> {
        let mut state = self.state()?;
        let has_failed = state.spend();

        apply_some(&mut state.visible, change.clone(), || true);
        state.unsynced.push(change);

        if has_failed { Err(io::Error::other("the power went out")) } else { Ok(()) }
    }
}

impl StorageBackend for Process {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.state()?.visible.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let state = self.state()?;
        let at = offset as usize;

        let bytes = state.visible.get(at..at + out.len());
        out.copy_from_slice(bytes.ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))?);
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.change(Change::Resize(len as usize))?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.change(Change::Write(offset as usize, data.to_vec()))?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        let mut state = self.state()?;
        if state.spend() {
            return Err(io::Error::other("the power went out").into());
        }

        state.unsynced.clear();
        state.synced = state.visible.clone();
        Ok(())
    }
}
