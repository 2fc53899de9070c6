//! The parts of the commands that depend on the operating system.
//!
//! A lock may move on only when all processes of its command have ended. [`linux`] finds them exactly. [`portable`]
//! serves macOS, and is also compiled on Linux, so that the tests can run it there.

#[cfg(target_os = "linux")]
mod linux;
mod portable;

use roundelay_program::output::blocking;
use rustix::process::{Pid, Signal, WaitOptions, wait};
use std::{
    fs::File,
    io::{self, Write as _},
    process::Command,
};

/// A running process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Process {
    pub(crate) id: Pid,
    /// Its process group. Compare it only with [`Processes::own_group`].
    pub(crate) group: i32,
}

/// The processes of this machine.
pub(crate) trait Processes: Sync {
    /// Lets this process find the descendants of a command that it is about to start.
    fn mark(&self, _command: &mut Command) {}

    /// Keeps the descendants of this process in sight from now on, even if their parents end.
    fn track_descendants(&self) -> io::Result<()>;

    /// The running descendants of this process, except the given children and their descendants. Parents come
    /// first, so that they cannot continue after one of their children was ended.
    fn descendants(&self, except: &[Pid]) -> Vec<Process>;

    /// The descendants that an earlier search has found, where searches are slow.
    fn known_descendants(&self) -> Vec<Process> {
        Vec::new()
    }

    /// Reaps exited children, and returns whether no descendant remains.
    fn is_childless(&self) -> bool;

    /// Reaps the exited orphans that this process has adopted, but not the child `except`.
    fn reap_orphans(&self, _except: Option<Pid>) {}

    /// The name of a descendant's program.
    fn name_of(&self, descendant: Pid) -> String;

    /// The process group of this process.
    fn own_group(&self) -> i32;

    /// Whether a process exists, and has not exited.
    fn is_running(&self, id: Pid) -> bool;

    /// Whether this signal was ignored when this process started, as with `nohup`. A command inherits that.
    fn is_ignored(&self, signal: Signal) -> bool;
}

/// Returns the implementation for this system.
pub(crate) fn processes() -> &'static dyn Processes {
    #[cfg(target_os = "linux")]
    {
        static IS_PORTABLE: std::sync::LazyLock<bool> =
            std::sync::LazyLock::new(|| std::env::var_os("_ROUNDELAY_PORTABLE").is_some());
        if !*IS_PORTABLE {
            return &linux::Linux;
        }
    }
    &portable::Portable
}

/// Reaps exited children, and returns whether none remain.
pub(crate) fn reap_children() -> bool {
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some(_)) => {}
            Ok(None) => return false,
            Err(_) => return true,
        }
    }
}

/// Sets the name under which process lists show this process. macOS shows the first argument anyway.
#[cfg_attr(
    not(target_os = "linux"),
    expect(clippy::unnecessary_wraps, unused_variables, reason = "only Linux needs it")
)]
pub(crate) fn set_process_name(name: &std::ffi::CStr) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::thread::set_name(name)?;
    Ok(())
}

/// Creates a private file without a name. It is in memory, so a container needs no writable directory.
#[cfg(target_os = "linux")]
pub(crate) fn anonymous_file() -> io::Result<File> {
    Ok(rustix::fs::memfd_create("message", rustix::fs::MemfdFlags::CLOEXEC)?.into())
}

/// Creates a private file without a name.
#[cfg(not(target_os = "linux"))]
pub(crate) fn anonymous_file() -> io::Result<File> {
    tempfile::tempfile()
}

/// Waits for a slow reader, even if another process has made the stream non-blocking.
pub(crate) fn write_all(mut target: &File, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match blocking(|| target.write(bytes)) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(count) => bytes = &bytes[count..],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Makes the standard output survive a power failure. On macOS, `fsync` leaves it in the cache of the disk.
pub(crate) fn sync_stdout() -> io::Result<()> {
    stdout_file()?.sync_all()
}

/// Whether the standard output is a regular file, and so has no reader that could stop or end.
pub(crate) fn is_stdout_a_file() -> bool {
    stdout_file().and_then(|file| file.metadata()).is_ok_and(|metadata| metadata.is_file())
}

fn stdout_file() -> io::Result<File> {
    use std::os::fd::AsFd as _;
    Ok(File::from(io::stdout().as_fd().try_clone_to_owned()?))
}
