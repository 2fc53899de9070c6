//! Handles the requests of the application.

use super::{BATCH, Driver, Phase};
use crate::{
    error::ForgetError,
    event::LinkStatus,
    request::{Request, Send},
};
use roundelay_core::{
    Name, NodeId, gossip, multicast,
    node::Command,
    tokenring::{self, Wait},
};

impl Driver {
    /// Handles a request and those behind it, all in the same batch.
    pub(super) fn on_requests(&mut self, first: Request) {
        let mut next = Some(first);
        while let Some(request) = next.filter(|_| self.phase != Phase::Over) {
            next = match (request, self.next_request()) {
                (
                    Request::Unlock { lock, ticket, done: None },
                    Some(Request::Lock { lock: wanted, ticket: next, access, wait, reply }),
                ) if lock == wanted && wait == Wait::Queue && self.phase == Phase::Running => {
                    // A single command, so that no request has to follow the token.
                    self.replies.await_lock(next, reply);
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
        // Counts requests without an input for the core, too, so that a batch always ends.
        self.inputs += 1;
        Some(request)
    }

    /// Handles a request. If an answer cannot be sent, the caller has given up.
    fn on_request(&mut self, request: Request) {
        match request {
            Request::Start { reply } => {
                self.replies.begin_start(reply);
                self.command(Command::Start);
                self.replies.end_start();
            }
            Request::StartWithout { absent, reply } => {
                self.replies.begin_start(reply);
                self.command(Command::StartWithout(absent));
                self.replies.end_start();
            }
            Request::AllowAbsent => self.command(Command::AllowAbsent),
            Request::Force { dead, reply } => {
                self.replies.begin_force(reply);
                self.command(Command::Force(dead));
                self.replies.end_force();
            }
            Request::Lock { reply, .. } if self.phase != Phase::Running => {
                drop(reply.send(Err(tokenring::Refusal::Leaving)));
            }
            Request::Lock { lock, ticket, access, wait, reply } => {
                self.replies.await_lock(ticket, reply);
                self.command(Command::Lock(tokenring::Command::Lock {
                    lock,
                    ticket,
                    access,
                    wait,
                }));
            }
            Request::Unlock { lock, ticket, done } => {
                if let Some(done) = done {
                    self.replies.await_release(ticket, done);
                }
                self.shared.lease.forget(ticket);
                self.command(Command::Lock(tokenring::Command::Unlock { lock, ticket }));
            }
            Request::Follow { sequence, reach } => {
                self.replies.begin_follow(sequence, reach);
                self.command(Command::Gossip(gossip::Command::Follow { sequence }));
                self.replies.end_follow(sequence);
            }
            Request::Unfollow { sequence } => {
                if self.replies.unfollow(sequence) {
                    self.command(Command::Gossip(gossip::Command::Unfollow { sequence }));
                }
            }
            Request::Query(query) => self.on_query(query),
            Request::Status { reply } => drop(reply.send(self.node.status())),
            Request::Members { reply } => drop(reply.send(self.members())),
            Request::FormerMembers { reply } => drop(reply.send(self.former_members())),
            Request::SettledRumors { reply } => drop(reply.send(self.settled_rumors())),
            Request::Links { reply } => drop(reply.send(self.link_statuses())),
            Request::History { reply } => drop(reply.send(self.history())),
            Request::Unconfirmed { reply } => drop(reply.send(self.unconfirmed())),
            Request::BroughtBy { rumors, reply } => drop(reply.send(self.brought_by(rumors))),
            Request::Forget { member, reply } => drop(reply.send(self.forget(&member))),
            Request::AddNeighbor { name, address } => {
                let id = name.id();
                self.links.add(name, address);
                self.command(Command::Gossip(gossip::Command::AddNeighbor(id)));
            }
            Request::Leave => self.on_leave(),
            Request::Stop => self.on_stop(),
        }
    }

    fn members(&self) -> Vec<gossip::Member> {
        self.node.gossip().into_iter().flat_map(gossip::Gossip::members).cloned().collect()
    }

    fn former_members(&self) -> Vec<gossip::Member> {
        self.node.gossip().into_iter().flat_map(gossip::Gossip::former_members).cloned().collect()
    }

    fn settled_rumors(&self) -> Vec<(gossip::Origin, u64)> {
        self.node.gossip().into_iter().flat_map(gossip::Gossip::settled).collect()
    }

    fn history(&self) -> Vec<multicast::Delivery> {
        self.node.order().into_iter().flat_map(|order| order.history(1)).cloned().collect()
    }

    fn unconfirmed(&mut self) -> usize {
        if self.shared.offers.gossip {
            self.command(Command::Gossip(gossip::Command::Confirm));
        }
        self.node.gossip().map_or(0, |gossip| gossip.status().unconfirmed)
    }

    fn brought_by(&self, rumors: Vec<(gossip::Origin, u64)>) -> Vec<Option<NodeId>> {
        let from = |(origin, sequence)| self.node.gossip()?.brought_by(origin, sequence);
        rumors.into_iter().map(from).collect()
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
        let has_group = self.shared.offers.lock || self.shared.offers.order;
        match self.node.view() {
            Some(view) if view.position(id).is_some() => return Err(ForgetError::Needed),
            // Without a view, this node does not know which members the group needs.
            None if has_group => return Err(ForgetError::Outside),
            _ => self.command(Command::Gossip(gossip::Command::Forget(id))),
        }
        Ok(())
    }

    /// Handles a message and those behind it, all in the same batch.
    pub(super) fn on_sends(&mut self, first: Send) {
        let mut next = Some(first);
        while let Some(send) = next {
            self.on_send(send);
            let more = self.inputs < BATCH && self.accepts_sends();
            next = if more { self.incoming.sends.next() } else { None };
        }
    }

    fn on_send(&mut self, send: Send) {
        let ticket = self.shared.ticket();
        if let Some(placed) = send.placed {
            self.replies.await_place(ticket, placed);
        }
        if self.is_member() {
            let payload = send.payload;
            self.command(Command::Order(multicast::Command::Send { ticket, payload }));
        } else {
            // Only a node that is leaving takes messages without being a member.
            self.refuse_send(ticket, multicast::Refusal::Leaving);
        }
    }
}
