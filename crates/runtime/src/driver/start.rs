//! Starts a node, on a thread of its own or as a task.

use super::{
    Alarm, Driver, Ending, Lines, Links, Pauses, Phase, Recording, Replies, Saving, Timers, Told,
    queries::Queries,
};
use crate::{
    bounded_queue::DriverWaker,
    clock::{Clock, Dial},
    delivered::Reading,
    error::StartError,
    node::Node,
    plan::{Neighbors, Plan},
    ready_flag::ReadyFlag,
    request::Requests,
    security::tls::Tls,
    shared::Shared,
    transport::{
        Identity, LinkEvent, admission::Admission, dialer::Dialing, graceful::OpenSockets,
        listener::Listener, socket,
    },
};
use rand_core::SeedableRng as _;
use roundelay_core::{InstanceId, Rng, Time, node, rules};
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
    let Prepared { node, driver, ending, stops } = prepare(plan).await?;
    tokio::spawn(async move {
        Box::pin(driver.run(ending)).await;
        drop(stops);
    });
    Ok(node)
}

fn run(plan: Plan, ready: oneshot::Sender<Result<Node, StartError>>) {
    let runtime = match runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return drop(ready.send(Err(StartError::System(error)))),
    };
    runtime.block_on(async {
        match prepare(plan).await {
            Ok(prepared) => {
                let Prepared { node, driver, ending, stops } = prepared;
                // If the caller has given up, this drops the node, and so stops the driver.
                drop(ready.send(Ok(node)));
                Box::pin(driver.run(ending)).await;
                drop(stops);
            }
            Err(error) => drop(ready.send(Err(error))),
        }
    });
    // Does not wait for pending name lookups.
    runtime.shutdown_background();
}

/// Reports that the node has stopped, even if its thread panics.
pub(super) struct Stops(Arc<Shared>);

impl Drop for Stops {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// A node that listens, and its driver, which is not running yet.
pub(super) struct Prepared {
    pub(super) node: Node,
    pub(super) driver: Driver,
    pub(super) ending: Ending,
    pub(super) stops: Stops,
}

pub(super) async fn prepare(plan: Plan) -> Result<Prepared, StartError> {
    // Only the core may draw from this seed, because a replay needs it.
    let seed = random()?;
    let life = new_instance()?;
    let waker = DriverWaker::default();
    let saving = Saving::open(&plan, &waker)?;
    let tls = plan.credentials.clone().map(|credentials| Tls::open(credentials, plan.name.clone()));
    let tls = tls.transpose()?.map(Arc::new);
    let (listener, address) = listen(&plan).await?;
    let reach = plan.advertise.clone().unwrap_or_else(|| address.to_string());
    let clock = Clock::new();
    let config = plan.core(life, reach.clone(), saving.places());
    let record = |path| Recording::begin(path, config.clone(), seed, clock);
    let recording = plan.record.as_deref().map(record).transpose()?;
    let shared = Arc::new(Shared::new(&plan, address, clock, saving.presence(), waker));
    let (requests, incoming) = Requests::new(&shared.driver);
    let wants_group = plan.group.as_ref().is_some_and(|group| group.open);
    let (name, admission) = (plan.name.clone(), Admission::new(wants_group));
    let me = Identity { name, life, listen: reach, admission, tls };
    let (links, link_events, ending) = link(&plan, me, listener, random()?, &shared);
    let driver = Driver {
        node: node::Node::new(config),
        rng: Rng::from_seed(seed),
        clock,
        dial: Dial::new(clock),
        pauses: Pauses::default(),
        now: Time::ZERO,
        effects: Vec::new(),
        timers: Timers::new(),
        links,
        link_events: (ReadyFlag::new(&shared.driver), link_events),
        incoming,
        replies: Replies::default(),
        queries: Queries::new(plan.data_dir.as_deref()),
        shared: Arc::clone(&shared),
        phase: Phase::Running,
        installed: None,
        lease: Time::ZERO,
        inputs: 0,
        turn: 0,
        alarm: Alarm::new(&shared.driver),
        reading: Reading::new(plan.snapshots),
        told: Told::default(),
        in_order: false,
        lines: Lines::new(),
        saving,
        recording,
        packing: crate::wire::Packing::default(),
        unknown: 0,
    };
    let node = Node::new(Arc::clone(&shared), requests);
    Ok(Prepared { node, driver, ending, stops: Stops(shared) })
}

/// Returns random bytes from the system.
pub(super) fn random<const N: usize>() -> Result<[u8; N], StartError> {
    let mut bytes = [0; N];
    let filled = getrandom::fill(&mut bytes);
    filled.map_err(|error| StartError::System(io::Error::other(error.to_string())))?;
    Ok(bytes)
}

async fn listen(plan: &Plan) -> Result<(TcpListener, SocketAddr), StartError> {
    let unresolved = |source| StartError::Resolve { listen: plan.listen.clone(), source };
    let mut addresses = lookup_host(&plan.listen).await.map_err(unresolved)?;
    let address = addresses.next().ok_or_else(|| unresolved(io::ErrorKind::NotFound.into()))?;
    let open = plan.insecure || plan.credentials.is_some();
    if !open && !address.ip().to_canonical().is_loopback() {
        return Err(StartError::NotLoopback(address));
    }
    let failed = |source| StartError::Listen { address, source };
    let joins = matches!(plan.gossip, Some((Neighbors::Joined(_), _)));
    if joins && plan.advertise.is_none() && address.ip().to_canonical().is_unspecified() {
        return Err(StartError::Unspecified(address));
    }
    let listener = socket::listen(address).map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    Ok((listener, address))
}

/// Starts to accept connections, and to dial peers.
fn link(
    plan: &Plan,
    me: Identity,
    listener: TcpListener,
    seed: [u8; 32],
    shared: &Shared,
) -> (Links, mpsc::Receiver<LinkEvent>, Ending) {
    let me = Arc::new(me);
    let (events, link_events) = mpsc::channel(LINK_EVENTS_MAX);
    let (open, all_closed) = OpenSockets::new();
    let (listen, listening) = watch::channel(());
    let (connect, closing) = watch::channel(());
    if let Some(tls) = &me.tls {
        tokio::spawn(Arc::clone(tls).keep_up(closing.clone()));
    }
    let accepting = Listener {
        me: Arc::clone(&me),
        events: events.clone(),
        open: open.clone(),
        connections_max: plan.limits.connections_max,
        listening,
        closing,
        guests: plan.guests.clone(),
        refusals: Arc::clone(&shared.refusals),
    };
    let listener = tokio::spawn(accepting.run(listener));
    let dialing = Dialing {
        me,
        events,
        open,
        failed: Arc::clone(&shared.failed),
        urgent_bytes_max: plan.limits.urgent_bytes_max,
        bulk_bytes_max: plan.limits.bulk_bytes_max,
    };
    let book = plan.book.iter().map(|(id, (_, address))| (*id, address.clone())).collect();
    let (rng, traffic) = (Rng::from_seed(seed), Arc::clone(&shared.traffic));
    let mut links = Links::new(dialing, book, rng, traffic, Arc::clone(&shared.driver));
    for name in plan.wanted().into_values() {
        links.want(name);
    }
    if let Some((Neighbors::Joined(addresses), _)) = &plan.gossip {
        links.join(addresses.clone());
    }
    (links, link_events, Ending { listen, listener, connect, all_closed })
}

/// Creates an instance id from the time in milliseconds, the rules that this program knows, and 40 random bits. A later
/// instance has a larger id, as far as clocks agree.
pub(super) fn new_instance() -> Result<InstanceId, StartError> {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Ok(rules::instance(InstanceId(since.as_millis() << 80 | u128::from_be_bytes(random()?) >> 48)))
}
