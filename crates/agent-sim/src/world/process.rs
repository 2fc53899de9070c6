//! One process: its runtime, and the state that a kernel keeps for it.

use super::{
    Machine, lock,
    network::{self, Network, Owner},
};
use crate::{dice::Dice, trace};
use futures_util::{
    FutureExt as _, StreamExt as _,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use roundelay::{
    core::mutation::RestartMutation,
    host::{
        net::KnownHosts,
        simulated::{self, Limits, Listener, Stream},
    },
};
use std::{
    any::Any,
    cell::Cell,
    collections::BTreeMap,
    fs::File,
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
    io,
    net::{IpAddr, SocketAddr},
    panic::{AssertUnwindSafe, resume_unwind},
    path::Path,
    process::Command,
    rc::Rc,
    sync::{Arc, Mutex},
    time::{Duration, SystemTime},
};
use tokio::{
    runtime::{Builder, LocalOptions, LocalRuntime},
    signal::unix::SignalKind,
    sync::mpsc,
    time::{Instant, advance, sleep, sleep_until},
};

/// A process with a quota runs only at the beginning of each period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Quota {
    pub(crate) run_ms: u64,
    pub(crate) period_ms: u64,
}

impl Quota {
    /// Its stalls make a machine unfit to vote.
    pub(crate) const STARVED: Self = Self { run_ms: 200, period_ms: 2000 };
    /// Their stalls are too short for that. Two of the periods divide a heartbeat.
    pub(crate) const SHORT_STALLS: [Self; 3] = [
        Self { run_ms: 200, period_ms: 1200 },
        Self { run_ms: 100, period_ms: 500 },
        Self { run_ms: 20, period_ms: 100 },
    ];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Exit(i32),
    /// The process has replaced itself with a new one, which gets its variables.
    Exec,
    Killed,
}

pub(crate) struct Process {
    pub(crate) machine: Arc<Machine>,
    pub(crate) variables: Mutex<BTreeMap<String, String>>,
    pub(crate) name: String,
    owner: Owner,
    network: Arc<Mutex<Network>>,
    known_hosts: KnownHosts,
    /// The start, on the clock of the runtime and on the boot clock.
    started: (Instant, Duration),
    dice: Mutex<Dice>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    is_frozen: bool,
    /// The quota, and the beginning of its first period.
    quota: Option<(Quota, Duration)>,
    has_databases: bool,
    handlers: BTreeMap<i32, mpsc::UnboundedSender<()>>,
    ending: Option<Ending>,
}

impl State {
    fn stands_still(&self) -> bool {
        let is_used_up = |(quota, since): (Quota, Duration)| {
            let elapsed = trace::now().saturating_sub(since).as_millis() as u64;
            elapsed % quota.period_ms >= quota.run_ms
        };
        self.is_frozen || self.quota.is_some_and(is_used_up)
    }
}

/// A process with its tasks. Dropping this kills it.
pub(super) struct Running {
    pub(super) process: Arc<Process>,
    /// None during the drop.
    runtime: Option<LocalRuntime>,
    /// The panic of its main task. Inside of the runtime, that could abort all tests.
    panic: Rc<Cell<Option<Box<dyn Any + Send>>>>,
}

impl Running {
    pub(super) fn new(
        id: usize,
        program: &str,
        machine: &Arc<Machine>,
        network: &Arc<Mutex<Network>>,
        mut dice: Dice,
    ) -> Self {
        let mut builder = Builder::new_current_thread();
        follow_seed(&mut builder, dice.number());
        let runtime =
            builder.enable_time().start_paused(true).build_local(LocalOptions::default()).unwrap();

        let now = runtime.block_on(async { Instant::now() });
        let process = Process {
            machine: Arc::clone(machine),
            variables: Mutex::default(),
            name: format!("{} {program}", machine.name),
            owner: Owner { host: machine.ip, process: id },
            network: Arc::clone(network),
            known_hosts: KnownHosts::default(),
            started: (now, machine.boot_time_at(trace::now())),
            dice: Mutex::new(dice),
            state: Mutex::default(),
        };
        Self { process: Arc::new(process), runtime: Some(runtime), panic: Rc::default() }
    }

    pub(super) fn start(&self, main: impl Future<Output = i32> + 'static) {
        let process = Arc::clone(&self.process);
        let panic = Rc::clone(&self.panic);

        let task = AssertUnwindSafe(main).catch_unwind().map(move |result| match result {
            Ok(code) => process.end(Ending::Exit(code)),
            Err(payload) => panic.set(Some(payload)),
        });
        self.runtime.as_ref().unwrap().spawn_local(task.boxed_local());
    }

    /// Runs the tasks from now until a true time.
    pub(super) fn run_until(&self, end: Duration) {
        let process = &self.process;
        if lock(&process.state).stands_still() || process.ending().is_some() {
            return;
        }

        let step = async {
            // A process that was frozen finds all of its timers expired at once.
            let missed = process.instant_at(trace::now()) - Instant::now();
            if !missed.is_zero() {
                advance(missed).await;
            }
            sleep_until(process.instant_at(end)).await;
        };
        let run = || self.runtime.as_ref().unwrap().block_on(step);
        trace::speaking(&process.name, || simulated::enter(process.clone(), run));

        if let Some(payload) = self.panic.take() {
            resume_unwind(payload);
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.process.end(Ending::Killed);
        trace::muted(|| simulated::enter(self.process.clone(), || self.runtime = None));
    }
}

impl Process {
    pub(crate) fn ending(&self) -> Option<Ending> {
        lock(&self.state).ending
    }

    pub(crate) fn set_frozen(&self, is_frozen: bool) {
        lock(&self.state).is_frozen = is_frozen;
    }

    pub(crate) fn set_quota(&self, quota: Option<Quota>) {
        let current = &mut lock(&self.state).quota;
        let since = current.map_or_else(trace::now, |(_, since)| since);
        *current = quota.map(|quota| (quota, since));
    }

    /// Sends SIGTERM, which kills a process that does not catch it yet.
    pub(crate) fn terminate(&self) {
        let number = SignalKind::terminate().as_raw_value();
        let handler = lock(&self.state).handlers.get(&number).cloned();
        match handler {
            Some(handler) => _ = handler.send(()),
            None => self.end(Ending::Killed),
        }
    }

    /// Takes its sockets and files from the process. So the order in which Tokio drops the tasks has no effect.
    pub(super) fn end(&self, ending: Ending) {
        let mut state = lock(&self.state);
        if state.ending.is_some() {
            return;
        }

        state.ending = Some(ending);
        lock(&self.network).close_all(self.owner);
        if state.has_databases {
            self.machine.disk().detach_databases();
        }
    }

    fn instant_at(&self, time: Duration) -> Instant {
        let (instant, boot_time) = self.started;
        instant + self.machine.boot_time_at(time).saturating_sub(boot_time)
    }

    /// The tasks of a process that has exited still run until the end of the step.
    fn check_alive(&self) -> io::Result<()> {
        self.ending().map_or(Ok(()), |_| Err(io::Error::other("the process has ended")))
    }
}

impl simulated::Process for Process {
    fn started(&self) -> Instant {
        self.started.0
    }

    fn boot_time(&self) -> Duration {
        let (instant, boot_time) = self.started;
        boot_time + instant.elapsed()
    }

    fn wall_time(&self) -> SystemTime {
        self.machine.wall_time()
    }

    fn random(&self) -> u64 {
        lock(&self.dice).number()
    }

    fn limits(&self) -> Limits {
        self.machine.limits
    }

    fn mutation(&self) -> Option<RestartMutation> {
        *lock(&self.machine.mutation)
    }

    fn lookup_host(&self, address: &str) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        let network = lock(&self.network);
        let is_name = address.parse::<SocketAddr>().is_err();
        let delay = network.dns_delay.filter(|_| is_name);
        let found = network.resolve(address);

        Box::pin(async move {
            if let Some(delay) = delay {
                sleep(delay).await;
            }
            found
        })
    }

    fn known_hosts(&self) -> &KnownHosts {
        &self.known_hosts
    }

    fn source_ip(&self, target: SocketAddr) -> Option<IpAddr> {
        Some(self.owner.source_ip(target))
    }

    fn listen(&self, address: SocketAddr) -> io::Result<Arc<dyn Listener>> {
        self.check_alive()?;
        network::listen(&self.network, self.owner, address)
    }

    fn connect(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Arc<dyn Stream>>> {
        let is_alive = self.check_alive();
        let connecting = network::connect(Arc::clone(&self.network), self.owner, address);
        Box::pin(async {
            is_alive?;
            connecting.await
        })
    }

    fn disk_delay(&self) -> Duration {
        let half = self.machine.disk().delay / 2;
        half + lock(&self.dice).up_to(half)
    }

    fn begin_write(&self, path: &Path) -> io::Result<()> {
        self.check_alive()?;
        lock(&self.state).has_databases = true;
        self.machine.disk().begin_write(path)
    }

    fn sync(&self, file: &File) -> io::Result<()> {
        self.check_alive()?;
        self.machine.disk().sync(file)
    }

    fn free_bytes(&self) -> u64 {
        if self.machine.disk().is_full { 0 } else { 10 << 30 }
    }

    fn reserve(&self, path: &Path, end: u64) -> bool {
        self.check_alive().is_ok() && self.machine.disk().reserve(path, end)
    }

    fn host_name(&self) -> String {
        self.machine.name.clone()
    }

    fn boot_id(&self) -> String {
        self.machine.boot_id()
    }

    fn namespace(&self) -> String {
        // These sockets are real, so the name has to differ from those of other runs with the same seed.
        let dir = BuildHasherDefault::<DefaultHasher>::new().hash_one(&self.machine.dir);
        format!("roundelay-sim-{dir:x}")
    }

    fn variable(&self, name: &str) -> Option<String> {
        lock(&self.variables).get(name).cloned()
    }

    fn signals(&self, number: i32) -> BoxStream<'static, ()> {
        let (handler, mut signals) = mpsc::unbounded_channel();
        lock(&self.state).handlers.insert(number, handler);
        stream::poll_fn(move |cx| signals.poll_recv(cx)).boxed()
    }

    fn exit(&self, code: i32) {
        self.end(Ending::Exit(code));
    }

    fn exec(&self, command: &Command) {
        for (name, value) in command.get_envs() {
            let value = value.unwrap_or_default().display().to_string();
            lock(&self.variables).insert(name.display().to_string(), value);
        }
        self.end(Ending::Exec);
    }

    fn has_ended(&self) -> bool {
        self.ending().is_some()
    }
}

/// Makes `select!` follow the seed, and the panic of any task fail the run.
#[cfg(tokio_unstable)]
fn follow_seed(builder: &mut Builder, seed: u64) {
    use tokio::runtime::{RngSeed, UnhandledPanic};

    builder.rng_seed(RngSeed::from_bytes(&seed.to_le_bytes()));
    builder.unhandled_panic(UnhandledPanic::ShutdownRuntime);
}

#[cfg(not(tokio_unstable))]
fn follow_seed(_: &mut Builder, _: u64) {
    panic!("RUSTFLAGS replaces the flags of .cargo/config.toml; add `--cfg tokio_unstable` to it");
}
