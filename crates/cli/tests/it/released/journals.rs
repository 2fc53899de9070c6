//! A sample of an agent and a subscriber that were killed while only their journals had the last changes.

use super::{
    make::save,
    samples::{assert_kept, open, stored_jobs},
    trio::{Kind, Trio},
};
use crate::harness::{Dir, Group, PROGRAM, json_lines, wait_until};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::{fs, path::Path};

const SUBSCRIBER: &str = "subscribe config/* --as reload --output json";
const JOURNAL: &str = "state/subscriptions/web1/reload.journal";
/// The last of these times is long ago on almost any day.
const LEAP_DAYS: &str = "--schedule '0 0 29 2 *' --timezone UTC";

/// The description of the sample.
#[derive(Deserialize, Serialize)]
struct Sample {
    /// The output of `jobs invoices`, as [`stored_jobs`]. Only a definition has its new schedule.
    changed_job: String,
    /// The [`first_gap`].
    gap: String,
    /// The only topic whose value the subscriber lacks.
    unread: String,
}

/// Lets a released program write the sample.
pub(super) fn write(program: &Path, name: &Path) {
    let mut trio = Trio::new(Dir::new(), Kind::Agent, program, "");
    trio.join(0);
    let unread = write_values(&trio.group);

    // The stop saves the values. Then the first job causes a snapshot, and the others have five seconds until the next one.
    trio.stop();
    trio.join(0);
    let group = &mut trio.group;
    group.ok(0, "lock ready -- true");
    group.ok(0, "lock first --every 1h -- true");
    let snapshot = fs::read(group.dir.join("web1/jobs")).unwrap();

    group.run(0, &format!("lock late {LEAP_DAYS} --max-delay 1s -- true")).reports(75, "");
    group.ok(0, &format!("lock billing --job invoices {LEAP_DAYS} -- true"));
    let changed = "lock billing --job invoices --schedule '0 0 1 3 *' --timezone Europe/Berlin";
    group.spawn(0, &format!("{changed} --repeat -- false")).wait_stderr("skipped invoices");
    group.ok(0, "jobs invoices --pause");

    let changed_job = stored_jobs(group.json(0, "jobs invoices"));
    let sample = Sample { changed_job, gap: first_gap(group).to_string(), unread };
    group.kill(&[0]);

    assert_eq!(fs::read(group.dir.join("web1/jobs")).unwrap(), snapshot, "the machine is too busy");
    save(&group.dir, &["web1", "state"], &sample, name);
}

/// The subscriber gets so many values that it needs a journal, a change and a removal. Returns the topic of a later value.
fn write_values(group: &Group) -> String {
    let topic = |number: u32| format!("config/{number:0200}");
    for number in 0..50 {
        group.ok(0, &format!("set {} old", topic(number)));
    }
    group.ok(0, &format!("{SUBSCRIBER} --once"));

    // Its first change replaces the whole place.
    let mut subscriber = group.spawn(0, SUBSCRIBER);
    let mut number = 0;
    wait_until("a journal", || {
        number += 1;
        group.ok(0, &format!("set {} new", topic(number)));
        subscriber.wait_for("rumor");
        group.dir.join(JOURNAL).exists()
    });

    group.ok(0, "set config/added new");
    group.ok(0, &format!("publish {} --remove", topic(0)));
    wait_until("the removal", || group.dir.read(JOURNAL).contains("null"));
    subscriber.kill();

    group.ok(0, "set config/unread new");
    "config/unread".into()
}

/// The first dropped time of the job `late`. Further ones follow with the years.
fn first_gap(group: &Group) -> Value {
    let gap = group.json(0, "jobs late")["jobs"][0]["dropped"][0].take();
    assert_eq!(gap["reason"], "late");
    gap
}

/// Starts the agent of each sample, and passes it to `check`.
fn with_agents(check: impl Fn(&Sample, &Group)) {
    for (path, sample, dir) in open::<Sample>("journals") {
        println!("{}", path.display());
        let mut trio = Trio::new(dir, Kind::Agent, Path::new(PROGRAM), "");
        trio.start(&[0]);
        trio.group.wait_view();
        check(&sample, &trio.group);
    }
}

#[test]
fn jobs_keep_their_definitions_and_gaps() {
    with_agents(|sample, group| {
        assert_kept(&sample.changed_job, &group.json(0, "jobs invoices"));
        assert_kept(&sample.gap, &first_gap(group));
    });
}

#[test]
fn subscriber_continues_after_its_journal() {
    with_agents(|sample, group| {
        // The agent was killed, so the subscriber also reports that it may have missed messages.
        let events = json_lines(&group.run(0, &format!("{SUBSCRIBER} --once")).stdout);

        let values = events.iter().filter(|event| event["event"] == "rumor");
        assert_eq!(values.map(|it| &it["topic"]).collect::<Vec<_>>(), [sample.unread.as_str()]);
    });
}
