//! The calls to the system that keep this library apart from its program: around forks, and from signals.

#![expect(
    unsafe_code,
    reason = "the standard library has neither handlers of forks nor signal masks"
)]

use pyo3::{PyResult, exceptions::PyRuntimeError};
use std::{
    fs::File,
    io, mem,
    os::fd::{AsRawFd as _, RawFd},
    ptr,
    sync::atomic::{AtomicU64, Ordering},
};

/// The number of forks that have led to this process.
static GENERATION: AtomicU64 = AtomicU64::new(0);

/// The process that has made an object.
#[derive(Clone, Copy)]
pub(crate) struct Origin(u64);

/// A value that a forked child neither uses nor drops. Another thread may have held its mutexes during the fork.
pub(crate) struct Local<T> {
    origin: Origin,
    /// None only during the drop.
    value: Option<T>,
}

impl Origin {
    pub(crate) fn this_process() -> Self {
        Self(generation())
    }

    pub(crate) fn is_inherited(self) -> bool {
        self.0 != generation()
    }
}

impl<T> Local<T> {
    pub(crate) fn new(value: T) -> Self {
        Self { origin: Origin::this_process(), value: Some(value) }
    }

    /// Returns the value, unless this is a child.
    pub(crate) fn own(&self) -> Option<&T> {
        self.value.as_ref().filter(|_| !self.origin.is_inherited())
    }

    pub(crate) fn own_mut(&mut self) -> Option<&mut T> {
        self.value.as_mut().filter(|_| !self.origin.is_inherited())
    }

    /// Like [`Self::own`], with an error for Python.
    pub(crate) fn get(&self) -> PyResult<&T> {
        let reason =
            "this call or stream belongs to the parent process; begin another one after the fork";
        self.own().ok_or_else(|| PyRuntimeError::new_err(reason))
    }
}

impl<T> Drop for Local<T> {
    fn drop(&mut self) {
        if self.origin.is_inherited() {
            mem::forget(self.value.take());
        }
    }
}

pub(crate) fn generation() -> u64 {
    GENERATION.load(Ordering::Relaxed)
}

/// Runs these functions around each fork. Unlike the hooks of Python, that includes a fork in C, as in uWSGI.
pub(crate) fn at_fork(
    before: extern "C" fn(),
    in_parent: extern "C" fn(),
    in_child: extern "C" fn(),
) -> io::Result<()> {
    // SAFETY: The functions are safe to call, and Python never unloads this library.
    match unsafe { libc::pthread_atfork(Some(before), Some(in_parent), Some(in_child)) } {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(error)),
    }
}

/// Makes all existing objects inherited ones, and lets these descriptors lead nowhere. Their numbers stay in use.
pub(crate) fn begin_child(inherited: impl IntoIterator<Item = RawFd>) {
    GENERATION.fetch_add(1, Ordering::Relaxed);
    let Ok(null) = File::open("/dev/null") else { return };

    for descriptor in inherited {
        // SAFETY: The descriptor is open, and its owner does not use it in a child.
        unsafe {
            libc::dup2(null.as_raw_fd(), descriptor);
            libc::fcntl(descriptor, libc::F_SETFD, libc::FD_CLOEXEC);
        }
    }
}

/// Blocks all signals during `start`, so that the threads which it starts get none. That includes SIGPIPE.
pub(crate) fn without_signals<T>(start: impl FnOnce() -> T) -> T {
    // SAFETY: A set of signals is plain data, and each call gets valid pointers.
    let earlier = unsafe {
        let mut all = mem::zeroed();
        let mut earlier = mem::zeroed();
        libc::sigfillset(&raw mut all);
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const all, &raw mut earlier);
        earlier
    };

    let started = start();

    // SAFETY: The system has filled in this set.
    unsafe { libc::pthread_sigmask(libc::SIG_SETMASK, &raw const earlier, ptr::null_mut()) };
    started
}
