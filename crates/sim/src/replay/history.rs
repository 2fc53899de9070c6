//! The recordings of several nodes as one history, which the invariants check.

use super::{Divergence, ReadError, Reader, Replay};
use crate::{
    invariant::{Instance, Invariants, Violation},
    scenario::closed_ring,
    sim::{CrashPoint, Reading, Step},
    system::SystemUnderTest,
};
use core::hash::{BuildHasher as _, BuildHasherDefault, Hash};
use roundelay_core::{
    id::{Name, NodeId},
    multicast::{Line, LogEntry},
    protocol::{Effect, EffectOf, Input, InputOf},
    recording::Entry,
    stack::{self, Stack},
    time::Time,
    trace::TraceHasher,
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    io::Read,
    time::Duration,
};

/// The recordings of several instances, replayed together.
///
/// Clocks of different machines may differ, but a message is received after it was sent. So an
/// input with a message waits until its sender has sent it, and the earliest of the possible inputs
/// comes next. Messages without a known sender come only when no other input is left. They come
/// from nodes without a recording, or after the end of an incomplete one. Before the first such
/// message, the history is complete, and all invariants are checked. After it, only those that
/// allow gaps are.
#[derive(Debug)]
pub struct History<P: SystemUnderTest, R> {
    instances: Vec<RecordedInstance<P, R>>,
    recorded: BTreeSet<NodeId>,
    /// The nodes with unknown effects. They may have sent any message, so none waits for them.
    diverged: BTreeSet<NodeId>,
    invariants: Invariants,
    /// Messages that were sent and not received yet: hashes of the sender, the receiver and the
    /// content, with their number.
    sent: HashMap<u64, u32>,
    /// The data that each node is known to have written.
    disks: BTreeMap<NodeId, Disk>,
    inputs: u64,
    unmatched: u64,
    gap: Option<Gap>,
}

/// What is known about the effects of a recorded input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effects {
    /// The step has the effects of the replay.
    Replayed,
    /// The recorded node had other effects. A recording contains only their hash.
    Unknown,
}

/// The data that a node has written.
#[derive(Debug, Default)]
struct Disk {
    /// The hashes of all saved records, because the last save may have failed.
    records: BTreeSet<u64>,
    /// The number of the last log entry.
    appended: u64,
}

/// The first input that no known event explains: a message without a known sender, or a restart
/// with unknown data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The time in the history.
    pub time: Time,
    /// The node that received the input.
    pub to: NodeId,
    /// The sender, or the node itself if the data of an earlier instance is unknown.
    pub from: NodeId,
    /// The number of inputs before the gap.
    pub inputs: u64,
}

/// The recording of one instance.
#[derive(Debug)]
pub struct RecordedInstance<P: SystemUnderTest, R> {
    reader: Reader<R>,
    replay: Replay<P>,
    who: Instance,
    /// The start of the instance's clock, in the time of the history.
    epoch: Duration,
    next: Option<Next>,
}

/// The next input of an instance.
#[derive(Debug)]
struct Next {
    entry: Entry,
    time: Time,
    /// If the input is a message, its sender and its hash in [`History::sent`].
    message: Option<(NodeId, u64)>,
}

/// A failure in a set of recordings.
#[derive(Debug)]
pub struct Failure {
    /// The index of the recording.
    pub recording: usize,
    /// The number of the input, from 1.
    pub number: u64,
    /// The time in the history, the input, and the effects in the replay. It is `None` if the input
    /// cannot be read.
    pub step: Option<(Time, InputOf<Stack>, Vec<EffectOf<Stack>>)>,
    /// The problem.
    pub problem: Problem,
}

/// The problem of a [`Failure`].
#[derive(Debug)]
pub enum Problem {
    /// The recording cannot be read.
    Unreadable(ReadError),
    /// The replay differs from the recording.
    Diverged(Divergence),
    /// An invariant is violated.
    Violated(Violation),
}

impl<P: SystemUnderTest, R: Read> History<P, R> {
    /// Combines recordings into one history. If two of them are of the same instance, returns their
    /// indices as an error.
    pub fn new(readers: Vec<Reader<R>>) -> Result<Self, (usize, usize)> {
        let ids: Vec<Instance> =
            readers.iter().map(|it| Instance::with(&it.header().config)).collect();
        let mut seen = BTreeMap::new();
        for (at, who) in ids.iter().enumerate() {
            if let Some(first) = seen.insert(*who, at) {
                return Err((first, at));
            }
        }
        let configs: Vec<&stack::Config> = readers.iter().map(|r| &r.header().config).collect();
        let invariants = invariants(&configs);
        let started = readers.iter().map(|r| r.header().started).min().unwrap_or_default();
        let instance = |(reader, who): (Reader<R>, Instance)| RecordedInstance {
            replay: Replay::new(reader.header()),
            epoch: Duration::from_nanos(reader.header().started - started),
            reader,
            who,
            next: None,
        };
        Ok(Self {
            recorded: ids.iter().map(|who| who.node).collect(),
            instances: readers.into_iter().zip(ids).map(instance).collect(),
            diverged: BTreeSet::new(),
            invariants,
            sent: HashMap::new(),
            disks: BTreeMap::new(),
            inputs: 0,
            unmatched: 0,
            gap: None,
        })
    }

    /// Replays the next input of the history. Returns false if there is none. `watch` receives the
    /// step.
    pub fn advance(&mut self, watch: &mut dyn FnMut(&Step<'_, P>)) -> Result<bool, Box<Failure>> {
        let Some((at, Next { entry, time, .. })) = self.take_next()? else { return Ok(false) };
        let compared = self.instances[at].replay.step(&entry);
        let ended = self.end_at_lost_save(at);

        let instance = &self.instances[at];
        let step = instance.step(time, entry, ended);
        if !matches!(compared, Err(Divergence::Panic | Divergence::Input)) {
            watch(&step);
        }
        let checked = match compared {
            Err(divergence) => Err(Problem::Diverged(divergence)),
            Ok(()) => self.invariants.check(instance.who, &step).map_err(Problem::Violated),
        };
        if let Err(problem) = checked {
            return Err(self.failure(at, Some((time, step.input)), problem));
        }

        self.inputs += 1;
        self.note_effects(at);
        Ok(true)
    }

    /// Like [`Self::advance`], but allows for changed rules. A recording of a different `version`
    /// may diverge at an input, whose effects are then unknown:
    /// `watch` then receives a step without effects, and the replay goes on. The invariants need all
    /// effects, so they are checked only up to that input.
    pub fn advance_despite_changes(
        &mut self,
        version: &str,
        watch: &mut dyn FnMut(&Step<'_, P>, Effects),
    ) -> Result<bool, Box<Failure>> {
        let Some((at, Next { entry, time, .. })) = self.take_next()? else { return Ok(false) };
        let compared = self.instances[at].replay.step(&entry);
        let ended = self.end_at_lost_save(at);

        let instance = &self.instances[at];
        let may_differ = instance.reader.header().version != version;
        // The last input of a killed node has no hash that would show a difference.
        let is_doubtful = entry.handled.is_none() && self.diverged.contains(&instance.who.node);
        let step = instance.step(time, entry, ended);

        match compared {
            Err(divergence) if divergence == Divergence::Input || !may_differ => {
                let problem = Problem::Diverged(divergence);
                return Err(self.failure(at, Some((time, step.input)), problem));
            }
            Ok(()) if !is_doubtful => {
                watch(&step, Effects::Replayed);
                if self.diverged.is_empty()
                    && let Err(violation) = self.invariants.check(instance.who, &step)
                {
                    let problem = Problem::Violated(violation);
                    return Err(self.failure(at, Some((time, step.input)), problem));
                }
                self.note_effects(at);
            }
            Ok(()) | Err(_) => {
                watch(&Step { effects: &[], ..step }, Effects::Unknown);
                self.diverged.insert(instance.who.node);
            }
        }

        self.inputs += 1;
        Ok(true)
    }

    /// Drops the effects of an instance's last input, from the first save that the next instance does not find.
    fn end_at_lost_save(&mut self, at: usize) -> Option<CrashPoint> {
        // A node records its input before it saves. Suppose the first of two members decides on a view, and is killed
        // during the save. Nobody has seen that view, so the two may later agree on another one with the same number.
        let lost = self.first_lost_save(at)?;

        // An unreadable entry fails again when it is due.
        let instance = &mut self.instances[at];
        if instance.read_next().is_err() || instance.next.is_some() {
            return None;
        }

        instance.replay.effects.truncate(lost);
        Some(CrashPoint::FailedSave)
    }

    /// Returns the index of the first effect that saves a later record than the one with which the node restarts.
    fn first_lost_save(&self, at: usize) -> Option<usize> {
        let RecordedInstance { replay, who, .. } = &self.instances[at];
        let effects = replay.effects();
        let is_save = |effect: &EffectOf<P>| matches!(effect, Effect::Save(_));
        let first = effects.iter().position(is_save)?;

        let Input::Start(saved) = self.next_input_of(who.node)? else { return None };
        let Some(found) = saved.as_ref().map(|saved| &saved.record) else {
            // A node that has saved a record before, and restarts without one, has lost its disk.
            let is_first_save = self.disks.get(&who.node).is_none_or(|it| it.records.is_empty());
            return is_first_save.then_some(first);
        };

        let is_found = |effect: &EffectOf<P>| matches!(effect, Effect::Save(it) if **it == *found);
        match effects.iter().rposition(is_found) {
            Some(done) => (done + 1..effects.len()).find(|index| is_save(&effects[*index])),
            // An unknown record may come from an instance without a recording.
            None => self.disks.get(&who.node)?.records.contains(&hash(found)).then_some(first),
        }
    }

    /// Returns the earliest input of a node that has been read ahead.
    fn next_input_of(&self, node: NodeId) -> Option<&InputOf<P>> {
        let instances = self.instances.iter().filter(|it| it.who.node == node);
        let next = instances.filter_map(|it| it.next.as_ref()).min_by_key(|next| next.time)?;
        Some(&next.entry.input)
    }

    /// Takes the next input of the history, with the index of its instance.
    fn take_next(&mut self) -> Result<Option<(usize, Next)>, Box<Failure>> {
        for at in 0..self.instances.len() {
            let read = self.instances[at].read_next();
            read.map_err(|error| self.failure(at, None, Problem::Unreadable(error)))?;
        }

        let Some(at) = self.choose() else { return Ok(None) };
        let next = self.instances[at].next.take().expect("it was chosen");
        if let Some((from, hash)) = next.message {
            self.match_send(at, next.time, from, hash);
        }
        self.match_disk(at, next.time, &next.entry.input);
        Ok(Some((at, next)))
    }

    /// Chooses the instance with the earliest input that need not wait, or else the earliest of
    /// all.
    fn choose(&self) -> Option<usize> {
        let nexts = self.instances.iter().enumerate();
        let nexts =
            nexts.filter_map(|(at, instance)| instance.next.as_ref().map(|next| (at, next)));
        nexts.min_by_key(|(at, next)| (!self.is_ready(*at, next), next.time, *at)).map(|(at, _)| at)
    }

    fn is_ready(&self, at: usize, next: &Next) -> bool {
        let is_sent = next.message.is_none_or(|(from, hash)| {
            self.sent.contains_key(&hash) || self.diverged.contains(&from)
        });
        let has_restarts = self.instances.len() > self.recorded.len();
        is_sent && !(has_restarts && self.is_other_instance_due(at, next.time))
    }

    /// Whether another instance of the same node has an input before `time`. Both have the same
    /// clock, and must not take each other's messages.
    fn is_other_instance_due(&self, at: usize, time: Time) -> bool {
        let node = self.instances[at].who.node;
        let mut others = self.instances.iter().filter(|instance| instance.who.node == node);
        others.any(|instance| instance.next.as_ref().is_some_and(|next| next.time < time))
    }

    /// Matches a received message with its sending, or notes a gap.
    fn match_send(&mut self, at: usize, time: Time, from: NodeId, hash: u64) {
        match self.sent.get_mut(&hash) {
            Some(1) => _ = self.sent.remove(&hash),
            Some(count) => *count -= 1,
            None => {
                self.unmatched += 1;
                self.note_gap(at, time, from);
            }
        }
    }

    /// Notes a gap if an instance starts with data that no earlier one is known to have written.
    fn match_disk(&mut self, at: usize, time: Time, input: &InputOf<Stack>) {
        let node = self.instances[at].who.node;
        let Input::Start(Some(saved)) = input else { return };
        let last = saved.log.last().map_or(0, |entry| entry.number);
        // The driver adds this entry when there was no log before.
        let is_new = matches!(saved.log[..], [LogEntry { line: Line::Unlogged, .. }]);
        let wrote = |disk: &Disk| {
            disk.records.contains(&hash(&saved.record)) && (last <= disk.appended || is_new)
        };
        if !self.disks.get(&node).is_some_and(wrote) {
            self.note_gap(at, time, node);
        }
    }

    fn note_gap(&mut self, at: usize, time: Time, from: NodeId) {
        let to = self.instances[at].who.node;
        self.gap.get_or_insert(Gap { time, to, from, inputs: self.inputs });
        self.invariants.expect_gaps();
    }

    fn note_effects(&mut self, at: usize) {
        let RecordedInstance { replay, who, .. } = &self.instances[at];
        let disk = self.disks.entry(who.node).or_default();

        for effect in replay.effects() {
            match effect {
                Effect::Append(entry) => disk.appended = entry.number,
                Effect::Save(record) => _ = disk.records.insert(hash(&**record)),
                Effect::Send { to, message } => {
                    for peer in to.peers().iter().filter(|peer| self.recorded.contains(peer)) {
                        *self.sent.entry(hash(&(who.node, *peer, message))).or_default() += 1;
                    }
                }
                _ => {}
            }
        }
    }

    fn failure(
        &self,
        at: usize,
        step: Option<(Time, InputOf<Stack>)>,
        problem: Problem,
    ) -> Box<Failure> {
        let replay = &self.instances[at].replay;
        let step = step.map(|(time, input)| (time, input, replay.effects().to_vec()));
        // The count already includes an input that the node has processed.
        let handled =
            matches!(problem, Problem::Violated(_) | Problem::Diverged(Divergence::Effects));
        let number = replay.inputs() + u64::from(!handled);
        Box::new(Failure { recording: at, number, step, problem })
    }

    /// Returns the instances in the order of their recordings.
    pub fn instances(&self) -> &[RecordedInstance<P, R>] {
        &self.instances
    }

    /// Returns the number of replayed inputs.
    pub fn inputs(&self) -> u64 {
        self.inputs
    }

    /// Returns the number of received messages without a known sender.
    pub fn unmatched(&self) -> u64 {
        self.unmatched
    }

    /// Returns the first gap. The history is complete before it.
    pub fn gap(&self) -> Option<Gap> {
        self.gap
    }

    /// Returns the names of the invariants that are still checked.
    pub fn checked(&self) -> Vec<&'static str> {
        self.invariants.checked()
    }
}

impl<P: SystemUnderTest, R: Read> RecordedInstance<P, R> {
    /// Returns the replay.
    pub fn replay(&self) -> &Replay<P> {
        &self.replay
    }

    /// Returns the recording.
    pub fn reader(&self) -> &Reader<R> {
        &self.reader
    }

    /// Returns the step of the entry that the node has just handled.
    fn step(&self, time: Time, entry: Entry, ended: Option<CrashPoint>) -> Step<'_, P> {
        Step {
            time,
            node: self.who.node,
            // Recordings contain the time of each clock, but not its rate.
            clock: Reading { shows: entry.time, slow_ppm: 0 },
            input: entry.input,
            effects: self.replay.effects(),
            machine: self.replay.machine(),
            ended,
        }
    }

    /// Reads the next input, if there is one.
    fn read_next(&mut self) -> Result<(), ReadError> {
        if self.next.is_some() {
            return Ok(());
        }
        let Some(entry) = self.reader.next_entry()? else { return Ok(()) };
        let message = match &entry.input {
            Input::Message { from, message } => {
                Some((*from, hash(&(from, self.who.node, message))))
            }
            _ => None,
        };
        self.next = Some(Next { time: entry.time + self.epoch, entry, message });
        Ok(())
    }
}

fn hash(what: &impl Hash) -> u64 {
    BuildHasherDefault::<TraceHasher>::new().hash_one(what)
}

/// Creates the invariants for nodes with these settings.
fn invariants(configs: &[&stack::Config]) -> Invariants {
    let turn = |config: &&stack::Config| Some(config.group.as_ref()?.lock.as_ref()?.turn);
    let turn = configs.iter().filter_map(turn).max().unwrap_or(1);
    match pointers(configs) {
        Some(next) => Invariants::new(closed_ring(&next), turn),
        None => Invariants::of_any_ring(turn),
    }
}

/// Returns the next pointers of all members as positions in the list, if all are known.
fn pointers(configs: &[&stack::Config]) -> Option<Vec<usize>> {
    let groups: Vec<_> =
        configs.iter().filter_map(|c| c.group.as_ref().map(|group| &group.founding)).collect();
    let list = &groups.first()?.list;
    let pointer = |(at, name): (usize, &Name)| {
        let mut instances = groups.iter().filter(|it| it.name == *name && it.list == *list);
        let next = &instances.next()?.next;
        if instances.any(|other| other.next != *next) {
            return None;
        }
        match next {
            Some(next) => list.iter().position(|listed| listed == next),
            None => Some((at + 1) % list.len()),
        }
    };
    list.iter().enumerate().map(pointer).collect()
}
