//! Hands out the items of a source, and knows which position is safe to save.

use super::{Batch, Item, Notice, Position};
use crate::{api::v1, fault::CallResult};
use std::{
    collections::{BTreeMap, VecDeque},
    mem::take,
};

/// The number of an item among those that an inbox has handed out.
pub type Ticket = u64;

/// The items of one batch, and the earlier ones that are still unfinished.
#[derive(Debug, Default)]
pub struct Inbox {
    /// Whether the progress is saved. Otherwise an item is finished once it is taken.
    is_named: bool,
    waiting: VecDeque<Item>,
    /// The position after the waiting items.
    position: Option<Position>,
    /// The position before them, until a message of their batch is taken.
    earlier: Option<Position>,
    next: Ticket,
    unfinished: BTreeMap<Ticket, Unfinished>,
    /// The values that were finished since the last progress.
    finished: Vec<v1::Rumor>,
}

#[derive(Debug)]
struct Unfinished {
    /// A reader that continues here gets the item again.
    before: Option<Position>,
    value: Option<v1::Rumor>,
}

/// The state that a place has to save.
#[derive(Debug)]
pub struct Progress {
    /// None if the saved position has to stay.
    pub(super) position: Option<Position>,
    pub(super) finished: Vec<v1::Rumor>,
    /// The value that a reader takes next. It has to learn of a removal, even if it never finishes.
    pub begun: Option<v1::Rumor>,
}

impl Inbox {
    pub fn new(is_named: bool) -> Self {
        Self { is_named, ..Self::default() }
    }

    pub fn add(&mut self, mut batch: Batch) {
        batch.unpack();
        if self.waiting.is_empty() {
            self.earlier = self.position.take();
        }

        self.waiting.extend(batch.items);
        self.position = batch.position;
    }

    /// Returns the item that [`Self::take`] would return.
    pub fn peek(&self) -> Option<(Ticket, &Item)> {
        Some((self.next, self.waiting.front()?))
    }

    pub fn take(&mut self) -> CallResult<Option<(Ticket, Item)>> {
        let before = if self.is_named { self.before_waiting()? } else { None };
        let Some(item) = self.waiting.pop_front() else { return Ok(None) };

        if !matches!(item, Item::Notice(_)) {
            self.earlier = None;
        }

        let ticket = self.next;
        self.next += 1;
        if self.is_named {
            self.unfinished.insert(ticket, Unfinished { before, value: value_in(&item) });
        }
        Ok(Some((ticket, item)))
    }

    /// Notes that the next run does not need an item. This is safe to repeat.
    pub fn finish(&mut self, ticket: Ticket) {
        self.finished.extend(self.unfinished.remove(&ticket).and_then(|it| it.value));
    }

    /// Forgets an item that will never be finished. An older one has to stay unfinished.
    pub fn forget(&mut self, ticket: Ticket) {
        self.unfinished.remove(&ticket);
    }

    pub fn is_unfinished(&self, ticket: Ticket) -> bool {
        self.unfinished.contains_key(&ticket)
    }

    pub fn has_unfinished(&self) -> bool {
        !self.unfinished.is_empty()
    }

    pub fn has_position(&self) -> bool {
        self.position.is_some()
    }

    /// Returns the progress since the last call. Its position is before the oldest item that is not finished.
    pub fn progress(&mut self) -> CallResult<Progress> {
        let position = match self.unfinished.values().next() {
            Some(oldest) => oldest.before.clone(),
            None => self.before_waiting()?,
        };

        let begun = self.waiting.front().and_then(value_in);
        Ok(Progress { position, finished: take(&mut self.finished), begun })
    }

    fn before_waiting(&self) -> CallResult<Option<Position>> {
        let Some(mut position) = self.position.clone() else { return Ok(None) };

        let first = match self.waiting.front() {
            Some(Item::Message(message)) => Some(message),
            Some(Item::Rumor(_)) | None => None,
            Some(Item::Notice(Notice::Gap(gap))) => {
                if let Position::Order(order) = &mut position {
                    order.next = gap.positions().0;
                }
                None
            }
            // The position has passed the cause of the notice, which has to come again after a crash.
            Some(Item::Notice(_)) => return Ok(self.earlier.clone()),
        };
        position.before(self.waiting.iter().filter_map(rumor_in), first).map(Some)
    }
}

impl Progress {
    /// Whether a reader has finished only values, and goes on with another one.
    pub fn is_among_values(&self) -> bool {
        !self.finished.is_empty() && self.begun.is_some()
    }
}

fn rumor_in(item: &Item) -> Option<&v1::Rumor> {
    if let Item::Rumor(rumor) = item { Some(rumor) } else { None }
}

fn value_in(item: &Item) -> Option<v1::Rumor> {
    rumor_in(item).filter(|rumor| !rumor.version.is_empty()).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Group, OrderPosition};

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
