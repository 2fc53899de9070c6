//! Judges the named subscribers of this machine, for `doctor` and the dashboard.

use crate::{
    message_log::MessageLog,
    messages::{
        Messages,
        subscribers::{Lag, Subscriber},
    },
};
use roundelay::host::clock::wall_ms;
use roundelay_client::description::{Description, observed};
use roundelay_program::output::{counted, lasting};

/// A subscriber is behind if a message has waited for it this long.
const BEHIND_MS: u64 = 60_000;

pub(crate) enum State {
    Running,
    /// This is no finding, because a subscriber with `--once` stops on purpose.
    Stopped,
    Skipping,
    Failing,
    Behind {
        waited_ms: u64,
    },
}

impl State {
    pub(crate) fn of(subscriber: &Subscriber, lag: &Lag) -> Self {
        let waited_ms = lag.since_ms.map_or(0, |since_ms| wall_ms().saturating_sub(since_ms));

        if subscriber.skipped > 0 {
            Self::Skipping
        } else if subscriber.has_stopped() {
            Self::Stopped
        } else if subscriber.failing > 0 {
            Self::Failing
        } else if waited_ms > BEHIND_MS {
            Self::Behind { waited_ms }
        } else {
            Self::Running
        }
    }
}

/// Returns the subscribers that are not well, each with the reason and the remedy.
pub(crate) async fn check(messages: &Messages, log: &MessageLog) -> Vec<(String, Description)> {
    let subscribers = messages.subscribers.list();
    if subscribers.is_empty() {
        return Vec::new();
    }

    let rumors = messages.rumors.open().await;
    let rumors = rumors.borrow();
    subscribers
        .into_iter()
        .filter_map(|(name, it)| Some((name, trouble(&it, &it.place.lag(&rumors, log))?)))
        .collect()
}

fn trouble(subscriber: &Subscriber, lag: &Lag) -> Option<Description> {
    let (observation, remedy) = match State::of(subscriber, lag) {
        State::Running | State::Stopped => return None,
        State::Skipping => {
            let skipped = counted(subscriber.skipped as usize, "message");
            (
                format!("its handler fails, so it has skipped {skipped} since the last success"),
                "The output of the subscriber shows why. Without --retries and --on-failure, it skips nothing",
            )
        }
        State::Failing => (
            format!("its handler fails for {}", counted(subscriber.failing as usize, "message")),
            "The output of the subscriber shows why, and how to skip a message",
        ),
        State::Behind { waited_ms } => (
            format!("a message has waited for it for {}", lasting(waited_ms)),
            "Check whether it hangs, retries or is too slow",
        ),
    };
    Some(observed(observation).with_remedy(remedy))
}
