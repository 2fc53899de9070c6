//! A sample of `local-holds.json`. The observer `web2` has lost power before it could release its holds at `web1`.

use super::{
    make::save,
    samples::open,
    trio::{Kind, Trio, update_addresses},
};
use crate::harness::{Dir, PROGRAM, assert_contains, wait_until};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::{fs, path::Path};

const FLAGS: &str = "--lease 3s";
const FILE: &str = "web2/local-holds.json";
/// Stands for the machine that has written a sample.
const MACHINE: &str = "$MACHINE";

/// The description of the sample. Each lock has a hold for a week.
#[derive(Deserialize, Serialize)]
struct Sample {
    /// The lock whose command has ended.
    ended: String,
    /// The lock whose command was running.
    running: String,
}

/// Lets a released program write the sample.
pub(super) fn write(program: &Path, name: &Path) {
    let sample = Sample { ended: "report".into(), running: "backup".into() };
    let mut trio = Trio::new(Dir::new(), Kind::Agent, program, FLAGS);
    trio.join(0);
    start_observer(&mut trio);

    let group = &mut trio.group;
    let [mut ended, _running] =
        [&sample.ended, &sample.running].map(|lock| group.hold(1, &format!("{lock} --ttl 7d")));
    group.kill(&[0]);
    ended.say("");
    wait_until("both records", || {
        let records = group.dir.read(FILE);
        records.contains("releasing") && records.contains("held")
    });
    group.kill(&[1]);

    let machine = this_machine(&group.dir).expect("the sample needs /etc/machine-id");
    assert_contains(&group.dir.read(FILE), &format!("{machine:?}"));
    save(&group.dir, &["web1", "web2"], &sample, name);
}

/// Replaces the machine and its boot in a data directory, so that a sample means the same on every machine.
pub(super) fn hide_machine(data_dir: &Path) {
    let path = data_dir.join("local-holds.json");
    let Ok(mut text) = fs::read_to_string(&path) else { return };

    let content: Value = serde_json::from_str(&text).unwrap();
    for (field, replacement) in [("machine", MACHINE), ("id", "earlier")] {
        text = text.replace(content["boot"][field].as_str().unwrap(), replacement);
    }
    fs::write(path, text).unwrap();
}

fn start_observer(trio: &mut Trio) {
    update_addresses(&trio.group, 1);
    let flags = format!("--data-dir $NAME {FLAGS} --observer --join {}", trio.group.address(0));
    trio.group.start(1, &flags).wait_for("ready");
}

/// The name that an agent gives to this machine, unless it is a container that cannot tell a reboot.
fn this_machine(dir: &Dir) -> Option<String> {
    let id = fs::read_to_string("/etc/machine-id").ok()?;
    let is_known = id.len() >= 32 && !Path::new("/run/systemd/container").exists();
    is_known.then(|| format!("{} {}", dir.shell("uname -n").trim(), id.trim()))
}

#[test]
fn holds_are_released_after_a_reboot() {
    for (path, sample, dir) in open::<Sample>("local-holds") {
        println!("{}", path.display());
        let machine = this_machine(&dir);
        dir.write(FILE, dir.read(FILE).replace(MACHINE, machine.as_deref().unwrap_or("other")));

        let mut trio = Trio::new(dir, Kind::Agent, Path::new(PROGRAM), FLAGS);
        trio.start(&[0]);
        trio.group.wait_view();
        for lock in [&sample.ended, &sample.running] {
            trio.group.wait_report(0, &format!("lock {lock} --try -- true"), 75, "held by web2");
        }

        start_observer(&mut trio);
        trio.group.ok(0, &format!("lock {} -- true", sample.ended));
        if machine.is_some() {
            trio.group.ok(0, &format!("lock {} -- true", sample.running));
        }
    }
}
