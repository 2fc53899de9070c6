//! Starts a node, on a thread of its own or as a task.

use super::{
    Driver,
    application::Application,
    data_dir::DataDir,
    executor::Executor,
    machine::Machine,
    peers::Peers,
    recording::Recording,
    requests::RequestHandler,
    sockets::{self, Sockets},
    timers::Alarm,
};
use crate::{
    bounded_queue::DriverWaker,
    clock::Clock,
    error::StartError,
    host::{clock::since_epoch, random, thread::spawn_on_own_thread},
    node::Node,
    plan::Plan,
    request::Requests,
    security::tls::Tls,
    shared::Shared,
    storage::{addresses::AddressFile, members::Roster},
    stray::Strays,
    transport::{Identity, admission::Admission},
};
use futures_util::future::BoxFuture;
use roundelay_core::{InstanceId, roles, rules, stack, stray::JoinCheck};
use std::{io, sync::Arc};
use tokio::sync::oneshot;

/// Starts a node on a new thread, and returns once it listens.
pub(crate) async fn start(plan: Plan) -> Result<Node, StartError> {
    let (ready, started) = oneshot::channel();
    let name = format!("roundelay-{}", plan.name);
    spawn_on_own_thread(name, run(plan, ready)).await.map_err(StartError::System)?;

    match started.await {
        Ok(result) => result,
        Err(_) => Err(StartError::System(io::Error::other("the thread of the node ended"))),
    }
}

/// Starts a node as a task of this runtime, and returns once it listens.
pub(crate) fn spawn(plan: Plan) -> BoxFuture<'static, Result<Node, StartError>> {
    // Without the box, each calling crate would compile the driver again.
    Box::pin(async move {
        let (node, task) = prepare(plan).await?;
        tokio::spawn(task.run());
        Ok(node)
    })
}

/// Runs a node, and sends its handle to `ready`.
fn run(plan: Plan, ready: oneshot::Sender<Result<Node, StartError>>) -> BoxFuture<'static, ()> {
    Box::pin(async {
        match prepare(plan).await {
            Ok((node, task)) => {
                // If the caller has given up, this drops the node, and so stops the driver.
                drop(ready.send(Ok(node)));
                Box::pin(task.run()).await;
            }
            Err(error) => drop(ready.send(Err(error))),
        }
    })
}

/// The driver of a node that listens already. It does nothing until it is run.
pub(super) struct Task {
    pub(super) driver: Driver,
    sockets: Sockets,
    role_settings: Vec<roles::Command>,
    keeps_after: Option<u64>,
    stop_guard: StopGuard,
}

impl Task {
    pub(super) async fn run(self) {
        Box::pin(self.driver.run(self.sockets, self.role_settings, self.keeps_after)).await;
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

/// Opens the files and sockets of a node, and builds its driver.
pub(super) async fn prepare(plan: Plan) -> Result<(Node, Task), StartError> {
    let options = &plan.options;
    // Only the core may draw from this seed, because a replay needs it.
    let seed = random()?;
    let instance = plan.mark(new_instance()?);
    let waker = DriverWaker::default();

    // The credentials come first, so that a mistake in them does not tie a new directory to this name.
    let tls = open_tls(&plan)?;
    let data_dir = DataDir::open(&plan, &waker)?;
    let (listener, address) = sockets::listen(&plan).await?;
    let advertised = options.advertise.clone().unwrap_or_else(|| address.to_string());

    let clock = Clock::new();
    let alarm = Alarm::new(clock, &waker).map_err(StartError::System)?;
    let contacts = data_dir.roster().map_or(&[][..], |roster| &roster.contacts);
    let config = plan.core(instance, advertised.clone(), contacts);
    let recording = begin_recording(&plan, &config, seed, clock)?;

    let dir_check = data_dir.dir_check().cloned();
    let shared = Arc::new(Shared::new(&plan, address, clock, dir_check, tls.clone(), waker));
    start_join_check(&plan, &data_dir, &shared.strays).map_err(StartError::System)?;

    let group = plan.group.as_ref().map(|group| &group.options);
    let admission =
        Admission::new(group, Arc::clone(&shared.strays), Arc::clone(&shared.mismatches));
    let me = Identity {
        name: plan.name.clone(),
        instance,
        listen: advertised,
        admission,
        tls,
        profile: options.profile.clone(),
        local_peers: options.local_peers.clone(),
    };
    let (links, link_events, sockets) = sockets::connect(&plan, me, listener, &shared);

    let machine = Machine::new(config, seed, recording);
    let application = Application::new(options.snapshots, Arc::clone(&shared));
    let executor = Executor::new(machine, links, application, data_dir, Arc::clone(&shared));

    let (requests, incoming) = Requests::new(&shared.driver);
    let handler = RequestHandler::new(incoming, Arc::clone(&shared));
    let peers = Peers::new(link_events, Arc::clone(&shared));
    let driver = Driver::new(peers, handler, executor, clock, alarm, Arc::clone(&shared));

    let node = Node::new(Arc::clone(&shared), requests);
    let role_settings = plan.role_settings();
    let keeps_after = options.keeps_after;
    Ok((node, Task { driver, sockets, role_settings, keeps_after, stop_guard: StopGuard(shared) }))
}

/// Creates an instance id from the time in milliseconds, the version of the protocol rules, and 40
/// random bits. A later instance has a larger id, as far as clocks agree.
pub(super) fn new_instance() -> Result<InstanceId, StartError> {
    let time_bits = since_epoch().as_millis() << 80;
    let random_bits = u128::from_be_bytes(random()?) >> 48;
    Ok(rules::current(InstanceId(time_bits | random_bits)))
}

/// Returns random bytes from the system.
pub(super) fn random<const N: usize>() -> Result<[u8; N], StartError> {
    random::bytes().map_err(StartError::System)
}

fn open_tls(plan: &Plan) -> Result<Option<Arc<Tls>>, StartError> {
    let Some(credentials) = plan.options.credentials.clone() else { return Ok(None) };
    let tls = Tls::open(credentials, plan.name.clone())?;
    Ok(Some(Arc::new(tls)))
}

fn begin_recording(
    plan: &Plan,
    config: &stack::Config,
    seed: [u8; 32],
    clock: Clock,
) -> Result<Option<Recording>, StartError> {
    let Some(path) = &plan.options.record else { return Ok(None) };
    Recording::begin(path, config.clone(), seed, clock).map(Some)
}

/// Starts the check of [`Builder::check_join`](crate::Builder::check_join).
fn start_join_check(plan: &Plan, data_dir: &DataDir, strays: &Strays) -> io::Result<()> {
    let Some(joins) = &plan.options.check_join else { return Ok(()) };
    if plan.group.is_none() {
        return Ok(());
    }

    let file = plan.options.data_dir.as_deref().map(AddressFile::open).transpose()?;
    let saved = file.as_ref().and_then(AddressFile::memory);
    let record = data_dir.saved().map(|saved| &saved.record).filter(|record| !record.is_blank());
    // The saved addresses only count for a node that has been in a group.
    let memory = if record.is_some() { Some(saved.cloned().unwrap_or_default()) } else { None };
    let mut check = JoinCheck::new(plan.name.clone(), joins.clone(), memory);

    if let Some(record) = record
        && let Some(Roster { contacts, names, .. }) = data_dir.roster()
    {
        let listed = record.installed.view.members.iter().map(|member| &member.name);
        for name in listed.chain(names) {
            check.on_member(name);
        }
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
