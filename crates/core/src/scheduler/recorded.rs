//! The form of jobs, runs and requests in recordings.
//!
//! A recording has neither names nor lengths of fields, and checks each input by its hash. A value that uses no field from after
//! a release therefore keeps the bytes and the hash that it had there.

use super::{Attempt, Definition, Gap, Job, Request};
use core::hash::{Hash, Hasher};

impl Job {
    fn later_fields(&self) -> Option<(&[Definition], &[Gap], u64)> {
        let is_used = !self.definitions.is_empty() || !self.gaps.is_empty() || self.called_ms > 0;
        is_used.then_some((&self.definitions, &self.gaps, self.called_ms))
    }
}

impl Attempt {
    fn later_fields(&self) -> Option<u64> {
        (self.waited_ms > 0).then_some(self.waited_ms)
    }
}

impl Request {
    fn later_fields(&self) -> Option<(Option<u64>, bool)> {
        let is_used = self.max_delay_ms.is_some() || self.repeats || self.retry_delay_ms > 0;
        is_used.then_some((self.max_delay_ms, self.repeats))
    }
}

impl Hash for Job {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.name, &self.attempts, &self.pause, &self.announcement, self.forgotten).hash(state);
        if let Some(fields) = self.later_fields() {
            fields.hash(state);
        }
        if !self.offers.is_empty() {
            self.offers.hash(state);
        }
    }
}

impl Hash for Attempt {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.run, &self.lock, &self.slot, self.is_out_of_turn, self.is_broken, &self.leftover)
            .hash(state);
        if let Some(fields) = self.later_fields() {
            fields.hash(state);
        }
        if let Some(failure) = &self.failure {
            failure.hash(state);
        }
    }
}

impl Hash for Request {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.job, &self.call, &self.timing, self.attempts).hash(state);
        if let Some(fields) = self.later_fields() {
            fields.hash(state);
            if self.retry_delay_ms > 0 {
                self.retry_delay_ms.hash(state);
            }
        }
    }
}

/// Formats with names, such as JSON, use the derived functions.
#[cfg(feature = "serde")]
mod encoding {
    use super::{Attempt, Job, Request};
    use crate::extended::Extended;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    impl Serialize for Job {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            if to.is_human_readable() {
                return Self::serialize(self, to);
            }

            let extended = Extended::new(self.announcement.as_ref(), self.later_fields());
            let offers = (!self.offers.is_empty()).then_some(&self.offers);
            let pause = Extended::new(self.pause.as_ref(), offers);
            (&self.name, &self.attempts, pause, extended, self.forgotten).serialize(to)
        }
    }

    impl<'de> Deserialize<'de> for Job {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            if from.is_human_readable() {
                return Self::deserialize(from);
            }

            let (name, attempts, pause, extended, forgotten) = Deserialize::deserialize(from)?;
            let (announcement, (definitions, gaps, called_ms)) = Extended::split(extended);
            let (pause, offers) = Extended::split(pause);
            Ok(Self {
                name,
                attempts,
                pause,
                announcement,
                forgotten,
                definitions,
                gaps,
                called_ms,
                offers,
            })
        }
    }

    impl Serialize for Attempt {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            if to.is_human_readable() {
                return Self::serialize(self, to);
            }

            let extended = Extended::new(self.leftover.as_ref(), self.later_fields());
            let failure = self.failure.is_some().then_some(&self.failure);
            let slot = Extended::new(self.slot.as_ref(), failure);
            (&self.run, &self.lock, slot, self.is_out_of_turn, self.is_broken, extended)
                .serialize(to)
        }
    }

    impl<'de> Deserialize<'de> for Attempt {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            if from.is_human_readable() {
                return Self::deserialize(from);
            }

            let (run, lock, slot, is_out_of_turn, is_broken, extended) =
                Deserialize::deserialize(from)?;
            let (leftover, waited_ms) = Extended::split(extended);
            let (slot, failure) = Extended::split(slot);
            Ok(Self { run, lock, slot, is_out_of_turn, is_broken, leftover, waited_ms, failure })
        }
    }

    impl Serialize for Request {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            if to.is_human_readable() {
                return Self::serialize(self, to);
            }

            let retry_delay_ms = (self.retry_delay_ms > 0).then_some(self.retry_delay_ms);
            let later = self.later_fields().map(|(max_delay_ms, repeats)| {
                (Extended::new(max_delay_ms, retry_delay_ms), repeats)
            });
            let extended = Extended::new(self.attempts, later);
            (&self.job, &self.call, &self.timing, extended).serialize(to)
        }
    }

    impl<'de> Deserialize<'de> for Request {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            if from.is_human_readable() {
                return Self::deserialize(from);
            }

            let (job, call, timing, extended) = Deserialize::deserialize(from)?;
            let (attempts, (delays, repeats)) = Extended::split(extended);
            let (max_delay_ms, retry_delay_ms) = Extended::split(delays);
            Ok(Self { job, call, timing, attempts, max_delay_ms, repeats, retry_delay_ms })
        }
    }
}
