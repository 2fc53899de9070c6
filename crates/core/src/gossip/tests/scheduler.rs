//! Virtual time, randomness and timers for the networks of the tests.

use super::*;

/// Nanoseconds in a millisecond.
pub(super) const MS: u64 = 1_000_000;

/// A timer of a node, or an event of the network.
pub(super) enum Due<E> {
    Timer(usize, Timer),
    Network(E),
}

pub(super) struct Scheduler<E> {
    rng: Rng,
    /// The current time in nanoseconds.
    pub(super) now: u64,
    counter: u64,
    queue: BTreeMap<(u64, u64), Due<E>>,
    /// The key of each timer in the queue.
    timers: BTreeMap<(usize, Timer), (u64, u64)>,
    /// The number of sent messages by their [`kind`].
    pub(super) sent: BTreeMap<&'static str, u64>,
}

impl<E> Scheduler<E> {
    pub(super) fn new(seed: u64) -> Self {
        let (queue, timers, sent) = Default::default();
        Self { rng: Rng::seed_from_u64(seed), now: 0, counter: 0, queue, timers, sent }
    }

    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.rng.next_u64() % bound
    }

    pub(super) fn index(&mut self, len: usize) -> usize {
        self.below(len as u64) as usize
    }

    pub(super) fn handle(&mut self, gossip: &mut Gossip, input: InputOf<Gossip>) -> Effects {
        let (now, mut effects) = (Time::from_nanos(self.now), Vec::new());
        gossip.handle(input, &mut Context::new(now, &mut self.rng, &mut effects));
        effects
    }

    pub(super) fn push(&mut self, after: u64, event: E) {
        self.counter += 1;
        self.queue.insert((self.now + after, self.counter), Due::Network(event));
    }

    pub(super) fn set_timer(&mut self, node: usize, timer: Timer, after: u64) {
        self.counter += 1;
        let key = (self.now + after, self.counter);
        self.queue.insert(key, Due::Timer(node, timer));
        if let Some(former) = self.timers.insert((node, timer), key) {
            self.queue.remove(&former);
        }
    }

    pub(super) fn cancel_timers(&mut self, node: usize) {
        self.queue.retain(|_, due| !matches!(due, Due::Timer(owner, _) if *owner == node));
    }

    /// Advances to the next event and returns it, or advances to `end` if there is none before.
    pub(super) fn next_until(&mut self, end: u64) -> Option<Due<E>> {
        let next = self.queue.first_entry().filter(|entry| entry.key().0 <= end);
        self.now = next.as_ref().map_or(end, |entry| entry.key().0);
        Some(next?.remove())
    }

    pub(super) fn count(&mut self, message: &Message) {
        *self.sent.entry(kind(message)).or_default() += 1;
    }

    /// Checks that only messages of these kinds were sent.
    #[track_caller]
    pub(super) fn assert_sent_only(&self, kinds: &[&str]) {
        assert!(self.sent.keys().all(|kind| kinds.contains(kind)), "{:?}", self.sent);
    }
}

/// Names the kinds of messages that tests count.
fn kind(message: &Message) -> &'static str {
    match message {
        Message::Rumor(rumor) if rumor.sequence > 0 => "rumor",
        Message::Prune => "prune",
        Message::Hash(_) => "hash",
        Message::Digest { .. } => "digest",
        Message::Want { .. } => "want",
        Message::Forgotten(_) => "forgotten",
        Message::Delegated { .. } => "delegated",
        Message::Members { .. } => "members",
        Message::Table { .. } => "table",
        _ => "other",
    }
}
