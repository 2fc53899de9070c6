//! One machine: the shipped [`Values`], its timers, and a disk that saves in order.

use crate::{
    gossip::Topic,
    id::hash_words,
    protocol::{Context, EffectOf, Rng},
    testing::instance_id,
    time::Time,
    values::{Batch, Command, Cx, Timer, Value, Values},
};
use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    vec,
    vec::Vec,
};
use rand_core::SeedableRng as _;

#[derive(Clone, Hash)]
pub(super) struct Node {
    pub(super) values: Values,
    /// Differs for each start of each machine.
    pub(super) instance: u64,
    /// The last view that this instance has installed, and its incarnation while it is a member.
    pub(super) view: u64,
    pub(super) incarnation: Option<u64>,
    pub(super) timers: BTreeSet<Timer>,
    pub(super) unsaved: VecDeque<Write>,
    /// The number of the last change on the disk.
    saved: u64,
    disk: Disk,
    /// Random numbers depend only on the instance and on this count, so that equal states have equal futures.
    draws: u64,
}

#[derive(Clone, Hash)]
pub(super) enum Write {
    Value(Arc<Value>),
    Batch(Batch),
}

#[derive(Clone, Default, Hash)]
struct Disk {
    values: BTreeMap<Topic, Arc<Value>>,
    batch: Option<Batch>,
}

impl Node {
    pub(super) fn new(instance: u64) -> Self {
        Self {
            values: Values::new(instance_id(instance.into())),
            instance,
            view: 0,
            incarnation: None,
            timers: BTreeSet::new(),
            unsaved: VecDeque::new(),
            saved: 0,
            disk: Disk::default(),
            draws: 0,
        }
    }

    /// Loses all but the disk. Returns the first commands of the new instance.
    pub(super) fn restart(&mut self, instance: u64) -> Vec<Command> {
        let disk = self.disk.clone();
        let saved = disk.values.len() as u64;

        let mut commands = vec![Command::Load(disk.values.values().cloned().collect())];
        commands.extend(disk.batch.clone().map(Command::Restore));
        commands.push(Command::Saved(saved));

        *self = Self { saved, disk, ..Self::new(instance) };
        commands
    }

    /// Finishes the oldest write, and returns its report.
    pub(super) fn save(&mut self) -> Option<Command> {
        Some(match self.unsaved.pop_front()? {
            Write::Value(value) => {
                self.disk.values.insert(value.topic.clone(), value);
                self.saved += 1;
                Command::Saved(self.saved)
            }
            Write::Batch(batch) => Command::BatchSaved(self.disk.batch.insert(batch).round),
        })
    }

    pub(super) fn step(
        &mut self,
        step: impl FnOnce(&mut Values, &mut Cx<'_>),
    ) -> Vec<EffectOf<Values>> {
        let mut rng = Rng::seed_from_u64(hash_words([self.instance, self.draws]));
        let mut effects = Vec::new();
        step(&mut self.values, &mut Context::new(Time::ZERO, &mut rng, &mut effects).with_checks());

        self.draws += u64::from(rng.get_word_pos() > 0);
        effects
    }
}
