//! A restarted agent is ready quickly.

use crate::harness::{Group, ms, wait_until};
use std::time::{Duration, Instant};

/// The time limit for an unoptimized build on a slow disk. A release build takes less than 100 ms.
const PROMPT: Duration = ms(300);

#[test]
fn agent_is_ready_quickly() {
    let mut group = Group::new(1);
    group.dir.run("key generate").ok();
    for flags in ["", "--data-dir web1", "--group-key group.key"] {
        // The best round counts, because other load only adds to the time.
        wait_until("a quick start", || {
            let since = Instant::now();
            group.start(0, flags).wait_for("ready");
            let took = since.elapsed();
            group.kill(&[0]);
            println!("{flags:?}: ready after {took:?}");
            took <= PROMPT
        });
    }
}
