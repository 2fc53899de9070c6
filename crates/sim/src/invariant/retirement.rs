//! Retirement: a member that becomes an observer ends no guard, and loses no message.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{
    change, multicast,
    protocol::Input,
    roles,
    stack::{Command, Event, Message},
    tokenring,
};
use std::collections::{BTreeMap, BTreeSet};

/// An automatic member asks to be left out of the view only when its guards are released and its messages answered,
/// unless its application leaves. An observer grants no lock. `one_order` checks that no delivery is repeated.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Retirement(BTreeMap<Instance, Duties>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Duties {
    guards: BTreeSet<u64>,
    messages: BTreeSet<u64>,
    observes: bool,
    leaves: bool,
}

impl Invariant for Retirement {
    const NAME: &str = "retirement";
    const SOURCE: &str = "docs/internals/roles.md: retirement (R7)";
    const PAPER: &str = "Gray and Cheriton 1989: a lease is honoured until it ends";
    const SPANS_BRANCHES: bool = true;

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        let is_relevant = matches!(
            seen,
            Seen::Input(Input::Command(_)) | Seen::Emitted(_) | Seen::Sent(_, Message::Change(_))
        );
        if !is_relevant || roles::storage_of(who.id).is_none() {
            return Ok(());
        }

        let duties = self.0.entry(who).or_default();
        match seen {
            Seen::Input(Input::Command(Command::Leave)) => duties.leaves = true,
            Seen::Input(Input::Command(Command::Order(multicast::Command::Send {
                ticket,
                ..
            }))) => _ = duties.messages.insert(*ticket),
            Seen::Emitted(event) => duties.on_event(event)?,
            Seen::Sent(_, Message::Change(change::Message { body: change::Body::Leave, .. }))
                if !duties.leaves =>
            {
                let Duties { guards, messages, .. } = duties;
                ensure!(guards.is_empty(), "retires with the guards {guards:?}");
                ensure!(messages.is_empty(), "retires with the messages {messages:?}");
            }
            _ => {}
        }
        Ok(())
    }
}

impl Duties {
    fn on_event(&mut self, event: &Event) -> Checked {
        use multicast::Event::{Refused, Sent};
        use tokenring::Event::{Granted, Lost, Released};

        match event {
            Event::Roles(roles::Event::Role { observes }) => self.observes = *observes,
            Event::Lock(Granted { lock, ticket, .. }) => {
                ensure!(!self.observes, "grants {lock} while it observes");
                self.guards.insert(*ticket);
            }
            Event::Lock(Released { ticket, .. } | Lost { ticket, .. }) => {
                self.guards.remove(ticket);
            }
            Event::Order(Sent { ticket, .. } | Refused { ticket, .. }) => {
                self.messages.remove(ticket);
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariant::testing::*;

    fn retires() -> (u64, Line) {
        (11, sends_change(change::Body::Leave))
    }

    #[test]
    fn member_keeps_its_place_while_it_has_a_guard() {
        let lines = [(11, granted("a", 1, 1)), (11, observes(true))];
        let holding = History::of(Retirement::default()).allows(&lines);

        holding.allows(&[(11, released("a", 1, 1)), retires()]);
        holding.allows(&[(11, command(Command::Leave)), retires()]);
        holding.rejects(&[retires()], "with the guards");
        holding.rejects(&[(11, granted("b", 2, 1))], "while it observes");
    }

    #[test]
    fn member_keeps_its_place_until_its_messages_are_ordered() {
        let sending = History::of(Retirement::default()).allows(&[(11, sends(1, "x"))]);
        let sent = order_event(multicast::Event::Sent { ticket: 1, position: 1 });

        sending.allows(&[(11, sent), retires()]);
        sending.rejects(&[retires()], "with the messages");
    }
}
