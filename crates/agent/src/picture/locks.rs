//! The locks with all their holders and waiters, those in use first.

use super::{
    history::{CLIENTS_MAX, Grant, History},
    labels::Labels,
};
use crate::{
    event_log::Level,
    health::{embargo, lease_wait},
};
use roundelay_client::api::v1;
use roundelay_program::output::{HolderLine, first_names, join_with_and};
use serde::Serialize;
use std::collections::BTreeSet;

/// The most locks on the page.
const LOCKS_MAX: usize = 200;
/// A sentence lists this many machines.
const NAMED_MAX: usize = 8;

#[derive(Serialize)]
pub(super) struct Locks {
    list: Vec<Lock>,
    total: usize,
    /// Facts about all locks.
    notes: Vec<String>,
    /// Grants before this time may be missing. None while the agent cannot see them.
    watched_ms: Option<u64>,
}

#[derive(Serialize)]
struct Lock {
    name: String,
    state: State,
    level: Level,
    /// "shared", or the number of permits. Empty for an exclusive lock.
    mode: String,
    /// The member with the token of a free lock.
    at: Option<String>,
    /// The holders whose machines are known.
    holders: Vec<Holder>,
    /// The current and the recent grants, the oldest first.
    grants: Vec<Grant>,
    waiters: Vec<Waiter>,
    /// The number of waiting clients.
    waiting: u64,
    /// Why the lock is blocked, if it is.
    obstacle: String,
    sentence: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Blocked,
    Held,
    Wanted,
    Unknown,
    Free,
}

#[derive(Serialize)]
struct Holder {
    name: String,
    /// A string, because JavaScript numbers are exact only up to 2^53.
    fence: String,
    /// The time of the grant, in milliseconds since 1970.
    since_ms: Option<u64>,
    remarks: Vec<String>,
}

#[derive(Serialize)]
struct Waiter {
    name: String,
    count: u64,
}

/// Reduces an answer to the locks that the page lists.
pub(super) fn keep_most_urgent(answer: &mut v1::LocksResponse) {
    answer.locks.sort_by_key(|lock| (lock.obstacle.is_empty(), state(lock, true)));
    answer.locks.truncate(LOCKS_MAX);
}

pub(super) fn describe(
    answer: v1::LocksResponse,
    total: usize,
    status: &v1::StatusResponse,
    history: &History,
    labels: &Labels,
) -> Locks {
    let v1::LocksResponse { locks, silent, draining, .. } = answer;

    let mut notes = Vec::from_iter(embargo(status));
    notes.extend(
        draining
            .iter()
            .map(|name| format!("{name} is draining: it exits when its locks are released")),
    );
    if !silent.is_empty() {
        notes.push(format!(
            "no answer from {}; holders and waiters there may be missing",
            first_names(&silent)
        ));
    }

    let list = locks.into_iter().map(|info| {
        let state = state(&info, status.quorum && silent.is_empty());
        let grants = history.of(&info.lock);
        lock(state, info, status.quorum, grants, labels)
    });
    let notes = notes.iter().map(|note| labels.in_text(note)).collect();
    Locks { list: list.collect(), total, notes, watched_ms: history.watched_ms }
}

/// `is_complete` says whether all members have answered, and form a majority.
fn state(lock: &v1::LockInfo, is_complete: bool) -> State {
    if !lock.holders.is_empty() {
        State::Held
    } else if !lock.obstacle.is_empty() || lock.lease_ms.is_some() {
        State::Blocked
    } else if !is_complete {
        State::Unknown
    } else if lock.waiting > 0 {
        State::Wanted
    } else {
        State::Free
    }
}

fn lock(
    state: State,
    mut info: v1::LockInfo,
    has_majority: bool,
    grants: &[Grant],
    labels: &Labels,
) -> Lock {
    if let Some(ms) = info.lease_ms.filter(|_| state == State::Blocked && has_majority) {
        info.obstacle = lease_wait(ms);
    }

    info.obstacle = labels.in_text(&info.obstacle);
    let sentence = sentence(state, &info, has_majority, labels);
    let level = match state {
        _ if !info.obstacle.is_empty() => Level::Bad,
        State::Blocked | State::Unknown => Level::Wait,
        State::Held => Level::Good,
        State::Wanted | State::Free => Level::Plain,
    };
    let mode = match info.permits {
        _ if info.shared => "shared".into(),
        0 => String::new(),
        permits => format!("{} of {permits} permits", info.holders.len()),
    };

    info.holders.retain(|holder| !holder.machine_unknown);
    let waiter = |v1::LockWaiter { machine, count }| Waiter { name: machine, count };
    Lock {
        name: info.lock,
        state,
        level,
        mode,
        at: Some(info.at).filter(|at| state == State::Free && !at.is_empty()),
        holders: info.holders.into_iter().take(CLIENTS_MAX).map(|it| holder(it, grants)).collect(),
        grants: grants.to_vec(),
        waiters: info.waiters.into_iter().take(CLIENTS_MAX).map(waiter).collect(),
        waiting: info.waiting,
        obstacle: info.obstacle,
        sentence,
    }
}

fn holder(holder: v1::LockHolder, grants: &[Grant]) -> Holder {
    let since_ms = grants.iter().find(|grant| grant.is_of(&holder)).map(|grant| grant.since_ms);
    let holder = HolderLine::from(holder);
    let permit = holder.slot.map(|slot| format!("permit {slot}"));

    Holder {
        remarks: permit.into_iter().chain(holder.remarks()).collect(),
        since_ms,
        fence: holder.fence.to_string(),
        name: holder.member,
    }
}

fn sentence(state: State, info: &v1::LockInfo, has_majority: bool, labels: &Labels) -> String {
    let lock = &info.lock;
    let holders: Vec<HolderLine> = info.holders.iter().cloned().map(HolderLine::from).collect();
    let holders: BTreeSet<&str> =
        holders.iter().map(|holder| labels.of(holder.machine())).collect();
    let waiters: Vec<&str> = info.waiters.iter().map(|waiter| labels.of(&waiter.machine)).collect();

    let mut parts = vec![match state {
        State::Held if !has_majority => {
            let had = with_verb(&Vec::from_iter(holders), "had", "had");
            format!("{had} the lock {lock} when the agent last reached a majority")
        }
        State::Held => {
            format!("{} the lock {lock}", with_verb(&Vec::from_iter(holders), "has", "have"))
        }
        State::Blocked => format!("The lock {lock} is blocked"),
        State::Unknown => format!("The agent cannot know who has the lock {lock}"),
        State::Wanted | State::Free => format!("Nobody has the lock {lock}"),
    }];
    parts.extend((!waiters.is_empty()).then(|| with_verb(&waiters, "is waiting", "are waiting")));
    parts.extend((!info.obstacle.is_empty()).then(|| info.obstacle.clone()));
    parts.join("; ")
}

fn with_verb(names: &[&str], singular: &str, plural: &str) -> String {
    let verb = if names.len() == 1 { singular } else { plural };
    let names = if names.len() > NAMED_MAX { first_names(names) } else { join_with_and(names) };
    format!("{names} {verb}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn described(locks: Vec<v1::LockInfo>, quorum: bool) -> Locks {
        let status = v1::StatusResponse { view: 1, quorum, ..<_>::default() };
        let total = locks.len();
        let mut answer = v1::LocksResponse { locks, ..<_>::default() };

        keep_most_urgent(&mut answer);
        describe(answer, total, &status, &History::default(), &Labels::default())
    }

    fn idle(name: &str) -> v1::LockInfo {
        v1::LockInfo { lock: name.into(), at: "web1".into(), ..<_>::default() }
    }

    #[test]
    fn held_lock_precedes_idle_ones() {
        let holders =
            ["web2", "web3"].map(|name| v1::LockHolder { member: name.into(), ..<_>::default() });
        let mut locks = vec![idle("a"); LOCKS_MAX];
        locks.push(v1::LockInfo { holders: holders.into(), shared: true, ..idle("z") });

        let Locks { list, total, .. } = described(locks, true);
        assert_eq!((list.len(), total), (LOCKS_MAX, LOCKS_MAX + 1));
        assert_eq!(list[0].sentence, "web2 and web3 have the lock z");
        assert_eq!(list[0].at, None);
    }

    #[test]
    fn granting_member_is_not_taken_for_the_holder() {
        let holder =
            v1::LockHolder { member: "web1".into(), machine_unknown: true, ..<_>::default() };
        let Locks { list, .. } =
            described(vec![v1::LockInfo { holders: vec![holder], ..idle("a") }], true);

        assert_eq!((list[0].state, list[0].holders.len()), (State::Held, 0));
        assert_eq!(list[0].sentence, "an unknown machine has the lock a");
    }

    #[test]
    fn silent_member_is_named_and_may_have_any_lock() {
        let status = v1::StatusResponse { view: 1, quorum: true, ..<_>::default() };
        let silent = vec!["web2".into()];
        let answer = v1::LocksResponse { locks: vec![idle("a")], silent, ..<_>::default() };

        let Locks { list, notes, .. } =
            describe(answer, 1, &status, &History::default(), &Labels::default());
        assert_eq!(notes, ["no answer from web2; holders and waiters there may be missing"]);
        assert_eq!(list[0].state, State::Unknown);
    }

    #[test]
    fn no_lock_is_free_without_a_majority() {
        assert_eq!(described(vec![idle("a")], true).list[0].state, State::Free);
        assert_eq!(described(vec![idle("a")], false).list[0].state, State::Unknown);
    }
}
