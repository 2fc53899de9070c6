//! The older ordered messages, which a durable member keeps on disk. `docs/internals/archive.md` has the design.
//!
//! The archive only copies what the order has delivered, so a send waits only if it is far behind. A position that it lacks is a *hole*.
//!
//! | module | job |
//! | --- | --- |
//! | `reading` | serves readers and other members from the memory, the disk and the members |
//! | `writing` | copies new messages from the memory to the disk |
//! | `fetching` | fills holes from the other members |
//! | `checking` | finds damage, slowly in the background and at once for a member that leaves |
//! | `hand_over` | keeps a member from leaving with the only copy |
//! | `backlog` | limits the memory of the readers |
//! | `members` | calls the other members |
//! | `store`, `segment` | the files, and their limits |
//! | `blocks` | the positions of blocks of messages |

mod backlog;
mod blocks;
mod checking;
mod fetching;
mod hand_over;
mod members;
mod reading;
mod segment;
mod store;
mod writing;

pub(crate) use reading::Depth;

use crate::{
    group::GroupState,
    message_log::MessageLog,
    options::{Options, Retention},
};
use roundelay::{Node, host::thread::spawn_blocking};
use roundelay_client::api::v1;
use roundelay_program::Shutdown;
use std::{
    io,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
};
use store::{Store, Summary};
use tokio::{
    sync::{Mutex, Notify, watch},
    time::Instant,
};

pub(crate) struct Archive {
    node: Node,
    group: Arc<GroupState>,
    log: Arc<MessageLog>,
    /// None unless the agent is durable. One thread at a time uses it, so a slow disk cannot pile up threads.
    store: Option<Arc<Mutex<Store>>>,
    /// The state of the store, for tasks that must not wait for the disk.
    summary: watch::Sender<Summary>,
    /// The generation of the log whose positions the store has.
    generation: AtomicU64,
    /// Whether the store takes the new messages of the log.
    is_writing: AtomicBool,
    /// The first position that the log and the node have to keep, because the store lacks it.
    unwritten: Arc<AtomicU64>,
    /// When the store has last taken new messages, or had all of them.
    advanced: watch::Sender<Instant>,
    /// Makes the archive look for missing messages.
    fetch_wanted: Arc<Notify>,
    /// The number of attempts to leave that are under way.
    departures: AtomicUsize,
    /// The number of positions that they wait for.
    untaken: AtomicU64,
    /// The last read at another member.
    transfer: watch::Sender<members::Transfer>,
    audit: watch::Sender<checking::Audit>,
    read_limits: backlog::Limits,
    closing: Shutdown,
}

/// Returns the last position in the archive of a data directory, or 0 if that is unknown.
pub(crate) async fn last_archived(data_dir: &Path) -> u64 {
    let store = Store::new(data_dir, Retention::default());
    let last = spawn_blocking(move || store.last_on_disk()).await;
    last.ok().and_then(Result::ok).unwrap_or(0)
}

impl Archive {
    /// Touches no file yet.
    pub(crate) fn new(
        node: Node,
        group: Arc<GroupState>,
        log: Arc<MessageLog>,
        options: &Options,
    ) -> Self {
        let settings = options.data_dir.as_deref().zip(options.retention);
        let store = settings.map(|(dir, retention)| Store::new(dir, retention));

        let unwritten = log.bookmark(if store.is_some() { 0 } else { u64::MAX });

        Self {
            node,
            group,
            log,
            store: store.map(|store| Arc::new(Mutex::new(store))),
            summary: watch::Sender::default(),
            generation: AtomicU64::new(0),
            is_writing: AtomicBool::new(false),
            unwritten,
            advanced: watch::Sender::new(Instant::now()),
            fetch_wanted: Arc::default(),
            departures: AtomicUsize::new(0),
            untaken: AtomicU64::new(0),
            transfer: watch::Sender::default(),
            audit: watch::Sender::default(),
            read_limits: backlog::Limits::new(),
            closing: Shutdown::new(),
        }
    }

    /// Writes and fetches messages whenever the agent is a member, until [`Self::close`].
    pub(crate) async fn run(&self) {
        if self.store.is_none() {
            return;
        }

        tokio::select! {
            biased;
            () = self.closing.requested() => {}
            () = self.follow_role() => {}
            () = Box::pin(self.keep_limits()) => {}
        }
    }

    async fn follow_role(&self) {
        loop {
            let observing = async {
                self.node.wait_role(true).await;
                self.is_writing.store(false, Ordering::Relaxed);
                self.keep_from(None);
            };

            self.node.wait_role(false).await;
            tokio::select! {
                biased;
                () = observing => {}
                () = Box::pin(self.run_as_member()) => {}
            }
        }
    }

    /// Describes the stored messages, if there are any.
    pub(crate) fn status(&self) -> Option<v1::History> {
        let summary = self.summary.borrow();
        let on_disk = summary.held.first().filter(|_| self.is_readable()).map(|held| held.start);
        let oldest = on_disk.into_iter().chain(self.log.first_message()).min()?;
        let untaken = self.untaken.load(Ordering::Relaxed);

        Some(v1::History { oldest, bytes: summary.bytes, lacks_room: summary.lacks_room, untaken })
    }

    /// Whether the store and the log have positions of the same order.
    ///
    /// The store belongs to the history of the own node. An observer copies its log from a member, which may be on
    /// another branch of the group. Its node would give way to that branch before it entered a view (V12).
    fn is_readable(&self) -> bool {
        let follows_node = self.node.view().is_some() || self.log.group().is_none();
        self.store.is_some() && follows_node && self.has_generation_of_log()
    }

    fn has_generation_of_log(&self) -> bool {
        self.generation.load(Ordering::Relaxed) == self.log.generation()
    }

    /// Reads the list of segments, unless that is done.
    async fn load(&self) {
        // The node knows its origin once it answers.
        self.node.brief_status().await;
        drop(self.with_store(|_| Ok(())).await);
    }

    /// Uses the store on another thread. It has the files of the group that the node knows.
    async fn with_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Store) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let store = self.store.clone().ok_or(io::ErrorKind::Unsupported)?;
        let mut store = store.lock_owned().await;

        let origin = self.node.origin();
        let summary = self.summary.clone();
        let fetch_wanted = Arc::clone(&self.fetch_wanted);

        let done = spawn_blocking(move || {
            let result = store.load(origin).and_then(|()| work(&mut store));

            summary.send_replace(store.summary());
            if store.take_new_hole() {
                fetch_wanted.notify_one();
            }
            result
        });
        done.await?
    }
}
