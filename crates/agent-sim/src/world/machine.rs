//! One machine with its clocks and its disk.

use super::{disk::Disk, lock};
use crate::trace;
use roundelay::{core::mutation::RestartMutation, host::simulated::Limits};
use std::{
    net::IpAddr,
    path::PathBuf,
    sync::{Mutex, MutexGuard},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

/// The true time of day at the start of each run.
const START: Duration = Duration::from_hours(500_000);
/// The boot clock when the first process starts.
const BOOT_TIME: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    /// The speed of the timers and of the boot clock.
    pub(crate) percent: u64,
    /// The error of the time of day. It does not grow, as with NTP.
    pub(crate) ahead: Duration,
}

pub(crate) struct Machine {
    pub(crate) name: String,
    pub(crate) ip: IpAddr,
    pub(crate) dir: PathBuf,
    pub(super) limits: Limits,
    /// The rule that its agents leave out.
    pub(crate) mutation: Mutex<Option<RestartMutation>>,
    clock: Clock,
    /// The true time of the last boot.
    booted: Mutex<Duration>,
    disk: Mutex<Disk>,
}

impl Clock {
    pub(crate) const EXACT: Self = Self { percent: 100, ahead: Duration::ZERO };
}

impl Machine {
    pub(super) fn new(name: &str, ip: IpAddr, clock: Clock, limits: Limits, dir: PathBuf) -> Self {
        let disk = Mutex::new(Disk::new(dir.clone()));
        Self {
            name: name.into(),
            ip,
            dir,
            limits,
            mutation: Mutex::default(),
            clock,
            booted: Mutex::default(),
            disk,
        }
    }

    pub(crate) fn disk(&self) -> MutexGuard<'_, Disk> {
        lock(&self.disk)
    }

    pub(super) fn boot(&self) {
        *lock(&self.booted) = trace::now();
    }

    pub(super) fn boot_id(&self) -> String {
        lock(&self.booted).as_millis().to_string()
    }

    /// Returns the boot clock at a true time. It has whole milliseconds, like the timers of Tokio.
    pub(super) fn boot_time_at(&self, time: Duration) -> Duration {
        let true_ms = time.saturating_sub(*lock(&self.booted)).as_millis() as u64;
        BOOT_TIME + Duration::from_millis(true_ms * self.clock.percent / 100)
    }

    pub(super) fn wall_time(&self) -> SystemTime {
        UNIX_EPOCH + START + self.clock.ahead + trace::now()
    }
}
