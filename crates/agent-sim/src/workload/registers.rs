//! Reads, listings, changes and swaps of values are linearizable, with and without a lock.
//!
//! All machines work on the same two topics, and move on to a new pair before a history gets too long for the search.
//! Each topic is checked alone, because calls are linearizable if those on each topic are. A listing is a read of each.

mod history;

use super::{
    limited::Limited,
    user::{User, index_of},
};
use crate::{
    dice::Dice,
    fleet::Plant,
    judge::{Fact, Judge},
    millis, secs, trace,
};
use history::{Condition, History, Reply, Request, Stored, Verdict};
use roundelay_client::{Client, Error, ErrorKind, Value};
use std::{
    cell::{Cell, RefCell},
    rc::Rc,
    time::Duration,
};
use tokio::time::{sleep, timeout};

const LOCK: &str = "registers";
/// A pair of topics gets no new calls once one of them has this many.
const CALLS_MAX: usize = 30;
/// A round means little with fewer confirmed changes than this.
const CHANGES_MIN: usize = 10;
const AUDIT_MAX: Duration = secs(40);
/// Half of the bursts begin at a multiple of this time, so that the calls of several machines race.
const BEAT_MS: u64 = 2000;

pub(super) struct Registers {
    judge: Rc<Judge>,
    plant: Option<Plant>,
    /// The topics of this round. The last two are in use.
    topics: RefCell<Vec<Rc<Topic>>>,
    pairs: Cell<usize>,
    payloads: Cell<usize>,
    /// The confirmed changes of this round.
    changes: Cell<usize>,
    /// The largest token of the lock.
    fence: Cell<u64>,
}

struct Topic {
    pair: usize,
    name: String,
    history: RefCell<History>,
}

impl Registers {
    pub(super) fn new(judge: Rc<Judge>, plant: Option<Plant>) -> Self {
        Self {
            judge,
            plant,
            topics: RefCell::default(),
            pairs: Cell::default(),
            payloads: Cell::default(),
            changes: Cell::default(),
            fence: Cell::default(),
        }
    }

    /// Makes a few calls in a row.
    pub(super) async fn burst(&self, user: &mut User) {
        if user.dice.one_in(2) {
            let until_beat = BEAT_MS - trace::now().as_millis() as u64 % BEAT_MS;
            sleep(millis(until_beat)).await;
        }

        for _ in 0..=user.dice.below(4) {
            self.call(user).await;
        }
    }

    /// Makes calls under a lock. Some holders take their time, and ignore the loss of the lock.
    pub(super) async fn under_lock(&self, user: &mut User) {
        let client = user.limited(&self.judge);
        let asked = trace::now();
        let Ok(guard) = client.lock_call(|it| it.lock(LOCK)).await else { return };
        self.fence.set(self.fence.get().max(guard.fence()));

        let ignores_loss =
            user.dice.one_in(4) && timeout(user.dice.up_to(secs(8)), guard.lost()).await.is_ok();
        if ignores_loss {
            self.judge.record(&user.machine, Fact::IgnoredLoss);
            sleep(user.dice.up_to(secs(10))).await;
        }

        tokio::select! {
            biased;
            _ = guard.lost(), if !ignores_loss => {}
            () = self.work_as_holder(user, guard.fence(), asked) => {}
        }
        drop(guard.release().await);
    }

    async fn work_as_holder(&self, user: &mut User, fence: u64, asked: Duration) {
        for _ in 0..=user.dice.below(2) {
            let is_replaced = fence < self.fence.get();
            let has_changed = self.call(user).await;
            if is_replaced {
                self.judge.count("call of a replaced holder");
            }
            if is_replaced && has_changed {
                let text = "a holder changes a value after the next one has got its lock";
                self.judge.fail_unless(self.judge.if_disks_lost(asked), text);
            }
        }
    }

    /// Makes up for a round with few changes, and then reads all of its topics.
    pub(super) async fn audit(&self, user: &mut User) {
        let end = trace::now() + AUDIT_MAX;
        while self.changes.get() < CHANGES_MIN && trace::now() < end {
            self.call(user).await;
            sleep(user.dice.up_to(millis(200))).await;
        }

        let topics = self.topics.borrow().clone();
        while !self.list(user, "register/*", &topics).await {
            if trace::now() >= end {
                return self.judge.fail("the repaired group lists no values");
            }
            sleep(secs(1)).await;
        }
    }

    /// Requires that the round which ends here has had enough changes.
    pub(super) fn check_enough(&self) {
        let changes = self.changes.take();
        if changes < CHANGES_MIN {
            self.judge.fail(format!("only {changes} changes of values have succeeded"));
        }
    }

    /// Checks the history of each topic. Later calls use other topics.
    pub(super) fn check(&self) {
        for topic in self.topics.take() {
            self.judge.count("checked: history of a value");
            let history = topic.history.borrow();
            let problem = match history.verdict() {
                Verdict::Linearizable => continue,
                Verdict::NotLinearizable => "are not linearizable",
                Verdict::TooComplex => "are too complex for the search",
            };

            // Lost disks explain nothing that has happened before.
            let began = history.began();
            let is_first_fault = |loss| history.before(loss).verdict() == Verdict::Linearizable;
            let is_excused = self.judge.first_loss_of_disks(began).is_some_and(is_first_fault);
            let excuse = self.judge.if_disks_lost(began).filter(|_| is_excused);

            history.lines().for_each(|line| _ = trace::note(format!("{}: {line}", topic.name)));
            self.judge.fail_unless(excuse, format!("the calls on {} {problem}", topic.name));
        }
    }

    /// Makes one call of any kind, and returns whether it has changed a value.
    async fn call(&self, user: &mut User) -> bool {
        let pair = self.pair();
        let topic = &pair[user.dice.below(2)];

        match user.dice.below(10) {
            0..3 => self.read(user, topic).await,
            3 => _ = self.list(user, &format!("register/{}/*", topic.pair), &pair).await,
            _ => {
                let condition = draw_condition(&topic.history.borrow(), &mut user.dice);
                let is_removal = condition != Condition::Absent && user.dice.one_in(5);
                let payload = (!is_removal).then(|| self.new_payload());
                return self.change(user, topic, payload, condition).await;
            }
        }
        false
    }

    async fn read(&self, user: &mut User, topic: &Topic) {
        let index = topic.history.borrow_mut().begin(&user.machine, Request::Read);
        let read = self.reader(user).call(|it| it.get(&topic.name)).await;

        let reply = read.map_or(Reply::Failed, |value| Reply::Done(value.as_ref().map(stored)));
        self.end("read", topic, index, reply);
    }

    /// Returns whether the listing has succeeded.
    async fn list(&self, user: &mut User, pattern: &str, topics: &[Rc<Topic>]) -> bool {
        let begin = |it: &Rc<Topic>| it.history.borrow_mut().begin(&user.machine, Request::Read);
        let indexes: Vec<usize> = topics.iter().map(begin).collect();
        let listed = self.reader(user).call(|it| it.values(pattern)).await;

        for (topic, index) in topics.iter().zip(indexes) {
            let reply = listed.as_ref().map_or(Reply::Failed, |values| {
                Reply::Done(values.iter().find(|value| value.topic == topic.name).map(stored))
            });
            self.end("listing", topic, index, reply);
        }
        listed.is_ok()
    }

    /// Sets or removes a value, and returns whether that was confirmed.
    async fn change(
        &self,
        user: &mut User,
        topic: &Topic,
        payload: Option<usize>,
        condition: Condition,
    ) -> bool {
        let request = Request::Change(payload, condition.clone());
        let index = topic.history.borrow_mut().begin(&user.machine, request);
        let change = |client: &Client| {
            let change = match payload {
                Some(payload) => client.set(&topic.name, payload.to_string()),
                None => client.remove(&topic.name),
            };
            match &condition {
                Condition::Always => change,
                Condition::Absent => change.if_absent(),
                Condition::Is(value) => change.if_version(value.version.parse().unwrap()),
            }
        };

        let changed = user.limited(&self.judge).call(change).await;
        let reply =
            match &changed {
                Ok(answer) => Reply::Done(payload.map(|payload| Stored {
                    payload,
                    version: answer.version.unwrap().to_string(),
                })),
                Err(error) => reply_of(error),
            };

        let kind = if condition == Condition::Always { "change" } else { "swap" };
        self.end(kind, topic, index, reply);
        self.changes.set(self.changes.get() + usize::from(changed.is_ok()));
        changed.is_ok()
    }

    fn reader(&self, user: &mut User) -> Limited {
        user.limited(&self.judge).local_if(self.plant == Some(Plant::LocalRead))
    }

    fn end(&self, kind: &str, topic: &Topic, index: usize, reply: Reply) {
        trace::note(format!("{kind} of {}: {reply:?}", topic.name));
        self.judge.count(&match reply {
            Reply::Done(_) => format!("checked: {kind} of a value"),
            Reply::Conflict(_) => "checked: conflict".into(),
            Reply::Unknown => format!("{kind} of a value with an unknown outcome"),
            Reply::Failed => format!("{kind} of a value that has failed"),
        });
        topic.history.borrow_mut().end(index, reply);
    }

    /// Returns the two topics that are in use.
    fn pair(&self) -> [Rc<Topic>; 2] {
        let mut topics = self.topics.borrow_mut();
        let has_room = |topic: &Rc<Topic>| topic.history.borrow().length() < CALLS_MAX;

        if !topics.last_chunk::<2>().is_some_and(|pair| pair.iter().all(has_room)) {
            let pair = self.pairs.replace(self.pairs.get() + 1);
            for name in ["a", "b"].map(|it| format!("register/{pair}/{it}")) {
                topics.push(Rc::new(Topic { pair, name, history: RefCell::default() }));
            }
        }
        topics.last_chunk().unwrap().clone()
    }

    fn new_payload(&self) -> usize {
        self.payloads.replace(self.payloads.get() + 1)
    }
}

/// Most swaps expect the value that any client has seen last, so those that overlap race with one version.
fn draw_condition(history: &History, dice: &mut Dice) -> Condition {
    if dice.one_in(3) {
        return Condition::Always;
    }

    let seen = history.seen().nth_back(dice.pick(&[0, 0, 0, 3]));
    seen.filter(|_| !dice.one_in(5)).cloned().map_or(Condition::Absent, Condition::Is)
}

fn reply_of(error: &Error) -> Reply {
    trace::note(error);
    match error.kind() {
        ErrorKind::Conflict => Reply::Conflict(error.version().map(|it| it.to_string())),
        ErrorKind::UnknownOutcome => Reply::Unknown,
        _ => Reply::Failed,
    }
}

fn stored(value: &Value) -> Stored {
    Stored { payload: index_of(&value.payload), version: value.version.to_string() }
}

mod tests;
