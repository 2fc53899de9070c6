//! Values, and the stamps of rumors.

use super::*;
use roundelay_core::{
    gossip::{Content, Origin, Rumor, Stamp, Topic, Version},
    id::MessageId,
    values::{self, Base, Batch, Change, Round, Step, Summary, VALUE_BYTES_MAX, Value},
};

impl Random {
    pub(super) fn values(&mut self) -> values::Message {
        let [request, number, hash] = self.numbers();
        let instance = self.instance();
        let summary = Summary::new(instance, number, hash, self.flag());

        match self.below(16) {
            11.. => values::Message::Sequence { view: number, step: self.value_step(request) },
            0 => values::Message::Summary { summary, answer: self.flag() },
            1 => values::Message::Confirm(summary),
            6 => values::Message::Leaving(summary),
            7 => values::Message::Kept(summary),
            8 => values::Message::Exchange { request, view: number, summary },
            9 => values::Message::Exchanged {
                request,
                summary: self.maybe(|_| summary),
                is_saved: self.flag(),
                is_complete: self.flag(),
            },
            10 => values::Message::Stale { summary, answer: self.flag() },
            2 => values::Message::Ask { request, instance, after: number },
            3 => {
                let versions = self.list(0..=5, |random| (random.topic(), random.version()));
                values::Message::Changes { request, last: number, versions }
            }
            4 => values::Message::Want { request, topics: self.list(0..=5, Self::topic) },
            _ => {
                let values = self.list(0..=5, |random| random.retained().into());
                values::Message::Values { request, covered: number, values }
            }
        }
    }

    fn value_step(&mut self, round: u64) -> Step {
        let values = self.list(0..=5, |random| random.retained().into());

        match self.below(7) {
            0 => {
                let change = |value| {
                    let base = self.maybe(|it| Base::of(it.maybe(Self::version)));
                    let base = base.or_else(|| self.maybe(Self::version).map(Base::Since));
                    Change { value, base: base.unwrap_or(Base::Any) }
                };
                Step::Submit { number: round, changes: values.into_iter().map(change).collect() }
            }
            1 => Step::Decline,
            2 => Step::Collect,
            3 => {
                let [group, view] = self.numbers();
                let batch = Batch { group, round: Round { view, number: round }, values };
                Step::Collected(self.flag().then_some(batch))
            }
            4 => {
                let outcomes = self.maybe(|it| it.list(0..=5, Self::value_outcome));
                Step::Propose { round, values: self.flag().then_some(values), outcomes }
            }
            5 => Step::Accept { round, is_saved: self.flag() },
            _ => Step::Commit(round),
        }
    }

    fn value_outcome(&mut self) -> values::Outcome {
        use values::{Outcome, Refusal};

        match self.below(7) {
            0 => Outcome::Done { version: self.version(), had_value: self.flag() },
            1 => Outcome::Repeated(self.version()),
            2 => Outcome::Moved { version: self.maybe(Self::version), has_value: self.flag() },
            3 => Outcome::Refused(Refusal::TooLarge),
            4 => Outcome::Refused(Refusal::TooMany),
            5 => Outcome::Refused(Refusal::Full),
            _ => Outcome::Unknown,
        }
    }

    pub(super) fn stamp(&mut self) -> Stamp {
        let mut stamp = Stamp::default();
        [stamp.time_ms, stamp.age_ms] = self.numbers();
        stamp.id = self.maybe(|random| MessageId::from_raw(random.number(), random.number()));
        stamp.version = self.maybe(Self::version);
        stamp.is_removal = self.flag();
        stamp
    }

    fn version(&mut self) -> Version {
        Version::new(self.number() >> 1, self.number())
    }

    fn retained(&mut self) -> Value {
        let payload = self.maybe(Self::payload);
        Value::new(self.topic(), self.version(), self.name(), self.number(), payload)
    }
}

/// Topics compare without their stamps, so the tests of whole messages cannot see a lost one.
#[test]
fn fuzz_stamps_survive_encoding() {
    random::check(1_000, |random| {
        let stamp = random.stamp();
        let topic = random.topic().with_stamp(stamp);
        let payload = Bytes::from("x");
        let origin = Origin { node: random.id(), life: random.instance() };
        let rumor = |content| Rumor { origin, sequence: 2, hops: 1, content };

        let whole = rumor(Content::User { topic: topic.clone(), payload: payload.clone() });
        let said =
            vec![(1, Topic::default(), payload.clone()), (1, topic.clone(), payload.clone())];
        for message in [
            gossip::Message::Rumor(rumor(Content::Piece { index: 1, count: 2, topic, payload })),
            gossip::Message::Delegated { level: 1, rumor: whole.clone() },
            gossip::Message::Rumor(whole),
            gossip::Message::Rumors { origin, first: 1, said },
        ] {
            assert_eq!(last_topic(&Message::Gossip(message)).stamp(), Some(&stamp));
        }
    });
}

/// The last topic in a message that was encoded and decoded.
fn last_topic(message: &Message) -> Topic {
    let mut frame = BytesMut::new();
    encode_in_parts(message, &mut frame);
    let entry = messages(frame.freeze()).next().unwrap().unwrap();

    let Some(Message::Gossip(message)) = decode(entry).unwrap() else { panic!("{message:?}") };
    match message {
        gossip::Message::Rumors { mut said, .. } => said.pop().unwrap().1,
        gossip::Message::Rumor(rumor) | gossip::Message::Delegated { rumor, .. } => {
            let (Content::User { topic, .. } | Content::Piece { topic, .. }) = rumor.content else {
                panic!("{rumor:?}")
            };
            topic
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn impossible_values_are_errors() {
    let version = |counter| Some(v1::Version { counter, writer: 1 });
    let valid = v1::TopicValue {
        topic: "config".into(),
        version: version(1),
        origin: "web1".into(),
        ..<_>::default()
    };
    let too_large = Some(vec![0; VALUE_BYTES_MAX + 1].into());

    for (value, field) in [
        (v1::TopicValue { topic: String::new(), ..valid.clone() }, "topic"),
        (v1::TopicValue { version: None, ..valid.clone() }, "version"),
        (v1::TopicValue { version: version(u64::MAX), ..valid.clone() }, "version"),
        (v1::TopicValue { payload: too_large, ..valid }, "size of a value"),
    ] {
        let body = v1::values::Body::List(v1::ValueList { covered: 1, values: vec![value] });
        let message = v1::message::Kind::Values(v1::Values { request: 1, body: Some(body) });
        assert_eq!(decode_kind(message), Err(WireError::Field(field)));
    }
}
