//! An agent computes little before it is ready. The script `promptness` checks that it waits for nothing.

use crate::harness::{Group, assert_within, ms};
use std::time::Duration;

/// The limit of the processor time in an unoptimized build. A release build is ready in less than 100 ms.
const PROMPT: Duration = ms(600);

#[test]
fn agent_is_ready_quickly() {
    let mut group = Group::new(1);
    group.dir.run("key generate").ok();
    for flags in ["", "--data-dir web1", "--group-key group.key"] {
        group.start(0, flags).wait_for("ready");
        assert_within(&format!("a start with {flags:?}"), group[0].processor_time(), PROMPT);
        group.kill(&[0]);
    }
}
