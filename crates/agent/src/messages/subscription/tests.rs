use super::*;
use bytes::Bytes;
use roundelay::{
    MessageId, Name, RUMOR_BYTES_MAX, Rumor, Stamp,
    core::gossip::Block,
    values::{Value, Version},
};

const TWO_DAYS: u64 = 48 * 3_600_000;

fn at(ms: u64) -> Now {
    Now { boot_ms: ms, wall_ms: ms }
}

fn rumor(sequence: u64, topic: &str) -> Rumor {
    let topic = Topic::new(topic).unwrap();
    let payload = Bytes::new();
    Rumor { origin: "web1".into(), life: InstanceId(1), sequence, hops: 1, topic, payload }
}

fn log_of(sequences: &[u64]) -> Stored {
    let mut log = Stored::default();
    for sequence in sequences {
        log.add(rumor(*sequence, "news"), at(0));
    }
    log
}

fn subscribe(log: &Stored, start: Option<Start>, now_ms: u64) -> Subscription {
    let topics = Some(Topics::Topic("news".into()));
    Subscription::new(
        v1::ListenRequest { topics, start, values: true, ..<_>::default() },
        log,
        at(now_ms),
    )
    .unwrap()
}

fn resume(log: &Stored, earlier: &Subscription) -> Subscription {
    subscribe(log, Some(Start::Cursor(earlier.cursor.encode())), 0)
}

/// The sequence numbers and gaps that a subscriber receives now.
fn read(subscription: &mut Subscription, log: &Stored, now_ms: u64) -> String {
    let mut words = Vec::new();
    while let Some(event) = subscription.step(log, now_ms) {
        words.extend(event.gaps.iter().map(|gap| format!("({} gone)", gap.count)));
        words.extend(event.rumors.iter().map(|rumor| match rumor.version.get(7) {
            Some(_) if rumor.removed => "removed".into(),
            Some(counter) => format!("v{counter}"),
            None => rumor.sequence.to_string(),
        }));
        if event.is_last {
            words.push("end".into());
            break;
        }
    }
    words.join(" ")
}

#[test]
fn cursor_survives_reordering() {
    let mut log = log_of(&[1]);
    let mut first = subscribe(&log, None, 0);
    log.add(rumor(3, "news"), at(0));
    assert_eq!(read(&mut first, &log, 0), "3");

    let restarted = log_of(&[4, 3, 2, 1]);
    assert_eq!(read(&mut resume(&restarted, &first), &restarted, 0), "2 4");
}

#[test]
fn expired_and_lost_rumors_are_reported_once() {
    let away = subscribe(&log_of(&[1]), None, 0);
    let mut log = log_of(&[1, 2, 3]);
    log.add(rumor(4, "news"), at(TWO_DAYS));

    let mut back = resume(&log, &away);
    assert_eq!(read(&mut back, &log, 0), "(2 gone) 4");

    log.settle(InstanceId(1), 7, String::new);
    assert_eq!(read(&mut back, &log, 0), "(3 gone)");
    assert_eq!(read(&mut resume(&log, &back), &log, 0), "");
    assert_eq!(read(&mut subscribe(&log, None, 0), &log, 0), "");
}

#[test]
fn log_holds_two_of_the_largest_rumors() {
    let mut log = Stored::default();
    let mut slow = subscribe(&log, None, 0);
    let payload = Bytes::from(vec![0; RUMOR_BYTES_MAX]);
    for sequence in [1093, 2186, 3279] {
        log.add(Rumor { payload: payload.clone(), ..rumor(sequence, "news") }, at(0));
    }
    log.settle(InstanceId(1), 3279, String::new);

    assert_eq!(read(&mut slow, &log, 0), "(1093 gone) 2186 3279");
}

#[test]
fn busy_topic_does_not_displace_a_quiet_one() {
    let mut slow = subscribe(&log_of(&[]), None, 0);
    let mut log = log_of(&[1, 2]);
    let payload = Bytes::from(vec![0; RUMOR_BYTES_MAX]);
    for sequence in [1095, 2188, 3281] {
        log.add(Rumor { payload: payload.clone(), ..rumor(sequence, "files") }, at(0));
    }
    log.add(rumor(3282, "news"), at(0));

    assert_eq!(read(&mut slow, &log, 0), "(1093 gone) 1 2 3282");
    assert_eq!(read(&mut subscribe(&log, Some(Start::Last(2)), 0), &log, 0), "2 3282");
}

#[test]
fn earlier_rumors_are_selected_by_age_or_count() {
    let mut log = Stored::default();
    for (sequence, topic) in (1..).zip(["news", "news", "other", "news", "other"]) {
        log.add(rumor(sequence, topic), at(sequence * 100));
    }

    let from = |start| read(&mut subscribe(&log, Some(start), 500), &log, 500);
    assert_eq!([0, 2, u64::MAX].map(Start::Last).map(from), ["", "2 4", "1 2 4"]);
    assert_eq!([50, 300, u64::MAX].map(Start::SinceMs).map(from), ["", "2 4", "1 2 4"]);
}

#[test]
fn fifo_waits_for_a_limited_time() {
    let mut fifo = Subscription { is_fifo: true, ..subscribe(&log_of(&[]), None, 0) };
    let mut log = log_of(&[4, 3, 1, 6]);
    assert_eq!(read(&mut fifo, &log, 0), "1");
    assert_eq!(read(&mut resume(&log, &fifo), &log, 0), "3 4 6");

    log.add(rumor(2, "other"), at(0));
    assert_eq!(read(&mut fifo, &log, 0), "3 4");
    assert_eq!(read(&mut fifo, &log, FIFO_MS), "(1 gone) 6");

    log.add(rumor(5, "news"), at(0));
    assert_eq!(read(&mut fifo, &log, FIFO_MS), "");
}

#[test]
fn cursor_omits_expired_instances() {
    let mut log = Stored::default();
    for instance in 1..2000 {
        log.add(Rumor { life: InstanceId(instance), ..rumor(1, "news") }, at(0));
    }

    let mut first = subscribe(&log, None, 0);
    log.add(Rumor { life: InstanceId(2000), ..rumor(1, "news") }, at(TWO_DAYS));
    assert_eq!(read(&mut first, &log, 0), "1");
    assert_eq!(first.cursor.passed.len(), INSTANCES_MAX);

    log.add(rumor(2, "news"), at(TWO_DAYS));
    assert_eq!(read(&mut resume(&log, &first), &log, 0), "2");
}

/// A rumor on the topic `news` from this instance.
fn stamped(instance: u128, sequence: u64, fill: impl FnOnce(&mut Stamp)) -> Rumor {
    let mut stamp = Stamp::default();
    fill(&mut stamp);

    let plain = rumor(sequence, "news");
    Rumor { life: InstanceId(instance), topic: plain.topic.with_stamp(stamp), ..plain }
}

fn add_value_rumor(log: &mut Stored, sequence: u64, counter: u64) {
    log.add(stamped(1, sequence, |it| it.version = Some(Version::new(counter, 0))), at(0));
}

fn add_value(log: &mut Stored, counter: u64, payload: Option<Bytes>) {
    let topic = Topic::new("news").unwrap();
    let origin = Name::new("web1").unwrap();
    log.values.merge(Value::new(topic, Version::new(counter, 0), origin, 0, payload).into());
}

#[test]
fn earlier_rumors_follow_their_time_of_publication() {
    let mut log = Stored::default();
    for (instance, sequence, time_ms) in [(2, 5, 900), (1, 3, 700), (1, 4, 800)] {
        let rumor =
            stamped(instance, sequence, |it| (it.time_ms, it.age_ms) = (time_ms, 1000 - time_ms));
        log.add(rumor, at(50));
    }

    let from = |start| read(&mut subscribe(&log, Some(start), 50), &log, 50);
    assert_eq!(
        [Start::Last(1), Start::Last(9), Start::SinceMs(250)].map(from),
        ["5", "3 4 5", "4 5"]
    );
}

#[test]
fn new_subscriber_skips_what_its_agent_is_fetching() {
    let mut log = Stored::default();
    log.catch_up = CatchUp::Running;
    let mut first = subscribe(&log, None, 5000);

    log.add(stamped(1, 8, |it| it.age_ms = 4000), at(6000));
    log.add(stamped(1, 9, |it| it.age_ms = 500), at(6000));
    log.settle(InstanceId(1), 9, String::new);
    assert_eq!(read(&mut resume(&log, &first), &log, 0), "(7 gone) 9");
    assert_eq!(read(&mut first, &log, 0), "9");

    log.catch_up = CatchUp::Complete;
    assert_eq!(read(&mut first, &log, 0), "");
    log.add(stamped(2, 1, |it| it.age_ms = 4000), at(6000));
    assert_eq!(read(&mut first, &log, 0), "1");
}

#[test]
fn stored_messages_are_returned_before_the_agent_has_caught_up() {
    let mut log = Stored::default();
    log.catch_up = CatchUp::Overdue;
    log.add(stamped(1, 1, |it| it.age_ms = 4000), at(6000));

    assert_eq!(read(&mut subscribe(&log, Some(Start::Last(5)), 7000), &log, 0), "1");
}

#[test]
fn repeated_rumor_arrives_once_in_any_order() {
    let copy =
        |instance| stamped(instance, instance as u64, |it| it.id = Some(MessageId::new("a", 1)));
    let log_with = |instances: &[u128]| {
        let mut log = Stored::default();
        for instance in instances {
            log.add(copy(*instance), at(0));
        }
        log
    };

    let mut first = subscribe(&log_with(&[]), None, 0);
    assert_eq!(read(&mut first, &log_with(&[2]), 0), "2");

    for log in [log_with(&[1, 2]), log_with(&[2, 1])] {
        assert_eq!(read(&mut resume(&log, &first), &log, 0), "");
        assert_eq!(read(&mut subscribe(&log, Some(Start::Last(5)), 0), &log, 0).len(), 1);
    }
}

#[test]
fn skipped_copy_does_not_finish_a_message() {
    let mut log = Stored::default();
    let mut first = subscribe(&log, None, 0);
    for instance in [1, 2] {
        log.add(stamped(instance, 1, |it| it.id = Some(MessageId::new("a", 1))), at(0));
    }
    assert_eq!(read(&mut first, &log, 0), "1");

    first.cursor.passed.remove(&InstanceId(1));
    assert_eq!(read(&mut resume(&log, &first), &log, 0), "1");
}

#[test]
fn id_hides_neither_another_content_nor_a_much_later_message() {
    let with_id = |sequence| stamped(1, sequence, |it| it.id = Some(MessageId::new("a", 1)));
    let mut log = Stored::default();
    let mut reader = subscribe(&log, None, 0);

    log.add(with_id(1), at(0));
    log.add(with_id(2), at(TWO_DAYS / 4));
    log.add(Rumor { payload: "other".into(), ..with_id(3) }, at(TWO_DAYS / 4));
    assert_eq!(read(&mut reader, &log, 0), "1 3");

    log.add(with_id(4), at(TWO_DAYS / 2 + 1));
    assert_eq!(read(&mut reader, &log, 0), "4");
}

#[test]
fn value_arrives_once_and_never_after_a_newer_one() {
    let mut log = Stored::default();
    add_value(&mut log, 3, Some("x".into()));
    let mut first = subscribe(&log, None, 0);
    assert_eq!(read(&mut first, &log, 0), "v3");

    (2..=5).for_each(|counter| add_value_rumor(&mut log, counter - 1, counter));
    add_value(&mut log, 5, Some("x".into()));
    assert_eq!(read(&mut first, &log, 0), "v4 v5");
    assert_eq!(read(&mut subscribe(&log, Some(Start::Last(2)), 0), &log, 0), "v4 v5");

    // An agent that has lost its data may get an older value first.
    let mut restarted = Stored::default();
    add_value(&mut restarted, 4, Some("x".into()));
    assert_eq!(read(&mut resume(&restarted, &first), &restarted, 0), "");
}

#[test]
fn removal_concerns_only_subscribers_of_the_value() {
    let mut log = Stored::default();
    add_value(&mut log, 1, Some("x".into()));
    let mut early = subscribe(&log, None, 0);
    assert_eq!(read(&mut early, &log, 0), "v1");

    add_value(&mut log, 3, None);
    let mut late = subscribe(&log, None, 0);
    assert_eq!([read(&mut early, &log, 0), read(&mut late, &log, 0)], ["removed", ""]);

    add_value_rumor(&mut log, 1, 2);
    assert_eq!([read(&mut early, &log, 0), read(&mut late, &log, 0)], ["", ""]);
}

#[test]
fn values_wait_until_the_agent_has_caught_up() {
    let mut log = Stored::default();
    log.catch_up = CatchUp::Running;
    add_value(&mut log, 1, Some("from the disk".into()));
    let mut first = subscribe(&log, None, 0);
    assert_eq!(read(&mut first, &log, 0), "");

    add_value(&mut log, 2, Some("x".into()));
    log.catch_up = CatchUp::Complete;
    assert_eq!(read(&mut first, &log, 0), "v2");
}

#[test]
fn once_ends_with_the_messages_of_its_start() {
    let mut log = log_of(&[1, 2]);
    add_value(&mut log, 7, Some("x".into()));
    let start = Some(Start::Last(u64::MAX));
    let request = v1::ListenRequest { start, once: true, values: true, ..<_>::default() };
    let mut once = Subscription::new(request, &log, at(0)).unwrap();

    log.add(rumor(3, "news"), at(0));
    assert_eq!(read(&mut once, &log, 0), "1 2 v7 end");
}

#[test]
fn value_that_was_replaced_meanwhile_is_skipped() {
    let mut log = Stored::default();
    let away = subscribe(&log, None, 0);

    (1..=3).for_each(|counter| add_value_rumor(&mut log, counter, counter));
    add_value(&mut log, 3, Some("x".into()));
    assert_eq!(read(&mut resume(&log, &away), &log, 0), "v3");
}

/// A subscriber that tracks its values, and has version 5.
fn track(log: &Stored, topics: Vec<String>) -> Subscription {
    let mut cursor = Cursor { topics, ..Cursor::default() };
    cursor.note_value("news", Version::new(5, 0).to_number());

    let start = Some(Start::Cursor(cursor.encode()));
    let request = v1::ListenRequest { start, values: true, tracks_values: true, ..<_>::default() };
    Subscription::new(request, log, at(0)).unwrap()
}

#[test]
fn subscriber_ends_up_with_the_value_of_a_current_agent() {
    for (counter, expected) in [(Some(5), ""), (Some(3), "v3"), (None, "removed")] {
        let mut log = Stored::default();
        if let Some(counter) = counter {
            add_value(&mut log, counter, Some("x".into()));
        }
        let mut subscription = track(&log, vec!["news".into()]);
        assert_eq!(read(&mut subscription, &log, 0), "");

        log.is_current = true;
        assert_eq!(read(&mut subscription, &log, 0), expected);
    }
}

#[test]
fn place_of_an_earlier_version_learns_its_topics() {
    let mut log = Stored::default();
    add_value(&mut log, 5, Some("x".into()));

    let cursor = Cursor::decode(&track(&log, Vec::new()).take_event(&log, 0).cursor).unwrap();
    assert_eq!((cursor.topics, cursor.values.len()), (vec!["news".into()], 0));
}

#[test]
fn agent_that_has_forgotten_all_values_only_warns() {
    let mut log = Stored::default();
    log.is_current = true;
    log.is_volatile = true;
    let mut subscription = track(&log, vec!["news".into()]);

    let event = subscription.step(&log, 0).unwrap();
    assert_eq!((event.kept_values, event.rumors.len()), (1, 0));
    assert!(!subscription.has_work(&log));

    add_value(&mut log, 3, Some("x".into()));
    assert_eq!(read(&mut subscription, &log, 0), "v3");
}

#[test]
fn place_of_an_earlier_version_hears_of_values_that_are_gone() {
    let mut log = Stored::default();
    log.is_current = true;
    let mut subscription = track(&log, Vec::new());

    assert_eq!(subscription.step(&log, 0).unwrap().kept_values, 1);
    assert!(!subscription.has_work(&log));

    add_value(&mut log, 5, None);
    assert_eq!(track(&log, Vec::new()).step(&log, 0), None);
}

#[test]
fn agent_that_was_frozen_passes_on_only_the_current_value() {
    let mut log = Stored::default();
    let mut subscription = track(&log, vec!["news".into()]);
    assert_eq!(read(&mut subscription, &log, 0), "");

    log.expire(0);
    for sequence in 1..=3 {
        let version = Some(Version::new(5 + sequence, 0));
        log.add(stamped(1, sequence, |it| it.version = version), at(7_000));
    }
    assert_eq!(read(&mut subscription, &log, 0), "");

    add_value(&mut log, 8, Some("x".into()));
    assert_eq!(read(&mut subscription, &log, 0), "v8");
}

#[test]
fn repeated_block_brings_only_its_new_messages() {
    let block = |instance, first_id, texts: [&'static str; 3]| {
        let first = stamped(instance, 1, |it| it.id = Some(MessageId::new("a", first_id)));
        let (topic, payload) =
            Block::pack(&first.topic, &texts.map(Bytes::from), 100).next().unwrap();
        Rumor { topic, payload, ..first }
    };
    let mut log = Stored::default();
    log.add(block(1, 1, ["a", "b", "c"]), at(0));

    let mut subscription = subscribe(&log, Some(Start::Last(2)), 0);
    assert_eq!(read(&mut subscription, &log, 0), "2 3");

    log.add(block(2, 2, ["b", "c", "d"]), at(0));
    assert_eq!(read(&mut subscription, &log, 0), "3");

    log.expire(TWO_DAYS);
    assert!(log.dropped == 6 && log.streams.values().all(|stream| stream.known == stream.gone));
}
