//! Compares each kind of start with a plain list of all messages.

use super::*;
use bytes::Bytes;
use roundelay::{RUMOR_BYTES_MAX, Rumor};
use roundelay_client::api::cursor::sequences;
use roundelay_fuzz::{Random, check};
use std::{collections::BTreeSet, sync::LazyLock};

const TOPICS: [&str; 3] = ["a", "b", "files"];
const HOUR_MS: u64 = 3_600_000;

/// Three of these fill the log, and the small messages move to the reserve.
static FILE: LazyLock<Bytes> = LazyLock::new(|| vec![0; RUMOR_BYTES_MAX * 3 / 4].into());

type Id = (u128, u64);

struct Message {
    id: Id,
    topic: &'static str,
    time_ms: u64,
    /// False if the agent has only heard that the message is gone, and so does not know its topic.
    has_arrived: bool,
}

#[derive(Default)]
struct World {
    log: Stored,
    all: Vec<Message>,
    now_ms: u64,
}

/// The result of a call.
#[derive(Default)]
struct Reading {
    messages: BTreeSet<Id>,
    has_gap: bool,
    cursor: Bytes,
    end: Bytes,
}

impl World {
    fn now(&self) -> Now {
        Now { boot_ms: self.now_ms, wall_ms: self.now_ms }
    }

    fn publish_some(&mut self, random: &mut Random, has_unknown_topics: bool) {
        for _ in 0..random.below(80) {
            self.now_ms += random.pick(&[1, 1, 1, 1, 1, 1, 1, HOUR_MS, 3 * HOUR_MS]);
            let has_arrived = !has_unknown_topics || random.below(30) > 0;
            self.publish(random.pick(&[1, 2]), random.pick(&TOPICS), has_arrived);
        }
        self.now_ms += 1;
    }

    fn publish(&mut self, instance: u128, topic: &'static str, has_arrived: bool) {
        let payload = if topic == "files" { FILE.clone() } else { Bytes::new() };
        let last = self.all.iter().rev().find(|it| it.id.0 == instance).map_or(0, |it| it.id.1);
        let sequence = last + sequences(u64::MAX / 2, payload.len()).count() as u64;
        let life = InstanceId(instance);

        if has_arrived {
            let topic = Topic::new(topic).unwrap();
            let rumor = Rumor { origin: "web1".into(), life, sequence, hops: 1, topic, payload };
            self.log.add(rumor, self.now());
        } else {
            self.log.settle(life, sequence, self.now(), String::new);
        }
        self.all.push(Message {
            id: (instance, sequence),
            topic,
            time_ms: self.now_ms,
            has_arrived,
        });
    }

    fn is_stored(&self, message: &Message) -> bool {
        self.log.entries().any(|it| (it.instance().0, it.sequence()) == message.id)
    }

    /// Reads at most this many events after the first one.
    fn read(&self, request: v1::ListenRequest, events_max: usize) -> Reading {
        let request = v1::ListenRequest { once: true, ..request };
        let mut subscription = Subscription::new(request, &self.log, self.now()).unwrap();
        assert!(subscription.knows_end(&self.log));

        let first = subscription.take_event(&self.log, self.now_ms);
        let mut reading = Reading { end: first.end.clone(), ..Reading::default() };
        let rest = std::iter::from_fn(|| {
            (!subscription.is_complete).then(|| subscription.step(&self.log, self.now_ms))
        });

        for event in [first].into_iter().chain(rest.flatten().take(events_max)) {
            for rumor in &event.rumors {
                let instance = u128::from_be_bytes(rumor.instance[..].try_into().unwrap());
                assert!(reading.messages.insert((instance, rumor.sequence)), "a repetition");
            }
            reading.has_gap |= event.is_incomplete || !event.gaps.is_empty();
            reading.cursor = event.cursor;
        }
        reading
    }

    /// Checks a reading against the messages that its reader has asked for, on any topic.
    fn compare<'a>(
        &self,
        reading: &Reading,
        topic: &str,
        asked: impl Iterator<Item = &'a Message>,
    ) {
        let (stored, gone): (Vec<_>, Vec<_>) = asked.partition(|it| self.is_stored(it));
        let expected = stored.iter().filter(|it| it.topic == topic).map(|it| it.id);
        assert_eq!(reading.messages, expected.collect());

        let has_lost = gone.iter().any(|it| it.topic == topic);
        let knows_topics = gone.iter().all(|it| it.has_arrived);
        assert!(reading.has_gap || !has_lost, "a gap is missed");
        assert!(!reading.has_gap || has_lost || !knows_topics, "a gap is invented");
    }
}

fn request(topic: &str, start: Option<Start>) -> v1::ListenRequest {
    v1::ListenRequest { topics: Some(Topics::Topic(topic.into())), start, ..<_>::default() }
}

#[test]
fn fuzz_new_readers_hear_of_their_own_gaps() {
    check(200, |random| {
        let mut world = World::default();
        let has_unknown_topics = random.below(3) == 0;
        world.publish_some(random, has_unknown_topics);
        let topic = random.pick(&TOPICS);

        let age_ms = random.below(world.now_ms as usize + 1) as u64;
        let reading = world.read(request(topic, Some(Start::SinceMs(age_ms))), usize::MAX);
        let recent = world.all.iter().filter(|it| it.time_ms + age_ms >= world.now_ms);
        world.compare(&reading, topic, recent);

        for count in [None, Some(1 + random.below(8))] {
            let start = count.map(|count| Start::Last(count as u64));
            let reading = world.read(request(topic, start), usize::MAX);

            let stored = world.all.iter().filter(|it| it.topic == topic && world.is_stored(it));
            let first = stored.rev().take(count.unwrap_or(usize::MAX)).last();
            let first_ms = first.map_or(world.now_ms, |it| it.time_ms);
            world.compare(&reading, topic, world.all.iter().filter(|it| it.time_ms >= first_ms));
        }
    });
}

#[test]
fn fuzz_resumed_readers_hear_of_their_own_gaps_and_keep_their_end() {
    check(200, |random| {
        let mut world = World::default();
        let has_unknown_topics = random.below(3) == 0;
        let topic = random.pick(&TOPICS);
        let resume =
            |earlier: &Reading| request(topic, Some(Start::Cursor(earlier.cursor.clone())));

        world.publish_some(random, has_unknown_topics);
        let mut run = world.read(request(topic, Some(Start::Last(0))), usize::MAX);

        for _ in 0..3 {
            let start = world.all.len();
            world.publish_some(random, has_unknown_topics);
            let end = world.all.len();

            // The connection fails before the first message, and further ones arrive meanwhile.
            let interrupted = world.read(resume(&run), 0);
            world.publish_some(random, has_unknown_topics);
            let rest = v1::ListenRequest { end: interrupted.end.clone(), ..resume(&interrupted) };
            run = world.read(rest, usize::MAX);
            world.compare(&run, topic, world.all[start..end].iter());

            run = world.read(resume(&run), usize::MAX);
            world.compare(&run, topic, world.all[end..].iter());
        }
    });
}

#[test]
fn too_many_topics_make_a_possible_gap() {
    for (topics, has_gap) in [(1024, false), (1025, true)] {
        let mut world = World::default();
        let away = world.read(request("a", None), usize::MAX);

        for number in 0..topics {
            world.publish(1, format!("topic{number}").leak(), true);
        }
        world.log.expire(48 * HOUR_MS);
        let back = world.read(request("a", Some(Start::Cursor(away.cursor))), usize::MAX);
        assert_eq!(back.has_gap, has_gap);
    }
}

#[test]
fn earlier_lines_with_the_same_time_are_no_gap() {
    let mut world = World::default();
    (0..4).for_each(|_| world.publish(1, "files", true));

    let reading = world.read(request("files", None), usize::MAX);
    assert_eq!((reading.messages.len(), reading.has_gap), (2, false));
}
