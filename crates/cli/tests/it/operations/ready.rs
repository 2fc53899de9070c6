//! A restarted agent is ready quickly.

use crate::harness::{Group, best_round, ms};
use std::time::{Duration, Instant};

/// The time limit for an unoptimized build on a slow disk. A release build takes less than 100 ms.
const PROMPT: Duration = ms(300);

#[test]
fn agent_is_ready_quickly() {
    let mut group = Group::new(1);
    group.dir.run("key generate").ok();
    for flags in ["", "--data-dir web1", "--group-key group.key"] {
        best_round(&format!("a start with {flags:?}"), PROMPT, || {
            let since = Instant::now();
            group.start(0, flags).wait_for("ready");
            // A start is long enough for other load to delay every round.
            let took = since.elapsed().saturating_sub(group[0].time_without_core());
            group.kill(&[0]);
            took
        });
    }
}
