//! Takes the requests of the application from their queues, and turns them into commands of the core.
//!
//! A caller that waits for an answer is registered before its command, because the core may answer at once.

use super::{departure::Departure, executor::Executor};
use crate::{
    error::ForgetError,
    event::LinkStatus,
    host::clock::{boot_time, wall_ms},
    request::{Incoming, Publication, Publish, Reply, Request, Submit},
    rumor::Reach,
    shared::Shared,
    values::RetainError,
};
use bytes::Bytes;
use roundelay_core::{
    InstanceId, Name, Time, View, bootstrap,
    change::ForceError,
    gossip, holds, multicast, scheduler,
    stack::Command,
    stray::Contact,
    tokenring::{self, Wait},
    values,
};
use std::{ops::Range, sync::Arc, task::Poll};
use tokio::sync::{oneshot, watch};

pub(super) struct RequestHandler {
    incoming: Incoming,
    departure: Departure,
    shared: Arc<Shared>,
}

impl RequestHandler {
    pub(super) fn new(incoming: Incoming, shared: Arc<Shared>) -> Self {
        Self { incoming, departure: Departure::default(), shared }
    }

    pub(super) fn poll_request(&mut self) -> Poll<Request> {
        self.incoming.poll_request()
    }

    /// Returns the next ordered message. Messages wait in their queue until this node is a member, and its window
    /// has room.
    pub(super) fn next_send(&mut self, executor: &Executor) -> Option<Submit> {
        // A node that can send no more messages takes them in order to refuse them.
        let is_too_late = executor.has_stopped() || self.departure.is_handing_over();
        let refuses = is_too_late || executor.stack().observes();
        if refuses || (executor.is_member() && executor.stack().accepts_sends()) {
            self.incoming.sends.next()
        } else {
            None
        }
    }

    /// Returns the next rumor. Rumors wait in their queue while too many earlier ones are unconfirmed.
    pub(super) fn next_publication(&mut self, executor: &Executor) -> Option<Publish> {
        if executor.stack().accepts_rumors() { self.incoming.publications.next() } else { None }
    }

    /// Handles a request, and as many of the following ones as fit into this batch.
    pub(super) fn on_requests(&mut self, first: Request, executor: &mut Executor) {
        let mut next = Some(first);
        while let Some(request) = next
            && !executor.has_stopped()
        {
            next = match (request, self.next_request(executor)) {
                (
                    Request::Unlock { lock, ticket, done: None },
                    Some(Request::Lock { lock: wanted, ticket: next, access, wait, reply }),
                ) if lock == wanted && wait == Wait::Queue && self.takes_locks(executor) => {
                    executor.application().replies().await_grant(next, reply);
                    self.shared.lease.forget(ticket);

                    // One command lets the request travel with the token, not after it.
                    let relock = tokenring::Command::Relock { lock, ticket, next, access };
                    executor.command(Command::Lock(relock));
                    self.next_request(executor)
                }
                (request, following) => {
                    self.on_request(request, executor);
                    following
                }
            };
        }
    }

    /// Sends a message, and as many of the following ones as fit into this batch and the window.
    pub(super) fn on_sends(&mut self, first: Submit, executor: &mut Executor) {
        let mut room = executor.stack().order().map_or_default(multicast::Multicast::room);
        let mut sends = Vec::with_capacity(1 + self.incoming.sends.taken());
        let mut next = Some(first);

        while let Some(submit) = next {
            executor.count_input();
            let takes_more = room.take(submit.payload.len()) && !executor.is_batch_full();
            sends.extend(self.admit_send(submit, executor));
            next = if takes_more { self.incoming.sends.next() } else { None };
        }

        executor.command(Command::SendAll(sends));
    }

    /// Publishes a rumor, and as many of the following ones as fit into this batch and the store.
    pub(super) fn on_publications(&mut self, first: Publish, executor: &mut Executor) {
        let time_ms = wall_ms();
        self.on_publish(first, time_ms, executor);

        while !executor.is_batch_full()
            && let Some(next) = self.next_publication(executor)
        {
            self.on_publish(next, time_ms, executor);
        }
    }

    fn on_publish(&self, publish: Publish, time_ms: u64, executor: &mut Executor) {
        // The application may have subscribed since the previous rumor.
        executor.begin_fifo_if_wanted();

        let ticket = self.shared.ticket();
        let mut stamp = gossip::Stamp::default();
        stamp.time_ms = time_ms;
        stamp.id = publish.id;
        let topic = publish.topic.with_stamp(stamp);

        let replies = executor.application().replies();
        let command = match publish.content {
            Publication::Plain { payload, reply } => {
                replies.await_publication(ticket, reply);
                Command::Gossip(gossip::Command::Publish { ticket, topic, payload })
            }
            // Suppose the process freezes right after this check, and the next holder of the lock changes the value. This
            // change still gets the lower version: `time_ms` was read before, and no message comes in between (K12).
            Publication::Value { deadline: Some(end), reply, .. } if end <= boot_time() => {
                drop(reply.send(Err(RetainError::Expired)));
                return;
            }
            Publication::Value { payload, reply, .. } => {
                replies.await_value(ticket, reply);
                Command::Values(values::Command::Set { ticket, topic, payload })
            }
            Publication::Confirmed { value, reply } => {
                replies.await_value(ticket, reply);
                stamp.time_ms = value.time_ms;
                stamp.version = Some(value.version);
                let topic = topic.with_stamp(stamp);
                Command::Values(values::Command::Set {
                    ticket,
                    topic,
                    payload: value.payload.clone(),
                })
            }
        };
        executor.command(command);

        if publish.wants_receipt
            && let Some(own) = executor.stack().gossip().map(gossip::Gossip::own_origin)
        {
            executor.command(Command::Gossip(gossip::Command::WantReceipt(own)));
        }
    }

    /// Takes the next step of leaving, if the application has asked for that.
    pub(super) fn advance_departure(&mut self, executor: &mut Executor) {
        self.departure.advance(&self.incoming, executor);
    }

    /// Returns when [`Self::advance_departure`] has to be called at the latest.
    pub(super) fn departure_deadline(&self) -> Option<Time> {
        self.departure.deadline()
    }

    fn takes_locks(&self, executor: &Executor) -> bool {
        !self.departure.has_begun() && !executor.stack().observes()
    }

    fn next_request(&mut self, executor: &mut Executor) -> Option<Request> {
        if executor.is_batch_full() {
            return None;
        }

        let request = self.incoming.next_request()?;
        // Not every request is an input of the core, but each must count, so that the batch ends.
        executor.count_input();
        Some(request)
    }

    fn on_request(&mut self, request: Request, executor: &mut Executor) {
        match request {
            // The group.
            Request::Start { command, reply } => start_group(*command, reply, executor),
            Request::AllowAbsent => executor.command(Command::AllowAbsent),
            Request::Force { command, reply } => force(*command, reply, executor),
            Request::FindOtherGroup(reply) => find_other_group(reply, executor),
            Request::KeepAfter(position) => executor.keep_after(position),
            Request::Roles(command) => executor.command(Command::Roles(command)),

            // Locks and jobs.
            Request::Lock { reply, .. } | Request::ReturnHold { reply, .. }
                if self.departure.has_begun() =>
            {
                drop(reply.send(Err(tokenring::Refusal::Leaving)));
            }
            Request::Lock { lock, ticket, access, wait, reply } => {
                executor.application().replies().await_grant(ticket, reply);
                let command = tokenring::Command::Lock { lock, ticket, access, wait };
                executor.command(Command::Lock(command));
            }
            Request::Unlock { lock, ticket, done } => {
                if let Some(done) = done {
                    executor.application().replies().await_release(ticket, done);
                }
                self.shared.lease.forget(ticket);
                executor.command(Command::Lock(tokenring::Command::Unlock { lock, ticket }));
            }
            Request::Job { ticket, command, reply } => {
                executor.application().replies().await_job(ticket, reply);
                executor.command(Command::Scheduler(*command));
            }
            Request::Holders { question, replies } => {
                executor.application().replies().await_holders(question.ticket, replies);
                executor.command(Command::Holders(*question));
            }
            Request::EndQuery(ticket) => end_query(ticket, executor),

            // Holds.
            Request::Hold { ticket, command, reply } => {
                ask_holds(ticket, *command, reply, executor);
            }
            Request::AbandonHold { ticket, answer } => abandon_hold(ticket, answer, executor),
            Request::ReturnHold { lock, ticket, id, reply } => {
                executor.application().replies().await_grant(ticket, reply);
                executor.command(Command::Holds(holds::Command::Return { ticket, lock, id }));
            }

            // Gossip.
            Request::Follow { sequence, reach } => follow(sequence, reach, executor),
            Request::Unfollow { sequence } => unfollow(sequence, executor),
            Request::Unconfirmed(reply) => drop(reply.send(self.unconfirmed(executor))),
            Request::Keeper { origin, sequences, reply } => {
                _ = reply.send(request_keeper(origin, sequences, executor));
            }
            Request::Values(command) => executor.command(Command::Values(command)),
            Request::ChangeValue { ticket, change, reply } => {
                submit(ticket, change, reply, executor);
            }
            Request::WithdrawChange { ticket } => withdraw(ticket, executor),
            Request::SaveValues(reply) => save_values(reply, executor),
            Request::Forget { member, reply } => drop(reply.send(self.forget(&member, executor))),
            Request::AddNeighbor { name, address } => {
                self.shared.learn(&name);
                add_neighbor(name, address, executor);
            }

            // The node itself.
            Request::Inspect(read) => read(executor.stack()),
            Request::Links(reply) => drop(reply.send(link_statuses(executor))),
            Request::Leave { is_patient } => {
                self.departure.is_patient |= is_patient;
                self.departure.begin(executor.now(), &self.incoming, &self.shared.lease);
            }
            Request::Halt => executor.halt(),
            // A node that is leaving completes that first.
            Request::Stop if self.departure.has_begun() => {}
            Request::Stop => executor.stop(),
        }
    }

    /// Returns the ticket and the payload for the core, or refuses the message.
    fn admit_send(&self, submit: Submit, executor: &mut Executor) -> Option<(u64, Bytes)> {
        let Submit { payload, facts, reply } = submit;
        let ticket = self.shared.ticket();
        if let Some(reply) = reply {
            executor.application().replies().await_position(ticket, reply);
        }

        if executor.is_member() {
            executor.labels().add_send(ticket, facts);
            Some((ticket, payload))
        } else {
            // Only a node that is leaving or observes takes messages without being a member.
            executor.application().refuse_send(ticket, multicast::Refusal::Leaving);
            None
        }
    }

    fn unconfirmed(&self, executor: &mut Executor) -> usize {
        if self.shared.services.gossip {
            executor.command(Command::Gossip(gossip::Command::Confirm));
        }

        executor.stack().gossip().map_or(0, |gossip| gossip.status().unconfirmed)
    }

    /// Removes a dead member from the member list, unless the group needs it.
    fn forget(&self, name: &Name, executor: &mut Executor) -> Result<(), ForgetError> {
        let id = name.id();
        let gossip = executor.stack().gossip().ok_or(ForgetError::Unknown)?;

        // After a restart of all members, only their view knows of an absent one.
        let is_absent = executor.stack().plan().is_some_and(|plan| plan.absent.find(id).is_some());
        let is_remembered = gossip.remembered().any(|member| member.name == *name);
        match gossip.member(id) {
            None if !is_absent && !is_remembered => return Err(ForgetError::Unknown),
            Some(_) if !gossip.is_gone(id) => return Err(ForgetError::Alive),
            _ => {}
        }

        let has_group = self.shared.services.lock || self.shared.services.order;
        let stack = executor.stack();
        let is_needed = match (stack.view(), stack.plan()) {
            (Some(view), _) => view.position(id).is_some(),
            (None, Some(plan)) if stack.observes() => plan.voter(name).is_some(),
            // This node does not know which members the group needs.
            (None, _) if has_group => return Err(ForgetError::Outside),
            (None, _) => false,
        };
        let witness = stack.plan().and_then(|plan| plan.absent.witness());
        let change = stack.view().and(stack.brief_status().change);
        let lacks_quorum = change.is_some_and(|change| !change.quorum);
        if is_needed || (lacks_quorum && witness.is_some_and(|it| it.name == *name)) {
            return Err(ForgetError::Needed);
        }

        if let Some(member) = gossip.member(id) {
            self.shared.retired.add(member.life, gossip);
        }
        executor.command(Command::Gossip(gossip::Command::Forget(id)));
        executor.command(Command::Roles(roundelay_core::roles::Command::Retire(name.clone())));
        executor.save_members(Vec::new());
        Ok(())
    }
}

fn start_group(
    command: Command,
    reply: Reply<View, bootstrap::StartError>,
    executor: &mut Executor,
) {
    executor.application().replies().starts().begin_command(reply);
    executor.command(command);
    executor.application().replies().starts().end_command();
}

fn force(command: Command, reply: Reply<View, ForceError>, executor: &mut Executor) {
    executor.application().replies().forces().begin_command(reply);
    executor.command(command);
    executor.application().replies().forces().end_command();
}

fn find_other_group(reply: oneshot::Sender<Option<Contact>>, executor: &mut Executor) {
    let view = executor.stack().view().cloned();
    let search = executor.links().connector().clone().find_other_group(view);
    tokio::spawn(async move { drop(reply.send(search.await)) });
}

fn end_query(ticket: u64, executor: &mut Executor) {
    let is_open_job = executor.application().replies().end_query(ticket);
    if is_open_job {
        executor.command(Command::Scheduler(scheduler::Command::Cancel(ticket)));
    }
}

fn ask_holds(
    ticket: u64,
    command: holds::Command,
    reply: oneshot::Sender<holds::Answer>,
    executor: &mut Executor,
) {
    // A node without a group would ignore the command.
    if executor.stack().holds().is_none() {
        return drop(reply.send(holds::Answer::Refused(holds::Refusal::Outside)));
    }

    executor.application().replies().await_hold(ticket, reply);
    executor.command(Command::Holds(command));
}

/// Cancels a request. If it has taken a hold already, this releases the hold, because nobody knows its id.
fn abandon_hold(
    ticket: u64,
    mut answer: oneshot::Receiver<holds::Answer>,
    executor: &mut Executor,
) {
    if executor.application().replies().forget_hold(ticket) {
        executor.command(Command::Holds(holds::Command::Cancel(ticket)));
    } else if let Ok(holds::Answer::Taken(hold)) = answer.try_recv() {
        let holds::Hold { lock, id, .. } = *hold;
        let release = holds::Command::Release { ticket, lock, id, is_holder: true };
        executor.command(Command::Holds(release));
    }
}

fn submit(
    ticket: u64,
    change: values::Change,
    reply: oneshot::Sender<values::Outcome>,
    executor: &mut Executor,
) {
    executor.application().replies().await_change(ticket, reply);
    executor.command(Command::Values(values::Command::Change { ticket, change }));
}

fn withdraw(ticket: u64, executor: &mut Executor) {
    executor.application().replies().on_change_decided(ticket, values::Outcome::Unknown);
    executor.command(Command::Values(values::Command::Withdraw(ticket)));
}

fn save_values(reply: oneshot::Sender<Result<(), String>>, executor: &mut Executor) {
    match executor.data_dir().values() {
        Some(file) => file.confirm(reply),
        None => drop(reply.send(Ok(()))),
    }
}

fn follow(sequence: u64, reach: watch::Sender<Option<Reach>>, executor: &mut Executor) {
    executor.application().replies().add_follower(sequence, reach);
    executor.command(Command::Gossip(gossip::Command::Follow { sequence }));

    // The core answers at once if it knows the rumor.
    executor.application().replies().drop_unanswered_followers(sequence);
}

fn unfollow(sequence: u64, executor: &mut Executor) {
    let was_last = executor.application().replies().drop_closed_followers(sequence);
    if was_last {
        executor.command(Command::Gossip(gossip::Command::Unfollow { sequence }));
    }
}

fn request_keeper(origin: InstanceId, sequences: Range<u64>, executor: &mut Executor) -> u64 {
    // A node cannot pass on a stream that it has forgotten, so there is nothing to wait for.
    let origin = executor.stack().gossip().and_then(|gossip| gossip.origin_of(origin));
    let Some(origin) = origin else { return sequences.end };

    let end = executor.stack().receipt_end(origin, sequences.start);
    if end < sequences.end {
        executor.command(Command::Gossip(gossip::Command::WantReceipt(origin)));
    }
    end
}

fn add_neighbor(name: Name, address: String, executor: &mut Executor) {
    let id = name.id();
    executor.links().add(name, address);
    executor.command(Command::Gossip(gossip::Command::AddNeighbor(id)));
}

fn link_statuses(executor: &mut Executor) -> Vec<LinkStatus> {
    let queues = executor.links().waiting_bytes();

    let status = |(peer, waiting_bytes)| {
        let round_trip = executor.stack().round_trip(peer);
        LinkStatus { peer, waiting_bytes, round_trip }
    };
    queues.into_iter().map(status).collect()
}
