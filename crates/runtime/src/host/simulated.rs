//! The parts that a simulation supplies in place of the machine.
//!
//! Each simulated process has a Tokio runtime with paused time, which supplies its timers and its `Instant`.

use super::net::KnownHosts;
use futures_util::{future::BoxFuture, stream::BoxStream};
use roundelay_core::mutation::RestartMutation;
use std::{
    cell::RefCell,
    fmt::Debug,
    fs::File,
    io,
    net::{IpAddr, SocketAddr},
    num::NonZeroUsize,
    path::Path,
    process::Command,
    sync::Arc,
    task::{Context, Poll},
    time::{Duration, SystemTime},
};
use tokio::{io::ReadBuf, time::Instant};

thread_local! {
    static CURRENT: RefCell<Option<Arc<dyn Process>>> = const { RefCell::new(None) };
}

/// A simulated process. Most methods replace the function of the same name in the other modules.
pub trait Process: Send + Sync {
    fn started(&self) -> Instant;
    fn boot_time(&self) -> Duration;
    fn wall_time(&self) -> SystemTime;
    fn random(&self) -> u64;
    fn limits(&self) -> Limits;
    fn mutation(&self) -> Option<RestartMutation>;

    fn lookup_host(&self, address: &str) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>>;
    fn known_hosts(&self) -> &KnownHosts;
    fn source_ip(&self, target: SocketAddr) -> Option<IpAddr>;
    fn listen(&self, address: SocketAddr) -> io::Result<Arc<dyn Listener>>;
    fn connect(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Arc<dyn Stream>>>;

    /// Returns how long the next piece of work on another thread takes.
    fn disk_delay(&self) -> Duration;
    fn begin_write(&self, path: &Path) -> io::Result<()>;
    fn sync(&self, file: &File) -> io::Result<()>;
    fn free_bytes(&self) -> u64;
    fn reserve(&self, path: &Path, end: u64) -> bool;

    fn host_name(&self) -> String;
    fn boot_id(&self) -> String;
    fn namespace(&self) -> String;
    fn variable(&self, name: &str) -> Option<String>;
    fn signals(&self, number: i32) -> BoxStream<'static, ()>;
    fn exit(&self, code: i32);
    fn exec(&self, command: &Command);
    /// Whether the process has ended. Its destructors still run, but must have no effect.
    fn has_ended(&self) -> bool;
}

/// The answers of [`limits`](super::limits). None stands for the usual one.
#[derive(Clone, Copy, Debug, Default)]
pub struct Limits {
    pub published_divisor: Option<usize>,
    pub ordered_messages: Option<usize>,
    pub unread_bytes: Option<u32>,
    pub job_chunk: Option<NonZeroUsize>,
}

/// A simulated port. Dropping it closes the port.
pub trait Listener: Debug + Send + Sync {
    fn local_addr(&self) -> SocketAddr;
    fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<Arc<dyn Stream>>;
}

/// One end of a simulated TCP connection. Dropping it closes that end.
pub trait Stream: Debug + Send + Sync {
    fn local_addr(&self) -> SocketAddr;
    fn peer_addr(&self) -> SocketAddr;

    fn poll_peek(&self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>>;
    fn poll_read(&self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>>;
    fn poll_write(
        &self,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>>;
    /// Ends the sending direction.
    fn shutdown(&self);
    /// Ends both directions.
    fn close(&self);

    fn set_user_timeout(&self, timeout: Option<Duration>);
    fn set_keep_alive(&self, idle: Duration);
}

/// Runs `work` as a part of this process.
pub fn enter<T>(process: Arc<dyn Process>, work: impl FnOnce() -> T) -> T {
    struct Leave;

    impl Drop for Leave {
        fn drop(&mut self) {
            CURRENT.take();
        }
    }

    CURRENT.set(Some(process));
    let _leave = Leave;
    work()
}

pub(super) fn current() -> Option<Arc<dyn Process>> {
    CURRENT.try_with(|current| current.borrow().clone()).ok()?
}

pub(super) async fn wait_for_disk(process: &dyn Process) {
    tokio::time::sleep(process.disk_delay()).await;
}
