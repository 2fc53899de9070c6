//! Handles the requests of the application.

use super::{BATCH, Driver, Phase};
use crate::{
    error::ForgetError,
    event::LinkStatus,
    request::{Publish, Request, Submit},
};
use roundelay_core::{
    Name, gossip, jobs, multicast,
    stack::Command,
    tokenring::{self, Wait},
};

impl Driver {
    /// Handles a request, and as many of the following ones as fit into this batch.
    pub(super) fn on_requests(&mut self, first: Request) {
        let mut next = Some(first);
        while let Some(request) = next.filter(|_| self.phase != Phase::Stopped) {
            next = match (request, self.next_request()) {
                (
                    Request::Unlock { lock, ticket, done: None },
                    Some(Request::Lock { lock: wanted, ticket: next, access, wait, reply }),
                ) if lock == wanted && wait == Wait::Queue && self.phase == Phase::Running => {
                    // One command lets the request travel with the token, not after it.
                    self.replies.locks.insert(next, reply);
                    self.shared.lease.forget(ticket);
                    let relock = tokenring::Command::Relock { lock, ticket, next, access };
                    self.command(Command::Lock(relock));
                    self.next_request()
                }
                (request, next) => {
                    self.on_request(request);
                    next
                }
            };
        }
    }

    fn next_request(&mut self) -> Option<Request> {
        if self.inputs >= BATCH {
            return None;
        }
        let request = self.incoming.next_request()?;
        // Not every request is an input of the core, but each must count, so that the batch ends.
        self.inputs += 1;
        Some(request)
    }

    fn on_request(&mut self, request: Request) {
        match request {
            Request::Start { absent, reply } => {
                self.replies.starts.current = Some(reply);
                self.command(absent.map_or(Command::Start, Command::StartWithout));
                self.replies.starts.end_command();
            }
            Request::AllowAbsent => self.command(Command::AllowAbsent),
            Request::Force { dead, reply } => {
                self.replies.forces.current = Some(reply);
                self.command(Command::Force(dead));
                self.replies.forces.end_command();
            }
            Request::Lock { reply, .. } if self.phase != Phase::Running => {
                drop(reply.send(Err(tokenring::Refusal::Leaving)));
            }
            Request::Lock { lock, ticket, access, wait, reply } => {
                self.replies.locks.insert(ticket, reply);
                let command = tokenring::Command::Lock { lock, ticket, access, wait };
                self.command(Command::Lock(command));
            }
            Request::Unlock { lock, ticket, done } => {
                if let Some(done) = done {
                    self.replies.releases.insert(ticket, done);
                }
                self.shared.lease.forget(ticket);
                self.command(Command::Lock(tokenring::Command::Unlock { lock, ticket }));
            }
            Request::Job { ticket, command, reply } => {
                self.replies.jobs.insert(ticket, reply);
                self.command(Command::Jobs(*command));
            }
            Request::Holders { question, replies } => {
                self.replies.holders.insert(question.ticket, replies);
                self.command(Command::Holders(*question));
            }
            Request::EndQuery(ticket) => {
                self.replies.holders.remove(&ticket);
                if self.replies.jobs.remove(&ticket).is_some() {
                    self.command(Command::Jobs(jobs::Command::Cancel(ticket)));
                }
            }
            Request::Follow { sequence, reach } => {
                self.replies.followers.entry(sequence).or_default().push(reach);
                self.command(Command::Gossip(gossip::Command::Follow { sequence }));
                // The core answers at once if it knows the rumor.
                self.replies.retain_followers(sequence, |reach| reach.borrow().is_some());
            }
            Request::Unfollow { sequence } => {
                if self.replies.retain_followers(sequence, |reach| !reach.is_closed()) {
                    self.command(Command::Gossip(gossip::Command::Unfollow { sequence }));
                }
            }
            Request::Inspect(read) => read(&self.node),
            Request::Links(reply) => drop(reply.send(self.link_statuses())),
            Request::Unconfirmed(reply) => drop(reply.send(self.unconfirmed())),
            Request::Forget { member, reply } => drop(reply.send(self.forget(&member))),
            Request::FindOtherGroup(reply) => {
                let search =
                    self.links.connector.clone().find_other_group(self.node.view().cloned());
                tokio::spawn(async move { drop(reply.send(search.await)) });
            }
            Request::AddNeighbor { name, address } => {
                let id = name.id();
                self.links.add(name, address);
                self.command(Command::Gossip(gossip::Command::AddNeighbor(id)));
            }
            Request::Leave => self.on_leave(),
            Request::Stop => self.on_stop(),
        }
    }

    fn unconfirmed(&mut self) -> usize {
        if self.shared.services.gossip {
            self.command(Command::Gossip(gossip::Command::Confirm));
        }
        self.node.gossip().map_or(0, |gossip| gossip.status().unconfirmed)
    }

    fn link_statuses(&self) -> Vec<LinkStatus> {
        let status = |(peer, waiting_bytes)| {
            let round_trip = self.node.round_trip(peer);
            LinkStatus { peer, waiting_bytes, round_trip }
        };
        self.links.waiting_bytes().map(status).collect()
    }

    /// Removes a dead member from the member list, unless the group needs it.
    fn forget(&mut self, name: &Name) -> Result<(), ForgetError> {
        let id = name.id();
        let gossip = self.node.gossip().filter(|gossip| gossip.member(id).is_some());
        let gossip = gossip.ok_or(ForgetError::Unknown)?;
        if !gossip.is_gone(id) {
            return Err(ForgetError::Alive);
        }
        let has_group = self.shared.services.lock || self.shared.services.order;
        match self.node.view() {
            Some(view) if view.position(id).is_some() => return Err(ForgetError::Needed),
            // Without a view, this node does not know which members the group needs.
            None if has_group => return Err(ForgetError::Outside),
            _ => self.command(Command::Gossip(gossip::Command::Forget(id))),
        }
        Ok(())
    }

    /// Sends a message, and as many of the following ones as fit into this batch and the window.
    pub(super) fn on_sends(&mut self, first: Submit) {
        self.on_send(first);
        while self.inputs < BATCH
            && self.accepts_sends()
            && let Some(next) = self.incoming.sends.next()
        {
            self.on_send(next);
        }
    }

    pub(super) fn on_publish(&mut self, Publish { topic, payload, reply }: Publish) {
        let ticket = self.shared.ticket();
        self.replies.publications.insert(ticket, reply);
        self.command(Command::Gossip(gossip::Command::Publish { ticket, topic, payload }));
    }

    fn on_send(&mut self, Submit { payload, reply }: Submit) {
        let ticket = self.shared.ticket();
        if let Some(reply) = reply {
            self.replies.sends.insert(ticket, reply);
        }
        if self.is_member() {
            self.command(Command::Order(multicast::Command::Send { ticket, payload }));
        } else {
            // Only a node that is leaving takes messages without being a member.
            self.refuse_send(ticket, multicast::Refusal::Leaving);
        }
    }
}
