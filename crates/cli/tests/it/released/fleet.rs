//! A sample of a fleet that has lost power: its size and zones, holds, values, a paused job, and the id of a message.
//!
//! `web1` to `web3` are members, and `web4` observes. The directory `stray` belongs to an agent whose `--join` led to
//! this fleet, although it has a group of its own.

use super::{
    make::save,
    samples::{assert_kept, open, stored_jobs},
    trio::{Kind, Trio, update_addresses},
};
use crate::harness::{Group, PROGRAM, fence, free_ports, json_lines, wait_until};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::path::Path;

const FLAGS: &str = "--durable --lease 3s";
const ZONES: [&str; 3] = ["north", "east", "south"];
const OBSERVER: usize = 3;

const JOB: &str = "lock billing --job invoices --schedule @yearly --timezone Europe/Berlin";
const SEND: &str = "send 'pay 100' --id order-17";
const SUBSCRIBER: &str = "subscribe config/* --as reload --once --output json";
const BYTES: [u8; 3] = [0xff, 0, b'\n'];

/// The description of the sample.
#[derive(Deserialize, Serialize)]
struct Sample {
    /// The [`holds`], as JSON.
    holds: String,
    /// The output of `get config/* --output json`.
    values: String,
    /// The paused job with its history, as [`stored_jobs`].
    job: String,
    /// The output of [`SEND`].
    position: String,
    /// The `--join` of the stray.
    other_group: String,
}

/// Lets a released program write the sample.
pub(super) fn write(program: &Path, name: &Path) {
    let mut group = start_fleet(program);

    group.ok(OBSERVER, "lock deploy --ttl 7d --detach --note 'release 2.1'");
    group.ok(1, "lock gpu --permits 2 --ttl 1h --detach");
    group.ok(2, "lock catalog --shared --ttl 1h --detach");
    group.ok(0, "lock broken --ttl 1h --detach");
    let mut breaker = group.command(1, "unlock broken --break");
    assert!(breaker.env("USER", "operator").output().unwrap().status.success());
    let _command = group.hold(OBSERVER, "backup --ttl 1h");

    group.ok(0, &format!("{JOB} -- true"));
    group.run(OBSERVER, "lock billing --job invoices --now -- sh -c exit 7").reports(7, "");
    group.ok(1, "jobs invoices --pause");

    write_values(&group);
    group.ok(0, "send first");
    let sample = Sample {
        holds: holds(&group, 0).to_string(),
        values: group.json(0, "get config/*").to_string(),
        job: stored_jobs(group.json(0, "jobs invoices")),
        position: group.ok(OBSERVER, SEND),
        other_group: group.address(0),
    };

    group.dir.start_other(program, &stray_line("")).wait_view_size(1);
    let mut stray =
        group.dir.start_other(program, &stray_line(&format!("--join {}", sample.other_group)));
    stray.wait_error("roundelay join");
    stray.stop();

    group.kill(&[0, 1, 2, OBSERVER]);
    save(&group.dir, &["web1", "web2", "web3", "web4", "stray", "state"], &sample, name);
}

fn start_fleet(program: &Path) -> Group {
    let mut group = Group { program: program.into(), ..Group::new(4) };
    for (index, zone) in ZONES.iter().enumerate() {
        group.join(index, &format!("--data-dir $NAME {FLAGS} --zone {zone}"));
    }
    group.wait_ok(0, "resize 3");

    let flags = format!("--data-dir $NAME {FLAGS} --zone north --join {}", group.address(0));
    group.start(OBSERVER, &flags);
    wait_until("an observer", || group.dir.join("web4/observed").exists());
    group
}

/// The subscriber gets four values. Then one of them changes, and another one is removed.
fn write_values(group: &Group) {
    let publish = |line: &str| group.ok(0, &format!("publish config/{line} --wait all"));

    group.dir.write("bytes", BYTES);
    for line in ["bytes --file bytes", "kept Grüße", "changed old", "removed old"] {
        publish(&format!("{line} --retain"));
    }
    assert_eq!(group.ok(0, SUBSCRIBER).lines().count(), 4);

    publish("changed new --retain");
    publish("removed --remove");
}

fn stray_line(flags: &str) -> String {
    let [port] = free_ports();
    format!("agent --name stray --data-dir stray --listen 127.0.0.1:{port} --output json {flags}")
}

/// The holder of each lock with the kind of that lock, and without its times.
fn holds(group: &Group, index: usize) -> Value {
    let describe = |name: &str| {
        let lock = &group.json(index, &format!("locks {name}"))["locks"][0];
        let mut holder = lock["holders"][0].as_object().expect(name).clone();
        holder.retain(|field, _| !field.ends_with("_ms"));
        holder.extend(["shared", "permits"].map(|field| (field.to_owned(), lock[field].clone())));
        (name.to_owned(), Value::from(holder))
    };
    ["deploy", "gpu", "catalog", "broken", "backup"].into_iter().map(describe).collect()
}

/// Unpacks the sample of each release that has it, and starts nothing.
fn fleets() -> impl Iterator<Item = (Sample, Trio)> {
    open::<Sample>("fleet").into_iter().map(|(path, sample, dir)| {
        println!("{}", path.display());
        (sample, Trio::new(dir, Kind::Agent, Path::new(PROGRAM), FLAGS))
    })
}

/// Starts the members of each sample, and passes them to `check`.
fn with_members(check: impl Fn(&Sample, &Group)) {
    for (sample, mut trio) in fleets() {
        trio.start(&[0, 1, 2]);
        trio.group.wait_view();
        check(&sample, &trio.group);
    }
}

#[test]
fn holds_keep_their_locks() {
    with_members(|sample, group| {
        let holds = holds(group, 2);
        assert_kept(&sample.holds, &holds);
        for lock in ["deploy", "catalog", "broken", "backup"] {
            group.run(1, &format!("lock {lock} --try -- true")).reports(75, "");
        }

        let id = |lock: &str| holds[lock]["hold"].as_str().unwrap();
        group.run(0, &format!("lock broken --renew {}", id("broken"))).reports(76, "operator");
        let renewed = group.json(0, &format!("lock deploy --renew {}", id("deploy")));
        assert_eq!(renewed["ttl_ms"], 7 * 24 * 3_600_000);

        group.ok(1, &format!("unlock deploy {}", id("deploy")));
        assert!(group.fence(2, "deploy") > fence(&holds["deploy"]));
    });
}

#[test]
fn values_and_their_places_are_kept() {
    with_members(|sample, group| {
        assert_kept(&sample.values, &group.json(1, "get config/*"));
        assert_eq!(group.command(1, "get config/bytes").output().unwrap().stdout, BYTES);
        group.run(1, "get config/removed").reports(5, "no value");

        // No agent knows which messages were published before the upgrade, so the subscriber reports a gap.
        let ended = group.run(0, SUBSCRIBER);
        assert_eq!(ended.code, Some(1), "{}", ended.stderr);

        let events = json_lines(&ended.stdout);
        let mut news: Vec<_> = events.iter().filter(|event| event["event"] == "rumor").collect();
        news.sort_by_key(|event| event["topic"].as_str());
        let [changed, removed] = news[..] else { panic!("{events:?}") };
        assert_kept(r#"{"topic": "config/changed", "text": "new"}"#, changed);
        assert_kept(r#"{"topic": "config/removed", "removed": true}"#, removed);
    });
}

#[test]
fn job_keeps_its_pause_and_history() {
    with_members(|sample, group| {
        assert_kept(&sample.job, &group.json(2, "jobs invoices"));

        // With this period, the job is due on any day.
        group.run(2, "lock billing --job invoices --every 1s -- false").reports(0, "paused");
    });
}

#[test]
fn id_of_a_message_still_counts() {
    with_members(|sample, group| {
        // The agent has delivered the stored messages once it has delivered a new one.
        group.ok(1, "send new");

        assert_eq!(group.ok(1, SEND), sample.position);
        group.run(1, &SEND.replace("100", "200")).reports(1, "another content");
    });
}

/// The stored view also has the zones, but each member names its zone again when it starts.
#[test]
fn size_is_kept() {
    with_members(|_, group| assert_eq!(group.json(0, "members")["size"], 3));
}

#[test]
fn former_observer_creates_no_group() {
    for (_, mut trio) in fleets() {
        update_addresses(&trio.group, OBSERVER);
        let observer = trio.group.start(OBSERVER, &format!("--data-dir $NAME {FLAGS}"));
        observer.wait_stderr("waiting for a member of the group");
    }
}

#[test]
fn stray_remembers_the_other_group() {
    for (sample, Trio { group, .. }) in fleets() {
        // The stored port may belong to another test. Nothing listens at the new one.
        let addresses = group.dir.read("stray/addresses.txt");
        let other = group.address(0);
        group.dir.write("stray/addresses.txt", addresses.replace(&sample.other_group, &other));

        group.dir.start(&stray_line(&format!("--join {other}"))).wait_error("roundelay join");
    }
}
