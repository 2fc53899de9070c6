//! Provides the connection for a lock: a new one for a command, and a shared one in a program.

use crate::{
    api::{v1, versions},
    boot,
    calls::{ask, status},
    connection::{Agent, Misconfigured},
    explanation::Explanation,
    link::{Patience, Target},
};
use std::{
    sync::{Arc, Mutex, PoisonError, Weak},
    time::Duration,
};
use tokio::{
    runtime::{self, Handle},
    sync::oneshot,
    time::timeout,
};

/// With this many references, a connection takes no further locks. A lock has one to three. This keeps a burst of
/// calls below the limits of HTTP/2.
const REFERENCES_MAX: usize = 1000;
/// The longest wait for another caller that connects. Its agent may be frozen, or its future may not be polled.
const TURN_TIMEOUT: Duration = Duration::from_secs(1);

/// The connection that the next lock uses.
type Slot = tokio::sync::Mutex<Option<Agent>>;

/// Connects locks to their agent.
#[derive(Clone, Debug)]
pub struct Connector {
    target: Target,
    /// None if each lock has its own connection.
    shared: Option<Arc<Mutex<Vec<RuntimeSlot>>>>,
}

/// A connection works only while its runtime runs, so each runtime has its own.
#[derive(Debug)]
struct RuntimeSlot {
    runtime: runtime::Id,
    /// A task owns the slot. The end of the runtime then closes the connection, which releases its locks.
    slot: Weak<Slot>,
    /// Dropping this ends that task.
    _owner: oneshot::Sender<()>,
}

impl From<Target> for Connector {
    fn from(target: Target) -> Self {
        Self { target, shared: None }
    }
}

impl Connector {
    /// Returns a connector whose clones share their connection.
    pub(crate) fn shared(target: Target) -> Self {
        Self { target, shared: Some(Arc::default()) }
    }

    pub(super) fn is_shared(&self) -> bool {
        self.shared.is_some()
    }

    /// Returns a connection on which the agent has just answered, and that answer.
    pub(crate) async fn connect(
        &self,
        patience: Patience,
        is_detached: bool,
    ) -> anyhow::Result<(Agent, v1::StatusResponse)> {
        let slot = self.slot();
        let mut turn = take_turn(slot.as_deref()).await;

        while let Some(agent) = turn.as_deref().cloned().flatten().filter(has_room) {
            drop(turn);
            let socket = Arc::clone(&agent.socket);
            let agent = Agent { waits_until: patience.deadline(), ..agent };
            if let Ok(greeted) = greet(agent, is_detached).await {
                return Ok(greeted);
            }

            // The agent may have restarted, and another caller may have connected to it already.
            turn = take_turn(slot.as_deref()).await;
            if let Some(current) = &mut turn {
                current.take_if(|current| Arc::ptr_eq(&current.socket, &socket));
            }
        }

        let (agent, status) = greet(self.target.reach(patience).await?, is_detached).await?;
        if let Some(mut current) = turn {
            *current = (!versions::limits_cancellations(&status)).then(|| agent.clone());
        }
        Ok((agent, status))
    }

    /// Returns the slot of the current runtime, if connections are shared.
    fn slot(&self) -> Option<Arc<Slot>> {
        let mut slots = self.shared.as_ref()?.lock().unwrap_or_else(PoisonError::into_inner);
        slots.retain(|it| it.slot.strong_count() > 0);

        let runtime = Handle::current().id();
        if let Some(own) = slots.iter().find(|it| it.runtime == runtime) {
            return own.slot.upgrade();
        }

        let slot = Arc::default();
        let (owner, dropped) = oneshot::channel();
        slots.push(RuntimeSlot { runtime, slot: Arc::downgrade(&slot), _owner: owner });

        let owned = Arc::clone(&slot);
        tokio::spawn(async move {
            let _ = dropped.await;
            drop(owned);
        });
        Some(slot)
    }
}

async fn take_turn(slot: Option<&Slot>) -> Option<tokio::sync::MutexGuard<'_, Option<Agent>>> {
    timeout(TURN_TIMEOUT, slot?.lock()).await.ok()
}

fn has_room(agent: &Agent) -> bool {
    Arc::strong_count(&agent.socket) < REFERENCES_MAX
}

async fn greet(agent: Agent, is_detached: bool) -> anyhow::Result<(Agent, v1::StatusResponse)> {
    let status = if is_detached { status(&agent).await? } else { local_status(&agent).await? };
    Ok((agent, status))
}

/// Reads the status of the agent. It has to be on this machine, because deadlines refer to its clock.
async fn local_status(agent: &Agent) -> anyhow::Result<v1::StatusResponse> {
    const NEED: &str =
        "`roundelay lock` needs an agent on the machine where the command runs; start one here";
    anyhow::ensure!(agent.is_here, Misconfigured::new(format!("{NEED}, and omit --agent")));

    let asked = boot::now();
    let status = ask(agent, agent.calls.clone().status(v1::StatusRequest { local: true })).await?;
    if !shares_boot_clock(&status, asked) {
        let need =
            Explanation::either(NEED, "a lock needs an agent on this machine; start one here");
        anyhow::bail!(Misconfigured(need.map(|need| {
            format!("the agent runs on another machine or has its own clock (a tunnel or a virtual machine?), but {need}")
        })));
    }
    Ok(status)
}

/// Whether the deadlines of an agent refer to the boot clock of this machine.
fn shares_boot_clock(status: &v1::StatusResponse, asked: Duration) -> bool {
    let read = Duration::from_nanos(status.clock_ns);
    read.is_zero() || (asked..=boot::now()).contains(&read)
}
