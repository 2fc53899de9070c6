//! Receipts tell a publisher after one round trip that a neighbour has its rumors.
//!
//! The request follows the rumors on their link, and covers all that were published in the same batch of inputs. Only
//! the application causes requests. Without them, confirmations arrive with the regular comparisons.
//!
//! A comparison also counts single chunks, and rumors that the neighbour has given up. That is enough to make room in
//! the store. Only a receipt shows that the neighbour has got a whole message.

use super::{
    Message, Origin, Timer,
    effects::{Alarm, Cx, send},
    membership::Membership,
    shared::Shared,
    store::Store,
};
use crate::{id::NodeId, time::Time};
use alloc::vec::Vec;
use core::time::Duration;

/// The time until a request is repeated. It doubles while no receipt confirms anything.
const RETRY_MIN: Duration = Duration::from_millis(50);
const RETRY_MAX: Duration = Duration::from_secs(1);

/// Asks for receipts until the wanted own rumors are confirmed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Receipts {
    /// The own rumors below this number need a receipt. The last chunks may still be unsent.
    wanted_end: u64,
    /// The last request has covered the rumors below this number.
    asked_end: u64,
    /// The neighbour whose receipt came first. No other one is asked while it answers in time.
    fastest: Option<NodeId>,
    retry_at: Option<Time>,
    pause: Duration,
    alarm: Alarm,
}

impl Receipts {
    pub(super) fn new() -> Self {
        Self {
            wanted_end: 0,
            asked_end: 0,
            fastest: None,
            retry_at: None,
            pause: RETRY_MIN,
            alarm: Alarm::new(Timer::Receipt),
        }
    }

    /// The application waits for the own rumors below this number.
    pub(super) fn want(&mut self, end: u64, store: &Store, cx: &mut Cx<'_>) {
        self.wanted_end = end;
        self.schedule(store, cx);
    }

    /// Asks at the end of this batch of inputs, if the last request has not covered all wanted rumors.
    pub(super) fn schedule(&mut self, store: &Store, cx: &mut Cx<'_>) {
        if self.has_news(store) {
            self.alarm.set(cx.now(), cx);
        }
    }

    /// No timer runs while there is nobody to ask, so a new neighbour starts the requests again.
    pub(super) fn on_neighbor_up(&mut self, store: &Store, cx: &mut Cx<'_>) {
        self.asked_end = 0;
        self.pause = RETRY_MIN;
        self.schedule(store, cx);
    }

    /// The receipt of this neighbour has confirmed further rumors.
    pub(super) fn on_progress(&mut self, from: NodeId, now: Time) {
        self.fastest = Some(from);
        self.pause = RETRY_MIN;
        self.retry_at = self.retry_at.map(|_| now + RETRY_MIN);
    }

    pub(super) fn on_timer(
        &mut self,
        membership: Option<&mut Membership>,
        shared: &Shared,
        cx: &mut Cx<'_>,
    ) {
        let now = cx.now();
        self.alarm.on_fired();
        if !self.is_waiting(&shared.store) {
            self.retry_at = None;
            self.pause = RETRY_MIN;
            return;
        }

        // A rumor, the request or the receipt is lost, or the neighbour is frozen.
        let is_overdue = self.retry_at.take_if(|at| *at <= now).is_some();
        if is_overdue {
            self.fastest = None;
            self.pause = RETRY_MAX.min(2 * self.pause);
        }

        if is_overdue || self.has_news(&shared.store) {
            self.asked_end = shared.store.own_end();
            request(&self.recipients(membership, shared), shared.own, &shared.store, cx);
        }

        if !shared.neighbors.is_alone() {
            self.alarm.set(*self.retry_at.get_or_insert(now + self.pause), cx);
        }
    }

    fn is_waiting(&self, store: &Store) -> bool {
        store.first_unconfirmed().is_some_and(|first| first < self.wanted_end)
    }

    fn has_news(&self, store: &Store) -> bool {
        self.asked_end < self.wanted_end.min(store.own_end()) && self.is_waiting(store)
    }

    /// The neighbours to ask. In a joined network, these get the rumors from this node itself. At any other one, the
    /// request would overtake them, and cause a needless repair.
    fn recipients(&self, membership: Option<&mut Membership>, shared: &Shared) -> Vec<NodeId> {
        let delegates = membership.map_or_default(|it| it.delegates(0, &shared.neighbors));
        let delegates = delegates.iter().flat_map(|it| it.to.iter().copied());

        let mut peers: Vec<NodeId> = delegates.collect();
        if peers.is_empty() {
            peers.extend(shared.neighbors.active_ids());
        }
        if let Some(fastest) = self.fastest.filter(|it| peers.contains(it)) {
            peers.retain(|peer| *peer == fastest);
        }
        peers
    }
}

/// Asks neighbours what they have of a stream. The request also announces its rumors, so they fetch those that they lack.
pub(super) fn request(to: &[NodeId], origin: Origin, store: &Store, cx: &mut Cx<'_>) {
    if let Some(known) = store.known(origin) {
        send(to, Message::WantReceipt(known.to_have(origin)), cx);
    }
}

/// Tells a neighbour which whole messages of a stream have arrived here.
pub(super) fn answer(to: NodeId, origin: Origin, store: &Store, cx: &mut Cx<'_>) {
    if let Some(whole) = store.whole(origin) {
        cx.send(to, Message::Receipt(whole.to_have(origin)));
    }
}
