//! The state machine: takes changes, and keeps the neighbours up to date.

mod exchange;
mod sequence;

use super::{
    Command, Cx, Event, LIST_MAX, Message, Summary, Table, Timer, Value, Version,
    fetch::{self, Fetch},
    hand_over::HandOver,
    peer::{Comparison, Peer},
};
use crate::{
    gossip::{Heard, Stamp, Ticket, Topic},
    id::{InstanceId, NodeId, hash_words},
    protocol::{Input, InputOf, Protocol},
    time::Time,
    view::View,
};
use alloc::{boxed::Box, collections::BTreeMap, sync::Arc, vec::Vec};
use bytes::Bytes;
use core::{mem, time::Duration};
use exchange::{Answer, Exchanges};
use sequence::Sequence;

/// The time from a change to its announcement. The rumor with the value is usually faster.
const ANNOUNCE_DELAY: Duration = Duration::from_millis(200);
/// The first time limit of a request.
const FETCH_TIMEOUT: Duration = Duration::from_secs(1);
/// Both times double with each repetition, up to this one.
const PAUSE_MAX: Duration = Duration::from_secs(16);
/// The most neighbours, as in gossip.
const PEERS_MAX: usize = 1024;

/// The values of one node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Values {
    instance: InstanceId,
    table: Table,
    /// The neighbours that have a link.
    peers: BTreeMap<NodeId, Peer>,
    is_informed: bool,
    /// Whether this node may have missed changes in an outage (K7).
    is_stale: bool,
    /// This node last asked all members for their tables during this view.
    read_in: u64,
    /// The duration of the announcement timer, while it runs.
    announce_pause: Option<Duration>,
    fetch: Option<Fetch>,
    fetch_timeout: Duration,
    hand_over: Option<HandOver>,
    /// Whether the last hand-over was called off.
    has_stayed: bool,
    /// A peer has listed these values, and its link went down before they arrived (K9).
    missing: BTreeMap<Topic, Version>,
    /// The last own change, until a peer has confirmed it.
    unshared: Option<u64>,
    /// The last change that is on disk. None without a disk.
    saved: Option<u64>,
    exchanges: Exchanges,
    sequence: Box<Sequence>,
}

impl Values {
    /// Creates a node without values.
    pub fn new(instance: InstanceId) -> Self {
        Self {
            instance,
            table: Table::default(),
            peers: BTreeMap::new(),
            is_informed: false,
            is_stale: false,
            read_in: 1,
            announce_pause: None,
            fetch: None,
            fetch_timeout: FETCH_TIMEOUT,
            hand_over: None,
            has_stayed: false,
            missing: BTreeMap::new(),
            unshared: None,
            saved: None,
            exchanges: Exchanges::default(),
            sequence: Box::default(),
        }
    }

    pub(crate) fn awaits_disk(&self) -> bool {
        !is_saved(self.saved, self.table.end()) || self.sequence.awaits_disk()
    }

    /// Takes the group and the view of the node with this id, or None while it is no member.
    pub(crate) fn on_view(&mut self, view: Option<(u64, &View)>, id: NodeId, cx: &mut Cx<'_>) {
        if self.exchanges.view() == view.map(|(_, view)| view.number) {
            return;
        }

        self.exchanges.on_view(view.map(|(_, view)| view), id);
        self.sequence.on_view(view, id, cx);
        self.advance_exchanges(cx);
        self.advance_sequence(cx);
    }

    /// Returns the members that an open exchange or round waits for.
    pub(crate) fn awaited_members(&self) -> Vec<NodeId> {
        [self.exchanges.awaited_members(), self.sequence.awaited_members()].concat()
    }

    /// Returns the values and removals that this node knows.
    pub fn table(&self) -> &Table {
        &self.table
    }

    /// Returns whether this node has got the values from before its start (K6).
    pub fn is_informed(&self) -> bool {
        self.is_informed
    }

    /// Whether a neighbour has announced values that this node has yet to read.
    pub(crate) fn is_fetching(&self) -> bool {
        self.fetch.is_some()
    }

    /// Whether this node has all values that a peer has announced.
    pub(crate) fn has_read(&self, peer: NodeId) -> bool {
        self.peers.get(&peer).is_some_and(|peer| peer.summary.is_some() && !peer.is_ahead())
    }

    pub(crate) fn sources(&self) -> impl Iterator<Item = NodeId> {
        self.peers.iter().filter(|(_, peer)| peer.is_source).map(|(id, _)| *id)
    }

    /// The peers that have said that they are informed (K6).
    pub(crate) fn informed_peers(&self) -> impl Iterator<Item = NodeId> {
        let is_informed = |peer: &Peer| peer.summary.is_some_and(|it| it.is_informed);
        self.peers.iter().filter(move |(_, peer)| is_informed(peer)).map(|(id, _)| *id)
    }

    pub(crate) fn peers(&self) -> impl Iterator<Item = NodeId> {
        self.peers.keys().copied()
    }

    pub(crate) fn has_summary(&self, peer: NodeId) -> bool {
        self.peers.get(&peer).is_some_and(|peer| peer.summary.is_some())
    }

    /// The peers whose tables this node has not read to the end, since their link or [`Command::Compare`].
    pub(crate) fn uncompared(&self) -> impl Iterator<Item = NodeId> {
        self.peers.iter().filter(|(_, peer)| peer.comparison != Comparison::Done).map(|(id, _)| *id)
    }

    pub(crate) fn lacks_since(&self) -> Option<Time> {
        self.peers.values().filter_map(|peer| peer.lacks_since).min()
    }

    /// Whether this node lacks a value that a former neighbour has listed (K9), or one that may be confirmed (K15).
    pub(crate) fn misses_values(&self) -> bool {
        !self.missing.is_empty() || self.has_open_batch()
    }

    pub(crate) fn has_only_copy(&self) -> bool {
        self.unshared.is_some()
    }

    pub(crate) fn hands_over(&self) -> bool {
        self.hand_over.is_some()
    }

    /// Returns a number that grows while peers fetch the values of a hand-over.
    pub(crate) fn served(&self) -> u64 {
        self.hand_over.as_ref().map_or(0, |hand_over| hand_over.served)
    }

    /// Makes the hand-over wait for a neighbour that stays, which also keeps the rumors of this node (K8).
    pub(crate) fn hand_over_rumors(&mut self) {
        if let Some(hand_over) = &mut self.hand_over {
            hand_over.has_rumors = true;
        }
    }

    pub(crate) fn is_leaving(&self, peer: NodeId) -> bool {
        self.peers.get(&peer).is_some_and(|peer| peer.is_leaving)
    }

    /// Returns whether the hand-over has to wait for this remaining node (K8).
    ///
    /// Only a promise ends the wait. A mere confirmation may come from a node that fails before its save, or that leaves
    /// at the same time and relies on this one. It is enough from a leaving node, which has its own hand-over.
    pub(crate) fn owes(&self, node: NodeId) -> bool {
        let Some(hand_over) = &self.hand_over else { return false };

        let leaves_with_copy = |peer: &Peer| peer.is_leaving && peer.has >= hand_over.end;
        let is_kept = hand_over.is_kept() || self.peers.get(&node).is_some_and(leaves_with_copy);
        !is_kept || self.has_open_batch()
    }

    /// Returns the values that no other node has promised to keep, the oldest change first.
    pub fn unkept(&self) -> impl Iterator<Item = &Arc<Value>> {
        let kept = self.hand_over.as_ref().map_or(0, |hand_over| hand_over.kept);
        self.table.changes_after(kept).map(|(_, value)| value)
    }

    /// Notes that this node has read the tables of all other members. That counts only if it has asked them in this view:
    /// a member that has left may have handed its values to one of them since (K6).
    pub(crate) fn on_members_read(&mut self, view: &View, cx: &mut Cx<'_>) {
        let is_recent = mem::replace(&mut self.read_in, view.number) == view.number;
        if is_recent || view.len() == 1 {
            self.set_informed(cx);
        } else {
            self.compare(cx);
        }
    }

    /// Notes that this node has the values from before its start, and tells the neighbours that wait for that.
    fn set_informed(&mut self, cx: &mut Cx<'_>) {
        if !self.is_informed {
            self.is_informed = true;
            self.announce(ANNOUNCE_DELAY, cx);
        }
    }

    /// Takes the value that a rumor carries, if any.
    pub(crate) fn on_rumor(&mut self, heard: &Heard, cx: &mut Cx<'_>) {
        let Some(value) = Value::of(heard) else { return };
        self.merge(Arc::new(value), cx);

        if heard.hops == 0 {
            self.unshared = Some(self.table.end());
            self.extend_hand_over(cx);
        }
    }
}

impl Protocol for Values {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Cx<'_>) {
        match input {
            Input::Message { from, message } => self.on_message(from, message, cx),
            Input::Timer(Timer::Announce) => {
                let pause = self.announce_pause.unwrap_or(ANNOUNCE_DELAY);
                self.announce(PAUSE_MAX.min(2 * pause), cx);
            }
            Input::Timer(Timer::Fetch) => {
                self.fetch_timeout = PAUSE_MAX.min(2 * self.fetch_timeout);
                if let Some(Fetch { peer, .. }) = self.fetch {
                    self.fetch_after(peer, cx);
                }
            }
            Input::Timer(Timer::Exchange) => self.send_exchange(cx),
            Input::Timer(Timer::Sequence) => self.sequence.on_timer(cx),
            Input::Command(Command::Load(saved)) => {
                for value in saved {
                    self.table.merge(value);
                    self.trim(cx);
                }
            }
            Input::Command(Command::Set { ticket, topic, payload }) => {
                self.on_set(ticket, &topic, payload, cx);
            }
            Input::Command(Command::Saved(change)) => self.saved = self.saved.max(Some(change)),
            Input::Command(Command::Compare) => self.compare(cx),
            Input::Command(Command::Stale(is_stale)) => {
                // Otherwise a late confirmation of the same values would end the announcements.
                self.table.skip_number();
                self.is_stale = is_stale;
                self.announce_to_all(cx);
            }
            Input::Command(Command::Exchange(ticket)) => self.request_exchange(ticket),
            Input::Command(Command::Change { ticket, change }) => {
                self.sequence.requests.change(ticket, change);
            }
            Input::Command(Command::Withdraw(ticket)) => self.sequence.requests.withdraw(ticket),
            Input::Command(Command::Read(ticket)) => self.sequence.requests.read(ticket),
            Input::Command(Command::Restore(batch)) => self.sequence.restore(batch),
            Input::Command(Command::BatchSaved(round)) => self.sequence.on_batch_saved(round, cx),
            Input::Command(Command::HandOver) => self.begin_hand_over(cx),
            Input::Command(Command::Stay) => {
                self.has_stayed = true;
                self.hand_over = None;
                self.announce_to_all(cx);
            }
            Input::LinkUp(peer) => self.on_link_up(peer, cx),
            Input::LinkDown(peer) => self.on_link_down(peer, cx),
            Input::Start(_) | Input::Appended(_) => {}
        }
        self.advance_exchanges(cx);
        self.advance_sequence(cx);

        if cx.checks_invariants() {
            self.check_invariants();
        }
    }
}

impl Values {
    // ---- Changes ----

    /// Publishes a change. Its rumor then changes the table. A local change gets a version above every one that this node
    /// has seen (K1).
    fn on_set(&self, ticket: Ticket, topic: &Topic, payload: Option<Bytes>, cx: &mut Cx<'_>) {
        let stamp = topic.stamp().copied().unwrap_or_default();
        if stamp.version.is_none()
            && let Err(reason) = self.table.check(topic, payload.as_ref().map(Bytes::len), 1)
        {
            return cx.emit(Event::Refused { ticket, reason });
        }

        let seen = self.table.get(topic).map(|value| value.version);
        let writer = hash_words([(self.instance.0 >> 64) as u64, self.instance.0 as u64]);
        let version = stamp.version.unwrap_or(Version::new(stamp.time_ms, writer).above(seen));

        let stamp = Stamp { version: Some(version), is_removal: payload.is_none(), ..stamp };
        let topic = topic.with_stamp(stamp);
        cx.emit(Event::Publish { ticket, topic, payload: payload.unwrap_or_default() });
    }

    fn merge(&mut self, value: Arc<Value>, cx: &mut Cx<'_>) {
        if self.missing.get(&value.topic).is_some_and(|version| *version <= value.version) {
            self.missing.remove(&value.topic);
        }

        if self.table.merge(Arc::clone(&value)) {
            cx.emit(Event::Changed(value));
            self.trim(cx);
            self.announce_soon(cx);
        }
    }

    fn trim(&mut self, cx: &mut Cx<'_>) {
        if let Some(topic) = self.table.trim() {
            cx.emit(Event::Forgotten(topic));
        }
    }

    // ---- Summaries ----

    fn summary(&self) -> Summary {
        Summary::new(self.instance, self.table.end(), self.table.hash(), self.is_informed)
    }

    fn on_link_up(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        if self.peers.len() < PEERS_MAX {
            self.peers.entry(peer).or_default();
            self.send_summary(peer, cx);
        }
    }

    fn on_link_down(&mut self, id: NodeId, cx: &mut Cx<'_>) {
        let listed = self.peers.remove(&id).into_iter().flat_map(|peer| peer.listed);
        self.note_missing(listed);
        self.stop_fetching_from(id, cx);
    }

    /// Remembers the values that have not arrived from a lost source (K9).
    fn note_missing(&mut self, listed: impl IntoIterator<Item = (Topic, Version)>) {
        for (topic, version) in listed {
            if self.table.lacks(&topic, version) && self.missing.len() < LIST_MAX {
                let newest = self.missing.entry(topic).or_default();
                *newest = version.max(*newest);
            }
        }
    }

    fn summary_for(&self, peer: &Peer) -> Message {
        let summary = self.summary();
        let answer = peer.summary.is_none();

        if self.hand_over.is_some() && peer.summary.is_some() {
            Message::Leaving(summary)
        } else if self.is_stale {
            Message::Stale { summary, answer }
        } else {
            Message::Summary { summary, answer }
        }
    }

    fn announce_to_all(&mut self, cx: &mut Cx<'_>) {
        self.peers.values_mut().for_each(|peer| peer.confirmed = None);
        self.announce(ANNOUNCE_DELAY, cx);
    }

    fn send_summary(&mut self, to: NodeId, cx: &mut Cx<'_>) {
        let Some(peer) = self.peers.get_mut(&to) else { return };
        peer.confirmed = None;

        cx.send(to, self.summary_for(&self.peers[&to]));
        self.announce_soon(cx);
    }

    fn announce_soon(&mut self, cx: &mut Cx<'_>) {
        if self.announce_pause.replace(ANNOUNCE_DELAY) != Some(ANNOUNCE_DELAY) {
            cx.set_timer(Timer::Announce, ANNOUNCE_DELAY);
        }
    }

    /// Sends the summary to the peers that have not confirmed it. If there are any, it repeats that after a pause.
    fn announce(&mut self, pause: Duration, cx: &mut Cx<'_>) {
        let summary = self.summary();
        self.announce_pause = None;

        // A node that leaves has little time, and needs more than a confirmation.
        let is_urgent = self.hand_over.as_ref().is_some_and(|it| !it.is_kept());
        let pause = if is_urgent { ANNOUNCE_DELAY } else { pause };

        for (id, peer) in
            self.peers.iter().filter(|(_, peer)| is_urgent || peer.confirmed != Some(summary))
        {
            cx.send(*id, self.summary_for(peer));
            self.announce_pause = Some(pause);
        }
        if self.announce_pause.is_some() {
            cx.set_timer(Timer::Announce, pause);
        }
    }

    fn on_summary(&mut self, from: NodeId, summary: Summary, answer: bool, cx: &mut Cx<'_>) {
        // The summary of this node asks for it again when the link is up.
        let Some(peer) = self.peers.get_mut(&from) else { return };

        let known = peer.summary.filter(|known| known.instance == summary.instance);
        let has_restarted = known.is_none() && peer.summary.is_some();
        let blank = Peer { is_leaving: peer.is_leaving, vouches: peer.vouches, ..Peer::default() };
        let former = has_restarted.then(|| mem::replace(peer, blank));

        let progress = |summary: &Summary| (summary.end, summary.is_informed);
        peer.summary = known.into_iter().chain([summary]).max_by_key(progress);

        if let Some(former) = former {
            self.note_missing(former.listed);
            self.stop_fetching_from(from, cx);
        }
        if answer || has_restarted {
            self.send_summary(from, cx);
        }
        self.follow(from, cx);
    }

    /// Confirms the summary of a peer if this node has all that it covers. Otherwise it asks for the next changes, unless
    /// another request is open.
    fn follow(&mut self, id: NodeId, cx: &mut Cx<'_>) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        let Some(summary) = peer.summary else { return };
        if summary.hash == self.table.hash() {
            peer.read = peer.read.max(summary.end);
            peer.has = self.table.end();
        }

        let is_current = peer.vouches && summary.is_informed;
        if !peer.is_ahead() {
            peer.comparison = Comparison::Done;
            peer.is_source = is_current;
            peer.lacks_since = None;
            peer.listed = <_>::default();
            self.confirm(id, summary, cx);
            if summary.is_informed {
                self.set_informed(cx);
            }
        } else if self.fetch.is_none() {
            let request = cx.random();
            self.fetch = Some(Fetch::new(id, request, is_current));
            cx.send(id, Message::Ask { request, instance: summary.instance, after: peer.read });
            cx.set_timer(Timer::Fetch, self.fetch_timeout);
        }
    }

    /// Tells a peer that this node has all values of its summary. A peer that leaves relies on that.
    fn confirm(&mut self, id: NodeId, summary: Summary, cx: &mut Cx<'_>) {
        cx.send(id, Message::Confirm(summary));
        let Some(peer) = self.peers.get_mut(&id).filter(|peer| peer.is_leaving) else { return };
        if self.hand_over.is_some() {
            return self.extend_hand_over(cx);
        }

        // The peer repeats its request, so this only has to remember which save it waits for.
        let (promised, end) = *peer.promise.get_or_insert((summary, self.table.end()));
        if is_saved(self.saved, end) {
            peer.promise = None;
            cx.send(id, Message::Kept(promised));
        }
    }

    fn on_confirm(&mut self, from: NodeId, summary: Summary, keeps: bool) {
        let own = self.summary();
        let Some(peer) = self.peers.get_mut(&from).filter(|_| summary.instance == own.instance)
        else {
            return;
        };

        peer.has = peer.has.max(summary.end);
        self.unshared.take_if(|change| *change <= summary.end);
        if summary == own {
            peer.confirmed = Some(summary);
        }

        if let Some(hand_over) = self.hand_over.as_mut().filter(|_| keeps) {
            hand_over.kept = hand_over.kept.max(summary.end);
            hand_over.has_promise = true;
        }
    }

    fn begin_hand_over(&mut self, cx: &mut Cx<'_>) {
        // A promise from before this attempt must not count, because its sender may rely on this node by now.
        if mem::take(&mut self.has_stayed) {
            self.table.skip_number();
        }

        self.hand_over.get_or_insert(HandOver { end: self.table.end(), ..HandOver::default() });
        self.announce_to_all(cx);
    }

    /// Makes all values that this node has now a part of its hand-over, if there is one.
    fn extend_hand_over(&mut self, cx: &mut Cx<'_>) {
        let Some(hand_over) = &mut self.hand_over else { return };
        hand_over.end = self.table.end();

        // The announcements have ended if the earlier values were kept.
        if !hand_over.is_kept() {
            self.announce_soon(cx);
        }
    }

    /// Notes what the kind of a summary says about its sender.
    fn note_kind(&mut self, id: NodeId, summary: &Message) {
        let Some(peer) = self.peers.get_mut(&id) else { return };

        peer.is_leaving = matches!(summary, Message::Leaving(_));
        if !peer.is_leaving {
            peer.vouches = matches!(summary, Message::Summary { .. });
            peer.is_source &= peer.vouches;
        }
    }

    // ---- Requests ----

    fn compare(&mut self, cx: &mut Cx<'_>) {
        for peer in self.peers.values_mut() {
            peer.comparison = Comparison::Again;
            peer.is_source = false;
        }
        self.fetch_timeout = FETCH_TIMEOUT;

        // The answer to an open request may be as old as the summaries.
        if let Some(last) = self.peers.keys().next_back() {
            self.fetch_after(*last, cx);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Summary { summary, answer } | Message::Stale { summary, answer } => {
                self.note_kind(from, &message);
                self.on_summary(from, summary, answer, cx);
            }
            Message::Leaving(summary) => {
                self.note_kind(from, &message);
                self.on_summary(from, summary, false, cx);
            }
            Message::Confirm(summary) => self.on_confirm(from, summary, false),
            Message::Kept(summary) => self.on_confirm(from, summary, true),

            Message::Exchange { request, view, summary } => {
                self.on_exchange(from, request, view, summary, cx);
            }
            Message::Exchanged { request, summary, is_saved, is_complete } => {
                self.on_exchanged(from, request, Answer { summary, is_saved, is_complete }, cx);
            }
            Message::Sequence { view, step } => self.on_step(from, view, step, cx),

            Message::Ask { request, instance, after } if instance == self.instance => {
                cx.send(from, fetch::changes(request, after, &self.table));
            }
            Message::Ask { .. } => self.send_summary(from, cx),
            Message::Want { request, topics } => {
                cx.send(from, fetch::values(request, &topics, &self.table));
                if let Some(hand_over) = &mut self.hand_over {
                    hand_over.served += 1;
                }
            }

            Message::Changes { request, last, versions } => {
                self.on_answer(from, request, |fetch| fetch.on_changes(last, versions), cx);
            }
            Message::Values { request, covered, values } => {
                // A late answer counts, too, so a slow link makes progress.
                for value in values {
                    self.merge(value, cx);
                }
                self.on_answer(from, request, |fetch| fetch.on_covered(covered), cx);
            }
        }
    }

    /// Takes the answer to the open request, and makes the next one.
    fn on_answer(
        &mut self,
        from: NodeId,
        request: u64,
        take: impl FnOnce(&mut Fetch),
        cx: &mut Cx<'_>,
    ) {
        let is_open = |fetch: &&mut Fetch| (fetch.peer, fetch.request) == (from, request);
        let Some(fetch) = self.fetch.as_mut().filter(is_open) else { return };
        take(fetch);
        self.fetch_timeout = FETCH_TIMEOUT.max(self.fetch_timeout * 7 / 8);

        let peer = self.peers.get_mut(&from).expect("a fetch ends with its link");
        let topics = fetch.wanted(&self.table);
        peer.listed.clone_from(&fetch.wanted);
        if !topics.is_empty() {
            peer.lacks_since.get_or_insert(cx.now());
            fetch.had_news = true;
            fetch.request = cx.random();
            cx.send(from, Message::Want { request: fetch.request, topics });
            return cx.set_timer(Timer::Fetch, self.fetch_timeout);
        }

        peer.read = peer.read.max(fetch.last);
        if fetch.is_final {
            peer.comparison = Comparison::Done;
            // The peer may be ahead again by now, and stay so for as long as a publisher is busy.
            peer.is_source |= fetch.is_current && peer.vouches;
            // More may have changed during a transfer, so only a list without news ends the lack.
            peer.lacks_since.take_if(|_| !fetch.had_news);
        }

        // Another peer would list the same changes from the start, so this one continues.
        self.fetch = None;
        self.follow(from, cx);
        if self.fetch.is_none() {
            self.fetch_after(from, cx);
        }
    }

    fn stop_fetching_from(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        if self.fetch.as_ref().is_some_and(|fetch| fetch.peer == peer) {
            self.fetch_after(peer, cx);
        }
    }

    /// Ends the open request, and continues with the next peer in turn, so that a silent one blocks no other.
    fn fetch_after(&mut self, last: NodeId, cx: &mut Cx<'_>) {
        self.fetch = None;
        cx.cancel_timer(Timer::Fetch);

        let ahead = self.peers.iter().filter(|(_, peer)| peer.is_ahead());
        let mut ahead: Vec<NodeId> = ahead.map(|(id, _)| *id).collect();
        ahead.sort_by_key(|id| *id <= last);

        for peer in ahead {
            self.follow(peer, cx);
        }
    }

    fn check_invariants(&self) {
        self.table.check_invariants();
        assert!(self.peers.len() <= PEERS_MAX, "the number of neighbours is limited");

        let source = self.fetch.as_ref().map(|fetch| fetch.peer);
        assert!(source.is_none_or(|peer| self.peers.contains_key(&peer)), "a request has a link");
    }
}

/// Whether a disk that has saved so far has this change. A node without a disk has nothing to wait for.
fn is_saved(saved: Option<u64>, change: u64) -> bool {
    saved.is_none_or(|saved| saved >= change)
}
