//! Finds out whether a value has been replaced while it waited for its handler.

use roundelay_client::{
    api::{
        cursor::{Cursor, RumorId},
        v1::{self, CatchUp},
    },
    calls::ask,
    link::{Patience, Target},
};
use std::{
    cell::RefCell,
    collections::BTreeMap,
    time::{Duration, Instant},
};
use tokio::{
    sync::{Mutex, OnceCell},
    time::sleep,
};

/// How long the subscriber skips towards a value before it asks again. A restarted agent may have lost that value.
const AWAITED_MAX: Duration = Duration::from_secs(1);

/// The change that the subscriber gets in place of a value.
pub(super) enum Replacement {
    Value(Box<v1::Rumor>),
    Removal,
}

pub(super) struct Replacements {
    target: Target,
    /// The messages that the agent had at the start. Set if the subscriber has asked for earlier ones.
    history: Option<OnceCell<Cursor>>,
    /// The current value of each topic whose older ones are being skipped, and the time of that answer. With a new
    /// question for each value, a fast publisher could keep the handler from ever running.
    awaited: RefCell<BTreeMap<String, (v1::Rumor, Instant)>>,
    /// The paused values take turns, so that the agent gets one question per second, however many of them fail.
    turn: Mutex<()>,
}

impl Replacements {
    pub(super) fn new(target: Target, wants_history: bool) -> Self {
        let history = wants_history.then(OnceCell::new);
        Self { target, history, awaited: RefCell::default(), turn: Mutex::default() }
    }

    /// Returns the change that follows this value or removal. None for a plain message, or if the agent knows of none.
    pub(super) async fn find(&self, value: &v1::Rumor) -> Option<Replacement> {
        // A repeated change has a newer version, too, but subscribers skip it.
        self.latest_after(value).await.filter(|latest| match latest {
            Replacement::Value(current) => current.payload != value.payload,
            Replacement::Removal => !value.removed,
        })
    }

    /// Whether later changes may follow this value or removal, even if they end in the same state.
    pub(super) async fn is_outdated(&self, value: &v1::Rumor) -> bool {
        self.latest_after(value).await.is_some()
    }

    /// Waits until a change follows this value or removal.
    pub(super) async fn wait_for(&self, value: &v1::Rumor) {
        loop {
            let _turn = self.turn.lock().await;
            sleep(AWAITED_MAX).await;
            if self.find(value).await.is_some() {
                return;
            }
        }
    }

    /// Drops the answers of the agent, because a handler has taken its time since.
    pub(super) fn forget(&self) {
        self.awaited.borrow_mut().clear();
    }

    /// Whether a message is among the earlier ones that the subscriber has asked for. The first call fixes their end.
    pub(super) async fn is_history(&self, rumor: &v1::Rumor) -> bool {
        let Some(history) = &self.history else { return false };

        let end = history.get_or_try_init(async || self.read_cursor().await.ok_or(())).await;
        // Without an answer, any message may be one of them.
        let Ok(end) = end else { return true };
        RumorId::of(rumor).is_some_and(|id| end.has_passed(&id))
    }

    /// Returns the state of the topic, if that is newer. The agent tells no version of a removal, so any may be newer.
    async fn latest_after(&self, value: &v1::Rumor) -> Option<Replacement> {
        if value.version.is_empty() {
            return None;
        }

        let current = if let Some(current) = self.awaited(value) {
            current
        } else {
            let mut page = self.read_value(&value.topic).await?;
            let Some(current) = page.values.pop().and_then(|it| it.message) else {
                let is_certain = page.catch_up() == CatchUp::Complete && page.doubt.is_none();
                return is_certain.then_some(Replacement::Removal);
            };

            self.awaited
                .borrow_mut()
                .insert(value.topic.clone(), (current.clone(), Instant::now()));
            current
        };

        (current.version > value.version).then(|| Replacement::Value(current.into()))
    }

    /// A reverted value follows the loss of newer ones, so no earlier answer applies to it.
    fn awaited(&self, value: &v1::Rumor) -> Option<v1::Rumor> {
        let awaited = self.awaited.borrow();
        let (current, asked) = awaited.get(&value.topic)?;
        (!value.reverted && asked.elapsed() < AWAITED_MAX).then(|| current.clone())
    }

    async fn read_value(&self, topic: &str) -> Option<v1::ValuesResponse> {
        let agent = self.target.reach(Patience::Brief).await.ok()?;
        let request = v1::ValuesRequest { topic: topic.into(), local: true, ..<_>::default() };
        ask(&agent, agent.calls.clone().values(request)).await.ok()
    }

    /// A subscription to new messages begins with the cursor that has passed all others.
    async fn read_cursor(&self) -> Option<Cursor> {
        let agent = self.target.reach(Patience::Brief).await.ok()?;
        let request = v1::ListenRequest::default();
        let mut events = ask(&agent, agent.calls.clone().listen(request)).await.ok()?;

        let first = agent.promptly(events.message()).await.ok()?.ok()??;
        Cursor::decode(&first.cursor)
    }
}
