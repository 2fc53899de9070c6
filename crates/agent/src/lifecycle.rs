//! `roundelay agent`: a node of a group that serves the programs of its machine.

mod daemon;
mod decision;
mod dev;
mod dns_bootstrap;
mod exit;
mod fleet;
pub mod hosted;
mod hosts_file;
mod identity;
mod lease;
mod listing;
mod predecessor;
mod rejoin;
pub(crate) mod reload;
mod startup;
mod stop;
mod storage;

use crate::{
    args::Agent,
    group::GroupState,
    join_list::JoinList,
    server::{self, entrance::Entrance},
    state::AgentState,
    systemd,
};
pub use daemon::{ROUNDED_FENCES, has_rounded_fences};

use daemon::Daemon;
use exit::Exit;
use futures_util::future::LocalBoxFuture;
use listing::Listing;
use reload::{ReadSettings, Reload};
use roundelay::host::net::{Hosts, remember_hosts};
use roundelay_program::{
    Usage,
    log::Level,
    node::{Context, Monitor},
    output::Output,
};
use sd_notify::NotifyState;
use startup::Startup;
use std::sync::Arc;
use tokio::sync::watch;

/// The command for recovery without a quorum.
const FORCE: &str = "roundelay force --dead";

/// Runs the agent until its exit is requested. It calls `read_settings` at the start and after each
/// SIGHUP.
pub fn run(
    args: Agent,
    context: Context,
    level: Level,
    read_settings: ReadSettings,
) -> LocalBoxFuture<'static, anyhow::Result<()>> {
    // Without the box, the calling crate would compile the agent again.
    Box::pin(run_until_exit(args, context, level, read_settings))
}

/// Fails with the error of an agent that would refuse these settings. Opens no port, and writes no file.
pub fn check(mut args: Agent) -> LocalBoxFuture<'static, anyhow::Result<()>> {
    Box::pin(async move {
        Entrance::check(&args)?;
        storage::choose(&mut args)?;

        // These steps would open the data directory, which belongs to the agent that may be running.
        let data_dir = args.data_dir.take();
        let name = identity::own_name(&args)?;
        let listing = Listing::preview(&args, name).await?;
        args.data_dir = data_dir;

        identity::usable_credentials(&args, &listing.own.name)?;
        Startup::check(&args, listing).await
    })
}

async fn run_until_exit(
    mut args: Agent,
    context: Context,
    level: Level,
    read_settings: ReadSettings,
) -> anyhow::Result<()> {
    let reload = Reload::new(read_settings, level)?;
    server::raise_file_limit();
    let users = Entrance::check(&args)?;
    let free_port = dev::take_free_port(&mut args)?;
    tokio::select! {
        biased;
        prepared = prepare_storage(&mut args, &context) => prepared?,
        () = context.shutdown.requested() => return Ok(()),
    }
    let hosts = remember_hosts(args.data_dir.as_deref().map_or_default(hosts_file::load));

    let mut entrance = Entrance::open(&args, users)?;
    let name = identity::own_name(&args)?;
    let list = JoinList::new(&args.join, name.as_str());
    let prepared = tokio::select! {
        prepared = Startup::prepare(&args, name, &context, &mut entrance) => prepared?,
        // The search by DNS follows its names by itself.
        () = list.changed(), if list.file().is_some() => None,
    };

    let exit = if let Some(mut startup) = prepared {
        if let Some(port) = free_port {
            startup.listen_at(port);
        }
        Box::pin(serve(&args, startup, &context, &mut entrance, reload, Some(hosts), None)).await
    } else {
        entrance.server.close().await;
        Ok(Some(Exit::ListChanged))
    };
    // A restart replaces the process, and would leave the socket behind.
    drop(entrance);

    let Some(exit) = exit? else { return Ok(()) };
    match exit.conclude(&context).await? {
        Some(destination) => rejoin::restart(&destination),
        None => Ok(()),
    }
}

/// Chooses the data directory, and waits for an agent that is still stopping there.
async fn prepare_storage(args: &mut Agent, context: &Context) -> Result<(), Usage> {
    let Context { output, shutdown } = context;
    if let Some(dir) = storage::prepare(args, output).await? {
        output.line(format!("data directory: {}", dir.display())).await;
    }

    if let Some(dir) = &args.data_dir {
        predecessor::wait(dir, output).await?;
        tokio::spawn(predecessor::mark_stop(dir.clone(), shutdown.clone()));
    }
    Ok(())
}

/// Runs the node and serves its clients. Returns the reason if the agent exits by itself.
async fn serve(
    args: &Agent,
    mut startup: Startup,
    context: &Context,
    entrance: &mut Entrance,
    reload: Reload,
    hosts: Option<watch::Receiver<Hosts>>,
    started: Option<hosted::Started>,
) -> anyhow::Result<Option<Exit>> {
    let (node, events, rumors) = startup.start(args, entrance).await?;
    let deliveries = node.deliveries();
    if let Some((dir, hosts)) = args.data_dir.clone().zip(hosts) {
        tokio::spawn(hosts_file::keep(dir, hosts));
    }

    entrance.listen_locally(node.listen_addr()).await?;
    let options = startup.options(args);
    let list = options.list.clone();
    let state = AgentState::with_rumors(&node, options, &context.shutdown, rumors);
    let state = Arc::new(state);
    let serving = tokio::spawn(Arc::clone(&state).serve_with(entrance.server.clone()));
    tokio::spawn(Arc::clone(&state.calls.drain).supervise(args.drain, context.output.clone()));

    context.ready(&node, &startup.peers, &args.security).await;
    entrance.announce(&context.output).await;
    drop(started.map(|host| host.send((node.clone(), Arc::clone(&state)))));
    systemd::notify(&[NotifyState::Ready, NotifyState::Status("not in a group yet")]);
    let status = Arc::clone(&state.calls.status);
    let watchdog = tokio::spawn(systemd::watchdog(async move || status.is_alive().await));

    let mut monitor = Monitor::new(&node, &startup.peers, &context.output)
        .with_group(FORCE)
        .in_fleet(&startup.peers);
    if let Some(fleet) = startup.awaited_fleet().cloned() {
        monitor.expect_large_fleet();
        tokio::spawn(fleet.report_wait(Arc::clone(&state.calls.status), context.output.clone()));
    }
    let group = Arc::clone(&state.group);
    tokio::spawn(Arc::clone(&group.events).print(context.output.clone()));
    tokio::spawn(lease::report(
        args.lease,
        Arc::clone(&group),
        args.is_stateless(),
        context.output.clone(),
    ));
    // Clients need the member of an observer until they have released their locks.
    let following = tokio::spawn(follow(Arc::clone(&group), context.output.clone()));
    let daemon = Daemon {
        context,
        node: node.clone(),
        monitor,
        deliveries,
        state: Arc::clone(&state),
        is_listed: startup.is_listed(),
        fence_above: args.fence_above.unwrap_or(0),
        watched_list: startup.is_new.then_some(list),
        awaited: Vec::new(),
        exit: None,
        reload,
    };

    let exit = stop::serve_and_stop(daemon, events, args).await;
    following.abort();
    watchdog.abort();
    let _ = serving.await;

    if let (Ok(Some(exit)), Some(dir)) = (&exit, &args.data_dir) {
        exit.clear(dir, startup.name(), context).await?;
    }
    exit
}

/// Connects the agent to a member whenever it observes. Never returns.
async fn follow(group: Arc<GroupState>, output: Output) {
    match group.route.upstream().follow(&output).await {}
}
