//! Tells neighbours about new rumors that are not pushed to them.

use crate::{
    gossip::{
        Origin, Timer,
        digest::{Purpose, send_digest},
        effects::{Alarm, Cx},
        neighbors::Neighbor,
        shared::Shared,
        store::Store,
    },
    id::NodeId,
};
use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

/// How long new rumors are collected before they are announced on lazy links. This delays only
/// repairs. By then, most rumors have arrived from both ends of a link and need no announcement.
const ANNOUNCE_AFTER: Duration = Duration::from_millis(20);

/// The announcements that were not sent yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Announcements {
    /// The streams with new rumors, and whether eager neighbours need them too.
    news: BTreeMap<Origin, bool>,
    alarm: Alarm,
}

impl Announcements {
    pub(super) fn new() -> Self {
        Self { news: BTreeMap::new(), alarm: Alarm::new(Timer::Flush) }
    }

    /// Announces a stream on the lazy links, a little later.
    pub(super) fn announce_to_lazy(&mut self, origin: Origin, cx: &mut Cx<'_>) {
        self.news.entry(origin).or_insert(false);
        self.alarm.set(cx.now() + ANNOUNCE_AFTER, cx);
    }

    /// Announces a stream to all neighbours, after the current batch of inputs.
    pub(super) fn announce_to_all(&mut self, origin: Origin, cx: &mut Cx<'_>) {
        self.news.insert(origin, true);
        self.alarm.set(cx.now(), cx);
    }

    /// Sends the announcements to the neighbours that may not have the rumors.
    pub(super) fn flush(&mut self, shared: &Shared, cx: &mut Cx<'_>) {
        self.alarm.on_fired();

        // Neighbours that get the same announcements share one message.
        let mut digests: BTreeMap<Vec<Origin>, Vec<NodeId>> = BTreeMap::new();
        for (peer, neighbor) in shared.neighbors.active() {
            digests.entry(self.news_for(neighbor, &shared.store)).or_default().push(peer);
        }
        self.news.clear();

        for (origins, peers) in digests {
            let stream = |origin| Some((origin, shared.store.known(origin)?));
            let streams = origins.into_iter().filter_map(stream);
            send_digest(&peers, streams, Purpose::Announcement, cx);
        }
    }

    pub(super) fn check_invariants(&self) {
        assert_eq!(self.alarm.is_set(), !self.news.is_empty(), "news wait for the timer");
    }

    /// The streams that are announced to this neighbour.
    fn news_for(&self, neighbor: &Neighbor, store: &Store) -> Vec<Origin> {
        let is_behind = |origin: &Origin| {
            store.known(*origin).is_some_and(|known| !neighbor.has_all(*origin, known))
        };

        let news = self.news.iter().filter(|(_, is_for_all)| **is_for_all || !neighbor.is_eager());
        news.map(|(origin, _)| *origin).filter(is_behind).collect()
    }
}
