//! The last rumors in the order of their arrival, and the current values. Subscribers read them at their own pace.

mod copies;
mod stored;

pub(crate) use stored::{AGE_MAX, Entry, Now, Retention, Stored, time_of, with_stamp};

use crate::group::GroupState;
use futures_util::FutureExt as _;
use roundelay::{MessageId, Node, Rumor, Rumors, values::ValueChanges};
use roundelay_client::{api::v1::CatchUp, boot};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{Mutex, mpsc, oneshot, watch},
    time::{MissedTickBehavior, interval},
};

/// How often the node is asked for rumors that it no longer expects, while there are subscribers.
const SETTLE_INTERVAL: Duration = Duration::from_secs(1);
/// How often an agent that has just started checks whether it has caught up.
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(50);
/// How long after the start readers wait for that, and how long if missing rumors or values keep arriving.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
const BUSY_CATCH_UP_TIMEOUT: Duration = Duration::from_mins(1);
/// After a pause of this length, as in a suspended process, the agent catches up again.
const PAUSE_MIN: Duration = Duration::from_secs(3);
/// The time that the news from such a pause need at least to arrive.
const RESUME_TIME: Duration = Duration::from_secs(1);

/// Keeps the rumors that the node delivers.
pub(crate) struct RumorLog {
    node: Node,
    group: Arc<GroupState>,
    stored: watch::Sender<Stored>,
    updates: mpsc::Sender<Updated>,
    inputs: Mutex<Inputs>,
}

struct Inputs {
    rumors: Rumors,
    values: ValueChanges,
    progress: Progress,
    requests: mpsc::Receiver<Updated>,
}

/// The times that decide how long readers wait, on the clock that counts sleep.
struct Progress {
    /// When the agent began to catch up, and when it can have done so at the earliest.
    began: Duration,
    earliest_end: Duration,
    /// When the last value has arrived, or else `began`.
    value_arrived: Duration,
    /// When the log was last seen running.
    awake: Duration,
}

impl Progress {
    fn new(least_time: Duration) -> Self {
        let now = boot::now();
        Self { began: now, earliest_end: now + least_time, value_arrived: now, awake: now }
    }
}

/// Notified when the log has caught up with the node.
type Updated = oneshot::Sender<()>;

impl RumorLog {
    pub(crate) fn new(node: Node, group: Arc<GroupState>, rumors: Rumors) -> Self {
        let (updates, requests) = mpsc::channel(1);
        let progress = Progress::new(Duration::ZERO);
        let inputs = Inputs { rumors, values: node.value_changes(), progress, requests };

        let stored = watch::Sender::<Stored>::default();
        stored.send_modify(|stored| stored.catch_up = CatchUp::Running);
        Self { node, group, stored, updates, inputs: Mutex::new(inputs) }
    }

    /// Fills the log until the node stops.
    pub(crate) async fn fill(&self) {
        let inputs = &mut *self.inputs.lock().await;
        let [mut tick, mut start_tick] = [SETTLE_INTERVAL, CATCH_UP_INTERVAL].map(interval);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        start_tick.set_missed_tick_behavior(MissedTickBehavior::Delay);

        loop {
            let catch_up = self.stored.borrow().catch_up;
            tokio::select! {
                rumor = inputs.rumors.next() => {
                    let Some(rumor) = rumor else { break };
                    self.add_waiting(rumor.ok(), &mut inputs.rumors);
                    tokio::task::yield_now().await;
                }
                () = inputs.values.changed() => self.copy_values(inputs).await,
                Some(updated) = inputs.requests.recv() => {
                    self.check_pause(&mut inputs.progress);
                    self.settle(inputs).await;
                    // An error means that the subscriber is gone.
                    let _ = updated.send(());
                }
                _ = start_tick.tick(), if catch_up == CatchUp::Running => self.check_catch_up(inputs).await,
                _ = tick.tick() => self.on_tick(catch_up, inputs).await,
            }
        }

        self.stored.send_modify(|stored| stored.has_ended = true);
        inputs.requests.close();
        while inputs.requests.recv().await.is_some() {}
    }

    /// Waits until the log has all that the node has.
    pub(crate) async fn open(&self) -> watch::Receiver<Stored> {
        let (updated, done) = oneshot::channel();
        // An error means that the node has stopped, which `has_ended` reports.
        let _ = self.updates.send(updated).await;
        let _ = done.await;
        self.stored.subscribe()
    }

    /// Like [`Self::open`], and also waits while the node fetches the rumors and values from before its start.
    pub(crate) async fn open_caught_up(&self) -> watch::Receiver<Stored> {
        let mut stored = self.open().await;
        drop(stored.wait_for(|it| it.catch_up != CatchUp::Running || it.has_ended).await);
        stored
    }

    /// Examines the first rumor with this id.
    pub(super) fn find<T>(&self, id: MessageId, examine: impl FnOnce(&Entry) -> T) -> Option<T> {
        self.stored.borrow().first_with(id, Now::read()).map(examine)
    }

    async fn on_tick(&self, catch_up: CatchUp, inputs: &mut Inputs) {
        self.check_pause(&mut inputs.progress);
        self.update(|stored| stored.expire(Now::read().boot_ms));

        if catch_up == CatchUp::Overdue {
            self.check_catch_up(inputs).await;
        }
        if !self.stored.is_closed() {
            self.settle(inputs).await;
        }
    }

    /// Wakes the subscribers only if there is news. Each of thousands causes an update when it starts.
    fn update(&self, change: impl FnOnce(&mut Stored)) {
        let version = |it: &Stored| (it.end(), it.dropped, it.losses, it.values.end(), it.catch_up);

        self.stored.send_if_modified(|stored| {
            let before = version(stored);
            change(stored);
            version(stored) != before
        });
    }

    /// Adds the rumors that have arrived. Those that the node has dropped are found by `settle`.
    fn add_waiting(&self, first: Option<Rumor>, rumors: &mut Rumors) {
        let waiting = std::iter::from_fn(|| rumors.next().now_or_never()?).flatten();
        let now = Now::read();
        self.update(|stored| {
            first.into_iter().chain(waiting).for_each(|rumor| stored.add(rumor, now));
        });
    }

    /// The rumors with the same values come first, so that subscribers get each change.
    async fn copy_values(&self, inputs: &mut Inputs) {
        let values = inputs.values.take().await;
        inputs.progress.value_arrived = boot::now();
        self.add_waiting(None, &mut inputs.rumors);

        self.update(|stored| {
            for value in values {
                stored.values.merge(value);
                stored.values.trim();
            }
        });
    }

    /// Takes all that the node has, and marks the rumors that it no longer expects as gone.
    async fn settle(&self, inputs: &mut Inputs) {
        let settled = self.node.settled_rumors().await;
        // The node has delivered these before it answered.
        self.add_waiting(None, &mut inputs.rumors);
        if inputs.values.has_changed() {
            self.copy_values(inputs).await;
        }

        self.update(|stored| {
            for (origin, last) in settled {
                stored.settle(origin.life, last, || self.node.name_of(origin.node));
            }
        });
    }

    fn check_pause(&self, progress: &mut Progress) {
        let now = boot::now();
        if now > progress.awake + PAUSE_MIN {
            *progress = Progress::new(RESUME_TIME);
            self.update(|stored| stored.catch_up = CatchUp::Running);
        }
        progress.awake = now;
    }

    async fn check_catch_up(&self, inputs: &mut Inputs) {
        let Progress { began, earliest_end, value_arrived, .. } = inputs.progress;
        let now = boot::now();
        if now < earliest_end {
            return;
        }

        let gets_values = now < value_arrived + CATCH_UP_TIMEOUT;
        let gets_rumors =
            async || self.node.brief_status().await.gossip.is_some_and(|it| it.missing > 0);
        let has_time = now < began + BUSY_CATCH_UP_TIMEOUT;

        let catch_up = if self.node.has_caught_up().await && !self.group.is_provisional() {
            CatchUp::Complete
        } else if has_time && (gets_values || gets_rumors().await) {
            return;
        } else {
            CatchUp::Overdue
        };

        self.settle(inputs).await;
        self.update(|stored| stored.catch_up = catch_up);
    }
}
