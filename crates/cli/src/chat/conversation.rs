//! The messages of a chat, in total order, and the texts that are being sent.

use super::{
    connection::{NEW_GROUP, State},
    item::{Columns, Item, Message, Tick},
    presence::Presence,
    queue::Queue,
};
use crate::screen::{sanitize, without_emoji_selectors};
use ratatui::text::Line;
use roundelay_agent::chat::Undelivered;
use roundelay_client::api::v1::{self, delivery::Kind};
use std::{
    collections::{BTreeMap, VecDeque},
    mem,
};

/// Maximum number of items. It exceeds the history of an agent, so that known messages are
/// recognized when the history is read again.
const ITEMS_MAX: usize = 12_000;

/// A text that was sent from this chat.
struct Outgoing {
    text: String,
    /// The position of a delivered message with the same text, if it preceded the confirmation.
    delivered_at: Option<u64>,
    /// The confirmed position.
    position: Option<u64>,
}

/// A row on the screen: the number of its item, and the number of rows of that item below it.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Row {
    item: u64,
    below: usize,
}

/// The conversation and the visible part of it.
#[derive(Default)]
pub(super) struct Conversation {
    pub(super) columns: Columns,
    pub(super) presence: Presence,
    /// The name of the agent, and the name under which its messages wait in the queue.
    node: String,
    sender: String,
    pub(super) queue: Queue,
    items: VecDeque<Item>,
    /// The number of the first item.
    first: u64,
    /// The item number of each position.
    numbers: BTreeMap<u64, u64>,
    /// Texts sent from here that have no position yet.
    own: VecDeque<Outgoing>,
    /// Items sent from here that some members may not have yet.
    unstable: Vec<u64>,
    /// All members have the messages up to this position.
    stable: u64,
    /// The last position received.
    last: u64,
    /// The last position before this chat started. Cleared when its marker has been added.
    join_position: Option<u64>,
    /// The last visible row, or `None` to follow the end.
    bottom: Option<Row>,
    /// The item that the last search found.
    found: Option<u64>,
}

impl Conversation {
    /// Messages up to this position were sent before this chat started.
    pub(super) fn join(&mut self, position: u64) {
        self.join_position = Some(position);
        self.mark_join();
    }

    /// Sets the name of the agent.
    pub(super) fn set_node(&mut self, node: &str) {
        self.node = sanitize(node);
        self.columns.fit(0, 0, &self.node);
    }

    /// Updates the participants, the ticks and the waiting messages.
    pub(super) fn on_state(&mut self, state: &State) {
        let is_first = self.presence.is_unknown();
        let changes = self.presence.update(&state.members, &state.unheard);
        if is_first {
            // The colors are the same in every chat if they do not depend on who has spoken first.
            self.columns = Columns::default();
        }
        self.columns.names.learn(self.presence.sorted().into_iter().map(|(name, _)| name));

        if is_first || !changes.is_empty() {
            self.fit_columns();
        }
        for (change, names) in changes {
            self.push(Item::Presence(change, names));
        }

        // A later delivery may have overtaken the state.
        let wait = state.order_wait.as_ref().filter(|_| state.position >= self.last);
        self.queue = wait.map_or_default(|wait| Queue::new(wait, &mut self.columns));
        self.sender = sanitize(&state.sender);
        self.set_stable(state.stable);
    }

    /// Measures all messages again, because a new name can change the short form of others.
    fn fit_columns(&mut self) {
        self.columns.fit(0, 0, &self.node);
        for item in &self.items {
            if let Item::Message(message) = item {
                self.columns.fit(message.position, message.time, &message.sender);
            }
        }
    }

    /// Adds an event of the total order.
    pub(super) fn deliver(&mut self, kind: Kind) {
        self.queue = Queue::default();
        match kind {
            Kind::Message(message) => self.on_message(message),
            Kind::Missed(v1::Missed { from, to, .. }) => {
                self.last = to;
                self.note(format!(
                    "missed any messages at positions {from} to {to}: they are no longer stored here"
                ));
            }
            Kind::Loss(v1::Loss { after, .. }) => {
                self.note(format!("messages after {after} may be lost: too few members have them"));
            }
        }
        self.mark_join();
    }

    /// The next messages belong to another group.
    pub(super) fn switch_group(&mut self) {
        self.note(NEW_GROUP);
        self.numbers.clear();
        self.unstable.clear();
        self.own.retain(|own| own.position.is_none());
        self.last = 0;
        self.stable = 0;
    }

    fn on_message(&mut self, message: v1::Message) {
        let v1::Message { position, time, sender, payload, .. } = message;
        let text = sanitize(&String::from_utf8_lossy(&payload));
        let sender = sanitize(&sender);
        let here = sender == self.node;
        self.columns.fit(position, time, &sender);

        let confirmed = self.own.iter().position(|own| own.position == Some(position));
        if let Some(index) = confirmed {
            self.own.remove(index);
        } else if here
            && let Some(own) = self.own.iter_mut().find(|own| own.position.is_none())
            && own.text == text
        {
            own.delivered_at = Some(position);
        }
        self.last = position;
        let tick = Tick::None;
        let number = self.push(Item::Message(Message { position, time, sender, text, tick }));
        self.numbers.insert(position, number);
        if confirmed.is_some() {
            self.update_tick(number);
        }
    }

    /// Adds a text that is being sent.
    pub(super) fn submit(&mut self, text: &str) {
        self.own.push_back(Outgoing { text: sanitize(text), delivered_at: None, position: None });
        self.bottom = None;
    }

    /// Handles the result for the oldest unconfirmed text.
    pub(super) fn on_sent(&mut self, sent: Result<u64, Undelivered>) {
        let Some(index) = self.own.iter().position(|own| own.position.is_none()) else { return };
        let own = &self.own[index];
        match (sent, own.delivered_at) {
            // Another text at this position belongs to an earlier group.
            (Ok(position), _) if self.message(position).is_none_or(|at| at.text != own.text) => {
                self.own[index].position = Some(position);
            }
            // The message arrived before the confirmation, or instead of it.
            (Ok(position), _) | (Err(_), Some(position)) => {
                self.own.remove(index);
                if let Some(&number) = self.numbers.get(&position) {
                    self.update_tick(number);
                }
            }
            (Err(undelivered), None) => {
                let reason = sanitize(&undelivered.to_string());
                self.note(format!("not confirmed: {} ({reason})", own.text));
                self.own.remove(index);
            }
        }
    }

    /// All members have the messages up to this position.
    fn set_stable(&mut self, position: u64) {
        self.stable = position;
        for number in mem::take(&mut self.unstable) {
            self.update_tick(number);
        }
    }

    /// Updates the tick of an item that was sent from this chat.
    fn update_tick(&mut self, number: u64) {
        let index = number.checked_sub(self.first).map(|index| index as usize);
        let item = index.and_then(|index| self.items.get_mut(index));
        let Some(Item::Message(message)) = item else { return };
        if message.position <= self.stable {
            message.tick = Tick::Stable;
        } else {
            message.tick = Tick::Ordered;
            self.unstable.push(number);
        }
    }

    /// The number of texts that have no position yet.
    pub(super) fn pending(&self) -> usize {
        self.own.iter().filter(|own| own.delivered_at.is_none() && own.position.is_none()).count()
    }

    pub(super) fn note(&mut self, text: impl Into<String>) {
        self.push(Item::Note(text.into()));
    }

    fn mark_join(&mut self) {
        if self.join_position.is_some_and(|join_position| join_position <= self.last) {
            self.join_position = None;
            self.push(Item::Joined);
        }
    }

    fn push(&mut self, item: Item) -> u64 {
        self.items.push_back(item);
        if self.items.len() > ITEMS_MAX {
            // After a change of the group, the position may belong to another message.
            if let Some(Item::Message(oldest)) = self.items.pop_front()
                && self.numbers.get(&oldest.position) == Some(&self.first)
            {
                self.numbers.remove(&oldest.position);
            }
            self.first += 1;
        }
        self.end() - 1
    }

    /// The number of the next item.
    fn end(&self) -> u64 {
        self.first + self.items.len() as u64
    }

    fn message(&self, position: u64) -> Option<&Message> {
        match self.item(*self.numbers.get(&position)?)? {
            Item::Message(message) => Some(message),
            Item::Joined | Item::Presence(..) | Item::Note(_) => None,
        }
    }

    fn item(&self, number: u64) -> Option<&Item> {
        self.items.get(number.checked_sub(self.first)? as usize)
    }

    /// The number of items below the screen.
    pub(super) fn items_below(&self) -> u64 {
        self.bottom.map_or(0, |bottom| self.end() - 1 - bottom.item.max(self.first))
    }

    /// Scrolls up by a number of rows, but not beyond the first one.
    pub(super) fn scroll_up(&mut self, rows: usize, width: usize, height: usize) {
        let Some(last) = self.end().checked_sub(1).filter(|last| *last >= self.first) else {
            return;
        };
        let bottom = self.bottom.unwrap_or(Row { item: last, below: 0 });
        let (bottom, _) = self.row_above(bottom, rows, width);
        let (_, shown) = self.row_above(bottom, height.saturating_sub(1), width);
        self.bottom = Some(bottom);
        self.scroll_down(height.saturating_sub(1) - shown, width);
    }

    /// Moves up by `rows`, but not beyond the first row. Returns the new row and the distance.
    fn row_above(&self, from: Row, rows: usize, width: usize) -> (Row, usize) {
        let mut row = Row { item: from.item.max(self.first), below: from.below };
        let mut left = rows;
        loop {
            let above = (self.rows(row.item, width).len() - 1).saturating_sub(row.below);
            if left <= above {
                row.below += left;
                return (row, rows);
            }
            if row.item == self.first {
                row.below += above;
                return (row, rows - left + above);
            }
            left -= above + 1;
            row = Row { item: row.item - 1, below: 0 };
        }
    }

    /// Scrolls down by a number of rows.
    pub(super) fn scroll_down(&mut self, mut rows: usize, width: usize) {
        let Some(mut row) = self.bottom else { return };
        row.item = row.item.max(self.first);
        while rows > row.below {
            rows -= row.below + 1;
            row.item += 1;
            if row.item >= self.end() {
                return self.follow();
            }
            row.below = self.rows(row.item, width).len() - 1;
        }
        row.below -= rows;
        let at_end = row == Row { item: self.end() - 1, below: 0 };
        self.bottom = (!at_end).then_some(row);
    }

    /// Scrolls to the end and follows it.
    pub(super) fn follow(&mut self) {
        self.bottom = None;
    }

    /// Scrolls to the last message with this text before the previous match. Returns its position.
    pub(super) fn search(
        &mut self,
        text: &str,
        again: bool,
        width: usize,
        height: usize,
    ) -> Option<u64> {
        // The messages are stored as they are drawn.
        let text = without_emoji_selectors(text).to_lowercase();
        let before = self.found.filter(|_| again).unwrap_or(self.end());
        let (number, position) = (self.first..before).rev().find_map(|number| {
            let Item::Message(message) = self.item(number)? else { return None };
            let matches = message.text.to_lowercase().contains(&text)
                || message.sender.to_lowercase() == text
                || self.columns.names.short(&message.sender).to_lowercase() == text;
            matches.then_some((number, message.position))
        })?;
        self.found = Some(number);
        self.bottom = Some(Row { item: number, below: 0 });
        self.scroll_down(height / 2, width);
        self.scroll_up(0, width, height);
        Some(position)
    }

    /// Clears the search result, and follows the end.
    pub(super) fn reset_view(&mut self) {
        (self.found, self.bottom) = (None, None);
    }

    /// The visible rows, at most `height`.
    pub(super) fn visible(&self, width: usize, height: usize) -> Vec<Line<'static>> {
        // From the last row to the first.
        let mut rows = Vec::new();
        let mut bottom = self.bottom;
        if bottom.is_none() {
            // Texts are sent one at a time, so only the first one can be in the queue.
            let mut own = self.own.iter().filter(|own| own.delivered_at.is_none()).peekable();
            own.next_if(|own| self.queue.contains(&self.sender, &own.text));
            for own in own.rev() {
                if rows.len() >= height {
                    break;
                }
                rows.extend(
                    self.columns.pending(None, &self.node, &own.text, width).into_iter().rev(),
                );
            }
            rows.extend(self.queue.rows(&self.columns, width).into_iter().rev());
            bottom = self.end().checked_sub(1).map(|item| Row { item, below: 0 });
        }

        if let Some(Row { item, mut below }) = bottom {
            for number in (self.first..=item.max(self.first)).rev() {
                if rows.len() >= height {
                    break;
                }
                let of_item = self.rows(number, width);
                let left_out = below.min(of_item.len() - 1);
                rows.extend(of_item.into_iter().rev().skip(left_out));
                below = 0;
            }
        }

        rows.truncate(height);
        rows.reverse();
        rows
    }

    /// The rows of an item, at least one.
    fn rows(&self, number: u64, width: usize) -> Vec<Line<'static>> {
        let found = self.found == Some(number);
        self.item(number)
            .map_or_else(|| vec![Line::default()], |item| item.rows(&self.columns, width, found))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    const WIDTH: usize = 40;

    pub(crate) fn message(position: u64, sender: &str, text: &str) -> Kind {
        let sender = sender.into();
        let payload = text.to_owned().into();
        let time = position;
        Kind::Message(v1::Message { position, time, sender, sequence: position, payload })
    }

    /// The visible text for this height.
    fn shown(conversation: &Conversation, height: usize) -> Vec<String> {
        let rows = conversation.visible(WIDTH, height);
        rows.iter().map(|row| row.to_string().trim_end().to_owned()).collect()
    }

    fn with_messages(count: u64) -> Conversation {
        let mut conversation = Conversation::default();
        conversation.set_node("a");
        (1..=count).for_each(|n| conversation.deliver(message(n, "b", &format!("no {n}"))));
        conversation
    }

    #[test]
    fn confirmation_and_message_in_any_order() {
        let mut conversation = with_messages(0);
        conversation.submit("one");
        conversation.submit("two");
        assert_eq!(shown(&conversation, 9), ["  …         a │ one", "  …         a │ two"]);
        // The message arrives before the confirmation.
        conversation.deliver(message(1, "a", "one"));
        assert_eq!(shown(&conversation, 9), ["  1       1 a │ one", "  …         a │ two"]);
        conversation.on_sent(Ok(1));
        assert_eq!(shown(&conversation, 9), ["  1 ✓     1 a │ one", "  …         a │ two"]);
        // The confirmation arrives first.
        conversation.on_sent(Ok(3));
        conversation.deliver(message(2, "b", "two"));
        assert_eq!(
            shown(&conversation, 9),
            ["  1 ✓     1 a │ one", "  2       2 b │ two", "  …         a │ two"]
        );
        conversation.deliver(message(3, "a", "two"));
        assert_eq!(shown(&conversation, 9)[2..], ["  3 ✓     3 a │ two"]);
        // The text gets no position.
        conversation.submit("three");
        conversation.on_sent(Err(Undelivered { reason: "a\u{7}".into(), may_have_arrived: false }));
        assert_eq!(shown(&conversation, 9)[3..], ["not confirmed: three (not sent: a\\u{7})"]);
        assert_eq!(conversation.pending(), 0);
    }

    #[test]
    fn second_tick_means_all_members() {
        let mut conversation = with_messages(2);
        let submit = |conversation: &mut Conversation, position| {
            conversation.submit("x");
            conversation.on_sent(Ok(position));
            conversation.deliver(message(position, "a", "x"));
        };
        submit(&mut conversation, 3);
        submit(&mut conversation, 4);
        conversation.set_stable(3);
        assert_eq!(
            shown(&conversation, 3),
            ["  2       2 b │ no 2", "  3 ✓✓    3 a │ x", "  4 ✓     4 a │ x"]
        );
        // An unknown stable position removes no ticks.
        conversation.set_stable(0);
        assert_eq!(shown(&conversation, 2), ["  3 ✓✓    3 a │ x", "  4 ✓     4 a │ x"]);
        conversation.set_stable(5);
        submit(&mut conversation, 5);
        assert_eq!(shown(&conversation, 2), ["  4 ✓✓    4 a │ x", "  5 ✓✓    5 a │ x"]);
        // The positions of the former group say nothing about this one.
        conversation.switch_group();
        submit(&mut conversation, 1);
        assert_eq!(shown(&conversation, 1), ["  1 ✓     1 a │ x"]);
    }

    #[test]
    fn line_marks_start_of_chat() {
        for joined in [0, 2, 3] {
            let mut conversation = with_messages(0);
            conversation.join(joined);
            (1..=3).for_each(|n| conversation.deliver(message(n, "b", "x")));
            let rows = shown(&conversation, 9);
            assert!(rows[joined as usize].starts_with("── you joined here ──"), "{rows:?}");
            assert_eq!(rows.len(), 4);
        }
    }

    #[test]
    fn scrolled_view_stays_in_place() {
        let mut conversation = with_messages(20);
        // This text takes two rows.
        conversation.deliver(message(21, "b", "a text that is longer than its row"));
        let first_row = " 21      21 b │ a text that is longer";
        assert_eq!(shown(&conversation, 2), [first_row, "              │ than its row"]);
        conversation.scroll_up(1, WIDTH, 2);
        assert_eq!(shown(&conversation, 2), [" 20      20 b │ no 20", first_row]);
        conversation.scroll_up(3, WIDTH, 2);
        let there = [" 17      17 b │ no 17", " 18      18 b │ no 18"];
        assert_eq!(shown(&conversation, 2), there);
        conversation.deliver(message(22, "b", "new"));
        assert_eq!(shown(&conversation, 2), there);
        assert_eq!(conversation.items_below(), 4);
        // Scrolling stops at the first row, and follows the end again when it gets there.
        conversation.scroll_up(1000, WIDTH, 2);
        assert_eq!(shown(&conversation, 2), ["  1       1 b │ no 1", "  2       2 b │ no 2"]);
        for _ in 0..21 {
            conversation.scroll_down(1, WIDTH);
        }
        conversation.deliver(message(23, "b", "newer"));
        assert_eq!(shown(&conversation, 1), [" 23      23 b │ newer"]);
        // Everything fits.
        conversation.scroll_up(1, WIDTH, 100);
        assert_eq!(conversation.items_below(), 0);
    }

    #[test]
    fn large_positions_leave_room() {
        let mut conversation = with_messages(0);
        conversation.deliver(message(1_234_567, "b", &"x".repeat(20)));
        let rows = shown(&conversation, 9);
        assert_eq!(rows[0], format!("1234567    1234567 b │ {}", "x".repeat(17)));
        assert_eq!(rows[1], "                     │ xxx");
    }

    #[test]
    fn search_moves_backwards() {
        let mut conversation = with_messages(30);
        let mut search = |again| conversation.search("NO 1", again, WIDTH, 4);
        assert_eq!(search(false), Some(19));
        assert_eq!(search(true), Some(18));
        assert_eq!(search(false), Some(19));
        assert!(shown(&conversation, 4).contains(&" 19      19 b │ no 19".to_owned()));
        assert_eq!(conversation.search("nowhere", false, WIDTH, 4), None);
    }

    #[test]
    fn text_is_confirmed_in_new_group() {
        let mut conversation = with_messages(3);
        conversation.submit("first");
        conversation.switch_group();
        conversation.on_sent(Ok(1));
        conversation.deliver(message(1, "a", "first"));
        assert_eq!(shown(&conversation, 1), ["  1 ✓     1 a │ first"]);
    }

    #[test]
    fn history_is_limited() {
        let mut conversation = with_messages(10);
        conversation.scroll_up(5, WIDTH, 3);
        let more = ITEMS_MAX as u64 + 50;
        (11..=more).for_each(|n| conversation.deliver(message(n, "b", "x")));
        assert_eq!((conversation.items.len(), conversation.numbers.len()), (ITEMS_MAX, ITEMS_MAX));
        // The visible rows were dropped.
        assert_eq!(shown(&conversation, 1), ["   51       51 b │ x"]);
        conversation.scroll_up(1, WIDTH, 3);
        conversation.scroll_down(1, WIDTH);
        assert_eq!(shown(&conversation, 1), ["   54       54 b │ x"]);
    }
}
