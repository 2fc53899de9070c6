//! A sample of `local-holds.json`. The observer `web2` has lost power before it could release its holds at `web1`.

use super::{
    make::save,
    samples::open,
    trio::{Kind, Trio},
};
use crate::harness::{Dir, PROGRAM, wait_until};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::{fs, path::Path};

const FLAGS: &str = "--lease 3s";
const FILE: &str = "web2/local-holds.json";
/// Stands for the machine in the file, so that each test finds an earlier boot of its own.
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

    let records = group.dir.read(FILE);
    let boot = &serde_json::from_str::<Value>(&records).unwrap()["boot"];
    let machine = this_machine(&group.dir).expect("the sample needs /etc/machine-id");
    assert_eq!(boot["machine"], machine);

    let records =
        records.replace(&machine, MACHINE).replace(boot["id"].as_str().unwrap(), "earlier");
    group.dir.write(FILE, records);
    save(&group.dir, &["web1", "web2"], &sample, name);
}

fn start_observer(trio: &mut Trio) {
    trio.update_addresses(1);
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
