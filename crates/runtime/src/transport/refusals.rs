//! Refused connections. A refused caller tries again and again, but the log needs only one line about it.

use crate::sync::lock;
use std::{
    collections::VecDeque,
    net::IpAddr,
    sync::{Mutex, MutexGuard},
    time::Duration,
};
use tokio::time::Instant;

/// The same line is not logged again within this time.
const REPEAT: Duration = Duration::from_mins(10);
/// The maximum number of remembered lines.
const REMEMBERED: usize = 64;

/// How many connections a node has refused or closed. See [`Node::refused_calls`](crate::Node::refused_calls).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RefusedCalls {
    /// Callers with a wrong key, another protocol or another group.
    pub refused: u64,
    /// Callers that did not introduce themselves in time, or had to make room for others.
    pub silent: u64,
    /// Peers that sent invalid messages.
    pub garbage: u64,
}

#[derive(Default)]
pub(crate) struct Refusals {
    /// The recent log lines, oldest first.
    logged: Mutex<VecDeque<(Instant, IpAddr, String)>>,
    counts: Mutex<RefusedCalls>,
}

impl Refusals {
    pub(crate) fn counts(&self) -> MutexGuard<'_, RefusedCalls> {
        lock(&self.counts)
    }

    pub(super) fn count_refused(&self) {
        self.counts().refused += 1;
    }

    pub(super) fn count_silent(&self) {
        self.counts().silent += 1;
    }

    /// Counts a refused caller, and returns a log line unless there was the same one recently.
    pub(super) fn record(&self, caller: IpAddr, reason: &str) -> Option<String> {
        self.count_refused();

        let mut logged = lock(&self.logged);
        logged.retain(|(at, ..)| at.elapsed() < REPEAT);
        if logged.iter().any(|(_, other, text)| *other == caller && text == reason) {
            return None;
        }

        if logged.len() == REMEMBERED {
            logged.pop_front();
        }
        logged.push_back((Instant::now(), caller, reason.to_owned()));

        Some(format!("{caller} was refused: {reason}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_refusal_is_logged_once_per_caller() {
        let refusals = Refusals::default();
        let caller = |number| IpAddr::from([10, 0, 0, number]);

        let line = refusals.record(caller(1), "it has no key");
        assert_eq!(line.as_deref(), Some("10.0.0.1 was refused: it has no key"));
        assert_eq!(refusals.record(caller(1), "it has no key"), None);
        assert!(refusals.record(caller(1), "it has another key").is_some());

        for number in 0..=255 {
            refusals.record(caller(number), "it has no key");
        }
        assert_eq!(refusals.logged.lock().unwrap().len(), REMEMBERED);
        assert_eq!(refusals.counts().refused, 3 + 256);
    }
}
