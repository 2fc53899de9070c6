//! Kept rumors: a publisher keeps each rumor until another node has it.

use super::{
    Checked, Facts, Instance, Invariant, Seen,
    numbers::{Numbers, rumors_in},
};
use roundelay_core::{
    gossip::{Message, Origin, Range},
    protocol::Input,
    stack,
};
use std::collections::{BTreeMap, BTreeSet};

/// No node reports that it has dropped an own rumor before another node has received it, unless it
/// has been the only member of its group. No node ever drops a record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct KeptRumors {
    /// The rumors that have arrived at any node.
    arrived: BTreeMap<Origin, Numbers>,
    /// The instances that have had a view of their own.
    alone: BTreeSet<Origin>,
}

impl Invariant for KeptRumors {
    const NAME: &str = "kept_rumors";
    const SOURCE: &str =
        "docs/internals/gossip.md, Retention and back-pressure: three kinds are never dropped";
    const PAPER: &str = "Demers et al. 1987: a rumor is kept until it is known to be known";
    const SPANS_BRANCHES: bool = true;

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        match seen {
            Seen::Input(Input::Message { message: stack::Message::Gossip(message), .. }) => {
                if let Some(Range { origin, first, last }) = rumors_in(message) {
                    self.arrived.entry(origin).or_default().insert(first, last);
                }
            }
            Seen::Saved(record) if record.installed.view.len() == 1 => {
                self.alone.insert(who.origin());
            }
            Seen::Sent(_, stack::Message::Gossip(Message::Forgotten(ranges))) => {
                for range @ Range { origin, first, last } in ranges {
                    ensure!(*first > 0, "dropped the record of {origin:?}");
                    let arrived = self.arrived.get(origin);
                    let is_safe = *origin != who.origin()
                        || self.alone.contains(origin)
                        || arrived.is_some_and(|arrived| arrived.contains(*first, *last));
                    ensure!(is_safe, "dropped {range:?}, which no other node has");
                }
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    fn forgets(of: u64, first: u64, last: u64) -> Line {
        let range = Range { origin: origin(of), first, last };
        sends_gossip(2, Message::Forgotten(vec![range]))
    }

    #[test]
    fn own_rumor_is_kept_until_it_arrives() {
        let start = History::of(KeptRumors::default());
        start.rejects(&[(1, forgets(1, 1, 1))], "no other node has");
        let first = start.allows(&[(2, receives_gossip(1, rumor(1, 1, 1)))]);
        first.rejects(&[(1, forgets(1, 1, 2))], "no other node has");
        let both = first.allows(&[(3, receives_gossip(2, rumor(1, 2, 2)))]);
        both.allows(&[(1, forgets(1, 1, 2)), (2, forgets(3, 1, 1))]);
    }

    #[test]
    fn record_is_never_dropped() {
        History::of(KeptRumors::default()).rejects(&[(2, forgets(1, 0, 1))], "record");
    }
}
