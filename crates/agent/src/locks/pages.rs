//! Combines and divides the lists of locks that members report.

use super::holds;
use prost::Message as _;
use roundelay::{
    Access,
    holds::{Listed, State},
};
use roundelay_client::api::v1;
use std::{collections::BTreeMap, mem};

/// The size limit of a page. With the other fields, it must fit into gRPC's default of 4 MiB.
const PAGE_BYTES_MAX: usize = 3 << 20;
/// The encoding overhead of each lock: a tag and a length.
const FIELD_BYTES: usize = 6;

/// The waiters for one lock, by the member at which they wait.
type Queues = BTreeMap<String, Vec<v1::LockWaiter>>;

pub(super) fn permits(access: Access) -> u32 {
    if let Access::Counted(count) = access { count.into() } else { 0 }
}

/// Describes the locks of these holds, which are sorted by lock. A closed hold has no holder any more.
pub(super) fn infos_of_holds(holds: &[Listed]) -> Vec<v1::LockInfo> {
    let info = |holds: &[Listed]| {
        let mut info = v1::LockInfo { lock: holds[0].hold.lock.to_string(), ..Default::default() };
        for Listed { hold, expires_in, .. } in
            holds.iter().filter(|it| it.hold.state != State::Closed)
        {
            info.shared = hold.access == Access::Shared;
            info.permits = permits(hold.access);
            info.holders.push(holds::holder(hold, *expires_in));
        }
        info
    };
    holds.chunk_by(|a, b| a.hold.lock == b.hold.lock).map(info).collect()
}

/// Adds the page of the holds to that of the ordinary locks, up to the end of the first one that has a continuation.
pub(super) fn with_holds(
    ordinary: v1::LocksResponse,
    held: v1::LocksResponse,
) -> v1::LocksResponse {
    let end = common_end([&ordinary, &held].into_iter());
    let mut all: BTreeMap<_, _> =
        ordinary.locks.into_iter().map(|info| (info.lock.clone(), info)).collect();

    for info in held.locks {
        let new = || v1::LockInfo { lock: info.lock.clone(), ..Default::default() };
        let known = all.entry(info.lock.clone()).or_insert_with(new);
        known.shared |= info.shared;
        known.permits = known.permits.max(info.permits);
        known.holders.extend(info.holders);
        summarize_holders(known);
    }

    let locks = all.into_values().filter(|info| end.as_ref().is_none_or(|end| info.lock <= *end));
    v1::LocksResponse { locks: locks.collect(), more: end.is_some(), ..Default::default() }
}

/// Returns the last name that all of these pages cover, or None if no page has a continuation.
fn common_end<'a>(pages: impl Iterator<Item = &'a v1::LocksResponse>) -> Option<String> {
    pages.filter(|page| page.more).filter_map(|page| Some(page.locks.last()?.lock.clone())).min()
}

/// Lists each holder once, and takes the fencing token from a hold, which the token of the lock does not know.
fn summarize_holders(info: &mut v1::LockInfo) {
    remove_duplicates(&mut info.holders);

    if let Some(hold) = info.holders.iter().rfind(|holder| holder.expires_ms.is_some()) {
        info.fence = Some(hold.fence);
        info.lease_ms = None;
    }
}

/// Sorts holders in the order of their grants. Every member lists a hold, and its ordinary lock lasts a moment longer.
pub(super) fn remove_duplicates(holders: &mut Vec<v1::LockHolder>) {
    holders.sort_by_key(|holder| (holder.fence, holder.expires_ms.is_none(), holder.expires_ms));
    // The token lists all permits of another member under one fencing token.
    holders.dedup_by(|next, first| {
        next.fence == first.fence && (next.slot == first.slot || next.slot.is_none())
    });
}

/// Reduces an answer to the requested locks.
pub(super) fn selected(
    mut answer: v1::LocksResponse,
    request: &v1::LocksRequest,
) -> v1::LocksResponse {
    if let Some(lock) = &request.lock {
        answer.locks.retain(|info| info.lock == *lock);
    }
    if let Some(after) = &request.after {
        keep_page(&mut answer, after);
    }
    answer
}

/// Combines the pages of all members, up to the end of the first one that has a continuation.
pub(super) fn join_pages(pages: Vec<(String, v1::LocksResponse)>) -> v1::LocksResponse {
    let end = common_end(pages.iter().map(|(_, page)| page));
    let draining = pages.iter().flat_map(|(_, page)| page.draining.clone()).collect();

    let mut locks = merge_locks(pages.into_iter().map(|(name, page)| (name, page.locks)).collect());
    locks.retain(|info| end.as_ref().is_none_or(|end| info.lock <= *end));
    v1::LocksResponse { locks, more: end.is_some(), draining, ..Default::default() }
}

/// Reduces an answer to the page that follows this name.
fn keep_page(answer: &mut v1::LocksResponse, after: &str) {
    answer.locks.retain(|info| info.lock.as_str() > after);
    answer.locks.sort_by(|a, b| a.lock.cmp(&b.lock));

    let mut bytes = 0;
    let mut fits = |info: &v1::LockInfo| {
        bytes += info.encoded_len() + FIELD_BYTES;
        bytes <= PAGE_BYTES_MAX
    };
    // A page is never empty while there are more locks.
    let kept = answer.locks.iter().take_while(|info| fits(info)).count().max(1);

    answer.more |= kept < answer.locks.len();
    answer.locks.truncate(kept);
}

/// Combines the answers of all members. Each member knows its own clients best.
fn merge_locks(pages: Vec<(String, Vec<v1::LockInfo>)>) -> Vec<v1::LockInfo> {
    let answered: Vec<String> = pages.iter().map(|(name, _)| name.clone()).collect();
    let mut all: BTreeMap<String, v1::LockInfo> = BTreeMap::new();
    let mut waiting = BTreeMap::<String, Queues>::new();
    // The newest fencing token of each lock that a member lists as exclusive.
    let mut exclusive = BTreeMap::<String, u64>::new();

    for (name, locks) in pages {
        for mut lock in locks {
            if lock.waiting > 0 {
                let queue = mem::take(&mut lock.waiters);
                waiting.entry(lock.lock.clone()).or_default().insert(name.clone(), queue);
            }

            lock.holders
                .retain(|holder| !is_hearsay(holder, &name) || !answered.contains(&holder.member));
            for holder in lock.holders.iter().filter(|_| !lock.shared && lock.permits == 0) {
                let newest = exclusive.entry(lock.lock.clone()).or_default();
                *newest = holder.fence.max(*newest);
            }

            let new = || v1::LockInfo { lock: lock.lock.clone(), ..Default::default() };
            let known = all.entry(lock.lock.clone()).or_insert_with(new);
            merge_lock(known, lock, &name);
        }
    }

    // The token may still list readers that have released the lock, and members that no longer
    // wait.
    for lock in all.values_mut() {
        let queues = waiting.remove(&lock.lock).unwrap_or_default();
        lock.wanted_by.retain(|name| !answered.contains(name) || queues.contains_key(name));
        lock.waiters = in_turn(queues, lock);

        lock.shared &= !lock.holders.is_empty();
        summarize_holders(lock);
        if let Some(fence) = exclusive.get(&lock.lock) {
            remove_succeeded(lock, *fence);
        }
    }
    all.into_values().collect()
}

/// Members answer at different moments, so their holders may have followed each other. The grant with the fencing token
/// `exclusive` proves that all earlier ones have ended, and any later grant proves that it has ended itself.
fn remove_succeeded(lock: &mut v1::LockInfo, exclusive: u64) {
    let Some(holder) = lock.holders.pop_if(|newest| newest.fence == exclusive) else {
        return lock.holders.retain(|holder| holder.fence > exclusive);
    };

    lock.at.clone_from(&holder.member);
    lock.fence = Some(holder.fence);
    lock.shared = false;
    lock.permits = 0;
    lock.holders = vec![holder];
}

/// Joins the queues in the order of the token. Its member comes first, unless it has just had its turn.
fn in_turn(mut queues: Queues, lock: &v1::LockInfo) -> Vec<v1::LockWaiter> {
    // During a hold, the token already waits at the next member.
    let has_moved_on = |holder: &v1::LockHolder| {
        Some(holder.fence) == lock.fence && holder.expires_ms.is_some() && holder.member != lock.at
    };
    let is_next = lock.fence.is_none() || lock.holders.iter().any(has_moved_on);

    let first = is_next.then_some(&lock.at);
    let order = first.into_iter().chain(&lock.wanted_by);

    let ordered: Vec<_> = order.filter_map(|member| queues.remove(member)).collect();
    ordered.into_iter().chain(queues.into_values()).flatten().collect()
}

/// Whether `member` knows of this holder only from the token, which lists the permits of other members.
fn is_hearsay(holder: &v1::LockHolder, member: &str) -> bool {
    holder.member != member && holder.held_ms.is_none()
}

/// Adds what `member` says about a lock to what is known about it.
fn merge_lock(known: &mut v1::LockInfo, lock: v1::LockInfo, member: &str) {
    known.waiting += lock.waiting;
    known.shared |= lock.shared;
    known.permits = known.permits.max(lock.permits);

    for holder in lock.holders {
        let is_same =
            |other: &v1::LockHolder| other.member == holder.member && other.slot == holder.slot;
        // A member lists all of its own holders, even if several share the lock.
        if !is_hearsay(&holder, member) || !known.holders.iter().any(is_same) {
            known.holders.push(holder);
        }
    }

    // The member with the token knows the waiting members.
    if lock.at == member || known.at.is_empty() {
        known.at = lock.at;
        known.fence = lock.fence;
        known.wanted_by = lock.wanted_by;
        known.lease_ms = lock.lease_ms;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holder(member: &str, fence: u64) -> v1::LockHolder {
        v1::LockHolder { member: member.into(), fence, ..<_>::default() }
    }

    fn info(at: &str, fence: Option<u64>, waiting: u64) -> v1::LockInfo {
        let holders = fence.map(|fence| holder(at, fence)).into_iter().collect();
        v1::LockInfo { lock: "x".into(), at: at.into(), fence, waiting, holders, ..<_>::default() }
    }

    fn answer_of(name: &str, mut lock: v1::LockInfo) -> (String, Vec<v1::LockInfo>) {
        if lock.waiting > 0 {
            lock.waiters.push(v1::LockWaiter { machine: name.into(), count: lock.waiting });
        }
        (name.into(), vec![lock])
    }

    #[test]
    fn pages_fit_into_grpc_limit() {
        let lock = |number| v1::LockInfo {
            lock: format!("{number:0>250}"),
            ..info("web1", Some(1 << 60), 3)
        };
        let locks: Vec<_> = (0..20_000).rev().map(lock).collect();
        let all = v1::LocksResponse { locks, ..Default::default() };
        assert!(all.encoded_len() > 4 << 20);

        let mut after = String::new();
        let mut read = Vec::new();
        loop {
            let mut page = all.clone();
            keep_page(&mut page, &after);
            assert!(page.encoded_len() < 4 << 20);
            read.extend(page.locks.into_iter().map(|info| info.lock));
            if !page.more {
                break;
            }
            after = read.last().unwrap().clone();
        }

        let mut names: Vec<_> = all.locks.into_iter().map(|info| info.lock).collect();
        names.sort();
        assert!(read == names, "{} of {}", read.len(), names.len());
    }

    #[test]
    fn token_holder_has_precedence() {
        let stale = info("b", None, 2);
        let here = info("c", Some(7), 0);
        let later = info("a", None, 1);

        for turn in 0..3 {
            let mut pages = vec![
                answer_of("a", stale.clone()),
                answer_of("c", here.clone()),
                answer_of("b", later.clone()),
            ];
            pages.rotate_left(turn);
            let all = merge_locks(pages);
            let waiters = [("a", 2), ("b", 1)]
                .map(|(name, count)| v1::LockWaiter { machine: name.into(), count });
            assert_eq!(all, [v1::LockInfo { waiting: 3, waiters: waiters.into(), ..here.clone() }]);
        }
    }

    #[test]
    fn member_with_the_token_follows_a_hold() {
        let holders = vec![v1::LockHolder { expires_ms: Some(1), ..holder("c", 7) }];
        let lock = v1::LockInfo { holders, wanted_by: vec!["a".into()], ..info("b", Some(7), 1) };

        let all = merge_locks(vec![answer_of("a", info("b", None, 1)), answer_of("b", lock)]);
        assert!(all[0].waiters.iter().map(|waiter| &waiter.machine).eq(["b", "a"]));
    }

    #[test]
    fn silent_members_holders_are_kept() {
        let mut lock = info("a", Some(5), 0);
        lock.holders.push(holder("b", 6));
        lock.shared = true;

        let alone = merge_locks(vec![answer_of("a", lock.clone())]);
        assert_eq!(alone[0].holders.len(), 2);

        // Member b answers that it has released the lock.
        let both =
            merge_locks(vec![answer_of("a", lock.clone()), answer_of("b", info("a", None, 0))]);
        assert_eq!(both[0].holders.len(), 1);

        // The other holders have released the lock, too.
        lock.holders.remove(0);
        let free = merge_locks(vec![answer_of("a", lock), answer_of("b", info("a", None, 0))]);
        assert!(free[0].holders.is_empty() && !free[0].shared);
    }

    #[test]
    fn exclusive_lock_has_one_holder_during_a_hand_over() {
        let pages =
            vec![answer_of("a", info("a", Some(6), 0)), answer_of("b", info("b", Some(5), 0))];
        assert_eq!(merge_locks(pages), [info("a", Some(6), 0)]);

        for (fence, newest) in [(5, holder("a", 6)), (7, holder("b", 7))] {
            let reader = v1::LockInfo { shared: true, ..info("b", Some(fence), 0) };
            let all =
                merge_locks(vec![answer_of("a", info("a", Some(6), 0)), answer_of("b", reader)]);
            assert_eq!(all[0].holders, [newest]);
            assert_eq!(all[0].shared, fence == 7);
        }
    }

    #[test]
    fn all_shared_holders_are_listed() {
        let mut lock = v1::LockInfo { shared: true, ..info("b", Some(5), 0) };
        lock.holders.push(holder("b", 6));
        let all = merge_locks(vec![answer_of("a", info("b", None, 0)), answer_of("b", lock)]);
        assert_eq!(all[0].holders.len(), 2);
    }
}
