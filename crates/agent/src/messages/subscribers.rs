//! The named subscribers of this machine, and how far each has got.

use super::rumor_log::{AGE_MAX, Entry, Now, Stored};
use crate::message_log::MessageLog;
use roundelay_client::api::{
    cursor::Cursor,
    invalid, topic,
    v1::{
        self,
        listen_request::{Start, Topics},
    },
};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::Instant;
use tonic::Status;

/// Beyond this number, a new subscriber replaces the one that has been silent longest.
const SUBSCRIBERS_MAX: usize = 200;
/// A subscriber that does not report for this long has stopped.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// The lag is counted among this many of the last messages.
const EXAMINED_MAX: usize = 5000;
/// The reports that date the unfinished ordered messages of one subscriber.
const ARRIVALS_MAX: usize = 100;

type ByName = BTreeMap<String, Arc<Subscriber>>;

#[derive(Default)]
pub(crate) struct Subscribers(Mutex<ByName>);

pub(crate) struct Subscriber {
    pub(crate) place: Place,
    /// The number of messages in a row whose handler has failed.
    pub(crate) skipped: u64,
    /// The number of unfinished messages whose handler has failed.
    pub(crate) failing: u64,
    pub(crate) reported: Instant,
}

pub(crate) enum Place {
    Rumors {
        topics: Option<Topics>,
        cursor: Box<Cursor>,
    },
    /// `arrivals` are unfinished positions, each with the time of the first report that found it.
    Order {
        next: u64,
        arrivals: VecDeque<(u64, u64)>,
    },
}

/// The stored messages that a subscriber has not finished.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Lag {
    pub(crate) count: u64,
    /// Whether there may be more.
    pub(crate) at_least: bool,
    /// Since when the oldest one has waited, in milliseconds since 1970.
    pub(crate) since_ms: Option<u64>,
}

impl Subscribers {
    /// `position` is that of the last ordered message.
    pub(crate) fn note(&self, progress: v1::Progress, position: u64) -> Result<(), Status> {
        let v1::Progress { name, listen, next, skipped, failing } = progress;
        topic(&name)
            .map_err(|_| invalid("a name must have 1 to 255 bytes and no control characters"))?;
        let rumors = listen.map(Place::of_rumors).transpose()?;

        let mut all = self.by_name();
        let place = rumors.unwrap_or_else(|| {
            let before = all.get(&name).map(|it| &it.place);
            Place::of_order(next.max(1), position, Now::read().wall_ms, before)
        });
        let subscriber = Subscriber { place, skipped, failing, reported: Instant::now() };
        all.insert(name, Arc::new(subscriber));
        if all.len() > SUBSCRIBERS_MAX {
            let oldest = all.values().map(|subscriber| subscriber.reported).min();
            all.retain(|_, subscriber| Some(subscriber.reported) != oldest);
        }
        Ok(())
    }

    /// Lists the subscribers. A stopped one stays for as long as messages are stored.
    pub(crate) fn list(&self) -> ByName {
        let mut all = self.by_name();
        all.retain(|_, subscriber| subscriber.reported.elapsed() < AGE_MAX);
        all.clone()
    }

    fn by_name(&self) -> MutexGuard<'_, ByName> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Subscriber {
    pub(crate) fn has_stopped(&self) -> bool {
        self.reported.elapsed() > SILENCE_MAX
    }
}

impl Place {
    fn of_rumors(
        v1::ListenRequest { topics, start, .. }: v1::ListenRequest,
    ) -> Result<Self, Status> {
        topics.as_ref().map_or(Ok(()), Topics::validate).map_err(invalid)?;
        let Some(Start::Cursor(bytes)) = start else {
            return Err(invalid("the report has no cursor"));
        };

        let Cursor { passed, .. } =
            Cursor::decode(&bytes).ok_or_else(|| invalid("the cursor is damaged"))?;
        Ok(Self::Rumors { topics, cursor: Box::new(Cursor { passed, ..Cursor::default() }) })
    }

    fn of_order(next: u64, position: u64, now_ms: u64, before: Option<&Self>) -> Self {
        let mut arrivals = match before {
            Some(Self::Order { arrivals, .. }) => arrivals.clone(),
            _ => VecDeque::new(),
        };
        arrivals.retain(|(arrived, _)| (next..=position).contains(arrived));

        let is_new = arrivals.back().map_or(next <= position, |(last, _)| *last < position);
        if is_new && arrivals.len() < ARRIVALS_MAX {
            arrivals.push_back((position, now_ms));
        }
        Self::Order { next, arrivals }
    }

    pub(crate) fn lag(&self, rumors: &Stored, log: &MessageLog) -> Lag {
        let (topics, cursor) = match self {
            Self::Order { next, arrivals } => {
                let (count, at_least) = log.count_from(*next, EXAMINED_MAX);
                return Lag { count, at_least, since_ms: arrivals.front().map(|(_, ms)| *ms) };
            }
            Self::Rumors { topics, cursor } => (topics, cursor),
        };

        let is_wanted =
            |entry: &Entry<'_>| topics.as_ref().is_none_or(|it| it.matches(entry.topic().as_str()));
        let is_unfinished = |entry: &Entry<'_>| {
            !entry.is_passed_by(cursor) && is_wanted(entry) && !entry.block.is_repetition
        };
        let mut entries = rumors.entries();
        let examined = entries.by_ref().rev().take(EXAMINED_MAX).filter(is_unfinished);
        let mut times: Vec<u64> = examined.map(Entry::own_time_ms).collect();

        // Of a longer backlog, only the oldest message matters.
        let is_longer = entries.next_back().is_some_and(|entry| !entry.is_passed_by(cursor));
        let oldest = if is_longer { entries.find(is_unfinished) } else { None };
        times.extend(oldest.map(Entry::own_time_ms));

        let count = times.len() as u64;
        Lag { count, at_least: oldest.is_some(), since_ms: times.into_iter().min() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay::{InstanceId, Rumor, Stamp, Topic};

    #[test]
    fn clock_of_a_publisher_does_not_age_its_message() {
        let mut stamp = Stamp::default();
        stamp.time_ms = 1;
        let topic = Topic::new("news").unwrap().with_stamp(stamp);
        let rumor = Rumor {
            origin: "web1".into(),
            life: InstanceId(1),
            sequence: 1,
            hops: 1,
            topic,
            payload: "text".into(),
        };

        let mut log = Stored::default();
        log.add(rumor, Now { boot_ms: 0, wall_ms: 900_000 });
        let place = Place::Rumors { topics: None, cursor: Box::default() };
        assert_eq!(place.lag(&log, &MessageLog::default()).since_ms, Some(900_000));
    }

    #[test]
    fn backlog_keeps_its_age_while_the_subscriber_works() {
        let since = |place: &Place| place.lag(&Stored::default(), &MessageLog::default()).since_ms;

        let first = Place::of_order(1, 100, 1000, None);
        let second = Place::of_order(50, 120, 4000, Some(&first));
        let third = Place::of_order(110, 120, 7000, Some(&second));
        let last = Place::of_order(121, 120, 9000, Some(&third));

        assert_eq!([&second, &third, &last].map(since), [Some(1000), Some(4000), None]);
    }

    #[test]
    fn subscribers_are_limited() {
        let subscribers = Subscribers::default();
        for number in 0..=SUBSCRIBERS_MAX {
            subscribers
                .note(v1::Progress { name: number.to_string(), next: 3, ..<_>::default() }, 10)
                .unwrap();
        }

        let all = subscribers.list();
        assert!(all.len() <= SUBSCRIBERS_MAX && !all.contains_key("0"));

        let log = MessageLog::default();
        for position in 1..=10 {
            log.add_relayed(v1::delivery::Kind::Message(v1::Message {
                position,
                ..<_>::default()
            }));
        }
        let lag = all["200"].place.lag(&Stored::default(), &log);
        assert_eq!((lag.count, lag.since_ms.is_some()), (8, true));
        assert!(subscribers.note(v1::Progress::default(), 0).is_err());
    }
}
