//! Prints, saves or handles the items of a source. The saved position covers only finished items.

mod print;

use super::{
    GRACE,
    batch::{Batch, Item, NEW_GROUP},
    handler::{Handler, Outcome},
    replacements::{Replacement, Replacements},
};
use crate::args::receive::Receive;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use roundelay_client::{
    api::v1,
    streams::{Notice, Place, Position, Update},
};
use roundelay_program::{Shutdown, output::Output};
use std::collections::{BTreeMap, VecDeque};
use tokio::{sync::mpsc, time::sleep};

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
    /// Whether a notice has reported missing messages.
    pub(super) has_missed: bool,
    /// Whether the command stops before such a notice is written. It then saves no further position.
    pub(super) has_untold_gap: bool,
}

impl Consumer<'_> {
    /// Runs the handler for each item, at most `parallel` at a time.
    pub(super) async fn handle(
        &mut self,
        handler: &Handler<'_>,
        replacements: &Replacements,
        parallel: usize,
    ) -> anyhow::Result<()> {
        let mut waiting = VecDeque::new();
        let mut started = BTreeMap::new();
        let mut running = FuturesUnordered::new();
        let mut position = None;
        let mut number = 0_u64;
        let mut is_open = true;
        // The topics whose current value has yet to come.
        let mut replaced = BTreeMap::new();
        let mut ended = Ok(());

        loop {
            let has_room = running.len() < parallel && !self.stop.is_requested();
            let is_next = |item: &mut Item| {
                let may_start = has_room && !waits_for_value(item, started.values());
                (may_start || item.is_notice()) && self.admit(item)
            };
            match waiting.pop_front_if(is_next) {
                Some(Item::Notice(notice)) => self.tell_before_save(notice).await,
                Some(item) => {
                    number += 1;
                    self.note(&item, Place::begin);
                    if let Some(topic) = item.value_topic() {
                        replaced.remove(topic);
                    }

                    started.insert(number, item.clone());
                    running.push(async move {
                        (number, handler.handle(&item, replacements).await, item)
                    });
                }
                None => {
                    let staged = self.stage(position.as_ref(), started.values().chain(&waiting));
                    if let Err(error) = staged.and_then(|it| self.commit(it)) {
                        ended = Err(error);
                        self.stop.request();
                    }
                    tokio::select! {
                        Some((number, handled, item)) = running.next() => match handled {
                            Ok(Outcome::Finished { ok }) => {
                                started.remove(&number);
                                self.finish(&item, ok);
                            }
                            Ok(Outcome::Replaced(replacement)) => {
                                started.remove(&number);
                                replaced.extend(item.value_topic().map(|it| (it.to_owned(), replacement)));
                                self.left += 1;
                            }
                            Ok(Outcome::Stopped) => {}
                            Err(error) => {
                                ended = Err(error);
                                self.stop.request();
                            }
                        },
                        batch = self.next(), if is_open && self.left > 0 && has_room && waiting.is_empty() => match batch {
                            Some(mut batch) => {
                                batch.unpack();
                                (waiting, position) = (batch.items.into(), batch.position);
                            }
                            None => is_open = false,
                        },
                        else => match self.last_value(&replaced) {
                            Some(value) => waiting.push_back(value),
                            None => break,
                        },
                    }
                }
            }
        }

        ended?;
        self.check_handled(handler, number, &replaced)
    }

    /// Returns a current value that the source has ended without, as with `--once`.
    fn last_value(&self, replaced: &BTreeMap<String, Replacement>) -> Option<Item> {
        if self.stop.is_requested() || self.left == 0 {
            return None;
        }

        replaced.values().find_map(|replacement| match replacement {
            Replacement::Value(value) => Some(Item::Rumor(*value.clone())),
            Replacement::Removal => None,
        })
    }

    /// Fails if the handler has not applied all of its `number` items, unless the command was stopped.
    fn check_handled(
        &self,
        handler: &Handler<'_>,
        number: u64,
        replaced: &BTreeMap<String, Replacement>,
    ) -> anyhow::Result<()> {
        // A replacement beyond `--count` is left for the next run, like any other message.
        let is_cut_short = self.stop.is_requested() || self.left == 0;
        if let Some(topic) = replaced.keys().next().filter(|_| !is_cut_short) {
            anyhow::bail!(
                "the handler has not got the current value of {topic}; run the command again"
            );
        }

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
        if item.is_notice() {
            return true;
        }
        self.left.checked_sub(1).map(|left| self.left = left).is_some()
    }

    /// Passes a rumor to the place, if there is one.
    fn note(&mut self, item: &Item, step: fn(&mut Place, &v1::Rumor)) {
        if let Some((place, rumor)) = self.place.as_mut().zip(item.rumor()) {
            step(place, rumor);
        }
    }

    /// Notes that the handler has had its last run for an item.
    fn finish(&mut self, item: &Item, ok: bool) {
        if let Some(place) = &self.place {
            place.note_result(ok);
        }
        self.note(item, Place::finish);
    }

    fn stage<'i>(
        &mut self,
        position: Option<&Position>,
        unfinished: impl Iterator<Item = &'i Item> + Clone,
    ) -> anyhow::Result<Option<Update>> {
        let position = position.filter(|_| !self.has_untold_gap);
        let Some((place, position)) = self.place.as_mut().zip(position) else { return Ok(None) };
        let first = unfinished.clone().find_map(Item::message);
        place.stage(position.before(unfinished.filter_map(Item::rumor), first)?).map(Some)
    }

    fn commit(&mut self, staged: Option<Update>) -> anyhow::Result<()> {
        self.place.as_mut().zip(staged).map_or(Ok(()), |(place, staged)| place.commit(staged))
    }

    /// Prints a notice. As text, it must not end up among the messages.
    async fn tell(&mut self, notice: Notice) {
        self.has_missed |= matches!(notice, Notice::Gap(_) | Notice::MissedRumors(_));
        match notice {
            Notice::Warning(line) => self.output.stderr_line(line).await,
            Notice::Reset if self.output.is_human() => {
                self.output.stderr_line(format!("warning: {NEW_GROUP}")).await;
            }
            notice => self.output.report_aside(Item::Notice(notice).into_report(false)).await,
        }
    }

    /// Like [`Self::tell`], and waits until a gap is written, because the next save passes it for good.
    async fn tell_before_save(&mut self, notice: Notice) {
        let is_pending = self.place.is_some() && !matches!(notice, Notice::Warning(_));
        self.tell(notice).await;

        let stopped = async {
            self.stop.requested().await;
            sleep(GRACE).await;
        };
        if is_pending {
            tokio::select! {
                _ = self.output.is_written() => {}
                () = stopped => self.has_untold_gap = true,
            }
        }
    }
}

/// Whether a handler is still applying an older value of the same topic. It might finish after the new one.
fn waits_for_value<'a>(item: &Item, mut unfinished: impl Iterator<Item = &'a Item>) -> bool {
    let topic = item.value_topic();
    topic.is_some() && unfinished.any(|other| other.value_topic() == topic)
}
