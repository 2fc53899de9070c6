//! Passes deliveries to the application, and reports to the core what it has read.

use super::Driver;
use crate::delivered::{Delivered, Items, SnapshotRequest};
use bytes::Bytes;
use roundelay_core::{multicast, stack::Command};
use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::sync::oneshot;

/// The driver's side of the stream of deliveries.
#[derive(Default)]
pub(super) struct ReaderState {
    /// Whether deliveries are kept for a reader.
    pub(super) is_active: bool,
    /// The items of this batch.
    pub(super) delivered: Items,
    /// The size of the deliveries that count as read, because there is no reader.
    pub(super) unclaimed: usize,
    /// The position of a requested snapshot, and the answer of the application.
    pub(super) snapshot: Option<(u64, oneshot::Receiver<Bytes>)>,
}

impl Driver {
    /// Reports bytes as read to the core, and notices the first and the last reader.
    pub(super) fn on_read(&mut self, mut bytes: usize) {
        let has_reader = self.shared.unread.has_reader();
        if has_reader && !self.reader.is_active {
            self.begin_reading();
        }
        if !has_reader && self.reader.is_active {
            let waiting = self.reader.delivered.drain(..).map(|(_, bytes)| bytes);
            bytes += waiting.sum::<usize>() + self.shared.unread.clear();
        }
        self.reader.is_active = has_reader;
        if bytes > 0 {
            self.command(Command::Order(multicast::Command::Read { bytes }));
        }
    }

    /// Gives a new reader the retained messages from its position on, and the view at the right place.
    fn begin_reading(&mut self) {
        let Some(order) = self.node.order() else { return };
        let unread = &self.shared.unread;
        let mut view = self.installed.clone().filter(|it| it.view.number > unread.last_view());
        // The size is 0, because all of this has already counted as read.
        let mut push = |item| self.reader.delivered.push_back((item, 0));
        let next = unread.next();
        let first = order.history(next).next().map_or(order.position() + 1, |it| it.position);
        if first > next {
            // Without this notice, the reader would wait forever for messages that are gone.
            let mut from = next;
            if let Some(view) = view.take_if(|view| view.position < first - 1) {
                if from <= view.position {
                    push(Delivered::Missed { from, to: view.position });
                    from = view.position + 1;
                }
                push(Delivered::View(view));
            }
            push(Delivered::Missed { from, to: first - 1 });
        }
        for delivery in order.history(next) {
            if let Some(view) = view.take_if(|view| view.position < delivery.position) {
                push(Delivered::View(view));
            }
            push(Delivered::Message(delivery.clone()));
        }
        if let Some(view) = view {
            push(Delivered::View(view));
        }
    }

    /// Passes an item to the reader. Without a reader, it counts as read.
    pub(super) fn deliver(&mut self, delivered: Delivered, bytes: usize) {
        if self.reader.is_active {
            self.reader.delivered.push_back((delivered, bytes));
        } else {
            self.reader.unclaimed += bytes;
        }
    }

    /// Asks the application for its state. Without a reader, dropping the request refuses it.
    pub(super) fn want_snapshot(&mut self, position: u64) {
        let (request, answer) = SnapshotRequest::new(position);
        self.deliver(Delivered::Snapshot(request), 0);
        self.reader.snapshot = Some((position, answer));
    }

    pub(super) fn poll_snapshot(&mut self, cx: &mut Context<'_>) -> Poll<(u64, Option<Bytes>)> {
        let Some((position, answer)) = &mut self.reader.snapshot else { return Poll::Pending };
        let answered = (*position, ready!(Pin::new(answer).poll(cx)).ok());
        self.reader.snapshot = None;
        Poll::Ready(answered)
    }

    /// Reports deliveries without a reader as read, so that senders do not have to wait.
    pub(super) fn report_unclaimed(&mut self) {
        while self.reader.unclaimed > 0 {
            let bytes = std::mem::take(&mut self.reader.unclaimed);
            self.command(Command::Order(multicast::Command::Read { bytes }));
        }
    }
}
