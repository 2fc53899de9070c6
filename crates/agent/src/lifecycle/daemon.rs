//! The event loop of a running agent.

use super::{exit::Exit, reload::Reload};
use crate::{group::GroupState, join_list::JoinList, state::AgentState, systemd};
use futures_util::{
    FutureExt as _,
    future::{OptionFuture, join},
};
use roundelay::{
    Delivered, Deliveries, Event, Events, Installed, MemberState, Node, NodeId, PeerState, Time,
    core::{bootstrap, tokenring::first_view_above},
};
use roundelay_agent_core::readiness::Need;
use roundelay_client::{address::Address, api::obstacle::INIT_REMEDY};
use roundelay_program::{
    Shutdown, Usage,
    node::{Context, Monitor, Program, Timer, member_names},
    output::Report,
};
use std::{future::pending, ops::ControlFlow, pin::pin, sync::Arc, time::Duration};
use tokio::task::unconstrained;

/// How long all members may run without a group before the agent reports a problem.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(10);
/// How often an agent that waits to join looks for members that it cannot reach.
const JOIN_CHECK: Duration = Duration::from_secs(5);
/// Floating-point numbers represent integers up to this one exactly.
const JSON_EXACT: u64 = 1 << 53;

/// The warning for a new group with such fencing tokens.
pub const ROUNDED_FENCES: &str = "warning: the fencing tokens are above 2^53; programs that read JSON numbers as floating \
                                  point round them, and should read `fence_text`";

/// Whether the fencing tokens of this view are too large for floating-point numbers.
pub fn has_rounded_fences(view: u64) -> bool {
    view >= first_view_above(JSON_EXACT)
}

/// The event loop state of a running agent.
pub(super) struct Daemon<'a> {
    pub(super) context: &'a Context,
    pub(super) node: Node,
    pub(super) monitor: Monitor,
    pub(super) deliveries: Deliveries,
    pub(super) state: Arc<AgentState>,
    /// Whether several agents create the group.
    pub(super) is_listed: bool,
    /// The fencing tokens of the group must be above this one, or the agent exits.
    pub(super) fence_above: u64,
    /// The list of machines, if a change of it restarts the agent until that has a group.
    pub(super) watched_list: Option<JoinList>,
    /// The members that the agent has last said it waits for, while it is outside the group.
    pub(super) awaited: Vec<NodeId>,
    pub(super) exit: Option<Exit>,
    pub(super) reload: Reload,
}

pub(super) enum Step {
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

        // The node slows the senders while its deliveries are unread.
        let next_delivery = async {
            self.state.calls.archive.wait_for_room().await;
            self.deliveries.next().await
        };

        tokio::select! {
            _ = observes_low_fences, if self.fence_above > 0 => Some(Step::FencesTooLow),
            delivered = next_delivery => delivered.map(Step::Delivered),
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
            Event::Out { left: false, .. } if !self.node.observes() => self.on_outside(event).await,
            Event::MissedBy { name, address } => self.on_previous_group(&name, &address).await,
            event => self.monitor.show_event(event).await,
        }
    }

    /// Reports absent members, or the probable problem if all are running.
    async fn on_absence(&mut self) {
        if self.monitor.is_outside {
            return self.show_awaited().await;
        }

        if self.state.group.init.is_awaited().await {
            return;
        }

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
        } else if status.change.as_ref().is_some_and(|change| change.awaits_data) {
            let text = "the group waits, because its running members may lack confirmed data; `roundelay doctor` says what to do";
            self.context.output.error(text).await;
        } else if let Some(change) = status.change.filter(|change| !change.unheard.is_empty()) {
            // The previous group of this agent needs them.
            self.monitor.show_waiting(&change.unheard).await;
        } else if is_any_up && age < BOOTSTRAP_TIMEOUT {
            // A returning agent can join once the group has removed its earlier instance.
            self.monitor.absence_timer = Timer::after(BOOTSTRAP_TIMEOUT);
        } else if is_any_up && self.node.last_view().await.is_some() {
            let text = "other agents answer, but this one is not back in its group yet; `roundelay doctor` says why";
            self.context.output.error(text).await;
        } else if self.is_listed {
            let text = "all members in the file are running, but this agent is not in a group with them; list \
                        the same names in the same order on every machine";
            self.context.output.error(text).await;
        } else if is_any_up {
            let text = "other agents answer, but none of them knows a group yet. Only if there is no group at all, \
                        start one agent without --join, and run `roundelay init` on its machine if it asks for that";
            self.context.output.error(text).await;
        } else if self.state.group.refusing_members().next().is_none() {
            let text = "waiting for a member of the group: none answers at the addresses that this agent knows";
            self.context.output.line(text).await;
        }
    }
}

impl Daemon<'_> {
    /// Works as usual until `until` completes, or the agent has a reason to exit. Fails if the node stops first.
    pub(super) async fn serve(
        &mut self,
        events: Events,
        until: impl Future<Output = ()>,
    ) -> anyhow::Result<()> {
        let node = self.node.clone();
        let group = Arc::clone(&self.state.group);
        let output = &self.context.output;
        if group.init.is_awaited().await {
            let text = format!("this agent knows no group, and waits; {INIT_REMEDY}");
            systemd::set_status(&text);
            output.line(text).await;
        }

        let list = self.watched_list.take();
        let list_changed =
            list.as_ref().map(|list| list_changed_while_waiting(list, &node, &group));

        tokio::select! {
            ran = self.run(events, Shutdown::new()) => return ran,
            () = until => {}
            Some(()) = OptionFuture::from(list_changed) => self.exit = Some(Exit::ListChanged),
            _ = join(group.stray.report(output), group.init.report(output)) => {}
        }
        Ok(())
    }

    /// Only stores ordered messages while `work` runs. Unread ones would stall the group, and their ids would be lost.
    pub(super) async fn store_messages<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        let result = loop {
            tokio::select! {
                result = &mut work => break result,
                Some(next) = self.deliveries.next() => {
                    self.state.note_ready(next, &mut self.deliveries);
                }
            }
        };

        while let Some(Some(next)) = unconstrained(self.deliveries.next()).now_or_never() {
            self.state.note_ready(next, &mut self.deliveries);
        }
        result
    }

    async fn on_deliveries(&mut self, first: Delivered) {
        for after in self.state.note_ready(first, &mut self.deliveries) {
            self.context.output.report(Report::Loss { after }).await;
        }
    }

    /// Shows that the group has a view without this agent. That group may have stopped since.
    async fn on_outside(&mut self, event: Event) {
        let was_member = self.node.last_view().await.is_some_and(|last| last.stored > 0);
        if was_member && self.monitor.view.is_none() && !self.unreached_members().await.is_empty() {
            self.monitor.show_outside("the group went on without this agent; joining…").await;
        } else {
            self.monitor.show_event(event).await;
        }

        self.awaited.clear();
        self.monitor.absence_timer = Timer::after(JOIN_CHECK);
    }

    /// Names the members that this agent waits for, whenever they change.
    async fn show_awaited(&mut self) {
        let awaited = self.unreached_members().await;
        if !awaited.is_empty() && awaited != self.awaited {
            self.monitor.show_waiting(&awaited).await;
        }

        self.awaited = awaited;
        self.monitor.absence_timer = Timer::after(JOIN_CHECK);
    }

    /// Returns the other members of the last known view that have no link to this agent.
    async fn unreached_members(&self) -> Vec<NodeId> {
        let Some(last) = self.node.last_view().await else { return Vec::new() };
        let peers = self.node.brief_status().await.peers;

        let others = last.members.iter().filter(|(name, _)| name != self.node.name());
        others
            .map(|(name, _)| name.id())
            .filter(|id| !peers.contains(&(*id, PeerState::Up)))
            .collect()
    }

    /// The previous group has found this agent, which had forgotten it and created a new one. The
    /// agent gives the new group up if that has had no other member, lock or message.
    async fn on_previous_group(&mut self, name: &str, address: &str) {
        let created = self.state.group.init.created_view();
        let first = created.unwrap_or_else(|| first_view_above(self.fence_above));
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
        self.state.note_view(installed);

        let shown = self.monitor.describe_change(view).unwrap_or_else(|| {
            format!("in the group; view {}: {}", view.number, member_names(view).join(" "))
        });
        self.monitor.book.retain_for(view);
        let group = &self.state.group;
        let problem = group.stray.problem().or_else(|| group.init.unconfirmed());
        systemd::set_status(problem.as_ref().unwrap_or(&shown));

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
        } else if !installed.joins && has_rounded_fences(number) {
            self.context.output.stderr_line(ROUNDED_FENCES).await;
        }
    }

    fn refuse_low_fences(&mut self) {
        let above = self.fence_above;
        let text =
            "the group already exists and its fencing tokens are lower; omit the flag to join it";
        self.exit = Some(Exit::FencesTooLow(Usage(format!("--fence-above {above}: {text}"))));
    }
}

/// Completes if the list of machines changes before this agent has heard of a group.
async fn list_changed_while_waiting(list: &JoinList, node: &Node, group: &GroupState) {
    tokio::select! {
        biased;
        _ = node.wait_plan(|_| true) => {}
        () = list.changed() => if !group.has(Need::Majority) { return },
    }
    pending::<()>().await;
}
