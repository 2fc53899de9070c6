//! `roundelay agent`: a member of a group that serves the programs of its machine.

mod acquire;
mod admission;
mod bootstrap_plan;
mod discovery;
mod dns_bootstrap;
mod drain;
mod examine;
mod feed;
mod grants;
mod group;
mod group_feed;
mod health;
mod http;
mod jobs;
mod lock_sessions;
mod lock_table;
mod message_log;
mod messages;
mod metrics;
mod observer;
mod rejoin;
mod relayed_lock;
mod reload;
mod rumor_log;
mod server;
mod service;
mod sigterm;
mod state;
mod status;
mod streaming;
mod subscription;
mod systemd;

pub use http::guarded;
pub use server::accept;
pub use state::{AgentState, Options};

use crate::{
    args::agent::Agent,
    failure::Usage,
    files::address::{Address, DEFAULT_PORT},
    log::Level,
    output::{Output, Report},
    program::{Context, Monitor, Program, Timer, member_names},
};
use bootstrap_plan::Plan;
use clap::Command;
use futures_util::FutureExt as _;
use observer::Upstream;
use reload::Reload;
use roundelay::{
    Delivered, Deliveries, Event, Installed, MemberState, Node, NodeId, PeerState, Time,
    core::{bootstrap, tokenring::first_view_above},
};
use sd_notify::NotifyState;
use std::{net::SocketAddr, ops::ControlFlow, sync::Arc, time::Duration};
use tokio::{
    sync::mpsc,
    time::{sleep, timeout},
};

/// The number of connections that can wait to be served.
pub const GUESTS: usize = 64;
/// How long all members can run without a group before the agent reports a problem.
const BOOTSTRAP: Duration = Duration::from_secs(10);
/// Floating-point numbers represent integers up to this one exactly.
const JSON_EXACT: u64 = 1 << 53;
/// How long a leaving agent waits until another node has its last rumors. With the time for
/// leaving, this stays below the promised 5 s.
const LAST_RUMORS: Duration = Duration::from_millis(900);
/// The interval at which it checks that.
const CONFIRM: Duration = Duration::from_millis(20);
/// The command for recovery without a quorum.
const FORCE: &str = "roundelay force --dead";

/// Runs the agent until its exit is requested.
///
/// `command` is the whole command line that the program understands: `SIGHUP` reads the settings again.
pub async fn run(
    args: Agent,
    context: Context,
    level: Level,
    command: Command,
) -> anyhow::Result<()> {
    let reload = Reload::new(command, level)?;
    server::allow_connections();
    let Some(plan) = Plan::make(&args, &context).await? else { return Ok(()) };
    let (guests, callers) = mpsc::channel(GUESTS);
    let (node, events, rumors) = plan.start(&context, guests.clone()).await?;
    let deliveries = node.deliveries();

    let clients = server::accept(node.listen_addr(), guests).await.map_err(|error| {
        let listen = node.listen_addr();
        Usage(format!("cannot listen on 127.0.0.1:{} for local commands: {error}", listen.port()))
    })?;
    let state =
        Arc::new(AgentState::new(&node, plan.options(), &context.shutdown).with_rumors(rumors));
    let serving = tokio::spawn({
        let state = Arc::clone(&state);
        async move { state.serve(callers).await }
    });
    let (drain, output) = (Arc::clone(&state.health.drain), context.output.clone());
    tokio::spawn(sigterm::drain(drain, args.drain, context.shutdown.clone(), output));
    context.ready(&node, &plan.peers, &plan.shared.security).await;
    tell_ready(&context.output, clients).await;
    let watching = tokio::spawn(systemd::watch(Some(Arc::clone(&state.health))));

    let monitor = Monitor::new(&node, &plan.peers, &context.output).with_group(FORCE);
    let upstream = state.upstream.clone();
    let mut member = Member {
        context: &context,
        node,
        monitor,
        deliveries,
        state,
        is_listed: plan.is_listed,
        fence_above: plan.fence_above,
        ending: None,
        reload,
    };
    let ran = tokio::select! {
        ran = member.run(events, context.shutdown.clone()) => ran,
        () = follow(upstream, &context.output) => Ok(()),
    };
    let ending = member.ending.take();
    let winners = member.node.failure().and_then(|it| it.rejoin_addresses()).map(<[_]>::to_vec);
    let returns = winners.is_some() || matches!(ending, Some(Ending::MissedBy(_)));
    systemd::tell(&[if returns { NotifyState::Reloading } else { NotifyState::Stopping }]);
    let ended = member.leave().await;
    watching.abort();
    // An error means that it has ended already.
    let _ = serving.await;
    if let (Some(winners), Err(reason)) = (winners, &ended)
        && context.shutdown.requested().now_or_never().is_none()
    {
        context.output.error(format!("{reason}; restarting…")).await;
        context.output.flush().await;
        return rejoin::restart(&winners);
    }
    ended.and(ran)?;
    match ending {
        Some(Ending::MissedBy(group)) => {
            if let Some(dir) = &plan.data_dir {
                roundelay::forget_group(dir, &plan.name)?;
            }
            rejoin::restart(&[group.to_string()])
        }
        Some(Ending::OldFences(reason)) => Err(reason.into()),
        None => Ok(()),
    }
}

/// Receives the ordered messages that an observer has from a member. A member has them from its own node.
async fn follow(upstream: Option<Arc<Upstream>>, output: &Output) {
    match upstream {
        Some(upstream) => upstream.follow(output).await,
        None => std::future::pending().await,
    }
}

/// Waits until another node has every rumor that was published here, unless there is no other node.
async fn spread(node: &Node) {
    while node.unconfirmed().await > 0 {
        if node.view().is_some_and(|view| view.len() == 1) && node.members().await.len() <= 1 {
            return;
        }
        sleep(CONFIRM).await;
    }
}

/// Prints the addresses for local commands and for a browser.
async fn tell_ready(output: &Output, clients: SocketAddr) {
    output.note(format!("local commands connect to {clients}")).await;
    output.note(format!("dashboard: http://{clients}/")).await;
    systemd::tell(&[NotifyState::Ready, NotifyState::Status("not in a group yet")]);
}

/// The agent while it runs.
struct Member<'a> {
    context: &'a Context,
    node: Node,
    monitor: Monitor,
    deliveries: Deliveries,
    state: Arc<AgentState>,
    /// Whether several agents create the group.
    is_listed: bool,
    /// The fencing tokens of the group must be above this one, or the agent exits.
    fence_above: u64,
    ending: Option<Ending>,
    reload: Reload,
}

/// The reason why an agent exits by itself.
enum Ending {
    /// Its previous group still runs, with a member at this address.
    MissedBy(Address),
    /// The group exists already, and its fencing tokens are too low.
    OldFences(Usage),
}

enum Step {
    Delivered(Delivered),
    Reload,
}

impl Program for Member<'_> {
    type Step = Step;

    fn monitor(&mut self) -> &mut Monitor {
        &mut self.monitor
    }

    async fn is_done(&mut self) -> bool {
        self.ending.is_some()
    }

    async fn next(&mut self) -> Option<Step> {
        tokio::select! {
            delivered = self.deliveries.next() => delivered.map(Step::Delivered),
            () = self.reload.wanted() => Some(Step::Reload),
        }
    }

    async fn on_step(&mut self, step: Step) -> ControlFlow<()> {
        match step {
            Step::Delivered(delivered) => self.on_delivered(delivered).await,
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
                systemd::describe(if regained {
                    "in the group"
                } else {
                    "no majority of the group is reachable"
                });
                self.monitor.show_event(event).await;
            }
            Event::Founding(bootstrap::Event::Refused(bootstrap::StartError::OtherList)) => {
                let text = "cannot create the group, because the members have different files; list the same \
                            names in the same order on every machine, then restart the agents";
                self.context.output.error(text).await;
            }
            Event::MissedBy { name, address } => self.on_missed(&name, &address).await,
            event => self.monitor.show_event(event).await,
        }
    }

    /// Reports absent members, or the probable problem if all are running.
    async fn on_patience(&mut self) {
        let status = self.node.status().await;
        let Some(bootstrap) = status.founding else { return };
        // The list of peers lacks those that only the data directory knows.
        let is_any_up = status.peers.iter().any(|(_, state)| *state == PeerState::Up);
        let age = self.node.now().since(Time::ZERO);
        if !bootstrap.absent.is_empty() {
            self.monitor.show_waiting(&bootstrap.absent).await;
        } else if self.monitor.first_view.is_running() {
            self.monitor.patience = Timer::after(BOOTSTRAP);
        } else if let Some(change) = status.change.filter(|change| !change.unheard.is_empty()) {
            // The previous group of this agent needs them.
            self.monitor.show_waiting(&change.unheard).await;
        } else if is_any_up && age < BOOTSTRAP {
            // A returning agent can join once the group has removed its earlier instance.
            self.monitor.patience = Timer::after(BOOTSTRAP);
        } else if self.is_listed {
            let text = "all members in the file are running, but this agent is not in a group with them; list \
                        the same names in the same order on every machine, then restart the agents";
            self.context.output.error(text).await;
        } else if is_any_up {
            let text = "other agents answer, but none of them is in a group yet; start one agent without --join \
                        to create the group";
            self.context.output.error(text).await;
        } else if self.state.group.locked_out().next().is_none() {
            let text = "waiting for a member of the group: none answers at the addresses that this agent knows";
            self.context.output.line(text).await;
        }
    }
}

impl Member<'_> {
    async fn on_delivered(&mut self, delivered: Delivered) {
        if let Some(after) = self.state.note_delivered(delivered) {
            self.context.output.report(Report::Loss { after }).await;
        }
    }

    /// This agent has forgotten its previous group and created another one. It gives the new group
    /// up if that has no other member, no lock and no message yet.
    async fn on_missed(&mut self, name: &str, address: &str) {
        let first = first_view_above(self.fence_above);
        let is_new =
            self.monitor.view.as_ref().is_none_or(|view| view.number == first && view.len() == 1);
        let Ok(address) = Address::parse(address, DEFAULT_PORT) else { return };
        if self.state.group.alone_until().is_some() && is_new && self.state.give_up() {
            let text = "is still in the previous group of this agent, which now rejoins it";
            self.context.output.line(format!("{name} {text}")).await;
            self.ending = Some(Ending::MissedBy(address));
        }
    }

    async fn on_view(&mut self, installed: &Installed) {
        let view = &installed.view;
        self.state.note_view(view);
        let shown = self.monitor.describe_change(view).unwrap_or_else(|| {
            format!("in the group; view {}: {}", view.number, member_names(view).join(" "))
        });
        self.monitor.book.tidy(view);
        systemd::describe(&shown);
        let before = self.monitor.show_view(view, shown).await;
        if before.is_none() && self.fence_above > 0 {
            self.check_fences(installed).await;
        }
    }

    /// Fencing tokens can start above a number only when a group is created.
    async fn check_fences(&mut self, installed: &Installed) {
        let (number, above) = (installed.view.number, self.fence_above);
        if number < first_view_above(above) {
            let text = "the group already exists and its fencing tokens are lower; omit the flag to join it";
            self.ending = Some(Ending::OldFences(Usage(format!("--fence-above {above}: {text}"))));
        } else if !installed.joins && number >= first_view_above(JSON_EXACT) {
            let text = "warning: the fencing tokens are above 2^53; programs that read JSON numbers as floating \
                        point round them";
            self.context.output.aside(text).await;
        }
    }

    /// Makes clients release their locks, and leaves the group.
    async fn leave(self) -> anyhow::Result<()> {
        let Self { context, node, state, .. } = self;
        context.output.hurry();
        // A node that has given way has no locks left that a late client could rely on.
        let gave_way = node.failure().is_some_and(|it| it.rejoin_addresses().is_some());
        if !state.end_locks().await && !gave_way {
            // Leaving now, or dropping the guards, would release locks that clients still rely on.
            // The other members treat this exit as a crash, and free the locks when the lease has
            // expired.
            let text = "a local client did not release its lock, which becomes available when the lease expires";
            context.output.error(text).await;
            context.output.flush().await;
            std::process::exit(1);
        }
        // If this takes longer, no other node is reachable.
        let _ = timeout(LAST_RUMORS, spread(&node)).await;
        let ended = context.leave(&node).await;
        state.close();
        ended
    }
}
