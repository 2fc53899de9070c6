//! Fills the holes of the store from the other members. The newest come first, so that the limits keep those.

use super::{
    Archive, blocks,
    members::{Connection, Survey},
    store::Store,
    writing::trim,
};
use crate::peer;
use anyhow::ensure;
use roundelay::{backoff::Backoff, host::clock::wall_ms};
use roundelay_client::api::unavailable;
use std::{
    cmp::Reverse,
    io,
    ops::Range,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

/// The pauses after attempts that have failed.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(30));

/// The segments of all members, each with the index of its member in the survey.
type Offers = Vec<(usize, peer::LogSegment)>;

impl Archive {
    /// Lists the stored messages for another member. One that leaves relies on the list, so it gets only verified ones.
    pub(crate) async fn list_for_agent(
        &self,
        request: peer::ListLogRequest,
    ) -> Result<peer::ListLogResponse, Status> {
        self.check_addressee(&request.instance).await?;
        if !self.is_readable() {
            return Err(unavailable("this agent has not opened its stored messages"));
        }

        let list = if request.is_leaving {
            self.fetch_wanted.notify_one();
            self.list_verified().await
        } else {
            self.list_all().await
        };

        let mut list = list.map_err(|error| unavailable(error.to_string()))?;
        list.is_leaving = self.departures.load(Ordering::Relaxed) > 0;
        list.is_fetching |= self.transfer.borrow().is_under_way();
        Ok(list)
    }

    async fn list_all(&self) -> io::Result<peer::ListLogResponse> {
        let mut list = self.with_store(|store| Ok(store.list())).await?;
        list.segments.push(self.memory_from(0));
        Ok(list)
    }

    async fn list_verified(&self) -> io::Result<peer::ListLogResponse> {
        let is_fetching = self.audit().await?;
        let (mut list, next) =
            self.with_store(|store| Ok((store.list_verified(), store.next()))).await?;

        // The memory drops its messages soon, so only those count that the store is still going to take.
        list.segments.push(self.memory_from(next));
        Ok(peer::ListLogResponse { is_fetching, ..list })
    }

    /// Describes the newest messages in memory, from this position on.
    fn memory_from(&self, position: u64) -> peer::LogSegment {
        let (Range { start, end }, bytes) = self.log.newest_run();
        peer::LogSegment { first: start.max(position).min(end), end, bytes, time_ms: wall_ms() }
    }

    /// Looks for missing messages whenever the holes or the members change. Never returns.
    pub(super) async fn keep_fetching(&self) {
        let mut backoff = BACKOFF;
        let mut changes = self.group.changes();

        loop {
            let members = self.members();
            let fetched = self.fetch_all().await;

            let new_members =
                async { while changes.changed().await.is_ok() && self.members() == members {} };
            let news = async {
                tokio::select! {
                    biased;
                    () = self.fetch_wanted.notified() => {}
                    () = new_members => {}
                }
            };

            if let Err(error) = fetched {
                tracing::debug!(%error, "cannot fetch older ordered messages");
                drop(timeout(backoff.pause(), news).await);
                backoff.grow();
            } else {
                backoff.reset();
                news.await;
            }
        }
    }

    /// Fetches all that the members have and the limits admit. After an error, they may have more.
    async fn fetch_all(&self) -> anyhow::Result<()> {
        let has_holes = self.with_store(|store| Ok(store.begin_search())).await?;
        ensure!(!self.summary.borrow().lacks_room, "the disk lacks room");

        let Survey { mut answers, is_partial, .. } =
            if has_holes { self.survey(false).await } else { Survey::default() };
        let lists = answers.iter().enumerate();
        let offers =
            lists.flat_map(|(at, (_, list))| list.segments.iter().map(move |it| (at, *it)));
        let offers: Arc<Offers> = Arc::new(offers.collect());

        loop {
            let offers = Arc::clone(&offers);
            let plan = move |store: &mut Store| Ok(next_part(store, &offers, wall_ms()));
            let Some((member, part)) = self.with_store(plan).await? else { break };
            self.fetch(&mut answers[member].0, part).await?;
        }
        ensure!(!is_partial, "a member does not answer");

        let complete = |store: &mut Store| {
            store.end_search();
            Ok(())
        };
        Ok(self.with_store(complete).await?)
    }

    async fn fetch(&self, source: &mut Connection, part: peer::LogSegment) -> anyhow::Result<()> {
        let mut positions = part.first..part.end;

        while !positions.is_empty() {
            let began = Instant::now();
            let found = self.read_at(source, positions.clone()).await?;
            let took = began.elapsed();
            ensure!(!blocks::is_gap(&found), "the member has dropped the messages");
            ensure!(self.has_generation_of_log(), "the positions have started again");
            positions.start = blocks::end(&found);

            let write = move |store: &mut Store| {
                store.insert(found, part.time_ms)?;
                trim(store)?;
                Ok(store.lacks_room())
            };
            ensure!(!self.with_store(write).await?, "the disk lacks room");

            // The order and the heartbeats get at least half of the link.
            sleep(took).await;
        }
        Ok(())
    }
}

/// Returns the newest missing messages that a member offers, up to the size of a segment, unless the limits exclude them.
pub(super) fn next_part(
    store: &mut Store,
    offers: &Offers,
    now_ms: u64,
) -> Option<(usize, peer::LogSegment)> {
    let bytes_max = store.segment_bytes();

    let (member, part) = store.holes().iter().rev().find_map(|hole| {
        let parts =
            offers.iter().filter_map(|(at, it)| Some((*at, last_part(it, hole, bytes_max)?)));
        // The memory of a member does not know how old its messages are, so its disk comes first.
        parts.min_by_key(|(_, part)| (Reverse(part.end), part.time_ms))
    })?;
    store.admit(&part, now_ms).then_some((member, part))
}

/// Returns the last positions of a segment that are in a hole, with their estimated size.
fn last_part(
    segment: &peer::LogSegment,
    hole: &Range<u64>,
    bytes_max: u64,
) -> Option<peer::LogSegment> {
    let end = segment.end.min(hole.end);
    let count = end.checked_sub(segment.first.max(hole.start)).filter(|count| *count > 0)?;

    let all = u128::from(segment.end - segment.first);
    let all_bytes = u128::from(segment.bytes.max(1));
    let count = (u128::from(bytes_max) * all / all_bytes).clamp(1, u128::from(count));

    let bytes = (count * all_bytes / all) as u64;
    Some(peer::LogSegment { first: end - count as u64, end, bytes, time_ms: segment.time_ms })
}
