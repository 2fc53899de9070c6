//! The table of this machine's holds. `renewer` and `releaser` take their work from it, and `hold_file` saves it.
//!
//! A hold of the previous instance of the agent is an *orphan* until its client resumes it. A command whose `roundelay lock`
//! was killed never does, and the agent may be unable to stop it. So the agent renews an orphan for as long as its command
//! runs, even if it is broken. This gives nobody a deadline, and only keeps others waiting. A program watches its own
//! deadline, so its hold ends after a break, as in a session.

use super::command::Terms;
use roundelay::holds::HoldId;
use roundelay_agent_core::{
    attempt::HoldIds,
    session::{Loss, Renewed},
    timing::renewal_pause,
};
use roundelay_client::{api::v1, presence::Presence};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};
use tokio::sync::watch;

/// The pause between the renewals of an orphan, which is short enough for any time to live.
pub(super) const ORPHAN_PAUSE: Duration = Duration::from_millis(500);
/// After this many renewals of an orphan, its `roundelay lock` counts as gone.
const RENEWALS_TO_RESUME: u32 = 4;

#[derive(Default)]
pub(crate) struct LocalHolds(Mutex<Table>);

/// The part of a hold that outlasts a restart of the agent. This is a stored format.
#[derive(Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) lock: String,
    pub(super) state: State,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    command: Option<Terms>,
}

/// The state of a hold only advances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum State {
    /// The client of this request may work, with this fencing token.
    Held { request: u64, fence: u64 },
    /// The client has stopped, and waits for the release.
    Releasing,
    /// No client uses this hold, nor those with so many further ids.
    Abandoned { further: u32 },
}

/// The hold of a session. It is renewed until this is dropped.
pub(super) struct RenewedHold {
    pub(super) id: HoldId,
    pub(super) ttl: Duration,
    answers: watch::Receiver<Option<Renewed>>,
    holds: Arc<LocalHolds>,
}

pub(super) struct Orphan {
    pub(super) id: HoldId,
    pub(super) lock: String,
    pub(super) request: u64,
    pub(super) fence: u64,
    /// Set if its client is `roundelay lock`.
    pub(super) command: Option<Terms>,
    /// Whether its `roundelay lock` would have resumed the hold by now.
    pub(super) is_unsupervised: bool,
}

/// [`Table::change`] derives all other fields from the entries.
#[derive(Default)]
struct Table {
    entries: BTreeMap<HoldId, Entry>,
    /// The holds that need renewals, with their pauses.
    renewed: BTreeSet<(Duration, HoldId)>,
    shortest_pause: watch::Sender<Option<Duration>>,
    orphans: watch::Sender<BTreeSet<HoldId>>,
    record_changes: watch::Sender<()>,
}

/// An entry lasts while it has a state or a session.
#[derive(Default)]
struct Entry {
    lock: String,
    /// None before a client can resume the hold, and after its release.
    state: Option<State>,
    /// The fencing token, if a client has worked under the hold.
    fence: Option<u64>,
    /// Set if its client is `roundelay lock`.
    command: Option<Terms>,
    usage: Usage,
}

#[derive(Default)]
enum Usage {
    /// A session has the hold. It has no pause if it needs no more renewals.
    Session { pause: Option<Duration>, answers: watch::Sender<Option<Renewed>> },
    /// A command from before the restart runs without a session.
    Orphan { renewals: u32 },
    /// The hold waits for its release, or for the next session of its client.
    #[default]
    Idle,
}

// The life of a hold.
impl LocalHolds {
    /// Adds a hold of the previous instance of the agent.
    pub(super) fn restore(&self, id: HoldId, Record { lock, state, command }: Record) {
        self.advance(id, &lock, state);

        match state {
            State::Held { request, .. } if Presence::exists(request).unwrap_or_default() => {
                self.table().change(id, |entry| {
                    entry.command = command;
                    entry.usage = Usage::Orphan { renewals: 0 };
                });
            }
            // The client may run where this agent cannot see it. It resumes its hold, or that expires.
            State::Held { .. } => self.forget(id, state),
            State::Releasing => self.advance(id, &lock, State::Abandoned { further: 0 }),
            State::Abandoned { .. } => {}
        }
    }

    /// Gives a hold to a session, unless another one has it.
    pub(super) fn claim(
        self: &Arc<Self>,
        hold: &v1::Hold,
        command: Option<Terms>,
    ) -> Option<RenewedHold> {
        let id = hold.id.parse().ok()?;
        let ttl = Duration::from_millis(hold.ttl_ms);

        let mut table = self.table();
        if let Usage::Session { .. } = table.add(id, &hold.lock).usage {
            return None;
        }

        let (sender, answers) = watch::channel(None);
        let usage = Usage::Session { pause: Some(renewal_pause(ttl)), answers: sender };
        table.change(id, |entry| {
            entry.command = command;
            entry.usage = usage;
        });
        Some(RenewedHold { id, ttl, answers, holds: self.clone() })
    }

    /// Sets the state of a hold, unless it has a later one.
    pub(super) fn advance(&self, id: HoldId, lock: &str, state: State) {
        let mut table = self.table();
        table.add(id, lock);

        table.change(id, |entry| {
            entry.state = entry.state.max(Some(state));
            match state {
                State::Held { fence, .. } => entry.fence = Some(fence),
                State::Releasing | State::Abandoned { .. } => entry.end_orphan(),
            }
        });
    }

    /// Leaves an orphan to its client, which is back but gets no session.
    pub(super) fn end_orphan(&self, id: HoldId) {
        self.table().change(id, Entry::end_orphan);
    }

    /// Applies the answers to one renewal.
    pub(super) fn note_renewals(&self, answers: impl Iterator<Item = (HoldId, Renewed)>) {
        let mut table = self.table();
        for (id, renewed) in answers {
            table.change(id, |entry| entry.on_renewed(renewed));
        }
    }

    /// Forgets a hold, unless it has advanced beyond this state.
    pub(super) fn forget(&self, id: HoldId, state: State) {
        self.table().change(id, |entry| _ = entry.state.take_if(|it| *it == state));
    }

    /// Has the records saved again, because another part of their file has changed.
    pub(super) fn request_save(&self) {
        self.table().record_changes.send_replace(());
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().expect("nothing panics with this lock")
    }
}

// The queries.
impl LocalHolds {
    /// Watches the pause between renewals that the shortest hold needs. It is None while no hold needs any.
    pub(super) fn watch_pause(&self) -> watch::Receiver<Option<Duration>> {
        self.table().shortest_pause.subscribe()
    }

    pub(super) fn renewed_ids(&self) -> Vec<u64> {
        self.table().renewed.iter().map(|(_, id)| id.0).collect()
    }

    pub(super) fn watch_records(&self) -> watch::Receiver<()> {
        self.table().record_changes.subscribe()
    }

    pub(super) fn records(&self) -> BTreeMap<u64, Record> {
        self.select(|id, entry| {
            let Entry { lock, state, command, .. } = entry;
            Some((id.0, Record { lock: lock.clone(), state: (*state)?, command: *command }))
        })
    }

    /// Returns the abandoned holds with their locks.
    pub(super) fn abandoned(&self) -> Vec<(String, HoldIds)> {
        self.select(|first, entry| match entry.state? {
            State::Abandoned { further } => Some((entry.lock.clone(), HoldIds { first, further })),
            State::Held { .. } | State::Releasing => None,
        })
    }

    /// The locks and fencing tokens of the holds that wait for their release after their clients have stopped.
    pub(super) fn ended(&self) -> BTreeSet<(String, u64)> {
        self.select(|_, entry| match entry.state? {
            State::Releasing | State::Abandoned { .. } => Some((entry.lock.clone(), entry.fence?)),
            State::Held { .. } => None,
        })
    }

    pub(super) fn orphans(&self) -> Vec<Orphan> {
        let table = self.table();
        let describe =
            |id: &HoldId| table.entries[id].as_orphan(*id).expect("the index has only orphans");
        table.orphans.borrow().iter().map(describe).collect()
    }

    pub(super) fn is_orphan(&self, id: HoldId) -> bool {
        self.table().orphans.borrow().contains(&id)
    }

    /// The locks and fencing tokens of the commands that run although their `roundelay lock` is gone.
    pub(super) fn unsupervised(&self) -> Vec<(String, u64)> {
        let candidates: Vec<_> = self.select(|id, entry| {
            let State::Held { request, fence } = entry.state? else { return None };
            let is_certain = entry.as_orphan(id).is_some_and(|orphan| orphan.is_unsupervised);
            (is_certain || entry.command.is_some())
                .then(|| (entry.lock.clone(), fence, request, is_certain))
        });

        let unsupervised =
            candidates.into_iter().filter_map(|(lock, fence, request, is_certain)| {
                (is_certain || Presence::has_lost_keeper(request)).then_some((lock, fence))
            });
        unsupervised.collect()
    }

    pub(super) fn orphan_count(&self) -> usize {
        self.table().orphans.borrow().len()
    }

    pub(super) fn orphaned_locks(&self) -> Vec<String> {
        self.orphans().into_iter().map(|orphan| orphan.lock).collect()
    }

    pub(super) fn watch_orphans(&self) -> watch::Receiver<BTreeSet<HoldId>> {
        self.table().orphans.subscribe()
    }

    /// Waits until each orphan has ended or has a session again.
    pub(super) async fn no_orphans(&self) {
        let _ = self.watch_orphans().wait_for(BTreeSet::is_empty).await;
    }

    fn select<T, C: FromIterator<T>>(&self, pick: impl Fn(HoldId, &Entry) -> Option<T>) -> C {
        self.table().entries.iter().filter_map(|(id, entry)| pick(*id, entry)).collect()
    }
}

impl RenewedHold {
    /// Waits for the answer to the next renewal.
    pub(super) async fn next(&mut self) -> Renewed {
        self.answers.changed().await.expect("the entry lasts as long as `self`");
        self.answers.borrow_and_update().clone().expect("each change is an answer")
    }

    /// Returns whether a renewal has shown that the group no longer has the hold.
    pub(super) fn has_ended(&self) -> bool {
        self.answers.borrow().as_ref().is_some_and(|it| it.is_extended == Err(Loss::Ended))
    }

    /// Ends the renewals before a release. The session keeps the hold, so that no other one resumes it.
    pub(super) fn stop_renewing(&self) {
        self.holds.table().change(self.id, |entry| match &mut entry.usage {
            Usage::Session { pause, .. } => *pause = None,
            Usage::Orphan { .. } | Usage::Idle => unreachable!("only a drop ends the claim"),
        });
    }
}

impl Drop for RenewedHold {
    fn drop(&mut self) {
        self.holds.table().change(self.id, |entry| entry.usage = Usage::Idle);
    }
}

impl Table {
    fn add(&mut self, id: HoldId, lock: &str) -> &Entry {
        self.entries.entry(id).or_insert_with(|| Entry { lock: lock.into(), ..Entry::default() })
    }

    /// Changes an entry if it exists, and wakes the tasks that the change concerns.
    fn change(&mut self, id: HoldId, change: impl FnOnce(&mut Entry)) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        let old_state = entry.state;
        let old_pause = entry.pause();
        let was_orphan = entry.is_orphan();

        change(entry);
        let is_held = matches!(entry.state, Some(State::Held { .. }));
        debug_assert!(is_held || !entry.is_orphan(), "an orphan has a command that may work");
        debug_assert!(entry.state.is_none() || entry.state >= old_state, "a state only advances");

        if entry.state != old_state {
            self.record_changes.send_replace(());
        }
        if entry.is_orphan() != was_orphan {
            self.orphans
                .send_if_modified(|ids| if was_orphan { ids.remove(&id) } else { ids.insert(id) });
        }

        if entry.pause() != old_pause {
            let was_listed = old_pause.is_none_or(|pause| self.renewed.remove(&(pause, id)));
            debug_assert!(was_listed, "the index has each hold that needs renewals");
            self.renewed.extend(entry.pause().map(|pause| (pause, id)));

            let shortest = self.renewed.first().map(|(pause, _)| *pause);
            self.shortest_pause.send_if_modified(|pause| mem::replace(pause, shortest) != shortest);
        }

        if entry.state.is_none() && matches!(entry.usage, Usage::Idle) {
            self.entries.remove(&id);
        }
    }
}

impl Entry {
    fn pause(&self) -> Option<Duration> {
        match self.usage {
            Usage::Session { pause, .. } => pause,
            Usage::Orphan { .. } => Some(ORPHAN_PAUSE),
            Usage::Idle => None,
        }
    }

    fn is_orphan(&self) -> bool {
        matches!(self.usage, Usage::Orphan { .. })
    }

    fn as_orphan(&self, id: HoldId) -> Option<Orphan> {
        let Usage::Orphan { renewals } = self.usage else { return None };
        let State::Held { request, fence } = self.state? else { return None };

        let is_unsupervised = self.command.is_some() && renewals >= RENEWALS_TO_RESUME;
        let lock = self.lock.clone();
        Some(Orphan { id, lock, request, fence, command: self.command, is_unsupervised })
    }

    fn end_orphan(&mut self) {
        if self.is_orphan() {
            self.usage = Usage::Idle;
        }
    }

    fn on_renewed(&mut self, renewed: Renewed) {
        match &mut self.usage {
            Usage::Session { pause, answers } => {
                match renewed.is_extended {
                    Ok(_) => {}
                    // The command may miss its deadline, and its hold must not expire before it has ended (L7).
                    Err(Loss::Broken(_)) if self.command.is_some() => {}
                    Err(_) => *pause = None,
                }
                answers.send_replace(Some(renewed));
            }
            Usage::Orphan { .. }
                if renewed.is_extended == Err(Loss::Ended)
                    || (renewed.is_extended.is_err() && self.command.is_none()) =>
            {
                self.state = None;
                self.usage = Usage::Idle;
            }
            // A broken orphan stays, so that the end of its command still releases it.
            Usage::Orphan { renewals } => *renewals = renewals.saturating_add(1),
            Usage::Idle => {}
        }
    }
}
