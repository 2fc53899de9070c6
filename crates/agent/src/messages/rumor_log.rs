//! The last rumors in the order of their arrival, which subscribers read at their own pace.

use bytes::Bytes;
use futures_util::FutureExt as _;
use rangemap::RangeSet;
use roundelay::{InstanceId, Node, RUMOR_BYTES_MAX, Rumor, Rumors, Topic};
use roundelay_client::{
    api::{cursor, v1},
    boot,
};
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::{Mutex, mpsc, oneshot, watch},
    time::{MissedTickBehavior, interval},
};

/// The memory limit of the log. Two of the largest rumors fit into it.
const BYTES_MAX: usize = 2 * RUMOR_BYTES_MAX + (1 << 20);
/// The memory of an entry without payload and topic, including allocator overhead.
const ENTRY_BYTES: usize = 256;
/// A topic with at most this many bytes in the log is quiet. When busy topics fill the log, the
/// entries of quiet ones move to a reserve.
const QUIET_BYTES: usize = 2 << 20;
const RESERVE_BYTES: usize = 8 << 20;
const AGE_MAX: Duration = Duration::from_hours(24);
/// The most instances that are remembered, unless all of them have entries.
const STREAMS_MAX: usize = 200_000;
/// How often the node is asked for rumors that it no longer expects, while there are subscribers.
const SETTLE_INTERVAL: Duration = Duration::from_secs(1);

/// Keeps the rumors that the node delivers.
pub(crate) struct RumorLog {
    node: Node,
    stored: watch::Sender<Stored>,
    updates: mpsc::Sender<Updated>,
    inputs: Mutex<(Rumors, mpsc::Receiver<Updated>)>,
}

/// Notified when the log has caught up with the node.
type Updated = oneshot::Sender<()>;

/// The content of the log. Entries are numbered from 0.
#[derive(Default)]
pub(crate) struct Stored {
    entries: VecDeque<Entry>,
    /// The number of the first of `entries`.
    pub(crate) first: u64,
    /// Earlier entries of quiet topics, with their numbers.
    reserve: VecDeque<(u64, Entry)>,
    reserve_bytes: usize,
    topic_bytes: BTreeMap<Topic, usize>,
    /// The number of entries that were dropped.
    pub(crate) dropped: u64,
    pub(crate) streams: BTreeMap<InstanceId, Stream>,
    /// Grows when rumors are gone that never had an entry.
    pub(crate) losses: u64,
    /// Whether the node has stopped.
    pub(crate) has_ended: bool,
    bytes: usize,
}

/// The rumors of one instance.
pub(crate) struct Stream {
    pub(crate) origin: Arc<Origin>,
    /// The sequence numbers that have an entry or are gone.
    pub(crate) known: RangeSet<u64>,
    pub(crate) gone: RangeSet<u64>,
}

pub(crate) struct Origin {
    pub(crate) name: String,
    pub(crate) instance: InstanceId,
}

pub(crate) struct Entry {
    pub(crate) origin: Arc<Origin>,
    pub(crate) topic: Topic,
    /// The time of arrival on the boot clock.
    pub(crate) arrived_ms: u64,
    sequence: u64,
    hops: u32,
    payload: Bytes,
}

impl RumorLog {
    pub(crate) fn new(node: Node, rumors: Rumors) -> Self {
        let (updates, requests) = mpsc::channel(1);
        let inputs = Mutex::new((rumors, requests));
        Self { node, stored: watch::Sender::default(), updates, inputs }
    }

    /// Fills the log until the node stops.
    pub(crate) async fn fill(&self) {
        let (rumors, requests) = &mut *self.inputs.lock().await;
        let mut tick = interval(SETTLE_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);

        loop {
            tokio::select! {
                rumor = rumors.next() => {
                    let Some(rumor) = rumor else { break };
                    self.add_waiting(rumor.ok(), rumors);
                    tokio::task::yield_now().await;
                }
                Some(updated) = requests.recv() => {
                    self.settle(rumors).await;
                    // An error means that the subscriber is gone.
                    let _ = updated.send(());
                }
                _ = tick.tick() => {
                    self.update(|stored| stored.expire(now_ms()));
                    if !self.stored.is_closed() {
                        self.settle(rumors).await;
                    }
                }
            }
        }

        self.stored.send_modify(|stored| stored.has_ended = true);
        requests.close();
        while requests.recv().await.is_some() {}
    }

    /// Waits until the log is up to date.
    pub(crate) async fn open(&self) -> watch::Receiver<Stored> {
        let (updated, done) = oneshot::channel();
        // An error means that the node has stopped, which `has_ended` reports.
        let _ = self.updates.send(updated).await;
        let _ = done.await;
        self.stored.subscribe()
    }

    /// Wakes the subscribers only if there is news. Each of thousands causes an update when it starts.
    fn update(&self, change: impl FnOnce(&mut Stored)) {
        let version = |stored: &Stored| (stored.end(), stored.dropped, stored.losses);

        self.stored.send_if_modified(|stored| {
            let before = version(stored);
            change(stored);
            version(stored) != before
        });
    }

    /// Adds the rumors that have arrived. Those that the node has dropped are found by `settle`.
    fn add_waiting(&self, first: Option<Rumor>, rumors: &mut Rumors) {
        let waiting = std::iter::from_fn(|| rumors.next().now_or_never()?).flatten();
        let now = now_ms();
        self.update(|stored| {
            first.into_iter().chain(waiting).for_each(|rumor| stored.add(rumor, now));
        });
    }

    /// Marks the rumors that the node no longer expects as gone.
    async fn settle(&self, rumors: &mut Rumors) {
        let settled = self.node.settled_rumors().await;
        // The node has delivered these before it answered.
        self.add_waiting(None, rumors);
        self.update(|stored| {
            for (origin, last) in settled {
                stored.settle(origin.life, last, || self.node.name_of(origin.node));
            }
        });
    }
}

impl Stored {
    pub(crate) fn get(&self, number: u64) -> Option<&Entry> {
        self.starting_at(number).next().and_then(|(at, entry)| (at == number).then_some(entry))
    }

    /// The entries from this number on, with their numbers.
    pub(crate) fn starting_at(
        &self,
        number: u64,
    ) -> impl DoubleEndedIterator<Item = (u64, &Entry)> {
        let start = self.reserve.partition_point(|(reserved, _)| *reserved < number);
        let reserve = self.reserve.range(start..);

        let numbers = number.max(self.first)..self.end();
        let entries = numbers.map(|number| (number, &self.entries[(number - self.first) as usize]));
        reserve.map(|(number, entry)| (*number, entry)).chain(entries)
    }

    /// The number of the next entry.
    pub(crate) fn end(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    pub(crate) fn add(&mut self, rumor: Rumor, arrived_ms: u64) {
        let Rumor { origin, life: instance, sequence, hops, topic, payload } = rumor;
        let stream = self.stream(instance, || origin.clone());
        if stream.origin.name != origin {
            // The name was not known when the first rumors were given up.
            stream.origin = Arc::new(Origin { name: origin, instance });
        }

        let origin = Arc::clone(&stream.origin);
        let entry = Entry { origin, topic, arrived_ms, sequence, hops, payload };
        stream.known.insert(entry.sequences());

        self.bytes += entry.bytes();
        *self.topic_bytes.entry(entry.topic.clone()).or_default() += entry.bytes();
        self.entries.push_back(entry);
        self.expire(arrived_ms);
    }

    /// Notes that no further rumor of this instance up to `last` arrives.
    pub(crate) fn settle(
        &mut self,
        instance: InstanceId,
        last: u64,
        name: impl FnOnce() -> String,
    ) {
        let stream = self.stream(instance, name);
        let lost: Vec<_> = stream.known.gaps(&(1..last.saturating_add(1))).collect();
        stream.known.extend(lost.iter().cloned());
        stream.gone.extend(lost.iter().cloned());
        self.losses += lost.len() as u64;
    }

    /// Drops the oldest entries beyond the limits.
    pub(crate) fn expire(&mut self, now_ms: u64) {
        let oldest = now_ms.saturating_sub(AGE_MAX.as_millis() as u64);

        while let Some(entry) =
            self.entries.pop_front_if(|entry| self.bytes > BYTES_MAX || entry.arrived_ms < oldest)
        {
            self.bytes -= entry.bytes();
            if self.topic_bytes[&entry.topic] <= QUIET_BYTES {
                self.reserve_bytes += entry.bytes();
                // A small payload shares its memory with its neighbors, which may be dropped now.
                let payload = Bytes::copy_from_slice(&entry.payload);
                self.reserve.push_back((self.first, Entry { payload, ..entry }));
            } else {
                self.discard(&entry);
            }
            self.first += 1;
        }

        while let Some((_, entry)) = self.reserve.pop_front_if(|(_, entry)| {
            self.reserve_bytes > RESERVE_BYTES || entry.arrived_ms < oldest
        }) {
            self.reserve_bytes -= entry.bytes();
            self.discard(&entry);
        }
    }

    fn discard(&mut self, entry: &Entry) {
        self.dropped += 1;

        let bytes = self.topic_bytes.get_mut(&entry.topic).expect("each entry is counted");
        *bytes -= entry.bytes();
        if *bytes == 0 {
            self.topic_bytes.remove(&entry.topic);
        }

        if let Some(stream) = self.streams.get_mut(&entry.origin.instance) {
            stream.gone.insert(entry.sequences());
        }
    }

    fn stream(&mut self, instance: InstanceId, name: impl FnOnce() -> String) -> &mut Stream {
        if self.streams.len() >= STREAMS_MAX && !self.streams.contains_key(&instance) {
            self.streams.extract_if(.., |_, stream| stream.is_expired()).next();
        }

        self.streams.entry(instance).or_insert_with(|| Stream {
            origin: Arc::new(Origin { name: name(), instance }),
            known: RangeSet::new(),
            gone: RangeSet::new(),
        })
    }
}

impl Stream {
    /// Whether none of its rumors has an entry.
    pub(crate) fn is_expired(&self) -> bool {
        self.known == self.gone
    }
}

impl Entry {
    pub(crate) fn sequences(&self) -> Range<u64> {
        cursor::sequences(self.sequence, self.payload.len())
    }

    pub(crate) fn bytes(&self) -> usize {
        ENTRY_BYTES + self.topic.as_str().len() + self.payload.len()
    }

    pub(crate) fn to_rumor(&self) -> v1::Rumor {
        v1::Rumor {
            origin: self.origin.name.clone(),
            sequence: self.sequence,
            hops: self.hops,
            payload: self.payload.clone(),
            missed: 0,
            topic: self.topic.as_str().to_owned(),
            instance: cursor::instance_bytes(self.origin.instance),
        }
    }
}

/// The boot clock, in milliseconds.
pub(crate) fn now_ms() -> u64 {
    boot::now().as_millis() as u64
}
