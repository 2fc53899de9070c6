//! The state machine of the bootstrap: starting, becoming active, and following others.

use super::{
    Command, Config, Event, Message, Phase, Refusal, Start, StartError, Status, Timer,
    state::{Absent, Active, Bootstrap, Cx, REPEAT, State},
};
use crate::{
    id::{InstanceId, Name, NodeId, hash64},
    mutation::Mutation,
    protocol::{Input, InputOf, Protocol},
    rules,
    view::positions::{all, each},
    view::{MEMBERS_MAX, Record, Value, View, instances_of},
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
        Self::with_marked_id(Config { life: rules::mark(config.life, rules::NODE), ..config })
    }

    /// Like [`Self::new`], for a stack that has marked the id of the instance with its own rules.
    pub(crate) fn with_marked_id(config: Config) -> Self {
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
        self.run().is_some_and(|run| self.groups.get(&peer) == Some(&run))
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
        Status { phase, absent: absent.collect(), run: self.run() }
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

    /// Returns whether this node joined the network through another, still connected node. `peer`
    /// may then be in a different group.
    fn has_other_contact(&self, peer: NodeId) -> bool {
        self.contact.is_some_and(|contact| contact != peer && self.connected.contains(&contact))
    }

    /// Returns the id of the node at a position of the list.
    pub(super) fn id(&self, position: u16) -> NodeId {
        self.ids[usize::from(position)]
    }

    /// Returns the walk of this node, if it is under way.
    pub(super) fn own_start(&self) -> Option<Start> {
        match self.state {
            State::Tentative(start) if start.index == self.me => Some(start),
            _ => None,
        }
    }

    // ---- Starting ----

    pub(super) fn on_command_start(&mut self, cx: &mut Cx<'_>) {
        let refusal = match &self.state {
            State::Active(active) | State::Outside(active) => {
                StartError::AlreadyStarted(self.name(self.listed_leader(active)))
            }
            State::Tentative(start) if start.index < self.me => {
                StartError::GaveWay(self.name(start.index))
            }
            _ if self.wants_start || self.own_start().is_some() => StartError::Starting,
            _ => {
                self.wants_start = true;
                return self.start_or_wait(cx);
            }
        };
        cx.emit(Event::Refused(refusal));
    }

    /// Starts the walk if all needed nodes are connected. Otherwise reports the absent ones.
    pub(super) fn start_or_wait(&mut self, cx: &mut Cx<'_>) {
        // Nodes that have connected since take part.
        self.absent.named &= !self.running(self.absent.named);
        let needed = all(self.ids.len()) & !self.absent.named & !(1 << self.me);
        let missing = needed & !self.running(needed);
        if missing != 0 {
            let names = each(missing).map(|p| self.config.list[p].clone());
            return cx.emit(Event::WaitingFor(names.collect()));
        }
        self.wants_start = false;
        let start = Start { index: self.me, run: cx.random() };
        self.say_yes(start, self.absent.named, cx);
        if self.step(&[]).next == self.me {
            return self.on_walk_returned(&[self.step(&[])], cx);
        }
        self.send_walk(start, self.absent.agreed, Vec::new(), cx);
        cx.set_timer(Timer::Repeat, REPEAT);
    }

    /// Withdraws the walk of this node, and starts a new one.
    pub(super) fn start_again(&mut self, cx: &mut Cx<'_>) {
        self.withdraw(cx);
        self.wants_start = true;
        self.start_or_wait(cx);
    }

    /// Saves the yes before it is sent (V8). The view that follows lists this instance, and the next instance with
    /// this disk has to know that.
    pub(super) fn save_yes(&mut self, run: u64, cx: &mut Cx<'_>) {
        // A node that starts a group alone needs nobody's yes, and saves the view immediately.
        let is_alone = self.config.open && self.others.is_empty();
        if !is_alone && !core::mem::replace(&mut self.has_saved_yes, true) {
            let instances = instances_of(&self.earlier, self.config.life);
            cx.save(Record::of_lives(run, &self.config.name, instances));
        }
    }

    /// Sends a refusal to the starter of a walk.
    pub(super) fn refuse(&self, start: Start, reason: Refusal, cx: &mut Cx<'_>) {
        cx.send(self.id(start.index), Message::Refuse { run: start.run, reason });
    }

    // ---- Active ----

    pub(super) fn activate(&mut self, run: u64, view: View, leader: u16, cx: &mut Cx<'_>) {
        // The record is saved before any peer learns of the view (V8). Without a data directory, it
        // stays in memory.
        let installed = Value::first(view.clone(), usize::from(leader));
        cx.save(Record::of(run, instances_of(&self.earlier, self.config.life), installed));
        let active = Active::new(run, view, leader, false);
        if self.listed_leader(&active) == self.me {
            cx.send_many(&self.peers(), active.announce(0));
        }
        self.enter(active, cx);
        self.install_when_majority(cx);
    }

    /// Becomes active in a group, and tells all peers.
    pub(super) fn enter(&mut self, active: Active, cx: &mut Cx<'_>) {
        cx.send_many(&self.peers(), Message::Active { run: active.run, answer: true });
        cx.set_timer(Timer::Repeat, REPEAT);
        self.state = State::Active(active);
    }

    /// Uses the first view once a strict majority is known to be active (V8).
    fn install_when_majority(&mut self, cx: &mut Cx<'_>) {
        let count = 1 + self.others.iter().filter(|peer| self.is_active_with(**peer)).count();
        if let State::Active(active) = &self.state
            && (count >= self.active_needed(&active.view) || cx.has(Mutation::UsedEarly))
        {
            self.use_view(cx);
        }
    }

    fn use_view(&mut self, cx: &mut Cx<'_>) {
        if let State::Active(active) = &mut self.state
            && !active.installed
        {
            active.installed = true;
            let value = Value::first(active.view.clone(), usize::from(active.leader));
            cx.emit(Event::Installed { run: active.run, value: value.into() });
        }
    }

    fn on_active(&mut self, from: NodeId, run: u64, answer: bool, cx: &mut Cx<'_>) {
        match &self.state {
            State::Active(active) if active.run == run => {
                self.outsiders.remove(&from);
                if answer {
                    cx.send(from, Message::Active { run, answer: false });
                }
                self.install_when_majority(cx);
            }
            State::Outside(group) if group.run == run => {}
            State::Active(_) | State::Outside(_) => self.on_outsider(from, answer, cx),
            State::Idle if self.has_other_contact(from) => {}
            State::Idle | State::Tentative(_) => self.ask(from, cx),
        }
    }

    fn prune_peers(&mut self) {
        if self.groups.len() + self.outsiders.len() > PEERS_MAX {
            self.groups.retain(|id, _| self.connected.contains(id));
            self.outsiders.retain(|id, _| self.connected.contains(id));
        }
    }

    pub(super) fn ask(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        // Only the starter of a walk knows whether it is still under way.
        let run = match self.state {
            State::Tentative(start) if self.id(start.index) == peer => Some(start.run),
            _ => None,
        };
        if self.nonce == 0 {
            self.nonce = cx.random() | 1;
        }
        cx.send(peer, Message::Ask { run, nonce: self.nonce });
    }

    fn on_ask(&self, from: NodeId, run: Option<u64>, nonce: u64, cx: &mut Cx<'_>) {
        let own = self.own_start().map(|start| start.run);
        match (&self.state, run) {
            (State::Active(active), _) => cx.send(from, active.announce(nonce)),
            (_, Some(run)) if own != Some(run) => cx.send(from, Message::Withdraw { run }),
            _ => {}
        }
    }

    fn on_announce(
        &mut self,
        from: NodeId,
        (nonce, run): (u64, u64),
        view: View,
        leader: u16,
        cx: &mut Cx<'_>,
    ) {
        // A yes that has lapsed never counts again. Only a fresh answer of an active node can replace it, not a late
        // copy of what a dead leader sent. A starter that is active in the view of another walk has given up its own.
        let solicited = nonce != 0 && nonce == self.nonce;
        match self.state {
            State::Active(Active { run: own, .. }) | State::Outside(Active { run: own, .. })
                if own != run =>
            {
                if solicited {
                    self.on_other_group(from, run, &view, cx);
                }
                return;
            }
            State::Active(_) | State::Outside(_) => return self.on_active(from, run, true, cx),
            State::Tentative(start) if start.run == run => {}
            State::Tentative(start) if solicited && self.id(start.index) == from => {}
            State::Idle if self.has_other_contact(from) => return,
            State::Idle if solicited => {}
            State::Tentative(_) => return,
            State::Idle => return self.ask(from, cx),
        }
        let is_listed = usize::from(leader) < self.ids.len();
        let is_first = view.number == 1 && view.len() == self.ids.len() && is_listed;
        if !self.config.open && (!is_listed || (view.number == 1 && !is_first)) {
            return;
        }
        let own = if self.is_partial_view(&view) {
            view.position(self.id(self.me)).map(|position| &view.members[position])
        } else {
            view.members.get(usize::from(self.me)).filter(|_| is_first)
        };
        match own {
            Some(member) if member.name != self.config.name && !self.config.open => {}
            Some(member) if member.name == self.config.name && self.is_self(member.life) => {
                if core::mem::take(&mut self.wants_start) {
                    let active = Active::new(run, view.clone(), leader, false);
                    let error = StartError::AlreadyStarted(self.name(self.listed_leader(&active)));
                    self.give_up(error, cx);
                }
                self.activate(run, view, leader, cx);
            }
            // The view lists an earlier instance, which has left no record. This one does not know what that instance
            // held and sent: in its place, it could create a second token (H3) or break the total order (V6).
            _ => {
                self.wants_start = false;
                self.state = State::Outside(Active::new(run, view, leader, false));
                cx.emit(Event::Outside { run });
            }
        }
    }

    /// Returns whether this is an instance of this node that may have said yes. If the view lists
    /// an earlier instance, this one only votes in its place (V6).
    pub(super) fn is_self(&self, instance: InstanceId) -> bool {
        instance == self.config.life || self.earlier.contains(&instance)
    }

    // ---- Links and timers ----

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
            cx.send(peer, Message::Active { run: active.run, answer: true });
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

    /// Starts an instance whose record, if there is one, contains no view.
    fn on_start(&mut self, record: Option<Record>, cx: &mut Cx<'_>) {
        // A node that has given way only joins (V12).
        self.leaving = record.as_ref().is_some_and(Record::gave_way);
        self.earlier = record.map(|record| record.lives).unwrap_or_default();
        // A node that has asked to join a group returns there, and starts none alone (V8).
        let was_joining = self.config.open && self.others.is_empty() && !self.earlier.is_empty();
        if self.is_automatic() && !self.leaving && !was_joining {
            self.wants_start = true;
            self.start_or_wait(cx);
        }
    }

    /// Continues as an active node of the group that an earlier instance was active in (V8).
    fn on_restart(&mut self, record: Record, cx: &mut Cx<'_>) {
        let leader = record.founder();
        let (run, view) = (record.cluster, record.installed.view);
        self.state = State::Active(Active::new(run, view, leader, true));
        cx.set_timer(Timer::Repeat, REPEAT);
    }

    /// Becomes active in a group that has admitted this instance.
    fn on_adopt(&mut self, run: u64, view: View, cx: &mut Cx<'_>) {
        match &self.state {
            State::Active(_) => {}
            State::Outside(group) if group.run == run => {
                self.enter(Active { installed: true, ..group.clone() }, cx);
            }
            State::Idle | State::Tentative(_) | State::Outside(_) => {
                // This node had asked to join, and then said yes to another bootstrap.
                self.wants_start = false;
                self.take_back_yes(cx);
                self.on_change(run, view, cx);
            }
        }
    }

    /// Takes part in no further bootstrap.
    fn on_leave(&mut self, cx: &mut Cx<'_>) {
        (self.leaving, self.wants_start) = (true, false);
        self.take_back_yes(cx);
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
                // Disconnected nodes get the message when their link comes up. Active nodes get it
                // until the view is in use here, because they may have continued without this node.
                let unaware = |id: &&NodeId| {
                    self.connected.contains(id) && !(active.installed && self.is_active_with(**id))
                };
                let peers = self.peers();
                if !peers.iter().any(|id| unaware(&id)) {
                    return;
                }
                for peer in peers.iter().filter(unaware) {
                    if self.listed_leader(active) == self.me {
                        cx.send(*peer, active.announce(0));
                    }
                    cx.send(*peer, Message::Active { run: active.run, answer: true });
                }
            }
        }
        cx.set_timer(Timer::Repeat, REPEAT);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        if !self.is_peer(from) {
            return;
        }
        if let Message::Announce { run, .. } | Message::Active { run, .. } = message {
            // Only active nodes send these.
            self.prune_peers();
            self.groups.insert(from, run);
        }
        match message {
            Message::Walk { start, digest, path } => {
                self.on_walk(from, start, (digest, 0), path, cx);
            }
            Message::WalkWithout { start, digest, absent, path } => {
                self.on_walk(from, start, (digest, absent), path, cx);
            }
            Message::Refuse { run, reason } if self.is_valid_refusal(&reason) => {
                self.on_refuse(run, reason, cx);
            }
            Message::Refuse { .. } => {}
            Message::Withdraw { run } => self.on_withdraw(from, run),
            Message::Ask { run, nonce } => self.on_ask(from, run, nonce, cx),
            Message::Announce { nonce, run, view, founder } => {
                self.on_announce(from, (nonce, run), view, founder, cx);
            }
            Message::Active { run, answer } => self.on_active(from, run, answer, cx),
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
            Input::Command(Command::Start) => self.on_start_without(&[], cx),
            Input::Command(Command::Leave) => self.on_leave(cx),
            Input::Command(Command::Adopt { run, view }) => self.on_adopt(run, view, cx),
            Input::Command(Command::Use) => self.use_view(cx),
            Input::Command(Command::Follow(peer)) => self.contact = Some(peer),
            Input::Command(Command::Change { run, view }) => self.on_change(run, view, cx),
            Input::Command(Command::StartWithout(names)) => self.on_start_without(&names, cx),
            Input::Command(Command::AllowAbsent) => self.absent.allowed = true,
            Input::LinkUp(peer) => self.on_link_up(peer, cx),
            Input::LinkDown(peer) => self.on_link_down(peer, cx),
            Input::Appended(_) => {}
        }
    }
}
