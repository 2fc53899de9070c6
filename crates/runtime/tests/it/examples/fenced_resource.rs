//! Tests the example `fenced_resource`: the resource refuses a holder that was suspended for three leases.

use super::{Process, example, free_addresses};
use std::{
    fs, thread,
    time::{Duration, Instant},
};

/// The lease in the example.
const LEASE: Duration = Duration::from_secs(1);

fn fence(line: &str) -> u64 {
    line.strip_prefix("mine, with fence ").expect(line).parse().unwrap()
}

#[test]
fn late_write_is_refused() {
    let program = example("fenced_resource");
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("account");

    let peers = free_addresses();
    let mut peers = ["p1", "p2", "p3"].map(|name| {
        let first = [name.to_owned(), file.to_str().unwrap().to_owned()];
        Process::start(&program, &[&first, &peers[..]].concat())
    });
    for peer in &peers {
        assert_eq!(peer.next(), "ready");
    }

    let [old, new, _] = &mut peers;
    old.input("lock\nwrite early");
    let first = fence(&old.next());
    assert_eq!(old.next(), format!("written with fence {first}"));

    // Lets the process wait for input. Before that, it would check its lock again.
    thread::sleep(Duration::from_millis(100));
    let stopped = Instant::now();
    old.signal("STOP");

    new.input("lock\nwrite new");
    let second = fence(&new.next());
    assert!(second > first, "{second} after {first}");
    assert_eq!(new.next(), format!("written with fence {second}"));

    // All its threads have stopped by now, and it does not know that it has lost the lock.
    old.input("write late");

    thread::sleep((3 * LEASE).saturating_sub(stopped.elapsed()));
    old.signal("CONT");
    let line = old.next();
    assert!(line.starts_with("lost: "), "the first line after it wakes is {line:?}");
    assert_eq!(old.next(), format!("refused: fence {first}, and {second} has written"));
    assert_eq!(fs::read_to_string(&file).unwrap(), format!("{second}\nnew\n"));

    // After it gets the lock again, it can write.
    new.input("unlock");
    old.input("lock\nwrite again");
    let third = fence(&old.next());
    assert!(third > second, "{third} after {second}");
    assert_eq!(old.next(), format!("written with fence {third}"));
}
