//! The part of a driver that only a whole stack needs: it loads and saves the holds.

use super::{Clock, Event, Simulator};
use crate::system::SystemUnderTest;
use core::time::Duration;
use roundelay_core::{
    gossip::SharedTables, holds, id::NodeId, protocol::Input, stack, stack::Stack, time::Time,
};

impl<P: SystemUnderTest> Simulator<P> {
    /// Like [`Self::add`], for a stack that saves its holds.
    pub(crate) fn add_stack(&mut self, config: stack::Config, clock: Clock, start: Time) {
        let node = config.name.id();
        self.add(node, self.create(config), clock, start);
        self.load_holds(node, start);
    }

    /// Like [`Self::restart`], for a stack that saves its holds.
    pub(crate) fn restart_stack(&mut self, config: stack::Config, keeps_disk: bool) {
        let node = config.name.id();
        self.restart(node, self.create(config), keeps_disk);
        self.load_holds(node, self.now);
    }

    /// Starts the first instance of a stack that was stopped before its start.
    pub(crate) fn start_stack(&mut self, node: NodeId) {
        self.input(node, Input::Start(None));
        self.load_holds(node, self.now);
    }

    /// Lowers the ceiling in the record of a node that has ended at this position.
    pub(crate) fn lower_ceiling(&mut self, node: NodeId, delivered: u64) {
        let slot = self.slot(node);
        slot.disk.lower_ceiling(slot.machine.node().instance(), delivered);
    }

    /// Begins a save of holds, and tells the node when it is durable.
    pub(crate) fn save_holds(&mut self, node: NodeId, save: holds::Save) {
        let (number, longest) = (save.number, self.settings.save_max);
        let slot = self.slot(node);
        slot.disk.begin_save(save);

        let wait = slot.dice.span(Duration::from_nanos(1), longest);
        let saved = stack::Command::Holds(holds::Command::Saved(number));
        self.schedule(self.now + wait, self.index[&node], Event::HoldsSaved(number, saved));
    }

    fn create(&self, config: stack::Config) -> P {
        let mut machine = P::new(config);
        if let Some(mutation) = self.settings.hold_mutation {
            machine.omit(mutation);
        }
        machine
    }

    fn load_holds(&mut self, node: NodeId, start: Time) {
        let saved = Box::new(self.disk(node).holds().clone());
        self.command_at(start, node, stack::Command::Holds(holds::Command::Load(saved)));
    }
}

impl Simulator<Stack> {
    /// Lets a node use the member table of others if its own is equal.
    pub(crate) fn share_table(&mut self, node: NodeId, tables: &mut SharedTables) {
        self.slot(node).machine.share_table(tables);
    }
}
