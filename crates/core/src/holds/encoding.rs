//! The stored form of a hold and of a table. Views, disks and messages share it.
//!
//! Numbers are little-endian. A text has its length in one byte, and an empty text stands for none. Later versions
//! may append data to a hold and to a table.
//!
//! | a hold | bytes |
//! | --- | --- |
//! | id, fence, time to live in nanoseconds, time of the grant | 8 each |
//! | number of permits (0 unless the lock is counted), slot | 2 each |
//! | flags: shared, detached, closed, has a first fence | 1 |
//! | lock, machine, note, who broke it | texts |
//! | first fence, if there is one | 8 |
//!
//! A table has the word `hold`, a number (8) that is 1 if the table is cautious (L18), the number of holds (4), and
//! each hold after its length (2).

use super::{
    hold::{Hold, HoldId, Note, State, Terms},
    table::Table,
};
use crate::{
    id::Name,
    tokenring::{Access, LockName, PERMITS_MAX},
};
use alloc::vec::Vec;
use bytes::{Buf as _, BufMut as _, Bytes};
use core::time::Duration;

const TABLE_MARK: &[u8] = b"hold";
const CAUTIOUS: u64 = 1;

/// Stands for the person who broke a hold in a cautious table.
const MISSED_RENEWAL: &str = "the group, because one of its members has missed the renewals";

/// The bytes of a hold in a table, without its texts.
const FIXED_BYTES: usize = 2 + 4 * 8 + 2 * 2 + 1 + 4;

const SHARED: u8 = 1;
const DETACHED: u8 = 2;
const CLOSED: u8 = 4;
const FIRST_FENCE: u8 = 8;

impl Hold {
    /// Returns the stored form of this hold.
    pub fn encode(&self) -> Vec<u8> {
        let Terms { machine, ttl, since_ms, note, is_detached, first_fence } = &self.terms;
        let ttl_ns = u64::try_from(ttl.as_nanos()).unwrap_or(u64::MAX);
        let permits = if let Access::Counted(permits) = self.access { permits } else { 0 };
        let breaker = if let State::Broken(by) = &self.state { by.as_str() } else { "" };
        let flags = flag(SHARED, self.access == Access::Shared)
            | flag(DETACHED, *is_detached)
            | flag(CLOSED, self.state == State::Closed)
            | flag(FIRST_FENCE, first_fence.is_some());

        let mut out = Vec::with_capacity(self.size());
        for number in [self.id.0, self.fence, ttl_ns, *since_ms] {
            out.put_u64_le(number);
        }
        out.put_u16_le(permits);
        out.put_u16_le(self.slot);
        out.put_u8(flags);

        let note = note.as_ref().map_or("", Note::as_str);
        for text in [self.lock.as_str(), machine.as_str(), note, breaker] {
            out.put_u8(text.len() as u8);
            out.put_slice(text.as_bytes());
        }
        if let Some(fence) = first_fence {
            out.put_u64_le(*fence);
        }
        out
    }

    /// Reads a hold from its stored form, if that is valid.
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        let id = HoldId(bytes.try_get_u64_le().ok()?);
        let fence = bytes.try_get_u64_le().ok()?;
        let ttl = Duration::from_nanos(bytes.try_get_u64_le().ok()?);
        let since_ms = bytes.try_get_u64_le().ok()?;
        let permits = bytes.try_get_u16_le().ok()?;
        let slot = bytes.try_get_u16_le().ok()?;
        let flags = bytes.try_get_u8().ok()?;

        let lock = LockName::new(read_text(&mut bytes)?)?;
        let machine = Name::new(read_text(&mut bytes)?).ok()?;
        let note = read_text(&mut bytes)?;
        let note = if note.is_empty() { None } else { Some(note.parse().ok()?) };
        let breaker = read_text(&mut bytes)?;
        let first_fence =
            if flags & FIRST_FENCE == 0 { None } else { Some(bytes.try_get_u64_le().ok()?) };

        let access = match permits {
            0 if flags & SHARED != 0 => Access::Shared,
            0 => Access::Exclusive,
            1..=PERMITS_MAX => Access::Counted(permits),
            _ => return None,
        };
        let state = match breaker {
            _ if flags & CLOSED != 0 => State::Closed,
            "" => State::Held,
            by => State::Broken(by.parse().ok()?),
        };

        let is_detached = flags & DETACHED != 0;
        let terms = Terms { machine, ttl, since_ms, note, is_detached, first_fence };
        (slot < permits.max(1)).then_some(Self { id, lock, fence, access, slot, terms, state })
    }

    /// Returns the bytes that this hold takes in a table until it is broken.
    pub(super) fn size(&self) -> usize {
        let note = self.terms.note.as_ref().map_or("", Note::as_str);
        let texts = self.lock.as_str().len() + self.terms.machine.as_str().len() + note.len();
        FIXED_BYTES + texts + self.terms.first_fence.map_or(0, |_| size_of::<u64>())
    }
}

impl Table {
    /// Returns the stored form of this table. It is empty if there are no holds.
    pub(super) fn encode(&self) -> Bytes {
        self.encode_as(0, Hold::encode)
    }

    /// Returns a stored form that ends no hold before the deadline of a renewal ahead (L18).
    ///
    /// A hold that is closed here may have been renewed elsewhere. It may also have ended, so it counts as broken.
    pub(super) fn encode_cautiously(&self) -> Bytes {
        let broken = State::Broken(MISSED_RENEWAL.parse().expect("the text is a valid note"));

        self.encode_as(CAUTIOUS, |hold| {
            if hold.state == State::Closed && hold.renews_ahead() {
                Hold { state: broken.clone(), ..hold.clone() }.encode()
            } else {
                hold.encode()
            }
        })
    }

    fn encode_as(&self, kind: u64, encode: impl Fn(&Hold) -> Vec<u8>) -> Bytes {
        if self.is_empty() {
            return Bytes::new();
        }

        let mut out = TABLE_MARK.to_vec();
        out.put_u64_le(kind);
        out.put_u32_le(self.len() as u32);
        for hold in self.holds().map(encode) {
            out.put_u16_le(hold.len() as u16);
            out.put_slice(&hold);
        }
        out.into()
    }

    /// Reads a table from its stored form, if that is valid. Other data contains no holds.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let Some(mut bytes) = bytes.strip_prefix(TABLE_MARK) else { return Some(Self::default()) };
        let _kind = bytes.try_get_u64_le().ok()?;

        let mut table = Self::default();
        for _ in 0..bytes.try_get_u32_le().ok()? {
            let length = bytes.try_get_u16_le().ok()?;
            table.insert(Hold::decode(bytes.split_off(..usize::from(length))?)?);
        }
        Some(table)
    }
}

/// Returns whether a stored table comes from [`Table::encode_cautiously`].
pub(super) fn is_cautious(bytes: &[u8]) -> bool {
    bytes.strip_prefix(TABLE_MARK).is_some_and(|it| it.starts_with(&CAUTIOUS.to_le_bytes()))
}

/// Returns the data after the stored form of a table, without reading the holds.
pub(super) fn skip_table(bytes: &[u8]) -> Option<&[u8]> {
    let Some(table) = bytes.strip_prefix(TABLE_MARK) else { return Some(bytes) };
    let mut rest = table.get(size_of::<u64>()..)?;

    for _ in 0..rest.try_get_u32_le().ok()? {
        let length = rest.try_get_u16_le().ok()?;
        rest = rest.get(usize::from(length)..)?;
    }
    Some(rest)
}

fn flag(bit: u8, is_set: bool) -> u8 {
    if is_set { bit } else { 0 }
}

fn read_text<'a>(bytes: &mut &'a [u8]) -> Option<&'a str> {
    let length = bytes.try_get_u8().ok()?;
    str::from_utf8(bytes.split_off(..usize::from(length))?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::name;

    fn holds() -> [Hold; 3] {
        let terms = Terms::new(name(0), Duration::from_secs(10), 1_800_000_000_000);
        let plain = Hold {
            id: HoldId(1),
            lock: LockName::new(&"x".repeat(255)).unwrap(),
            fence: 7,
            access: Access::Exclusive,
            slot: 0,
            terms: terms.clone(),
            state: State::Held,
        };
        let permit = Hold {
            id: HoldId(2),
            access: Access::Counted(4),
            slot: 3,
            terms: Terms {
                note: "für v7".parse().ok(),
                is_detached: true,
                first_fence: Some(5),
                ..terms
            },
            state: State::Broken("root on p2".parse().unwrap()),
            ..plain.clone()
        };
        let reader =
            Hold { id: HoldId(3), access: Access::Shared, state: State::Closed, ..plain.clone() };
        [plain, permit, reader]
    }

    #[test]
    fn table_allows_additions_but_no_gaps() {
        let table = Table::of(holds());
        let bytes = table.encode();

        assert_eq!(Table::decode(&[&bytes[..], b"more"].concat()), Some(table));
        assert!((TABLE_MARK.len()..bytes.len()).all(|end| Table::decode(&bytes[..end]).is_none()));
    }

    /// Up to version 0.1.7, an odd number meant that holds were turned off.
    #[test]
    fn number_before_the_holds_is_ignored() {
        let table = Table::of(holds());
        let mut bytes = table.encode().to_vec();
        bytes[TABLE_MARK.len()] = 1;

        assert_eq!(Table::decode(&bytes), Some(table));
    }

    #[test]
    fn size_is_that_of_the_stored_form() {
        let [plain, ..] = holds();
        assert_eq!(plain.size(), 2 + plain.encode().len());
    }

    #[test]
    fn unused_table_takes_no_space() {
        assert!(Table::default().encode().is_empty());
    }

    #[test]
    fn slot_must_be_one_of_the_permits() {
        let [_, permit, _] = holds();
        assert_eq!(Hold::decode(&Hold { slot: 4, ..permit }.encode()), None);
    }
}
