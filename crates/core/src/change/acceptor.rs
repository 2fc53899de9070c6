//! The steps of an acceptor: promise, report and accept. A proposer first promises its own ballot.

use super::{
    paxos::{Promise, Proposer, Purpose},
    state::{Cx, Local, MemberState},
    types::{Body, Event, Flags, Report, Timer},
};
use crate::{
    id::NodeId,
    multicast::Holder,
    view::{Ballot, Value, positions::contains},
};
use alloc::{boxed::Box, collections::BTreeSet, vec};

impl MemberState {
    pub(super) fn start_ballot(&mut self, node: &mut Local, cx: &mut Cx<'_>) {
        if let Some(round) = self.paxos.largest.round.checked_add(1) {
            self.promise(Ballot { round, by: self.me as u16 }, node, cx);
        }
    }

    pub(super) fn on_prepare(&mut self, ballot: Ballot, node: &mut Local, cx: &mut Cx<'_>) {
        if let Some(value) = self.paxos.decided() {
            cx.send(self.id(ballot.by.into()), node.decided(value));
        } else if let Some(refusal) = self.paxos.refusal(ballot) {
            self.send(ballot.by.into(), refusal, cx);
        } else if self.paxos.promised == Some(ballot) {
            self.repeat_promise(node, cx);
        } else {
            self.promise(ballot, node, cx);
        }
    }

    /// Promises a ballot, which wedges this member (V2). Saves the promise before sending it (V1).
    fn promise(&mut self, ballot: Ballot, node: &mut Local, cx: &mut Cx<'_>) {
        if !self.paxos.promise(ballot) {
            return;
        }

        // The owner learns of earlier renewals ahead, and later ones need its reply (L18).
        self.ending.renewers.add_owner(ballot);
        if let Some(report) = &mut self.ending.report {
            report.flags = report.flags.renewed_ahead(self.ending.renewers.has_replied);
        }

        // The report names this instance (V6). The report for an own ballot stays here until `propose`.
        node.is_known |= usize::from(ballot.by) != self.me;

        // The owner of each ballot gets the full patience before this member takes over.
        self.ending.turn = None;
        if self.ending.forcing.is_some() && usize::from(ballot.by) != self.me {
            cx.set_timer(Timer::Patience, node.config.patience);
        }

        if self.ending.report.is_none() {
            // `Command::Report` answers the event immediately.
            return cx.emit(Event::Wedged);
        }

        self.save(node, cx);
        self.send_promise(node, cx);
    }

    /// Repeats a promise. If an earlier instance made it, the report now names this one, which is saved first (V6).
    fn repeat_promise(&mut self, node: &mut Local, cx: &mut Cx<'_>) {
        if !node.is_known {
            node.is_known = true;
            self.save(node, cx);
        }

        self.send_promise(node, cx);
    }

    /// Completes the report of the lock and the total order, and continues with the promise.
    pub(super) fn on_report(&mut self, report: Report, node: &mut Local, cx: &mut Cx<'_>) {
        if self.ending.report.is_some() {
            return;
        }

        self.ending.report = Some(Report {
            life: Some(node.config.life),
            flags: Flags::new(contains(self.ending.leavers, self.me), node.completeness),
            ceiling: self.ceiling,
            ..report
        });
        if self.paxos.promised.is_none() {
            // No ballot asked for the report: this is the last member, which stops.
            return self.stop(node, cx);
        }

        self.save(node, cx);
        self.send_promise(node, cx);
        if self.ending.successor.is_none() {
            // Members that still send in this view must learn that it ends.
            self.send_beats(node, cx);
        }
    }

    /// Sends the promise to the owner of the ballot, or handles it here.
    fn send_promise(&mut self, node: &mut Local, cx: &mut Cx<'_>) {
        let Some(ballot) = self.paxos.promised else { return };
        let Some(report) = &self.ending.report else { return };

        let accepted = self.paxos.accepted.clone().map(Box::new);
        let report = Box::new(report.clone());

        if usize::from(ballot.by) == self.me {
            let proposer = Proposer::new(ballot, Promise { accepted, report }, self.quorum());
            self.prepare(proposer, node, cx);
        } else {
            self.send(ballot.by.into(), Body::Promise { ballot, accepted, report }, cx);
        }
    }

    pub(super) fn on_accept(
        &mut self,
        ballot: Ballot,
        value: Value,
        node: &mut Local,
        cx: &mut Cx<'_>,
    ) {
        let from = usize::from(ballot.by);

        if let Some(refusal) = self.paxos.refusal(ballot) {
            self.send(from, refusal, cx);
        } else if self.paxos.accepted_ballot() == Some(ballot) {
            self.send(from, Body::Accepted { ballot }, cx);
        } else if let Some(value) = self.paxos.decided() {
            cx.send(self.id(from), node.decided(value));
        } else if self.paxos.promised != Some(ballot) {
            // The proposal itself serves as `Prepare`. The value is accepted when it is repeated.
            self.promise(ballot, node, cx);
        } else if self.ending.report.is_some() {
            let holders = vec![Holder { node: self.id(from), received: value.order.ends.clone() }];
            self.gather(Purpose::Accept(ballot), value, holders, cx);
        }
    }

    /// Fetches the cut of a decided value: first from the peer that sent it, then from any member.
    pub(super) fn learn(&mut self, from: NodeId, value: Value, cx: &mut Cx<'_>) {
        let members = value.view.members.iter().chain(self.view().members.iter());
        let mut others: BTreeSet<NodeId> = members.map(|member| member.id).collect();
        others.retain(|id| *id != self.id(self.me) && *id != from);
        let holder = |node| Holder { node, received: value.order.ends.clone() };
        let holders = [from].into_iter().chain(others).map(holder).collect();

        // Fetching starts again, because this peer may hold the messages that are still missing.
        self.paxos.abort();
        if self.ending.report.is_none() {
            // No ballot needs the report any more.
            self.ending.report = Some(Report::default());
            cx.emit(Event::Wedged);
        }

        self.gather(Purpose::Install, value, holders, cx);
    }

    pub(super) fn on_gathered(&mut self, node: &mut Local, cx: &mut Cx<'_>) {
        match self.paxos.gathering.take() {
            Some((Purpose::Propose { is_new }, value)) => self.propose(value, is_new, node, cx),
            Some((Purpose::Accept(ballot), value)) => self.accept(ballot, value, node, cx),
            Some((Purpose::Install, value)) => self.ending.successor = Some(value.into()),
            None => {}
        }
    }

    fn accept(&mut self, ballot: Ballot, value: Value, node: &mut Local, cx: &mut Cx<'_>) {
        debug_assert_eq!(self.paxos.promised, Some(ballot), "only the promised ballot is accepted");

        // The proposer has accepted the value too. If both form a quorum, the value is decided.
        if self.decides(1 << ballot.by | 1 << self.me, cx) {
            self.ending.successor = Some(value.clone().into());
        }

        self.paxos.accepted = Some((ballot, value));

        // The vote is on disk before the proposer can count it (V1). Otherwise this member could
        // complete a quorum for one value, restart without that vote, and complete a quorum for
        // another.
        self.save(node, cx);
        self.send(ballot.by.into(), Body::Accepted { ballot }, cx);
    }
}
