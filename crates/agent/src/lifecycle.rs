//! `roundelay agent`: a node of a group that serves the programs of its machine.

mod decision;
mod departure;
mod dns_bootstrap;
mod fleet;
pub mod hosted;
mod identity;
mod lease;
mod listing;
mod rejoin;
pub(crate) mod reload;
mod startup;

use crate::{
    args::Agent,
    group::GroupState,
    join_list::JoinList,
    server::{self, entrance::Entrance},
    state::AgentState,
    systemd,
};
use departure::{
    end_locks, farewell, flush_rumors, hand_over, postpone_kill, report_stranded_messages, save_ids,
};
use futures_util::future::LocalBoxFuture;
use rejoin::Destination;
use reload::{ReadSettings, Reload};
use roundelay::{
    Delivered, Deliveries, Event, Installed, MemberState, Name, Node, NodeId, PeerState, Time,
    core::{bootstrap, tokenring::first_view_above},
    host::process,
};
use roundelay_agent_core::readiness::Need;
use roundelay_client::address::Address;
use roundelay_program::{
    Shutdown, Usage,
    log::Level,
    node::{Context, Monitor, Program, Timer, member_names},
    output::{Output, Report},
};
use sd_notify::NotifyState;
use startup::Startup;
use std::{future::pending, ops::ControlFlow, path::Path, sync::Arc, time::Duration};

/// How long all members may run without a group before the agent reports a problem.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(10);
/// Floating-point numbers represent integers up to this one exactly.
const JSON_EXACT: u64 = 1 << 53;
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

async fn run_until_exit(
    args: Agent,
    context: Context,
    level: Level,
    read_settings: ReadSettings,
) -> anyhow::Result<()> {
    let reload = Reload::new(read_settings, level)?;
    server::raise_file_limit();

    let mut entrance = Entrance::open(&args)?;
    let list = JoinList::new(&args.join, identity::own_name(args.name.as_deref())?.as_str());
    let prepared = tokio::select! {
        prepared = Startup::prepare(&args, &context, &mut entrance) => prepared?,
        // The search by DNS follows its names by itself.
        () = list.changed(), if list.file().is_some() => None,
    };

    let exit = if let Some(startup) = prepared {
        serve(&args, startup, &context, &mut entrance, reload, None).await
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

/// Runs the node and serves its clients. Returns the reason if the agent exits by itself.
async fn serve(
    args: &Agent,
    mut startup: Startup,
    context: &Context,
    entrance: &mut Entrance,
    reload: Reload,
    started: Option<hosted::Started>,
) -> anyhow::Result<Option<Exit>> {
    let is_new = startup.is_new;
    let (node, events, rumors) = startup.start(args, entrance.guests.clone()).await?;
    let deliveries = node.deliveries();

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
        args.data_dir.is_some(),
        context.output.clone(),
    ));
    // Clients need the member of an observer until they have released their locks.
    let following = tokio::spawn(follow(Arc::clone(&group), context.output.clone()));
    let mut daemon = Daemon {
        context,
        node: node.clone(),
        monitor,
        deliveries,
        state: Arc::clone(&state),
        is_listed: startup.is_listed(),
        fence_above: args.fence_above.unwrap_or(0),
        exit: None,
        reload,
    };
    let ran = tokio::select! {
        ran = daemon.run(events, Shutdown::new()) => ran,
        () = hand_over(&node, &state, context) => Ok(()),
        () = list_changed_while_waiting(&list, &node, &group), if is_new => {
            daemon.exit = Some(Exit::ListChanged);
            Ok(())
        }
        () = group.stray.report(&context.output) => Ok(()),
    };

    let had_others = node.members().await.len() + node.former_members().await.len() > 1;
    let leaves_others = had_others && node.view().is_some();
    let exit = daemon.leave(ran).await;
    following.abort();
    watchdog.abort();
    let _ = serving.await;

    let Some(dir) = &args.data_dir else { return exit };
    match &exit {
        Ok(Some(exit)) => exit.clear(dir, startup.name(), context).await?,
        Ok(None) if leaves_others && let Some(text) = farewell(&node, args.durable) => {
            context.output.line(text).await;
        }
        _ => {}
    }
    exit
}

/// Completes if the list of machines changes before this agent has heard of a group.
async fn list_changed_while_waiting(list: &JoinList, node: &Node, group: &GroupState) {
    tokio::select! {
        biased;
        _ = node.wait_plan(|_| true) => {}
        // A group with members of an earlier version has no plan.
        () = group.joined() => {}
        () = list.changed() => if !group.has(Need::Majority) { return },
    }
    pending::<()>().await;
}

/// Connects the agent to a member whenever it observes. Never returns.
async fn follow(group: Arc<GroupState>, output: Output) {
    match group.route.upstream().follow(&output).await {}
}

/// The addresses of the other branch, if the node has given way to it (V12).
fn winning_branch(node: &Node) -> Option<Vec<String>> {
    Some(node.failure()?.rejoin_addresses()?.to_vec())
}

/// The event loop state of a running agent.
struct Daemon<'a> {
    context: &'a Context,
    node: Node,
    monitor: Monitor,
    deliveries: Deliveries,
    state: Arc<AgentState>,
    /// Whether several agents create the group.
    is_listed: bool,
    /// The fencing tokens of the group must be above this one, or the agent exits.
    fence_above: u64,
    exit: Option<Exit>,
    reload: Reload,
}

/// The reason why an agent exits by itself.
enum Exit {
    /// The agent waits for a group, and its list of machines has changed.
    ListChanged,
    /// The previous group of the agent still runs, with a member at this address.
    Rejoin(Address),
    /// The agent is a stray, and the operator has chosen the group at this address (V13).
    Join { address: String, given_up: u64 },
    /// The group exists already, and its fencing tokens are too low.
    FencesTooLow(Usage),
    /// The node has given way to the branch at these addresses (V12).
    GaveWay { addresses: Vec<String>, reason: String },
}

impl Exit {
    /// Removes the group that the agent has given up from its data directory.
    async fn clear(&self, dir: &Path, name: &Name, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Rejoin(_) => roundelay::forget_group(dir, name)?,
            Self::Join { address, .. } => {
                let aside = roundelay::set_group_aside(dir, name)?;
                let text = format!(
                    "the former data is in {}; joining the group at {address}…",
                    aside.display()
                );
                context.output.line(text).await;
                context.output.flush().await;
            }
            Self::ListChanged | Self::FencesTooLow(_) | Self::GaveWay { .. } => {}
        }
        Ok(())
    }

    /// Returns the group to join after a restart, or None if the agent should stop.
    async fn conclude(self, context: &Context) -> Result<Option<Destination>, Usage> {
        let Context { output, shutdown } = context;
        let destination = match self {
            Self::ListChanged if shutdown.is_requested() => return Ok(None),
            Self::ListChanged => {
                output.line("the list of machines has changed; restarting…").await;
                output.flush().await;
                Destination::default()
            }
            Self::Rejoin(address) => {
                Destination { addresses: vec![address.to_string()], given_up: 0 }
            }
            Self::Join { address, given_up } => Destination { addresses: vec![address], given_up },
            Self::FencesTooLow(reason) => return Err(reason),
            Self::GaveWay { addresses, reason } => {
                let next = if shutdown.is_requested() { "" } else { "; restarting…" };
                output.error(reason + next).await;
                output.flush().await;
                Destination { addresses, given_up: 0 }
            }
        };

        // The next instance would not know that the agent was asked to stop.
        if shutdown.is_requested() { Ok(None) } else { Ok(Some(destination)) }
    }
}

enum Step {
    Delivered(Delivered),
    Reload,
    Join(String),
    /// The agent observes a group whose fencing tokens are too low.
    FencesTooLow,
}

impl Program for Daemon<'_> {
    type Step = Step;

    fn monitor(&mut self) -> &mut Monitor {
        &mut self.monitor
    }

    async fn is_done(&mut self) -> bool {
        self.exit.is_some()
    }

    async fn next(&mut self) -> Option<Step> {
        let first = first_view_above(self.fence_above);
        let observes_low_fences = async {
            self.node.wait_role(true).await;
            self.node.wait_plan(|plan| plan.view < first).await
        };

        tokio::select! {
            _ = observes_low_fences, if self.fence_above > 0 => Some(Step::FencesTooLow),
            delivered = self.deliveries.next() => delivered.map(Step::Delivered),
            Some(()) = self.reload.requested() => Some(Step::Reload),
            address = self.state.group.stray.join_requested() => address.map(Step::Join),
        }
    }

    async fn on_step(&mut self, step: Step) -> ControlFlow<()> {
        match step {
            Step::Delivered(first) => self.on_deliveries(first).await,
            Step::Join(address) => {
                self.exit = Some(Exit::Join { address, given_up: self.node.origin() });
            }
            Step::FencesTooLow => self.refuse_low_fences(),
            Step::Reload => match self.reload.run() {
                Ok(text) => self.context.output.line(text).await,
                Err(text) => self.context.output.error(text).await,
            },
        }
        ControlFlow::Continue(())
    }

    async fn on_event(&mut self, event: Event) {
        match event {
            Event::View(installed) => self.on_view(&installed).await,
            Event::Member { name, address, state: MemberState::Alive } => {
                self.monitor.book.learn(&name, address);
            }
            // The agent keeps waiting for members that a file lists.
            Event::Member { name, .. } if !self.is_listed => {
                self.monitor.book.forget(NodeId::from_name(&name));
            }
            Event::Quorum { regained } => {
                self.state.group.note_quorum(regained);
                let lost = "no majority of the group is reachable";
                systemd::set_status(if regained { "in the group" } else { lost });
                self.monitor.show_event(event).await;
            }
            Event::Founding(bootstrap::Event::Refused(bootstrap::StartError::OtherList)) => {
                let text = "cannot create the group, because the members have different files; list the same \
                            names in the same order on every machine";
                self.context.output.error(text).await;
            }
            Event::MissedBy { name, address } => self.on_previous_group(&name, &address).await,
            event => self.monitor.show_event(event).await,
        }
    }

    /// Reports absent members, or the probable problem if all are running.
    async fn on_absence(&mut self) {
        // An observer reports by itself if it finds no member.
        let status = self.node.brief_status().await;
        let Some(bootstrap) = status.founding.filter(|_| !self.node.observes()) else { return };

        // The monitor does not know the peers from the data directory.
        let is_any_up = status.peers.iter().any(|(_, state)| *state == PeerState::Up);
        let age = self.node.now().since(Time::ZERO);

        if !bootstrap.absent.is_empty() {
            self.monitor.show_waiting(&bootstrap.absent).await;
        } else if self.monitor.first_view.is_running() {
            self.monitor.absence_timer = Timer::after(BOOTSTRAP_TIMEOUT);
        } else if let Some(change) = status.change.filter(|change| !change.unheard.is_empty()) {
            // The previous group of this agent needs them.
            self.monitor.show_waiting(&change.unheard).await;
        } else if is_any_up && age < BOOTSTRAP_TIMEOUT {
            // A returning agent can join once the group has removed its earlier instance.
            self.monitor.absence_timer = Timer::after(BOOTSTRAP_TIMEOUT);
        } else if self.is_listed {
            let text = "all members in the file are running, but this agent is not in a group with them; list \
                        the same names in the same order on every machine";
            self.context.output.error(text).await;
        } else if is_any_up {
            let text = "other agents answer, but none of them knows a group yet. Only if there is no group at all, \
                        start one agent without --join";
            self.context.output.error(text).await;
        } else if self.state.group.refusing_members().next().is_none() {
            let text = "waiting for a member of the group: none answers at the addresses that this agent knows";
            self.context.output.line(text).await;
        }
    }
}

impl Daemon<'_> {
    async fn on_deliveries(&mut self, first: Delivered) {
        for after in self.state.note_ready(first, &mut self.deliveries) {
            self.context.output.report(Report::Loss { after }).await;
        }
    }

    /// The previous group has found this agent, which had forgotten it and created a new one. The
    /// agent gives the new group up if that has had no other member, lock or message.
    async fn on_previous_group(&mut self, name: &str, address: &str) {
        let first = first_view_above(self.fence_above);
        let is_new =
            self.monitor.view.as_ref().is_none_or(|view| view.number == first && view.len() == 1);
        let Ok(address) = Address::parse(address) else { return };

        if is_new && self.state.give_up() {
            let text = "is still in the previous group of this agent, which now rejoins it";
            self.context.output.line(format!("{name} {text}")).await;
            self.exit = Some(Exit::Rejoin(address));
        }
    }

    async fn on_view(&mut self, installed: &Installed) {
        let view = &installed.view;
        self.state.note_view(view);

        let shown = self.monitor.describe_change(view).unwrap_or_else(|| {
            format!("in the group; view {}: {}", view.number, member_names(view).join(" "))
        });
        self.monitor.book.retain_for(view);
        systemd::set_status(self.state.group.stray.problem().as_ref().unwrap_or(&shown));

        let before = self.monitor.show_view(view, shown).await;
        if before.is_none() && self.fence_above > 0 {
            self.check_fences(installed).await;
        }
    }

    /// Fencing tokens can start above a number only when a group is created.
    async fn check_fences(&mut self, installed: &Installed) {
        let number = installed.view.number;
        if number < first_view_above(self.fence_above) {
            self.refuse_low_fences();
        } else if !installed.joins && number >= first_view_above(JSON_EXACT) {
            let text = "warning: the fencing tokens are above 2^53; programs that read JSON numbers as floating \
                        point round them, and should read `fence_text`";
            self.context.output.stderr_line(text).await;
        }
    }

    fn refuse_low_fences(&mut self) {
        let above = self.fence_above;
        let text =
            "the group already exists and its fencing tokens are lower; omit the flag to join it";
        self.exit = Some(Exit::FencesTooLow(Usage(format!("--fence-above {above}: {text}"))));
    }

    /// Makes clients release their locks, and leaves the group. `ran` is the result of the event
    /// loop.
    async fn leave(self, ran: anyhow::Result<()>) -> anyhow::Result<Option<Exit>> {
        let Self { context, node, state, exit, mut deliveries, .. } = self;
        let rejoins = winning_branch(&node).is_some()
            || matches!(exit, Some(Exit::ListChanged | Exit::Rejoin(_) | Exit::Join { .. }));
        let restarts = rejoins && !context.shutdown.is_requested();
        systemd::notify(&[if restarts { NotifyState::Reloading } else { NotifyState::Stopping }]);
        context.output.hurry();

        // The clients of an observer have their holds from the branch that works, even if its node gives way (V12).
        let keeps_group = (node.observes() && winning_branch(&node).is_some())
            || matches!(exit, Some(Exit::ListChanged));
        let are_released = end_locks(&state, rejoins && !keeps_group, &mut deliveries).await;
        // A node that has given way has no locks left that a late client could rely on.
        if !are_released && winning_branch(&node).is_none() {
            // Leaving or dropping the guards would release locks that clients still rely on. The
            // others treat this exit as a crash, and free the locks after the lease.
            let text =
                "a local client did not release its lock, which becomes available when it expires";
            context.output.error(text).await;
            context.output.flush().await;
            match process::exit(1).await {}
        }

        state.close_messages();
        report_stranded_messages(&state, context).await;
        state.calls.messages.earlier_ids.note_group().await;
        if !flush_rumors(&node).await {
            let text =
                "warning: no other agent has confirmed the last messages that were published here";
            context.output.stderr_line(text).await;
        }
        state.calls.messages.note_flushed().await;

        let ended = tokio::select! {
            ended = context.leave(&node) => ended,
            never = postpone_kill(&node) => match never {},
        };
        save_ids(&state, &mut deliveries, !rejoins && winning_branch(&node).is_none(), context)
            .await;
        state.close();
        if rejoins {
            // The next instance needs the data directory and the port, even if the group has not confirmed the leave.
            node.leave().await;
        }

        // The node may also give way while it leaves.
        if let (Some(addresses), Err(reason)) = (winning_branch(&node), &ended) {
            return Ok(Some(Exit::GaveWay { addresses, reason: reason.to_string() }));
        }
        ended.and(ran).map(|()| exit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_program::{Shutdown, args::Format, output::Output};
    use std::{io, sync::mpsc};

    #[tokio::test]
    async fn agent_that_gave_way_stops_on_request() {
        let (lines, printed) = mpsc::channel();
        let print =
            move |text: String| lines.send(text.trim_end().to_owned()).map_err(io::Error::other);
        let output = Output::start(Format::Human, Some(Box::new(print)), Shutdown::new());
        let context = Context { output, shutdown: Shutdown::new() };
        let exit = || Exit::GaveWay { addresses: vec!["web2".into()], reason: "gave way".into() };

        assert_eq!(
            exit().conclude(&context).await,
            Ok(Some(Destination { addresses: vec!["web2".into()], given_up: 0 }))
        );
        context.shutdown.request();
        assert_eq!(exit().conclude(&context).await, Ok(None));

        let printed: Vec<String> = printed.try_iter().collect();
        assert_eq!(printed, ["error: gave way; restarting…", "error: gave way"]);
    }
}
