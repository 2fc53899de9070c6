//! Active majority: members use a new group only after a majority has become active.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{
    bootstrap::Message,
    change,
    id::NodeId,
    multicast::{self, Body},
    protocol::Input,
    stack, tokenring,
};
use std::collections::{BTreeMap, BTreeSet};

/// An instance installs the first view only after it is active, and has heard the same from enough
/// others for a strict majority, or has received a beat or heard of a later view. Before its first
/// view, and after leaving, it grants no locks, and sends lock or order messages only for catch-up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct ActiveMajority {
    /// The bootstrap in whose view each instance is active.
    active: BTreeMap<Instance, u64>,
    /// For each instance, the nodes that have told it that they are active, with their bootstrap.
    heard: BTreeMap<Instance, BTreeSet<(u64, NodeId)>>,
    /// Instances that know of another member in a view, each with its group.
    in_use: BTreeSet<(Instance, u64)>,
    /// Instances that have left or were removed.
    out: BTreeSet<Instance>,
    /// Instances that started with saved data, or continue without their memory of the order (V5).
    restarted: BTreeSet<Instance>,
}

impl Invariant for ActiveMajority {
    const NAME: &str = "active_majority";
    const SOURCE: &str =
        "docs/internals/token-ring.md, bootstrap: used once a majority is active (V8)";
    const PAPER: &str = "Gifford 1979: quorums intersect";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        match seen {
            Seen::Input(Input::Message {
                from,
                message:
                    stack::Message::Bootstrap(
                        Message::Active { run, .. } | Message::Announce { run, .. },
                    ),
            }) => _ = self.heard.entry(who).or_default().insert((*run, *from)),
            Seen::Input(Input::Message { message: stack::Message::Change(message), .. })
                if message.view > 1
                    || matches!(
                        message.body,
                        change::Body::Decided { .. } | change::Body::Beat { .. }
                    ) =>
            {
                self.in_use.insert((who, message.cluster));
            }
            Seen::Input(Input::Start(Some(_))) => _ = self.restarted.insert(who),
            Seen::Saved(record) => {
                self.active.insert(who, record.cluster);
                if self.out.contains(&who) {
                    self.restarted.insert(who);
                }
            }
            Seen::Sent(_, message) if self.needs_view(who, message) => {
                ensure!(facts.views.of(who).is_some(), "has {message:?} without using a view");
            }
            Seen::Emitted(event @ stack::Event::Lock(tokenring::Event::Granted { .. })) => {
                ensure!(facts.views.of(who).is_some(), "has {event:?} without using a view");
            }
            Seen::Emitted(stack::Event::View { view, .. }) if view.number == 1 => {
                self.on_first_view(who, view.majority())?;
            }
            Seen::Emitted(stack::Event::Out { .. }) => _ = self.out.insert(who),
            _ => {}
        }
        Ok(())
    }
}

impl ActiveMajority {
    fn on_first_view(&self, who: Instance, majority: usize) -> Checked {
        let active = self.active.get(&who).ok_or("uses a view in which it is not active")?;
        let heard = self.heard.get(&who).into_iter().flatten();
        let others = heard.filter(|(run, node)| run == active && *node != who.node).count();
        let may_install = 1 + others >= majority || self.in_use.contains(&(who, *active));
        ensure!(may_install, "uses a view although it knows of only {others} other active members");
        Ok(())
    }

    /// Whether only the members of a view may send this message.
    fn needs_view(&self, who: Instance, message: &stack::Message) -> bool {
        let stack::Message::Order(multicast::Message { body, .. }) = message else {
            return matches!(message, stack::Message::Lock(_));
        };
        match body {
            // A restarted member keeps the messages of a cut for others (V6).
            Body::Fetch { .. } => !self.restarted.contains(&who),
            // Any node may send and receive messages that are already ordered.
            Body::Learn { .. } | Body::Lesson { .. } | Body::Fetched { .. } => false,
            Body::Load { .. } | Body::Loaded { .. } => false,
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    fn hears_active(run: u64) -> (u64, Line) {
        (1, receives(2, stack::Message::Bootstrap(Message::Active { run, answer: false })))
    }

    #[test]
    fn first_view_needs_active_majority() {
        let start = History::of(ActiveMajority::default());
        start.allows(&[(1, active()), hears_active(1), (1, installs(3)), (1, requests_lock(2))]);
        start.rejects(&[(1, active()), (1, installs(3))], "only 0 other");
        start.rejects(&[(1, active()), hears_active(2), (1, installs(3))], "only 0 other");
        start.rejects(&[hears_active(1), (1, installs(3))], "not active");
    }

    #[test]
    fn lock_and_order_need_a_view() {
        let start = History::of(ActiveMajority::default());
        let start = start.allows(&[(1, active()), hears_active(1)]);
        for line in [requests_lock(2), granted("a", 1, 1), sends_clock(1, 0, &[0])] {
            start.rejects(&[(1, line)], "without using a view");
        }
        let removed = start.allows(&[(1, installs(3)), (1, is_removed())]);
        removed.rejects(&[(1, requests_lock(2))], "without using a view");
    }
}
