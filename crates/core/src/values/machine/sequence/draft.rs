//! Decides the changes of one batch, each after those before it.

use crate::{
    gossip::Topic,
    values::{Base, Change, Outcome, Table, Value, Version, table::Usage},
};
use alloc::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    vec::Vec,
};

/// A member remembers this many changes, for clients that repeat one after a lost answer.
const RECENT_MAX: usize = 16_384;

/// The versions of the last changes, by their ids. No change is missing after the oldest one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Recent {
    versions: BTreeMap<u64, Version>,
    /// The oldest one is first.
    ids: VecDeque<u64>,
}

impl Recent {
    pub(super) fn remember(&mut self, version: Version) {
        if self.versions.insert(version.writer(), version).is_none() {
            self.ids.push_back(version.writer());
        }

        if self.ids.len() > RECENT_MAX
            && let Some(oldest) = self.ids.pop_front()
        {
            self.versions.remove(&oldest);
        }
    }

    fn find(&self, id: u64) -> Option<Version> {
        self.versions.get(&id).copied()
    }
}

/// A batch that is not proposed yet, on top of the committed values.
pub(super) struct Draft<'a> {
    table: &'a Table,
    committed: &'a Recent,
    pub(super) values: Vec<Arc<Value>>,
    /// The last one of these values on each topic, and the versions of all.
    newest: BTreeMap<Topic, Arc<Value>>,
    drafted: Recent,
    usage: Usage,
}

impl<'a> Draft<'a> {
    pub(super) fn new(table: &'a Table, committed: &'a Recent) -> Self {
        Self {
            table,
            committed,
            values: Vec::new(),
            newest: BTreeMap::new(),
            drafted: Recent::default(),
            usage: table.usage(),
        }
    }

    /// Adds a change, unless it is a repetition (K17), or its condition or a limit prevents it.
    pub(super) fn decide(&mut self, change: &Change) -> Outcome {
        let Change { value, base } = change;
        let last = self.newest.get(&value.topic).or_else(|| self.table.get(&value.topic));
        let last_version = last.map(|it| it.version);
        let last_size = last.and_then(|it| it.content_size());

        let id = change.id();
        let earlier = self.committed.find(id).or_else(|| self.drafted.find(id));
        if let Some(version) = earlier.or(last_version.filter(|it| it.writer() == id)) {
            return Outcome::Repeated(version);
        }
        if !self.allows(*base, last_version) {
            return Outcome::Moved { version: last_version, has_value: last_size.is_some() };
        }
        match self.usage.replace(last_size, value.content_size(), 1) {
            Ok(usage) => self.usage = usage,
            Err(reason) => return Outcome::Refused(reason),
        }

        let version = value.version.above(last_version);
        let value = Arc::new(Value { version, ..Value::clone(value) });
        self.drafted.remember(version);
        self.newest.insert(value.topic.clone(), Arc::clone(&value));
        self.values.push(value);
        Outcome::Done { version, had_value: last_size.is_some() }
    }

    fn allows(&self, base: Base, last: Option<Version>) -> bool {
        match base {
            Base::Any => true,
            Base::Blank | Base::Version(_) => base == Base::of(last),
            // Another attempt can only have taken effect after that version, so `decide` would have found it.
            Base::Since(seen) => {
                last == Some(seen) || self.committed.find(seen.writer()) == Some(seen)
            }
        }
    }
}
