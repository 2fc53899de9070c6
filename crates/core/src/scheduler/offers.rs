//! The crontabs that have a line for a job, and the retirement of a job that none has any more (J24).
//!
//! An offer does not expire. Only a crontab without the line ends it, so an outage silences no alert.

use super::job::Job;
use crate::{holds::Note, id::Name};
use alloc::vec::Vec;

/// The number of offers that a job remembers, including withdrawn ones.
pub const OFFERS_MAX: usize = 16;
/// Further crontabs wait for a place. In a large group, they would otherwise displace each other without end.
const ACTIVE_MAX: usize = OFFERS_MAX / 2;
/// The last call of a removed line may still be on its way for this time.
const LAST_CALL_MS: u64 = 60_000;

/// The statement of one crontab that it has a line for a job, or no longer has one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Offer {
    /// Orders the offers of a job.
    pub serial: u64,
    /// The machine of the crontab.
    pub machine: Name,
    /// Tells the crontabs of that machine apart.
    pub crontab: Note,
    /// When the offer was withdrawn, in milliseconds since 1970.
    pub withdrawn_ms: Option<u64>,
}

impl Offer {
    /// Creates an offer that is in force.
    pub fn new(machine: Name, crontab: Note) -> Self {
        Self { serial: 0, machine, crontab, withdrawn_ms: None }
    }

    fn has_source_of(&self, other: &Self) -> bool {
        self.machine == other.machine && self.crontab == other.crontab
    }
}

impl Job {
    /// Returns the offers that are in force.
    pub fn active_offers(&self) -> impl Iterator<Item = &Offer> {
        self.offers.iter().filter(|offer| offer.withdrawn_ms.is_none())
    }

    /// Returns when the last offer was withdrawn, unless the job has been called since. Nobody expects such a job to run.
    pub fn retired_ms(&self) -> Option<u64> {
        let withdrawn_ms = self.offers.iter().filter_map(|offer| offer.withdrawn_ms).max()?;
        let is_offered = self.active_offers().next().is_some();
        let is_called = self.called_ms > withdrawn_ms.saturating_add(LAST_CALL_MS);
        (!is_offered && !is_called).then_some(withdrawn_ms)
    }

    /// Returns the offers that change when the crontab of `own` says whether it has a line for this job.
    ///
    /// A machine that is gone cannot withdraw its offer, so the others do that. A crontab that has never had the line
    /// leaves the job alone: it may belong to machines with other tasks.
    pub fn offer_changes(
        &self,
        own: &Offer,
        has_line: bool,
        is_gone: impl Fn(&Name) -> bool,
        now_ms: u64,
    ) -> Vec<Offer> {
        if !has_line && !self.offers.iter().any(|offer| offer.has_source_of(own)) {
            return Vec::new();
        }

        let (ended, staying): (Vec<&Offer>, Vec<&Offer>) =
            self.active_offers().partition(|offer| {
                if offer.has_source_of(own) { !has_line } else { is_gone(&offer.machine) }
            });
        let is_known = staying.iter().any(|offer| offer.has_source_of(own));
        let is_added = has_line && !is_known && staying.len() < ACTIVE_MAX;

        // The clock of an earlier caller may be ahead, and its call must not count as a later one.
        let withdrawn_ms = Some(now_ms.max(self.called_ms));
        let withdrawn = ended.into_iter().map(|offer| Offer { withdrawn_ms, ..offer.clone() });
        withdrawn.chain(is_added.then(|| own.clone())).collect()
    }

    /// Returns the job with these offers as its latest ones. A merge removes those that they replace.
    pub(super) fn with_offers(&self, offers: Vec<Offer>) -> Self {
        let serial = self.offers.last().map_or(0, |last| last.serial.saturating_add(1));
        let offers = offers.into_iter().map(|offer| Offer { serial, ..offer }).collect();
        Self { offers, ..self.clone() }
    }

    /// Keeps the latest offer of each crontab, and of those the latest ones.
    pub(super) fn merge_offers(&mut self, mut all: Vec<Offer>) {
        all.append(&mut self.offers);
        all.sort();

        for offer in all.into_iter().rev() {
            let is_replaced = self.offers.iter().any(|later| later.has_source_of(&offer));
            if !is_replaced && self.offers.len() < OFFERS_MAX {
                self.offers.push(offer);
            }
        }
        self.offers.reverse();
    }
}
