//! The proposer of a view change, from `Prepare` to `Decided`.

use super::{
    Body, Message, Report, Timer,
    installing::follows,
    machine::{Cx, ViewChange},
    merge,
    seat::Gathering,
};
use crate::{
    multicast::{Cut, Holder},
    mutation::Mutation,
    view::{Ballot, Member, Value},
};
use alloc::{boxed::Box, collections::BTreeMap, vec::Vec};

/// A ballot of this member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Attempt {
    pub(super) ballot: Ballot,
    /// The promises by position.
    promises: BTreeMap<usize, Promise>,
    /// Whether the time for reports beyond a quorum is over.
    pub(super) impatient: bool,
    phase: Phase,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Promise {
    accepted: Option<(Ballot, Value)>,
    report: Report,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Phase {
    /// Waits for promises.
    Collecting,
    /// Waits for messages of the cut.
    Gathering,
    /// Has proposed the value. `accepted` has a bit for each member that accepted it.
    Proposing { value: Box<Value>, accepted: u64 },
}

impl Attempt {
    /// Whether messages of the cut are being fetched.
    pub(super) fn is_gathering(&self) -> bool {
        self.phase == Phase::Gathering
    }

    /// The members that have promised, as a bit set.
    pub(super) fn promised(&self) -> u64 {
        self.promises.keys().map(|position| 1 << position).sum()
    }

    /// For each position of a view with `n` members, the report if there is one.
    pub(super) fn reports(&self, n: usize) -> Vec<Option<&Report>> {
        (0..n).map(|position| Some(&self.promises.get(&position)?.report)).collect()
    }

    /// Whether promises are being collected.
    pub(super) fn is_collecting(&self) -> bool {
        self.phase == Phase::Collecting
    }
}

/// No correct counter reaches this value within centuries.
const ABSURD: u64 = 1 << 62;

/// Whether a member of a view with `n` members could have sent this report.
fn is_sensible(report: &Report, n: usize) -> bool {
    let order = report.order.as_ref().is_none_or(|order| {
        let counts = order.received.iter().chain([&order.clock]);
        order.received.len() == n && counts.copied().all(|count| count < ABSURD)
    });
    let lock = report.lock.as_ref().is_none_or(|lock| {
        let sent = lock.sent.iter();
        let hops = lock.held.iter().chain(sent.clone().map(|sent| &sent.token));
        lock.received.len() == n
            && sent.clone().all(|sent| usize::from(sent.to) < n)
            && hops.map(|token| token.hops).all(|hops| hops < ABSURD)
    });
    order && lock && report.ceiling < ABSURD
}

/// Whether a correct group could have decided this value.
pub(super) fn is_possible(value: &Value) -> bool {
    let Cut { ends, stable, begins, clock, position, .. } = &value.order;
    let counts = ends.iter().chain(stable).chain(begins).chain([clock, position]);
    let hops = value.lock.tokens.iter().map(|token| &token.hops);
    counts.chain(hops).chain([&value.view.number]).all(|count| *count < ABSURD)
}

impl ViewChange {
    /// Starts a ballot of this member.
    pub(super) fn start(&mut self, cx: &mut Cx<'_>) {
        let Some(seat) = self.seat_mut() else { return };
        let Some(round) = seat.largest.round.checked_add(1) else { return };
        let ballot = Ballot { round, by: seat.me as u16 };
        self.make_promise(ballot, cx);
    }

    /// Asks the others for their promises. The own one is saved.
    pub(super) fn begin_attempt(
        &mut self,
        ballot: Ballot,
        accepted: Option<(Ballot, Value)>,
        report: Report,
        cx: &mut Cx<'_>,
    ) {
        let patience = self.config.patience;
        let message = self.message(Body::Prepare { ballot });
        let Some(seat) = self.seat_mut() else { return };
        if seat.attempt.as_ref().is_some_and(|attempt| attempt.ballot == ballot) {
            return;
        }
        let promises = BTreeMap::from([(seat.me, Promise { accepted, report })]);
        let phase = Phase::Collecting;
        seat.attempt = Some(Attempt { ballot, promises, impatient: false, phase });
        cx.send_many(&seat.peers, message);
        cx.set_timer(Timer::Patience, patience);
        self.repeat_later(cx);
        self.check_promises(cx);
    }

    pub(super) fn on_promise(
        &mut self,
        from: usize,
        ballot: Ballot,
        accepted: Option<(Ballot, Value)>,
        report: Report,
        cx: &mut Cx<'_>,
    ) {
        let Some(seat) = self.seat_mut() else { return };
        let (members, installed) = (seat.view().len(), &seat.installed);
        let sensible = accepted.as_ref().is_none_or(|(_, value)| follows(value, installed))
            && is_sensible(&report, members);
        let Some(attempt) = seat.attempt.as_mut().filter(|attempt| attempt.ballot == ballot) else {
            return;
        };
        if !sensible {
            return self.ignored.add();
        }
        // After the proposal, further reports have no effect (V3).
        let knew = attempt.promises.get(&from).is_some_and(|before| before.report.order.is_some());
        // A restarted member does not withdraw what it reported before (V5).
        let forgets = knew && report.order.is_none();
        if attempt.phase == Phase::Collecting && !forgets {
            attempt.promises.insert(from, Promise { accepted, report });
            self.check_promises(cx);
        }
    }

    /// Proposes a value after a quorum has promised, and the others have, too, or their time is
    /// over.
    pub(super) fn check_promises(&mut self, cx: &mut Cx<'_>) {
        if self.is_forcing() {
            return self.check_force(cx);
        }
        let keep = self.keep();
        let Some(seat) = self.seat() else { return };
        let Some(attempt) = &seat.attempt else { return };
        let promised = attempt.promised();
        let enough = seat.decides(promised, cx);
        let waits = keep & !promised != 0 && !attempt.impatient;
        if attempt.phase != Phase::Collecting || !enough || waits {
            return;
        }
        let Some(value) = self.choose(attempt, keep, cx) else { return };
        let holders = self.holders(attempt, &value);
        let is_new = attempt.promises.values().all(|promise| promise.accepted.is_none());
        let patience = self.config.patience;
        if let Some(attempt) = self.seat_mut().and_then(|seat| seat.attempt.as_mut()) {
            attempt.phase = Phase::Gathering;
            cx.set_timer(Timer::Patience, patience);
        }
        self.gather(Gathering::Propose { value, is_new }, holders, cx);
    }

    /// Chooses the value to propose: one that may have been decided already (V3.1), or a new one
    /// computed from the reports (V3.2). Returns `None` while too little is known.
    pub(super) fn choose(&self, attempt: &Attempt, keep: u64, cx: &Cx<'_>) -> Option<Value> {
        let accepted = attempt.promises.values().filter_map(|promise| promise.accepted.as_ref());
        if let Some((_, value)) = accepted.max_by_key(|(ballot, _)| *ballot)
            && !cx.has(Mutation::ProposesAnew)
        {
            return Some(value.clone());
        }
        let seat = self.seat()?;
        let promised = attempt.promised();
        if !seat.decides(keep & promised, cx) {
            // A view with only these members could not survive the next failure. More members may
            // soon be reachable.
            return None;
        }
        let reports = attempt.reports(seat.view().len());
        let question = merge::Question {
            cluster: self.cluster,
            instance: self.config.life,
            number: merge::number_towards(seat.view(), seat.rival_view)?,
            installed: &seat.installed,
            me: seat.me,
            reports: &reports,
            keep,
            leavers: seat.leavers,
            joiners: &self.admissible(keep),
        };
        question.answer(cx)
    }

    /// The messages of the cut that each member holds. Members that accepted the value hold all of
    /// them.
    fn holders(&self, attempt: &Attempt, value: &Value) -> Vec<Holder> {
        let Some(seat) = self.seat() else { return Vec::new() };
        let others = attempt.promises.iter().filter(|(position, _)| **position != seat.me);
        let holder = |(position, promise): (&usize, &Promise)| {
            let all = promise.accepted.as_ref().is_some_and(|(_, accepted)| accepted == value);
            let received = if all {
                value.order.ends.clone()
            } else {
                promise.report.order.as_ref()?.received.clone()
            };
            Some(Holder { node: seat.id(*position), received })
        };
        others.filter_map(holder).collect()
    }

    /// Proposes the value now that all messages of its cut are present, if its view is still
    /// suitable. A newcomer that has left meanwhile would be waited for if all others lost their
    /// memory.
    pub(super) fn propose_gathered(&mut self, value: Value, is_new: bool, cx: &mut Cx<'_>) {
        let Some(seat) = self.seat_mut() else { return };
        let has_left = |member: &Member| {
            let joiner = seat.joiners.get(&member.id);
            seat.view().position(member.id).is_none()
                && joiner.is_none_or(|joiner| joiner.life != member.life)
        };
        if is_new && value.view.members.iter().any(has_left) {
            if let Some(attempt) = &mut seat.attempt {
                attempt.phase = Phase::Collecting;
            }
            return self.check_promises(cx);
        }
        self.propose(value, cx);
    }

    fn propose(&mut self, value: Value, cx: &mut Cx<'_>) {
        let Some(seat) = self.seat_mut() else { return };
        let (me, Some(attempt)) = (seat.me, &mut seat.attempt) else { return };
        let ballot = attempt.ballot;
        attempt.phase = Phase::Proposing { value: value.clone().into(), accepted: 0 };
        self.accept(ballot, value.clone(), cx);
        let message = self.message(Body::Accept { ballot, value: value.into() });
        if let Some(seat) = self.seat() {
            cx.send_many(&seat.peers, message);
        }
        self.on_accepted(me, ballot, cx);
    }

    pub(super) fn on_accepted(&mut self, from: usize, ballot: Ballot, cx: &mut Cx<'_>) {
        let Some(seat) = self.seat_mut() else { return };
        let Some(attempt) = seat.attempt.as_mut().filter(|attempt| attempt.ballot == ballot) else {
            return;
        };
        let Phase::Proposing { accepted, .. } = &mut attempt.phase else { return };
        *accepted |= 1 << from;
        let accepted = *accepted;
        if seat.decides(accepted, cx)
            && let Some(Phase::Proposing { value, .. }) = seat.attempt.take().map(|it| it.phase)
        {
            self.decide(*value, cx);
        }
    }

    /// A quorum has accepted the value, so no other one can be decided for this view.
    fn decide(&mut self, value: Value, cx: &mut Cx<'_>) {
        let Some(seat) = self.seat_mut() else { return };
        seat.attempt = None;
        let is_new = |id| seat.view().position(id).is_none();
        let new = value.view.members.iter().map(|member| member.id).filter(|id| is_new(*id));
        let all: Vec<_> = seat.peers.iter().copied().chain(new).collect();
        let message = self.decided(value.clone().into());
        cx.send_many(&all.into(), message);
        self.install(value, cx);
    }

    /// Another member has promised a larger ballot, so this one has failed.
    pub(super) fn on_refused(&mut self, promised: Ballot, cx: &mut Cx<'_>) {
        let Some(seat) = self.seat_mut() else { return };
        seat.largest = seat.largest.max(promised);
        if seat.attempt.as_ref().is_some_and(|attempt| promised > attempt.ballot) {
            self.give_up_attempt(cx);
        }
    }

    /// Gives up this ballot. A later one may succeed.
    pub(super) fn give_up_attempt(&mut self, cx: &mut Cx<'_>) {
        let Some(seat) = self.seat_mut() else { return };
        seat.attempt = None;
        seat.gathering = None;
        seat.failures += 1;
        seat.turn = None;
        if self.is_forcing() {
            return self.start(cx); // Whose ballot the larger one was may never return.
        }
        self.consider(cx);
    }

    /// Repeats the current message to members that have not answered. Only a refusal leads to a
    /// larger ballot.
    pub(super) fn repeat_attempt(&self, cx: &mut Cx<'_>) -> bool {
        let Some(seat) = self.seat() else { return false };
        let Some(attempt) = &seat.attempt else { return false };
        let ballot = attempt.ballot;
        let others = (0..seat.view().len()).filter(|position| *position != seat.me);
        for position in others {
            let body = match &attempt.phase {
                Phase::Collecting if !attempt.promises.contains_key(&position) => {
                    Body::Prepare { ballot }
                }
                Phase::Proposing { value, accepted } if accepted >> position & 1 == 0 => {
                    Body::Accept { ballot, value: value.clone() }
                }
                _ => continue,
            };
            let message: Message = self.message(body);
            cx.send(seat.id(position), message);
        }
        true
    }
}
