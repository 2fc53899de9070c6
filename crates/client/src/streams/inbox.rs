//! Hands out the items of a source, and knows which position is safe to save.

use super::{Batch, Item, Notice, Position};
use crate::{
    api::{cursor::RumorId, v1},
    fault::CallResult,
};
use std::{
    collections::{BTreeMap, VecDeque},
    mem::take,
};

/// The number of an item among those that an inbox has handed out.
pub type Ticket = u64;

/// The items of an inbox. A consumer may have further kinds, which no position covers.
pub trait Streamed: From<Item> {
    fn rumor(&self) -> Option<&v1::Rumor>;

    fn message(&self) -> Option<&v1::Message>;

    fn notice(&self) -> Option<&Notice>;
}

/// The items of one batch, and the earlier ones that are still unfinished.
#[derive(Debug)]
pub struct Inbox<I = Item> {
    /// Whether the progress is saved. Otherwise an item is finished once it is taken.
    is_named: bool,
    waiting: VecDeque<I>,
    /// The position after the waiting items.
    position: Option<Position>,
    /// The position before them, until a message of their batch is taken.
    earlier: Option<Position>,
    next: Ticket,
    unfinished: BTreeMap<Ticket, Unfinished>,
    /// Covers the published messages that will never be finished, with one range for each publisher.
    forgotten: Vec<RumorId>,
    /// The steps of values since the last progress.
    steps: Vec<Step>,
}

/// Says how a reader gets an item again.
#[derive(Debug)]
enum Unfinished {
    /// Any cursor can go back for a published message alone.
    Rumor { id: Option<RumorId>, value: Option<Box<v1::Rumor>> },
    /// The reader has to continue at this position, or at the saved one.
    Before(Option<Position>),
}

/// The state that a place has to save.
#[derive(Debug)]
pub struct Progress {
    /// None if the saved position has to stay.
    pub(super) position: Option<Position>,
    pub(super) steps: Vec<Step>,
}

#[derive(Debug)]
pub(super) enum Step {
    /// The reader may apply this value. It has to learn of a removal, even if it never finishes.
    Begin(v1::Rumor),
    Finish(v1::Rumor),
}

impl Streamed for Item {
    fn rumor(&self) -> Option<&v1::Rumor> {
        if let Self::Rumor(rumor) = self { Some(rumor) } else { None }
    }

    fn message(&self) -> Option<&v1::Message> {
        if let Self::Message(message) = self { Some(message) } else { None }
    }

    fn notice(&self) -> Option<&Notice> {
        if let Self::Notice(notice) = self { Some(notice) } else { None }
    }
}

impl<I: Streamed> Default for Inbox<I> {
    fn default() -> Self {
        Self::new(false)
    }
}

// The steps of a reader.
impl<I: Streamed> Inbox<I> {
    pub fn new(is_named: bool) -> Self {
        Self {
            is_named,
            waiting: VecDeque::new(),
            position: None,
            earlier: None,
            next: 0,
            unfinished: BTreeMap::new(),
            forgotten: Vec::new(),
            steps: Vec::new(),
        }
    }

    pub fn add(&mut self, mut batch: Batch<I>) {
        batch.unpack();
        if self.waiting.is_empty() {
            self.earlier = self.position.take();
        }

        self.waiting.extend(batch.items);
        self.position = batch.position;
    }

    /// Adds an item that the reader has found by itself.
    pub fn push(&mut self, item: I) {
        self.waiting.push_back(item);
    }

    /// Returns the item that [`Self::take`] would return.
    pub fn peek(&self) -> Option<(Ticket, &I)> {
        Some((self.next, self.waiting.front()?))
    }

    /// Notes that the reader is about to apply the values among the next `count` items.
    pub fn begin(&mut self, count: usize) {
        if self.is_named {
            self.steps
                .extend(self.waiting.iter().take(count).filter_map(value_in).map(Step::Begin));
        }
    }

    pub fn take(&mut self) -> CallResult<Option<(Ticket, I)>> {
        let Some((ticket, item)) = self.peek() else { return Ok(None) };

        if self.is_named {
            let unfinished = match item.rumor().map(RumorId::of) {
                Some(id) => Unfinished::Rumor { id, value: value_in(item).map(Box::new) },
                None => Unfinished::Before(self.before_waiting()?),
            };
            self.unfinished.insert(ticket, unfinished);
            self.begin(1);
        }
        Ok(self.hand_out(1).pop().map(|item| (ticket, item)))
    }

    /// Takes and finishes the next items, for a reader that saves its progress only after it has applied them all.
    pub fn take_finished(&mut self, count: usize) -> Vec<I> {
        let items = self.hand_out(count);
        if self.is_named {
            self.steps.extend(items.iter().filter_map(value_in).map(Step::Finish));
        }
        items
    }

    /// Notes that the next run does not need an item. This is safe to repeat.
    pub fn finish(&mut self, ticket: Ticket) {
        if let Some(Unfinished::Rumor { value: Some(value), .. }) = self.unfinished.remove(&ticket)
        {
            self.steps.push(Step::Finish(*value));
        }
    }

    /// Like [`Self::finish`], for a value that the reader has not applied, because a newer one takes its place.
    pub fn discard(&mut self, ticket: Ticket) {
        self.unfinished.remove(&ticket);
    }

    /// Frees the memory of an item that will never be finished. The position still stays before it, as long as the
    /// older items stay unfinished.
    pub fn forget(&mut self, ticket: Ticket) {
        let is_fixed = |it: &Unfinished| matches!(it, Unfinished::Before(_));
        let is_covered = self.unfinished.range(..ticket).any(|(_, it)| is_fixed(it));

        match self.unfinished.remove(&ticket) {
            Some(Unfinished::Rumor { id: Some(id), .. }) => self.forget_rumor(id),
            Some(fixed @ Unfinished::Before(_)) if !is_covered => {
                self.unfinished.insert(ticket, fixed);
            }
            _ => {}
        }
    }

    fn forget_rumor(&mut self, id: RumorId) {
        if !self.forgotten.iter_mut().any(|known| known.extend_to(&id)) {
            self.forgotten.push(id);
        }
    }

    fn hand_out(&mut self, count: usize) -> Vec<I> {
        let items: Vec<I> = self.waiting.drain(..count).collect();
        if items.iter().any(|item| item.notice().is_none()) {
            self.earlier = None;
        }

        self.next += count as u64;
        items
    }
}

// The progress.
impl<I: Streamed> Inbox<I> {
    pub fn is_unfinished(&self, ticket: Ticket) -> bool {
        self.unfinished.contains_key(&ticket)
    }

    pub fn has_unfinished(&self) -> bool {
        !self.unfinished.is_empty()
    }

    pub fn has_position(&self) -> bool {
        self.position.is_some()
    }

    /// Returns the progress since the last call. Its position is before all items that are not finished.
    pub fn progress(&mut self) -> CallResult<Progress> {
        let mut rumors: Vec<&RumorId> = self.forgotten.iter().collect();
        let mut oldest = None;
        for unfinished in self.unfinished.values() {
            match unfinished {
                Unfinished::Rumor { id, .. } => rumors.extend(id),
                Unfinished::Before(position) => oldest = oldest.or(Some(position)),
            }
        }

        let position = oldest.map_or_else(|| self.before_waiting(), |it| Ok(it.clone()))?;
        let position =
            position.map(|it| it.before(rumors.into_iter().cloned(), None)).transpose()?;
        Ok(Progress { position, ..self.progress_of_values() })
    }

    /// Like [`Self::progress`], but the saved position stays.
    pub fn progress_of_values(&mut self) -> Progress {
        Progress { position: None, steps: take(&mut self.steps) }
    }

    fn before_waiting(&self) -> CallResult<Option<Position>> {
        let Some(mut position) = self.position.clone().filter(|_| self.is_named) else {
            return Ok(None);
        };

        let first = self.waiting.front();
        match (first.and_then(I::notice), &mut position) {
            (Some(Notice::Gap(gap)), Position::Order(order)) => order.next = gap.positions().0,
            // The position has passed the cause of the notice, which has to come again after a crash.
            (Some(_), _) => return Ok(self.earlier.clone()),
            (None, _) => {}
        }

        let rumors = self.waiting.iter().filter_map(I::rumor).filter_map(RumorId::of);
        position.before(rumors, first.and_then(I::message)).map(Some)
    }
}

impl Progress {
    /// Whether a reader has finished a value, and goes on with another one.
    pub fn is_among_values(&self) -> bool {
        let has_finished = self.steps.iter().any(|step| matches!(step, Step::Finish(_)));
        has_finished && matches!(self.steps.last(), Some(Step::Begin(_)))
    }
}

fn value_in(item: &impl Streamed) -> Option<v1::Rumor> {
    item.rumor().filter(|rumor| !rumor.version.is_empty()).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        api::cursor::Cursor,
        history::{Group, OrderPosition},
    };
    use bytes::Bytes;
    use roundelay::InstanceId;

    /// Returns the messages from `first` to `last`.
    fn batch(first: u64, last: u64) -> Batch {
        let message = |position| Item::Message(v1::Message { position, ..<_>::default() });
        let after = OrderPosition { group: Group::new(1, 0, 0), next: last + 1, fingerprint: None };
        Batch::new((first..=last).map(message).collect(), Some(Position::Order(after)))
    }

    fn saved(inbox: &mut Inbox) -> Option<u64> {
        let Position::Order(order) = inbox.progress().unwrap().position? else { return None };
        Some(order.next)
    }

    fn take(inbox: &mut Inbox) -> Ticket {
        inbox.take().unwrap().unwrap().0
    }

    #[test]
    fn position_stays_before_the_oldest_unfinished_message() {
        let mut inbox = Inbox::new(true);
        inbox.add(batch(1, 2));
        let tickets = [take(&mut inbox), take(&mut inbox)];
        inbox.add(batch(3, 4));
        let third = take(&mut inbox);

        for (ticket, expected) in [(tickets[1], 1), (tickets[0], 3), (third, 4)] {
            inbox.finish(ticket);
            assert_eq!(saved(&mut inbox), Some(expected));
        }
    }

    #[test]
    fn cursor_goes_back_only_for_unfinished_and_forgotten_rumors() {
        let instance = Bytes::from_static(&[7; 16]);
        let rumor = |sequence| v1::Rumor { instance: instance.clone(), sequence, ..<_>::default() };
        let mut cursor = Cursor::default();
        cursor.passed.entry(InstanceId(u128::from_be_bytes([7; 16]))).or_default().insert(1..7);

        let mut inbox = Inbox::new(true);
        let items = (1..7).map(rumor).map(Item::Rumor).collect();
        inbox.add(Batch::new(items, Some(Position::Cursor(cursor.encode()))));

        let [_, second, third, fourth, fifth] = [(); 5].map(|()| take(&mut inbox));
        inbox.finish(second);
        inbox.forget(third);
        inbox.forget(fourth);
        inbox.finish(fifth);

        let Some(Position::Cursor(saved)) = inbox.progress().unwrap().position else { panic!() };
        let passed = Cursor::decode(&saved).unwrap().passed.into_values().flatten();
        assert_eq!(passed.collect::<Vec<_>>(), [2..3, 5..6]);
    }

    #[test]
    fn unfinished_reset_keeps_the_position_before_it() {
        let mut inbox = Inbox::new(true);
        inbox.add(batch(7, 7));
        let earlier = take(&mut inbox);

        let mut reset = batch(1, 1);
        reset.items.insert(0, Item::Notice(Notice::Reset));
        inbox.add(reset);

        let [notice, message] = [take(&mut inbox), take(&mut inbox)];
        inbox.finish(earlier);
        inbox.finish(message);
        assert_eq!(saved(&mut inbox), Some(8));

        inbox.finish(notice);
        assert_eq!(saved(&mut inbox), Some(2));
    }
}
