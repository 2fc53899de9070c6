//! Three members with data directories, of which any two have to continue, whatever views they install.

use super::{Fact, Names, machines::Machines};
use crate::secs;
use std::time::Duration;

/// A machine that returns is a member with all data after this time.
const RETURN_MAX: Duration = secs(10);

/// The default has no machines, and requires nothing.
#[derive(Default)]
pub(super) struct Trio {
    names: Names,
    /// The machines that may be leaving the view. The request of a crashed one can still take effect.
    stopping: Names,
    /// The machines that an orderly stop may have left as the only member.
    last: Names,
}

impl Trio {
    pub(super) fn new(names: Names) -> Self {
        Self { names, ..Self::default() }
    }

    /// Returns the three machines, unless the group may need a certain one of them.
    pub(super) fn voters(&self) -> Names {
        if self.last.is_empty() { self.names.clone() } else { Names::new() }
    }

    /// Ends the requirement if a fourth machine has become a member.
    pub(super) fn on_members(&mut self, members: &Names) {
        if !members.is_subset(&self.names) {
            *self = Self::default();
        }
    }

    pub(super) fn on_fact(&mut self, machine: &str, fact: Fact) {
        if !self.names.contains(machine) {
            return;
        }

        match fact {
            Fact::AskedToStop => _ = self.stopping.insert(machine.into()),
            Fact::Stopped => _ = self.stopping.remove(machine),
            Fact::AskedToLeave | Fact::Retired | Fact::Forced => *self = Self::default(),
            _ => {}
        }
    }

    pub(super) fn update(&mut self, machines: &Machines, with_data: &Names) {
        let Self { names, stopping, last } = self;
        let are_members = |one: &String, other: &String| {
            with_data.contains(one)
                && with_data.contains(other)
                && machines.time_together(one, other) >= RETURN_MAX
        };
        let has_partner = |one: &String| names.iter().any(|other| are_members(one, other));
        let work_together = |group: &Names| {
            let knows_all = |one| group.iter().all(|other| one == other || are_members(one, other));
            group.iter().all(|one| has_partner(one) && knows_all(one))
        };

        if work_together(last) {
            last.clear();
        }

        stopping.retain(|machine| !has_partner(machine));
        for machine in &*stopping {
            let others: Names = names.iter().filter(|it| *it != machine).cloned().collect();
            if !work_together(&others) {
                last.extend(&others & &machines.running());
            }
        }
    }
}
