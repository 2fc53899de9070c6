//! Starts a node, on a thread of its own or as a task.

use super::{
    Alarm, DataDir, Driver, Links, LogLimiter, Pauses, PendingWakeups, Phase, ReaderState,
    Recording, Replies, Shutdown, Timers,
};
use crate::{
    bounded_queue::DriverWaker,
    clock::Clock,
    error::StartError,
    node::Node,
    plan::{Neighbors, Plan},
    ready_flag::ReadyFlag,
    request::Requests,
    security::tls::Tls,
    shared::Shared,
    storage::{addresses::AddressFile, jobs::JobFile, members::Roster},
    stray::Strays,
    transport::{
        Identity, LinkEvent, admission::Admission, dialer::Connector, graceful::OpenSockets,
        listener::Listener, socket,
    },
};
use rand_core::SeedableRng as _;
use roundelay_core::{InstanceId, Rng, Time, rules, stack, stray::JoinCheck};
use std::{io, net::SocketAddr, sync::Arc, thread, time::SystemTime};
use tokio::{
    net::{TcpListener, lookup_host},
    runtime,
    sync::{mpsc, oneshot, watch},
};

/// The maximum number of link events that wait for the driver.
const LINK_EVENTS_MAX: usize = 256;

/// Starts a node on a new thread, and returns once it listens.
pub(crate) async fn start(plan: Plan) -> Result<Node, StartError> {
    let (ready, started) = oneshot::channel();
    thread::Builder::new()
        .name(format!("roundelay-{}", plan.name))
        .spawn(move || run(plan, ready))
        .map_err(StartError::System)?;
    let gone = || Err(StartError::System(io::Error::other("the thread of the node ended")));
    started.await.unwrap_or_else(|_| gone())
}

/// Starts a node as a task of this runtime, and returns once it listens.
pub(crate) async fn spawn(plan: Plan) -> Result<Node, StartError> {
    let (node, task) = prepare(plan).await?;
    tokio::spawn(task.run());
    Ok(node)
}

fn run(plan: Plan, ready: oneshot::Sender<Result<Node, StartError>>) {
    let runtime = match runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return drop(ready.send(Err(StartError::System(error)))),
    };
    runtime.block_on(async {
        match prepare(plan).await {
            Ok((node, task)) => {
                // If the caller has given up, this drops the node, and so stops the driver.
                drop(ready.send(Ok(node)));
                Box::pin(task.run()).await;
            }
            Err(error) => drop(ready.send(Err(error))),
        }
    });
    // Does not wait for pending name lookups.
    runtime.shutdown_background();
}

/// The driver of a node that listens already. It does nothing until it is run.
pub(super) struct Task {
    pub(super) driver: Driver,
    shutdown: Shutdown,
    stop_guard: StopGuard,
}

impl Task {
    pub(super) async fn run(self) {
        Box::pin(self.driver.run(self.shutdown)).await;
        drop(self.stop_guard);
    }
}

/// Tells the handles that the node has stopped, even if its driver panics.
struct StopGuard(Arc<Shared>);

impl Drop for StopGuard {
    fn drop(&mut self) {
        self.0.stop();
    }
}

pub(super) async fn prepare(plan: Plan) -> Result<(Node, Task), StartError> {
    let options = &plan.options;
    // Only the core may draw from this seed, because a replay needs it.
    let seed = random()?;
    let instance = new_instance()?;
    let waker = DriverWaker::default();
    let data_dir = DataDir::open(&plan, &waker)?;
    let job_file = options.data_dir.as_deref().map(JobFile::open);
    let job_file = job_file.transpose().map_err(StartError::System)?;
    let tls = options.credentials.clone().map(|it| Tls::open(it, plan.name.clone()));
    let tls = tls.transpose()?.map(Arc::new);
    let (listener, address) = listen(&plan).await?;
    let advertised = options.advertise.clone().unwrap_or_else(|| address.to_string());
    let clock = Clock::new();
    let known = data_dir.members.as_ref().map_or(&[][..], |members| &members.known().contacts);
    let config = plan.core(instance, advertised.clone(), known);
    let record = |path| Recording::begin(path, config.clone(), seed, clock);
    let recording = options.record.as_deref().map(record).transpose()?;
    let dir_check = data_dir.dir_check.clone();
    let shared = Arc::new(Shared::new(&plan, address, clock, dir_check, tls.clone(), waker));
    start_join_check(&plan, &data_dir, &shared.strays).map_err(StartError::System)?;
    let (requests, incoming) = Requests::new(&shared.driver);
    let wants_group = plan.group.as_ref().is_some_and(|group| group.options.open);
    let (name, admission) =
        (plan.name.clone(), Admission::new(wants_group, Arc::clone(&shared.strays)));
    let me = Identity { name, instance, listen: advertised, admission, tls };
    let (links, link_events, shutdown) = connect(&plan, me, listener, &shared);
    let driver = Driver {
        node: stack::Stack::new(config),
        rng: Rng::from_seed(seed),
        clock,
        pauses: Pauses::default(),
        now: Time::ZERO,
        effects: Vec::new(),
        timers: Timers::new(),
        links,
        link_events: (ReadyFlag::new(&shared.driver), link_events),
        incoming,
        replies: Replies::default(),
        job_file,
        shared: Arc::clone(&shared),
        phase: Phase::Running,
        installed: None,
        lease: Time::ZERO,
        inputs: 0,
        turn: 0,
        alarm: Alarm::new(clock, &shared.driver),
        // An application with snapshots needs all deliveries, so they wait for its first reader.
        reader: ReaderState { is_active: options.snapshots, ..ReaderState::default() },
        wakeups: PendingWakeups::default(),
        wants_fifo: false,
        log_limiter: LogLimiter::default(),
        data_dir,
        recording,
        cache: crate::wire::DecodeCache::default(),
        unknown: 0,
    };
    let node = Node::new(Arc::clone(&shared), requests);
    Ok((node, Task { driver, shutdown, stop_guard: StopGuard(shared) }))
}

/// Starts the check of [`Builder::check_join`](crate::Builder::check_join).
fn start_join_check(plan: &Plan, data_dir: &DataDir, strays: &Strays) -> io::Result<()> {
    let (Some(joins), Some(_)) = (&plan.options.check_join, &plan.group) else { return Ok(()) };

    let file = plan.options.data_dir.as_deref().map(AddressFile::open).transpose()?;
    let saved = file.as_ref().and_then(AddressFile::memory);
    let record =
        data_dir.found.as_ref().map(|saved| &saved.record).filter(|record| !record.is_blank());
    let memory = record.map(|_| saved.cloned().unwrap_or_default());
    let mut check = JoinCheck::new(plan.name.clone(), joins.clone(), memory);

    if let Some((record, members)) = record.zip(data_dir.members.as_ref()) {
        let Roster { contacts, names } = members.known();
        let listed = record.installed.view.members.iter().map(|member| &member.name);
        listed.chain(names).for_each(|name| check.on_member(name));
        for (name, address) in contacts {
            check.on_address(name, address);
        }
        if saved.is_none() {
            check.on_unknown_history();
        }
    }

    strays.start(check, file);
    Ok(())
}

/// Returns random bytes from the system.
pub(super) fn random<const N: usize>() -> Result<[u8; N], StartError> {
    let mut bytes = [0; N];
    let filled = getrandom::fill(&mut bytes);
    filled.map_err(|error| StartError::System(io::Error::other(error.to_string())))?;
    Ok(bytes)
}

async fn listen(plan: &Plan) -> Result<(TcpListener, SocketAddr), StartError> {
    let options = &plan.options;
    let unresolved = |source| StartError::Resolve { listen: options.listen.clone(), source };
    let address = if let Some(listener) = &options.listener {
        listener.local_addr().map_err(StartError::System)?
    } else {
        let mut addresses = lookup_host(&options.listen).await.map_err(unresolved)?;
        addresses.next().ok_or_else(|| unresolved(io::ErrorKind::NotFound.into()))?
    };
    let may_use_network = options.insecure || options.credentials.is_some();
    if !may_use_network && !address.ip().to_canonical().is_loopback() {
        return Err(StartError::NotLoopback(address));
    }
    let failed = |source| StartError::Listen { address, source };
    let joins = matches!(plan.gossip, Some((Neighbors::Joined(_), _)));
    if joins && options.advertise.is_none() && address.ip().to_canonical().is_unspecified() {
        return Err(StartError::Unspecified(address));
    }
    let listener = options.listener.as_deref().map_or_else(|| socket::listen(address), adopt);
    let listener = listener.map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    Ok((listener, address))
}

fn adopt(listener: &std::net::TcpListener) -> io::Result<TcpListener> {
    listener.set_nonblocking(true)?;
    TcpListener::from_std(listener.try_clone()?)
}

/// Starts to accept connections, and to dial peers.
fn connect(
    plan: &Plan,
    me: Identity,
    listener: TcpListener,
    shared: &Shared,
) -> (Links, mpsc::Receiver<LinkEvent>, Shutdown) {
    let me = Arc::new(me);
    let (events, link_events) = mpsc::channel(LINK_EVENTS_MAX);
    let (open, all_closed) = OpenSockets::new();
    let (listen, listening) = watch::channel(());
    let (connect, closing) = watch::channel(());
    if let Some(tls) = &me.tls {
        tokio::spawn(Arc::clone(tls).reload_periodically(closing.clone()));
    }
    let accepting = Listener {
        me: Arc::clone(&me),
        events: events.clone(),
        open: open.clone(),
        connections_max: shared.limits.connections_max,
        closing,
        guests: plan.options.guests.clone(),
        refusals: Arc::clone(&shared.refusals),
    };
    let listener = tokio::spawn(Arc::new(accepting).run(listener, listening));
    let (failed, limits) = (Arc::clone(&shared.failed), &shared.limits);
    let queue_limits = (limits.urgent_bytes_max, limits.bulk_bytes_max);
    let heartbeat = plan.detector().heartbeat;
    let connector = Connector { me, events, open, failed, queue_limits, heartbeat };
    tokio::spawn(connector.clone().check_join(listen.subscribe()));
    let book = plan.book.iter().map(|(id, (_, address))| (*id, address.clone())).collect();
    let mut links =
        Links::new(connector, book, Arc::clone(&shared.traffic), Arc::clone(&shared.driver));
    for name in plan.wanted().into_values() {
        links.want(name);
    }
    if let Some((Neighbors::Joined(addresses), _)) = &plan.gossip {
        links.join(addresses.clone());
    }
    (links, link_events, Shutdown { listen, listener, connect, all_closed })
}

/// Creates an instance id from the time in milliseconds, the version of the protocol rules, and 40
/// random bits. A later instance has a larger id, as far as clocks agree.
pub(super) fn new_instance() -> Result<InstanceId, StartError> {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Ok(rules::instance(InstanceId(since.as_millis() << 80 | u128::from_be_bytes(random()?) >> 48)))
}
