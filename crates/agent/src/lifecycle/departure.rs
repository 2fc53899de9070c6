//! The waits of an agent that leaves its group.

use crate::{locks::drain::extend_stop_timeout, state::AgentState};
use futures_util::FutureExt as _;
use roundelay::{
    Deliveries, Node,
    roles::{HAND_OVER_TIMEOUT, Storage, storage_of},
};
use roundelay_agent_core::readiness::{DATA_TIMEOUT, DISCOVERY_TIME};
use roundelay_program::{
    node::{BUSY_TIMEOUT, Context},
    output::{counted, first_names},
};
use std::{convert::Infallible, pin::pin, time::Duration};
use tokio::time::{sleep, timeout};

/// How long a leaving agent waits until another node has its rumors.
const RUMOR_FLUSH_TIMEOUT: Duration = Duration::from_millis(900);
const RUMOR_FLUSH_POLL: Duration = Duration::from_millis(20);
/// How often a leaving agent checks whether it needs more time.
const POSTPONE_INTERVAL: Duration = Duration::from_secs(1);

/// Waits for the request to exit, and then until the group can do without this agent (R10, K8). The agent works as usual
/// meanwhile, so this time is not taken from the holds of its commands.
pub(super) async fn hand_over(node: &Node, state: &AgentState, context: &Context) {
    context.shutdown.requested().await;
    context.output.hurry();
    extend_stop_timeout(DATA_TIMEOUT + HAND_OVER_TIMEOUT);

    // The successor needs the job records, too.
    let data = state.group.begin_hand_over();
    node.hand_over().await;

    if let Err(lack) = data.finish().await {
        let text = format!(
            "{lack}. Any that the others lack are lost, unless this agent starts again with its data directory"
        );
        state.calls.drain.note_loss(&text);
        context.output.stderr_line(format!("warning: {text}")).await;
    }
    data.keep();
}

/// Saves the ids of the ordered messages, including those that the node has delivered while it left.
pub(super) async fn save_ids(
    state: &AgentState,
    deliveries: &mut Deliveries,
    keeps_history: bool,
    context: &Context,
) {
    while let Some(Some(delivered)) = tokio::task::unconstrained(deliveries.next()).now_or_never() {
        state.note_ready(delivered, deliveries);
    }

    if let Err(error) = state.calls.messages.earlier_ids.save(keeps_history) {
        let text = format!(
            "warning: cannot save the ids of the last ordered messages, so they may be sent again: {error}"
        );
        context.output.stderr_line(text).await;
    }
}

/// Says what the operator has to know about the group that a member with a data directory has left behind, if anything.
pub(super) fn farewell(node: &Node, is_durable: bool) -> Option<String> {
    let plan = node.plan()?;
    let others: Vec<_> = plan.voters.iter().filter(|voter| voter.name != *node.name()).collect();
    if others.is_empty() {
        let text = "this agent was the last member, so the group continues only when it starts again with its data directory";
        return Some(text.into());
    }

    let storage = if is_durable { Storage::Durable } else { Storage::DataDir };
    let have_less =
        others.iter().all(|it| storage_of(it.instance).is_some_and(|its| its < storage));
    let names: Vec<_> = others.iter().map(|voter| voter.name.to_string()).collect();
    have_less.then(|| {
        format!(
            "warning: the group continues with less storage than this agent has; give {} the same --data-dir and \
             --durable settings",
            first_names(&names)
        )
    })
}

/// Waits briefly until another node has all rumors that were published here. Returns false if none has confirmed them.
pub(super) async fn flush_rumors(node: &Node) -> bool {
    let is_alone = async || node.members().await.len() <= 1;
    // The agent that this one joins through may keep it waiting. There is no group to leave afterwards.
    let is_joining = node.view().is_none() && is_alone().await;
    let join_time = if is_joining { DISCOVERY_TIME } else { Duration::ZERO };

    let flushing = async {
        while node.unconfirmed().await > 0 {
            if node.view().is_some_and(|view| view.len() == 1) && is_alone().await {
                return;
            }
            sleep(RUMOR_FLUSH_POLL).await;
        }
    };
    timeout(join_time + RUMOR_FLUSH_TIMEOUT, flushing).await.is_ok()
}

/// Warns of the messages that clients have published in a group that the agent gives up (A1).
///
/// The next instance must not publish them again, because local subscribers would get them twice.
pub(super) async fn report_stranded_messages(state: &AgentState, context: &Context) {
    let (published, _) = state.message_counts();
    if published > 0 && state.group.is_given_up() {
        let text = format!(
            "warning: the previous group has not got {} that this agent published while it was alone; start it with \
             --join to prevent that",
            counted(published as usize, "message")
        );
        context.output.stderr_line(text).await;
        context.output.flush().await;
    }
}

/// Keeps the service manager from killing an agent that its group still needs.
pub(super) async fn postpone_kill(node: &Node) -> Infallible {
    loop {
        sleep(POSTPONE_INTERVAL).await;
        if node.has_slow_transfers().await {
            extend_stop_timeout(POSTPONE_INTERVAL + BUSY_TIMEOUT);
        }
    }
}

/// Makes clients release their locks, and returns whether they did so in time. That may take long,
/// and unread messages would stall the group meanwhile.
pub(super) async fn end_locks(
    state: &AgentState,
    changes_group: bool,
    deliveries: &mut Deliveries,
) -> bool {
    // The next instance can continue holds only in the same group.
    let mut ending = pin!(async {
        if changes_group { state.end_locks().await } else { state.hand_over_locks().await }
    });
    loop {
        tokio::select! {
            are_released = &mut ending => return are_released,
            Some(delivered) = deliveries.next() => {
                state.note_ready(delivered, deliveries);
            }
        }
    }
}
