//! Lets the test of a check tell a history without running agents.

use super::{Excuse, Fact, Judge};
use crate::{secs, trace};
use std::rc::Rc;

impl Judge {
    /// Returns the judge of the members `n0`, `n1` and `n2`, which have worked for a minute.
    pub(crate) fn of_three() -> Rc<Self> {
        let judge = Rc::new(Self::new(true));
        for machine in ["n0", "n1", "n2"] {
            judge.record(machine, Fact::Started);
        }
        judge.view(1, &["n0", "n1", "n2"]);

        trace::advance(secs(60));
        judge.begin_round();
        judge
    }

    pub(crate) fn view(&self, number: u64, members: &[&str]) {
        self.record_view(members[0], number, members);
    }

    pub(crate) fn lose_disk(&self, machine: &str) {
        self.record(machine, Fact::Crashed);
        self.record(machine, Fact::LostData);
    }

    /// Asserts that a check has failed with this text since the last assertion.
    #[track_caller]
    pub(crate) fn expect_violation(&self, text: &str) {
        let violations = self.outcome.take().violations;
        assert!(violations.iter().any(|it| it.contains(text)), "{violations:?}");
    }

    /// Asserts that no check has failed since the last assertion, and that they have needed exactly these excuses.
    #[track_caller]
    pub(crate) fn expect_excuses(&self, excuses: &[Excuse]) {
        let outcome = self.outcome.take();
        assert_eq!(outcome.violations, [""; 0]);
        assert_eq!(Vec::from_iter(outcome.excuses), excuses);
    }
}
