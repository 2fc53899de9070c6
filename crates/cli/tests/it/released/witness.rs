//! A sample of two members that have lost power while their witness `web3` was stopped.
//!
//! The members have changed all their data since `web3` left, so it contributes only its vote.

use super::{
    make::save,
    samples::{assert_kept, open, stored_jobs},
    trio::{Kind, NAMES, Trio},
};
use crate::harness::{Group, PROGRAM, secs};
use serde::{Deserialize, Serialize};
use std::path::Path;

const FLAGS: &str = "--durable --lease 3s";
const WITNESS: usize = 2;

/// The description of the sample.
#[derive(Deserialize, Serialize)]
struct Sample {
    /// The ordered messages, from position 1.
    texts: Vec<String>,
    /// The last fencing token of the lock `nightly`.
    fence: u64,
    /// The id of the hold on the lock `deploy`.
    hold: String,
    /// The output of `get config --output json`.
    value: String,
    /// The job `report`, as [`stored_jobs`].
    job: String,
}

/// Starts three agents, and stops `web3` after one message and one value. It becomes the witness.
pub(super) fn pair_with_witness(program: &Path) -> Group {
    let mut trio = Trio::pair(program, FLAGS);
    trio.join(WITNESS);

    let mut group = trio.group;
    group.ok(WITNESS, "send first");
    group.ok(WITNESS, "set config old");
    group.remove(WITNESS).stop();
    (0..2).for_each(|member| group.wait_output(member, "members", "web3 has left, witness"));
    group
}

/// Lets a released program write the sample.
pub(super) fn write(program: &Path, name: &Path) {
    let mut group = pair_with_witness(program);
    group.ok(0, "send second");
    group.ok(1, "send third");
    group.ok(0, "publish config new --retain --wait all");
    group.ok(1, "lock report --every 1h -- true");

    let sample = Sample {
        texts: ["first", "second", "third"].map(str::to_owned).into(),
        fence: group.fence(0, "nightly"),
        hold: group.ok(1, "lock deploy --ttl 7d --detach").trim().to_owned(),
        value: group.json(0, "get config").to_string(),
        job: stored_jobs(group.json(0, "jobs report")),
    };

    group.kill(&[0, 1]);
    save(&group.dir, &NAMES, &sample, name);
}

/// Unpacks the sample of each release that has it, and starts nothing.
fn samples() -> impl Iterator<Item = (Sample, Trio)> {
    open::<Sample>("witness").into_iter().map(|(path, sample, dir)| {
        println!("{}", path.display());
        (sample, Trio::new(dir, Kind::Agent, Path::new(PROGRAM), FLAGS))
    })
}

/// Checks that an agent works, and has all data of the sample.
fn assert_complete(sample: &Sample, trio: &mut Trio, agent: usize) {
    let position = trio.send(agent, "new");
    let texts = trio.texts(agent, position);
    for (position, text) in (1..).zip(&sample.texts) {
        assert_eq!(texts.get(&position), Some(text));
    }

    let group = &trio.group;
    assert!(group.fence(agent, "nightly") > sample.fence);
    group.run(agent, "lock deploy --try -- true").reports(75, "");
    group.ok(agent, &format!("lock deploy --renew {}", sample.hold));

    for (line, was) in [("get config", &sample.value), ("jobs report", &sample.job)] {
        group.wait_output(agent, &format!("{line} --output json"), r#""may_be_old":false"#);
        assert_kept(was, &group.json(agent, line));
    }
}

/// Starts one member, which has to wait, and then the witness.
fn check_needs_witness(member: usize) {
    for (sample, mut trio) in samples() {
        trio.start(&[member]);
        trio.group[member].wait_for("ready");
        trio.group[member].listen(secs(5));
        assert_eq!(trio.group[member].view(), None, "one of three has continued alone");
        assert_eq!(trio.group.json(member, "status")["quorum"], false);

        trio.start(&[WITNESS]);
        trio.group.wait_view();
        for agent in [member, WITNESS] {
            assert_complete(&sample, &mut trio, agent);
        }
    }
}

/// Without a witness, the first member would decide the tie.
#[test]
fn first_member_continues_only_with_the_witness() {
    check_needs_witness(0);
}

/// Without a witness, these two would wait for the first member.
#[test]
fn second_member_continues_only_with_the_witness() {
    check_needs_witness(1);
}

#[test]
fn members_continue_and_keep_their_witness() {
    for (sample, mut trio) in samples() {
        trio.start(&[0, 1]);
        trio.group.wait_view();
        assert_complete(&sample, &mut trio, 1);

        trio.group.wait_output(1, "members --output json", r#""witness":true"#);
        let members = trio.group.json(1, "members");
        assert_kept(r#"{"name": "web3", "witness": true}"#, &members["members"][WITNESS]);
    }
}
