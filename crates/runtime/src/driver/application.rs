//! Passes the events of the core to the application: to callers, subscribers, and the reader of the deliveries.
//!
//! A caller gets its answer at once. Subscribers and the reader are woken once for many items.

mod reader;
mod replies;

use super::labels::Labels;
use crate::{
    delivered::Delivered,
    error::{Loss, PublishError, SendError},
    event::{Event, Installed},
    lease::Grant,
    mailbox::Subscribers,
    rumor::{Lagged, Reach, Rumor, RumorItem},
    shared::Shared,
};
use bytes::Bytes;
use reader::Reader;
use replies::Replies;
use roundelay_core::{
    NodeId, bootstrap, gossip,
    multicast::{self, DELIVERY_OVERHEAD},
    stack::Stack,
    tokenring,
};
use std::{
    mem,
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll},
};

pub(super) struct Application {
    replies: Replies,
    reader: Reader,
    /// The current view, while this node is a member of it.
    installed: Option<Arc<Installed>>,
    /// Whether subscribers have got events since they were last woken.
    has_new_events: bool,
    /// Whether subscribers have got rumors since they were last woken.
    has_new_rumors: bool,
    /// Whether the core also emits rumors in FIFO order.
    is_fifo_on: bool,
    shared: Arc<Shared>,
}

impl Application {
    pub(super) fn new(uses_snapshots: bool, shared: Arc<Shared>) -> Self {
        Self {
            replies: Replies::default(),
            reader: Reader::new(uses_snapshots),
            installed: None,
            has_new_events: false,
            has_new_rumors: false,
            is_fifo_on: false,
            shared,
        }
    }

    pub(super) fn replies(&mut self) -> &mut Replies {
        &mut self.replies
    }

    /// Queues an event for the application. Its subscribers are woken at the end of the batch.
    pub(super) fn emit(&mut self, event: &Event) {
        self.shared.events.push(event, 0);
        self.has_new_events = true;
    }

    /// Wakes the subscribers that have new events or rumors. Returns whether there were rumors.
    pub(super) fn wake_subscribers(&mut self) -> bool {
        if mem::take(&mut self.has_new_events) {
            self.shared.events.wake();
        }

        let has_rumors = mem::take(&mut self.has_new_rumors);
        if has_rumors {
            self.shared.rumors.wake();
            self.shared.fifo_rumors.wake();
        }
        has_rumors
    }
}

// The group.
impl Application {
    pub(super) fn is_member(&self) -> bool {
        self.installed.is_some()
    }

    pub(super) fn on_bootstrap(&mut self, event: bootstrap::Event) {
        if let bootstrap::Event::Refused(error) = &event
            && self.replies.starts().refuse(error)
        {
            // The caller of `start_group` reports the error.
            return;
        }

        self.emit(&Event::Founding(event));
    }

    pub(super) fn on_view(&mut self, installed: Installed, is_behind: bool) {
        let view = &installed.view;
        for member in view.members.iter() {
            self.shared.learn(&member.name);
        }
        self.shared.installed.send_replace(Some(view.clone()));

        self.replies.forces().on_view(view);
        self.replies.starts().on_view(view);

        let installed = Arc::new(installed);
        self.reader.on_view(Arc::clone(&installed), is_behind);
        self.emit(&Event::View(Arc::clone(&installed)));
        self.installed = Some(installed);
    }

    pub(super) fn on_out(&mut self, left: bool, slow: bool) {
        self.reader.announce_loss();
        self.installed = None;
        self.shared.installed.send_replace(None);
        self.emit(&Event::Out { left, slow });
    }
}

// Locks.
impl Application {
    pub(super) fn on_lock(&mut self, event: tokenring::Event) {
        match event {
            tokenring::Event::Granted { ticket, fence, slot, .. } => {
                self.replies.on_granted(ticket, Grant { fence, slot });
            }
            tokenring::Event::Released { ticket, .. } => self.replies.on_released(ticket),
            tokenring::Event::Refused { ticket, reason, .. } => {
                self.replies.on_lock_refused(ticket, reason);
            }
            tokenring::Event::Lost { ticket, reason, .. } => {
                self.shared.lease.lose(ticket, Loss::from(reason));
                self.emit(&Event::Lock(event));
            }
            event => self.emit(&Event::Lock(event)),
        }
    }
}

// The total order.
impl Application {
    pub(super) fn on_order(&mut self, event: multicast::Event, labels: &mut Labels) {
        match event {
            multicast::Event::Delivered(delivery) => {
                let facts = labels.on_delivered(&delivery);
                self.reader.on_message(delivery, facts);
            }
            multicast::Event::Sent { ticket, position } => self.replies.on_sent(ticket, position),
            multicast::Event::Refused { ticket, reason } => self.refuse_send(ticket, reason),
            multicast::Event::Missed { from, to } => self.reader.on_missed(from, to),
            multicast::Event::Restored { position, state } => {
                let bytes = state.len() + DELIVERY_OVERHEAD;
                self.reader.deliver(Delivered::Restored { position, state }, bytes);
            }
            multicast::Event::SnapshotWanted { position } => self.reader.request_snapshot(position),
            // The core consumes the other events itself.
            _ => {}
        }
    }

    /// Reports that a message was not sent, or that its fate is unknown.
    pub(super) fn refuse_send(&mut self, ticket: u64, reason: multicast::Refusal) {
        let error = SendError::from_refusal(reason, &self.shared.limits);

        match self.replies.take_send(ticket) {
            Some(receipt) => _ = receipt.answer(Err(error)),
            None => self.emit(&Event::NotSent(error)),
        }
    }

    /// Passes the deliveries of this batch to the reader. Returns whether there were any.
    pub(super) fn wake_reader(&mut self) -> bool {
        self.reader.flush(&self.shared.unread)
    }

    /// Notices the first and the last reader. Returns the size of the deliveries that the last one has left unread.
    pub(super) fn update_reader(&mut self, stack: &Stack, labels: &Labels) -> usize {
        self.reader.update(&self.shared.unread, stack.order(), labels, self.installed.as_ref())
    }

    /// Returns the size of the deliveries that have found no reader since the last call, unless it is 0.
    pub(super) fn take_unclaimed(&mut self) -> Option<usize> {
        self.reader.take_unclaimed()
    }

    /// Polls for a requested snapshot and its position. The state is `None` if the application has refused.
    pub(super) fn poll_snapshot(&mut self, cx: &mut Context<'_>) -> Poll<(u64, Option<Bytes>)> {
        self.reader.poll_snapshot(cx)
    }
}

// Gossip.
impl Application {
    pub(super) fn on_rumor(&mut self, rumor: gossip::Heard) {
        self.shared.learn(&rumor.name);

        push_rumor(&self.shared.rumors, rumor);
        self.has_new_rumors = true;
    }

    /// Passes on the next rumor of its origin, which follows a gap of `missed` rumors.
    pub(super) fn on_fifo_rumor(&mut self, missed: u64, rumor: gossip::Heard) {
        if missed > 0 {
            self.shared.fifo_rumors.push(&Err(Lagged(missed)), 0);
        }

        push_rumor(&self.shared.fifo_rumors, rumor);
        self.has_new_rumors = true;
    }

    pub(super) fn refuse_rumor(&mut self, ticket: u64, reason: gossip::Refusal) {
        let error = PublishError::from_refusal(reason, &self.shared.limits);
        self.replies.on_publish_refused(ticket, error);
    }

    /// Reports how far a rumor of this node has spread.
    pub(super) fn on_reach(
        &mut self,
        sequence: u64,
        heard: usize,
        lacking: usize,
        missing: Vec<NodeId>,
    ) {
        let missing = missing.into_iter().map(|id| self.shared.name_of(id)).collect();
        self.replies.on_reach(sequence, &Reach { heard, lacking, missing });
    }

    /// Notices the first subscriber that wants FIFO order. Returns true if the core has to be told.
    pub(super) fn begin_fifo_if_wanted(&mut self) -> bool {
        let begins = !self.is_fifo_on && self.shared.wants_fifo.load(Ordering::SeqCst);
        if begins {
            self.is_fifo_on = true;
        }
        begins
    }

    /// Notices that no subscriber wants FIFO order any more. Returns true if the core has to be told.
    pub(super) fn end_fifo_if_unused(&mut self) -> bool {
        let ends = self.is_fifo_on && !self.shared.has_fifo_subscribers();
        if ends {
            self.is_fifo_on = false;
        }
        ends
    }
}

fn push_rumor(subscribers: &Subscribers<RumorItem>, heard: gossip::Heard) {
    let rumor = Rumor::from(heard);
    let bytes = rumor.payload.len() + size_of_val(rumor.block().ends());
    let count = rumor.topic.messages();
    subscribers.push_block(&Ok(rumor), bytes, count);
}
