//! Whole snapshots: an application's state is taken between two messages, and arrives unchanged.

use super::{Checked, Facts, Instance, Invariant, Seen};
use bytes::Bytes;
use roundelay_core::{
    multicast::{Command, Event},
    protocol::Input,
    stack,
};
use std::collections::BTreeMap;

/// An application is asked for its state right after the message that the request names. A state
/// that is restored at a position is one that an application returned for that position.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct WholeSnapshots {
    /// The last position of each instance.
    last: BTreeMap<Instance, u64>,
    /// The states that applications returned for each position.
    given: BTreeMap<u64, Vec<Bytes>>,
}

impl Invariant for WholeSnapshots {
    const NAME: &str = "whole_snapshots";
    const SOURCE: &str = "docs/internals/multicast.md: snapshots (T8)";
    const PAPER: &str =
        "Schneider 1990, section 6: a new replica gets a state between two requests";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        match seen {
            Seen::Input(Input::Command(stack::Command::Order(Command::Snapshot {
                position,
                state: Some(state),
            }))) => {
                self.given.entry(*position).or_default().push(state.clone());
            }
            Seen::Emitted(stack::Event::Order(event)) => self.on_event(who, event)?,
            _ => {}
        }
        Ok(())
    }
}

impl WholeSnapshots {
    fn on_event(&mut self, who: Instance, event: &Event) -> Checked {
        match event {
            Event::Delivered(delivery) => _ = self.last.insert(who, delivery.position),
            Event::Missed { to, .. } => _ = self.last.insert(who, *to),
            Event::SnapshotWanted { position } => {
                let last = self.last.get(&who);
                let is_there = last.is_none_or(|last| last == position);
                ensure!(is_there, "is asked for its state at {position}, but is at {last:?}");
            }
            Event::Restored { position, state } => {
                self.last.insert(who, *position);
                let is_given = self.given.get(position).is_some_and(|given| given.contains(state));
                ensure!(is_given, "gets a state at {position} that no application had there");
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    #[test]
    fn snapshot_is_taken_at_its_position() {
        let wanted = order_event(Event::SnapshotWanted { position: 1 });
        let start = History::of(WholeSnapshots::default());
        let first = start.allows(&[(1, delivers(1, 5, 1, 1, "x")), (1, wanted.clone())]);
        first.rejects(&[(1, delivers(2, 6, 1, 2, "y")), (1, wanted)], "is at Some(2)");
    }

    #[test]
    fn restored_state_was_given_there() {
        let gives = |n, state: &'static str| {
            let snapshot = Command::Snapshot { position: 1, state: Some(state.into()) };
            (n, command(stack::Command::Order(snapshot)))
        };
        let restored = |position, state: &'static str| {
            [(3, order_event(Event::Restored { position, state: state.into() }))]
        };
        let given = History::of(WholeSnapshots::default()).allows(&[gives(1, "a"), gives(2, "b")]);
        given.allows(&restored(1, "a"));
        given.rejects(&restored(1, "c"), "no application had");
        given.rejects(&restored(2, "a"), "no application had");
    }
}
