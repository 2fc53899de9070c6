//! Reads the durable log after a restart (T9).

use super::{
    gather::PreviousView,
    history::History,
    stream::{Limits, Received, Stream},
    types::{Config, Cut, Delivery, Line, LogEntry},
};
use crate::view::{View, is_successor};
use alloc::{boxed::Box, vec, vec::Vec};

/// The logged messages of a view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Segment {
    pub(super) view: View,
    /// For each member, the last sequence that was delivered before `start`.
    begins: Vec<u64>,
    /// The last position before the segment.
    pub(super) start: u64,
    /// The position in the last mark of the view, or 0.
    marked: u64,
    /// For each member, the last messages up to `begins`, which other members may still need.
    before: Vec<Vec<Received>>,
    /// For each member, the messages after `begins`.
    messages: Vec<Vec<Received>>,
}

impl Segment {
    pub(super) fn new(view: View, begins: Vec<u64>, start: u64) -> Self {
        let before = vec![Vec::new(); view.len()];
        let messages = vec![Vec::new(); view.len()];
        Self { view, begins, start, marked: 0, before, messages }
    }

    /// The last position that the log proves to be delivered.
    pub(super) fn delivered(&self) -> u64 {
        self.marked.max(self.start)
    }

    fn received(&self, sender: usize) -> u64 {
        self.begins[sender] + self.messages[sender].len() as u64
    }

    /// Adds a message. Returns false if one before it is missing.
    fn push(&mut self, sender: usize, sequence: u64, message: Received) -> bool {
        if sender >= self.messages.len() || sequence > self.received(sender) + 1 {
            return false;
        }

        if sequence <= self.begins[sender] {
            self.before[sender].push(message);
        } else if sequence > self.received(sender) {
            self.messages[sender].push(message);
        }
        true
    }

    /// Whether `view` follows this one at `cut`, and the segment has all messages up to there.
    pub(super) fn ends_with(&self, view: &View, cut: &Cut) -> bool {
        let n = self.view.len();
        let contains_end = |sender: usize| {
            (self.begins[sender]..=self.received(sender)).contains(&cut.ends[sender])
        };

        is_successor(self.view.number, view.number)
            && !cut.lost
            && cut.ends.len() == n
            && (0..n).all(contains_end)
    }

    /// Drops the messages beyond the end of the view.
    pub(super) fn truncate(&mut self, ends: &[u64]) {
        for ((messages, begin), end) in self.messages.iter_mut().zip(&self.begins).zip(ends) {
            messages.truncate(end.saturating_sub(*begin) as usize);
        }
    }

    /// The messages after `position` in their order. Messages that are not in the log may precede
    /// them, unless the node had delivered them.
    pub(super) fn deliveries(&self, position: u64) -> impl Iterator<Item = Delivery> {
        let mut order = Vec::new();
        for (sender, messages) in self.messages.iter().enumerate() {
            for (index, message) in messages.iter().enumerate() {
                order.push((message.time, sender, index));
            }
        }
        order.sort_unstable();

        let skipped = position.saturating_sub(self.start) as usize;
        let rest = order.into_iter().enumerate().skip(skipped);
        rest.map(move |(offset, (time, sender, index))| Delivery {
            position: self.start + offset as u64 + 1,
            time,
            sender: self.view.members[sender].id,
            incarnation: self.view.members[sender].incarnation,
            sequence: self.begins[sender] + index as u64 + 1,
            payload: self.messages[sender][index].payload.clone(),
        })
    }

    /// The messages as received from each member. Those up to `begins` are delivered.
    pub(super) fn streams(&self, clock: u64) -> Vec<Stream> {
        (0..self.view.len()).map(|sender| self.stream(sender, clock)).collect()
    }

    fn stream(&self, sender: usize, clock: u64) -> Stream {
        let before = &self.before[sender];
        let begin = self.begins[sender].saturating_sub(before.len() as u64);
        let mut stream = Stream::beginning(begin, clock);

        for Received { time, payload } in before {
            stream.push(*time, payload.clone());
            stream.deliver();
        }
        for Received { time, payload } in &self.messages[sender] {
            stream.push(*time, payload.clone());
        }

        stream
    }

    /// The messages that other members may need after the view has ended at `cut`.
    pub(super) fn previous(&self, cut: &Cut, config: &Config) -> PreviousView {
        let mut streams = self.streams(cut.clock);
        for stream in &mut streams {
            while stream.deliver().is_some() {}
        }

        let limits = Limits::new(config, self.view.len());
        let View { number, ref members, .. } = self.view;
        let members = members.iter().map(|member| member.id).collect();
        PreviousView { number, members, streams }.without_stable(&cut.stable, &limits)
    }
}

/// The state that the entries of a log lead to.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Replay {
    pub(super) history: History,
    /// The last known position.
    pub(super) position: u64,
    pub(super) clock: u64,
    /// The last view that began.
    pub(super) segment: Option<Segment>,
    /// The view before it, if the log contains all of it.
    pub(super) ended: Option<(Segment, Box<Cut>)>,
    /// Whether the log has everything that the node may have acknowledged in the last view.
    pub(super) is_complete: bool,
    /// Messages of a view whose beginning has not been read yet.
    early: Vec<(usize, u64, Received)>,
}

impl Replay {
    pub(super) fn new(entries: Vec<LogEntry>, history: History) -> Self {
        let mut replay = Self {
            history,
            position: 0,
            clock: 0,
            segment: None,
            ended: None,
            is_complete: true,
            early: Vec::new(),
        };

        let first = entries.first().map_or(1, |entry| entry.number);
        for entry in entries {
            replay.read(entry.line, first);
        }

        // A trimmed log must still say which view its messages belong to.
        let has_beginning = first == 1 || replay.segment.is_some();
        replay.is_complete &= replay.early.is_empty() && has_beginning;
        replay
    }

    /// Delivers the messages of the last view, as far as the earlier instance has marked them as delivered (T12).
    pub(super) fn deliver_marked(&mut self, guesses_order: bool) {
        let Some(segment) = &self.segment else { return };

        // Messages after the mark have no known position. Suppose A and B each send at time 1, and
        // A's message never reaches B. A's comes first in the order, and other members may have
        // delivered it. If B delivered its whole log, it would put its own message at that
        // position.
        let last = if guesses_order {
            segment.start + segment.deliveries(0).count() as u64
        } else {
            segment.marked
        };
        if last > self.position {
            self.deliver_until(last);
        }
    }

    /// Reads one line of a log whose first entry has the number `first`.
    fn read(&mut self, line: Line, first: u64) {
        match line {
            Line::Began { view, cut, position } => self.on_began(*view, cut, position),
            Line::Mark { view, delivered, position, since } => {
                let has_needed_entries = first <= since + 1;
                if let Some(segment) = &mut self.segment {
                    segment.marked = position;
                } else if self.is_complete && has_needed_entries {
                    self.begin_at_mark(*view, delivered, position);
                }
            }
            Line::Message { sender, sequence, time, payload } => {
                self.clock = self.clock.max(time);
                self.on_message(usize::from(sender), sequence, Received { time, payload });
            }
            Line::Learned(delivery) => {
                self.clock = self.clock.max(delivery.time);
                self.deliver_until(delivery.position.saturating_sub(1));
                self.push(delivery);
            }
            Line::Missed { from, to } => {
                self.deliver_until(from.saturating_sub(1));
                self.skip_to(to);
            }
            Line::Unlogged => {
                self.segment = None;
                self.is_complete = false;
            }
        }
    }

    /// Begins in the middle of a view, whose beginning the log no longer contains.
    fn begin_at_mark(&mut self, view: View, delivered: Vec<u64>, position: u64) {
        self.skip_to(position);
        self.segment = Some(Segment::new(view, delivered, position));

        for (sender, sequence, message) in core::mem::take(&mut self.early) {
            self.on_message(sender, sequence, message);
        }
    }

    fn on_began(&mut self, view: View, cut: Box<Cut>, position: u64) {
        self.clock = self.clock.max(cut.clock);

        let closes = self.segment.as_ref().is_some_and(|segment| segment.ends_with(&view, &cut));
        if closes && let Some(segment) = &mut self.segment {
            segment.truncate(&cut.ends);
        }
        self.deliver_until(position);

        let before = self.segment.replace(Segment::new(view, cut.begins.clone(), cut.position));
        self.ended = if closes { before.map(|segment| (segment, cut)) } else { None };
        self.is_complete = true;
        self.early.clear();
    }

    fn on_message(&mut self, sender: usize, sequence: u64, message: Received) {
        let Some(segment) = &mut self.segment else {
            self.early.push((sender, sequence, message));
            return;
        };

        let is_contiguous = segment.push(sender, sequence, message);
        if !is_contiguous {
            // The missing message may have been acknowledged, and may be ordered first.
            self.segment = None;
            self.is_complete = false;
        }
    }

    /// Delivers the messages of the view up to `position`.
    fn deliver_until(&mut self, position: u64) {
        if let Some(segment) = self.segment.take() {
            // A member that was behind has delivered nothing of the view.
            let more = position.saturating_sub(self.position) as usize;
            if more > 0 && self.position >= segment.start {
                for delivery in segment.deliveries(self.position).take(more) {
                    self.push(delivery);
                }
            }
            self.segment = Some(segment);
        }

        self.skip_to(position);
    }

    fn push(&mut self, delivery: Delivery) {
        self.position = delivery.position;
        self.history.push(delivery);
    }

    /// Continues after `position`. A smaller one than before belongs to another group.
    fn skip_to(&mut self, position: u64) {
        if position < self.position {
            self.history.clear();
        }
        self.position = position;
    }
}
