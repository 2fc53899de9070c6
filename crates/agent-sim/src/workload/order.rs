//! All readers get the same messages at the same positions: each confirmed one once, and no refused one.

mod named;

use super::user::{Answer, User, index_of};
use crate::{
    fleet::{Setup, calls},
    judge::{Entry, Excuse, Fact, Impairment, Judge},
    millis, secs, trace,
};
use futures_util::stream;
use roundelay_client::{Client, Error, Event, api::v1};
use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    rc::Rc,
    time::Duration,
};
use tokio::time::timeout;

/// The time that a reader gets to catch up in an audit.
const AUDIT_MAX: Duration = secs(30);
/// All members save the position of a confirmed message within this time: a second, and the delays of clock, link and disk.
const SAVE_MAX: Duration = millis(1400);

pub(super) struct Order {
    judge: Rc<Judge>,
    setup: Setup,
    messages: RefCell<Vec<Message>>,
    /// The message at each position, according to any sender or reader.
    positions: RefCell<BTreeMap<u64, usize>>,
    /// The positions that a reader has passed without a message or a notice.
    skipped: RefCell<Vec<(String, Range<u64>)>>,
    /// The last position before each announced loss.
    losses: RefCell<BTreeSet<u64>>,
    named: Cell<named::Progress>,
}

#[derive(Clone)]
struct Message {
    sent: Duration,
    /// The members at that time, if all of them worked.
    members: BTreeSet<String>,
    has_id: bool,
    is_repeated: bool,
    answer: Answer,
    position: Option<u64>,
    /// Whether an audit has already missed it.
    is_missed: bool,
}

impl Order {
    pub(super) fn new(judge: Rc<Judge>, setup: Setup) -> Self {
        Self {
            judge,
            setup,
            messages: RefCell::default(),
            positions: RefCell::default(),
            skipped: RefCell::default(),
            losses: RefCell::default(),
            named: Cell::new(named::Progress::NEW),
        }
    }

    /// Sends a few new messages, and repeats a recent one of any machine with its id.
    pub(super) async fn send(&self, user: &mut User) {
        if user.dice.one_in(12) {
            return self.send_batch(user).await;
        }

        for _ in 0..=user.dice.below(3) {
            self.send_new(user).await;
        }

        let index = self.messages.borrow().len().saturating_sub(1 + user.dice.below(12));
        let message = self.messages.borrow()[index].clone();
        if message.has_id && message.answer != Answer::Refused {
            self.judge.count("checked: repeated id");
            self.messages.borrow_mut()[index].is_repeated = true;
            self.attempt(user, index).await;
        }
    }

    /// Returns the position of a new message, if it is confirmed.
    pub(super) async fn send_new(&self, user: &mut User) -> Option<u64> {
        let index = self.begin(user.dice.one_in(2));
        self.attempt(user, index).await
    }

    /// Sends several messages together, as a pipe does.
    async fn send_batch(&self, user: &mut User) {
        let first = self.messages.borrow().len();
        let batch = first..first + user.batch_size();
        batch.clone().for_each(|_| _ = self.begin(false));

        for (indexes, id) in user.calls_for(batch) {
            let answered = timeout(secs(8), self.send_all(indexes.clone(), id)).await;
            trace::note(format!("send {indexes:?}: {answered:?}"));
        }
    }

    async fn send_all(
        &self,
        mut indexes: Range<usize>,
        id: Option<v1::MessageId>,
    ) -> anyhow::Result<()> {
        let payloads = indexes.clone().map(|index| index.to_string().into()).collect();
        let batch = v1::SendBatch { payloads, id, ..<_>::default() };
        let mut answers = calls().await?.send_stream(stream::iter([batch])).await?.into_inner();

        while let Some(answer) = answers.message().await? {
            for (position, index) in answer.positions.into_iter().zip(&mut indexes) {
                self.note_answer(index, Answer::Confirmed(trace::now()));
                self.check_position(index, position);
            }
        }
        Ok(())
    }

    /// Notes a new message, and returns its index.
    fn begin(&self, has_id: bool) -> usize {
        let index = self.messages.borrow().len();
        self.messages.borrow_mut().push(Message {
            sent: trace::now(),
            members: self.judge.healthy_members(),
            has_id,
            is_repeated: false,
            answer: Answer::Unknown,
            position: None,
            is_missed: false,
        });
        index
    }

    /// Reads all messages, until the stream fails.
    pub(super) async fn follow(&self, user: &User) {
        let ended = self.read(user, u64::MAX).await;
        trace::note(format!("deliveries: {:?}", ended.map(drop)));
    }

    pub(super) async fn audit(&self, user: &User) {
        let began = trace::now();
        let is_owed =
            |message: &Message| message.answer.is_confirmed_by(began) && !message.is_missed;
        let last = self
            .messages
            .borrow()
            .iter()
            .filter(|it| is_owed(it))
            .filter_map(|it| it.position)
            .max();

        let had_history = self.has_whole_history();
        let read = match timeout(AUDIT_MAX, self.read(user, last.unwrap_or(0))).await {
            Ok(Ok(read)) => read,
            failed => {
                return self.judge.fail(format!("cannot read up to position {last:?}: {failed:?}"));
            }
        };

        let has_history = had_history && self.has_whole_history();
        let displaced = self.last_displaced().filter(|_| !has_history);
        for (index, message) in self.messages.borrow_mut().iter_mut().enumerate() {
            let is_displaced = displaced.is_some() && message.position <= displaced;
            if is_owed(message) && !read.contains(&index) && !is_displaced {
                message.is_missed = true;
                let text =
                    format!("the confirmed message {index} at {:?} is gone", message.position);
                self.judge.fail_unless(self.excuse_absence(message), text);
            }
        }
    }

    /// Checks that each announced loss follows a failure that can cause one.
    pub(super) fn check_announced_losses(&self) {
        for entry in self.judge.round() {
            if let Fact::AnnouncedLoss(after) = entry.fact
                && self.losses.borrow_mut().insert(after)
            {
                let text = format!("{} has announced a loss after position {after}", entry.machine);
                self.judge.fail_unless(self.excuse_loss(entry.time), text);
            }
        }
    }

    /// Checks that readers have skipped only the second copies of messages.
    pub(super) fn check_skipped(&self) {
        for (machine, range) in self.skipped.take() {
            for (position, index) in self.positions.borrow().range(range) {
                if self.messages.borrow()[*index].position == Some(*position) {
                    self.judge.fail(format!(
                        "a reader on {machine} has silently skipped position {position}"
                    ));
                }
            }
        }
    }

    async fn attempt(&self, user: &mut User, index: usize) -> Option<u64> {
        let has_id = self.messages.borrow()[index].has_id;
        let send = |client: &Client| {
            let call = client.send(index.to_string());
            if has_id { call.id(&format!("id-{index}")) } else { call }
        };

        let sent = user.limited(&self.judge).call(send).await.map(|sent| sent.position);
        let answer = Answer::of(&format!("send {index}"), &sent);
        self.note_answer(index, answer);
        sent.ok().inspect(|position| self.check_position(index, *position))
    }

    fn note_answer(&self, index: usize, answer: Answer) {
        let message = &mut self.messages.borrow_mut()[index];
        // A refusal says nothing about other attempts with the same id.
        if message.answer == Answer::Unknown && !(message.is_repeated && answer == Answer::Refused)
        {
            message.answer = answer;
        }

        if message.answer == Answer::Refused && message.position.is_some() {
            self.judge.fail(format!("the delivered message {index} is refused"));
        }
    }

    /// Reads from the first position up to `last`, and returns the messages.
    async fn read(&self, user: &User, last: u64) -> Result<BTreeSet<usize>, Error> {
        let mut stream = user.client.deliveries().start(1).await?;
        let mut read = BTreeSet::new();
        let mut next = 1;

        while next <= last
            && let Some(event) = stream.next().await?
        {
            let positions = match event {
                Event::Message(message) => {
                    let index = index_of(&message.payload);
                    self.check_position(index, message.position);
                    read.insert(index);
                    message.position..=message.position
                }
                Event::Gap(positions) => positions,
                Event::Reset => {
                    self.on_reset();
                    next = 1;
                    continue;
                }
                _ => continue,
            };

            self.check_sequence(&user.machine, next, *positions.start());
            next = positions.end() + 1;
        }
        Ok(read)
    }

    fn on_reset(&self) {
        self.judge.fail_unless(self.judge.if_forgotten(), "the order starts again");
    }

    fn check_sequence(&self, machine: &str, expected: u64, position: u64) {
        if position < expected {
            self.judge.fail(format!("a reader gets position {position} after {}", expected - 1));
        } else if position > expected {
            self.skipped.borrow_mut().push((machine.into(), expected..position));
        }
    }

    fn check_position(&self, index: usize, position: u64) {
        self.judge.count("checked: position");
        let other = *self.positions.borrow_mut().entry(position).or_insert(index);
        if other != index {
            let text = format!("position {position} has the messages {other} and {index}");
            self.judge.fail_unless(self.judge.if_forgotten(), text);
        }

        let first = *self.messages.borrow_mut()[index].position.get_or_insert(position);
        let message = &self.messages.borrow()[index];
        if message.answer == Answer::Refused {
            self.judge.fail(format!("the refused message {index} is delivered"));
        }

        if first != position && Some(first.min(position)) > self.last_displaced() {
            let text = format!("the message {index} is at the positions {first} and {position}");
            self.judge.fail_unless(self.excuse_repetition(message), text);
        }
    }

    /// Returns the last position that newer messages may have displaced from a tiny store, together with its id.
    fn last_displaced(&self) -> Option<u64> {
        let stored = self.setup.limits.ordered_messages? as u64;
        let last = *self.positions.borrow().last_key_value()?.0;

        // New messages and second copies can have positions that no client has heard of.
        let messages = self.messages.borrow();
        let recent = messages.iter().rev().take_while(|it| trace::now() < it.sent + AUDIT_MAX);
        let under_way = recent.filter(|it| it.position.is_none() || it.is_repeated);
        (last + under_way.count() as u64).checked_sub(stored)
    }

    /// Whether readers can reach each history that a machine has written, so that no message is displaced for good.
    ///
    /// A full disk drops its history. A former member may have the only copy of a part, and serves it only after its return.
    fn has_whole_history(&self) -> bool {
        let hides_history = |entry: &Entry| match entry.fact {
            Fact::LostData | Fact::Impaired(Impairment::FullDisk) => true,
            Fact::Removed => !self.judge.is_member(&entry.machine),
            _ => false,
        };

        // Agents without a key cannot read at each other.
        let is_shared = self.setup.is_durable() && self.setup.has_key;
        is_shared && !self.judge.since(Duration::ZERO).iter().any(hides_history)
    }

    fn excuse_repetition(&self, message: &Message) -> Option<Excuse> {
        let has_loss = self.has_loss_since(message.sent);
        let is_gone = self.excuse_absence(message) == Some(Excuse::MessagesNotOnDisk);

        let cases = [
            (has_loss, Excuse::AnnouncedLoss),
            (is_gone && !self.setup.has_key, Excuse::IdsNeedKey),
            (is_gone && self.has_interrupted_stop(message.sent), Excuse::IdsNotSaved),
        ];
        let excuse = cases.into_iter().find_map(|(applies, excuse)| applies.then_some(excuse));
        self.judge.if_forgotten().or(excuse)
    }

    /// Whether a member has been killed in the last steps of its stop since this time, or the last one has stopped with a full disk.
    fn has_interrupted_stop(&self, time: Duration) -> bool {
        let full = self.judge.machines(&[Fact::Impaired(Impairment::FullDisk)]);
        let mut ending = BTreeSet::new();
        let mut is_last_full = false;

        for entry in self.judge.since(time) {
            if entry.fact == Fact::Stopped && entry.is_member {
                is_last_full = full.contains(&entry.machine);
            }
            match entry.fact {
                Fact::MembersEnded if is_last_full => return true,
                Fact::HandedOver => _ = ending.insert(entry.machine),
                Fact::Started => _ = ending.remove(&entry.machine),
                Fact::Crashed if entry.is_member && ending.contains(&entry.machine) => return true,
                _ => {}
            }
        }
        false
    }

    fn excuse_absence(&self, message: &Message) -> Option<Excuse> {
        let has = |fact| self.judge.has_since(message.sent, fact);
        if !self.setup.is_durable() {
            let is_forgotten = has(Fact::MembersEnded) || self.has_loss_since(message.sent);
            return is_forgotten.then_some(Excuse::MessagesNotOnDisk);
        }

        // Even `force` keeps a message as long as one disk proves its position.
        if let Answer::Confirmed(time) = message.answer
            && self.judge.has_disk_with(&message.members, &(message.sent..time + SAVE_MAX))
        {
            return None;
        }
        let since = message.sent.max(self.judge.round_began());
        let is_forced = self.judge.has_since(since, Fact::Forced);
        self.judge.if_disks_lost(since).or(is_forced.then_some(Excuse::OnlyCopyAbsent))
    }

    fn has_loss_since(&self, time: Duration) -> bool {
        self.judge.since(time).iter().any(|entry| matches!(entry.fact, Fact::AnnouncedLoss(_)))
    }

    fn excuse_loss(&self, announced: Duration) -> Option<Excuse> {
        // Messages wait for a crashed member until the group has removed it. So only failures after the last confirmed
        // message can explain a loss.
        let messages = self.messages.borrow();
        let last = messages
            .iter()
            .rfind(|it| it.answer.is_confirmed_by(announced.saturating_sub(millis(100))));
        let worked = last.map_or(Duration::ZERO, |it| it.sent);

        let since = self.judge.since(worked);
        let has = |fact| since.iter().any(|entry| entry.fact == fact && entry.time <= announced);
        if !has(Fact::HalfAway) {
            return None;
        }

        // Members that stop together have to agree on their last position.
        let has_broken_link =
            [Impairment::CutOff, Impairment::Fading].map(Fact::Impaired).into_iter().any(has);
        let lacks_end = has_broken_link && has(Fact::MembersEnded);

        let is_forgotten = has(Fact::Crashed) || has(Fact::LostData) || lacks_end;
        if is_forgotten && !self.setup.is_durable() {
            return Some(Excuse::AnnouncedLoss);
        }
        self.judge.if_disks_lost(worked).or(has(Fact::Forced).then_some(Excuse::OnlyCopyAbsent))
    }
}

mod tests;
