//! Prints, saves or handles the items of a source. The saved position covers only finished items.

use super::{
    batch::{Batch, Item, Position},
    files,
    handler::Handler,
    place::Place,
};
use crate::{args::receive::Receive, report::Answer};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use roundelay::file::Staged;
use roundelay_program::{Shutdown, output::Output};
use std::collections::{BTreeMap, VecDeque};
use tokio::sync::mpsc;

pub(super) struct Consumer<'a> {
    pub(super) receive: &'a Receive,
    pub(super) output: &'a Output,
    pub(super) stop: &'a Shutdown,
    /// Whether the text for people names the topic of each message.
    pub(super) shows_topic: bool,
    pub(super) place: Option<Place>,
    pub(super) batches: mpsc::Receiver<Batch>,
    /// The number of messages after which the command exits.
    pub(super) left: u64,
}

impl Consumer<'_> {
    /// Writes the messages to stdout or to files.
    pub(super) async fn print(mut self) -> anyhow::Result<()> {
        while let Some(Batch { mut items, position }) = self.next().await {
            let wanted = items.iter().take_while(|item| self.admit(item)).count();
            let rest = items.split_off(wanted);
            // Staging is slow and comes first, so that a crash before the commit is unlikely.
            let staged = self.stage(position.as_ref(), rest.iter())?;
            self.write(items).await?;
            if !self.output.is_written().await {
                break;
            }
            if staged.is_some() {
                // This fails for pipes and terminals, which have nothing to make durable.
                let _ = crate::os::sync_stdout();
            }
            self.commit(staged)?;
        }
        Ok(())
    }

    /// Runs the handler for each item, at most `parallel` at a time.
    pub(super) async fn handle(
        mut self,
        handler: &Handler<'_>,
        parallel: usize,
    ) -> anyhow::Result<()> {
        let mut waiting = VecDeque::new();
        let mut started = BTreeMap::new();
        let mut running = FuturesUnordered::new();
        let mut position = None;
        let mut number = 0_u64;
        let mut is_open = true;
        let mut ended = Ok(());
        loop {
            let has_room = running.len() < parallel && !self.stop.is_requested();
            let is_next = |item: &mut Item| {
                let may_start = has_room && !waits_for_value(item, started.values());
                (may_start || matches!(item, Item::Notice(_))) && self.admit(item)
            };
            match waiting.pop_front_if(is_next) {
                Some(Item::Notice(report)) => self.output.report(*report).await,
                Some(item) => {
                    number += 1;
                    started.insert(number, item.clone());
                    running.push(async move { (number, handler.handle(&item).await) });
                }
                None => {
                    let staged = self.stage(position.as_ref(), started.values().chain(&waiting));
                    if let Err(error) = staged.and_then(|it| self.commit(it)) {
                        ended = Err(error);
                        self.stop.request();
                    }
                    tokio::select! {
                        Some((number, handled)) = running.next() => match handled {
                            Ok(true) => drop(started.remove(&number)),
                            Ok(false) => {}
                            Err(error) => {
                                ended = Err(error);
                                self.stop.request();
                            }
                        },
                        batch = self.next(), if is_open && has_room && waiting.is_empty() => match batch {
                            Some(batch) => (waiting, position) = (batch.items.into(), batch.position),
                            None => is_open = false,
                        },
                        else => break,
                    }
                }
            }
        }
        self.output.flush().await;
        ended?;
        let failures = handler.failures.get();
        anyhow::ensure!(
            failures == 0 || self.stop.is_requested(),
            "the handler has failed for {failures} of {number} messages"
        );
        Ok(())
    }

    /// The next batch, or None if the command ends.
    async fn next(&mut self) -> Option<Batch> {
        if self.left == 0 {
            return None;
        }
        tokio::select! {
            biased;
            () = self.stop.requested() => None,
            batch = self.batches.recv() => batch,
        }
    }

    /// Counts an item. Returns false if it is beyond `--count`.
    fn admit(&mut self, item: &Item) -> bool {
        if matches!(item, Item::Notice(_)) {
            return true;
        }
        self.left.checked_sub(1).map(|left| self.left = left).is_some()
    }

    fn stage<'i>(
        &self,
        position: Option<&Position>,
        unfinished: impl Iterator<Item = &'i Item>,
    ) -> anyhow::Result<Option<Staged>> {
        let Some((place, position)) = self.place.as_ref().zip(position) else { return Ok(None) };
        place.stage(position.before(unfinished)?).map(Some)
    }

    fn commit(&self, staged: Option<Staged>) -> anyhow::Result<()> {
        self.place.as_ref().zip(staged).map_or(Ok(()), |(place, staged)| place.commit(staged))
    }

    async fn write(&self, items: Vec<Item>) -> anyhow::Result<()> {
        let Self { receive: Receive { raw, save, .. }, output, .. } = self;
        let shows_topic = self.shows_topic || !output.is_human();
        if !raw && save.is_none() {
            output.report_all(items.into_iter().map(|item| item.into_report(shows_topic))).await;
            return Ok(());
        }
        for item in items {
            match (item.payload(), save) {
                (None, _) => output.report_aside(item.into_report(shows_topic)).await,
                (Some(payload), None) => output.bytes(payload.clone()).await,
                (Some(payload), Some(dir)) => {
                    let path = files::save(dir, &item.id().unwrap_or_default(), payload)?;
                    let path = path.display().to_string();
                    let origin = item.origin().to_owned();
                    let bytes = payload.len();
                    let topic =
                        if let Item::Rumor(rumor) = item { Some(rumor.topic) } else { None };
                    output.report(Answer::Saved { path, bytes, origin, topic }).await;
                }
            }
        }
        Ok(())
    }
}

/// Whether a handler is still applying an older value of the same topic. It might finish after the new one.
fn waits_for_value<'a>(item: &Item, mut unfinished: impl Iterator<Item = &'a Item>) -> bool {
    let topic = item.value_topic();
    topic.is_some() && unfinished.any(|other| other.value_topic() == topic)
}
