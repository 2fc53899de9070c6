//! The resources of this machine: clocks, temporary files, ports and cores.

use anyhow::Context as _;
use rustix::{
    process::{Resource, Rlimit, getrlimit, setrlimit},
    time::{ClockId, clock_gettime},
};
use std::{
    fs::Permissions,
    io,
    net::{Ipv4Addr, TcpListener, TcpStream},
    os::unix::fs::PermissionsExt as _,
    time::Duration,
};
use tempfile::TempDir;

/// The machine's monotonic clock in nanoseconds. All processes and network namespaces share it.
pub(crate) fn now_ns() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec.cast_unsigned() * 1_000_000_000 + now.tv_nsec.cast_unsigned()
}

/// The CPU time of all threads of this process.
pub(crate) fn cpu_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap_or_default()
}

/// Creates a temporary directory that only this user can access.
pub(crate) fn temp_dir(purpose: &str) -> anyhow::Result<TempDir> {
    tempfile::Builder::new()
        .prefix(&format!("roundelay-{purpose}-"))
        .permissions(Permissions::from_mode(0o700))
        .tempdir()
        .context("cannot create a temporary directory; check TMPDIR")
}

/// Raises the limit of open files. If it stays too low, opening a connection reports that.
pub(crate) fn raise_file_limit() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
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

/// The number of cores that this process may use.
pub(crate) fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}
