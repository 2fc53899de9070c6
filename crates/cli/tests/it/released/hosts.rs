//! A sample of `hosts.txt`. Its two members know each other only by a host name.

use super::{make::save, samples::open};
use crate::harness::{Group, wait_until};
use regex::{Captures, Regex};
use serde::{Deserialize, Serialize};
use std::path::Path;

const HOST: &str = "localhost";
/// A name with an empty label. The resolver refuses it without asking any server.
const UNKNOWN_HOST: &str = "no..name";

/// The description of the sample.
#[derive(Deserialize, Serialize)]
struct Sample {
    /// The ports of `web1` and `web2`.
    ports: [u16; 2],
}

/// Lets a released program write the sample.
pub(super) fn write(program: &Path, name: &Path) {
    let mut group = Group { program: program.into(), ..Group::new(2) };
    let ports = [group.ports[0], group.ports[1]];
    let [first, second] = ports.map(|port| format!("{HOST}:{port}"));

    group.start(0, &format!("--data-dir $NAME --advertise {first}")).wait_view_size(1);
    group.start(1, &format!("--data-dir $NAME --advertise {second} --join {first}"));
    group.wait_view();

    for (member, other) in [("web1", &second), ("web2", &first)] {
        for file in ["hosts.txt", "members.txt"] {
            wait_until(file, || group.dir.read(&format!("{member}/{file}")).contains(other));
        }
    }

    group.kill(&[0, 1]);
    save(&group.dir, &["web1", "web2"], &Sample { ports }, name);
}

/// Gives the members the ports of this test, and a host name that does not resolve.
fn move_members(sample: &Sample, group: &Group) {
    let [first, second] = sample.ports;
    let stored_port = Regex::new(&format!(r":(?:({first})|{second})\b")).unwrap();
    let new_port = |found: &Captures<'_>| {
        let index = usize::from(found.get(1).is_none());
        format!(":{}", group.ports[index])
    };

    for member in ["web1", "web2"] {
        for file in ["hosts.txt", "members.txt", "addresses.txt"] {
            let path = format!("{member}/{file}");
            let text = group.dir.read(&path).replace(HOST, UNKNOWN_HOST);
            group.dir.write(&path, stored_port.replace_all(&text, new_port).as_bytes());
        }
    }
}

#[test]
fn members_find_each_other_without_dns() {
    for (path, sample, dir) in open::<Sample>("hosts") {
        println!("{}", path.display());
        let mut group = Group { dir, ..Group::new(2) };
        move_members(&sample, &group);

        (0..2).for_each(|member| _ = group.start(member, "--data-dir $NAME"));
        group.wait_view();
    }
}
