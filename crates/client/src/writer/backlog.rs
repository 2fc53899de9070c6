//! The lines of a pipe that have no answer yet. They outlast a connection to the agent.

use super::Channel;
use bytes::Bytes;
use std::{collections::VecDeque, convert::Infallible, future::pending};
use tokio::sync::{mpsc, watch};

/// No further line is read while this many lines, or bytes, have no answer.
const ORDERED_LINES_MAX: usize = 4096;
/// Enough to keep the pace while receipts cross a continent. An agent knows the ids of this many lines.
const PUBLISHED_LINES_MAX: usize = 65_536;
const BYTES_MAX: usize = 16 << 20;
const BATCH_LINES: usize = 1024;
const BATCH_BYTES: usize = 64 << 10;

#[derive(Debug)]
pub(super) struct Backlog(watch::Sender<State>);

#[derive(Debug, Default)]
struct State {
    lines: VecDeque<Bytes>,
    lines_max: usize,
    bytes: usize,
    /// The number of lines before these.
    answered: u64,
    /// How many of the lines were passed to the current call.
    under_way: usize,
}

impl Backlog {
    pub(super) fn new(channel: &Channel) -> Self {
        let is_ordered = matches!(channel, Channel::Order);
        let lines_max = if is_ordered { ORDERED_LINES_MAX } else { PUBLISHED_LINES_MAX };
        Self(watch::Sender::new(State { lines_max, ..State::default() }))
    }

    /// Adds lines, and waits until there is room for more.
    pub(super) async fn add(&self, mut lines: VecDeque<Bytes>) {
        while !lines.is_empty() {
            self.0.send_modify(|state| state.take_from(&mut lines));
            self.wait_until(State::has_room).await;
        }
    }

    /// Waits until all lines have their answers.
    pub(super) async fn answered(&self) {
        self.wait_until(|state| state.lines.is_empty()).await;
    }

    /// Passes the lines to a call in batches. No line waits for later ones.
    pub(super) async fn forward(&self, batches: mpsc::Sender<Vec<Bytes>>) -> Infallible {
        while let Ok(room) = batches.reserve().await {
            self.wait_until(|state| state.under_way < state.lines.len()).await;
            self.0.send_modify(|state| room.send(state.next_batch()));
        }

        // The answers of the call say why it has ended.
        pending().await
    }

    /// Waits until there is a line, and returns the first one.
    pub(super) async fn first(&self) -> Bytes {
        self.wait_until(|state| !state.lines.is_empty()).await;
        self.0.borrow().lines[0].clone()
    }

    /// Waits until the call has a line to answer.
    pub(super) async fn sent(&self) {
        self.wait_until(|state| state.under_way > 0).await;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.borrow().lines.is_empty()
    }

    pub(super) fn under_way(&self) -> u64 {
        self.0.borrow().under_way as u64
    }

    /// Removes lines that have got their answers.
    pub(super) fn finish(&self, count: usize) {
        self.0.send_modify(|state| {
            let count = count.min(state.lines.len());
            state.bytes -= state.lines.drain(..count).map(|line| line.len()).sum::<usize>();
            state.answered += count as u64;
            state.under_way = state.under_way.saturating_sub(count);
        });
    }

    /// Notes that the lines that were under way have to be sent again.
    pub(super) fn take_back(&self) {
        self.0.send_modify(|state| state.under_way = 0);
    }

    /// Names the lines that are under way or `in_doubt` from an earlier call, or else the next one.
    pub(super) fn describe(&self, noun: &str, in_doubt: u64) -> String {
        let state = self.0.borrow();
        let first = state.answered + 1;
        let last = state.answered + in_doubt.max(state.under_way as u64);

        if last > first { format!("{noun}s {first} to {last}") } else { format!("{noun} {first}") }
    }

    async fn wait_until(&self, condition: impl FnMut(&State) -> bool) {
        drop(self.0.subscribe().wait_for(condition).await.expect("`self` holds the sender"));
    }
}

impl State {
    fn take_from(&mut self, lines: &mut VecDeque<Bytes>) {
        while let Some(line) = lines.pop_front_if(|_| self.has_room()) {
            self.bytes += line.len();
            self.lines.push_back(line);
        }
    }

    fn has_room(&self) -> bool {
        self.lines.len() < self.lines_max && self.bytes < BYTES_MAX
    }

    fn next_batch(&mut self) -> Vec<Bytes> {
        let mut bytes = 0;
        let fitting = self.lines.range(self.under_way..).take(BATCH_LINES).take_while(|line| {
            let has_room = bytes < BATCH_BYTES;
            bytes += line.len();
            has_room
        });

        let batch: Vec<Bytes> = fitting.cloned().collect();
        self.under_way += batch.len();
        batch
    }
}
