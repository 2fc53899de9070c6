//! The entries of a stream. Python has no item for a notice, so the next message carries it.

use crate::answers::{self, Rumor};
use bytes::Bytes;
use pyo3::IntoPyObject;
use roundelay_client::{
    api::v1,
    fault::{CallError, CallResult, Fault},
    streams::{Batch, Inbox, Item, Notice, Progress, Ticket},
};
use std::{collections::BTreeMap, mem::take};

const CUT_SHORT: &str =
    "the output is incomplete, because the group was replaced, or restored from a backup";

/// Python tells the kinds apart by their lengths.
#[derive(IntoPyObject)]
pub(crate) enum Entry {
    Rumor(Rumor),
    /// The payload, the position, the sender, and whether it follows a reset.
    Message(Bytes, u64, String, bool),
    /// The first and the last position that are missing.
    Gap(u64, u64),
}

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct State {
    pub(super) is_open: bool,
    pub(super) is_closed: bool,
    /// Set once the readers have got all that the source has sent.
    pub(super) end: Option<CallResult<()>>,

    inbox: Inbox,
    is_named: bool,
    has_output: bool,
    notices: Notices,
    /// The first notice that each unfinished message carries.
    carried: BTreeMap<Ticket, Ticket>,
    /// The oldest entry that will never be finished.
    abandoned: Option<Ticket>,

    /// Counts the changes that may need a save.
    changes: u64,
    saved: u64,
    is_save_wanted: bool,
    /// The inbox cannot compute its position.
    failure: Option<CallError>,
}

/// The notices since the last message.
#[derive(Default)]
struct Notices {
    first: Option<Ticket>,
    missed: u64,
    is_reset: bool,
}

// The steps of the readers.
impl State {
    pub(super) fn is_readable(&mut self) -> bool {
        self.is_closed || (self.is_saved() && (self.end.is_some() || !self.is_empty()))
    }

    /// A reader may exit at the end, so its last message has to be saved first.
    pub(super) fn saved_end(&mut self) -> Option<CallResult<()>> {
        self.end.clone().filter(|_| self.is_saved())
    }

    pub(super) fn look(&mut self) -> Option<(Ticket, Entry)> {
        if self.is_closed || !self.is_saved() {
            return None;
        }

        let (ticket, item) = self.inbox.peek()?;
        let entry = match item.clone() {
            Item::Rumor(rumor) => Entry::Rumor(answers::rumor(rumor, self.notices.missed)),
            Item::Message(v1::Message { payload, position, sender, .. }) => {
                Entry::Message(payload, position, sender, self.notices.is_reset)
            }
            Item::Notice(Notice::Gap(gap)) => Entry::Gap(gap.positions().0, gap.positions().1),
            Item::Notice(_) => return None,
        };
        Some((ticket, entry))
    }

    /// Returns false if the entry is no longer the next one.
    pub(super) fn take(&mut self, ticket: Ticket) -> bool {
        if self.is_closed || self.inbox.peek().is_none_or(|(next, _)| next != ticket) {
            return false;
        }

        if let Some(Item::Rumor(_) | Item::Message(_)) = self.take_item()
            && let Some(notice) = take(&mut self.notices).first.filter(|_| self.is_named)
        {
            self.carried.insert(ticket, notice);
        }
        self.has_output = true;
        self.skip_notices();
        true
    }

    pub(super) fn finish(&mut self, ticket: Ticket) {
        // A signal handler may close the stream while the interrupted code reads it.
        if !self.is_closed && self.inbox.is_unfinished(ticket) {
            self.carried
                .remove(&ticket)
                .into_iter()
                .chain([ticket])
                .for_each(|it| self.inbox.finish(it));
            self.changes += 1;
        }
    }

    /// Only the oldest abandoned entry matters. A program may abandon each one.
    pub(super) fn abandon(&mut self, ticket: Ticket) {
        // Its reader may have finished it just before its own end.
        if !self.inbox.is_unfinished(ticket) {
            return;
        }

        for ticket in self.carried.remove(&ticket).into_iter().chain([ticket]) {
            let oldest = *self.abandoned.get_or_insert(ticket);
            if oldest != ticket {
                self.abandoned = Some(oldest.min(ticket));
                self.inbox.forget(oldest.max(ticket));
            }
        }
    }

    /// Asks for a save if the progress is not saved. A finished message must not come again because the next one
    /// crashes the process.
    fn is_saved(&mut self) -> bool {
        self.is_save_wanted |= self.lacks_save();
        !self.lacks_save()
    }
}

// The steps of the call.
impl State {
    pub(super) fn begin(&mut self, inbox: Inbox, is_named: bool) {
        self.inbox = inbox;
        self.is_named = is_named;
        self.on_arrival();
    }

    pub(super) fn add(&mut self, batch: Batch) {
        self.inbox.add(batch);
        self.on_arrival();
    }

    pub(super) fn has_work(&self) -> bool {
        self.is_save_wanted || (self.is_empty() && !self.is_named)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.inbox.peek().is_none()
    }

    /// Whether no reader has an entry that it may still finish.
    pub(super) fn is_finished(&self) -> bool {
        !self.inbox.has_unfinished()
    }

    /// Returns the progress if a reader waits for its save, and the number for [`Self::note_saved`].
    pub(super) fn wanted_progress(&mut self) -> CallResult<Option<(Progress, u64)>> {
        self.failure.take().map_or(Ok(()), Err)?;
        if !take(&mut self.is_save_wanted) {
            return Ok(None);
        }

        self.inbox.begin(1);
        Ok(Some((self.inbox.progress()?, self.changes)))
    }

    pub(super) fn note_saved(&mut self, changes: u64) {
        self.saved = changes;
    }

    /// Returns the progress of a closed stream, which begins no further value.
    pub(super) fn last_progress(&mut self) -> CallResult<Progress> {
        self.inbox.progress()
    }

    /// Returns the end for the readers, once they have taken all entries and their progress is saved.
    pub(super) fn conclude(&self, source: &CallResult<()>) -> Option<CallResult<()>> {
        if !self.is_empty() || self.lacks_save() {
            return None;
        }

        // No message has told the readers that their earlier ones are void.
        let is_cut_short = self.notices.is_reset && self.has_output;
        Some(source.clone().and(if is_cut_short {
            Err(Fault::Postponed.because(CUT_SHORT))
        } else {
            Ok(())
        }))
    }

    fn on_arrival(&mut self) {
        self.skip_notices();
        self.changes += 1;
        self.is_save_wanted = self.is_named;
    }
}

impl State {
    fn lacks_save(&self) -> bool {
        self.is_named && self.saved != self.changes
    }

    fn take_item(&mut self) -> Option<Item> {
        self.changes += 1;
        let taken = self.inbox.take().map_err(|error| self.failure = Some(error));
        Some(taken.ok()??.1)
    }

    /// Takes the notices before the next entry. The first one stays unfinished until its message is finished.
    fn skip_notices(&mut self) {
        while let Some((ticket, Item::Notice(Notice::MissedRumors(..) | Notice::Reset))) =
            self.inbox.peek()
        {
            match self.take_item() {
                Some(Item::Notice(Notice::MissedRumors(count, _))) => self.notices.missed += count,
                Some(_) => self.notices.is_reset = true,
                None => return,
            }

            if *self.notices.first.get_or_insert(ticket) != ticket {
                self.inbox.forget(ticket);
            }
        }
    }
}
