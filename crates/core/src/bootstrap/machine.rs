//! The state machine of the bootstrap: routes each input, and keeps track of the links.

use super::{
    Command, Config, Event, Message, Phase, Refusal, Status, Timer,
    state::{Absent, Bootstrap, Cx, REPEAT, State},
};
use crate::{
    id::{Name, NodeId, hash64},
    protocol::{Input, InputOf, Protocol},
    rules,
    view::MEMBERS_MAX,
};
use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    string::String,
    sync::Arc,
    vec::Vec,
};

/// In an open group, peers come and go. Above this number, those without a link are forgotten.
const PEERS_MAX: usize = 4 * MEMBERS_MAX;

impl Bootstrap {
    /// A bootstrap that has not begun.
    ///
    /// # Panics
    ///
    /// If the list is longer than [`MEMBERS_MAX`], has a name twice, or lacks this node or its next, or if a list of
    /// several nodes begins with a later view. Callers check the list.
    pub fn new(config: Config) -> Self {
        Self::keeping_id(Config { life: rules::current(config.life), ..config })
    }

    /// Like [`Self::new`], but leaves the id of the instance as it is, which a replay needs.
    pub(crate) fn keeping_id(config: Config) -> Self {
        let ids: Vec<NodeId> = config.list.iter().map(Name::id).collect();
        assert!(ids.len() <= MEMBERS_MAX, "at most {MEMBERS_MAX} members");
        let distinct: BTreeSet<NodeId> = ids.iter().copied().collect();
        assert_eq!(distinct.len(), ids.len(), "names are unique");
        assert!(config.first_view == 1 || ids.len() == 1, "only a single node can skip view 1");

        let index = |name: &Name| config.list.iter().position(|other| other == name);
        let me = index(&config.name).expect("this node is in the list");
        let next = match &config.next {
            Some(name) => index(name).expect("the next node is in the list"),
            None => (me + 1) % ids.len(),
        };
        let others: Vec<NodeId> = ids.iter().copied().filter(|id| *id != ids[me]).collect();

        Self {
            digest: digest(&config.list),
            others: others.into(),
            me: me as u16,
            next: next as u16,
            ids,
            config,
            connected: BTreeSet::new(),
            groups: BTreeMap::new(),
            contact: None,
            wants_start: false,
            absent: Absent::default(),
            leaving: false,
            is_asking: false,
            state: State::Idle,
            earlier: Vec::new(),
            has_saved_yes: false,
            abandoned: VecDeque::new(),
            outsiders: BTreeMap::new(),
            nonce: 0,
            reported: None,
        }
    }

    /// Whether this peer is one of the listed nodes.
    pub fn lists(&self, peer: NodeId) -> bool {
        self.ids.contains(&peer)
    }

    /// Whether `peer` is known to be active in the same group as this node.
    pub fn is_active_with(&self, peer: NodeId) -> bool {
        self.group_id().is_some_and(|own| self.groups.get(&peer) == Some(&own))
    }

    /// Returns the state for status reports.
    pub fn status(&self) -> Status {
        let phase = match &self.state {
            State::Idle => Phase::Idle,
            State::Tentative(_) => Phase::Tentative,
            State::Active(active) if active.installed => Phase::Installed,
            State::Active(_) => Phase::Active,
            State::Outside(_) => Phase::Outside,
        };

        let absent = self.others.iter().copied().filter(|id| !self.connected.contains(id));
        Status { phase, absent: absent.collect(), run: self.group_id() }
    }

    /// The name at a position of the list. In a group that this node has joined, its own list may lack the leader.
    pub(super) fn name(&self, position: u16) -> Name {
        self.config.list.get(usize::from(position)).unwrap_or(&self.config.name).clone()
    }

    /// Returns whether messages from this node are accepted.
    fn is_peer(&self, id: NodeId) -> bool {
        self.config.open || self.others.contains(&id)
    }

    /// All nodes that have to know that this one is active.
    pub(super) fn peers(&self) -> Arc<[NodeId]> {
        if !self.config.open {
            return Arc::clone(&self.others);
        }

        let peers: BTreeSet<NodeId> = self.others.iter().chain(&self.connected).copied().collect();
        peers.into_iter().collect()
    }

    /// Returns the node through which this one has joined the network.
    pub(crate) fn contact(&self) -> Option<NodeId> {
        self.contact
    }

    /// Returns whether this node joined the network through another, still connected node. `peer`
    /// may then be in a different group, unless it is listed (V8, rule 5).
    pub(super) fn has_other_contact(&self, peer: NodeId) -> bool {
        if self.others.contains(&peer) {
            return false;
        }

        self.contact.is_some_and(|contact| contact != peer && self.connected.contains(&contact))
    }

    /// Returns the id of the node at a position of the list.
    pub(super) fn id(&self, position: u16) -> NodeId {
        self.ids[usize::from(position)]
    }
}

impl Protocol for Bootstrap {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Cx<'_>) {
        match input {
            Input::Start(Some(saved)) if !saved.record.is_blank() => {
                self.on_restart(saved.record, cx);
            }
            Input::Start(saved) => self.on_start(saved.map(|saved| saved.record), cx),
            Input::Message { from, message } => self.on_message(from, message, cx),
            Input::Timer(Timer::Repeat) => self.on_repeat(cx),
            Input::Command(command) => self.on_command(command, cx),
            Input::LinkUp(peer) => self.on_link_up(peer, cx),
            Input::LinkDown(peer) => self.on_link_down(peer, cx),
            Input::Appended(_) => {}
        }

        if cx.checks_invariants() {
            self.check_invariants();
        }
    }
}

impl Bootstrap {
    fn on_command(&mut self, command: Command, cx: &mut Cx<'_>) {
        match command {
            Command::Start => self.on_start_without(&[], cx),
            Command::StartAbove(fence) => self.on_start_above(fence, cx),
            Command::Leave => self.on_leave(cx),
            Command::Adopt { run: group_id, view } => self.on_adopt(group_id, view, cx),
            Command::Use => self.use_view(cx),
            Command::Follow(peer) => self.contact = Some(peer),
            Command::Change { run: group_id, view } => self.on_change(group_id, view, cx),
            Command::StartWithout(names) => self.on_start_without(&names, cx),
            Command::AllowAbsent => self.absent.allowed = true,
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        if !self.is_peer(from) {
            return;
        }

        if let Message::Announce { run: group_id, .. } | Message::Active { run: group_id, .. } =
            message
        {
            // Only active nodes send these.
            self.prune_peers();
            self.groups.insert(from, group_id);
        }

        match message {
            Message::Walk { start, digest, path } => self.on_walk(from, start, digest, 0, path, cx),
            Message::WalkWithout { start, digest, absent, path } => {
                self.on_walk(from, start, digest, absent, path, cx);
            }
            Message::Refuse { run: walk_id, reason } if self.is_valid_refusal(&reason) => {
                self.on_refuse(walk_id, reason, cx);
            }
            Message::Refuse { .. } => {}
            Message::Withdraw { run: walk_id } => self.on_withdraw(from, walk_id),
            Message::Ask { run: walk_id, nonce } => self.on_ask(from, walk_id, nonce, cx),
            Message::Announce { nonce, run: group_id, view, founder: leader } => {
                self.on_announce(from, nonce, group_id, view, leader, cx);
            }
            Message::Active { run: group_id, answer } => self.on_active(from, group_id, answer, cx),
        }
    }

    fn on_repeat(&mut self, cx: &mut Cx<'_>) {
        match &self.state {
            State::Idle if self.is_asking => {
                for peer in self.connected.clone() {
                    self.ask(peer, cx);
                }
            }
            State::Idle | State::Outside(_) => return,
            State::Tentative(start) if start.index == self.me => {
                self.send_walk(*start, self.absent.agreed, Vec::new(), cx);
            }
            State::Tentative(start) => self.ask(self.id(start.index), cx),
            State::Active(active) => {
                let has_sent = self.repeat_active(active, cx);
                if !has_sent {
                    return;
                }
            }
        }

        cx.set_timer(Timer::Repeat, REPEAT);
    }

    fn on_link_up(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        if !self.is_peer(peer) {
            return;
        }

        self.connected.insert(peer);
        self.outsiders.remove(&peer);
        // The peer may have restarted, so it has to announce its group again.
        self.groups.remove(&peer);
        self.on_absent_up(peer, cx);

        if let State::Active(active) = &self.state {
            cx.send(peer, Message::Active { run: active.group_id, answer: true });
            cx.set_timer(Timer::Repeat, REPEAT);
        } else if self.wants_start {
            self.start_or_wait(cx);
        } else if self.others.is_empty() && !self.has_other_contact(peer) {
            // A node without a list looks for a group.
            self.ask(peer, cx);
        }
    }

    fn on_link_down(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        if !self.connected.remove(&peer) {
            return;
        }

        match self.state {
            // The yes lapses for good (S3, `start`), so that another start can succeed.
            State::Tentative(start) if self.id(start.index) == peer => self.abandon(),
            // The walk cannot return. This node waits for the other one, as if its start had not begun.
            State::Tentative(start) if start.index == self.me => self.start_again(cx),
            // The group of that node stays known until its link comes up again: its last messages may arrive after
            // this hint.
            State::Active(_) | State::Outside(_) => {}
            _ if self.wants_start => self.start_or_wait(cx),
            _ => {}
        }
    }

    fn prune_peers(&mut self) {
        if self.groups.len() + self.outsiders.len() > PEERS_MAX {
            self.groups.retain(|id, _| self.connected.contains(id));
            self.outsiders.retain(|id, _| self.connected.contains(id));
        }
    }

    /// Returns whether all positions in a refusal exist.
    fn is_valid_refusal(&self, reason: &Refusal) -> bool {
        let inside = |p: &u16| usize::from(*p) < self.ids.len();
        match reason {
            Refusal::AlreadyStarted { by: p } | Refusal::GaveWay { to: p } => inside(p),
            Refusal::OtherList | Refusal::Forgotten => true,
            Refusal::SharedSuccessor { first, second, next } => {
                [first, second, next].into_iter().all(inside)
            }
            Refusal::LeftOut(positions) => positions.iter().all(inside),
        }
    }
}

/// The hash of a list of names, in their order.
fn digest(list: &[Name]) -> u64 {
    // No name contains the separator.
    let text: String = list.iter().flat_map(|name| [name.as_str(), ","]).collect();
    hash64(text.as_bytes())
}
