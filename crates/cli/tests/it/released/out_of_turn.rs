//! A sample of a job whose run with `--now` has waited for its lock. The job is next due a period after its start.

use super::{
    make::save,
    samples::open,
    trio::{Kind, Trio},
};
use crate::harness::{Dir, Group, PROGRAM, secs};
use serde::{Deserialize, Serialize};
use std::{path::Path, thread};

/// The description of the sample.
#[derive(Deserialize, Serialize)]
struct Sample {
    /// The [`next_ms`]. It would be seconds earlier without the stored wait.
    next_ms: u64,
}

/// Lets a released program write the sample.
pub(super) fn write(program: &Path, name: &Path) {
    let mut trio = Trio::new(Dir::new(), Kind::Agent, program, "");
    trio.join(0);
    let group = &trio.group;
    group.wait_ok(0, "lock report --every 1s -- true");

    let mut holder = group.hold(0, "report");
    let mut waiter = group.enqueue(0, 1, "report --now -- true");
    thread::sleep(secs(3));
    holder.release();
    waiter.expect_exit(0);

    let sample = Sample { next_ms: next_ms(group) };
    let called_ms = group.json(0, "jobs report")["jobs"][0]["last"]["called_ms"].as_u64().unwrap();
    assert!(sample.next_ms > called_ms + 2000, "the wait does not count");

    trio.stop();
    save(&trio.group.dir, &["web1"], &sample, name);
}

/// The time at which the job is due again.
fn next_ms(group: &Group) -> u64 {
    group.json(0, "jobs report")["jobs"][0]["next_ms"].as_u64().unwrap()
}

#[test]
fn run_counts_from_its_start() {
    for (path, sample, dir) in open::<Sample>("out-of-turn") {
        println!("{}", path.display());
        let mut trio = Trio::new(dir, Kind::Agent, Path::new(PROGRAM), "");
        trio.start(&[0]);
        trio.group.wait_view();
        trio.group.wait_ok(0, "jobs report");

        assert_eq!(next_ms(&trio.group), sample.next_ms);
    }
}
