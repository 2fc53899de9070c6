//! A sample of the progress that a group and its clients have stored: the records of jobs, the names
//! of former members, the places of subscriptions, and a cursor.
//!
//! The group has recovered without a quorum. `web3` has left, and `web2` joined afterwards, so it
//! knows the name of that sender only from `names.txt`.

use super::{
    make::save,
    samples::{assert_kept, open, stored_jobs},
    trio::{Kind, Trio},
};
use crate::harness::{
    Dir, Group, PROGRAM, SOON,
    calls::{connect, relayed, v1},
    json_lines, wait_until,
};
use roundelay_client::api::cursor::{Cursor, RumorId};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::{fs, path::Path};
use tokio::time::timeout;
use v1::{listen_request::Start, lock_event::Kind as LockEvent};

const FLAGS: &str = "--durable --lease 3s";

/// The description of the sample. Commands run at `web1`.
#[derive(Deserialize, Serialize)]
struct Sample {
    /// The [`stored_jobs`].
    jobs: String,
    /// The senders and the texts of the ordered messages.
    messages: Vec<(String, String)>,
    /// Named readers of ordered messages, each with the number of messages that it has finished.
    readers: Vec<(String, usize)>,
    /// Named subscribers, each with a topic that it receives.
    subscribers: Vec<(String, String)>,
    /// The instance that has published the rumors which the file `cursor` has passed, and their number.
    cursor: (Vec<u8>, u64),
}

/// Lets a released program write the sample.
pub(super) fn write(program: &Path, name: &Path) {
    let mut trio = start_group(program);
    let group = &mut trio.group;
    group.run(0, "lock failed --every 1m -- sh -c exit 7").reports(7, "");
    group.ok(1, "lock forgotten --every 1m -- true");
    group.ok(1, "jobs forgotten --forget");
    group.run(0, "lock unfinished --every 1m -- sh -c kill -9 $PPID");
    wait_until("the end of the job", || !group.ok(0, "jobs").contains("running"));

    let readers = [("deliveries --as one", 1), ("deliveries --as .two/%", 2)];
    for (reader, count) in readers {
        // The recovery has skipped the first positions.
        group.run(0, &format!("{reader} --from 1 --count {count}")).reports(1, "a gap");
    }
    let subscribers = [
        ("subscribe --as all", "news"),
        ("subscribe news --as topic", "news"),
        ("subscribe log/* --as pattern", "log/web1"),
        ("subscribe log/* --exact --as exact", "log/*"),
    ];
    for (subscriber, topic) in subscribers {
        group.ok(0, &format!("publish {topic} old"));
        group.ok(0, &format!("{subscriber} --last 1 --count 1"));
    }
    let last = listen(group.ports[0], Start::Last(1), 1).remove(0);
    group.dir.write("cursor", &last.cursor);

    let sample = Sample {
        jobs: stored_jobs(group.json(0, "jobs")),
        messages: messages(group, 1),
        readers: readers.map(|(line, count)| (line.into(), count)).into(),
        subscribers: subscribers.map(|(line, topic)| (line.into(), topic.into())).into(),
        cursor: (last.rumors[0].instance.to_vec(), last.rumors[0].sequence),
    };
    assert_eq!(sample.messages.len(), 3);
    group.stop();
    save(&group.dir, &["web1", "web2", "state", "cursor"], &sample, name);
}

/// Starts the group for a new sample, and lets each member send a message.
fn start_group(program: &Path) -> Trio {
    // The creator of a group breaks ties, so `web1` cannot continue without `web2`.
    let mut trio = Trio::new(Dir::new(), Kind::Agent, program, FLAGS);
    trio.join(1);
    trio.join(0);
    trio.group.kill(&[1]);
    trio.group.wait_ok(0, "force --dead web2 --anyway");
    trio.group.wait_view();
    fs::remove_dir_all(trio.group.dir.join("web2")).unwrap();

    trio.join(2);
    trio.send(2, "first");
    trio.group.ok(2, "lock nightly --every 1m -- true");
    trio.group.remove(2).stop();
    trio.group.wait_view();

    trio.join(1);
    trio.send(1, "second");
    trio.send(0, "third");
    trio
}

/// Starts the group of each release that has this sample, and passes it to `check`.
fn with_groups(check: impl Fn(&Sample, &Group)) {
    for (path, sample, dir) in open::<Sample>("progress") {
        println!("{}", path.display());
        let mut trio = Trio::new(dir, Kind::Agent, Path::new(PROGRAM), FLAGS);
        trio.start(&[0, 1]);
        trio.group.wait_view();
        check(&sample, &trio.group);
        trio.stop();
    }
}

#[test]
fn jobs_are_remembered() {
    with_groups(|sample, group| {
        for member in 0..2 {
            assert_kept(&sample.jobs, &group.json(member, "jobs"));
        }

        let was: Value = serde_json::from_str(&sample.jobs).unwrap();
        for job in was["jobs"].as_array().unwrap() {
            let is_skipped = is_skipped(group.ports[1], job);
            assert_eq!(is_skipped, job["success"].is_object(), "{job}");
        }
    });
}

#[test]
fn former_members_keep_their_names() {
    with_groups(|sample, group| {
        // The agent has delivered the stored messages once it has delivered a new one.
        group.ok(1, "send new");
        assert_eq!(messages(group, 1)[..sample.messages.len()], sample.messages);
    });
}

#[test]
fn subscriptions_continue_at_their_places() {
    with_groups(|sample, group| {
        let next = |line: &str| {
            let ended = group.run(0, &format!("{line} --count 1 --raw --timeout 50s"));
            assert_eq!(ended.stderr, "", "{line}");
            ended.ok()
        };
        for (reader, finished) in &sample.readers {
            assert_eq!(next(reader).trim_end(), sample.messages[*finished].1, "{reader}");
        }

        // Without its place, a subscriber would wait for a later rumor. No agent knows what it has missed before the upgrade.
        for (subscriber, topic) in &sample.subscribers {
            group.ok(0, &format!("publish {topic} {topic}"));
            let ended = group.run(0, &format!("{subscriber} --count 1 --raw --timeout 50s"));
            assert!(ended.stderr.contains("messages may be missing"), "{}", ended.stderr);
            assert_eq!(ended.stdout.trim_end(), topic, "{subscriber}");
        }
    });
}

#[test]
fn cursors_are_understood() {
    with_groups(|sample, group| {
        let stored = fs::read(group.dir.join("cursor")).unwrap();
        group.spawn(0, "publish news").pipe("first\nsecond\n").ok();
        let events = listen(group.ports[0], Start::Cursor(stored.into()), 2);
        let texts: Vec<_> = events.iter().map(|event| &event.rumors[0].payload).collect();
        assert_eq!(texts, ["first", "second"]);

        // The agent's next cursor has passed exactly the same rumors of the old instance.
        let cursor = Cursor::decode(&events[1].cursor).unwrap();
        let (instance, count) = &sample.cursor;
        for sequence in 1..=count + 1 {
            let rumor = v1::Rumor { instance: instance.clone().into(), sequence, ..<_>::default() };
            let mut rewound = cursor.clone();
            rewound.rewind(&RumorId::of(&rumor).unwrap());
            assert_eq!(rewound != cursor, sequence <= *count, "rumor {sequence} in {cursor:?}");
        }
    });
}

/// The senders and the texts of all ordered messages at a member.
fn messages(group: &Group, member: usize) -> Vec<(String, String)> {
    let events = json_lines(&group.ok(member, "deliveries --once --output json"));
    let text = |event: &Value, name| event[name].as_str().unwrap().to_owned();
    let messages = events.iter().filter(|event| event["event"] == "delivered");
    messages.map(|event| (text(event, "sender"), text(event, "text"))).collect()
}

/// Returns the first events that have a rumor.
#[tokio::main(flavor = "current_thread")]
async fn listen(port: u16, start: Start, count: usize) -> Vec<v1::ListenEvent> {
    let request = v1::ListenRequest { start: Some(start), ..<_>::default() };
    let mut stream = connect(port).await.listen(request).await.unwrap().into_inner();
    let mut events = Vec::new();
    while events.len() < count {
        let event = timeout(SOON, stream.message()).await.expect("a rumor").unwrap();
        events.extend(event.filter(|event| !event.rumors.is_empty()));
    }
    events
}

/// Calls a job a second after its last run. By the real clock, every job of a sample is long due.
#[tokio::main(flavor = "current_thread")]
async fn is_skipped(port: u16, job: &Value) -> bool {
    let number = |name| job["last"][name].as_u64().unwrap();
    let call = v1::Job {
        period_ms: number("period_ms"),
        called_ms: Some(number("called_ms") + 1000),
        // Only an observer may name another machine. An agent refuses its own calls if they are that old.
        machine: "observer".into(),
        ..v1::Job::default()
    };
    let lock = job["lock"].as_str().unwrap().into();
    let request = v1::LockRequest { lock, job: Some(call), ..<_>::default() };

    let mut calls = connect(port).await;
    let mut events = calls.lock(relayed(request)).await.unwrap().into_inner();
    loop {
        match events.message().await.unwrap().unwrap().kind.unwrap() {
            LockEvent::Skipped(_) => return true,
            LockEvent::Granted(v1::Granted { ticket, .. }) => {
                calls
                    .unlock(v1::UnlockRequest { ticket, exit_code: Some(0), ..<_>::default() })
                    .await
                    .unwrap();
                return false;
            }
            _ => {}
        }
    }
}
