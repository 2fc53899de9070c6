//! The state machine: takes changes, and keeps the neighbours up to date.

use super::{
    Command, Cx, Event, Message, Summary, Table, Timer, Value, Version,
    fetch::{self, Fetch},
};
use crate::{
    gossip::{Heard, Stamp, Ticket, Topic},
    id::{InstanceId, NodeId, hash_words},
    protocol::{Input, InputOf, Protocol},
};
use alloc::{collections::BTreeMap, sync::Arc, vec::Vec};
use bytes::Bytes;
use core::time::Duration;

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
    /// The duration of the announcement timer, while it runs.
    announce_pause: Option<Duration>,
    fetch: Option<Fetch>,
    fetch_timeout: Duration,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Peer {
    /// The newest summary of its table.
    summary: Option<Summary>,
    /// This node has the changes of that table up to this number.
    read: u64,
    /// The last summary of this node that the peer has confirmed.
    confirmed: Option<Summary>,
}

impl Peer {
    fn is_ahead(&self) -> bool {
        self.summary.is_some_and(|summary| summary.end > self.read)
    }
}

impl Values {
    /// Creates a node without values.
    pub fn new(instance: InstanceId) -> Self {
        Self {
            instance,
            table: Table::default(),
            peers: BTreeMap::new(),
            is_informed: false,
            announce_pause: None,
            fetch: None,
            fetch_timeout: FETCH_TIMEOUT,
        }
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

    /// Notes that this node has the values from before its start, and tells the neighbours that wait for that.
    pub(crate) fn set_informed(&mut self, cx: &mut Cx<'_>) {
        if !self.is_informed {
            self.is_informed = true;
            self.announce(ANNOUNCE_DELAY, cx);
        }
    }

    /// Takes the value that a rumor carries, if any.
    pub(crate) fn on_rumor(&mut self, heard: &Heard, cx: &mut Cx<'_>) {
        if let Some(value) = Value::of(heard) {
            self.merge(Arc::new(value), cx);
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
            Input::Command(Command::Load(saved)) => {
                for value in saved {
                    self.table.merge(value);
                    self.trim(cx);
                }
            }
            Input::Command(Command::Set { ticket, topic, payload }) => {
                self.on_set(ticket, &topic, payload, cx);
            }
            Input::LinkUp(peer) => self.on_link_up(peer, cx),
            Input::LinkDown(peer) => {
                self.peers.remove(&peer);
                self.stop_fetching_from(peer, cx);
            }
            Input::Start(_) | Input::Appended(_) => {}
        }

        if cx.checks_invariants() {
            self.check_invariants();
        }
    }
}

impl Values {
    // ---- Changes ----

    /// Gives a change a version above every one that this node has seen (K1). Its rumor then changes the table.
    fn on_set(&self, ticket: Ticket, topic: &Topic, payload: Option<Bytes>, cx: &mut Cx<'_>) {
        if let Err(reason) = self.table.check(topic, payload.as_ref().map(Bytes::len), 1) {
            return cx.emit(Event::Refused { ticket, reason });
        }

        let stamp = topic.stamp().copied().unwrap_or_default();
        let seen = self.table.get(topic).map_or(0, |value| value.version.counter());
        let writer = hash_words([(self.instance.0 >> 64) as u64, self.instance.0 as u64]);
        let version = Version::new(stamp.time_ms.max(seen.saturating_add(1)), writer);

        let stamp = Stamp { version: Some(version), is_removal: payload.is_none(), ..stamp };
        let topic = topic.with_stamp(stamp);
        cx.emit(Event::Publish { ticket, topic, payload: payload.unwrap_or_default() });
    }

    fn merge(&mut self, value: Arc<Value>, cx: &mut Cx<'_>) {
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

    fn send_summary(&mut self, to: NodeId, cx: &mut Cx<'_>) {
        let Some(peer) = self.peers.get_mut(&to) else { return };
        peer.confirmed = None;

        let answer = peer.summary.is_none();
        cx.send(to, Message::Summary { summary: self.summary(), answer });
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

        for (id, peer) in self.peers.iter().filter(|(_, peer)| peer.confirmed != Some(summary)) {
            cx.send(*id, Message::Summary { summary, answer: peer.summary.is_none() });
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
        if has_restarted {
            *peer = Peer::default();
        }

        let progress = |summary: &Summary| (summary.end, summary.is_informed);
        peer.summary = known.into_iter().chain([summary]).max_by_key(progress);

        if has_restarted {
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
        }

        if !peer.is_ahead() {
            cx.send(id, Message::Confirm(summary));
            if summary.is_informed {
                self.set_informed(cx);
            }
        } else if self.fetch.is_none() {
            let request = cx.random();
            self.fetch = Some(Fetch::new(id, request));
            cx.send(id, Message::Ask { request, instance: summary.instance, after: peer.read });
            cx.set_timer(Timer::Fetch, self.fetch_timeout);
        }
    }

    // ---- Requests ----

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Summary { summary, answer } => self.on_summary(from, summary, answer, cx),
            Message::Confirm(summary) => {
                let is_current = summary == self.summary();
                if is_current && let Some(peer) = self.peers.get_mut(&from) {
                    peer.confirmed = Some(summary);
                }
            }

            Message::Ask { request, instance, after } if instance == self.instance => {
                cx.send(from, fetch::changes(request, after, &self.table));
            }
            Message::Ask { .. } => self.send_summary(from, cx),
            Message::Want { request, topics } => {
                cx.send(from, fetch::values(request, &topics, &self.table));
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

        let topics = fetch.wanted(&self.table);
        if !topics.is_empty() {
            fetch.request = cx.random();
            cx.send(from, Message::Want { request: fetch.request, topics });
            return cx.set_timer(Timer::Fetch, self.fetch_timeout);
        }

        let peer = self.peers.get_mut(&from).expect("a fetch ends with its link");
        peer.read = peer.read.max(fetch.last);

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
