//! Passes the events of the core to the application.

use super::{Driver, replies::answer};
use crate::{
    delivered::Delivered,
    error::{Failure, Loss, PublishError, SendError},
    event::{Event, Installed},
    lease::Grant,
    rumor::{Lagged, Reach, Rumor},
};
use roundelay_core::{
    NodeId, bootstrap, change, detector, gossip, jobs,
    multicast::{self, DELIVERY_OVERHEAD},
    stack, tokenring,
};
use std::sync::Arc;

impl Driver {
    #[deny(clippy::wildcard_enum_match_arm, reason = "a new kind of event needs an arm")]
    pub(super) fn on_event(&mut self, event: stack::Event) {
        match event {
            stack::Event::Peer { peer, state } => self.on_peer_state(peer, state),
            stack::Event::Bootstrap(event) => self.on_bootstrap(event),
            stack::Event::Change(event) => self.on_change(event),
            stack::Event::View { view, joins, loss, position } => {
                self.on_view(Installed { view, joins, loss, position });
            }
            stack::Event::Out { left, slow } => self.on_out(left, slow),
            stack::Event::Lock(event) => self.on_lock(event),
            stack::Event::Jobs(event) => self.on_jobs(event),
            stack::Event::Holders(member, clients) => {
                if let Some(replies) = self.replies.holders.get(&clients.ticket) {
                    let _ = replies.try_send((member, clients));
                }
            }
            stack::Event::Order(event) => self.on_order(event),
            stack::Event::Gossip(event) => self.on_gossip(event),
            stack::Event::LeaveDone => self.phase = super::Phase::Stopped,
            _ => unreachable!("the core has the same version, so all its events are listed"),
        }
    }

    fn on_peer_state(&mut self, peer: NodeId, state: detector::State) {
        self.links.admission().set_responsive(peer, state == detector::State::Up);
        let name = self.shared.name_of(peer);
        self.emit(&Event::Peer { peer, name, state });
    }

    fn on_bootstrap(&mut self, event: bootstrap::Event) {
        match &event {
            // The caller of `start_group` reports the error.
            bootstrap::Event::Refused(error) if self.replies.starts.refuse(error) => {}
            _ => self.emit(&Event::Founding(event)),
        }
    }

    fn on_change(&mut self, event: change::Event) {
        match event {
            change::Event::Quorum { regained } => self.emit(&Event::Quorum { regained }),
            change::Event::JoinRefused(reason) => self.emit(&Event::JoinRefused(reason)),
            change::Event::ForceRefused(error) => _ = self.replies.forces.refuse(&error),
            change::Event::GaveWay { to } => self.give_way(to),
            change::Event::Split { from } => self.report_split(from),
            // The core consumes the other events itself.
            _ => {}
        }
    }

    fn on_view(&mut self, installed: Installed) {
        let view = &installed.view;
        view.members.iter().for_each(|member| self.shared.learn(&member.name));
        self.shared.installed.send_replace(Some(view.clone()));
        self.replies.forces.on_view(view);
        self.replies.starts.on_view(view);
        let installed = Arc::new(installed);
        self.deliver(Delivered::View(Arc::clone(&installed)), 0);
        self.emit(&Event::View(Arc::clone(&installed)));
        self.installed = Some(installed);
        self.note_group();
    }

    fn on_out(&mut self, left: bool, slow: bool) {
        self.installed = None;
        self.shared.installed.send_replace(None);
        self.emit(&Event::Out { left, slow });
        self.note_group();
    }

    fn on_lock(&mut self, event: tokenring::Event) {
        use tokenring::Event as Lock;
        match event {
            Lock::Granted { ticket, fence, slot, .. } => {
                // A caller that has given up is about to cancel its request.
                let grant = Ok(Grant { fence, slot });
                self.replies.has_answered |= answer(&mut self.replies.locks, ticket, grant);
            }
            Lock::Released { ticket, .. } => {
                self.replies.has_answered |= answer(&mut self.replies.releases, ticket, ());
            }
            Lock::Refused { ticket, reason, .. } => {
                answer(&mut self.replies.locks, ticket, Err(reason));
                // The refusal may also answer a release.
                self.replies.has_answered |= answer(&mut self.replies.releases, ticket, ());
            }
            Lock::Lost { ticket, reason, .. } => {
                self.shared.lease.lose(ticket, Loss::from(reason));
                self.emit(&Event::Lock(event));
            }
            event => self.emit(&Event::Lock(event)),
        }
    }

    fn on_jobs(&mut self, event: jobs::Event) {
        match event {
            jobs::Event::Answered { ticket, answer: result } => {
                answer(&mut self.replies.jobs, ticket, result);
            }
            jobs::Event::Changed => {
                if let Some(file) = &mut self.job_file {
                    let records = self.node.jobs().into_iter().flat_map(jobs::Jobs::records);
                    file.save(records.cloned().collect());
                }
            }
        }
    }

    fn on_order(&mut self, event: multicast::Event) {
        use multicast::Event as Order;
        match event {
            Order::Delivered(delivery) => {
                let bytes = delivery.payload.len() + DELIVERY_OVERHEAD;
                self.deliver(Delivered::Message(delivery), bytes);
            }
            Order::Sent { ticket, position } => {
                self.replies.has_answered |= answer(&mut self.replies.sends, ticket, Ok(position));
            }
            Order::Refused { ticket, reason } => self.refuse_send(ticket, reason),
            Order::Missed { from, to } => self.deliver(Delivered::Missed { from, to }, 0),
            Order::Restored { position, state } => {
                let bytes = state.len() + DELIVERY_OVERHEAD;
                self.deliver(Delivered::Restored { position, state }, bytes);
            }
            Order::SnapshotWanted { position } => self.want_snapshot(position),
            // The core consumes the other events itself.
            _ => {}
        }
    }

    /// Reports that a message was not sent, or that its fate is unknown.
    pub(super) fn refuse_send(&mut self, ticket: u64, reason: multicast::Refusal) {
        let error = SendError::from_refusal(reason, &self.shared.limits);
        match self.replies.sends.remove(&ticket) {
            Some(reply) => drop(reply.send(Err(error))),
            None => self.emit(&Event::NotSent(error)),
        }
    }

    fn on_gossip(&mut self, event: gossip::Event) {
        match event {
            gossip::Event::Heard(heard) => {
                self.shared.learn(&heard.name);
                let bytes = heard.payload.len();
                self.shared.rumors.push(&Ok(Rumor::from(heard)), bytes);
                self.wakeups.rumors = true;
            }
            gossip::Event::InOrder { missed, heard } => {
                if missed > 0 {
                    self.shared.fifo_rumors.push(&Err(Lagged(missed)), 0);
                }
                let bytes = heard.payload.len();
                self.shared.fifo_rumors.push(&Ok(Rumor::from(heard)), bytes);
                self.wakeups.rumors = true;
            }
            gossip::Event::Published { ticket, sequence } => {
                let callers = &mut self.replies.publications;
                self.replies.has_answered |= answer(callers, ticket, Ok(sequence));
            }
            gossip::Event::Refused { ticket, reason } => {
                let error = PublishError::from_refusal(reason, &self.shared.limits);
                answer(&mut self.replies.publications, ticket, Err(error));
            }
            gossip::Event::HeardBy { sequence, heard, lacking, missing } => {
                let missing = missing.into_iter().map(|id| self.shared.name_of(id)).collect();
                let reach = Reach { heard, lacking, missing };
                for follower in self.replies.followers.get(&sequence).into_iter().flatten() {
                    follower.send_replace(Some(reach.clone()));
                }
            }
            gossip::Event::NeighborUp(peer) => self.emit(&Event::NeighborUp(peer)),
            gossip::Event::Member(member) => self.on_member(member),
            gossip::Event::LinkWanted { name, address } => {
                self.shared.learn(&name);
                self.links.choose(name, address);
            }
            gossip::Event::NameTaken { address } => {
                self.stop_now(Failure::NameTaken { name: self.shared.name.clone(), address });
            }
            gossip::Event::NetworkFull => self.stop_now(Failure::NetworkFull),
            gossip::Event::ContactWanted => self.links.join_again(),
            gossip::Event::LinkUnwanted(peer) => {
                self.flush_recording();
                self.links.release(peer);
            }
        }
    }

    fn on_member(&mut self, member: gossip::Member) {
        let gossip::Member { name, address, state, in_group, .. } = member;
        if in_group {
            self.save_members(Vec::new());
        }
        self.shared.learn(&name);
        self.emit(&Event::Member { name: name.to_string(), address, state });
    }

    /// Emits a log line about a link, unless there are too many.
    pub(super) fn log(&mut self, line: String) {
        if let Some(line) = self.log_limiter.admit(line, self.now) {
            self.emit(&Event::Link(line));
        }
    }

    /// Queues an event for the application. Its subscribers are woken at the end of the batch.
    pub(super) fn emit(&mut self, event: &Event) {
        self.shared.events.push(event, 0);
        self.wakeups.events = true;
    }
}
