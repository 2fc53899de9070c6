//! Holders exclude each other, and their fencing tokens grow.

mod breaks;
mod loss;

use super::{counter::Counter, user::User};
use crate::{
    fleet::Setup,
    judge::{Excuse, Fact, Judge},
    millis, secs, trace,
};
use roundelay_client::{Client, Guard, LockBuilder};
use std::{
    cell::RefCell,
    collections::BTreeMap,
    pin::pin,
    rc::{Rc, Weak},
    time::Duration,
};
use tokio::time::{sleep, timeout};

/// A holder goes on for this time after the loss of its lock. The manual grants it about a sixth of the lease.
const TIME_TO_STOP: Duration = millis(700);
/// This time to live outlasts most faults, including a restart of all members.
const LONG_TTL: Duration = secs(40);
const PERMITS: u16 = 2;

pub(super) struct Locks {
    judge: Rc<Judge>,
    by_name: RefCell<BTreeMap<&'static str, Lock>>,
    breaks: RefCell<Vec<breaks::Break>>,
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

#[derive(Clone, Copy, Debug)]
struct Request {
    name: &'static str,
    access: Access,
    ttl: Option<Duration>,
    /// The time at which the call began.
    asked: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Access {
    Exclusive,
    Shared,
    Permit,
}

#[derive(Debug)]
struct Holder {
    machine: String,
    request: Request,
    granted: Duration,
    fence: u64,
    /// Whether its own agent has granted the lock.
    is_on_member: bool,
    slot: Option<u32>,
}

const WRITER: Request =
    Request { name: "file", access: Access::Exclusive, ttl: None, asked: Duration::ZERO };
const READER: Request = Request { access: Access::Shared, ..WRITER };
const WORKER: Request = Request { name: "pool", access: Access::Permit, ..WRITER };
const SERVICE: Request = Request { name: "service", ttl: Some(LONG_TTL), ..WRITER };
const COUNTER: Request = Request { name: "counter", ..WRITER };

impl Locks {
    pub(super) fn new(judge: Rc<Judge>, setup: Setup) -> Self {
        Self {
            counter: Counter::new(Rc::clone(&judge)),
            setup,
            judge,
            by_name: RefCell::default(),
            breaks: RefCell::default(),
        }
    }

    /// Holds a lock for a moment, or for longer than the default time to live.
    pub(super) async fn hold(&self, user: &mut User) {
        // A long time to live needs data directories.
        let service = if self.setup.has_disks() { SERVICE } else { WRITER };
        let request = user.dice.pick(&[WRITER, WRITER, READER, WORKER, service]);
        let time = user.dice.time(&[100, 2_000, 30_000]);

        self.run(user, request, async |guard| drop(timeout(time, guard.lost()).await)).await;
    }

    /// Takes the lock of the counter, and advances that if the fleet has values. Returns whether that has succeeded.
    pub(super) async fn count(&self, user: &mut User) -> bool {
        let client = user.limited(&self.judge);
        let dice = user.dice.fork();

        let work = async |guard: &Guard| {
            !self.setup.has_records || self.counter.advance(&client, guard, dice).await
        };
        self.run(user, COUNTER, work).await == Some(true)
    }

    /// Runs `work` under a lock. Returns None if the lock is refused or lost.
    async fn run<T>(
        &self,
        user: &mut User,
        request: Request,
        work: impl AsyncFnOnce(&Guard) -> T,
    ) -> Option<T> {
        let request = Request { asked: trace::now(), ..request };
        let Request { name, access, .. } = request;
        let acquired = user.limited(&self.judge).lock_call(|client| request.call(client)).await;
        let acquired = acquired.and_then(|guard| guard.check().map(|()| guard));
        trace::note(format!("lock {name}, {access:?}: {:?}", acquired.as_ref().map(Guard::fence)));

        let guard = acquired.ok()?;
        let holder = self.on_grant(&user.machine, request, guard.fence(), guard.slot());

        let result = self.supervise(holder, &guard, work(&guard)).await;

        trace::note(format!("unlock {name}"));
        drop(guard.release().await);
        result
    }

    /// Gives the work its time to stop after a loss. At an expiry, a call goes on, as in a thread that nothing interrupts.
    async fn supervise<T>(
        &self,
        holder: Rc<Holder>,
        guard: &Guard,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let mut work = pin!(work);
        let loss = tokio::select! {
            biased;
            error = guard.lost() => error.to_string(),
            result = &mut work => {
                self.check_not_broken(&holder);
                return Some(result);
            }
        };
        self.on_loss(&holder, &loss);

        let (stopped, ()) = tokio::join!(timeout(TIME_TO_STOP, &mut work), sleep(TIME_TO_STOP));
        drop(holder);
        if stopped.is_err() && loss.ends_with("in time") {
            self.judge.count("call that outlasts its lock");
            work.await;
        }
        None
    }

    fn on_grant(
        &self,
        machine: &str,
        request: Request,
        fence: u64,
        slot: Option<u32>,
    ) -> Rc<Holder> {
        self.judge.count("checked: grant");
        let holder = Rc::new(Holder {
            machine: machine.into(),
            request,
            granted: trace::now(),
            fence,
            is_on_member: self.judge.is_member(machine),
            slot,
        });

        self.check_exclusion(&holder);
        self.check_fence(request, fence);
        holder
    }

    fn on_loss(&self, holder: &Holder, error: &str) {
        self.check_not_broken(holder);
        if let Some((_, by)) = error.split_once("was broken by ") {
            return self.on_broken(holder, by);
        }

        let excuse = loss::excuse(&self.judge, holder, self.setup);
        self.judge.fail_unless(excuse, format!("{}: {error}", holder.request.name));
    }

    fn check_exclusion(&self, new: &Rc<Holder>) {
        let name = new.request.name;
        let mut locks = self.by_name.borrow_mut();
        let holders = &mut locks.entry(name).or_default().holders;

        for other in holders.iter().filter_map(Weak::upgrade) {
            let may_overlap = match (new.request.access, other.request.access) {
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

    fn excuse_overlap(&self, earlier: &Holder) -> Option<Excuse> {
        // The default time to live is over before an operator uses `force`.
        let is_forced = self.judge.has_since(earlier.granted, Fact::Forced);
        if is_forced && earlier.request.ttl.is_some() {
            return self.judge.if_disks_lost(earlier.granted);
        }
        self.judge.if_holder_forgotten(earlier.granted, self.setup.has_disks())
    }

    fn check_fence(&self, Request { name, access, .. }: Request, fence: u64) {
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
}

impl Request {
    fn call(self, client: &Client) -> LockBuilder {
        let call = client.lock(self.name);
        let call = if let Some(ttl) = self.ttl { call.ttl(ttl) } else { call };

        match self.access {
            Access::Exclusive => call,
            Access::Shared => call.shared(),
            Access::Permit => call.permits(PERMITS),
        }
    }
}

mod tests;
