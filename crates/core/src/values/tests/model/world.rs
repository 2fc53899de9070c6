//! Four machines, their network and their views. It decides nothing: a search or a random schedule picks each action.

use super::{
    history::History,
    node::{Node, Write},
};
use crate::{
    gossip::Ticket,
    id::NodeId,
    protocol::{Effect, Input, InputOf, Protocol as _},
    testing::{id, name, view_with},
    values::{
        Base, Change, Command, Cx, Event, Message, Step, Timer, Value, Values, Version,
        tests::topic,
    },
};
use alloc::{
    collections::{BTreeSet, VecDeque},
    rc::Rc,
    sync::Arc,
    vec::Vec,
};
use bytes::Bytes;

pub(super) const NODES: usize = 4;

#[derive(Clone, Hash)]
pub(super) struct World {
    pub(super) nodes: [Rc<Node>; NODES],
    /// The steps that are due, the oldest first.
    pub(super) tasks: VecDeque<Task>,
    pub(super) history: History,
    pub(super) plant: Option<Plant>,
    /// The members of each view, in their order. The views count from 1.
    views: Rc<Vec<Vec<Seat>>>,
    /// The last view that has committed a round.
    settled: u64,
    /// The links that are down, in both directions.
    cuts: BTreeSet<(usize, usize)>,
    tickets: Ticket,
    ids: [NodeId; NODES],
}

#[derive(Clone, Copy, Hash)]
struct Seat {
    node: usize,
    instance: u64,
    incarnation: u64,
}

/// A step that happens by itself, sooner or later.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Task {
    Deliver { from: usize, to: usize, message: Message },
    Save(usize),
    Install { node: usize, view: u64 },
}

/// A step of a client, an operator or an accident.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Action {
    Run(Task),
    Fire(usize, Timer),
    /// The second node hears the values of the first.
    Gossip(usize, usize),
    Read(usize),
    /// A swap expects the version in the table of its node.
    Write {
        node: usize,
        topic: usize,
        clock: u64,
        is_swap: bool,
    },
    /// The client of an open change also tries it on this node.
    Repeat {
        node: usize,
        ticket: Ticket,
    },
    Withdraw(Ticket),
    /// The group decides on a view of these nodes.
    View(Vec<usize>),
    /// A node learns that it is no member any more.
    Expel(usize),
    Restart(usize),
    /// All links of a node go down.
    Isolate(usize),
    Link {
        from: usize,
        to: usize,
        is_up: bool,
    },
}

/// A lie of the environment, which has the effect of leaving out a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Plant {
    /// The first view does not wait for its third member.
    Majority,
    /// The disks report a batch before they have it.
    EarlySave,
}

impl World {
    /// Starts all nodes. The first three are about to install a view.
    pub(super) fn new() -> Self {
        let mut world = Self {
            nodes: core::array::from_fn(|node| Rc::new(Node::new(node as u64))),
            tasks: VecDeque::new(),
            history: History::default(),
            plant: None,
            views: Rc::default(),
            settled: 1,
            cuts: BTreeSet::new(),
            tickets: 0,
            ids: core::array::from_fn(id),
        };

        for node in 0..NODES {
            world.restart(node);
        }
        world.decide_view(&[0, 1, 2]);
        world
    }

    pub(super) fn apply(&mut self, action: Action) {
        match action {
            Action::Run(task) => self.run(task),
            Action::Fire(node, timer) => {
                if self.node(node).timers.remove(&timer) {
                    self.handle(node, Input::Timer(timer));
                }
            }
            Action::Gossip(from, to) => {
                let values = self.nodes[from].values.table().after(None).cloned().collect();
                let message = Message::Values { request: 0, covered: 0, values };
                self.run(Task::Deliver { from, to, message });
            }

            Action::Read(node) => self.request(node, None),
            Action::Write { node, topic, clock, is_swap } => {
                self.write(node, topic, clock, is_swap);
            }
            Action::Repeat { node, ticket } => self.repeat(node, ticket),
            Action::Withdraw(ticket) => self.withdraw(ticket),

            Action::View(nodes) => self.decide_view(&nodes),
            Action::Expel(node) if !self.members().contains(&node) => {
                self.install(node, self.views.len() as u64);
            }
            Action::Expel(_) => {}
            Action::Restart(node) => self.restart(node),
            Action::Isolate(node) => (0..NODES).for_each(|peer| self.link(node, peer, false)),
            Action::Link { from, to, is_up } => self.link(from, to, is_up),
        }
    }

    /// Runs tasks in their order, and no timers, until none is left.
    pub(super) fn run_tasks(&mut self) {
        while let Some(task) = self.tasks.pop_front() {
            self.run(task);
        }
    }

    /// Returns the members of the last view.
    fn members(&self) -> Vec<usize> {
        self.views.last().into_iter().flatten().map(|seat| seat.node).collect()
    }

    /// Whether the members of the last view have answered all their requests.
    pub(super) fn is_answered(&self) -> bool {
        self.history.open.values().all(|it| !self.members().contains(&it.node))
    }

    /// Whether the confirmed changes have to survive a next view of these nodes.
    ///
    /// It has a majority of the last view. Views do not wait for values, so it also needs one member of each view since the
    /// last commit.
    pub(super) fn may_follow(&self, nodes: &[usize]) -> bool {
        let staying = |view: &[Seat]| view.iter().filter(|it| nodes.contains(&it.node)).count();
        let last = self.views.last().unwrap();

        let mut recent = self.views[self.settled as usize - 1..].iter();
        2 * staying(last) > last.len() && recent.all(|view| staying(view) > 0)
    }

    // ---- Clients ----

    fn write(&mut self, node: usize, number: usize, clock: u64, is_swap: bool) {
        let id = self.tickets + 1;
        let payload = (!id.is_multiple_of(5)).then(|| Bytes::from_static(b"x"));
        let value = Value::new(topic(number), Version::new(clock, id), name(node), clock, payload);

        // Every second change comes from an observer.
        let base = match self.base_at(node, &value) {
            base if is_swap => base,
            Base::Version(seen) if id.is_multiple_of(2) => Base::Since(seen),
            _ => Base::Any,
        };
        self.request(node, Some(Change { value: Arc::new(value), base }));
    }

    /// Like the agent, this makes a repetition depend on a version that is too old to be that of another attempt.
    fn repeat(&mut self, node: usize, ticket: Ticket) {
        let Some(Change { value, base }) = self.history.open[&ticket].change.clone() else {
            return;
        };

        let base = match (base, self.base_at(node, &value)) {
            (Base::Any, Base::Version(seen)) if seen.counter() >= value.version.counter() => {
                Base::Blank
            }
            (Base::Any, seen) => seen,
            (base, _) => base,
        };
        self.request(node, Some(Change { value, base }));
    }

    fn base_at(&self, node: usize, value: &Value) -> Base {
        Base::of(self.nodes[node].values.table().get(&value.topic).map(|it| it.version))
    }

    fn request(&mut self, node: usize, change: Option<Change>) {
        self.tickets += 1;
        let ticket = self.tickets;
        self.history.begin(ticket, node, change.clone());

        let command =
            change.map_or(Command::Read(ticket), |change| Command::Change { ticket, change });
        self.handle(node, Input::Command(command));
    }

    fn withdraw(&mut self, ticket: Ticket) {
        let request = self.history.open.remove(&ticket).unwrap();
        self.handle(request.node, Input::Command(Command::Withdraw(ticket)));
    }

    // ---- Views ----

    /// The survivors keep their order, also after a restart, and the newcomers follow.
    fn decide_view(&mut self, nodes: &[usize]) {
        let view = self.views.len() as u64 + 1;
        let last = self.views.last().map_or(&[][..], Vec::as_slice);

        let seat = |&node: &usize| {
            let instance = self.nodes[node].instance;
            let kept = last.iter().find(|seat| seat.instance == instance).copied();
            kept.unwrap_or(Seat { node, instance, incarnation: view })
        };
        let mut seats: Vec<Seat> = nodes.iter().map(seat).collect();
        seats.sort_by_key(|seat| last.iter().position(|it| it.node == seat.node).unwrap_or(NODES));

        // The view overtakes the messages that are under way.
        for seat in &seats {
            self.tasks.push_front(Task::Install { node: seat.node, view });
        }
        Rc::make_mut(&mut self.views).push(seats);
        self.history.on_view(view);
    }

    fn install(&mut self, node: usize, number: u64) {
        if number <= self.nodes[node].view {
            return;
        }

        let seats = &self.views[number as usize - 1];
        let own = seats.iter().find(|seat| seat.instance == self.nodes[node].instance);
        let incarnation = own.map(|seat| seat.incarnation);
        let members: Vec<_> = seats.iter().map(|seat| (seat.node, seat.incarnation)).collect();
        let view = own.map(|_| view_with(number, &members));

        if incarnation != self.nodes[node].incarnation {
            self.withdraw_repeated(node);
        }
        self.node(node).view = number;
        self.node(node).incarnation = incarnation;

        let id = self.ids[node];
        self.step(node, |values, cx| values.on_view(view.as_ref().map(|it| (1, it)), id, cx));
    }

    /// An agent without a majority gives up its changes. So an attempt does not wait outside the group while another one
    /// takes effect, which only the limited memory of the sequencer could detect. That of an observer can arrive at any time.
    fn withdraw_repeated(&mut self, node: usize) {
        for (ticket, request) in self.history.open.clone() {
            let own = request.change.filter(|it| !matches!(it.base, Base::Since(_)));
            if request.node == node && own.is_some_and(|it| self.history.is_repeated(&it)) {
                self.withdraw(ticket);
            }
        }
    }

    // ---- Machines ----

    fn restart(&mut self, node: usize) {
        self.history.open.retain(|_, request| request.node != node);

        let instance = self.nodes[node].instance + NODES as u64;
        for command in self.node(node).restart(instance) {
            self.handle(node, Input::Command(command));
        }
        for peer in 0..NODES {
            if !self.cuts.contains(&(node, peer)) {
                self.link(node, peer, false);
                self.link(node, peer, true);
            }
        }
    }

    fn link(&mut self, a: usize, b: usize, is_up: bool) {
        for (from, to) in [(a, b), (b, a)].into_iter().filter(|_| a != b) {
            if is_up && self.cuts.remove(&(from, to)) {
                self.handle(from, Input::LinkUp(self.ids[to]));
            } else if !is_up && self.cuts.insert((from, to)) {
                self.handle(from, Input::LinkDown(self.ids[to]));
            }
        }
    }

    fn run(&mut self, task: Task) {
        match task {
            Task::Deliver { from, to, .. } if self.cuts.contains(&(from, to)) => {}
            Task::Deliver { from, to, message } => {
                self.handle(to, Input::Message { from: self.ids[from], message });
            }
            Task::Save(node) => {
                if let Some(report) = self.node(node).save() {
                    self.handle(node, Input::Command(report));
                }
            }
            Task::Install { node, view } => self.install(node, view),
        }
    }

    fn node(&mut self, node: usize) -> &mut Node {
        Rc::make_mut(&mut self.nodes[node])
    }

    fn handle(&mut self, node: usize, input: InputOf<Values>) {
        self.step(node, |values, cx| values.handle(input, cx));
    }

    fn step(&mut self, node: usize, step: impl FnOnce(&mut Values, &mut Cx<'_>)) {
        let mut early_report = None;

        for effect in self.node(node).step(step) {
            if let Effect::Emit(Event::Accepted(batch)) = &effect {
                early_report = Some(Command::BatchSaved(batch.round));
            }
            match effect {
                Effect::Send { to, message } => {
                    let to = self.ids.iter().position(|id| to.peers() == [*id]).unwrap();
                    self.send(node, to, message);
                }
                Effect::SetTimer { timer, .. } => _ = self.node(node).timers.insert(timer),
                Effect::CancelTimer(timer) => _ = self.node(node).timers.remove(&timer),
                Effect::Emit(event) => self.on_event(node, event),
                effect => panic!("{effect:?}"),
            }
        }

        if let Some(report) = early_report.filter(|_| self.plant == Some(Plant::EarlySave)) {
            self.handle(node, Input::Command(report));
        }
    }

    fn send(&mut self, mut from: usize, mut to: usize, mut message: Message) {
        if let Message::Sequence { view, step } = &mut message {
            match (&*step, self.plant) {
                (Step::Commit(_), _) => self.settled = self.settled.max(*view),
                (&Step::Propose { round, .. }, Some(Plant::Majority)) if (*view, to) == (1, 2) => {
                    *step = Step::Accept { round, is_saved: true };
                    (from, to) = (to, from);
                }
                _ => {}
            }
        }
        self.tasks.push_back(Task::Deliver { from, to, message });
    }

    fn on_event(&mut self, node: usize, event: Event) {
        match event {
            Event::Changed(value) => {
                self.history.on_changed(&value);
                self.save_later(node, Write::Value(value));
            }
            Event::Accepted(batch) => self.save_later(node, Write::Batch(batch)),
            Event::Decided { ticket, outcome } => self.history.on_decided(ticket, outcome),
            Event::Current(ticket) => {
                let Node { view, values, .. } = &*self.nodes[node];
                self.history.on_current(node, *view, ticket, values.table());
            }
            _ => {}
        }
    }

    fn save_later(&mut self, node: usize, write: Write) {
        self.node(node).unsaved.push_back(write);
        self.tasks.push_back(Task::Save(node));
    }
}
