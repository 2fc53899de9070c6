//! Confirmed values and published messages reach every machine, once. Refused ones reach none.

mod named;

use super::user::{Answer, User, index_of};
use crate::{
    fleet::{Setup, calls},
    judge::{Excuse, Fact, Judge},
    secs, trace,
};
use futures_util::stream;
use roundelay_client::{Audience, Error, Event, api::v1};
use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    rc::{Rc, Weak},
    time::{Duration, SystemTime},
};
use tokio::time::{sleep, timeout};

/// The time that a machine gets to catch up in an audit. It is shorter if only excused writes are missing.
const AUDIT_MAX: Duration = secs(40);
const AUDIT_MIN: Duration = secs(3);
/// A client hears of its agent a moment late.
const CLIENT_DELAY: Duration = secs(1);
/// Fewer messages than this cannot fill a tiny store, even together with the values of the same time.
const TINY_STORE_MIN: usize = 50;
/// An agent that has just started waits at least this long for the answers of the others, even on the fastest clock.
const SURVEY_MIN: Duration = secs(4);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Message,
    Value,
}

pub(super) struct Gossip {
    judge: Rc<Judge>,
    kind: Kind,
    setup: Setup,
    /// Each value has a topic of its own, so that no later one hides its loss.
    writes: RefCell<Vec<Write>>,
    /// The open subscription of each machine.
    subscriptions: RefCell<BTreeMap<String, Weak<RefCell<Subscription>>>>,
    named: RefCell<named::Progress>,
}

struct Subscription {
    /// It has to get the writes after this time.
    start: Duration,
    /// The time of its last notice of missed messages, for each origin. An empty name stands for all.
    missed: BTreeMap<String, Duration>,
    /// The copy that it has got of each topic. The time of its publication identifies a copy.
    seen: BTreeMap<String, SystemTime>,
}

struct Write {
    origin: String,
    began: Duration,
    answer: Answer,
    /// Whether it is a value that a majority has to save before the answer.
    needs_majority: bool,
    /// Whether it is a message that another agent has to have before the answer.
    needs_receipt: bool,
    /// The machines whose clients have read it, each with the last time.
    readers: BTreeMap<String, Duration>,
    /// The machines whose subscribers have got each copy, with the last time.
    copies: BTreeMap<SystemTime, BTreeMap<String, Duration>>,
    /// Whether an audit has already missed it.
    is_missed: bool,
}

impl Gossip {
    pub(super) fn new(judge: Rc<Judge>, kind: Kind, setup: Setup) -> Self {
        Self {
            judge,
            kind,
            setup,
            writes: RefCell::default(),
            subscriptions: RefCell::default(),
            named: RefCell::default(),
        }
    }

    /// Returns the index of a new write.
    fn begin(&self, machine: &str) -> usize {
        let index = self.writes.borrow().len();
        self.writes.borrow_mut().push(Write {
            origin: machine.into(),
            began: trace::now(),
            answer: Answer::Unknown,
            needs_majority: false,
            needs_receipt: self.kind == Kind::Message && self.judge.has_several_members(),
            readers: BTreeMap::new(),
            copies: BTreeMap::new(),
            is_missed: false,
        });
        index
    }

    pub(super) async fn write(&self, user: &mut User) {
        if self.kind == Kind::Message && user.dice.one_in(6) {
            return self.write_batch(user).await;
        }

        let index = self.begin(&user.machine);
        let topic = self.topic(index);
        let needs_majority = self.kind == Kind::Value && user.dice.one_in(3);
        self.writes.borrow_mut()[index].needs_majority = needs_majority;

        let client = user.limited(&self.judge).local_if(!needs_majority);
        let written = match self.kind {
            Kind::Message if user.dice.one_in(3) => {
                self.writes.borrow_mut()[index].needs_receipt = false;
                let nobody = Audience::Nodes(1);
                client.call(|it| it.publish(&topic, index.to_string()).wait(nobody)).await
            }
            Kind::Message => client.call(|it| it.publish(&topic, index.to_string())).await,
            Kind::Value => client.call(|it| it.set(&topic, index.to_string())).await,
        };

        self.note_answer(index, &written.map(drop));
    }

    /// Publishes a message as a default `publish` does, and returns whether it is confirmed.
    pub(super) async fn publish_new(&self, user: &mut User) -> bool {
        let index = self.begin(&user.machine);
        let topic = self.topic(index);

        let client = user.limited(&self.judge);
        let published = client.call(|it| it.publish(&topic, index.to_string())).await.map(drop);
        self.note_answer(index, &published);
        published.is_ok()
    }

    fn note_answer(&self, index: usize, written: &Result<(), Error>) {
        self.writes.borrow_mut()[index].answer = Answer::of(&self.topic(index), written);
        self.check_refusal(index);
    }

    /// Publishes several messages together, as a pipe does.
    async fn write_batch(&self, user: &mut User) {
        let first = self.writes.borrow().len();
        let batch = first..first + user.batch_size();
        batch.clone().for_each(|_| _ = self.begin(&user.machine));

        for (indexes, id) in user.calls_for(batch) {
            let published = self.publish_all(self.topic(first), indexes.clone(), id);
            let answered = timeout(secs(8), published).await;
            trace::note(format!("publish {indexes:?}: {answered:?}"));
        }
    }

    async fn publish_all(
        &self,
        topic: String,
        mut indexes: Range<usize>,
        id: Option<v1::MessageId>,
    ) -> anyhow::Result<()> {
        let payloads = indexes.clone().map(|index| index.to_string().into()).collect();
        let batch = v1::PublishBatch { topic, payloads, id, ..<_>::default() };
        let mut answers = calls().await?.publish_stream(stream::iter([batch])).await?.into_inner();

        while let Some(answer) = answers.message().await? {
            for index in indexes.by_ref().take(answer.sequences.len()) {
                self.writes.borrow_mut()[index].answer = Answer::Confirmed(trace::now());
            }
        }
        Ok(())
    }

    /// Subscribes, until the stream fails.
    pub(super) async fn follow(&self, user: &User) -> Result<(), Error> {
        let mut stream = user.client.subscribe(&self.pattern()).await?;
        let subscription =
            Subscription { start: trace::now(), missed: BTreeMap::new(), seen: BTreeMap::new() };
        let subscription = Rc::new(RefCell::new(subscription));
        self.subscriptions.borrow_mut().insert(user.machine.clone(), Rc::downgrade(&subscription));

        while let Some(event) = stream.next().await? {
            let Subscription { missed, seen, .. } = &mut *subscription.borrow_mut();
            match event {
                Event::Missed(text) => {
                    missed.insert(self.check_missed(&user.machine, &text), trace::now());
                }
                // The group has lost the value, which the audit judges.
                Event::Message(message) if message.removed => _ = seen.remove(&message.topic),
                Event::Message(message) => {
                    let index = index_of(&message.payload);
                    let earlier = seen.insert(self.topic(index), message.time);
                    self.on_copy(&user.machine, index, message.time, earlier);
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks that messages of the agent which a notice names can be gone, and returns that agent.
    fn check_missed(&self, machine: &str, notice: &str) -> String {
        let origin = origin_of(notice);

        let ended = self.judge.machines(&[Fact::Stopped, Fact::Crashed]);

        if origin.is_empty() {
            // An agent that restarts alone learns from the others that nothing is missing.
            let is_impaired =
                self.judge.round().iter().any(|it| matches!(it.fact, Fact::Impaired(_)));
            let may_lack_answers = ended.len() > 1 || is_impaired || self.judge.has(Fact::HalfAway);

            // Only a new instance of its own agent can be unable to vouch for the cursor of a subscriber.
            if ended.contains(machine) && may_lack_answers && !self.is_just_after_orderly_stops() {
                self.judge.count("unknown gap of a subscriber after a restart");
            } else {
                self.judge.fail(notice);
            }
        } else if self.setup.displaces_published() {
            self.judge.count("gap of a subscriber at a tiny store");
        } else if ended.contains(origin) && self.judge.has(Fact::MembersEnded) {
            self.judge.count("gap of a subscriber after a restart of all members");
        } else {
            self.judge.fail_unless(self.excuse_gap(machine, origin), notice);
        }
        origin.into()
    }

    fn excuse_gap(&self, machine: &str, origin: &str) -> Option<Excuse> {
        let ends = [Fact::Stopped, Fact::Crashed];
        let ended = self.judge.machines(&ends);
        let is_out_of_reach = !self.judge.has_connected_agent(self.judge.round_began());

        if ended.contains(origin) || (ended.contains(machine) && is_out_of_reach) {
            Some(Excuse::OnlyCopyLost)
        } else {
            let may_be_lost = |write: &Write| {
                write.origin == origin
                    && (write.is_missed || write.answer == Answer::Unknown)
                    && self.has_since(write.began, origin, &ends)
            };
            let has_earlier_loss = self.writes.borrow().iter().any(may_be_lost);
            // Members ask an observer for its last stop only when it is promoted.
            let is_promoted = self.judge.machines(&[Fact::Admitted]).contains(origin);
            let may_learn = ended.contains(machine) || is_promoted;
            (has_earlier_loss && may_learn).then_some(Excuse::EarlierGap)
        }
    }

    /// Whether this round has had no fault but one orderly stop per agent, and each restart is recent.
    ///
    /// So early, an agent reports an unknown gap only after all agents that it waits for have answered. Each of them has
    /// kept running or has the summary of its stop, so nothing is unknown. Later, the agent may have given up waiting.
    fn is_just_after_orderly_stops(&self) -> bool {
        use Fact::{
            AskedToLeave, AskedToStop, Crashed, Forced, Impaired, LostData, Started, Stopped,
        };

        let mut steps = BTreeMap::<String, Vec<Fact>>::new();
        for entry in self.judge.round() {
            match entry.fact {
                Crashed | Impaired(_) | LostData | AskedToLeave | Forced => return false,
                Started if trace::now() >= entry.time + SURVEY_MIN => return false,
                AskedToStop | Stopped | Started => {
                    steps.entry(entry.machine).or_default().push(entry.fact);
                }
                _ => {}
            }
        }

        // An agent that stops again before it has found the others has lost the link to its earlier runs.
        let are_orderly = steps.values().all(|it| [AskedToStop, Stopped, Started].starts_with(it));
        are_orderly && self.setup.has_key && self.setup.has_disks()
    }

    /// Whether all agents have ended after a write, so that its subscribers have to get it or hear of a gap.
    ///
    /// Agents that outlive the only copies of a message cannot know of it, even if they stop in order later.
    fn is_before_end_of_all(&self, write: &Write) -> bool {
        let is_origin_lost =
            self.has_since(write.began, &write.origin, &[Fact::Crashed, Fact::LostData]);
        let may_be_outlived = is_origin_lost && self.setup.has_disks();

        let mut running = BTreeSet::new();
        for entry in self.judge.since(Duration::ZERO) {
            let is_later = entry.time >= write.began;
            match entry.fact {
                Fact::Started if is_later => return false,
                Fact::Stopped if is_later && may_be_outlived => return false,
                Fact::Started => _ = running.insert(entry.machine),
                Fact::Stopped | Fact::Crashed => _ = running.remove(&entry.machine),
                _ => continue,
            }
            if is_later && running.is_empty() {
                return true;
            }
        }
        false
    }

    /// Checks a copy of a write, whose subscriber may have got an earlier one.
    fn on_copy(&self, machine: &str, index: usize, copy: SystemTime, earlier: Option<SystemTime>) {
        self.note_read(index, machine);
        let may_be_displaced = self.may_be_displaced(index);
        let has_fetched_older = self.has_fetched_older(index, machine);
        let copies = &mut self.writes.borrow_mut()[index].copies;
        copies.entry(copy).or_default().insert(machine.into(), trace::now());

        let Some(earlier) = earlier else { return };
        // An id counts only as long as its message is stored.
        if copy != earlier && may_be_displaced {
            return;
        }

        let ends = [Fact::Stopped, Fact::Crashed];
        let is_forgotten =
            copies[&earlier].iter().all(|(machine, time)| self.has_since(*time, machine, &ends));

        let excuse = is_forgotten
            .then_some(Excuse::FirstCopyForgotten)
            .or(has_fetched_older.then_some(Excuse::DisplacedByCatchUp))
            .filter(|_| copy != earlier);
        self.judge.fail_unless(excuse, format!("a subscriber gets {} twice", self.topic(index)));
    }

    pub(super) async fn audit(&self, user: &User) {
        let began = trace::now();
        let lacks_notice = |index: usize| {
            self.kind == Kind::Message
                && self.is_unseen(index, user)
                && self.is_before_end_of_all(&self.writes.borrow()[index])
        };
        let excuse = |index| {
            let absence = self.excuse_absence(index).filter(|_| !lacks_notice(index));
            absence.or_else(|| self.excuse_start(index, user, began))
        };

        let missing = loop {
            sleep(secs(1)).await;
            let missing = self.missing(user, began).await;

            let is_excused = missing.iter().all(|index| excuse(*index).is_some());
            let limit = if is_excused { AUDIT_MIN } else { AUDIT_MAX };
            if missing.is_empty() || trace::now() >= began + limit {
                break missing;
            }
        };

        for index in missing {
            let text = format!("the confirmed {:?}/{index} is missing", self.kind);
            self.judge.fail_unless(excuse(index), text);
            self.writes.borrow_mut()[index].is_missed = true;
        }
    }

    /// Returns the writes that were confirmed by a time, and that this machine or its subscriber lacks.
    async fn missing(&self, user: &User, time: Duration) -> Vec<usize> {
        let stored = self.stored(user).await;
        let stored = stored.inspect_err(|error| _ = trace::note(error)).unwrap_or_default();

        let writes = self.writes.borrow();
        let is_owed = |write: &Write| write.answer.is_confirmed_by(time) && !write.is_missed;
        (0..writes.len())
            .filter(|index| {
                let is_gone = !stored.contains(index) && !self.may_be_displaced(*index);
                is_owed(&writes[*index]) && (is_gone || self.is_unseen(*index, user))
            })
            .collect()
    }

    /// Whether an agent need no longer store a write. Its subscribers still have to get it, or hear that it is missing.
    fn may_be_displaced(&self, index: usize) -> bool {
        let is_old = index + TINY_STORE_MIN < self.writes.borrow().len();
        self.kind == Kind::Message && self.setup.displaces_published() && is_old
    }

    /// Whether the publisher of a message has a tiny store, and has caught up since. It drops messages in the order of their arrival.
    fn has_fetched_older(&self, index: usize, machine: &str) -> bool {
        let write = &self.writes.borrow()[index];
        let has_returned = self.judge.has_since(write.began, Fact::Healed)
            || self.judge.has_hit(machine, write.began, &[Fact::Started]);

        self.setup.displaces_published() && write.origin == machine && has_returned
    }

    fn is_unseen(&self, index: usize, user: &User) -> bool {
        self.subscription(user).is_some_and(|subscription| {
            let Subscription { start, missed, seen } = &*subscription.borrow();
            let write = &self.writes.borrow()[index];

            let complete_since = missed.get(&write.origin).max(missed.get("")).unwrap_or(start);
            write.began > *complete_since && !seen.contains_key(&self.topic(index))
        })
    }

    fn subscription(&self, user: &User) -> Option<Rc<RefCell<Subscription>>> {
        self.subscriptions.borrow().get(&user.machine)?.upgrade()
    }

    async fn stored(&self, user: &User) -> Result<BTreeSet<usize>, Error> {
        let mut stored = BTreeSet::new();
        if self.kind == Kind::Value {
            let values = user.client.local().values(&self.pattern()).await?;
            stored.extend(values.iter().map(|value| index_of(&value.payload)));
        } else {
            let mut stream = user.client.subscribe(&self.pattern()).once().await?;
            while let Some(event) = stream.next().await? {
                if let Event::Message(message) = event {
                    stored.insert(index_of(&message.payload));
                }
            }
        }

        for index in &stored {
            self.note_read(*index, &user.machine);
        }
        Ok(stored)
    }

    fn note_read(&self, index: usize, machine: &str) {
        self.judge.count(if self.kind == Kind::Value {
            "checked: value"
        } else {
            "checked: published message"
        });
        self.writes.borrow_mut()[index].readers.insert(machine.into(), trace::now());
        self.check_refusal(index);
    }

    fn check_refusal(&self, index: usize) {
        let write = &self.writes.borrow()[index];
        if write.answer == Answer::Refused && !write.readers.is_empty() {
            self.judge.fail(format!("the refused {:?}/{index} has arrived", self.kind));
        }
    }

    fn excuse_absence(&self, index: usize) -> Option<Excuse> {
        let write = &self.writes.borrow()[index];
        if write.needs_majority {
            return self.judge.if_disks_lost(write.began);
        }

        let (forgets, warning): (&[Fact], _) = match self.kind {
            Kind::Message => (&[Fact::Stopped, Fact::Crashed], Fact::WarnedOfPublished),
            Kind::Value => (&[Fact::LostData, Fact::DamagedFile], Fact::WarnedOfValues),
        };
        let origin_has = |facts: &[Fact]| self.has_since(write.began, &write.origin, facts);

        // A reader may have got a value before its agent had saved it.
        let reader_forgets = [forgets, &[Fact::Crashed]].concat();
        let is_kept = write
            .readers
            .iter()
            .any(|(machine, time)| !self.has_since(*time, machine, &reader_forgets));
        if is_kept || !origin_has(forgets) || self.has_keeper(write) {
            return None;
        }

        // An agent that stops hands its data to one other agent, which may then crash or stop, too.
        let has = |fact| self.judge.has_since(write.began, fact);
        let mut keepers = write.readers.keys().chain([&write.origin]);
        let is_warned = keepers.any(|machine| self.has_since(write.began, machine, &[warning]));
        let have_all_ended = has(Fact::HalfAway) && !self.judge.has_connected_agent(write.began);
        if self.kind == Kind::Message && have_all_ended {
            Some(Excuse::MessagesNotOnDisk)
        } else if is_warned {
            Some(Excuse::WarnedAtStop)
        } else if self.has_crash_from_stop_on(write) || self.is_after_last_member(write) {
            Some(Excuse::OnlyCopyLost)
        } else {
            self.judge.if_disks_lost(write.began)
        }
    }

    /// Whether the agent that has confirmed a message still runs, whichever that is.
    fn has_keeper(&self, write: &Write) -> bool {
        let entries = self.judge.since(write.began.saturating_sub(CLIENT_DELAY));
        let mut ends = entries.iter().filter(|it| matches!(it.fact, Fact::Stopped | Fact::Crashed));

        write.needs_receipt && ends.all(|it| it.machine == write.origin)
    }

    /// Whether the origin of a write has crashed, or another agent since the origin has begun to stop.
    fn has_crash_from_stop_on(&self, write: &Write) -> bool {
        let ends = [Fact::AskedToStop, Fact::AskedToLeave, Fact::Stopped, Fact::Crashed];
        let entries = self.judge.round().into_iter();
        entries
            .skip_while(|entry| entry.machine != write.origin || !ends.contains(&entry.fact))
            .any(|entry| entry.fact == Fact::Crashed && entry.time + CLIENT_DELAY >= write.began)
    }

    /// Whether no member has run between a write and the stop of its origin, so that only that disk has kept it.
    fn is_after_last_member(&self, write: &Write) -> bool {
        let entries = self.judge.round();
        let stop = entries.iter().position(|it| {
            it.machine == write.origin && it.fact == Fact::Stopped && it.time >= write.began
        });
        let Some(stop) = stop else { return false };

        let mut last_view = entries[..stop].iter().rev().take_while(|it| it.fact != Fact::NewView);
        last_view.any(|it| it.fact == Fact::MembersEnded && it.time <= write.began)
    }

    /// An agent that catches up tells new messages from earlier ones by their age, which other machines have measured.
    /// The rates of their clocks differ by up to a fifth, so the error is at most that share of the time until the audit.
    fn excuse_start(&self, index: usize, user: &User, audit: Duration) -> Option<Excuse> {
        let write = &self.writes.borrow()[index];
        let start = self.subscription(user)?.borrow().start;

        let is_stored = write.readers.get(&user.machine).is_some_and(|read| *read > audit)
            || self.may_be_displaced(index);
        let is_early = (start..start + audit.saturating_sub(start) / 5).contains(&write.began);
        let is_excused =
            self.kind == Kind::Message && self.setup.has_wrong_clocks && is_stored && is_early;
        is_excused.then_some(Excuse::StartByWrongClock)
    }

    /// Whether one of these facts has hit a machine since one of its clients has seen something.
    fn has_since(&self, time: Duration, machine: &str, facts: &[Fact]) -> bool {
        self.judge.has_hit(machine, time.saturating_sub(CLIENT_DELAY), facts)
    }

    fn topic(&self, index: usize) -> String {
        format!("{:?}/{index}", self.kind)
    }

    pub(super) fn pattern(&self) -> String {
        format!("{:?}/*", self.kind)
    }
}

/// Returns the agent whose messages a notice reports as missing. An empty name stands for all.
fn origin_of(notice: &str) -> &str {
    notice.split(' ').skip_while(|word| *word != "by").nth(1).unwrap_or_default()
}

mod tests;
