//! Derives the witness of a view of two from the earlier views. In case of doubt, the judge relies on no witness.

use super::{Fact, Names};

#[derive(Default)]
pub(super) struct Witness {
    /// The machines that each view since the last one of three or more has left out, the latest last.
    absent: Vec<Names>,
    /// Whether the view follows one with the tie rule, which lasts until the second member has all data.
    awaits_copy: bool,
    /// The machines that were asked to stop since they have joined. They may leave the group to one member.
    stopping: Names,
    /// Those that the operator may have retired, so that they keep no vote.
    retired: Names,
    /// Whether the next view may be that of `force`, which retires all others.
    is_forced: bool,
}

impl Witness {
    /// Returns the machines that have left last. One of them is the witness.
    pub(super) fn candidates(&self) -> Names {
        self.absent.last().filter(|_| !self.awaits_copy).cloned().unwrap_or_default()
    }

    pub(super) fn awaits_copy(&self) -> bool {
        self.awaits_copy
    }

    /// Whether the successor of this view may have one member.
    pub(super) fn may_leave_one(&self, view: &Names) -> bool {
        self.has_tie_rule(view) || self.is_forced || !view.is_disjoint(&self.stopping)
    }

    /// Notes the next view. `joined` has its new processes that still run, and that nobody has asked to stop.
    pub(super) fn on_view(&mut self, old: &Names, new: &Names, joined: &Names) {
        self.awaits_copy = new.len() <= 2 && self.has_tie_rule(old);

        let removed = old - new;
        let is_uncertain = self.is_forced || !removed.is_disjoint(&self.retired);
        self.absent.push(removed);
        self.absent = self.absent.iter().map(|it| it - new).filter(|it| !it.is_empty()).collect();
        if new.len() > 2 || is_uncertain {
            self.absent.clear();
        }

        self.stopping = &self.stopping - joined;
        self.retired = &self.retired - joined;
        self.is_forced = false;
    }

    /// Notes that both members have all data.
    pub(super) fn on_copied(&mut self) {
        self.awaits_copy = false;
    }

    pub(super) fn on_fact(&mut self, machine: &str, fact: Fact) {
        if matches!(fact, Fact::AskedToStop | Fact::AskedToLeave) {
            self.stopping.insert(machine.into());
        }
        if matches!(fact, Fact::AskedToLeave | Fact::Retired) {
            self.retired.insert(machine.into());
            if self.absent.iter().any(|it| it.contains(machine)) {
                self.absent.clear();
            }
        }
        self.is_forced |= fact == Fact::Forced;
    }

    fn has_tie_rule(&self, view: &Names) -> bool {
        view.len() < 2 || (view.len() == 2 && self.candidates().is_empty())
    }
}
