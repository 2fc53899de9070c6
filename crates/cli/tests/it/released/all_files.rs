//! Two samples of a group that uses every kind of file: one after an orderly stop, and one after a crash.
//!
//! Only `ordered-history` has the older messages. In the crash, `web1` and `web2` have saved a batch of values that
//! `web3` has not, so no table has its value. The orderly stop leaves `last-stop`.

use super::{
    make::{End, save},
    samples::{assert_kept, open, stored_jobs},
    trio::{Kind, NAMES, Trio},
};
use crate::harness::{
    Dir, Group, PROGRAM,
    calls::{connect, v1},
    json_lines, wait_until,
};
use roundelay_core::id::hash64;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::{FileExt as _, MetadataExt as _},
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

/// The limit makes the segments small, so that some are sealed.
const FLAGS: &str = "--lease 3s --history-size 8MiB";
/// This many messages are more than the order itself keeps.
const MESSAGES: u32 = 12_000;
const OPEN_VALUE: &str = "only-in-the-batch";
/// An offer has the absolute path of its crontab. This one is the same in every directory.
const CRONTAB: &str = "/proc/self/cwd/crontab";

const READER: &str = "deliveries --as audit --raw";
/// The first subscriber has all messages on its topic, and the second one lacks the last.
const CURRENT: &str = "subscribe news --as current";
const BEHIND: &str = "subscribe alerts --as behind";

/// The description of a sample.
#[derive(Deserialize, Serialize)]
struct Sample {
    /// The output of `jobs NAME` for each name, as [`stored_jobs`].
    jobs: BTreeMap<String, String>,
    /// The output of `get config/* --output json`.
    values: String,
}

/// Lets a released program write a sample.
pub(super) fn write(program: &Path, name: &Path, end: End) {
    let mut trio = Trio::new(Dir::new(), Kind::Agent, program, FLAGS);
    (0..3).for_each(|member| trio.join(member));
    let group = &mut trio.group;

    write_messages(group);
    write_jobs(group);
    for line in ["config/kept Grüße", "config/removed old", "pending old"] {
        group.ok(0, &format!("set {line}"));
    }
    group.ok(1, "publish config/removed --remove");

    let job = |name: &str| (name.into(), stored_jobs(group.json(2, &format!("jobs {name}"))));
    let sample = Sample {
        jobs: ["upload", "dropped"].map(job).into(),
        values: group.json(0, "get config/*").to_string(),
    };

    match end {
        End::Stopped => group.stop(),
        End::Killed => kill_with_open_batch(group),
    }
    save(&group.dir, &["web1", "web2", "web3", "state"], &sample, name);
}

fn text(position: u32) -> String {
    format!("line-{position}.")
}

fn write_messages(group: &Group) {
    let lines: String = (1..=MESSAGES).map(|position| text(position) + "\n").collect();
    group.spawn(0, "send").pipe(&lines).ok();
    group.ok(0, &format!("{READER} --from 1 --count 5"));

    for member in NAMES {
        let history = group.dir.join(member).join("ordered-history");
        let files = || fs::read_dir(&history).unwrap().map(|file| file.unwrap().path());
        wait_until("the whole history", || files().any(|file| contains(&file, &text(MESSAGES))));
        assert!(files().any(|file| file.extension().is_some_and(|it| it == "sealed")));
    }

    for (subscriber, topic) in [(CURRENT, "news"), (BEHIND, "alerts")] {
        group.ok(1, &format!("publish {topic} read --wait all"));
        group.ok(0, &format!("{subscriber} --last 1 --count 1"));
    }
    group.ok(1, "publish alerts unread --wait all");
}

/// Two machines offer two jobs, and then drop one of them. The other one fails in a run by hand.
fn write_jobs(group: &Group) {
    let line = |job: &str| format!("# @roundelay --job {job} --timezone UTC\n0 0 29 2 * true\n");
    group.dir.write("crontab", line("upload") + &line("dropped"));
    let mut crons = [0, 1].map(|member| group.spawn(member, &format!("cron {CRONTAB}")));
    for cron in &crons {
        cron.wait_stderr(": 2 jobs");
    }
    group.wait_output(2, "jobs", "dropped");

    group.dir.write("crontab", line("upload"));
    for cron in &mut crons {
        cron.wait_stderr("the group has recorded the change");
        cron.stop();
    }
    group.wait_output(2, "jobs dropped", "retired");

    group.run(1, "lock upload --now --keep-output -- sh -c echo no such bucket; exit 3");
    group.wait_output(2, "jobs upload", "no such bucket");
}

/// A batch is committed once all members have saved it, so it stays open until the others give up on `web3`.
fn kill_with_open_batch(group: &mut Group) {
    group[2].signal("STOP");
    let _writer = group.spawn(0, &format!("set pending {OPEN_VALUE}"));
    for member in &NAMES[..2] {
        let file = group.dir.join(member).join("values.redb");
        wait_until("the batch", || contains(&file, OPEN_VALUE));
    }

    let view = group.wait_view();
    for member in 0..2 {
        assert_eq!(group.ok(member, "get pending --local").trim_end(), "old");
        assert_eq!(group.json(member, "status")["view"], view, "the machine is too busy");
    }
    group.kill(&[0, 1, 2]);
}

fn contains(file: &Path, text: &str) -> bool {
    let content = fs::read(file).unwrap_or_default();
    content.windows(text.len()).any(|part| part == text.as_bytes())
}

/// Unpacks the sample of each release that has it, and starts nothing.
fn samples(name: &str) -> impl Iterator<Item = (Sample, Trio)> {
    open::<Sample>(name).into_iter().map(|(path, sample, dir)| {
        println!("{}", path.display());
        (sample, Trio::new(dir, Kind::Agent, Path::new(PROGRAM), FLAGS))
    })
}

#[test]
fn stopped_group_opens_whole() {
    for (sample, mut trio) in samples("all-files-stopped") {
        for member in NAMES {
            make_original(&trio.group.dir.join(member).join("last-stop"));
        }
        assert_opens_whole(&sample, &mut trio, "old");

        let group = &trio.group;
        let current = group.run(0, &format!("{CURRENT} --once"));
        assert_eq!((current.code, current.stdout.as_str()), (Some(0), ""), "{current:?}");

        let behind = group.run(0, &format!("{BEHIND} --once")).reports(1, "web2");
        assert!(!behind.stderr.contains("may be missing"), "{behind:?}");
    }
}

#[test]
fn killed_group_opens_whole() {
    for (sample, mut trio) in samples("all-files-killed") {
        assert_opens_whole(&sample, &mut trio, OPEN_VALUE);

        trio.group.run(0, &format!("{CURRENT} --once")).reports(1, "messages may be missing");
    }
}

/// Starts the group, and checks all that both samples have. `pending` is the value of that topic.
fn assert_opens_whole(sample: &Sample, trio: &mut Trio, pending: &str) {
    trio.start(&[0, 1, 2]);
    trio.group.wait_view();
    let group = &trio.group;

    assert_eq!(group.ok(2, "get pending").trim_end(), pending);
    assert_kept(&sample.values, &group.json(2, "get config/*"));
    group.run(1, "get config/removed").reports(5, "no value");

    assert_eq!(group.json(1, "send new")["position"], MESSAGES + 1);
    let all = group.ok(2, &format!("deliveries --from 1 --count {MESSAGES} --raw"));
    assert!(all.trim_end() == (1..=MESSAGES).map(text).collect::<String>(), "messages differ");
    assert_eq!(group.ok(0, &format!("{READER} --count 1")).trim_end(), text(6));

    for (name, job) in &sample.jobs {
        assert_kept(job, &group.json(1, &format!("jobs {name}")));
    }

    // The job retires when both stored offers are withdrawn.
    for (member, is_last) in [(0, false), (1, true)] {
        withdraw_offers(group.ports[member]);
        let jobs = json_lines(&group.ok(member, "jobs upload --output json"));
        assert_eq!(jobs[0]["jobs"][0]["retired_ms"].is_u64(), is_last, "{jobs:?}");
    }
}

/// Reports that the crontab of an agent has no more lines.
#[tokio::main(flavor = "current_thread")]
async fn withdraw_offers(port: u16) {
    let request = v1::OfferJobsRequest { crontab: CRONTAB.into(), ..<_>::default() };
    connect(port).await.offer_jobs(request).await.unwrap();
}

/// Gives an unpacked `last-stop` its own identity (`rumor_log/stop_file.rs`). An agent trusts a copy less.
fn make_original(path: &Path) {
    let file = fs::File::options().write(true).open(path).unwrap();
    let metadata = file.metadata().unwrap();
    let created = metadata.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());

    let words = [metadata.ino().into(), created.unwrap_or(Duration::ZERO).as_nanos()];
    let identity = hash64(words.map(u128::to_be_bytes).as_flattened());
    file.write_all_at(&identity.to_be_bytes(), 8).unwrap();
}
