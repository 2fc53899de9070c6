//! Lists the descriptors that a forked child has to give up. It would keep the locks and names of a dead parent.
//!
//! A Rust program forks only to run another one, which closes them. A binding calls [`Fork::begin`] before any fork.

use std::{
    collections::BTreeSet,
    io,
    mem::take,
    ops::Deref,
    os::fd::{AsFd, AsRawFd as _, BorrowedFd, RawFd},
    pin::Pin,
    sync::{Mutex, MutexGuard, PoisonError},
    task::{Context, Poll},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Nothing blocks under this mutex, so it never delays a fork.
static LIST: Mutex<List> = Mutex::new(List { forks: 0, open: BTreeSet::new() });

#[derive(Debug)]
struct List {
    forks: u64,
    open: BTreeSet<RawFd>,
}

/// Keeps the list unchanged during a fork.
#[derive(Debug)]
pub struct Fork(MutexGuard<'static, List>);

/// The owner of a listed descriptor.
///
/// A child may still get the descriptor just before it is closed. So end a socket or a lock explicitly.
#[derive(Debug)]
pub struct Private<T> {
    /// This is dropped first. Otherwise a child could close another file that has got the same number.
    _entry: Option<Entry>,
    owner: T,
}

#[derive(Debug)]
struct Entry(RawFd);

impl Fork {
    pub fn begin() -> Self {
        let mut list = list();
        list.forks += 1;
        Self(list)
    }

    /// Returns the descriptors that the child has inherited.
    pub fn end_in_child(mut self) -> BTreeSet<RawFd> {
        take(&mut self.0.open)
    }
}

impl<T: AsFd> Private<T> {
    /// Opens a descriptor that no child has.
    pub fn open(open: impl Fn() -> io::Result<T>) -> io::Result<Self> {
        loop {
            let forks = count();
            let opened = Self::new(open()?, |it| Some(it.as_fd()));
            if count() == forks {
                return Ok(opened);
            }
        }
    }
}

impl<T> Private<T> {
    /// Lists an open descriptor. The caller has to discard it if [`count`] has grown since before the opening.
    pub fn new(owner: T, descriptor: impl Fn(&T) -> Option<BorrowedFd<'_>>) -> Self {
        let number = descriptor(&owner).map(|it| it.as_raw_fd());
        list().open.extend(number);
        Self { _entry: number.map(Entry), owner }
    }
}

impl<T> Deref for Private<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.owner
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Private<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.owner).poll_read(cx, buffer)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Private<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.owner).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.owner).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.owner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.owner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.owner).poll_shutdown(cx)
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        list().open.remove(&self.0);
    }
}

/// Returns the number of forks so far.
pub fn count() -> u64 {
    list().forks
}

fn list() -> MutexGuard<'static, List> {
    LIST.lock().unwrap_or_else(PoisonError::into_inner)
}
