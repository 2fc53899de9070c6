//! Writes whole batches to stdout or to files, and saves the position after them.

use super::Consumer;
use crate::{
    commands::incoming::{
        batch::{Batch, Item, add_block},
        files,
    },
    report::Answer,
};
use bytes::Bytes;
use roundelay_client::{
    api::v1,
    streams::{Durability, Position, Streamed as _, Update},
};
use roundelay_program::output::Lines;
use std::{iter, mem::take, path::Path, time::Duration};
use tokio::time::{Instant, timeout_at};

/// A batch with this many messages is part of a burst.
const BURST_MESSAGES: usize = 256;
/// The time between two saves during a burst. Each save waits for the disk three times, which takes longer than printing
/// a batch. After a crash, the messages of this period come again.
const SAVE_INTERVAL: Duration = Duration::from_millis(100);

/// Delays the saves during a burst into a file.
struct Saves {
    /// The position after the written messages, if the place has an earlier one.
    delayed: Option<Position>,
    /// The latest time for the next save.
    due: Instant,
}

impl Consumer<'_> {
    /// Writes the messages to stdout or to files.
    pub(in crate::commands::incoming) async fn print(&mut self) -> anyhow::Result<()> {
        let mut saves = Saves { delayed: None, due: Instant::now() };
        // A pipe can block or end at any write, as with `head`. A delayed save would then never happen.
        let delays_saves = self.place.is_some() && crate::os::is_stdout_a_file();

        while let Some(mut batch) = self.next_to_print(&mut saves).await? {
            let is_burst = delays_saves && saves.may_delay(&batch);
            let count = self.admit_batch(&mut batch);
            let blocks = take(&mut batch.blocks);
            self.inbox.add(batch);
            let items = self.take_items(count)?;

            // Staging is slow and comes first, so that a crash before the commit is unlikely.
            let mut position = self.advance_place()?;
            let delayed = position.take_if(|_| is_burst && self.inbox.peek().is_none());
            let staged = self.stage(position)?;

            self.write_items(items).await?;
            self.write_blocks(&blocks).await;
            if self.place.is_some() && !self.output.is_written().await {
                let reason =
                    "the names of the saved files cannot be printed; the next start repeats them";
                anyhow::ensure!(self.receive.save.is_none(), reason);
                // No delayed save may follow, because the place counts the values of this batch as finished.
                return Ok(());
            }

            saves.delayed = delayed.or(saves.delayed);
            self.sync_and_commit(staged, &mut saves)?;
        }

        self.save_delayed(&mut saves)
    }

    /// The next batch, or None if the command ends. Saves the delayed position if that becomes due first.
    async fn next_to_print(&mut self, saves: &mut Saves) -> anyhow::Result<Option<Batch>> {
        if saves.delayed.is_some()
            && let Ok(next) = timeout_at(saves.due, self.next()).await
        {
            return Ok(next);
        }

        self.save_delayed(saves)?;
        Ok(self.next().await)
    }

    /// Counts the messages of a batch. Returns how many of its items are within `--count`.
    fn admit_batch(&mut self, batch: &mut Batch) -> usize {
        let in_blocks = count_in_blocks(batch) as u64;
        if batch.items.len() as u64 + in_blocks > self.remaining || self.receive.save.is_some() {
            batch.unpack();
        } else {
            self.remaining -= in_blocks;
        }

        batch.items.iter().take_while(|item| self.admit(item)).count()
    }

    /// Counts an item. Returns false if it is beyond `--count`.
    fn admit(&mut self, item: &Item) -> bool {
        let is_wanted = self.wants(item);
        if is_wanted && !item.is_notice() {
            self.remaining -= 1;
        }
        is_wanted
    }

    /// Takes the items to write. The next position counts them as finished.
    fn take_items(&mut self, count: usize) -> anyhow::Result<Vec<Item>> {
        // The reader may get a value even if this process dies before the end of the batch.
        self.inbox.begin(count);
        let begun = self.inbox.progress_of_values();
        self.save(begun)?;

        Ok(self.inbox.take_finished(count))
    }

    /// Passes the finished values to the place. Returns the position after the taken items, unless the place has it already.
    fn advance_place(&mut self) -> anyhow::Result<Option<Position>> {
        let progress = self.inbox.progress()?;
        Ok(self.place.as_mut().and_then(|place| place.advance(progress, Durability::Now)))
    }

    fn save_delayed(&mut self, saves: &mut Saves) -> anyhow::Result<()> {
        let staged = self.stage(saves.delayed.take())?;
        self.sync_and_commit(staged, saves)
    }

    fn stage(&mut self, position: Option<Position>) -> anyhow::Result<Option<Update>> {
        let Some((place, position)) = self.place.as_mut().zip(position) else { return Ok(None) };
        Ok(Some(place.stage(position)?))
    }

    fn sync_and_commit(&mut self, staged: Option<Update>, saves: &mut Saves) -> anyhow::Result<()> {
        let Some((place, staged)) = self.place.as_mut().zip(staged) else { return Ok(()) };

        // This fails for pipes and terminals, which have nothing to make durable.
        let _ = crate::os::sync_stdout();
        place.commit(staged)?;

        *saves = Saves { delayed: None, due: Instant::now() + SAVE_INTERVAL };
        Ok(())
    }

    async fn write_items(&mut self, items: Vec<Item>) -> anyhow::Result<()> {
        let mut items = items.into_iter().peekable();
        let shows_topic = self.names_topics();
        // Without its report, an item is only its payload. A notice or a removal has none.
        let omits_reports = self.receive.raw || self.receive.save.is_some();
        let is_aside =
            |item: &Item| item.is_notice() || (omits_reports && item.payload().is_none());

        loop {
            if items.peek().is_some_and(|item| !item.is_notice()) {
                self.note_message();
            }

            let messages = iter::from_fn(|| items.next_if(|it| !is_aside(it)));
            if let Some(dir) = &self.receive.save {
                self.save_files(dir, messages).await?;
            } else if self.receive.raw {
                self.write_payloads(messages.filter_map(|it| it.payload().cloned()).collect())
                    .await;
            } else {
                let reports = messages.map(|it| it.into_report(shows_topic));
                self.output.report_all(|lines| reports.for_each(|it| lines.add(&it))).await;
            }

            match items.next() {
                Some(Item::Notice(notice)) => self.tell(notice).await,
                Some(item) => self.output.report_aside(item.into_report(shows_topic)).await,
                None => return Ok(()),
            }
        }
    }

    async fn write_blocks(&self, blocks: &[v1::Rumor]) {
        if self.receive.raw {
            let payloads = blocks.iter().map(|block| block.payload.clone());
            return self.write_payloads(payloads.collect()).await;
        }

        let add = |lines: &mut Lines| {
            for block in blocks {
                add_block(lines, block, self.names_topics());
            }
        };
        self.output.report_all(add).await;
    }

    async fn write_payloads(&self, payloads: Vec<Bytes>) {
        match &payloads[..] {
            [] => {}
            // A large message comes alone, and needs no copy.
            [payload] => self.output.bytes(payload.clone()).await,
            _ => self.output.bytes(payloads.concat().into()).await,
        }
    }

    async fn save_files(
        &self,
        dir: &Path,
        items: impl Iterator<Item = Item>,
    ) -> anyhow::Result<()> {
        for item in items {
            let Some(payload) = item.payload() else { continue };
            let path = files::save(dir, &item.id().unwrap_or_default(), payload)?;

            let saved = Answer::Saved {
                path: path.display().to_string(),
                bytes: payload.len(),
                origin: item.origin().to_owned(),
                topic: item.rumor().map(|it| it.topic.clone()),
            };
            self.output.report(saved).await;
        }
        Ok(())
    }

    fn names_topics(&self) -> bool {
        self.shows_topic || !self.output.is_human()
    }
}

impl Saves {
    /// Whether the save after this batch can wait. That after a value or a notice never does.
    fn may_delay(&self, batch: &Batch) -> bool {
        batch.position.is_some()
            && batch.items.len() + count_in_blocks(batch) >= BURST_MESSAGES
            && batch.items.iter().all(|item| item.message().is_some())
            && Instant::now() < self.due
    }
}

fn count_in_blocks(batch: &Batch) -> usize {
    batch.blocks.iter().map(v1::Rumor::count).sum()
}
