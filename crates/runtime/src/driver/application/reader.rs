//! The driver's side of the stream of deliveries.

use crate::{
    delivered::{Delivered, Item, Items, SnapshotRequest, Unread},
    driver::labels::Labels,
    event::Installed,
    label::Facts,
};
use bytes::Bytes;
use roundelay_core::multicast::{DELIVERY_OVERHEAD, Delivery, Multicast};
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
    /// A view that begins with a loss, while the messages from before the loss still arrive (T12).
    loss: Option<Arc<Installed>>,
    /// The position of a requested snapshot, and the answer of the application.
    snapshot: Option<(u64, oneshot::Receiver<Bytes>)>,
}

impl Reader {
    pub(super) fn new(uses_snapshots: bool) -> Self {
        // An application with snapshots needs all deliveries, so they wait for its first reader.
        Self {
            is_active: uses_snapshots,
            batch: Items::new(),
            unclaimed: 0,
            loss: None,
            snapshot: None,
        }
    }

    /// Passes on a view. One with a loss waits for its gap, so that the application sees where the loss begins.
    pub(super) fn on_view(&mut self, installed: Arc<Installed>, is_behind: bool) {
        self.announce_loss();

        if installed.loss && is_behind {
            self.loss = Some(installed);
        } else {
            self.deliver(Delivered::View(installed), 0);
        }
    }

    pub(super) fn on_missed(&mut self, from: u64, to: u64) {
        if self.loss.as_ref().is_some_and(|view| view.position <= to) {
            self.announce_loss();
        }
        self.deliver(Delivered::Missed { from, to }, 0);
    }

    pub(super) fn on_message(&mut self, delivery: Delivery, facts: Facts) {
        let position = delivery.position;
        let bytes = delivery.payload.len() + DELIVERY_OVERHEAD;
        self.push(Item { delivered: Delivered::Message(delivery), bytes, facts });

        if self.loss.as_ref().is_some_and(|view| view.position <= position) {
            self.announce_loss();
        }
    }

    pub(super) fn announce_loss(&mut self) {
        if let Some(view) = self.loss.take() {
            self.deliver(Delivered::View(view), 0);
        }
    }

    /// Like [`Reader::push`], for an item without a label.
    pub(super) fn deliver(&mut self, delivered: Delivered, bytes: usize) {
        self.push(Item { delivered, bytes, facts: Facts::default() });
    }

    /// Adds an item to the batch. Without a reader, it counts as read.
    fn push(&mut self, item: Item) {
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
            let unread_view = installed.filter(|installed| {
                installed.view.number > unread.last_view() && self.loss.is_none()
            });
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
        mut next: u64,
        mut view: Option<Arc<Installed>>,
    ) {
        for delivery in order.history(next) {
            self.replay_gap(next, delivery.position - 1, &mut view);
            if let Some(view) = take_view_before(&mut view, delivery.position) {
                self.deliver(Delivered::View(view), 0);
            }

            // The size is 0, because the message has already counted as read.
            let facts = labels.facts_of(delivery).cloned().unwrap_or_default();
            self.push(Item { delivered: Delivered::Message(delivery.clone()), bytes: 0, facts });
            next = delivery.position + 1;
        }

        self.replay_gap(next, order.position(), &mut view);
        if let Some(view) = view {
            self.deliver(Delivered::View(view), 0);
        }
    }

    /// Reports these positions as missed, if there are any. The reader would otherwise wait for them for ever.
    fn replay_gap(&mut self, mut from: u64, to: u64, view: &mut Option<Arc<Installed>>) {
        if from > to {
            return;
        }

        if let Some(loss) = view.take_if(|view| view.loss && view.position <= to) {
            self.deliver(Delivered::View(loss), 0);
        } else if let Some(view) = take_view_before(view, to) {
            if from <= view.position {
                self.deliver(Delivered::Missed { from, to: view.position }, 0);
                from = view.position + 1;
            }
            self.deliver(Delivered::View(view), 0);
        }
        self.deliver(Delivered::Missed { from, to }, 0);
    }
}

/// Takes the view if it begins before the message at this position.
fn take_view_before(view: &mut Option<Arc<Installed>>, position: u64) -> Option<Arc<Installed>> {
    view.take_if(|view| view.position < position)
}
