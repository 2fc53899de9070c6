//! Holders exclude each other, and their fencing tokens grow.

use super::{counter::Counter, user::User};
use crate::{
    fleet::{Setup, Storage},
    judge::{Excuse, Fact, Judge},
    millis, trace,
};
use roundelay_client::{Error, Guard};
use std::{
    cell::RefCell,
    collections::BTreeMap,
    rc::{Rc, Weak},
    time::Duration,
};
use tokio::time::sleep;

/// A holder goes on for this time after the loss of its lock. The manual grants it about a sixth of the lease.
const TIME_TO_STOP: Duration = millis(700);
/// The default time to live, by the slowest clock.
const TIME_TO_LIVE: Duration = millis(11_200);
const PERMITS: u16 = 2;

const FAILURES: [Fact; 4] = [Fact::AskedToStop, Fact::Stopped, Fact::Crashed, Fact::Impaired];
/// A lock stays ordinary if it is granted this close to a failure.
const BEFORE_FAILURE: Duration = millis(500);
const AFTER_FAILURE: Duration = millis(2000);

pub(super) struct Locks {
    judge: Rc<Judge>,
    by_name: RefCell<BTreeMap<&'static str, Lock>>,
    setup: Setup,
    pub(super) counter: Counter,
}

#[derive(Default)]
struct Lock {
    /// A holder disappears when its work or its process ends.
    holders: Vec<Weak<Holder>>,
    /// The largest token of all holders, and of the exclusive ones.
    fence: u64,
    exclusive_fence: u64,
}

#[derive(Debug)]
struct Holder {
    machine: String,
    granted: Duration,
    access: Access,
    slot: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Access {
    Exclusive,
    Shared,
    Permit,
}

impl Locks {
    pub(super) fn new(judge: Rc<Judge>, setup: Setup) -> Self {
        Self {
            counter: Counter::new(Rc::clone(&judge), setup.has_wrong_clocks),
            setup,
            judge,
            by_name: RefCell::default(),
        }
    }

    /// Holds a lock for a moment, or for longer than its time to live.
    pub(super) async fn hold(&self, user: &mut User) {
        let access =
            user.dice.pick(&[Access::Exclusive, Access::Exclusive, Access::Shared, Access::Permit]);
        let name = if access == Access::Permit { "pool" } else { "file" };
        let time = user.dice.time(&[100, 2_000, 30_000]);

        self.run(user, name, access, async { sleep(time).await }).await;
    }

    /// Takes the lock of the counter, and advances that if the fleet has values. Returns whether that has succeeded.
    pub(super) async fn count(&self, user: &mut User) -> bool {
        let client = user.limited();
        let work = async { !self.setup.has_records || self.counter.advance(&client).await };
        self.run(user, "counter", Access::Exclusive, work).await == Some(true)
    }

    /// Runs `work` under a lock, and stops it if the lock is lost.
    async fn run<T>(
        &self,
        user: &mut User,
        name: &'static str,
        access: Access,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let acquired = acquire(user, name, access).await;
        trace::note(format!("lock {name}, {access:?}: {:?}", acquired.as_ref().map(Guard::fence)));
        let guard = acquired.ok()?;
        let granted = trace::now();

        let machine = user.machine.clone();
        let holder = Rc::new(Holder { machine, granted, access, slot: guard.slot() });
        self.check_exclusion(name, &holder);
        self.check_fence(name, access, guard.fence());

        let result = tokio::select! {
            biased;
            error = guard.lost() => {
                self.check_loss(&user.machine, granted, &error);
                None
            }
            result = work => Some(result),
        };
        if result.is_none() {
            sleep(TIME_TO_STOP).await;
        }

        drop(holder);
        trace::note(format!("unlock {name}"));
        drop(guard.release().await);
        result
    }

    fn check_exclusion(&self, name: &'static str, new: &Rc<Holder>) {
        self.judge.count("checked: grant");
        let mut locks = self.by_name.borrow_mut();
        let holders = &mut locks.entry(name).or_default().holders;

        for other in holders.iter().filter_map(Weak::upgrade) {
            let may_overlap = match (new.access, other.access) {
                (Access::Shared, Access::Shared) => true,
                (Access::Permit, Access::Permit) => new.slot != other.slot,
                _ => false,
            };
            if !may_overlap {
                let text = format!("{} still holds the lock {name}", other.machine);
                self.judge.fail_unless(self.excuse_overlap(&other), text);
            }
        }
        if new.slot >= Some(PERMITS.into()) {
            self.judge.fail(format!("the lock {name} has no permit {:?}", new.slot));
        }
        holders.push(Rc::downgrade(new));
    }

    /// An agent cannot tell an emptied data directory from that of a first start.
    fn excuse_overlap(&self, earlier: &Holder) -> Option<Excuse> {
        let is_forgotten = self.judge.has_since(earlier.granted, Fact::Forgotten);
        (is_forgotten && self.setup.storage != Storage::Memory).then_some(Excuse::HolderForgotten)
    }

    fn check_fence(&self, name: &'static str, access: Access, fence: u64) {
        let mut locks = self.by_name.borrow_mut();
        let lock = locks.entry(name).or_default();

        // Holders that overlap may learn of their grants in any order.
        let earlier = if access == Access::Exclusive { lock.fence } else { lock.exclusive_fence };
        if fence <= earlier {
            let text = format!("the token {fence} of the lock {name} follows {earlier}");
            self.judge.fail_unless(self.judge.if_forgotten(), text);
        }

        lock.fence = lock.fence.max(fence);
        if access == Access::Exclusive {
            lock.exclusive_fence = fence;
        }
    }

    fn check_loss(&self, machine: &str, granted: Duration, error: &Error) {
        let is_cut_off =
            self.judge.machines(&FAILURES).contains(machine) || self.judge.has(Fact::HalfAway);

        let since = self.judge.since(granted.saturating_sub(AFTER_FAILURE));
        let is_ordinary = since
            .iter()
            .any(|entry| FAILURES.contains(&entry.fact) && entry.time <= granted + BEFORE_FAILURE);

        let mut recent = self.judge.since(trace::now().saturating_sub(TIME_TO_LIVE));
        recent.retain(|entry| matches!(entry.fact, Fact::Crashed | Fact::Impaired));
        let has_two_failures = recent.iter().any(|entry| entry.machine != recent[0].machine);

        let excuse = is_cut_off
            .then_some(Excuse::HolderCutOff)
            .or(is_ordinary.then_some(Excuse::NotYetAHold))
            .or(has_two_failures.then_some(Excuse::SecondFailure));
        self.judge.fail_unless(excuse, error);
    }
}

async fn acquire(user: &mut User, name: &str, access: Access) -> Result<Guard, Error> {
    let request = user.limited().lock(name);
    let guard = match access {
        Access::Exclusive => request.await?,
        Access::Shared => request.shared().await?,
        Access::Permit => request.permits(PERMITS).await?,
    };
    guard.check().map(|()| guard)
}
