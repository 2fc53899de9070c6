use super::*;
use bytes::Bytes;
use roundelay::{RUMOR_BYTES_MAX, Rumor, Topic};

const TWO_DAYS: u64 = 48 * 3_600_000;

fn rumor(sequence: u64, topic: &str) -> Rumor {
    let topic = Topic::new(topic).unwrap();
    let payload = Bytes::new();
    Rumor { origin: "web1".into(), life: InstanceId(1), sequence, hops: 1, topic, payload }
}

fn log_of(sequences: &[u64]) -> Stored {
    let mut log = Stored::default();
    for sequence in sequences {
        log.add(rumor(*sequence, "news"), 0);
    }
    log
}

fn subscribe(log: &Stored, start: Option<Start>, now_ms: u64) -> Subscription {
    let topics = Some(Topics::Topic("news".into()));
    Subscription::new(v1::ListenRequest { topics, start, ..<_>::default() }, log, now_ms).unwrap()
}

fn resume(log: &Stored, earlier: &Subscription) -> Subscription {
    subscribe(log, Some(Start::Cursor(earlier.cursor.encode())), 0)
}

/// The sequence numbers and gaps that a subscriber receives now.
fn read(subscription: &mut Subscription, log: &Stored, now_ms: u64) -> String {
    let mut words = Vec::new();
    while let Some(event) = subscription.step(log, now_ms) {
        words.extend(event.gaps.iter().map(|gap| format!("({} gone)", gap.count)));
        words.extend(event.rumors.iter().map(|rumor| rumor.sequence.to_string()));
    }
    words.join(" ")
}

#[test]
fn cursor_survives_reordering() {
    let mut log = log_of(&[1]);
    let mut first = subscribe(&log, None, 0);
    log.add(rumor(3, "news"), 0);
    assert_eq!(read(&mut first, &log, 0), "3");

    let restarted = log_of(&[4, 3, 2, 1]);
    assert_eq!(read(&mut resume(&restarted, &first), &restarted, 0), "4 2");
}

#[test]
fn expired_and_lost_rumors_are_reported_once() {
    let away = subscribe(&log_of(&[1]), None, 0);
    let mut log = log_of(&[1, 2, 3]);
    log.add(rumor(4, "news"), TWO_DAYS);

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
        log.add(Rumor { payload: payload.clone(), ..rumor(sequence, "news") }, 0);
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
        log.add(Rumor { payload: payload.clone(), ..rumor(sequence, "files") }, 0);
    }
    log.add(rumor(3282, "news"), 0);

    assert_eq!(read(&mut slow, &log, 0), "(1093 gone) 1 2 3282");
    assert_eq!(read(&mut subscribe(&log, Some(Start::Last(2)), 0), &log, 0), "2 3282");
}

#[test]
fn earlier_rumors_are_selected_by_age_or_count() {
    let mut log = Stored::default();
    for (sequence, topic) in (1..).zip(["news", "news", "other", "news", "other"]) {
        log.add(rumor(sequence, topic), sequence * 100);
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
    assert_eq!(read(&mut resume(&log, &fifo), &log, 0), "4 3 6");

    log.add(rumor(2, "other"), 0);
    assert_eq!(read(&mut fifo, &log, 0), "3 4");
    assert_eq!(read(&mut fifo, &log, FIFO_MS), "(1 gone) 6");

    log.add(rumor(5, "news"), 0);
    assert_eq!(read(&mut fifo, &log, FIFO_MS), "");
}

#[test]
fn cursor_omits_expired_instances() {
    let mut log = Stored::default();
    for instance in 1..2000 {
        log.add(Rumor { life: InstanceId(instance), ..rumor(1, "news") }, 0);
    }

    let mut first = subscribe(&log, None, 0);
    log.add(Rumor { life: InstanceId(2000), ..rumor(1, "news") }, TWO_DAYS);
    assert_eq!(read(&mut first, &log, 0), "1");
    assert_eq!(first.cursor.passed.len(), INSTANCES_MAX);

    log.add(rumor(2, "news"), TWO_DAYS);
    assert_eq!(read(&mut resume(&log, &first), &log, 0), "2");
}
