//! The resources of this machine: clocks, memory, ports, network counters and cores.

use crate::{args::bench::Pin, failure::Usage};
use anyhow::Context as _;
use rustix::time::{ClockId, clock_gettime};
use std::{
    fs,
    hash::{BuildHasher, RandomState},
    io,
    net::{IpAddr, Ipv4Addr, TcpListener, TcpStream},
    path::PathBuf,
    time::Duration,
};

/// The machine's monotonic clock in nanoseconds. All processes and network namespaces share it.
pub(crate) fn now_ns() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec.cast_unsigned() * 1_000_000_000 + now.tv_nsec.cast_unsigned()
}

/// The CPU time of all threads of this process.
pub(crate) fn cpu_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap_or_default()
}

/// Reads a field of `/proc/PID/status` in kB: `VmRSS` is the resident memory, `VmHWM` its peak.
pub(crate) fn memory_kb(pid: impl std::fmt::Display, field: &str) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find(|line| line.starts_with(field))?;
    line.split_whitespace().nth(1)?.parse().ok()
}

/// Returns an unpredictable path in the temporary directory.
pub(crate) fn temp_path(prefix: &str) -> PathBuf {
    let random = RandomState::new().hash_one(std::process::id());
    std::env::temp_dir().join(format!("roundelay-{prefix}-{random:016x}"))
}

/// Finds free loopback addresses, and reserves them for about a minute. A reserved port is in the
/// state `TIME_WAIT`, so the system gives it only to a program that asks for it by number.
pub(crate) fn free_addresses(count: usize) -> anyhow::Result<Vec<String>> {
    let reserve = |_| {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = listener.local_addr()?;
        let _client = TcpStream::connect(address)?;
        drop(listener.accept()?);
        Ok(address.to_string())
    };
    (0..count).map(reserve).collect::<io::Result<_>>().context("there are no free ports")
}

/// The network devices that carry the packets of an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Devices {
    Loopback,
    Others,
}

/// The number of packets and bytes that devices have sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sent {
    pub(crate) bytes: u64,
    pub(crate) packets: u64,
}

impl Devices {
    /// The devices for `HOST:PORT`.
    pub(crate) fn of(address: &str) -> Self {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
        let local = ip.map_or(host == "localhost", |ip| ip.is_loopback());
        if local { Self::Loopback } else { Self::Others }
    }

    /// Reads the counters of these devices. Returns zeros if the system does not report them.
    pub(crate) fn sent(self) -> Sent {
        self.sum(&fs::read_to_string("/proc/self/net/dev").unwrap_or_default())
    }

    fn sum(self, table: &str) -> Sent {
        let mut sum = Sent::default();
        for line in table.lines() {
            let Some((name, columns)) = line.split_once(':') else { continue };
            if (name.trim() == "lo") != (self == Self::Loopback) {
                continue;
            }
            // The first eight columns count received packets.
            let mut sent = columns.split_whitespace().skip(8).map_while(|text| text.parse().ok());
            sum.bytes += sent.next().unwrap_or(0);
            sum.packets += sent.next().unwrap_or(0);
        }
        sum
    }
}

/// The number of cores that this process may use.
pub(crate) fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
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

#[cfg(not(target_os = "linux"))]
pub(crate) fn pin(_: Pin, _: usize) -> anyhow::Result<()> {
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "\
Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop
    lo:     100       2    0    0    0     0          0         0      300       4    0    0
  eth0:    1000      20    0    0    0     0          0         0     3000      40    0    0
  eth1:       1       1    0    0    0     0          0         0        5       6    0    0
";

    #[test]
    fn device_counters_are_summed() {
        let sent = |bytes, packets| Sent { bytes, packets };
        assert_eq!(Devices::Loopback.sum(TABLE), sent(300, 4));
        assert_eq!(Devices::Others.sum(TABLE), sent(3005, 46));
        assert_eq!(Devices::Others.sum(""), sent(0, 0));
        for local in ["127.0.0.1:1", "127.7.0.1:1", "[::1]:1", "localhost:1"] {
            assert_eq!(Devices::of(local), Devices::Loopback, "{local}");
        }
        for other in ["10.77.0.1:7900", "host:1", "[fe80::1]:1"] {
            assert_eq!(Devices::of(other), Devices::Others, "{other}");
        }
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn thread_is_pinned() {
        let pinned = std::thread::spawn(|| {
            pin(Pin::Own, 1).unwrap();
            std::thread::spawn(cores).join().unwrap()
        });
        assert_eq!(pinned.join().unwrap(), 1);
    }
}
