//! Records who has changed a value. The content stays out of the log, because it may be a secret.

use crate::event_log::{EventLog, Kind, Level};
use roundelay::{Node, host::clock::wall_ms, values::Value};
use roundelay_program::output::counted;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The pause between readings during the catch-up, and while changes are only counted.
const PAUSE: Duration = Duration::from_secs(1);

pub(super) async fn record(node: &Node, log: &EventLog) {
    let mut changes = node.value_changes();
    let started_ms = wall_ms();
    let mut has_caught_up = false;

    loop {
        // The values from the disk and from the catch-up are no news. Later ones are, whatever their clocks say.
        let since_ms = if has_caught_up {
            changes.changed().await;
            0
        } else {
            drop(timeout(PAUSE, changes.changed()).await);
            has_caught_up = node.has_caught_up().await;
            started_ms
        };
        let mut values = changes.take().await;
        values.retain(|value| value.time_ms >= since_ms);

        let mut are_listed = true;
        for value in values {
            are_listed &= log.add(Kind::Value, Level::Plain, describe(&value));
        }
        if !are_listed {
            sleep(PAUSE).await;
        }
    }
}

fn describe(Value { origin, topic, payload, .. }: &Value) -> String {
    match payload {
        Some(payload) => {
            format!("{origin} set the value of {topic} ({})", counted(payload.len(), "byte"))
        }
        None => format!("{origin} removed the value of {topic}"),
    }
}
