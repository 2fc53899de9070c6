//! Stops an agent, whatever the reason. `ARCHITECTURE.md` follows the steps through the other crates.

use super::{daemon::Daemon, exit::Exit};
use crate::{args::Agent, state::AgentState, systemd};
use roundelay::{
    Events, Node,
    host::{process, thread::spawn_blocking},
    roles::{Storage, storage_of},
};
use roundelay_program::{
    node::{Context, StopLimit, StopStep, storage::settings_below},
    output::{Output, counted, first_names},
};
use sd_notify::NotifyState;
use std::{mem::replace, sync::Arc, time::Duration};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout_at},
};
use tracing::debug;

/// The last messages get only this long while holds run out.
const UNRENEWED_WAIT: Duration = Duration::from_secs(1);

/// Runs the agent until it has a reason to stop, and stops it. Returns that reason, unless the stop was requested.
pub(super) async fn serve_and_stop(
    mut daemon: Daemon<'_>,
    events: Events,
    args: &Agent,
) -> anyhow::Result<Option<Exit>> {
    let context = daemon.context;
    let mut stop = Stop::new(&daemon);

    // The agent still renews the holds of its commands, so the steps that can take long come first.
    let handing_over = async {
        context.shutdown.requested().await;
        stop.hand_over().await;
    };
    let ran = Box::pin(daemon.serve(events, handing_over)).await;
    stop.announce(daemon.exit.take());

    let leaving = async {
        stop.end_locks().await;
        stop.pass_on_last_messages().await;
        stop.leave_group(args).await
    };
    let left = daemon.store_messages(leaving).await;

    stop.save_ids().await;
    stop.state.calls.archive.close(!stop.rejoins()).await;
    stop.save_summary().await;
    stop.close().await;
    stop.into_exit(left.and(ran))
}

/// An agent that stops.
struct Stop<'a> {
    context: &'a Context,
    node: Node,
    state: Arc<AgentState>,
    /// Set by the first step.
    limit: Option<StopLimit>,
    exit: Option<Exit>,
    /// Ends the process at the limit.
    backstop: JoinSet<()>,
    /// The messages of this agent below this number belong to the hand-over.
    handed_messages: u64,
    /// Whether commands go on under holds that nobody renews until the next start.
    has_spared_holders: bool,
    /// Whether a client still works under a lock that ends with this agent.
    has_late_client: bool,
}

// The steps, in their order.
impl<'a> Stop<'a> {
    fn new(daemon: &Daemon<'a>) -> Self {
        Self {
            context: daemon.context,
            node: daemon.node.clone(),
            state: Arc::clone(&daemon.state),
            limit: None,
            exit: None,
            backstop: JoinSet::new(),
            handed_messages: 0,
            has_spared_holders: false,
            has_late_client: false,
        }
    }

    /// Waits until the group can do without the place and the data of this agent (R10, K8).
    async fn hand_over(&mut self) {
        debug!("stop: handing over");
        let deadline = self.ensure_limit().end_of(StopStep::HandOver);
        if !self.is_for_good() {
            self.node.keep_storage();
        }

        self.handed_messages = self.published().await;

        // The successor needs the job records, too.
        let data = self.state.group.begin_hand_over();
        drop(timeout_at(deadline, self.node.hand_over()).await);

        let waiting = "waiting for another agent to take the data of this one…";
        if let Err(lack) = self.context.explain_wait(waiting, data.finish(deadline)).await {
            self.report_loss(&format!(
                "{lack}. Any that the others lack are lost, but a data directory keeps values and job records for the next start"
            ))
            .await;
        }
        data.continue_until_exit();

        if self.is_for_good() {
            self.hand_over_history().await;
        }
    }

    /// Waits until a member that stays has the older ordered messages. Those that had them at the offer may be leaving, too.
    async fn hand_over_history(&mut self) {
        // The departure of the drain lasts until the exit, so the agent still counts as leaving after this one.
        let archive = Arc::clone(&self.state.calls.archive);
        let departure = archive.begin_departure();

        // The transfer can take hours, so it does not count towards the limit of the stop.
        let mut since = Instant::now();
        let prolong = || {
            self.ensure_limit().extend(replace(&mut since, Instant::now()).elapsed());
            let time_left = self.ensure_limit().time_left();
            self.allow(time_left);
        };

        let taken = Box::pin(departure.finish(prolong)).await;
        if let Err(lack) = taken {
            self.report_loss(&format!(
                "{lack}. Keep the data directory, and start this agent again. If it then observes, make it a member with `roundelay resize`"
            ))
            .await;
        }
    }

    /// Tells the service manager that the agent no longer serves its clients.
    fn announce(&mut self, exit: Option<Exit>) {
        self.exit = exit;

        let restarts = self.rejoins() && !self.context.shutdown.is_requested();
        systemd::notify(&[if restarts { NotifyState::Reloading } else { NotifyState::Stopping }]);
    }

    /// Stops the commands whose locks the next instance cannot continue, and waits for them.
    async fn end_locks(&mut self) {
        debug!("stop: ending the locks");

        // The clients of an observer have their holds from the branch that works, even if its node gives way (V12).
        let keeps_group = !self.rejoins()
            || (self.node.observes() && self.winning_branch().is_some())
            || matches!(self.exit, Some(Exit::ListChanged));
        let spares_holds = keeps_group && !self.is_for_good();

        let began = Instant::now();
        let time_left = self.ensure_limit().time_left();
        self.allow(self.state.calls.sessions.stop_time() + time_left);
        self.has_spared_holders = spares_holds && !self.state.calls.grants.names(false).is_empty();

        let are_released = self.state.calls.sessions.end_all(spares_holds).await;
        self.ensure_limit().extend(began.elapsed());

        // A node that has given way has no locks left that a late client could rely on.
        self.has_late_client = !are_released && self.winning_branch().is_none();
    }

    /// Refuses further messages, and waits until another agent has those that were published since the hand-over.
    async fn pass_on_last_messages(&mut self) {
        debug!("stop: passing on the last messages");
        let deadline = if self.has_spared_holders {
            Instant::now() + UNRENEWED_WAIT
        } else {
            self.ensure_limit().end_of(StopStep::LastMessages)
        };
        self.state.close_messages();
        self.report_stranded_messages().await;

        let data = self.state.group.begin_hand_over();
        let has_news = self.published().await > self.handed_messages;
        if has_news && !data.finish_messages(deadline).await {
            self.report_loss(
                "no other agent has confirmed the last messages that were published here",
            )
            .await;
        }
        data.continue_until_exit();
    }

    /// Leaves the view, or keeps it with the other members that stop (R11). The node saves its state, and ends.
    async fn leave_group(&mut self, args: &Agent) -> anyhow::Result<()> {
        debug!("stop: leaving the group");
        let limit = *self.ensure_limit();
        let node = &self.node;
        let had_others = node.members().await.len() + node.former_members().await.len() > 1;
        let leaves_others = had_others && node.view().is_some() && self.exit.is_none();
        self.state.calls.messages.earlier_ids.note_group().await;
        self.state.calls.messages.rumors.prepare_stop().await;

        let left = self.context.leave_within(node, limit).await;
        left.inspect_err(|error| self.state.calls.drain.note_loss(&error.to_string()))?;

        if let Some(view) = node.abandoned_view().filter(|_| self.is_for_good()) {
            self.report_loss(&format!(
                "the agent has stopped, but no majority has confirmed that it leaves view {view}. Keep this machine, and \
                 start its agent again if `roundelay doctor` on another one misses it"
            ))
            .await;
        } else if leaves_others && let Some(text) = farewell(node, args) {
            self.context.output.line(text).await;
        }
        Ok(())
    }

    /// Saves the ids of the ordered messages, including those that the node has delivered while it left.
    async fn save_ids(&self) {
        debug!("stop: saving the ids");
        let messages = Arc::clone(&self.state.calls.messages);
        let keeps_history = !self.rejoins();

        if let Ok(Err(error)) =
            spawn_blocking(move || messages.earlier_ids.save(keeps_history)).await
        {
            let text = format!(
                "warning: cannot save the ids of the last ordered messages, so they may be sent again: {error}"
            );
            self.context.output.stderr_line(text).await;
        }
    }

    /// Saves which messages were published. Those of a group that the agent gives up do not concern the next one.
    async fn save_summary(&mut self) {
        // An agent that restarts for its list has no group to give up.
        if self.rejoins() && !matches!(self.exit, Some(Exit::ListChanged)) {
            return;
        }

        // The agent can do without the file, so a slow disk must not make the stop fail.
        let deadline = Instant::now() + self.ensure_limit().time_left() / 2;
        let saved = timeout_at(deadline, self.state.calls.messages.rumors.save()).await;

        if let Err(error) = saved.unwrap_or_else(|_| Err(anyhow::anyhow!("the disk is too slow"))) {
            let text = format!(
                "warning: cannot save which messages were published, so subscribers may report a gap: {error}"
            );
            self.context.output.stderr_line(text).await;
        }
    }

    /// Ends the connections of the clients.
    async fn close(&self) {
        // The session of a late client has kept its guard while the node left, so the group waits for the lease (H18).
        // An orderly end of that session could still release the lock at the member of an observer.
        if self.has_late_client {
            let text = "a client did not release its lock, which becomes available when it expires";
            fail(&self.context.output, text).await;
        }

        self.state.close();
    }

    /// Returns why the agent has stopped. The node may also have given way while it left.
    fn into_exit(self, ended: anyhow::Result<()>) -> anyhow::Result<Option<Exit>> {
        match (self.winning_branch(), ended) {
            (Some(addresses), Err(reason)) => {
                Ok(Some(Exit::GaveWay { addresses, reason: reason.to_string() }))
            }
            (_, ended) => ended.map(|()| self.exit),
        }
    }
}

impl Stop<'_> {
    /// Starts the time limit, unless it runs already, and returns it. It counts from the first call or from
    /// `roundelay leave`. The process ends when it expires.
    fn ensure_limit(&mut self) -> &mut StopLimit {
        self.state.calls.drain.note_stop();
        let limit = self.state.calls.drain.leave_limit().unwrap_or_else(StopLimit::start);
        if self.limit.is_none() {
            self.allow(limit.time_left());
            self.context.output.hurry();
        }
        self.limit.get_or_insert(limit)
    }

    /// Gives the rest of the stop this much time. A step overruns it only if the node hangs, and answers no question.
    fn allow(&mut self, time: Duration) {
        systemd::extend_stop_timeout(time);

        let output = self.context.output.clone();
        self.backstop.abort_all();
        self.backstop.spawn(async move {
            sleep(time).await;
            fail(&output, "the agent has not saved its state in time; check the disk").await;
        });
    }

    /// Returns the number after the last message that was published here.
    async fn published(&self) -> u64 {
        self.node.unconfirmed_span().await.unwrap_or_default().end
    }

    /// Whether the operator has retired this agent with `roundelay leave`.
    fn is_for_good(&self) -> bool {
        self.state.calls.drain.leave_limit().is_some()
    }

    /// Whether the agent stops in order to look for its group again.
    fn rejoins(&self) -> bool {
        self.winning_branch().is_some()
            || matches!(self.exit, Some(Exit::ListChanged | Exit::Rejoin(_) | Exit::Join { .. }))
    }

    /// The addresses of the other branch, if the node has given way to it (V12).
    fn winning_branch(&self) -> Option<Vec<String>> {
        Some(self.node.failure()?.rejoin_addresses()?.to_vec())
    }

    /// Warns in the log, and makes `roundelay leave` fail.
    async fn report_loss(&self, text: &str) {
        self.state.calls.drain.note_loss(text);
        self.context.output.stderr_line(format!("warning: {text}")).await;
    }

    /// Warns of the messages that clients have published in a group that the agent gives up (A1).
    ///
    /// The next instance must not publish them again, because local subscribers would get them twice.
    async fn report_stranded_messages(&self) {
        let (published, _) = self.state.message_counts();
        if published > 0 && self.state.group.is_given_up() {
            self.report_loss(&format!(
                "the previous group has not got {} that this agent published while it was alone; start it with \
                 --join to prevent that",
                counted(published as usize, "message")
            ))
            .await;
            self.context.output.flush().await;
        }
    }
}

/// Ends the process with an error, without closing anything.
async fn fail(output: &Output, text: &str) {
    output.error(text).await;
    output.flush().await;
    match process::exit(1).await {}
}

/// Says what the operator has to know about the group that a member with a data directory has left behind, if anything.
fn farewell(node: &Node, args: &Agent) -> Option<String> {
    let plan = node.plan().filter(|_| args.data_dir.is_some())?;
    let others: Vec<_> = plan.voters.iter().filter(|voter| voter.name != *node.name()).collect();
    if others.is_empty() {
        let text = "this agent was the last member, so the group continues only when it starts again with its data directory";
        return Some(text.into());
    }

    let storage = if args.durable { Storage::Durable } else { Storage::DataDir };
    let have_less =
        others.iter().all(|it| storage_of(it.instance).is_some_and(|its| its < storage));
    let names: Vec<_> = others.iter().map(|voter| voter.name.to_string()).collect();
    have_less.then(|| {
        format!(
            "warning: the group continues with less storage than this agent has; start {} without {}",
            first_names(&names),
            settings_below(storage)
        )
    })
}
