//! The values of a run: what the nodes find on their disks, and whether all end with the same ones.

mod ledger;

use super::Run;
use crate::{
    goal::{CONVERGED, Unmet},
    invariant::Violation,
    sim::Step,
    system::SystemUnderTest,
};
use ledger::Ledger;
use roundelay_core::{
    id::NodeId,
    stack::{Command, Event},
    time::Time,
    values::{self, Value},
};
use std::{collections::BTreeMap, sync::Arc};

#[derive(Default)]
pub(super) struct Values {
    ledger: Ledger,
    /// The changes that each machine has written, the oldest first.
    written: BTreeMap<NodeId, Vec<Arc<Value>>>,
}

impl Values {
    pub(super) fn check<P: SystemUnderTest>(
        &mut self,
        step: &Step<'_, P>,
    ) -> Result<(), Violation> {
        for event in step.events() {
            if let Event::Values(values::Event::Changed(value)) = event {
                self.written.entry(step.node).or_default().push(Arc::clone(value));
            }
        }

        let Step { time, node, .. } = *step;
        let source = CONVERGED.source;
        self.ledger.check(step).map_err(|what| Violation {
            invariant: "newer_values",
            source,
            time,
            node,
            what,
        })
    }
}

impl<P: SystemUnderTest> Run<'_, P> {
    /// Gives a new instance all values of its machine, an older copy of them, or none.
    pub(super) fn load_values(&mut self, node: NodeId, start: Time) {
        let Some(values) = &mut self.values else { return };

        let dice = self.dice.get_mut(&node).expect("one for each node");
        let written = values.written.entry(node).or_default();
        let older = dice.index(written.len() + 1);
        written.truncate(dice.pick(&[written.len(), older, 0]));

        let rows: BTreeMap<_, _> = written.iter().map(|value| (&value.topic, value)).collect();
        let load = values::Command::Load(rows.into_values().cloned().collect());
        self.sim.command_at(start, node, Command::Values(load));
    }

    /// Lists the nodes that lack the newest value that any running node has had. So a removal stays in effect.
    pub(super) fn unmet_values(&self) -> Vec<Unmet> {
        let Some(values) = &self.values else { return Vec::new() };
        let newest = values.ledger.newest(self.sim.running().map(|(node, _)| node));

        let lack = |(node, machine): (NodeId, &P)| {
            let table = machine.node().values()?.table();
            let own = table.after(None).map(|value| (value.topic.clone(), value.version));
            let what = || format!("{} does not have the newest values", self.scenario.name(node));
            (newest != own.collect()).then(|| CONVERGED.unmet(what()))
        };
        self.sim.running().filter_map(lack).collect()
    }
}
