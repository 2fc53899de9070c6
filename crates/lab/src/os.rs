//! The parts of the lab that depend on the operating system. Only Linux reports the costs of other processes.

use crate::{args::bench::Pin, machine::cores};
use roundelay_program::Usage;
use std::{fs, time::Duration};

/// The program that opens a page in a browser.
pub(crate) const OPENER: &str = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };

/// The counters of the network devices as `/proc/net/dev` lists them, on Linux.
pub(crate) fn network_counters() -> String {
    fs::read_to_string("/proc/self/net/dev").unwrap_or_default()
}

/// The processor time that another process has used so far, on Linux.
pub(crate) fn cpu_time_of(pid: u32) -> Option<Duration> {
    /// The unit of the times in `/proc`.
    const TICK: Duration = Duration::from_millis(10);

    // The name of the program may contain spaces. The times in user and in kernel mode are the 12th and 13th field after it.
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let times = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
    let ticks: u32 = times.map(|ticks| ticks.parse::<u32>().ok()).sum::<Option<_>>()?;
    Some(TICK * ticks)
}

/// The processor time of the current threads of another process, on Linux. It is exact enough for an
/// idle process, if the kernel has scheduler statistics.
pub(crate) fn thread_time_of(pid: u32) -> Option<Duration> {
    let nanos_of = |thread: fs::DirEntry| {
        let statistics = fs::read_to_string(thread.path().join("schedstat")).ok()?;
        statistics.split_whitespace().next()?.parse::<u64>().ok()
    };

    let threads = fs::read_dir(format!("/proc/{pid}/task")).ok()?;
    match threads.flatten().filter_map(nanos_of).sum() {
        0 => cpu_time_of(pid),
        nanos => Some(Duration::from_nanos(nanos)),
    }
}

/// Reads a field of `/proc/PID/status` in kB: `VmRSS` is the resident memory, `VmHWM` its peak.
pub(crate) fn memory_kb(pid: impl std::fmt::Display, field: &str) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find(|line| line.starts_with(field))?;
    line.split_whitespace().nth(1)?.parse().ok()
}

/// Refuses a pinning that this machine cannot provide.
pub(crate) fn check_pin(pin: Pin) -> Result<(), Usage> {
    if !cfg!(target_os = "linux") && pin != Pin::Any {
        return Err(Usage("--pin works only on Linux; omit it".into()));
    }
    if pin == Pin::Own && cores() < 2 {
        let reason = "--pin own needs two cores, but this process can use only one";
        return Err(Usage(format!("{reason}; use --pin one, or omit it")));
    }
    Ok(())
}

/// Pins this thread, and the threads that it starts later, to the core of node `index`.
#[cfg(target_os = "linux")]
pub(crate) fn pin(pin: Pin, index: usize) -> anyhow::Result<()> {
    use anyhow::Context as _;
    use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

    let nth = match pin {
        Pin::Any => return Ok(()),
        Pin::One => 0,
        Pin::Own => index,
    };
    let allowed = sched_getaffinity(None).context("cannot list the cores of this machine")?;
    let cores: Vec<usize> = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core)).collect();
    let mut own = CpuSet::new();
    own.set(cores[nth % cores.len()]);
    sched_setaffinity(None, &own).context("cannot pin a thread to its core")
}

/// [`check_pin`] has refused any pinning on this system.
#[cfg(not(target_os = "linux"))]
#[expect(clippy::unnecessary_wraps, reason = "it can fail on Linux")]
pub(crate) fn pin(_: Pin, _: usize) -> anyhow::Result<()> {
    Ok(())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn thread_is_pinned() {
        let pinned = std::thread::spawn(|| {
            pin(Pin::Own, 1).unwrap();
            std::thread::spawn(cores).join().unwrap()
        });
        assert_eq!(pinned.join().unwrap(), 1);
    }
}
