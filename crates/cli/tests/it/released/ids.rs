//! A sample of the file `ids`. Its agent has stopped in order, and has not kept the messages themselves.

use super::{
    make::save,
    samples::open,
    trio::{Kind, NOT_DURABLE, Trio},
};
use crate::harness::{Dir, PROGRAM};
use serde::{Deserialize, Serialize};
use std::path::Path;

const SEND: &str = "send 'pay 100' --id order-17";

/// The description of the sample.
#[derive(Deserialize, Serialize)]
struct Sample {
    /// The output of [`SEND`].
    position: String,
}

/// Lets a released program write the sample.
pub(super) fn write(program: &Path, name: &Path) {
    let mut trio = Trio::new(Dir::new(), Kind::Agent, program, NOT_DURABLE);
    trio.join(0);
    trio.send(0, "first");
    let sample = Sample { position: trio.group.ok(0, SEND) };

    trio.stop();
    save(&trio.group.dir, &["web1"], &sample, name);
}

#[test]
fn id_of_a_lost_message_still_counts() {
    for (path, sample, dir) in open::<Sample>("ids") {
        println!("{}", path.display());
        let mut trio = Trio::new(dir, Kind::Agent, Path::new(PROGRAM), "");
        trio.start(&[0]);
        trio.group.wait_view();

        assert_eq!(trio.group.ok(0, SEND), sample.position);
        trio.group.run(0, &SEND.replace("100", "200")).reports(1, "another content");
    }
}
