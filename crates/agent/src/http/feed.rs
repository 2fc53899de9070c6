//! The dashboard updates of this member, which are produced only while a dashboard is open.
//!
//! A feed polls the node ten times a second and reports what is new. It shows only a sample of a
//! flood of messages, so its cost does not depend on the load.

use super::dashboard::update::{
    Delivered, Happened, LOCKS_MAX, Roles, Rumor, State, Story, Update, text,
};
use crate::{
    chat::TEXT_BYTES_MAX,
    message_log::{Cursor, MessageLog},
    options::Options,
    picture::messages::preview,
    status::StatusSource,
};
use futures_util::{FutureExt, Stream, stream};
use roundelay::{
    Event, Events, Node, NodeId, PeerState, Rumors, core::stack::Status, holds::Listed,
};
use roundelay_client::api::v1::delivery::Kind;
use roundelay_program::files::Peer;
use std::{collections::BTreeSet, ops::Bound, sync::Arc, time::Duration};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    time::{Instant, timeout},
};

/// The most open feeds, for browsers and for other members together.
const WATCHERS_MAX: usize = 64;

const POLL: Duration = Duration::from_millis(100);
/// The pause after a slow poll is this many times as long as the poll.
const PAUSE_FACTOR: u32 = 20;
/// A poll also seems slow if the process was suspended during it, as with Ctrl-Z.
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// The number of earlier messages that a new watcher receives. A watcher that is further behind skips messages.
const HISTORY: usize = 200;
/// The most messages, and the most rumors, in one update.
const ITEMS_MAX: usize = 100;
/// An update takes no further message once its texts have this size.
const TEXTS_BYTES_MAX: usize = 256 << 10;

/// The parts of the agent that the feeds use.
pub(crate) struct Source {
    pub(crate) node: Node,
    log: Arc<MessageLog>,
    status: Arc<StatusSource>,
    /// The members that a file lists.
    pub(crate) listed: Vec<Peer>,
    pub(crate) is_classic: bool,
    /// A story that the page shows beside the group. The demo has one.
    pub(crate) story: watch::Sender<Option<Story>>,
    /// The last chapter that the user has finished by pressing Next.
    pub(crate) chapter_read: watch::Sender<usize>,
    watchers: Arc<Semaphore>,
}

impl Source {
    pub(crate) fn new(
        node: Node,
        log: Arc<MessageLog>,
        status: Arc<StatusSource>,
        options: &Options,
    ) -> Self {
        let listed = options.listed.clone();
        let watchers = Arc::new(Semaphore::new(WATCHERS_MAX));
        Self {
            node,
            log,
            status,
            listed,
            is_classic: options.is_classic,
            story: <_>::default(),
            chapter_read: <_>::default(),
            watchers,
        }
    }

    /// Admits a watcher until it drops the permit. None if there are too many.
    pub(crate) fn watch(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.watchers).try_acquire_owned().ok()
    }

    /// The number of open dashboard connections.
    pub(crate) fn watching(&self) -> usize {
        WATCHERS_MAX - self.watchers.available_permits()
    }
}

struct Feed {
    source: Arc<Source>,
    events: Events,
    rumors: Rumors,
    story: watch::Receiver<Option<Story>>,
    /// The next message to read.
    next: Cursor,
    shown: Option<State>,
    /// The peers whose links the agent needed at the last poll.
    needed: BTreeSet<NodeId>,
    pause: Duration,
}

/// The feed of this member, which begins with the last messages.
pub(crate) fn updates(source: Arc<Source>) -> impl Stream<Item = String> + Send {
    let events = source.node.events();
    let rumors = source.node.subscribe_all();
    let story = source.story.subscribe();
    let next = source.log.cursor(1);
    let feed = Feed {
        source,
        events,
        rumors,
        story,
        next,
        shown: None,
        needed: BTreeSet::new(),
        pause: Duration::ZERO,
    };

    stream::unfold(feed, |mut feed| async {
        loop {
            // A page keeps the last picture of each chapter, so it must learn at once that a chapter has ended.
            _ = timeout(feed.pause, feed.story.changed()).await;

            let since = Instant::now();
            let update = feed.poll().await;
            feed.pause = pause_after(since.elapsed());

            if let Some(update) = update {
                return Some((serde_json::to_string(&update).expect("all keys are strings"), feed));
            }
        }
    })
}

fn pause_after(poll: Duration) -> Duration {
    (poll * PAUSE_FACTOR).clamp(POLL, PAUSE_MAX)
}

impl Feed {
    /// The next update, if there is anything new.
    async fn poll(&mut self) -> Option<Update> {
        let mut new = Update { node: self.source.node.name().to_string(), ..Update::default() };
        self.read_order(&mut new).await;
        self.read_rumors(&mut new).await;

        let status = self.source.node.status().await;
        let needed = self.source.status.roster.needed_links(&status);
        // The group may have replaced a dead member since the last poll.
        self.needed.extend(&needed);
        while let Some(Some(event)) = self.events.next().now_or_never() {
            new.happened.extend(happened(event, &self.needed));
        }
        self.needed = needed;

        let state = self.state(status).await;
        if self.shown.as_ref() != Some(&state) {
            self.shown = Some(state.clone());
            new.state = Some(state);
        }
        (!new.is_empty()).then_some(new)
    }

    async fn read_order(&mut self, new: &mut Update) {
        let Source { node, log, .. } = &*self.source;
        if log.is_stale(self.next) {
            self.next = log.cursor(1);
        }

        let last = log.last();
        if self.next.position <= last {
            self.next.position = log.start_of_last(HISTORY).max(self.next.position);
        }

        let count_max = if self.shown.is_none() { HISTORY } else { ITEMS_MAX };
        let mut bytes = 0;
        while self.next.position <= last
            && new.delivered.len() < count_max
            && bytes < TEXTS_BYTES_MAX
        {
            let name = |delivery: &roundelay::Delivery| node.name_of(delivery.sender);
            let Some((kind, next)) = log.read(self.next, name).await else { return };
            self.next = next;

            match kind {
                Kind::Message(message) => {
                    let text = preview(&message.payload, TEXT_BYTES_MAX);
                    bytes += text.len();
                    new.delivered.push(Delivered {
                        position: message.position.to_string(),
                        time: message.time.to_string(),
                        sender: message.sender,
                        sequence: message.sequence.to_string(),
                        text,
                        arrived_ms: log.arrival_ms(message.position),
                    });
                }
                Kind::Missed(missed) => new.happened.push(Happened::Missed {
                    from: missed.from.to_string(),
                    to: missed.to.to_string(),
                }),
                Kind::Loss(loss) => {
                    new.happened.push(Happened::Loss { after: loss.after.to_string() });
                }
            }
        }
    }

    async fn read_rumors(&mut self, new: &mut Update) {
        let mut rumors = Vec::new();
        while let Some(Some(next)) = self.rumors.next().now_or_never() {
            // An error means that some rumors were dropped, because there were too many.
            rumors.extend(next);
            if rumors.len() == ITEMS_MAX {
                // The remaining rumors are dropped.
                self.rumors = self.source.node.subscribe_all();
                break;
            }
        }
        if rumors.is_empty() {
            return;
        }

        let from = self.source.node.brought_by(&rumors).await;
        new.rumors.extend(rumors.into_iter().zip(from).map(|(rumor, from)| Rumor {
            origin: rumor.origin,
            life: rumor.life.0.to_string(),
            sequence: rumor.sequence.to_string(),
            hops: rumor.hops,
            from,
            topic: (!rumor.topic.is_default()).then(|| rumor.topic.to_string()),
            text: text(&rumor.payload),
        }));
    }

    async fn state(&self, mut status: Status) -> State {
        let node = &self.source.node;
        let view = node.view();
        let roles = Roles::of(&self.source.status, &status);
        status.peers.retain(|(id, state)| *state == PeerState::Up || self.needed.contains(id));

        let mut state = State::new(status, view.as_ref(), |id| node.name_of(*id));
        state.note_roles(roles);

        for Listed { hold, .. } in node.known_holds(Bound::Unbounded, LOCKS_MAX).await {
            state.note_hold(&hold);
        }

        if let Some((_, until)) = self.source.status.group.leases_end() {
            state.note_leases(until);
        }
        state.listen = node.listen_addr().to_string();
        state.story.clone_from(&self.source.story.borrow());
        state
    }
}

/// Converts an event for the page. The loss of a link is news only if the agent needs that link.
fn happened(event: Event, needed: &BTreeSet<NodeId>) -> Option<Happened> {
    Some(match event {
        Event::Peer { peer, state: PeerState::Down | PeerState::Suspect, .. }
            if !needed.contains(&peer) =>
        {
            return None;
        }
        Event::Peer { name, state, .. } => Happened::Peer { name, state: state.into() },
        Event::Quorum { regained } => Happened::Quorum { regained },
        Event::Lock(event) => return Happened::to_lock(&event),
        _ => return None,
    })
}

#[test]
fn feed_continues_soon_after_a_suspension() {
    let pauses = [1, 20, 60_000].map(|ms| pause_after(Duration::from_millis(ms)).as_millis());
    assert_eq!(pauses, [100, 400, 2000]);
}
