//! Limits the calls that are under way, because a program may start any number of them at once.
//!
//! Each kind of call has its own queue, so one that waits for other machines delays only those that would wait for the
//! same. Locks, renewals and streams take no turn: a late one would lose a lock or messages.

use crate::locked;
use roundelay_client::{
    Client, Error,
    fault::{CallError, CallResult, Fault},
    link::ANSWER_MARGIN,
};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    sync::{Semaphore, SemaphorePermit, watch},
    time::{Instant, timeout},
};

/// The most bytes of one kind of calls that are under way. A larger call goes alone.
const BYTES_MAX: usize = 64 << 20;
/// The most calls of one kind.
const CALLS_MAX: usize = 128;
/// The same for messages that the agent publishes at once. A slow machine delays only their answers, and must not keep
/// the next messages from the other machines.
const PUBLISHED_MAX: usize = 8192;
/// A call leaves the queue when only a quarter of its time is left, or at most this time.
const RESERVE_MAX: Duration = Duration::from_secs(1);

const LATE: &str = "the call was not sent in time, because earlier ones were still under way; make fewer calls at \
                    once, or raise the timeout";

/// Tells apart the calls that wait for different machines. An audience is a number of nodes, or 0 for all.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Kind {
    Send,
    Publish { audience: Option<u64> },
    Change { is_local: bool, audience: Option<u64> },
    Read { is_local: bool },
    Jobs,
    Pause,
    Members,
}

/// The queues for one agent.
#[derive(Default)]
pub(crate) struct Turns(Mutex<HashMap<Kind, Arc<Queue>>>);

struct Queue {
    bytes: Semaphore,
    /// The error of the last call without a time limit that has given up on the agent or its group.
    given_up: watch::Sender<Option<CallError>>,
}

impl Kind {
    /// Returns the share of a call in the bytes of its queue.
    fn weight(self, bytes: usize) -> u32 {
        let is_published =
            matches!(self, Self::Publish { .. } | Self::Change { audience: Some(_), .. });
        let calls_max = if is_published { PUBLISHED_MAX } else { CALLS_MAX };
        bytes.clamp(BYTES_MAX / calls_max, BYTES_MAX) as u32
    }
}

impl Turns {
    /// Makes a call in its turn, which covers all attempts. The time in the queue counts towards its limit.
    pub(crate) async fn run<T, F: Future<Output = Result<T, Error>>>(
        &self,
        (kind, bytes): (Kind, usize),
        mut client: Client,
        limit: Option<Duration>,
        call: impl FnOnce(Client) -> F,
    ) -> CallResult<T> {
        let queue = Arc::clone(locked(&self.0).entry(kind).or_default());
        let weight = kind.weight(bytes);

        let _turn = if let Ok(turn) = queue.bytes.try_acquire_many(weight) {
            turn
        } else {
            let began = Instant::now();
            let turn = queue.wait(weight, limit).await?;

            // The agent only had to run when the call began. It may be restarting by now.
            client = client.answered();
            if let Some(limit) = limit {
                client = client.with_timeout(limit.saturating_sub(began.elapsed()));
            }
            turn
        };

        // A call that waits in the queue should not take the memory of a running one.
        let answer = Box::pin(call(client)).await.map_err(CallError::from);
        if let Err(error) = &answer
            && limit.is_none()
            && matches!(error.kind(), Fault::NoAgent | Fault::Postponed)
        {
            queue.given_up.send_replace(Some(error.clone()));
        }
        answer
    }
}

impl Queue {
    async fn wait(&self, weight: u32, limit: Option<Duration>) -> CallResult<SemaphorePermit<'_>> {
        let turn =
            async { self.bytes.acquire_many(weight).await.expect("nothing closes the semaphore") };

        // A call that began with hardly any time left would end with an unknown outcome.
        if let Some(limit) = limit {
            let patience = if limit.is_zero() {
                ANSWER_MARGIN
            } else {
                limit.saturating_sub(RESERVE_MAX.min(limit / 4))
            };
            return timeout(patience, turn).await.map_err(|_| Fault::NoAgent.because(LATE));
        }

        // The waiting calls would each wait for the agent again, in turn.
        let mut given_up = self.given_up.subscribe();
        tokio::select! {
            biased;
            _ = given_up.changed() => {}
            turn = turn => return Ok(turn),
        }

        let earlier = given_up.borrow().clone().expect("each change is an error");
        let reason = &earlier.reason().for_program;
        Err(earlier
            .kind()
            .clone()
            .because(format!("the call was not sent, because an earlier one has failed: {reason}")))
    }
}

impl Default for Queue {
    fn default() -> Self {
        Self { bytes: Semaphore::new(BYTES_MAX), given_up: watch::Sender::default() }
    }
}
