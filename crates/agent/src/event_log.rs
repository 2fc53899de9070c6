//! The last events that this agent has seen, for the dashboard and the log.

use roundelay::host::clock::wall_ms;
use roundelay_agent_core::session::Loss;
use roundelay_program::output::{Output, counted, escape};
use serde::Serialize;
use std::{
    collections::{BTreeMap, VecDeque},
    mem::take,
    sync::Arc,
    time::Duration,
};
use tokio::{sync::watch, time::sleep};

const EVENTS_MAX: usize = 200;
/// Further locks, jobs or values within one period are only counted, so that a busy client cannot flood every log.
const PER_PERIOD_MAX: usize = 30;
const PERIOD: Duration = Duration::from_mins(1);

#[derive(Default)]
pub(crate) struct EventLog(watch::Sender<Recent>);

#[derive(Clone, Serialize)]
pub(crate) struct Entry {
    /// Counts the events of the agent.
    number: u64,
    time_ms: u64,
    level: Level,
    pub(crate) text: String,
    #[serde(skip)]
    kind: Kind,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Group,
    Lock,
    /// A lost token, which is the only trace of an ordinary lock on a dead member.
    Token,
    Job,
    Value,
}

/// Selects the color of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Level {
    Plain,
    Good,
    Wait,
    Bad,
}

#[derive(Default)]
struct Recent {
    /// The newest first.
    entries: VecDeque<Entry>,
    /// The numbers of events in the current period.
    counts: BTreeMap<Kind, usize>,
    /// The names and fencing tokens of the last locks and jobs with an event.
    grants: VecDeque<(Kind, String, u64)>,
}

impl EventLog {
    pub(crate) fn list(&self) -> VecDeque<Entry> {
        self.0.borrow().entries.clone()
    }

    /// Prints the events of locks, jobs and values. The monitor of the node prints those of the group.
    pub(crate) async fn print(self: Arc<Self>, output: Output) {
        let mut recent = self.0.subscribe();
        let mut printed = 0;

        loop {
            let is_next = |entry: &&Entry| entry.number > printed && entry.kind != Kind::Group;
            let next = recent.borrow_and_update().entries.iter().rfind(is_next).cloned();
            let Some(entry) = next else {
                recent.changed().await.expect("`self` holds the sender");
                continue;
            };

            printed = entry.number;
            output.line(escape(&entry.text)).await;
            // If nobody reads the output, a full queue would stop the event loop of the agent.
            output.flush().await;
        }
    }

    pub(crate) fn lock_lost(&self, lock: &str, machine: &str, fence: u64, reason: &str) {
        let text = format!("{machine} lost the lock {lock} (fencing token {fence}): {reason}");
        self.add_once(Kind::Lock, lock, fence, text);
    }

    pub(crate) fn lock_broken(&self, lock: &str, machine: &str, fence: u64, by: &str) {
        self.lock_lost(lock, machine, fence, &Loss::broken_by(by).to_string());
    }

    pub(crate) fn job_failed(&self, job: &str, machine: &str, fence: u64, exit_code: u32) {
        let text = format!("{machine} ran the job {job}, which failed with exit code {exit_code}");
        self.add_once(Kind::Job, job, fence, text);
    }

    /// Records an event. Returns false if it was only counted.
    pub(crate) fn add(&self, kind: Kind, level: Level, text: String) -> bool {
        self.0.send_if_modified(|recent| recent.add(kind, level, text))
    }

    /// Records the bad end of a grant once, although the agent may learn of it in several ways.
    fn add_once(&self, kind: Kind, name: &str, fence: u64, text: String) {
        let grant = (kind, name.to_owned(), fence);

        self.0.send_if_modified(|recent| {
            if recent.grants.contains(&grant) {
                return false;
            }

            recent.grants.push_front(grant);
            recent.grants.truncate(EVENTS_MAX);
            recent.add(kind, Level::Bad, text)
        });
    }

    pub(crate) async fn end_periods(&self) {
        loop {
            sleep(PERIOD).await;
            self.0.send_modify(Recent::end_period);
        }
    }
}

impl Recent {
    fn add(&mut self, kind: Kind, level: Level, text: String) -> bool {
        let count = self.counts.entry(kind).or_default();
        *count += 1;

        let is_listed = kind == Kind::Group || *count <= PER_PERIOD_MAX;
        if is_listed {
            self.push(kind, level, text);
        }
        is_listed
    }

    fn end_period(&mut self) {
        for (kind, count) in
            take(&mut self.counts).into_iter().filter(|(_, count)| *count > PER_PERIOD_MAX)
        {
            let (level, noun) = match kind {
                Kind::Group => continue,
                Kind::Lock => (Level::Bad, "lost lock"),
                Kind::Token => (Level::Wait, "lost token"),
                Kind::Job => (Level::Bad, "failed run"),
                Kind::Value => (Level::Plain, "changed value"),
            };
            self.push(
                kind,
                level,
                format!("{} of the last minute not listed", counted(count - PER_PERIOD_MAX, noun)),
            );
        }
    }

    /// The most frequent kind makes room, so that changes of values do not displace a failure.
    fn push(&mut self, kind: Kind, level: Level, text: String) {
        let entries = &mut self.entries;
        let number = entries.front().map_or(1, |last| last.number + 1);
        entries.push_front(Entry { number, time_ms: wall_ms(), level, text, kind });
        if entries.len() <= EVENTS_MAX {
            return;
        }

        let count = |kind: &Kind| entries.iter().filter(|entry| entry.kind == *kind).count();
        let most = [Kind::Group, Kind::Lock, Kind::Token, Kind::Job, Kind::Value]
            .into_iter()
            .max_by_key(count);
        let oldest = entries.iter().rposition(|entry| Some(entry.kind) == most);
        entries.remove(oldest.expect("the most frequent kind has an entry"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flood_of_values_is_counted_and_displaces_no_failure() {
        let log = EventLog::default();
        log.job_failed("backup", "web1", 7, 1);

        for _ in 0..10 {
            for _ in 0..100 {
                log.add(Kind::Value, Level::Plain, String::new());
            }
            log.0.send_modify(Recent::end_period);
        }

        let entries = log.list();
        assert_eq!(entries.len(), EVENTS_MAX);
        assert_eq!(entries[0].text, "70 changed values of the last minute not listed");
        assert!(entries[EVENTS_MAX - 1].text.contains("backup"));
    }

    #[test]
    fn grant_is_lost_once() {
        let log = EventLog::default();
        log.lock_broken("deploy", "web1", 7, "ann on web2");
        log.lock_lost("deploy", "web1", 7, "it has expired");
        log.lock_lost("deploy", "web1", 8, "it has expired");

        assert_eq!(log.list().len(), 2);
        assert_eq!(
            log.list()[1].text,
            "web1 lost the lock deploy (fencing token 7): it was broken by ann on web2"
        );
    }
}
