//! Names the machines that wait for a lock.

use roundelay::{LockName, Name};
use roundelay_client::api::v1::LockWaiter;
use std::{
    collections::{BTreeMap, BTreeSet},
    iter,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// The machines of the clients that wait at this member. Its node takes the clients of observers for its own.
#[derive(Default)]
pub(crate) struct Waiters(Mutex<Queues>);

#[derive(Default)]
struct Queues {
    arrivals: u64,
    /// For each lock, the clients by the numbers of their arrivals.
    machines: BTreeMap<LockName, BTreeMap<u64, Waiter>>,
}

struct Waiter {
    machine: Name,
    is_job: bool,
}

/// Lists a client until it is dropped.
pub(super) struct Entry<'a> {
    waiters: &'a Waiters,
    lock: &'a LockName,
    arrival: u64,
}

impl Waiters {
    pub(super) fn add<'a>(&'a self, lock: &'a LockName, machine: &Name, is_job: bool) -> Entry<'a> {
        let mut queues = self.queues();
        queues.arrivals += 1;

        let arrival = queues.arrivals;
        let waiter = Waiter { machine: machine.clone(), is_job };
        queues.machines.entry(lock.clone()).or_default().insert(arrival, waiter);
        Entry { waiters: self, lock, arrival }
    }

    /// Divides the `count` clients that wait at `member` among their machines, the next one first.
    pub(super) fn divide(&self, lock: &LockName, member: &Name, count: usize) -> Vec<LockWaiter> {
        let queues = self.queues();
        let listed = queues.machines.get(lock).into_iter().flat_map(BTreeMap::values);

        let mut places = BTreeMap::new();
        let mut waiters = Vec::new();
        for machine in listed.map(|it| &it.machine).chain(iter::repeat(member)).take(count) {
            let place = *places.entry(machine).or_insert_with(|| {
                waiters.push(LockWaiter { machine: machine.to_string(), count: 0 });
                waiters.len() - 1
            });
            waiters[place].count += 1;
        }
        waiters
    }

    /// Returns the number of machines that wait for each lock, without those that only call its job.
    pub(super) fn machine_counts(&self) -> BTreeMap<LockName, usize> {
        let count = |waiters: &BTreeMap<u64, Waiter>| {
            let machines = waiters.values().filter(|it| !it.is_job).map(|it| &it.machine);
            machines.collect::<BTreeSet<_>>().len()
        };
        self.queues()
            .machines
            .iter()
            .map(|(lock, waiters)| (lock.clone(), count(waiters)))
            .collect()
    }

    fn queues(&self) -> MutexGuard<'_, Queues> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        let mut queues = self.waiters.queues();
        let machines = queues.machines.get_mut(self.lock).expect("the entry is listed");

        machines.remove(&self.arrival);
        if machines.is_empty() {
            queues.machines.remove(self.lock);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn machines_are_listed_in_the_order_of_arrival() {
        let waiters = Waiters::default();
        let lock = LockName::new("backup").unwrap();
        let [member, observer] = ["web1", "web9"].map(|name| Name::new(name).unwrap());
        let divided = |count| {
            let all = waiters.divide(&lock, &member, count).into_iter();
            all.map(|it| format!("{} {}", it.machine, it.count)).collect::<Vec<_>>()
        };

        let entries =
            [&observer, &member, &observer].map(|machine| waiters.add(&lock, machine, false));
        assert_eq!(divided(3), ["web9 2", "web1 1"]);
        assert_eq!(divided(4), ["web9 2", "web1 2"]);
        assert_eq!(divided(1), ["web9 1"]);

        drop(entries);
        assert!(waiters.queues().machines.is_empty());
    }
}
