//! The callers that wait for answers of the core.
//!
//! An answer that cannot be sent is dropped, because its caller has given up.

use crate::{
    batch::Receipt, error::PublishError, lease::Grant, request::Reply, rumor::Reach,
    values::RetainError,
};
use foldhash::fast::RandomState;
use roundelay_core::{
    NodeId, View, bootstrap, change::ForceError, holders, holds, scheduler, tokenring, values,
};
use std::{collections::HashMap, mem};
use tokio::sync::{mpsc, oneshot, watch};

#[derive(Default)]
pub(crate) struct Replies {
    locks: ByTicket<Result<Grant, tokenring::Refusal>>,
    releases: ByTicket<()>,
    sends: HashMap<u64, Receipt, RandomState>,
    publications: ByTicket<Result<u64, PublishError>>,
    values: ByTicket<Result<u64, RetainError>>,
    changes: ByTicket<values::Outcome>,
    jobs: ByTicket<scheduler::Answer>,
    holds: ByTicket<holds::Answer>,
    holders: HashMap<u64, mpsc::Sender<(NodeId, holders::Clients)>>,
    /// The callers that track a rumor, by its sequence number.
    followers: HashMap<u64, Vec<Follower>>,
    starts: ViewWaiters<bootstrap::StartError>,
    forces: ViewWaiters<ForceError>,
    /// Whether a request of this batch has succeeded. Its caller may send another one at once.
    has_answered: bool,
}

/// Callers that wait for one answer each.
type ByTicket<T> = HashMap<u64, oneshot::Sender<T>, RandomState>;

/// A caller that tracks how far a rumor has spread.
type Follower = watch::Sender<Option<Reach>>;

impl Replies {
    /// Returns whether a request has succeeded since the last call.
    pub(crate) fn take_answered(&mut self) -> bool {
        mem::take(&mut self.has_answered)
    }

    /// Returns the callers that want to create the group.
    pub(crate) fn starts(&mut self) -> &mut ViewWaiters<bootstrap::StartError> {
        &mut self.starts
    }

    /// Returns the callers that want to recover the group without a quorum.
    pub(crate) fn forces(&mut self) -> &mut ViewWaiters<ForceError> {
        &mut self.forces
    }
}

// Locks.
impl Replies {
    pub(crate) fn await_grant(&mut self, ticket: u64, reply: Reply<Grant, tokenring::Refusal>) {
        self.locks.insert(ticket, reply);
    }

    pub(crate) fn await_release(&mut self, ticket: u64, done: oneshot::Sender<()>) {
        self.releases.insert(ticket, done);
    }

    pub(crate) fn on_granted(&mut self, ticket: u64, grant: Grant) {
        // A caller that has given up is about to cancel its request.
        self.has_answered |= answer(&mut self.locks, ticket, Ok(grant));
    }

    pub(crate) fn on_released(&mut self, ticket: u64) {
        self.has_answered |= answer(&mut self.releases, ticket, ());
    }

    pub(crate) fn on_lock_refused(&mut self, ticket: u64, reason: tokenring::Refusal) {
        answer(&mut self.locks, ticket, Err(reason));
        // The refusal may also answer a release.
        self.on_released(ticket);
    }
}

// Jobs, and the holders of a lock.
impl Replies {
    pub(crate) fn await_job(&mut self, ticket: u64, reply: oneshot::Sender<scheduler::Answer>) {
        self.jobs.insert(ticket, reply);
    }

    pub(crate) fn await_holders(
        &mut self,
        ticket: u64,
        replies: mpsc::Sender<(NodeId, holders::Clients)>,
    ) {
        self.holders.insert(ticket, replies);
    }

    pub(crate) fn on_job_answer(&mut self, ticket: u64, result: scheduler::Answer) {
        answer(&mut self.jobs, ticket, result);
    }

    pub(crate) fn on_holders(&self, member: NodeId, clients: holders::Clients) {
        if let Some(replies) = self.holders.get(&clients.ticket) {
            let _ = replies.try_send((member, clients));
        }
    }

    /// Forgets the caller of a query. Returns true if it was still waiting for the answer to a job command.
    pub(crate) fn end_query(&mut self, ticket: u64) -> bool {
        self.holders.remove(&ticket);
        self.jobs.remove(&ticket).is_some()
    }
}

// Holds.
impl Replies {
    pub(crate) fn await_hold(&mut self, ticket: u64, reply: oneshot::Sender<holds::Answer>) {
        self.holds.insert(ticket, reply);
    }

    pub(crate) fn on_hold_answer(&mut self, ticket: u64, result: holds::Answer) {
        answer(&mut self.holds, ticket, result);
    }

    /// Forgets the caller of a request. Returns true if the core has not answered yet.
    pub(crate) fn forget_hold(&mut self, ticket: u64) -> bool {
        self.holds.remove(&ticket).is_some()
    }
}

// The total order.
impl Replies {
    pub(crate) fn await_position(&mut self, ticket: u64, reply: Receipt) {
        self.sends.insert(ticket, reply);
    }

    pub(crate) fn on_sent(&mut self, ticket: u64, position: u64) {
        self.has_answered |= self.take_send(ticket).is_some_and(|it| it.answer(Ok(position)));
    }

    /// Removes the caller that waits for the position of a message. A submitted message has none.
    pub(crate) fn take_send(&mut self, ticket: u64) -> Option<Receipt> {
        self.sends.remove(&ticket)
    }
}

// Gossip.
impl Replies {
    pub(crate) fn await_publication(&mut self, ticket: u64, reply: Reply<u64, PublishError>) {
        self.publications.insert(ticket, reply);
    }

    pub(crate) fn await_value(&mut self, ticket: u64, reply: Reply<u64, RetainError>) {
        self.values.insert(ticket, reply);
    }

    pub(crate) fn on_published(&mut self, ticket: u64, sequence: u64) {
        self.has_answered |= match self.publications.remove(&ticket) {
            Some(reply) => reply.send(Ok(sequence)).is_ok(),
            None => answer(&mut self.values, ticket, Ok(sequence)),
        };
    }

    pub(crate) fn on_publish_refused(&mut self, ticket: u64, error: PublishError) {
        match self.publications.remove(&ticket) {
            Some(reply) => _ = reply.send(Err(error)),
            None => self.on_value_refused(ticket, error.into()),
        }
    }

    pub(crate) fn await_change(&mut self, ticket: u64, reply: oneshot::Sender<values::Outcome>) {
        self.changes.insert(ticket, reply);
    }

    pub(crate) fn on_change_decided(&mut self, ticket: u64, outcome: values::Outcome) {
        answer(&mut self.changes, ticket, outcome);
    }

    pub(crate) fn on_value_refused(&mut self, ticket: u64, error: RetainError) {
        answer(&mut self.values, ticket, Err(error));
    }

    pub(crate) fn add_follower(&mut self, sequence: u64, follower: Follower) {
        self.followers.entry(sequence).or_default().push(follower);
    }

    pub(crate) fn on_reach(&self, sequence: u64, reach: &Reach) {
        for follower in self.followers.get(&sequence).into_iter().flatten() {
            follower.send_replace(Some(reach.clone()));
        }
    }

    /// Drops the followers of a rumor that have got no report. This tells them that the rumor is unknown.
    pub(crate) fn drop_unanswered_followers(&mut self, sequence: u64) {
        self.retain_followers(sequence, |follower| follower.borrow().is_some());
    }

    /// Drops the followers of a rumor that have given up. Returns true if this removes the last one.
    pub(crate) fn drop_closed_followers(&mut self, sequence: u64) -> bool {
        self.retain_followers(sequence, |follower| !follower.is_closed())
    }

    /// Keeps the followers of a rumor that match. Returns true if this removes the last one.
    fn retain_followers(&mut self, sequence: u64, keep: impl FnMut(&Follower) -> bool) -> bool {
        let Some(followers) = self.followers.get_mut(&sequence) else { return false };
        followers.retain(keep);

        let are_gone = followers.is_empty();
        if are_gone {
            self.followers.remove(&sequence);
        }
        are_gone
    }
}

/// Callers that wait for the next view, or for the error `E`.
pub(crate) struct ViewWaiters<E> {
    /// The caller whose command the core is handling. An immediate refusal is for it alone.
    current: Option<Reply<View, E>>,
    earlier: Vec<Reply<View, E>>,
}

impl<E: Clone> ViewWaiters<E> {
    /// Adds the caller whose command the core handles next.
    pub(crate) fn begin_command(&mut self, reply: Reply<View, E>) {
        self.current = Some(reply);
    }

    /// Lets the current caller wait, unless its command was answered at once.
    pub(crate) fn end_command(&mut self) {
        self.earlier.retain(|reply| !reply.is_closed());
        self.earlier.extend(self.current.take());
    }

    pub(crate) fn on_view(&mut self, view: &View) {
        for reply in self.current.take().into_iter().chain(self.earlier.drain(..)) {
            let _ = reply.send(Ok(view.clone()));
        }
    }

    /// Returns whether any caller has received the error.
    pub(crate) fn refuse(&mut self, error: &E) -> bool {
        if let Some(reply) = self.current.take() {
            return reply.send(Err(error.clone())).is_ok();
        }

        let mut is_received = false;
        for reply in self.earlier.drain(..) {
            is_received |= reply.send(Err(error.clone())).is_ok();
        }
        is_received
    }
}

impl<E> Default for ViewWaiters<E> {
    fn default() -> Self {
        Self { current: None, earlier: Vec::new() }
    }
}

/// Answers the caller with this ticket. Returns whether it was still waiting.
fn answer<T>(callers: &mut ByTicket<T>, ticket: u64, answer: T) -> bool {
    let Some(reply) = callers.remove(&ticket) else { return false };
    reply.send(answer).is_ok()
}
