//! The items whose handler has started and not finished.
//!
//! A message keeps its place in the line while its handler fails, so that no later one overtakes it. A value steps
//! aside instead, and so does the change of a machine: only their latest state counts, and other topics must go on.

use crate::commands::incoming::{batch::Item, task::Task};
use bytes::Bytes;
use futures_util::future::AbortHandle;
use roundelay_client::streams::Ticket;
use std::collections::{BTreeMap, VecDeque};

/// The most items that step aside, and their size. Beyond that, the reader takes no new ones until a handler succeeds.
const ASIDE_MAX: usize = 1024;
const ASIDE_BYTES_MAX: usize = 64 << 20;

#[derive(Default)]
pub(super) struct Tasks {
    /// The tasks by the tickets of their items, in the order of their first runs.
    entries: BTreeMap<Ticket, Entry>,
    /// The tasks whose pause is over.
    due: VecDeque<Ticket>,
    /// How many tasks have started.
    pub(super) count: u64,
}

struct Entry {
    task: Task,
    state: State,
}

enum State {
    Running,
    Paused(AbortHandle),
    /// The task gets no further run in this process.
    Abandoned,
}

impl Tasks {
    /// Adds an item for its first run.
    pub(super) fn start(&mut self, ticket: Ticket, item: Item) -> Task {
        let task = Task::new(item);
        self.count += 1;
        self.entries.insert(ticket, Entry { task: task.clone(), state: State::Running });
        task
    }

    /// Returns the task that has waited longest since its pause.
    pub(super) fn start_due(&mut self) -> Option<(Ticket, Task)> {
        let ticket = self.due.pop_front()?;
        let entry = self.entries.get_mut(&ticket).expect("a removal also ends the wait");

        entry.state = State::Running;
        Some((ticket, entry.task.clone()))
    }

    pub(super) fn pause(&mut self, ticket: Ticket, task: Task, pause: AbortHandle) {
        self.entries.insert(ticket, Entry { task, state: State::Paused(pause) });
    }

    pub(super) fn wake(&mut self, ticket: Ticket) {
        self.due.push_back(ticket);
    }

    pub(super) fn abandon(&mut self, ticket: Ticket, task: Task) {
        self.entries.insert(ticket, Entry { task, state: State::Abandoned });
    }

    pub(super) fn remove(&mut self, ticket: Ticket) -> Option<Item> {
        let entry = self.entries.remove(&ticket)?;
        if let State::Paused(pause) = entry.state {
            pause.abort();
            self.due.retain(|due| *due != ticket);
        }
        Some(entry.task.item)
    }

    /// Removes the failed item whose place this newer one takes.
    pub(super) fn replace_by(&mut self, newer: &Item) -> Option<(Ticket, Item)> {
        let (ticket, _) = self.older_than(newer)?;
        Some((ticket, self.remove(ticket)?))
    }

    /// Whether the reader can take a further item, if `parallel` of them may be in the line.
    pub(super) fn has_room(&self, parallel: usize) -> bool {
        let aside = || self.entries.values().filter(|entry| entry.is_aside());
        let bytes: usize = aside().filter_map(|it| it.task.item.payload()).map(Bytes::len).sum();
        let count = aside().count();

        self.entries.len() - count < parallel && count < ASIDE_MAX && bytes < ASIDE_BYTES_MAX
    }

    /// Whether a handler is still applying an older value of the same topic. It might finish after the new one.
    pub(super) fn must_wait(&self, item: &Item) -> bool {
        let is_busy = |older: &Entry| !older.is_aside() || matches!(older.state, State::Running);
        self.older_than(item).is_some_and(|(_, older)| is_busy(older))
    }

    /// The items that get no further run.
    pub(super) fn abandoned(&self) -> impl Iterator<Item = &Item> {
        let abandoned =
            self.entries.values().filter(|entry| matches!(entry.state, State::Abandoned));
        abandoned.map(|entry| &entry.task.item)
    }

    /// The number of items whose handler has failed.
    pub(super) fn failing(&self) -> usize {
        self.entries.values().filter(|entry| entry.task.failures > 0).count()
    }

    fn older_than(&self, item: &Item) -> Option<(Ticket, &Entry)> {
        let key = item.state_key()?;
        let found = self.entries.iter().find(|(_, it)| it.task.item.state_key() == Some(key));
        found.map(|(ticket, entry)| (*ticket, entry))
    }
}

impl Entry {
    fn is_aside(&self) -> bool {
        self.task.failures > 0 && self.task.is_replaceable()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_client::api::{cursor::version_bytes, v1};

    fn value(topic: &str, bytes: usize) -> Item {
        Item::Rumor(v1::Rumor {
            topic: topic.into(),
            version: version_bytes(1),
            payload: vec![0; bytes].into(),
            ..<_>::default()
        })
    }

    /// Lets the first run for an item fail. Returns its ticket and its pause.
    fn fail(tasks: &mut Tasks, item: Item) -> (Ticket, AbortHandle) {
        let ticket = tasks.count;
        let mut task = tasks.start(ticket, item);
        let (pause, _) = AbortHandle::new_pair();

        task.failures = 1;
        tasks.pause(ticket, task, pause.clone());
        (ticket, pause)
    }

    #[test]
    fn failing_message_keeps_its_place_and_a_value_does_not() {
        let mut tasks = Tasks::default();
        fail(&mut tasks, value("a", 1));
        assert!(tasks.has_room(1));

        fail(&mut tasks, Item::Rumor(v1::Rumor::default()));
        assert!(!tasks.has_room(1) && tasks.has_room(2));
        assert_eq!(tasks.failing(), 2);
    }

    #[test]
    fn newer_value_replaces_one_that_waits_but_not_one_that_runs() {
        let mut tasks = Tasks::default();
        let (ticket, _) = fail(&mut tasks, value("a", 1));
        tasks.wake(ticket);
        tasks.start_due().unwrap();
        assert!(tasks.must_wait(&value("a", 2)) && !tasks.must_wait(&value("b", 2)));

        let (ticket, pause) = fail(&mut tasks, value("b", 1));
        tasks.wake(ticket);
        assert!(!tasks.must_wait(&value("b", 2)));
        assert!(tasks.replace_by(&value("b", 2)).is_some());
        assert!(pause.is_aborted() && tasks.start_due().is_none());
    }

    #[test]
    fn failing_values_take_bounded_memory() {
        for (bytes, most) in [(1, ASIDE_MAX), (1 << 20, ASIDE_BYTES_MAX >> 20)] {
            let mut tasks = Tasks::default();
            for topic in 0..most {
                assert!(tasks.has_room(1));
                fail(&mut tasks, value(&topic.to_string(), bytes));
            }
            assert!(!tasks.has_room(256));
        }
    }
}
