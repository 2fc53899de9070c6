//! The thread that runs all calls. It starts on demand, and ends with its connections once it is idle.

use crate::{locked, process, turns::Turns};
use roundelay_client::{Client, forks::Fork, link::Target};
use std::{
    cell::Cell,
    collections::HashMap,
    io, mem,
    sync::{Arc, Mutex, MutexGuard, Once},
    thread::{self, JoinHandle},
    time::Duration,
};
use tokio::{
    runtime::{self, Handle, Runtime},
    sync::{oneshot, watch},
    task::AbortHandle,
    time::sleep,
};

/// The thread and its connections wait at least this long for the next call.
const IDLE_TIME: Duration = Duration::from_millis(500);
/// The end of the thread waits this long for a lookup or a disk.
const SHUTDOWN_TIME: Duration = Duration::from_millis(100);

static WORKER: Mutex<Option<Worker>> = Mutex::new(None);

thread_local! {
    /// The mutexes that this thread holds while it forks.
    static FORK: Cell<Option<(MutexGuard<'static, Option<Worker>>, Fork)>> = const { Cell::new(None) };
}

struct Worker {
    runtime: Handle,
    thread: JoinHandle<()>,
    /// Dropping this ends the thread.
    end: oneshot::Sender<()>,
    /// Each receiver keeps the thread running.
    busy: watch::Sender<()>,
    /// Whether a call has begun since the thread last looked.
    was_used: bool,
    /// The key also says whether the address is the default one.
    agents: HashMap<(String, bool), (Client, Arc<Turns>)>,
}

/// The means for one call.
pub(crate) struct Access {
    pub(crate) client: Client,
    pub(crate) turns: Arc<Turns>,
    pub(crate) runner: Runner,
}

/// Keeps the thread running, and gives it a task.
pub(crate) struct Runner {
    runtime: Handle,
    busy: watch::Receiver<()>,
}

impl Worker {
    fn start() -> io::Result<Self> {
        let runtime = new_runtime()?;
        let handle = runtime.handle().clone();
        let (end, ended) = oneshot::channel();
        let busy = watch::Sender::new(());
        let idle = until_idle(busy.clone());

        let work = move || {
            runtime.block_on(async {
                tokio::select! {
                    biased;
                    _ = ended => {}
                    () = idle => {}
                }
            });
            runtime.shutdown_timeout(SHUTDOWN_TIME);
        };
        let thread = process::without_signals(|| {
            thread::Builder::new().name("roundelay".into()).spawn(work)
        })?;
        Ok(Self { runtime: handle, thread, end, busy, was_used: true, agents: HashMap::new() })
    }
}

impl Runner {
    /// The thread counts as idle before `finish` wakes the caller, who may fork at once.
    pub(crate) fn spawn<T>(
        self,
        call: impl Future<Output = T> + Send + 'static,
        finish: impl FnOnce(T) + Send + 'static,
    ) -> AbortHandle {
        let Self { runtime, busy } = self;
        let task = runtime.spawn(async move {
            let outcome = call.await;
            drop(busy);
            finish(outcome);
        });
        task.abort_handle()
    }
}

/// Prepares the process for forks. Call this before any other function.
pub(crate) fn prepare() -> io::Result<()> {
    static HANDLERS: Once = Once::new();

    // A child would wait forever for a lazy global that another thread has only begun to initialize.
    drop(new_runtime()?);
    roundelay::host::clock::started();

    let mut registered = Ok(());
    HANDLERS.call_once(|| registered = process::at_fork(before_fork, in_parent, in_child));
    registered
}

/// Returns the client for an agent, and starts the thread if necessary.
pub(crate) fn access(target: &Target) -> io::Result<Access> {
    let mut slot = locked(&WORKER);
    let worker = match &mut *slot {
        Some(worker) => worker,
        none => none.insert(Worker::start()?),
    };
    worker.was_used = true;

    let entry = worker.agents.entry((target.address.clone(), target.is_default));
    let (client, turns) =
        entry.or_insert_with(|| (Client::at(target.clone()), Arc::default())).clone();
    let runner = Runner { runtime: worker.runtime.clone(), busy: worker.busy.subscribe() };
    Ok(Access { client, turns, runner })
}

/// Ends the thread unless it has work, and waits for that. The thread needs nothing from the caller.
pub(crate) fn end_if_idle() {
    let idle = locked(&WORKER).take_if(|worker| worker.busy.is_closed());
    if let Some(Worker { end, thread, .. }) = idle {
        drop(end);
        drop(thread.join());
    }
}

fn new_runtime() -> io::Result<Runtime> {
    runtime::Builder::new_current_thread()
        .enable_all()
        .thread_name("roundelay disk")
        .thread_keep_alive(IDLE_TIME)
        .build()
}

async fn until_idle(busy: watch::Sender<()>) {
    loop {
        busy.closed().await;
        if let Some(worker) = &mut *locked(&WORKER) {
            worker.was_used = false;
        }

        sleep(IDLE_TIME).await;
        if locked(&WORKER).take_if(|worker| !worker.was_used && worker.busy.is_closed()).is_some() {
            return;
        }
    }
}

extern "C" fn before_fork() {
    FORK.set(Some((locked(&WORKER), Fork::begin())));
}

extern "C" fn in_parent() {
    FORK.take();
}

extern "C" fn in_child() {
    if let Some((mut worker, fork)) = FORK.take() {
        mem::forget(worker.take());
        process::begin_child(fork.end_in_child());
    }
}
