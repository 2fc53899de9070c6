//! Recovery: only an operator continues a group without its quorum.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{protocol::Input, stack::Command, view::Record};

/// No node saves the value of a recovery before some node was given `force`, or has started with such a value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Recovery {
    is_requested: bool,
}

impl Invariant for Recovery {
    const NAME: &str = "recovery";
    const SOURCE: &str = "docs/internals/views.md: recovery without quorum (V9)";
    const PAPER: &str = "Gilbert and Lynch 2002: a node cannot tell a failure from a partition";
    const SPANS_BRANCHES: bool = true;

    #[inline]
    fn check(&mut self, _: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        match seen {
            Seen::Input(Input::Command(Command::Force(_) | Command::Recover { .. })) => {
                self.is_requested = true;
            }
            Seen::Input(Input::Start(Some(saved))) => self.is_requested |= recovers(&saved.record),
            Seen::Saved(record) if !self.is_requested => {
                ensure!(!recovers(record), "recovers without a quorum, although nobody has asked");
            }
            _ => {}
        }
        Ok(())
    }
}

fn recovers(record: &Record) -> bool {
    let accepted = record.accepted.iter().map(|(_, value)| value);
    accepted.chain([&record.installed]).any(|value| value.lineage.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariant::testing::*;
    use roundelay_core::view;

    #[test]
    fn recovery_needs_an_operator() {
        let mut recovered = record();
        recovered.installed.lineage = Some(view::Recovery { cluster: 2, former: 1, after: 1 });
        let history = History::of(Recovery::default()).allows(&[(1, active())]);

        history.allows(&[(2, command(Command::Force(Vec::new()))), (1, saves(recovered.clone()))]);
        history.rejects(&[(1, saves(recovered))], "nobody has asked");
    }
}
