//! A sample of the last member of a group. `web2` and `web3` have stopped in order, and `web4` has left for good.

use super::{
    make::save,
    samples::open,
    trio::{Kind, Trio},
};
use crate::harness::{Dir, Group, PROGRAM, wait_until};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, path::Path};

/// The description of the sample.
#[derive(Deserialize, Serialize)]
struct Sample {
    /// The machines that the group expects back.
    absent: BTreeSet<String>,
}

/// Lets a released program write the sample.
pub(super) fn write(program: &Path, name: &Path) {
    let mut trio = Trio::new(Dir::new(), Kind::Agent, program, "");
    (0..4).for_each(|member| trio.join(member));

    let group = &mut trio.group;
    group.ok(3, "leave");
    group.remove(3).expect_exit(0);
    for member in [2, 1] {
        group.remove(member).stop();
        group.wait_view();
    }

    let sample = Sample { absent: [1, 2].map(Group::name).into() };
    wait_until("the absent members", || alerts(group) == sample.absent);

    group.kill(&[0]);
    save(&group.dir, &["web1"], &sample, name);
}

/// The machines that the metrics of `web1` report as unreachable.
fn alerts(group: &Group) -> BTreeSet<String> {
    let metrics = group.get(0, "/metrics");
    let links = metrics.lines().filter_map(|line| line.strip_prefix("roundelay_link_up{peer=\""));
    links.filter_map(|link| link.strip_suffix("\"} 0")).map(str::to_owned).collect()
}

#[test]
fn last_member_continues_and_expects_the_others_back() {
    for (path, sample, dir) in open::<Sample>("absent") {
        println!("{}", path.display());
        let mut trio = Trio::new(dir, Kind::Agent, Path::new(PROGRAM), "");
        trio.start(&[0]);
        trio.group.wait_view();

        wait_until("the absent members", || alerts(&trio.group) == sample.absent);
        for name in &sample.absent {
            trio.group.wait_output(0, "doctor", &format!("{name}: absent"));
        }
    }
}
