//! The programs that use the agents. Each compares its answers with what all of them have done and seen.

mod backlog;
mod counter;
mod detached;
mod gossip;
mod jobs;
mod limited;
mod locks;
mod named;
mod order;
mod registers;
mod user;

pub(crate) use named::Home;

use crate::{dice::Dice, fleet::Setup, judge::Judge, trace};
use detached::Detached;
use gossip::{Gossip, Kind};
use jobs::Jobs;
use locks::Locks;
use named::NamedReader;
use order::Order;
use registers::Registers;
use std::{convert::Infallible, future::pending, rc::Rc};
use tokio::task::spawn_local;
use user::User;

pub(crate) struct Workload {
    setup: Setup,
    judge: Rc<Judge>,
    locks: Locks,
    detached: Detached,
    jobs: Jobs,
    order: Order,
    published: Gossip,
    values: Gossip,
    registers: Registers,
    home: Option<Home>,
}

impl Workload {
    pub(crate) fn new(setup: Setup, judge: &Rc<Judge>, home: Option<Home>) -> Self {
        Self {
            setup,
            judge: Rc::clone(judge),
            locks: Locks::new(Rc::clone(judge), setup),
            detached: Detached::new(Rc::clone(judge)),
            jobs: Jobs::new(Rc::clone(judge), setup.has_disks()),
            order: Order::new(Rc::clone(judge), setup),
            published: Gossip::new(Rc::clone(judge), Kind::Message, setup),
            values: Gossip::new(Rc::clone(judge), Kind::Value, setup),
            registers: Registers::new(Rc::clone(judge), setup.plant),
            home,
        }
    }

    /// Runs all programs of a machine.
    pub(crate) async fn run(self: Rc<Self>, machine: String, mut dice: Dice) -> Infallible {
        let dice = &mut dice;
        self.repeat(&machine, dice, async |all, user| all.locks.hold(user).await);
        self.repeat(&machine, dice, async |all, user| all.order.send(user).await);
        self.repeat(&machine, dice, async |all, user| all.order.follow(user).await);
        self.repeat(&machine, dice, async |all, user| all.published.write(user).await);
        self.repeat(&machine, dice, async |all, user| all.published.follow(user).await);

        if self.setup.has_records {
            self.repeat(&machine, dice, async |all, user| all.locks.count(user).await);
            self.repeat(&machine, dice, async |all, user| all.locks.counter.peek(user).await);
            self.repeat(&machine, dice, async |all, user| all.jobs.call(user).await);
            self.repeat(&machine, dice, async |all, user| all.values.write(user).await);
            self.repeat(&machine, dice, async |all, user| all.values.follow(user).await);
            self.repeat(&machine, dice, async |all, user| all.registers.burst(user).await);
            self.repeat(&machine, dice, async |all, user| all.registers.under_lock(user).await);
        }
        if self.setup.has_records && self.setup.has_disks() {
            self.repeat(&machine, dice, async |all, user| all.detached.compete(user).await);
        }
        if self.setup.displaces_published() {
            self.repeat(&machine, dice, async |all, user| {
                backlog::read_slowly(&all.judge, user, &all.published.pattern()).await
            });
        }

        // These come last, so that they do not change what the other programs draw.
        if let Some(home) = self.home_on(&machine) {
            self.start_named(home, dice, |all| &all.order);
            self.start_named(home, dice, |all| &all.published);
        }
        pending().await
    }

    /// Breaks one of the locks that have a holder.
    pub(crate) async fn break_lock(self: Rc<Self>, machine: String, dice: Dice) {
        self.locks.break_one(&mut User::connect(machine, self.setup, dice).await).await;
    }

    /// Returns once an ordered message, a lock and a job have worked on this machine.
    pub(crate) async fn await_progress(self: Rc<Self>, machine: String, dice: Dice) {
        self.use_majority(&mut User::connect(machine, self.setup, dice).await.patient()).await;
    }

    /// Like [`Self::await_progress`], and another agent also has to confirm a published message.
    pub(crate) async fn await_progress_and_receipt(self: Rc<Self>, machine: String, dice: Dice) {
        let mut user = User::connect(machine, self.setup, dice).await;
        self.use_majority(&mut user).await;

        while !self.published.publish_new(&mut user).await {
            user.pause().await;
        }
    }

    /// Sends one ordered message.
    pub(crate) async fn send_one(self: Rc<Self>, machine: String, dice: Dice) {
        let mut user = User::connect(machine, self.setup, dice).await;
        self.order.send_new(&mut user).await;
    }

    /// Checks that this machine has everything that was confirmed on any machine.
    pub(crate) async fn audit(self: Rc<Self>, machine: String, mut dice: Dice) {
        let user = User::connect(machine.clone(), self.setup, dice.fork()).await;
        let registers = async {
            if self.setup.has_records {
                self.registers.audit(&mut User::connect(machine, self.setup, dice).await).await;
            }
        };

        let began = trace::now();
        tokio::join!(
            self.order.audit(&user),
            self.published.audit(&user),
            self.values.audit(&user),
            registers
        );

        if self.home_on(&user.machine).is_some() {
            tokio::join!(
                self.order.audit_named(),
                self.published.audit_named(&user.machine, began)
            );
        }
    }

    /// Runs the checks that need the whole history of a round.
    pub(crate) fn end_round(&self) {
        self.order.check_announced_losses();
        self.order.check_skipped();
        if self.setup.has_records {
            self.registers.check_enough();
        }
    }

    /// Checks that the calls on values are linearizable. That needs no audit.
    pub(crate) fn check_histories(&self) {
        self.registers.check();
    }

    /// Repeats each kind of call that needs a majority until it succeeds.
    async fn use_majority(&self, user: &mut User) {
        while self.order.send_new(user).await.is_none() {
            user.pause().await;
        }
        while !self.locks.count(user).await {
            user.pause().await;
        }
        while self.setup.has_records && !self.jobs.run_new(user).await {
            user.pause().await;
        }
    }

    /// Starts a program with a client of its own, which repeats `work` with pauses.
    fn repeat<T>(
        self: &Rc<Self>,
        machine: &str,
        dice: &mut Dice,
        work: impl AsyncFn(&Self, &mut User) -> T + 'static,
    ) {
        let all = Rc::clone(self);
        let connecting = User::connect(machine.into(), self.setup, dice.fork());

        spawn_local(async move {
            let mut user = connecting.await;
            loop {
                work(&all, &mut user).await;
                user.pause().await;
            }
        });
    }

    /// Starts a named reader. It has pauses of its own, because those of a large fleet would leave it ever further behind.
    fn start_named<R: NamedReader + 'static>(
        self: &Rc<Self>,
        home: &Home,
        dice: &mut Dice,
        reader: fn(&Self) -> &R,
    ) {
        let all = Rc::clone(self);
        let dir = home.dir.join(R::NAME);
        let connecting = User::connect(home.machine.clone(), self.setup, dice.fork());

        spawn_local(async move {
            let mut user = connecting.await;
            loop {
                named::read(reader(&all), &mut user, &dir).await;
            }
        });
    }

    fn home_on(&self, machine: &str) -> Option<&Home> {
        self.home.as_ref().filter(|home| home.machine == machine)
    }
}
