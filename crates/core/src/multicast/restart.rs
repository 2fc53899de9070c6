//! Continues after a restart: delivers the logged order again, and returns to the last view (T9).

use super::{
    history::History,
    journal::Journal,
    replay::{Replay, Segment},
    state::{Cx, Order},
    types::{Cut, Event, Line, LogEntry},
};
use crate::{
    mutation::RestartMutation,
    view::{Saved, Value, View},
};
use alloc::{boxed::Box, vec::Vec};

impl Order {
    pub(super) fn on_start(&mut self, saved: Saved, cx: &mut Cx<'_>) {
        self.is_record_blank = saved.record.is_blank();
        if self.config.durable {
            self.read_log(saved.log, &saved.record.installed, cx);
        }
    }

    /// Keeps the messages that the application has yet to save.
    pub(super) fn on_keep(&mut self, after: u64) {
        // Suppose all members deliver a burst that is longer than the history, and lose power before their applications
        // have saved it. The logs would be trimmed to the history, and no disk would have the beginning of the burst.
        self.history.keep(after, core::mem::take(&mut self.logged));
    }

    /// Delivers the last messages of the log again.
    fn read_log(&mut self, entries: Vec<LogEntry>, installed: &Value, cx: &mut Cx<'_>) {
        let mut replay = self.open_log(entries, installed);
        // Only the marked messages have a known position (T12): see `deliver_marked`.
        replay.deliver_marked(cx.omits(RestartMutation::GuessesOrder));
        self.clock = replay.clock;

        let last = replay
            .segment
            .as_ref()
            .filter(|it| it.view == installed.view && it.delivered() > installed.order.position);
        self.delivered_again = last.map(|segment| (segment.view.number, segment.delivered()));

        let mut history = core::mem::replace(&mut replay.history, History::new(&self.config));
        self.logged = history.since(0).cloned().collect();
        history.keep(u64::MAX, Vec::new());
        for delivery in history.since(0) {
            self.report_gap_until(delivery.position - 1, cx);
            self.deliver(delivery.clone(), cx);
        }
        self.report_gap_until(replay.position, cx);

        let ended = replay.ended.take();
        self.previous = ended.map(|(segment, cut)| segment.previous(&cut, &self.config));

        // Unless the record has a view that lists this node, no member relies on what the log contains.
        let has_view =
            installed.view.number > 0 && installed.view.position(self.config.me).is_some();
        self.replay = if has_view { Some(Box::new(replay)) } else { None };
    }

    /// Skips the positions up to `to` that the log lacks, if there are any.
    fn report_gap_until(&mut self, to: u64, cx: &mut Cx<'_>) {
        if self.position < to {
            cx.emit(Event::Missed { from: self.position + 1, to });
            self.position = to;
        }
    }

    /// Continues the journal after these entries, and returns the state that they lead to.
    fn open_log(&mut self, entries: Vec<LogEntry>, installed: &Value) -> Replay {
        let mut history = History::new(&self.config);
        history.keep(0, Vec::new());
        if !is_foreign(&entries, installed) {
            self.journal = Some(Journal::restored(&entries, self.anchor_interval()));
            return Replay::new(entries, history);
        }

        let last = entries.last().map_or(0, |entry| entry.number);
        self.journal = Some(Journal::after(last));

        // If the log has messages, it is missing the beginning of their view.
        let is_message =
            |entry: &LogEntry| matches!(entry.line, Line::Message { .. } | Line::Unlogged);
        let mut replay = Replay::new(Vec::new(), history);
        replay.is_complete &= !entries.iter().any(is_message);
        replay
    }

    /// Returns to the view of an earlier instance. Returns its messages if the log has everything
    /// that the instance may have acknowledged.
    pub(super) fn resume_view(
        &mut self,
        view: &View,
        cut: &Cut,
        cx: &mut Cx<'_>,
    ) -> Option<Segment> {
        let replay = self.replay.take().filter(|replay| replay.is_complete)?;
        let Some(mut segment) = replay.segment else { return self.begin_segment(view, cut, cx) };
        let was_behind = self.position < segment.start;

        if segment.view == *view {
            if let Some(journal) = &mut self.journal {
                journal.resume(view);
            }
            // A member that was behind has acknowledged nothing.
            return if was_behind { None } else { Some(segment) };
        }

        if segment.view.number >= view.number {
            return None; // The log is from another group.
        }

        // The view was installed, but its beginning was not logged.
        if segment.ends_with(view, cut) && !was_behind {
            segment.truncate(&cut.ends);
            for delivery in segment.deliveries(self.position) {
                self.deliver(delivery, cx);
            }
            self.previous = Some(segment.previous(cut, &self.config));
        }

        self.begin_segment(view, cut, cx)
    }

    /// Begins a view without acknowledged messages. Returns an empty segment if this node has
    /// everything from before it.
    pub(super) fn begin_segment(
        &mut self,
        view: &View,
        cut: &Cut,
        cx: &mut Cx<'_>,
    ) -> Option<Segment> {
        if self.position < cut.position || cut.lost {
            return None;
        }

        if let Some(journal) = &mut self.journal {
            cx.append(journal.begin(view, cut, self.position));
        }
        Some(Segment::new(view.clone(), cut.begins.clone(), cut.position))
    }
}

/// Whether the log may contain the order of another group. This happens if the earlier instance had
/// caught up with that group, and ended before it logged the first view of its own.
fn is_foreign(entries: &[LogEntry], installed: &Value) -> bool {
    let Value { view, order: cut, .. } = installed;
    let is_first_view = view.number > 0 && cut.is_bootstrap();

    is_first_view && !entries.iter().any(|entry| entry.line.view() == Some(view))
}
