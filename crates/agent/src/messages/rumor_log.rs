//! The last rumors in the order of their arrival, and the current values. Subscribers read them at their own pace.

mod continuity;
mod copies;
mod entry;
mod history;
mod recall;
mod run;
mod stop_file;
mod stored;
mod summary;
mod survey;

pub(crate) use entry::{
    AGE_MAX, Entry, Now, Retention, ms_before, time_of, with_stamp, with_version,
};
pub(crate) use history::{Interest, SequenceSets, Since, Undated, without};
pub(crate) use run::Run;
pub(crate) use stored::Stored;

use crate::{group::GroupState, message_log::follows, options::Options};
use futures_util::FutureExt as _;
use roundelay::{
    MemberState, MessageId, Name, Node, Rumor, Rumors, Topic, file,
    host::thread::spawn_blocking,
    values::{Value, ValueChanges},
};
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::v1::CatchUp;
use std::{
    path::PathBuf,
    sync::{Arc, OnceLock},
    time::Duration,
};
use summary::{Instance, Other};
use tokio::{
    sync::{Mutex, mpsc, oneshot, watch},
    time::{Instant, sleep_until, timeout},
};

/// A version counts as one from the future if it is this far ahead. Each change within a millisecond adds one.
const FUTURE_MS: u64 = 600_000;
const FUTURE_TOPICS_MAX: usize = 100;
/// A member gets a confirmed value before its rumor. The log waits this long for the rumor, because subscribers get each
/// change that has one, with its sequence number and id.
const RUMOR_PATIENCE: Duration = Duration::from_millis(50);
/// How long a stop waits for the last rumors of the node.
const END_PATIENCE: Duration = Duration::from_secs(1);

/// Keeps the rumors that the node delivers.
pub(crate) struct RumorLog {
    node: Node,
    group: Arc<GroupState>,
    stored: watch::Sender<Stored>,
    updates: mpsc::Sender<Updated>,
    inputs: Mutex<Inputs>,
    /// The file for the summary of a stop, and the other agents at that time.
    stop_file: Option<PathBuf>,
    others: OnceLock<Vec<Other>>,
    has_run_before: bool,
}

struct Inputs {
    rumors: Rumors,
    values: ValueChanges,
    requests: mpsc::Receiver<Updated>,
}

/// Notified when the log has caught up with the node.
type Updated = oneshot::Sender<()>;

impl RumorLog {
    pub(crate) fn new(
        node: Node,
        group: Arc<GroupState>,
        rumors: Rumors,
        options: &Options,
    ) -> Self {
        let data_dir = options.data_dir.as_deref();
        let (updates, requests) = mpsc::channel(1);
        let inputs = Inputs { rumors, values: node.value_changes(), requests };

        let stop_file = data_dir.map(|dir| dir.join(file::LAST_STOP));
        let last_stop = stop_file.as_deref().and_then(|path| stop_file::take(path, Now::read()));

        let stored = watch::Sender::<Stored>::default();
        stored.send_modify(|stored| {
            stored.catch_up = CatchUp::Running;
            stored.is_volatile = data_dir.is_none();
            stored.started_ms = Now::read().boot_ms;
            stored.continuity.survey.is_early = true;
            stored.continuity.note_stop(node.name().as_str(), last_stop);
        });

        let inputs = Mutex::new(inputs);
        Self {
            node,
            group,
            stored,
            updates,
            inputs,
            stop_file,
            others: OnceLock::new(),
            has_run_before: options.has_run_before,
        }
    }

    /// Fills the log until the node stops.
    pub(crate) async fn fill(&self) {
        if let Some(own) = self.node.instance().await {
            self.update(|stored| {
                stored.continuity.begin(own);
                stored.continuity.note_reruns(self.has_run_before.then_some(own));
            });
        }

        tokio::select! {
            () = self.follow_node() => {}
            never = Box::pin(self.survey()) => match never {},
        }
    }

    /// Notes the other agents, just before the node stops.
    pub(crate) async fn prepare_stop(&self) {
        drop(self.open().await);
        // Without a majority, this agent may be the one that is cut off.
        let trusts_deaths = self.group.has(Need::Majority);

        let all = self.node.members().await.into_iter().chain(self.node.former_members().await);
        let others = all.filter(|it| it.name != *self.node.name()).map(|it| Other {
            name: it.name.to_string(),
            instance: Instance::of(it.life),
            has_left: it.state == MemberState::Left,
            has_died: it.state == MemberState::Dead && trusts_deaths,
        });
        drop(self.others.set(others.collect()));
    }

    /// Saves which messages have existed, after the node has stopped. The next instance tells its subscribers of those.
    pub(crate) async fn save(&self) -> anyhow::Result<()> {
        let Some((path, others)) = self.stop_file.clone().zip(self.others.get().cloned()) else {
            return Ok(());
        };

        let mut stored = self.stored.subscribe();
        drop(timeout(END_PATIENCE, stored.wait_for(|it| it.has_ended)).await);

        let now = Now::read();
        let stop = stored.borrow().stop(self.node.name().as_str(), others, now);
        Ok(spawn_blocking(move || stop_file::save(&path, stop, now)).await??)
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

    /// Returns some topics whose versions are ahead of the clock of this machine.
    pub(crate) fn future_topics(&self) -> Vec<String> {
        let limit_ms = Now::read().wall_ms + FUTURE_MS;
        let stored = self.stored.borrow();

        let values = stored.values.changes_after(0).map(|(_, value)| value);
        let future = values.filter(|it| it.payload.is_some() && it.version.counter() > limit_ms);
        future.take(FUTURE_TOPICS_MAX).map(|value| value.topic.to_string()).collect()
    }

    /// Examines the first rumor with this id.
    pub(super) fn find<T>(&self, id: MessageId, examine: impl FnOnce(Entry<'_>) -> T) -> Option<T> {
        self.stored.borrow().first_with(id, Now::read()).map(examine)
    }

    /// Whether the log lacks this id, but has a later one of its series.
    pub(crate) fn has_forgotten(&self, id: MessageId) -> bool {
        let stored = self.stored.borrow();
        let mut ids = stored.entries().filter_map(|entry| entry.stamp().id);
        stored.first_with(id, Now::read()).is_none() && ids.any(|it| follows(it, id))
    }

    pub(super) fn has_value(&self, topic: &Topic) -> bool {
        self.stored.borrow().values.get(topic).is_some_and(|value| value.payload.is_some())
    }

    async fn follow_node(&self) {
        let inputs = &mut *self.inputs.lock().await;
        let mut changes = self.group.changes();
        let mut copy_at = None;

        loop {
            tokio::select! {
                rumor = inputs.rumors.next_block() => {
                    let Some(rumor) = rumor else { break };
                    self.add_waiting(rumor.ok(), &mut inputs.rumors);
                    tokio::task::yield_now().await;
                }
                () = inputs.values.changed(), if copy_at.is_none() => {
                    copy_at = Some(Instant::now() + RUMOR_PATIENCE);
                }
                () = sleep_until(copy_at.unwrap_or_else(Instant::now)), if copy_at.is_some() => {
                    copy_at = None;
                    self.copy_values(inputs).await;
                }
                Some(updated) = inputs.requests.recv() => {
                    self.group.refresh().await;
                    self.check_catch_up(inputs).await;
                    self.settle(inputs).await;
                    // An error means that the subscriber is gone.
                    let _ = updated.send(());
                }
                _ = changes.changed() => self.on_readiness(inputs).await,
            }
        }

        self.stored.send_modify(|stored| stored.has_ended = true);
        inputs.requests.close();
        while inputs.requests.recv().await.is_some() {}
    }

    async fn on_readiness(&self, inputs: &mut Inputs) {
        self.check_catch_up(inputs).await;
        self.update(|stored| stored.expire(Now::read().boot_ms));

        if !self.stored.is_closed() {
            self.settle(inputs).await;
        }
    }

    /// Wakes the subscribers only if there is news. Each of thousands causes an update when it starts.
    fn update(&self, change: impl FnOnce(&mut Stored)) {
        let version = |it: &Stored| {
            let survey = (it.continuity.version(), it.continuity.survey);
            (it.end(), it.dropped, it.losses, it.values.end(), it.catch_up, it.is_current, survey)
        };

        self.stored.send_if_modified(|stored| {
            let before = version(stored);
            change(stored);
            version(stored) != before
        });
    }

    /// Adds the rumors that have arrived. Those that the node has dropped are found by `settle`.
    fn add_waiting(&self, first: Option<Rumor>, rumors: &mut Rumors) {
        let waiting = std::iter::from_fn(|| rumors.next_block().now_or_never()?).flatten();
        let now = Now::read();
        self.update(|stored| {
            for rumor in first.into_iter().chain(waiting) {
                if let Some(value) = value_of(&rumor) {
                    stored.merge_value(Arc::new(value));
                }
                stored.add(rumor, now);
            }
        });
    }

    /// The rumors with the same values come first, so that subscribers get each change.
    async fn copy_values(&self, inputs: &mut Inputs) {
        let values = inputs.values.take().await;
        self.add_waiting(None, &mut inputs.rumors);

        self.update(|stored| values.into_iter().for_each(|value| stored.merge_value(value)));
    }

    /// Takes all that the node has, and marks the rumors that it no longer expects as gone.
    async fn settle(&self, inputs: &mut Inputs) {
        let settled = self.node.settled_rumors().await;
        // The node has delivered these before it answered.
        self.add_waiting(None, &mut inputs.rumors);
        if inputs.values.has_changed() {
            self.copy_values(inputs).await;
        }

        let now = Now::read();
        self.update(|stored| {
            for (origin, last) in settled {
                stored.settle(origin.life, last, now, || self.node.name_of(origin.node));
            }
        });
    }

    async fn check_catch_up(&self, inputs: &mut Inputs) {
        let catch_up = match self.group.read(|readiness, facts| readiness.caught_up(facts.now)) {
            Ok(()) => CatchUp::Complete,
            Err(doubt) if doubt.until.is_some() => CatchUp::Running,
            Err(_) => CatchUp::Overdue,
        };
        let is_current = catch_up == CatchUp::Complete && self.group.has(Need::Values);

        let differs = |it: &Stored| it.catch_up != catch_up || it.is_current != is_current;
        if differs(&self.stored.borrow()) {
            self.settle(inputs).await;
            self.update(|stored| {
                stored.catch_up = catch_up;
                stored.is_current = is_current;
            });
        }
    }
}

/// Returns the value that a rumor carries, if any.
fn value_of(rumor: &Rumor) -> Option<Value> {
    let stamp = rumor.stamp();
    let version = stamp.version?;
    let origin = Name::new(&rumor.origin).ok()?;
    let topic = Topic::new(rumor.topic.as_str())?;

    let payload = (!stamp.is_removal).then(|| rumor.payload.clone());
    Some(Value::new(topic, version, origin, stamp.time_ms, payload))
}
