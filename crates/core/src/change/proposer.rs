//! The steps of a ballot of this member, from `Prepare` to `Decided`.

use super::{
    next_view::{NextView, number_towards},
    paxos::{Phase, Promise, Proposer, Purpose},
    recovery::POSITIONS_SKIPPED,
    state::{Cx, Forcing, Local, MemberState},
    types::{Body, Event, ForceError, Timer},
    validity::{follows, is_valid_report},
};
use crate::{
    id::InstanceId,
    multicast::Holder,
    mutation::Mutation,
    view::{Ballot, Member, Recovery, Value, quorum::WITNESS},
};
use alloc::vec::Vec;

impl MemberState {
    /// Asks the others for their promises, after this member has saved its own.
    pub(super) fn prepare(&mut self, proposer: Proposer, node: &mut Local, cx: &mut Cx<'_>) {
        debug_assert_eq!(self.paxos.promised, Some(proposer.ballot), "the own promise comes first");

        let request = self.message(Body::Prepare { ballot: proposer.ballot });
        cx.send_many(&self.ids(self.asked(node)), request);
        self.paxos.proposer = Some(proposer);

        cx.set_timer(Timer::Patience, node.config.patience);
        node.repeat_later(cx);

        self.check_promises(node, cx);
    }

    pub(super) fn on_promise(
        &mut self,
        from: usize,
        ballot: Ballot,
        promise: Promise,
        node: &mut Local,
        cx: &mut Cx<'_>,
    ) {
        let is_valid = promise.accepted_value().is_none_or(|value| follows(value, &self.installed))
            && is_valid_report(&promise.report, self.view().len());
        let Some(proposer) = self.paxos.proposer_of(ballot) else { return };

        if !is_valid {
            node.ignored.add();
        } else if proposer.add(from, promise) {
            self.check_promises(node, cx);
        }
    }

    /// Chooses a value once a quorum has promised, and the others have promised or timed out.
    pub(super) fn check_promises(&mut self, node: &Local, cx: &mut Cx<'_>) {
        let Some(proposer) = &self.paxos.proposer else { return };
        if let Some(forcing) = self.ending.forcing {
            match self.force(proposer, forcing, node, cx) {
                Ok(value) => self.ending.successor = value.map(Into::into),
                Err(error) => self.refuse_force(error, node, cx),
            }
            return;
        }

        let keep = self.keep(node);
        let promised = proposer.promised();
        let awaited = keep | (self.asked_witness(node) & self.heard_witness());
        let waits_for_more = awaited & !promised != 0 && !proposer.is_overdue;
        if proposer.phase != Phase::Collecting || !self.decides(promised, cx) || waits_for_more {
            return;
        }

        let Some(value) = self.choose(proposer, keep, node, cx) else { return };
        let holders = proposer.holders(self.view(), &value);
        let is_new = proposer.last_accepted(self.view()).is_none();
        if is_new {
            self.ending.renewers.add_survivors(&self.installed.view, &value.view);
        }

        self.paxos.enter(Phase::Gathering);
        cx.set_timer(Timer::Patience, node.config.patience);
        self.gather(Purpose::Propose { is_new }, value, holders, cx);
    }

    /// Chooses a value that may have been decided already (V3.1), or computes a new one from the
    /// reports (V3.2). Returns `None` while too little is known.
    fn choose(&self, proposer: &Proposer, keep: u64, node: &Local, cx: &Cx<'_>) -> Option<Value> {
        // Suppose A and B accept A's value, and A installs it and is cut off. C starts a ballot
        // with B, and cannot tell whether the value was decided. A new value could give the view a
        // second successor. Every quorum includes an acceptor of a decided value, and every later
        // ballot has repeated that value, so the one with the highest ballot is the safe choice.
        if let Some(value) = proposer.last_accepted(self.view())
            && !cx.has(Mutation::ProposesAnew)
        {
            return Some(value.clone());
        }
        if !self.decides((keep | self.witness_set()) & proposer.promised(), cx) {
            // A view of these members could not survive a failure. More may soon be reachable.
            return None;
        }
        if self.missing_tables(proposer) & keep != 0 {
            return None;
        }

        let number = number_towards(self.view(), self.ending.rival_view)?;
        let next = NextView {
            witness: self.witness_instance(proposer),
            keep,
            leavers: self.ending.leavers,
            unfit: self.paces.unfit(),
            joiners: self.admitted(keep, node),
            suspects: self.next_suspects(keep, node),
            ..self.next_view(proposer, number, node)
        };
        next.compute(cx)
    }

    /// Decides alone, as soon as every member that was not declared dead has reported (V9).
    fn force(
        &self,
        proposer: &Proposer,
        Forcing { dead, least, .. }: Forcing,
        node: &Local,
        cx: &mut Cx<'_>,
    ) -> Result<Option<Value>, ForceError> {
        let promised = proposer.promised() & self.all();
        self.check_dead(dead, promised, node)?;
        if proposer.phase != Phase::Collecting || promised | dead != self.all() {
            return Ok(None);
        }

        // The witness has no say in a recovery, but its promise may make one needless.
        let awaits_witness = self.heard_witness() & !proposer.promised() != 0;
        if awaits_witness || self.missing_tables(proposer) != 0 {
            return Ok(None);
        }

        // Even a quorum may be unable to continue if too few of its members remember (V5), or if it
        // has to repeat a value with a message that only a dead member can have (V3.3).
        let repeated = proposer.last_accepted(self.view());
        let can_continue = self.quorum().is_reached(proposer.promised())
            && self.choose(proposer, promised, node, cx).is_some()
            && !repeated.is_some_and(|value| proposer.has_lost_messages(value, self.view()));
        if can_continue {
            return Err(ForceError::Majority);
        }

        let Some(number) = self.next_epoch(least) else { return Ok(None) };
        let group_id = cx.random() | 1; // The id 0 means that there is no group.
        let recovery =
            Recovery { cluster: group_id, former: self.group_id, after: self.view().number };
        let skipped = if self.has_agreed_to_go() { POSITIONS_SKIPPED } else { 0 };
        Ok(Some(self.next_view(proposer, number, node).force(recovery, skipped, cx)))
    }

    /// Refuses the recovery. The ballot continues as an ordinary one, in case there is a quorum.
    pub(super) fn refuse_force(&mut self, error: ForceError, node: &Local, cx: &mut Cx<'_>) {
        self.ending.forcing = None;
        cx.set_timer(Timer::Patience, node.config.patience);
        cx.emit(Event::ForceRefused(error));
        self.check_promises(node, cx);
    }

    /// Fetches the messages of the cut before a value is proposed, accepted or installed (T7). A
    /// new value needs all of them, because a later ballot could still choose another value (V5).
    pub(super) fn gather(
        &mut self,
        purpose: Purpose,
        value: Value,
        holders: Vec<Holder>,
        cx: &mut Cx<'_>,
    ) {
        if let Some((current_purpose, current_value)) = &self.paxos.gathering
            && *current_purpose == purpose
            && *current_value == value
        {
            return;
        }

        // Suppose only C has a message, reports it, and crashes. If A and B decided a cut with that
        // message before fetching it, they could neither deliver the cut nor change it.
        let insists = purpose == Purpose::Propose { is_new: true };
        cx.emit(Event::Gather { cut: value.order.clone().into(), holders, insists });
        self.paxos.gathering = Some((purpose, value));
    }

    /// Proposes a value whose messages are present. A new one is computed again if a newcomer has
    /// left meanwhile: the group would wait for it if all others lost their memory.
    pub(super) fn propose(
        &mut self,
        value: Value,
        is_new: bool,
        node: &mut Local,
        cx: &mut Cx<'_>,
    ) {
        if is_new && self.admits_departed_joiner(&value) {
            self.paxos.enter(Phase::Collecting);
            return self.check_promises(node, cx);
        }

        let phase = Phase::Proposing { value: value.clone().into(), accepted: 0 };
        let Some(ballot) = self.paxos.enter(phase) else { return };
        self.paxos.accepted = Some((ballot, value.clone()));
        node.is_known = true;
        self.save(node, cx);

        let request = self.message(Body::Accept { ballot, value: value.into() });
        cx.send_many(&self.ids(self.asked(node)), request);
        self.on_accepted(self.me, ballot, node, cx);
    }

    /// Counts an acceptance, and announces the value as decided once a quorum has accepted it.
    pub(super) fn on_accepted(
        &mut self,
        from: usize,
        ballot: Ballot,
        node: &Local,
        cx: &mut Cx<'_>,
    ) {
        let Some(proposer) = self.paxos.proposer_of(ballot) else { return };
        let Phase::Proposing { accepted, .. } = &mut proposer.phase else { return };
        *accepted |= 1 << from;

        let accepted = *accepted;
        if self.decides(accepted, cx) {
            self.announce_decision(node, cx);
        }
    }

    /// Ends the own ballot, and sends its value to the members and to the newcomers.
    fn announce_decision(&mut self, node: &Local, cx: &mut Cx<'_>) {
        let phase = self.paxos.proposer.take().map(|proposer| proposer.phase);
        let Some(Phase::Proposing { value, .. }) = phase else { return };

        let newcomers = self.newcomers(&value).map(|member| member.id);
        let receivers = self.peers.iter().copied().chain(newcomers).collect();
        cx.send_many(&receivers, node.decided(&value));

        self.ending.successor = Some(value);
    }

    /// Whether the value admits a joiner that no longer asks to join. The witness need not have asked (W4).
    fn admits_departed_joiner(&self, value: &Value) -> bool {
        let voted = self.paxos.proposer.as_ref().and_then(|it| self.witness_instance(it));
        let mut joiners = self.newcomers(value).filter(|member| Some(member.life) != voted);
        joiners.any(|member| self.joiners.find(member.id, member.life).is_none())
    }

    /// The instance of the witness that has promised this ballot.
    fn witness_instance(&self, proposer: &Proposer) -> Option<InstanceId> {
        proposer.report(WITNESS).filter(|_| self.absent.has_witness)?.life
    }

    fn newcomers<'a>(&self, value: &'a Value) -> impl Iterator<Item = &'a Member> {
        value.view.members.iter().filter(|member| self.view().position(member.id).is_none())
    }
}
