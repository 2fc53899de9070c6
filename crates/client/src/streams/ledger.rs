//! The values that a subscriber has. The agent compares them with those of its group at the start of each call.

use crate::api::{cursor::Cursor, v1};
use roundelay::core::id::hash64;
use std::{collections::BTreeMap, mem::take};

/// The version of each topic, by the hash of its name. Places of version 0.1.2 lack the names.
#[derive(Debug, Default)]
pub struct Ledger(BTreeMap<u64, (u128, Option<String>)>);

impl Ledger {
    /// Takes the values out of a saved cursor.
    pub fn take_from(cursor: &mut Cursor) -> Self {
        let mut ledger =
            Self(cursor.values.iter().map(|(hash, it)| (*hash, (*it, None))).collect());
        ledger.shorten(cursor);
        ledger
    }

    /// Removes all values from the cursor of an event. Learns and returns the names in it.
    pub fn shorten(&mut self, cursor: &mut Cursor) -> Vec<String> {
        for topic in &cursor.topics {
            self.set(topic, self.version(topic));
        }

        cursor.values.clear();
        take(&mut cursor.topics)
    }

    /// Returns the cursor with these values.
    pub fn complete(&self, cursor: Cursor) -> Cursor {
        Cursor {
            values: self.0.iter().map(|(hash, (version, _))| (*hash, *version)).collect(),
            topics: self.0.values().filter_map(|(_, topic)| topic.clone()).collect(),
            ..cursor
        }
    }

    /// Notes that the subscriber may apply a value. Even if it does not finish, it then learns of a removal.
    pub fn begin(&mut self, rumor: &v1::Rumor) {
        if !rumor.version.is_empty() && self.version(&rumor.topic).is_none() {
            self.set(&rumor.topic, Some(0));
        }
    }

    /// Notes that the subscriber has a value. After a restore, it can be older than the previous one.
    pub fn finish(&mut self, rumor: &v1::Rumor) {
        if let Ok(version) = rumor.version[..].try_into().map(u128::from_be_bytes) {
            self.set(&rumor.topic, (!rumor.removed).then_some(version));
        }
    }

    pub(super) fn version(&self, topic: &str) -> Option<u128> {
        self.0.get(&hash64(topic.as_bytes())).map(|(version, _)| *version)
    }

    pub(super) fn set(&mut self, topic: &str, version: Option<u128>) {
        let hash = hash64(topic.as_bytes());
        match version {
            Some(version) => self.0.insert(hash, (version, Some(topic.into()))),
            None => self.0.remove(&hash),
        };
    }
}
