//! The named subscribers of this machine, and how far each has got.

use super::rumor_log::{AGE_MAX, Entry, Stored};
use roundelay_client::api::{
    cursor::Cursor,
    invalid, topic,
    v1::{
        self,
        listen_request::{Start, Topics},
    },
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use tonic::Status;

/// Beyond this number, a new subscriber replaces the one that has been silent longest.
const SUBSCRIBERS_MAX: usize = 200;
/// A subscriber that does not report for this long has stopped.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// The lag is counted among this many of the last messages.
const EXAMINED_MAX: usize = 5000;

type ByName = BTreeMap<String, Arc<Subscriber>>;

#[derive(Default)]
pub(crate) struct Subscribers(Mutex<ByName>);

pub(crate) struct Subscriber {
    pub(crate) place: Place,
    pub(crate) reported: Instant,
}

pub(crate) enum Place {
    Rumors { topics: Option<Topics>, cursor: Cursor },
    Order { next: u64 },
}

/// The number of stored messages that a subscriber has not finished.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Lag {
    Exactly(u64),
    AtLeast(u64),
}

impl Subscribers {
    pub(crate) fn note(&self, progress: v1::Progress) -> Result<(), Status> {
        let v1::Progress { name, listen, next } = progress;
        topic(&name)
            .map_err(|_| invalid("a name must have 1 to 255 bytes and no control characters"))?;
        let place = listen.map_or(Ok(Place::Order { next }), Place::of_rumors)?;

        let mut all = self.by_name();
        all.insert(name, Arc::new(Subscriber { place, reported: Instant::now() }));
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
        Ok(Self::Rumors { topics, cursor: Cursor { passed, ..Cursor::default() } })
    }

    /// `position` is that of the last ordered message.
    pub(crate) fn lag(&self, rumors: &Stored, position: u64) -> Lag {
        let (topics, cursor) = match self {
            Self::Order { next } => {
                return Lag::Exactly((position + 1).saturating_sub(*next.max(&1)));
            }
            Self::Rumors { topics, cursor } => (topics, cursor),
        };

        let is_wanted =
            |entry: &Entry| topics.as_ref().is_none_or(|it| it.matches(entry.topic.as_str()));
        let mut unpassed = rumors
            .starting_at(0)
            .rev()
            .map(|(_, it)| Some(it).filter(|it| !it.is_passed_by(cursor)));
        let examined = unpassed.by_ref().take(EXAMINED_MAX).flatten();
        let count =
            examined.filter(|entry| is_wanted(entry) && !entry.is_repetition).count() as u64;

        if unpassed.next().flatten().is_some() { Lag::AtLeast(count) } else { Lag::Exactly(count) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subscribers_are_limited() {
        let subscribers = Subscribers::default();
        for number in 0..=SUBSCRIBERS_MAX {
            subscribers
                .note(v1::Progress { name: number.to_string(), listen: None, next: 3 })
                .unwrap();
        }

        let all = subscribers.list();
        assert!(all.len() <= SUBSCRIBERS_MAX && !all.contains_key("0"));
        assert_eq!(all["200"].place.lag(&Stored::default(), 10), Lag::Exactly(8));
        assert!(subscribers.note(v1::Progress::default()).is_err());
    }
}
