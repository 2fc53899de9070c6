//! The ordered messages that wait for their turn, and the members that they wait for.

use roundelay::{
    Node,
    core::multicast::{Status, Waiting},
};
use roundelay_client::api::v1;
use std::time::Duration;

/// A shorter wait is normal, and is not reported.
const WAIT_MIN: Duration = Duration::from_millis(100);
/// These limits keep a status small.
const MESSAGES_MAX: usize = 5;
const PAYLOAD_BYTES_MAX: usize = 256;

/// Describes the wait of the next messages, if it is unusually long.
pub fn order_wait(node: &Node, order: &Status) -> Option<v1::OrderWait> {
    let (slowest, since) = order.waiting_for?;
    let waited = node.now().since(since);
    if waited < WAIT_MIN {
        return None;
    }

    let awaited = order.head.iter().flat_map(|head| head.clocks.iter().chain(&head.receipts));
    let mut members: Vec<String> = awaited.chain([&slowest]).map(|id| node.name_of(*id)).collect();
    members.sort_unstable();
    members.dedup();

    let message = |waiting: &Waiting| v1::Message {
        position: 0,
        time: waiting.time,
        sender: node.name_of(waiting.sender),
        sequence: waiting.sequence,
        payload: waiting.payload.slice(..waiting.payload.len().min(PAYLOAD_BYTES_MAX)),
    };
    Some(v1::OrderWait {
        member: node.name_of(slowest),
        waited_ms: waited.as_millis() as u64,
        members,
        messages: order.queue.iter().take(MESSAGES_MAX).map(message).collect(),
        count: order.queue.len() as u64,
    })
}
