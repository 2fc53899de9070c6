//! Watches the node, and records its events in the event log. Each submodule records one kind.

mod group;
mod jobs;
mod locks;
mod values;

use crate::event_log::EventLog;
use roundelay::Node;

/// Records the events of a node. Never returns.
pub(crate) async fn record(node: &Node, log: &EventLog) {
    tokio::join!(
        group::record(node, log),
        group::record_views(node, log),
        locks::record(node, log),
        jobs::record(node, log),
        values::record(node, log),
        log.end_periods(),
    );
}
