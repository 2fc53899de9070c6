//! Prints, saves or handles the items of a source. The saved position covers only finished items.

mod handle;
mod print;
mod tasks;

use super::{
    GRACE,
    batch::{Batch, Item, NEW_GROUP},
};
use crate::args::receive::Receive;
use roundelay_client::streams::{Durability, Inbox, Notice, Place, Progress};
use roundelay_program::{Shutdown, output::Output};
use tokio::{sync::mpsc, time::sleep};

pub(super) struct Consumer<'a> {
    pub(super) receive: &'a Receive,
    pub(super) output: &'a Output,
    pub(super) stop: &'a Shutdown,
    /// Whether the text for people names the topic of each message.
    pub(super) shows_topic: bool,
    pub(super) place: Option<Place>,
    pub(super) inbox: Inbox<Item>,
    pub(super) batches: mpsc::Receiver<Batch>,
    /// The number of messages after which the command exits.
    pub(super) remaining: u64,
    /// Whether the source ends with the messages that the agent has now.
    pub(super) is_once: bool,
    pub(super) coverage: Coverage,
}

/// Says whether the reader has got all messages that it wants.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Coverage {
    /// The reader begins with the oldest stored message, and has not reached it. It does not miss earlier ones.
    BeforeOldest,
    Complete,
    /// A notice has reported that messages may be missing.
    Incomplete,
}

impl Consumer<'_> {
    /// The next batch, or None if the command ends.
    async fn next(&mut self) -> Option<Batch> {
        if self.remaining == 0 {
            return None;
        }
        tokio::select! {
            biased;
            () = self.stop.requested() => None,
            batch = self.batches.recv() => batch,
        }
    }

    /// Whether the next item is within `--count`. A named reader also takes a notice right behind its last message,
    /// because the saved position passes that notice.
    fn wants(&self, item: &Item) -> bool {
        self.remaining > 0 || (item.is_notice() && self.place.is_some())
    }

    /// Notes that the reader has reached a message, so that any later gap is in the middle of its messages.
    fn note_message(&mut self) {
        if self.coverage == Coverage::BeforeOldest {
            self.coverage = Coverage::Complete;
        }
    }

    /// Saves progress of the inbox, if the reader has a place.
    fn save(&mut self, progress: Progress) -> anyhow::Result<()> {
        if let Some(place) = &mut self.place
            && let Some(position) = place.advance(progress, Durability::Now)
        {
            place.save(position, Durability::Now)?;
        }
        Ok(())
    }

    /// Prints a notice. As text, it must not end up among the messages.
    async fn tell(&mut self, notice: Notice) {
        if self.coverage == Coverage::Complete && !matches!(notice, Notice::Warning(_)) {
            self.coverage = Coverage::Incomplete;
        }

        match notice {
            Notice::Warning(line) => self.output.stderr_line(line).await,
            Notice::Reset if self.output.is_human() => {
                self.output.stderr_line(format!("warning: {NEW_GROUP}")).await;
            }
            notice => self.output.report_aside(Item::Notice(notice).into_report(false)).await,
        }
    }

    /// Like [`Self::tell`], and waits until a gap is written, because the next save passes it for good. Returns false
    /// if the command stops first.
    async fn tell_before_save(&mut self, notice: Notice) -> bool {
        let is_pending = self.place.is_some() && !matches!(notice, Notice::Warning(_));
        self.tell(notice).await;

        let stopped = async {
            self.stop.requested().await;
            sleep(GRACE).await;
        };
        !is_pending
            || tokio::select! {
                _ = self.output.is_written() => true,
                () = stopped => false,
            }
    }
}
