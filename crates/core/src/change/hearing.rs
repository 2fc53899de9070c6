//! Connectivity between the members, and its consequences (V10): which members are left out, when
//! this member starts a ballot, and whether there is a quorum. Safety does not depend on this file.

use super::{
    Body, Event, Timer,
    machine::{Cx, ViewChange},
    merge,
    seat::{Gathering, Seat, Standing},
};
use crate::{
    id::{InstanceId, NodeId},
    multicast::Pace,
    mutation::Mutation,
    time::Time,
    view::Ballot,
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::time::Duration;

/// The largest number of times that the waiting time doubles.
const DOUBLINGS_MAX: u32 = 4;

/// The reachable peers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Hearing {
    /// Peers that are reachable.
    trusted: BTreeSet<NodeId>,
    /// Peers that count as reachable until this time unless their connection is restored or lost
    /// before.
    fading: BTreeMap<NodeId, Time>,
}

impl Hearing {
    pub(super) fn hears(&self, peer: NodeId) -> bool {
        self.trusted.contains(&peer) || self.fading.contains_key(&peer)
    }

    /// Whether this peer is reachable at present.
    pub(super) fn trusts(&self, peer: NodeId) -> bool {
        self.trusted.contains(&peer)
    }

    /// The peers that are reachable at present.
    pub(super) fn trusted(&self) -> impl Iterator<Item = NodeId> {
        self.trusted.iter().copied()
    }

    /// Counts these peers as reachable until the given time.
    pub(super) fn expect(&mut self, peers: &[NodeId], until: Time) {
        for peer in peers {
            if !self.hears(*peer) {
                self.fading.insert(*peer, until);
            }
        }
    }

    pub(super) fn expire(&mut self, now: Time) {
        self.fading.retain(|_, until| *until > now);
    }

    fn next_end(&self) -> Option<Time> {
        self.fading.values().min().copied()
    }
}

impl ViewChange {
    pub(super) fn on_trust(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        self.hearing.trusted.insert(peer);
        self.hearing.fading.remove(&peer);
        self.ask_to_join(Some(peer), cx);
        if self.seat().is_some_and(|seat| seat.mute) {
            // The answer tells whether the group has moved on (V6).
            self.beat_to(peer, cx);
        }
        self.on_hearing_changed(cx);
    }

    pub(super) fn on_suspect(&mut self, peer: NodeId, link: bool, cx: &mut Cx<'_>) {
        let trusted = self.hearing.trusted.remove(&peer);
        if let Some(seat) = self.seat_mut() {
            // The group would wait for a joiner that has left. A running one repeats its request.
            seat.joiners.remove(&peer);
        }
        if !link {
            self.hearing.fading.remove(&peer);
        } else if trusted {
            // A link that is restored at once does not count as lost.
            self.hearing.fading.insert(peer, cx.now() + self.config.grace);
            self.arm_grace(cx);
        }
        self.on_hearing_changed(cx);
    }

    pub(super) fn arm_grace(&self, cx: &mut Cx<'_>) {
        let beats_due = self.seat().and_then(|seat| seat.beats_due);
        if let Some(end) = self.hearing.next_end().into_iter().chain(beats_due).min() {
            // Not zero, which would be the batch boundary.
            let span = end.since(cx.now()).max(Duration::from_nanos(1));
            cx.set_timer(Timer::Grace, span);
        }
    }

    pub(super) fn on_hearing_changed(&mut self, cx: &mut Cx<'_>) {
        let Some(seat) = self.seat() else { return };
        if seat.hears[seat.me] != Some(self.hears()) {
            self.beat(cx);
        }
        self.consider(cx);
    }

    /// Members that have sent nothing in this view by now count as unreachable, although a later
    /// instance may be running (V7).
    pub(super) fn note_absent(&mut self, now: Time) {
        let Some(seat) = self.seat_mut() else { return };
        if seat.beats_due.take_if(|due| *due <= now).is_some() {
            let silent = |p: &usize| *p != seat.me && seat.hears[*p].is_none();
            seat.absent = (0..seat.hears.len()).filter(silent).map(|p| 1 << p).sum();
        }
    }

    /// The reachable members as a bit set, including this one.
    pub(super) fn hears(&self) -> u64 {
        let Some(seat) = self.seat() else { return 0 };
        let present = |p: &usize| seat.absent >> p & 1 == 0 && self.hearing.hears(seat.id(*p));
        let heard = |p: &usize| *p == seat.me || present(p);
        (0..seat.view().len()).filter(heard).map(|p| 1 << p).sum()
    }

    // ---- Beats ----

    pub(super) fn on_beat_due(&mut self, cx: &mut Cx<'_>) {
        let stale = self.config.repeat * 8;
        let now = cx.now();
        if let Some(seat) = self.seat_mut() {
            seat.told.clear();
            seat.joiners.retain(|_, joiner| now.since(joiner.heard) < stale);
        }
        if let Standing::Outside(outside) = &mut self.standing {
            outside.told.clear();
        }
        self.judge();
        self.beat(cx);
        self.consider(cx);
    }

    pub(super) fn beat_body(&self) -> Body {
        let Some(seat) = self.seat() else {
            let (joiners, pace) = (Vec::new(), Pace::default());
            return Body::Beat { hears: 0, joiners, wedged: None, pace };
        };
        let joiners = seat.joiners.values().map(|joiner| joiner.life).collect();
        let wedged = seat.is_wedged().then(|| seat.promised.unwrap_or_default());
        Body::Beat { hears: self.hears(), joiners, wedged, pace: seat.paces[seat.me] }
    }

    /// Tells all members which ones are reachable from here, and whether this member is wedged.
    pub(super) fn beat(&mut self, cx: &mut Cx<'_>) {
        let hears = self.hears();
        let message = self.message(self.beat_body());
        if let Some(seat) = self.seat_mut() {
            seat.hears[seat.me] = Some(hears);
            cx.send_many(&seat.peers, message);
        }
        self.seek(cx);
    }

    /// Tells all reachable nodes the view of this member. Without a quorum, it may have missed that
    /// the group continued without it, and the members that knew may have left since (V10).
    fn seek(&self, cx: &mut Cx<'_>) {
        let Some(seat) = self.seat().filter(|seat| !self.quorum || seat.mute) else { return };
        let others = self.hearing.trusted().filter(|peer| !seat.peers.contains(peer));
        let others: Vec<NodeId> = others.collect();
        if !others.is_empty() {
            cx.send_many(&others.into(), self.message(self.beat_body()));
        }
    }

    /// Sends the contents of a beat to a single peer.
    pub(super) fn beat_to(&self, peer: NodeId, cx: &mut Cx<'_>) {
        cx.send(peer, self.message(self.beat_body()));
    }

    pub(super) fn on_beat(
        &mut self,
        from: usize,
        hears: u64,
        joiners: Vec<InstanceId>,
        wedged: Option<Ballot>,
        cx: &mut Cx<'_>,
    ) {
        let Some(seat) = self.seat_mut() else { return };
        let peer = seat.id(from);
        let is_first = seat.hears[from].replace(hears).is_none();
        seat.absent &= !(1 << from);
        seat.hears_joiners[from] = joiners;
        if let Some(ballot) = wedged {
            seat.must_end = true;
            seat.largest = seat.largest.max(ballot);
        }
        if is_first {
            // The peer has just installed the view, so it missed the earlier beats and would take
            // this member for absent.
            self.beat_to(peer, cx);
        }
        self.consider(cx);
    }

    // ---- What follows ----

    /// The members of the next view: those that can hear each other and are not too slow, unless
    /// too few would remain (V11).
    pub(super) fn keep(&self) -> u64 {
        let Some(seat) = self.seat() else { return 0 };
        let all = u64::MAX >> (64 - seat.view().len());
        let keep = self.mutual(all & !seat.slow);
        if seat.slow == 0 || seat.view().is_quorum(keep) { keep } else { self.mutual(all) }
    }

    /// Selects as many members as possible that can all hear each other. Removes the member that
    /// most others cannot hear, and the last one of equals.
    fn mutual(&self, mut keep: u64) -> u64 {
        let Some(seat) = self.seat() else { return 0 };
        let n = seat.view().len();
        let all = u64::MAX >> (64 - n);
        let heard = self.hears();
        let said = |p: usize| seat.hears[p].unwrap_or(all) | 1 << p;
        let hearers = (0..n).filter(|p| heard >> p & 1 == 1 && *p != seat.me);
        let witnessed = hearers.fold(heard, |known, p| known | seat.hears[p].unwrap_or(0));
        // If nobody has a recent beat of a member, the connections that it reported do not count.
        let row = |p: usize| match p {
            _ if p == seat.me => heard,
            _ if witnessed >> p & 1 == 1 => said(p),
            _ => 1 << p,
        };
        let rows: Vec<u64> = (0..n).map(row).collect();
        loop {
            let conflicts = |a: &usize| {
                let apart = |b: &usize| rows[*a] >> b & 1 == 0 || rows[*b] >> a & 1 == 0;
                (0..n).filter(|b| keep >> b & 1 == 1).filter(apart).count()
            };
            let members = (0..n).filter(|p| keep >> p & 1 == 1);
            let Some(worst) = members.max_by_key(|p| (conflicts(p), *p)) else { return keep };
            if conflicts(&worst) == 0 {
                return keep;
            }
            keep &= !(1 << worst);
        }
    }

    /// Whether this member and a quorum can hear each other.
    fn has_quorum(&self) -> bool {
        let Some(seat) = self.seat() else { return false };
        let hears_me = |p: &usize| seat.hears[*p].is_none_or(|hears| hears >> seat.me & 1 == 1);
        let heard = self.hears();
        let mutual = (0..seat.view().len()).filter(|p| heard >> p & 1 == 1).filter(hears_me);
        seat.view().is_quorum(mutual.map(|p| 1 << p).sum::<u64>() | 1 << seat.me)
    }

    fn note_quorum(&mut self, cx: &mut Cx<'_>) {
        let regained = self.has_quorum();
        if self.seat().is_some() && self.quorum != regained {
            self.quorum = regained;
            cx.emit(Event::Quorum { regained });
        }
    }

    /// The fences are used up. Perhaps only this member knows, so it does not wait for its turn.
    pub(super) fn on_renew(&mut self, cx: &mut Cx<'_>) {
        let Some(seat) = self.seat_mut().filter(|seat| !seat.must_end) else { return };
        seat.must_end = true;
        if self.seat().is_some_and(|seat| self.may_start(seat, self.keep(), cx)) {
            self.start(cx);
        }
    }

    /// Ends the view, if that leads to fences above those of this view of another branch (V12).
    pub(super) fn on_exceed(&mut self, rival_view: u64, cx: &mut Cx<'_>) {
        let Some(seat) = self.seat_mut() else { return };
        if merge::number_towards(seat.view(), rival_view).is_some() {
            seat.rival_view = seat.rival_view.max(rival_view);
            self.on_renew(cx);
        }
    }

    /// Whether the view must end: a member is wedged, unreachable, leaving or joining, or the
    /// fences are used up.
    ///
    /// A change leaves out members that are behind (V4). So no newcomer is admitted before the
    /// previous ones have caught up, and members do not leave the group to newcomers alone.
    fn needs_change(&self, seat: &Seat, keep: u64) -> bool {
        let all = u64::MAX >> (64 - seat.view().len());
        let behind = (0..seat.view().len()).filter(|p| seat.paces[*p].behind).map(|p| 1 << p);
        let behind = behind.sum::<u64>();
        let staying = keep & !seat.leavers;
        seat.is_wedged()
            || seat.must_end
            || keep != all
            || (seat.leavers != 0 && (staying == 0 || staying & !behind != 0))
            || (behind == 0 && !self.admissible(keep).is_empty())
    }

    /// Starts or continues a ballot if the view must end and it is this member's turn.
    pub(super) fn consider(&mut self, cx: &mut Cx<'_>) {
        self.note_quorum(cx);
        let Some(seat) = self.seat() else { return };
        if matches!(seat.gathering, Some(Gathering::Install(_))) {
            return;
        }
        if seat.attempt.is_some() {
            return self.check_promises(cx);
        }
        let keep = self.keep();
        if !self.may_start(seat, keep, cx) || cx.has(Mutation::NobodyDrives) && seat.is_wedged() {
            if let Some(seat) = self.seat_mut() {
                seat.turn = None;
            }
            return;
        }
        // The first member starts at once unless another one is active, and the i-th one after i
        // times the patience.
        let rank = (keep & ((1 << seat.me) - 1)).count_ones();
        let owner = usize::from(seat.largest.by);
        let rival = seat.largest.round > 0 && owner != seat.me && keep >> owner & 1 == 1;
        if rank == 0 && !rival && seat.failures == 0 {
            return self.start(cx);
        }
        if seat.turn.is_none() {
            let span = self.config.patience * rank.max(1) * (1 << seat.failures.min(DOUBLINGS_MAX));
            let jitter = cx.random_below(self.config.patience.as_nanos() as u64 / 2 + 1);
            let span = span + Duration::from_nanos(jitter);
            cx.set_timer(Timer::Patience, span);
            if let Some(seat) = self.seat_mut() {
                seat.turn = Some(cx.now() + span);
            }
        }
    }

    /// Whether this member may start a ballot, given the members that would remain.
    ///
    /// The record of a restarted member may be an old copy, and the group may have moved on. So the
    /// member first gives the others time to say so, even if it is a quorum by itself (V6). It also
    /// decides nothing if others have recovered the group without it (V9).
    fn may_start(&self, seat: &Seat, keep: u64, cx: &Cx<'_>) -> bool {
        let asks = seat.beats_due.is_some();
        keep >> seat.me & 1 == 1
            && !(seat.mute && (asks || self.replaced || self.superseded == Some(self.cluster)))
            && seat.decides(keep, cx)
            && self.needs_change(seat, keep)
    }

    pub(super) fn on_patience(&mut self, cx: &mut Cx<'_>) {
        if self.leaves() && self.seat().is_none() {
            if self.is_called() {
                return cx.set_timer(Timer::Patience, self.config.patience);
            }
            return self.part(cx);
        }
        if self.leaves() && self.seat().is_some_and(|seat| seat.view().len() == 1) {
            // If it is needed, it stays and continues as a member.
            self.go_on_leaving(cx);
        }
        if self.is_forcing() {
            return self.go_on_forcing(cx);
        }
        let Some(seat) = self.seat_mut() else { return };
        if let Some(attempt) = &mut seat.attempt {
            if attempt.is_gathering() {
                // The members that have the missing messages are gone. A new ballot asks the
                // remaining ones.
                return self.give_up_attempt(cx);
            }
            attempt.impatient = true;
            return self.check_promises(cx);
        }
        if seat.turn.take_if(|turn| *turn <= cx.now()).is_none() {
            return;
        }
        let Some(seat) = self.seat() else { return };
        let installs = matches!(seat.gathering, Some(Gathering::Install(_)));
        if !installs && self.may_start(seat, self.keep(), cx) {
            self.start(cx);
        }
    }
}
