//! The data that survives a restart or a loss of power.

use crate::dice::Dice;
use roundelay_core::{holds, id::InstanceId, multicast::LogEntry, view::Record};
use std::collections::VecDeque;

/// The disk of one node: a record that is replaced atomically, and a log and holds that become durable
/// later. The log exists before the first record, so an empty log proves that no message was
/// acknowledged. Tests with real disks cover a log that was deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Disk {
    record: Option<Record>,
    log: Vec<LogEntry>,
    /// The number of durable log entries.
    durable: usize,
    /// The number of log entries that will be durable when the current sync ends.
    syncing: Option<usize>,
    /// The entry at the end of the log that was written only in part, so that its checksum is
    /// wrong.
    torn: Option<LogEntry>,
    /// The durable holds.
    holds: holds::Saved,
    /// The saves of holds that are not durable yet, in order.
    saving: VecDeque<holds::Save>,
}

impl Disk {
    /// Returns the last saved record.
    pub(crate) fn record(&self) -> Option<&Record> {
        self.record.as_ref()
    }

    /// Returns the log, including entries that are not durable yet.
    pub(crate) fn log(&self) -> &[LogEntry] {
        &self.log
    }

    /// Returns the durable holds.
    pub(super) fn holds(&self) -> &holds::Saved {
        &self.holds
    }

    /// Begins a save of holds.
    pub(super) fn begin_save(&mut self, save: holds::Save) {
        self.saving.push_back(save);
    }

    /// Makes the saves of holds up to this number durable.
    pub(super) fn end_saves(&mut self, number: u64) {
        while let Some(save) = self.saving.pop_front_if(|save| save.number <= number) {
            self.holds.apply(&save);
        }
    }

    /// Ends the process that saves the holds. Any prefix of its remaining saves may reach the disk.
    pub(super) fn interrupt_saves(&mut self, dice: &mut Dice) {
        if let Some(first) = self.saving.front() {
            let kept = dice.index(self.saving.len() + 1) as u64;
            self.end_saves(first.number + kept - 1);
            self.saving.clear();
        }
    }

    /// Replaces the record durably.
    pub(super) fn save(&mut self, record: Record) {
        self.record = Some(record);
    }

    /// Sets the lowest ceiling that an instance with this last position could have left (V5). No run has enough messages
    /// to come near a real one.
    pub(super) fn lower_ceiling(&mut self, instance: InstanceId, delivered: u64) {
        let Some(record) = self.record.as_mut().filter(|_| self.log.is_empty()) else { return };

        if record.installed.view.members.iter().any(|member| member.life == instance) {
            record.ceiling = record.ceiling.min(delivered.max(record.installed.order.position + 1));
        }
    }

    /// Appends an entry. The next sync makes it durable.
    pub(super) fn append(&mut self, entry: LogEntry) {
        self.log.push(entry);
    }

    /// Drops the entries up to this number, which are durable.
    pub(super) fn trim(&mut self, number: u64) {
        let gone = self.log.partition_point(|entry| entry.number <= number);
        assert!(gone <= self.durable, "only durable entries may be trimmed");
        self.log.drain(..gone);
        self.durable -= gone;
        self.syncing = self.syncing.map(|end| end - gone);
    }

    /// Begins to sync all entries so far, if no other sync is running. The next sync covers later
    /// entries.
    pub(super) fn begin_sync(&mut self) -> bool {
        let begins = self.syncing.is_none() && self.durable < self.log.len();
        if begins {
            self.syncing = Some(self.log.len());
        }
        begins
    }

    /// Ends the sync, and returns the number of the last durable entry.
    pub(super) fn end_sync(&mut self) -> u64 {
        self.durable = self.syncing.take().expect("a sync is under way");
        self.log.get(self.durable.wrapping_sub(1)).map_or(0, |entry| entry.number)
    }

    /// Loses power. Any prefix of the unsynced entries may survive, and a part of the next one.
    /// Disks may write pages in another order, but the first wrong checksum ends the log.
    pub(super) fn lose_power(&mut self, dice: &mut Dice) {
        let kept = self.durable + dice.index(self.log.len() - self.durable + 1);
        self.torn = self.log.drain(kept..).next().filter(|_| dice.chance(500));
        self.syncing = None;
    }

    /// Opens the disk at the start of an instance. It drops an incomplete entry, and syncs the rest
    /// before it returns any data.
    pub(super) fn open(&mut self) {
        self.torn = None;
        self.syncing = None;
        self.saving.clear();
        // A node without a view was no member, so nobody relies on its log.
        if self.record.as_ref().is_none_or(Record::is_blank) {
            self.log.clear();
        }
        self.durable = self.log.len();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{invariant::testing::record, sim::tests::entry};

    fn numbers(disk: &Disk) -> Vec<u64> {
        disk.log.iter().map(|entry| entry.number).collect()
    }

    #[test]
    fn sync_covers_only_earlier_entries() {
        let mut disk = Disk::default();
        assert!(!disk.begin_sync());
        disk.append(entry(1));
        disk.append(entry(2));
        assert!(disk.begin_sync());
        disk.append(entry(3));
        assert!(!disk.begin_sync());
        assert_eq!(disk.end_sync(), 2);
        assert!(disk.begin_sync());
        assert_eq!(disk.end_sync(), 3);
        assert!(!disk.begin_sync());
    }

    #[test]
    fn power_loss_keeps_the_durable_prefix() {
        let mut ends = std::collections::BTreeSet::new();
        for seed in 0..200 {
            let mut disk = Disk::default();
            disk.append(entry(1));
            disk.append(entry(2));
            disk.begin_sync();
            disk.end_sync();
            (3..=5).for_each(|number| disk.append(entry(number)));
            disk.begin_sync();
            disk.lose_power(&mut Dice::new(seed));
            let kept = numbers(&disk);
            assert!(kept.len() >= 2 && kept.iter().copied().eq(1..=kept.len() as u64));
            let torn = disk.torn.as_ref().map(|entry| entry.number);
            assert!(torn.is_none_or(|torn| torn == kept.len() as u64 + 1));
            ends.insert((kept.len(), torn));
            disk.save(record());
            disk.open();
            assert_eq!((numbers(&disk), &disk.torn), (kept, &None));
            assert!(!disk.begin_sync());
        }
        let torn = |kept: usize| (kept, Some(kept as u64 + 1));
        let whole = |kept| (kept, None);
        let all = [whole(2), torn(2), whole(3), torn(3), whole(4), torn(4), whole(5)];
        assert_eq!(ends, all.into());
    }
}
