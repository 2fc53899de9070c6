//! Watches the command of `roundelay lock`, and stops it if its keeper was killed.
//!
//! Nothing else ends such a command by its deadline. So its lock stays taken until the command has ended, even if
//! somebody breaks it. That also covers the commands that this agent cannot see, or may not signal.

mod processes;

use futures_util::{FutureExt as _, future::FusedFuture as _};
use processes::Process;
use roundelay::{backoff::Backoff, host::thread::spawn_blocking};
use roundelay_agent_core::timing::HOLD_DELAY;
use roundelay_client::{
    api::{
        grace::{KILL_TIME, stop_time},
        v1,
    },
    presence::{Presence, mark},
};
use roundelay_program::log::TARGET;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use std::{future::pending, pin::pin, time::Duration};
use tokio::time::{Instant, sleep};

/// The pause between two checks of a keeper.
const KEEPER_PAUSE: Duration = Duration::from_secs(1);
/// The pauses between searches for the processes. Each search reads all of `/proc`.
const SEARCH_BACKOFF: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(2));

/// The command under one grant.
#[derive(Clone, Copy)]
pub(super) struct Command {
    pub(super) request: u64,
    pub(super) fence: u64,
    pub(super) terms: Terms,
}

/// The wishes of `roundelay lock` for its command. This is a stored format.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Terms {
    grace_ms: u64,
    leaves_processes: bool,
    keeper: u32,
    pid_namespace: u64,
}

impl Terms {
    /// Returns None unless a command on this machine runs under this request.
    pub(super) fn of(request: &v1::LockRequest) -> Option<Self> {
        let v1::LockRequest { grace_ms, leaves_processes, keeper, pid_namespace, .. } = *request;
        let terms = Self { grace_ms, leaves_processes, keeper, pid_namespace };
        (request.runs_command && !request.relayed).then_some(terms)
    }

    /// The time from SIGTERM to SIGKILL, which is the same as with a keeper.
    fn grace(self) -> Duration {
        match self.grace_ms {
            0 => stop_time(Duration::ZERO).saturating_sub(KILL_TIME),
            ms => Duration::from_millis(ms),
        }
    }
}

impl Command {
    /// Returns when the command has ended. `closed` completes when no process has its inherited descriptors any more.
    pub(super) async fn ended(self, lock: &str, closed: impl Future<Output = ()>) {
        let mut closed = pin!(closed.fuse());
        let mut children = Vec::new();
        tokio::select! {
            biased;
            // A process may close its descriptors and go on, as `ssh` does. With `--close`, it is meant to.
            () = &mut closed => if self.terms.leaves_processes { return },
            () = self.keeper_lost(&mut children) => {}
        }

        // Any client can name any process as its keeper, so the agent never signals a process for being its child.
        tokio::join!(self.stop(lock), outlast(children));
        if !closed.is_terminated() {
            closed.await;
        }
    }

    /// Waits for the loss of the keeper. Meanwhile it notes the `children` of that process, which every user can see.
    async fn keeper_lost(self, children: &mut Vec<Process>) {
        let Terms { keeper, pid_namespace, .. } = self.terms;
        // Most commands have ended by then.
        sleep(HOLD_DELAY).await;

        while !Presence::has_lost_keeper(self.request) {
            if children.is_empty() && Presence::has_keeper(self.request) {
                *children = on_thread(move || processes::children_of(keeper, pid_namespace)).await;
            }
            sleep(KEEPER_PAUSE).await;
        }
    }

    /// Stops the processes that this agent can see, and returns when none is left.
    async fn stop(self, lock: &str) {
        let mut backoff = SEARCH_BACKOFF;
        let mut found = Vec::new();
        let mut kill_at = None;

        loop {
            let may_stop;
            (found, may_stop) = self.search(found).await;
            if found.is_empty() {
                return;
            }

            let now = Instant::now();
            match kill_at {
                _ if !may_stop => {}
                None => {
                    tracing::warn!(target: TARGET, "stopping the command of the lock {lock}, because its `roundelay lock` was killed");
                    processes::signal(&found, Signal::TERM);
                    // A stopped process must continue to handle SIGTERM.
                    processes::signal(&found, Signal::CONT);

                    kill_at = Some(now + self.terms.grace());
                    backoff.reset();
                }
                Some(time) if time <= now => processes::signal(&found, Signal::KILL),
                Some(_) => {}
            }

            let until_kill = kill_at.filter(|time| now < *time).map(|time| time - now);
            if let Some(rest) = until_kill.filter(|rest| *rest <= backoff.pause()) {
                sleep(rest).await;
                backoff.reset();
            } else {
                sleep(backoff.pause()).await;
                backoff.grow();
            }
        }
    }

    /// Returns the processes of the command, and whether this agent should signal them.
    async fn search(self, known: Vec<Process>) -> (Vec<Process>, bool) {
        on_thread(move || {
            let found = processes::find(Some(&mark(self.request, self.fence)), &known);

            // Suppose a script has the descriptors, and waits for `sudo`, whose child has closed them. If the agent
            // stopped only the script, nothing would keep the lock for that child after a restart of the agent.
            let may_stop = !Presence::has_keeper(self.request) && processes::may_signal_all(&found);
            (found, may_stop)
        })
        .await
    }
}

/// Waits until these processes and their descendants have ended.
async fn outlast(mut left: Vec<Process>) {
    let mut backoff = SEARCH_BACKOFF;

    while !left.is_empty() {
        left = on_thread(move || processes::find(None, &left)).await;
        if !left.is_empty() {
            backoff.wait().await;
        }
    }
}

/// A process that hangs in the kernel can block the readers of its files in `/proc`.
async fn on_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match spawn_blocking(work).await {
        Ok(result) => result,
        // The agent exits, which must not look like the end of the command.
        Err(_) => pending().await,
    }
}
