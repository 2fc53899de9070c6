//! The form of a topic in recordings: its text, as in earlier versions. A stamp follows on a second line, and the
//! ends of a block after tabs.

use super::Topic;
use crate::{
    gossip::{Stamp, Version},
    id::MessageId,
};
use alloc::{format, string::String, vec::Vec};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

impl Serialize for Topic {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let stamp = self.stamp().map_or_default(write_stamp);
        let ends: Vec<_> = self.ends().iter().map(|end| format!("\t{end}")).collect();
        to.serialize_str(&[self.as_str(), &stamp, &ends.concat()].concat())
    }
}

impl<'de> Deserialize<'de> for Topic {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        read(&String::deserialize(from)?).ok_or_else(|| D::Error::custom("not a topic"))
    }
}

fn write_stamp(&Stamp { time_ms, age_ms, id, version, is_removal }: &Stamp) -> String {
    let id = write_pair(id.map(|id| (id.series, id.number)));
    let version = write_pair(version.map(|version| (version.counter(), version.writer())));
    format!("\n{time_ms} {age_ms} {id} {version} {is_removal}")
}

fn read(text: &str) -> Option<Topic> {
    let mut fields = text.split('\t');
    let topic = read_stamped(fields.next()?)?;

    let ends = fields.map(|end| end.parse().ok()).collect::<Option<_>>()?;
    Some(topic.with(topic.stamp().copied(), ends))
}

fn read_stamped(text: &str) -> Option<Topic> {
    let Some((text, stamp)) = text.split_once('\n') else { return Topic::new(text) };
    let words: Vec<&str> = stamp.split(' ').collect();
    let [time_ms, age_ms, id, version, is_removal] = words[..] else { return None };

    let stamp = Stamp {
        time_ms: time_ms.parse().ok()?,
        age_ms: age_ms.parse().ok()?,
        id: read_pair(id).map(|(series, number)| MessageId::from_raw(series, number)),
        version: read_pair(version).map(|(counter, writer)| Version::new(counter, writer)),
        is_removal: is_removal.parse().ok()?,
    };
    Some(Topic::new(text)?.with_stamp(stamp))
}

fn write_pair(pair: Option<(u64, u64)>) -> String {
    pair.map_or_else(|| "-".into(), |(first, second)| format!("{first}.{second}"))
}

fn read_pair(text: &str) -> Option<(u64, u64)> {
    let (first, second) = text.split_once('.')?;
    first.parse().ok().zip(second.parse().ok())
}

#[cfg(all(test, feature = "recording"))]
mod tests {
    use super::*;

    #[test]
    fn stamp_survives_a_recording() {
        let plain = Topic::new("a b").unwrap();
        assert_eq!(postcard::to_vec(&plain), postcard::to_vec("a b"));

        let id = Some(MessageId::new("order", 7));
        let version = Some(Version::new(u64::MAX, 3));
        let full = Stamp { time_ms: 1, age_ms: 2, id, version, is_removal: true };
        let block = plain.with(Some(full), [0, 7].into());
        for topic in [block, plain.with_stamp(full), plain.with_stamp(Stamp::default()), plain] {
            let read: Topic = postcard::from_bytes(&postcard::to_vec(&topic).unwrap()).unwrap();
            assert_eq!((&read, read.stamp(), read.ends()), (&topic, topic.stamp(), topic.ends()));
        }
    }
}
