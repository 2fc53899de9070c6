//! An agent that starts while another one uses its data directory.

use crate::harness::Group;

const FLAGS: &str = "--data-dir $NAME --drain 1h";
const WAITING: &str = "the previous agent on web1 is still stopping; waiting for it";

#[test]
fn agent_waits_for_one_that_stops() {
    let mut group = Group::new(1);
    group.join(0, FLAGS);
    let mut holder = group.hold(0, "service --ttl 1h");
    let ordinary = group.hold_ordinary(0, "brief");

    // The drain lasts until the ordinary lock is released.
    let mut first = group.remove(0);
    first.signal("TERM");
    first.wait_for("draining");

    group.start(0, FLAGS).wait_stderr(WAITING);
    group[0].stop();

    group.start(0, FLAGS).wait_stderr(WAITING);
    ordinary.release();
    first.expect_exit(0);
    group[0].wait_for("view");

    group.wait_output(0, "locks", "service");
    holder.release();
    group.stop();
}

#[test]
fn agent_does_not_wait_for_one_that_runs() {
    let mut group = Group::new(1);
    group.join(0, FLAGS);

    let ended = group.dir.run(&group.agent_line(0, FLAGS));
    let ended = ended.reports(2, "another process uses the data directory");
    assert!(!ended.stdout.contains(WAITING), "{}", ended.stdout);
    group.stop();
}
