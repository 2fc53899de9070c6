//! The driver's side of the stream of deliveries.

use crate::{
    delivered::{Delivered, Item, Items, SnapshotRequest, Unread},
    driver::labels::Labels,
    event::Installed,
    label::Facts,
};
use bytes::Bytes;
use roundelay_core::multicast::Multicast;
use std::{
    mem,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::sync::oneshot;

pub(super) struct Reader {
    /// Whether deliveries are kept for a reader.
    is_active: bool,
    /// The items of this batch.
    batch: Items,
    /// The size of the deliveries that count as read, because there is no reader.
    unclaimed: usize,
    /// The position of a requested snapshot, and the answer of the application.
    snapshot: Option<(u64, oneshot::Receiver<Bytes>)>,
}

impl Reader {
    pub(super) fn new(uses_snapshots: bool) -> Self {
        // An application with snapshots needs all deliveries, so they wait for its first reader.
        Self { is_active: uses_snapshots, batch: Items::new(), unclaimed: 0, snapshot: None }
    }

    /// Like [`Reader::push`], for an item without a label.
    pub(super) fn deliver(&mut self, delivered: Delivered, bytes: usize) {
        self.push(Item { delivered, bytes, facts: Facts::default() });
    }

    /// Adds an item to the batch. Without a reader, it counts as read.
    pub(super) fn push(&mut self, item: Item) {
        if self.is_active {
            self.batch.push_back(item);
        } else {
            self.unclaimed += item.bytes;
        }
    }

    /// Passes the batch to the application. Returns whether it had any items.
    pub(super) fn flush(&mut self, unread: &Unread) -> bool {
        if self.batch.is_empty() {
            return false;
        }

        unread.append(&mut self.batch);
        true
    }

    pub(super) fn take_unclaimed(&mut self) -> Option<usize> {
        match mem::take(&mut self.unclaimed) {
            0 => None,
            bytes => Some(bytes),
        }
    }

    /// Notices the first and the last reader. Returns the size of the items that the last one has left unread.
    pub(super) fn update(
        &mut self,
        unread: &Unread,
        order: Option<&Multicast>,
        labels: &Labels,
        installed: Option<&Arc<Installed>>,
    ) -> usize {
        let was_active = self.is_active;
        self.is_active = unread.has_reader();

        if was_active && !self.is_active {
            return self.discard(unread);
        }

        if !was_active
            && self.is_active
            && let Some(order) = order
        {
            let unread_view =
                installed.filter(|installed| installed.view.number > unread.last_view());
            self.replay(order, labels, unread.next(), unread_view.cloned());
        }
        0
    }

    /// Asks the application for its state. Without a reader, dropping the request refuses it.
    pub(super) fn request_snapshot(&mut self, position: u64) {
        let (request, answer) = SnapshotRequest::new(position);
        self.deliver(Delivered::Snapshot(request), 0);
        self.snapshot = Some((position, answer));
    }

    pub(super) fn poll_snapshot(&mut self, cx: &mut Context<'_>) -> Poll<(u64, Option<Bytes>)> {
        let Some((position, answer)) = &mut self.snapshot else { return Poll::Pending };
        let position = *position;
        let state = ready!(Pin::new(answer).poll(cx)).ok();

        self.snapshot = None;
        Poll::Ready((position, state))
    }

    /// Drops all unread items, and returns how many bytes to report to the core as read.
    fn discard(&mut self, unread: &Unread) -> usize {
        let in_batch: usize = self.batch.drain(..).map(|item| item.bytes).sum();
        in_batch + unread.clear()
    }

    /// Gives a new reader the retained messages from position `next` on, and the view at the right place.
    fn replay(
        &mut self,
        order: &Multicast,
        labels: &Labels,
        next: u64,
        mut view: Option<Arc<Installed>>,
    ) {
        // The size is 0, because all of this has already counted as read.
        let mut push = |delivered, facts: Option<&Facts>| {
            let facts = facts.cloned().unwrap_or_default();
            self.batch.push_back(Item { delivered, bytes: 0, facts });
        };

        let oldest = order.history(next).next();
        let first_retained = oldest.map_or(order.position() + 1, |delivery| delivery.position);
        if first_retained > next {
            // Without this notice, the reader would wait forever for messages that are gone.
            let last_missed = first_retained - 1;
            let mut from = next;
            if let Some(view) = take_view_before(&mut view, last_missed) {
                if from <= view.position {
                    push(Delivered::Missed { from, to: view.position }, None);
                    from = view.position + 1;
                }
                push(Delivered::View(view), None);
            }
            push(Delivered::Missed { from, to: last_missed }, None);
        }

        for delivery in order.history(next) {
            if let Some(view) = take_view_before(&mut view, delivery.position) {
                push(Delivered::View(view), None);
            }
            push(Delivered::Message(delivery.clone()), labels.facts_of(delivery));
        }

        if let Some(view) = view {
            push(Delivered::View(view), None);
        }
    }
}

/// Takes the view if it begins before the message at this position.
fn take_view_before(view: &mut Option<Arc<Installed>>, position: u64) -> Option<Arc<Installed>> {
    view.take_if(|view| view.position < position)
}
