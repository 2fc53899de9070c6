//! The messages that a group may still send once it has reached its goals.

use crate::scenario::Scenario;
use roundelay_core::{
    change, gossip, multicast, stack,
    tokenring::{self, Mode},
};

/// Whether an idle group may send this message. Heartbeats, plans, periodic comparisons and circulating
/// tokens are allowed. A group that cannot continue may also repeat its attempts.
pub fn is_background(message: &stack::Message, scenario: &Scenario, stuck: bool) -> bool {
    use gossip::Message as G;

    let cannot_continue = scenario.group && (stuck || !scenario.group_can_start());

    match message {
        stack::Message::Detector(_) | stack::Message::Roles(_) => true,
        stack::Message::Gossip(G::Hash(_) | G::Table { .. } | G::Ping { .. } | G::Ack { .. }) => {
            true
        }
        stack::Message::Change(message) => {
            cannot_continue
                || matches!(message.body, change::Body::Beat { .. } | change::Body::Claim(_))
        }
        stack::Message::Lock(message) => {
            let circulates = match &message.body {
                tokenring::Body::Stamp { .. } => return true,
                tokenring::Body::Pass { lock, .. } => lock.is_default(),
                tokenring::Body::PassAck(_) => true,
                _ => false,
            };
            cannot_continue || (scenario.mode == Mode::Circulate && circulates)
        }
        // A late member repeats it with its heartbeats.
        stack::Message::Order(multicast::Message {
            body: multicast::Body::Lead { .. }, ..
        }) => true,
        stack::Message::Bootstrap(_)
        | stack::Message::Order(_)
        | stack::Message::OrderBlock(_)
        | stack::Message::Scheduler(_)
        | stack::Message::Holds(_) => cannot_continue,
        // Where rumors may be dropped, a publisher may wait forever until all nodes have one.
        stack::Message::Gossip(G::WhoHeard { .. } | G::Hearers { .. }) => {
            !scenario.gossip_retains()
        }
        _ => false,
    }
}
