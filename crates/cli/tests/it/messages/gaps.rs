//! A subscriber hears of the messages that its agent no longer stores.

use super::{agents, handle, numbers};
use crate::harness::{Group, wait_until};

const WARNING: &str = "messages of this period may be missing";

#[test]
fn period_that_is_not_stored_whole_is_only_a_warning() {
    let group = agents(1, 0);
    group.dir.write("large", vec![b'x'; 44 << 20]);
    group.ok(0, "publish quiet kept");
    for _ in 0..3 {
        group.ok(0, "publish log --file large");
    }

    let busy = group.run(0, "subscribe log --since 1h --once --as a --save saved");
    assert_eq!(busy.reports(0, WARNING).stdout.lines().count(), 2);

    let quiet = group.run(0, "subscribe quiet --since 1h --once");
    assert!(!quiet.prints(0, "kept").stderr.contains(WARNING));
}

#[test]
fn named_reader_hears_only_of_gaps_on_its_own_topic() {
    let group = agents(1, 0);
    group.dir.write("large", vec![b'x'; 44 << 20]);
    let quiet = "subscribe quiet --once --as quiet --raw";
    let busy = "subscribe log --once --as busy --save saved";
    for line in [quiet, busy, "publish quiet a"] {
        group.ok(0, line);
    }
    for _ in 0..3 {
        group.ok(0, "publish log --file large");
    }

    assert!(!group.run(0, quiet).prints(0, "a").stderr.contains("missing"));
    group.run(0, busy).reports(1, "messages are missing");
}

#[test]
fn reader_with_an_end_fails_after_a_gap_in_the_middle() {
    let group = agents(1, 0);
    group.dir.write("large", vec![b'x'; 44 << 20]);
    group.ok(0, "publish log first");

    let script = "touch started; until [ -e go ]; do sleep 0.05; done";
    let mut reader = handle(&group, "subscribe log --last 1 --count 6", script);
    wait_until("the first run", || group.dir.join("started").exists());
    for _ in 0..8 {
        group.ok(0, "publish log --file large");
    }
    group.spawn(0, "publish log").pipe(&numbers(6)).ok();

    group.dir.write("go", "");
    reader.finish().reports(1, "a gap was reported above");
}

#[test]
fn new_reader_misses_nothing_before_the_oldest_message() {
    let flags = "--data-dir $NAME --durable=false";
    let mut group = Group::new(1);
    group.join(0, flags);
    group.ok(0, "send lost");
    group.stop();
    group.join(0, flags);
    group.ok(0, "send kept");

    for line in ["deliveries --once", "deliveries --once --as new"] {
        group.run(0, line).prints(0, "kept");
    }
    group.run(0, "deliveries --from 1 --count 1").prints(1, "kept");
}
