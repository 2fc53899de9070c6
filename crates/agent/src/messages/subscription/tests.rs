use super::*;
use bytes::Bytes;
use roundelay::{
    MessageId, Name, RUMOR_BYTES_MAX, Rumor, Stamp,
    core::gossip::Block,
    values::{Value, Version},
};
use roundelay_client::api::cursor::RumorId;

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

    log.settle(InstanceId(1), 7, at(0), String::new);
    assert_eq!(read(&mut back, &log, 0), "(3 gone)");
    assert_eq!(read(&mut resume(&log, &back), &log, 0), "");
    assert_eq!(read(&mut subscribe(&log, None, 0), &log, 0), "");
}

#[test]
fn gap_says_whether_it_is_known_to_be_on_the_topic() {
    let away = subscribe(&log_of(&[]), None, 0);
    let is_on_topic = |log: &Stored| resume(log, &away).step(log, 0).unwrap().gaps[0].is_on_topic;

    let mut log = log_of(&[1]);
    log.expire(TWO_DAYS);
    assert!(is_on_topic(&log));

    log.settle(InstanceId(1), 2, at(0), String::new);
    assert!(!is_on_topic(&log));
}

#[test]
fn log_holds_two_of_the_largest_rumors() {
    let mut log = Stored::default();
    let mut slow = subscribe(&log, None, 0);
    let payload = Bytes::from(vec![0; RUMOR_BYTES_MAX]);
    for sequence in [1093, 2186, 3279] {
        log.add(Rumor { payload: payload.clone(), ..rumor(sequence, "news") }, at(0));
    }
    log.settle(InstanceId(1), 3279, at(0), String::new);

    assert_eq!(read(&mut slow, &log, 0), "(1093 gone) 2186 3279");
}

#[test]
fn rumor_that_expires_in_the_backlog_is_reported() {
    let mut log = log_of(&[1, 2, 3]);
    let mut slow = subscribe(&log, Some(Start::Last(3)), 0);
    assert_eq!(slow.step(&log, 0).unwrap().rumors.len(), 1);

    log.add(rumor(4, "news"), at(TWO_DAYS));
    assert_eq!(read(&mut slow, &log, 0), "(2 gone) 4");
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

    assert_eq!(read(&mut slow, &log, 0), "1 2 3282");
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
fn resumed_fifo_gets_a_message_after_another_topic_once() {
    let away = subscribe(&log_of(&[]), None, 0);
    let log = alternating(4);

    let mut fifo = Subscription { is_fifo: true, ..resume(&log, &away) };
    assert_eq!(read(&mut fifo, &log, 0), "1 3");

    let mut fifo = Subscription { is_fifo: true, batch: 10, ..resume(&log, &away) };
    assert_eq!(read(&mut fifo, &log, 0), "1 3");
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
    log.settle(InstanceId(1), 9, at(0), String::new);
    assert_eq!(read(&mut resume(&log, &first), &log, 0), "(7 gone) 9");
    assert_eq!(read(&mut first, &log, 0), "9");

    log.catch_up = CatchUp::Complete;
    assert_eq!(read(&mut first, &log, 0), "");
    log.add(stamped(2, 1, |it| it.age_ms = 4000), at(6000));
    assert_eq!(read(&mut first, &log, 0), "1");
}

/// The log of an agent that has just started.
fn catching_up() -> Stored {
    let mut log = Stored::default();
    log.catch_up = CatchUp::Running;
    log
}

/// One of the largest rumors, which other agents have stored for this time. It takes 1093 sequence numbers.
fn huge(sequence: u64, age_ms: u64) -> Rumor {
    let payload = Bytes::from(vec![0; RUMOR_BYTES_MAX]);
    Rumor { payload, ..stamped(1, sequence, |it| it.age_ms = age_ms) }
}

#[test]
fn early_subscriber_hears_of_displaced_messages() {
    let mut log = catching_up();
    let mut slow = subscribe(&log, None, 5000);
    for sequence in [1093, 2186, 3279] {
        log.add(huge(sequence, 0), at(6000));
    }

    assert_eq!(read(&mut slow, &log, 6000), "(1093 gone) 2186 3279");
}

#[test]
fn early_subscriber_hears_of_a_loss_after_a_new_message() {
    let mut log = catching_up();
    let mut reader = subscribe(&log, None, 5000);
    log.add(rumor(1, "news"), at(6000));
    log.settle(InstanceId(1), 3, at(6000), String::new);

    assert_eq!(read(&mut reader, &log, 6000), "(2 gone) 1");
}

#[test]
fn early_subscriber_hears_of_messages_that_other_agents_have_displaced() {
    let mut log = catching_up();
    let mut reader = subscribe(&log, None, 5000);
    log.settle(InstanceId(1), 1093, at(6000), String::new);
    assert_eq!(read(&mut reader, &log, 9000), "");

    for sequence in [2186, 3279] {
        log.add(huge(sequence, 1000), at(9000));
    }
    assert_eq!(read(&mut reader, &log, 9000), "2186 3279");

    log.catch_up = CatchUp::Complete;
    assert_eq!(read(&mut reader, &log, 9000), "(1093 gone)");
}

#[test]
fn early_subscriber_that_stops_hears_of_its_gap_when_it_resumes() {
    let mut log = catching_up();
    let mut reader = subscribe(&log, None, 5000);
    log.settle(InstanceId(1), 3, at(6000), String::new);
    assert_eq!(read(&mut reader, &log, 9000), "");

    let start = Start::Cursor(reader.take_event(&log, 9000).cursor);
    assert_eq!(read(&mut subscribe(&log, Some(start), 9000), &log, 9000), "(3 gone)");
}

#[test]
fn old_loss_makes_no_later_period_incomplete() {
    let mut log = catching_up();
    log.settle(InstanceId(1), 3, at(0), String::new);
    assert!(!is_incomplete(&log, TWO_DAYS, 2 * TWO_DAYS));

    // An agent without readers notices a loss late.
    log.catch_up = CatchUp::Complete;
    log.add(rumor(5, "news"), at(1000));
    log.settle(InstanceId(1), 5, at(9000), String::new);
    assert!(is_incomplete(&log, 8000, 9000) && !is_incomplete(&log, 7999, 9000));
}

fn is_incomplete(log: &Stored, age_ms: u64, now_ms: u64) -> bool {
    subscribe(log, Some(Start::SinceMs(age_ms)), now_ms).take_event(log, now_ms).is_incomplete
}

#[test]
fn period_is_incomplete_if_it_had_a_message_on_its_topic() {
    let mut log = log_of(&[1]);
    log.add(rumor(2, "other"), at(1000));
    assert!(!is_incomplete(&log, u64::MAX, 1000));

    log.expire(TWO_DAYS);
    assert!(is_incomplete(&log, TWO_DAYS, TWO_DAYS));
    assert!(!is_incomplete(&log, TWO_DAYS - 1, TWO_DAYS));

    log.settle(InstanceId(1), 3, at(TWO_DAYS), String::new);
    assert!(is_incomplete(&log, 1000, TWO_DAYS + 1000));
    assert!(!is_incomplete(&log, 1000, TWO_DAYS + 1001));
}

#[test]
fn period_is_incomplete_if_other_agents_may_have_dropped_its_messages() {
    let mut log = catching_up();
    log.settle(InstanceId(1), 1093, at(0), String::new);
    assert!(is_incomplete(&log, TWO_DAYS, 0) && !is_incomplete(&log, TWO_DAYS / 2, 0));

    for sequence in [2186, 3279] {
        log.add(huge(sequence, 1000), at(0));
    }
    assert!(is_incomplete(&log, 1000, 0) && !is_incomplete(&log, 999, 0));
}

#[test]
fn value_may_be_old_unless_its_agent_is_current() {
    for is_current in [false, true] {
        let mut log = log_of(&[1]);
        log.is_current = is_current;
        add_value(&mut log, 1, Some("x".into()));

        let mut reader = Subscription { batch: 2, ..subscribe(&log, Some(Start::Last(1)), 0) };
        let rumors = reader.step(&log, 0).unwrap().rumors;
        assert!(rumors.iter().map(|it| it.may_be_old).eq([false, !is_current]));
    }
}

/// The blocks of a pipe whose lines are their sequence numbers.
fn piped(count: u64) -> Vec<Rumor> {
    let lines: Vec<Bytes> = (1..=count).map(|line| line.to_string().into()).collect();
    let topic = Topic::new("news").unwrap();

    let blocks = Block::pack(&topic, &lines, usize::MAX).zip((1..).step_by(Block::MESSAGES_MAX));
    blocks
        .map(|((topic, payload), first)| Rumor { topic, payload, ..rumor(first, "news") })
        .collect()
}

#[test]
fn blocks_have_each_line_once_and_in_order() {
    let mut log = Stored::default();
    piped(1000).into_iter().rev().for_each(|block| log.add(block, at(0)));

    for (start, is_fifo, batch, first) in [
        (Start::Last(700), false, 1000, 301),
        (Start::Last(700), false, 100, 301),
        (Start::Cursor(Cursor::default().encode()), true, 7, 1),
    ] {
        let mut reader =
            Subscription { is_fifo, batch, takes_blocks: true, ..subscribe(&log, Some(start), 0) };
        let mut lines = Vec::new();
        while let Some(event) = reader.step(&log, 0) {
            assert!(event.rumors.len() <= 3);
            let before = lines.len();
            lines.extend(event.rumors.into_iter().flat_map(v1::Rumor::into_messages));
            assert!(lines.len() - before <= batch as usize);
        }

        assert!(lines.iter().map(|it| it.sequence).eq(first..=1000));
        assert!(lines.iter().all(|it| it.payload == it.sequence.to_string()));
    }
}

#[test]
fn block_waits_for_fifo_and_resumes_at_any_line() {
    let mut log = Stored::default();
    let mut fifo = Subscription { is_fifo: true, batch: 2, ..subscribe(&log, None, 0) };
    piped(259).into_iter().rev().for_each(|block| log.add(block, at(0)));

    let all: Vec<_> = (1..=259).map(|line| line.to_string()).collect();
    assert_eq!(read(&mut fifo, &log, 0), all.join(" "));

    let passed = fifo.cursor.passed.get_mut(&InstanceId(1)).unwrap();
    passed.remove(7..8);
    passed.remove(255..258);
    assert_eq!(read(&mut resume(&log, &fifo), &log, 0), "7 255 256 257");
}

#[test]
fn start_takes_no_memory_for_each_line() {
    let mut log = Stored::default();
    for block in piped(10_000) {
        log.add(block, at(0));
    }

    assert_eq!(subscribe(&log, Some(Start::SinceMs(1)), 0).backlog.len(), 1);
}

#[test]
fn other_topics_within_a_backlog_are_no_gap() {
    let mut log = log_of(&[1]);
    let payload = Bytes::from(vec![0; RUMOR_BYTES_MAX]);
    let file = |sequence| Rumor { payload: payload.clone(), ..rumor(sequence, "files") };
    log.add(file(1094), at(0));
    log.add(rumor(1095, "news"), at(0));

    let mut slow = subscribe(&log, Some(Start::Last(2)), 0);
    log.add(file(2188), at(0));
    log.add(file(3281), at(0));
    let stopped = subscribe(&log, Some(Start::Cursor(slow.take_event(&log, 0).cursor)), 0);
    for mut reader in [slow, stopped] {
        assert_eq!(read(&mut reader, &log, 0), "1 1095");
    }
}

#[test]
fn reader_that_stops_after_its_backlog_has_passed_the_other_topics() {
    let mut log = alternating(100);
    let mut reader = resume(&log, &subscribe(&log_of(&[]), None, 0));
    let last = (0..50).map(|_| reader.step(&log, 0).unwrap()).last().unwrap();
    assert_eq!(last.rumors[0].sequence, 99);

    // The history joins the ranges of the topic across the other one.
    log.expire(TWO_DAYS);
    assert_eq!(read(&mut subscribe(&log, Some(Start::Cursor(last.cursor)), 0), &log, 0), "");
}

#[test]
fn expired_values_are_a_gap_only_for_a_reader_without_the_table() {
    let mut log = Stored::default();
    let away = subscribe(&log, None, 0);
    (1..=2).for_each(|counter| add_value_rumor(&mut log, counter, counter));
    add_value(&mut log, 2, Some("x".into()));
    log.expire(TWO_DAYS);

    assert_eq!(read(&mut resume(&log, &away), &log, 0), "v2");
    let mut plain = Subscription { last_change: None, ..resume(&log, &away) };
    assert_eq!(read(&mut plain, &log, 0), "(2 gone)");
}

/// Messages on `news` and on another topic in turn.
fn alternating(count: u64) -> Stored {
    let mut log = Stored::default();
    for sequence in 1..=count {
        log.add(rumor(sequence, ["other", "news"][sequence as usize % 2]), at(0));
    }
    log
}

#[test]
fn cursor_does_not_grow_with_a_backlog_between_other_topics() {
    let log = alternating(10_000);
    let away = subscribe(&log_of(&[]), None, 0);

    for reader in [subscribe(&log, Some(Start::SinceMs(1)), 0), resume(&log, &away)] {
        let mut reader = Subscription { batch: 4096, ..reader };
        let mut sequences = Vec::new();
        assert!(reader.take_event(&log, 0).cursor.len() < 100);

        while let Some(event) = reader.step(&log, 0) {
            // A client saves this cursor before it has finished the first message.
            let mut cursor = Cursor::decode(&event.cursor).unwrap();
            for rumor in &event.rumors {
                cursor.rewind(&RumorId::of(rumor).unwrap());
                sequences.push(rumor.sequence);
            }
            assert!(cursor.encode().len() < 1000);
        }
        assert!(sequences.into_iter().eq((1..10_000).step_by(2)));
    }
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
