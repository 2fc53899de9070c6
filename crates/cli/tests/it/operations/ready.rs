//! A restarted agent is ready quickly.

use crate::process::{Dir, Process, SOON, free_ports, run};
use std::time::{Duration, Instant};

/// The time limit for an unoptimized build on a slow disk. A release build takes less than 100 ms.
const PROMPT: Duration = Duration::from_millis(300);
/// The best round counts, because other load only adds to the time.
const ROUNDS: usize = 5;

#[test]
fn agent_is_ready_quickly() {
    let (dir, [port]) = (Dir::new(), free_ports());
    assert_eq!(run(&dir, &["key", "generate"], "").code, Some(0));
    let listen = format!("127.0.0.1:{port}");
    let start = |more: &[&str]| {
        let args = ["agent", "--name", "web1", "--listen", &listen, "--output", "json"];
        let begun = Instant::now();
        let mut agent = Process::start(&dir, &[&args[..], more].concat());
        agent.wait_for("ready");
        let took = begun.elapsed();
        agent.signal("KILL");
        agent.wait_end(SOON);
        took
    };
    for more in [&[][..], &["--data-dir", "web1"], &["--group-key", "group.key"]] {
        let best = (0..ROUNDS).map(|_| start(more)).min().unwrap();
        println!("{more:?}: ready after {best:?}");
        assert!(best <= PROMPT, "{more:?}: ready after {best:?}");
    }
}
