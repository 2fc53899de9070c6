//! Names the machines that wait for a lock, and says what blocks them.

use roundelay::{LockName, Name};
use roundelay_client::api::v1::{LockInfo, LockWaiter};
use roundelay_program::output::first_names;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard, PoisonError},
};

type Counts = BTreeMap<LockName, BTreeMap<Name, u64>>;

/// The clients of observers that wait at this member. Its node takes them for its own.
#[derive(Default)]
pub(crate) struct RelayedWaiters(Mutex<Counts>);

/// Counts a client until it is dropped.
pub(super) struct Entry<'a> {
    waiters: &'a RelayedWaiters,
    lock: &'a LockName,
    machine: &'a Name,
}

impl RelayedWaiters {
    pub(super) fn add<'a>(&'a self, lock: &'a LockName, machine: &'a Name) -> Entry<'a> {
        *self.counts().entry(lock.clone()).or_default().entry(machine.clone()).or_default() += 1;
        Entry { waiters: self, lock, machine }
    }

    /// Divides the clients that wait at `member` among it and its observers.
    pub(super) fn divide(&self, lock: &LockName, member: &Name, mut left: u64) -> Vec<LockWaiter> {
        let counts = self.counts();
        let relayed = counts.get(lock).into_iter().flatten();

        let mut waiters = Vec::new();
        for (machine, count) in relayed.chain([(member, &u64::MAX)]) {
            let count = left.min(*count);
            left -= count;
            waiters.extend((count > 0).then(|| LockWaiter { machine: machine.to_string(), count }));
        }
        waiters
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        let mut counts = self.waiters.counts();
        let machines = counts.get_mut(self.lock).expect("the entry is counted");
        let count = machines.get_mut(self.machine).expect("the entry is counted");

        *count -= 1;
        if *count == 0 {
            machines.remove(self.machine);
        }
        if machines.is_empty() {
            counts.remove(self.lock);
        }
    }
}

/// Says why a lock is blocked. `absent` are the machines that do not answer.
pub(crate) fn obstacle(lock: &LockInfo, absent: &BTreeSet<String>, has_majority: bool) -> String {
    // A detached hold does not depend on its machine.
    let attached = lock.holders.iter().filter(|holder| !holder.detached);
    let lost: BTreeSet<&String> =
        attached.map(|it| &it.member).filter(|it| absent.contains(*it)).collect();

    if !has_majority && lock.waiting > 0 {
        "nobody gets it until the group has a majority again".into()
    } else if lock.lease_ms.is_some() {
        "a lost member may hold it until its lease ends".into()
    } else if lost.is_empty() {
        String::new()
    } else {
        let names = first_names(&Vec::from_iter(lost));
        format!("no answer from {names}, so the lock ends unless it is renewed")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_of_observers_keep_their_machine() {
        let waiters = RelayedWaiters::default();
        let lock = LockName::new("backup").unwrap();
        let [member, observer] = ["web1", "edge"].map(|name| Name::new(name).unwrap());
        let divided = |count| {
            let all = waiters.divide(&lock, &member, count).into_iter();
            all.map(|it| format!("{} {}", it.machine, it.count)).collect::<Vec<_>>()
        };

        let entries = [waiters.add(&lock, &observer), waiters.add(&lock, &observer)];
        assert_eq!(divided(3), ["edge 2", "web1 1"]);
        assert_eq!(divided(1), ["edge 1"]);

        drop(entries);
        assert!(waiters.counts().is_empty());
    }
}
