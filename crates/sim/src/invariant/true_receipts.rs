//! True receipts: members acknowledge only messages that they have received.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{multicast::Body, stack};

/// A member acknowledges messages only if they have arrived in the view completely and without
/// gaps, or were ordered before it. It announces only a last message that it has sent. A member
/// that passes on the acknowledgements of others claims no more than they do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct TrueReceipts;

impl Invariant for TrueReceipts {
    const NAME: &str = "true_receipts";
    const SOURCE: &str = "docs/internals/multicast.md, T2: vectors are absolute within the view";
    const PAPER: &str = "Amir et al. 1995 (Totem): safe delivery needs true receipts";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        let Seen::Sent(_, stack::Message::Order(message)) = seen else { return Ok(()) };
        let Facts { views, arrivals, .. } = facts;
        let (Body::Clock { received, .. } | Body::Clocks { after: received, .. }) = &message.body
        else {
            return Ok(());
        };
        let member = views.position(who).filter(|_| views.number(who) == Some(message.view));
        let fits = arrivals.len(message.view) == Some(received.len());
        let Some(member) = member.filter(|_| fits) else {
            return Err(format!("sends {message:?}, which is impossible in this view"));
        };
        if let Body::Clock { after, .. } = &message.body {
            ensure!(received[member] == *after, "two last messages in {message:?}");
        }
        if let Body::Clocks { received, .. } = &message.body {
            for (other, claimed) in received.iter().enumerate() {
                let has = arrivals.of(message.view, other, member);
                ensure!(
                    *claimed <= has,
                    "claims that member {other} has {claimed} messages, not {has}"
                );
            }
        }
        for (sender, received) in received.iter().enumerate() {
            let arrived = arrivals.of(message.view, member, sender);
            ensure!(
                *received <= arrived,
                "claims that member {member} has {received} messages of member {sender}, \
                 but only {arrived} arrived"
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    /// Nodes 1 and 2 are members, and node 2 has received the first two messages of node 1.
    fn start() -> History<TrueReceipts> {
        let (x, y) = (|| sends_data(1, 5, "x"), || sends_data(2, 6, "y"));
        let sent = History::of(TrueReceipts).in_group(2).allows(&[(1, x()), (1, y())]);
        sent.allows(&[(2, arrives(1, y())), (2, arrives(1, x()))])
    }

    #[test]
    fn only_arrived_messages_are_acked() {
        let acks = |sequence| (2, sends_clock(8, 0, &[sequence, 0]));
        start().allows(&[(1, sends_clock(6, 2, &[2, 0])), acks(1), acks(2)]);
        start().rejects(&[acks(3)], "only 2 arrived");
        start().rejects(&[(2, arrives(1, sends_data(4, 8, "z"))), acks(4)], "only 2 arrived");
        start().rejects(&[(2, arrives(1, sends_chunk(3, 8, 0))), acks(3)], "only 2 arrived");
        let late = [(2, promises()), (2, arrives(1, sends_data(3, 8, "z"))), acks(3)];
        start().rejects(&late, "only 2 arrived");
    }

    #[test]
    fn relayed_receipts_are_true() {
        let relays = |received: &[u64]| [(1, sends_clocks(6, &[2, 0], received))];
        start().allows(&relays(&[2, 2]));
        start().rejects(&relays(&[2, 3]), "member 1 has 3 messages, not 2");
    }

    #[test]
    fn next_view_counts_ordered_messages() {
        let acks = |sequence| [(2, in_view(2, sends_clock(8, 0, &[sequence, 0])))];
        start().rejects(&acks(1), "impossible");
        let delivered = start().allows(&[(2, delivers(1, 5, 1, 1, "x"))]);
        let next = delivered.allows(&[(2, installs_next(&[1, 2], &[], 1))]);
        next.allows(&acks(1));
        next.rejects(&acks(2), "only 1 arrived");
    }

    #[test]
    fn announced_message_was_sent() {
        start().rejects(&[(1, sends_clock(9, 3, &[3, 0]))], "only 2");
        start().rejects(&[(1, sends_clock(9, 2, &[1, 0]))], "two last");
        start().rejects(&[(1, sends_clock(9, 2, &[2]))], "impossible");
        History::of(TrueReceipts).rejects(&[(1, sends_clock(9, 0, &[0, 0]))], "impossible");
    }
}
