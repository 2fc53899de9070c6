//! The holders of all locks, combined from what each member knows about its own clients.

use super::{
    drain::Drain,
    grants::{Grants, slot},
};
use crate::group::GroupState;
use futures_util::future::join_all;
use prost::Message as _;
use roundelay::{
    Access, Holders, LockError, LockName, MemberState, Node, core::tokenring::LockStatus,
};
use roundelay_client::{
    api::v1,
    connection::{Agent, MemberTarget},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::timeout;

/// How long another member may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The most locks that one member contributes to a page, so that the node is not kept busy.
const PAGE_LOCKS: usize = 2000;
/// The size limit of a page. With the other fields, it must fit into gRPC's default of 4 MiB.
const PAGE_BYTES_MAX: usize = 3 << 20;
/// The encoding overhead of each lock: a tag and a length.
const FIELD_BYTES: usize = 6;

pub(crate) struct LockTable {
    pub(crate) node: Node,
    pub(crate) group: Arc<GroupState>,
    pub(crate) grants: Arc<Grants>,
    pub(crate) drain: Arc<Drain>,
}

impl LockTable {
    /// The requested locks, as far as this member knows them.
    pub(crate) async fn own(&self, request: &v1::LocksRequest) -> v1::LocksResponse {
        let (from, limit) = range(request);
        let known = self.node.known_locks(from, limit).await;
        let more = limit == PAGE_LOCKS && known.len() == limit;

        let ages = self.grants.ages();
        let lease_ms = self.group.leases_end().map(|(left, _)| left.as_millis() as u64);
        let locks = known.iter().map(|lock| self.info(lock, &ages, lease_ms)).collect();

        let draining =
            if self.drain.is_active() { vec![self.node.name().to_string()] } else { Vec::new() };
        selected(v1::LocksResponse { locks, silent: Vec::new(), more, draining }, request)
    }

    /// The requested locks according to all members of the view that answer in time.
    pub(crate) async fn of_group(&self, request: &v1::LocksRequest) -> v1::LocksResponse {
        let node = &self.node;
        let me = node.name().to_string();
        let known = node.members().await.into_iter().filter(|member| member.in_group);
        let alive = known.filter(|member| member.state == MemberState::Alive);
        let addresses: BTreeMap<String, String> =
            alive.map(|member| (member.name.to_string(), member.address)).collect();

        let view = node.view();
        let members = view.iter().flat_map(|view| view.members.iter());
        let others = members.map(|member| member.name.to_string()).filter(|name| *name != me);
        let asked = join_all(others.map(async |name| {
            let target = addresses.get(&name).map(|at| MemberTarget::new(node, at.clone()));
            (name, timeout(ANSWER_TIMEOUT, ask(target, request)).await.ok().flatten())
        }));
        let (own, asked) = tokio::join!(self.own(request), asked);

        let mut pages = vec![(me, own)];
        let mut silent = Vec::new();
        for (name, answer) in asked {
            match answer {
                Some(locks) => pages.push((name, locks)),
                None => silent.push(name),
            }
        }
        selected(v1::LocksResponse { silent, ..join_pages(pages) }, request)
    }

    /// The holders of one lock, and the number of waiting clients.
    pub(crate) async fn holders(&self, lock: &LockName) -> Result<v1::HoldersResponse, LockError> {
        let Holders { holders, waiting, silent, .. } = self.node.holders(lock.clone()).await?;
        let holders = holders.into_iter().map(|holder| v1::LockHolder {
            member: holder.member.to_string(),
            fence: holder.fence,
            slot: None,
            held_ms: Some(holder.held_for.as_millis() as u64),
        });

        let silent = silent.iter().map(ToString::to_string).collect();
        Ok(v1::HoldersResponse { holders: holders.collect(), waiting, silent })
    }

    /// Whether a client waits for this lock, or holds it in a way that excludes `access`. None if a
    /// member is unreachable. A member that times out is suspended, and loses its locks.
    pub(crate) async fn is_taken(&self, lock: &LockName, access: Access) -> Option<bool> {
        let started = Instant::now();
        let request = v1::LocksRequest { lock: Some(lock.to_string()), ..Default::default() };
        let v1::LocksResponse { locks, silent, .. } = self.of_group(&request).await;

        let is_taken = locks.iter().any(|info| excludes(info, access));
        let is_known = is_taken || silent.is_empty() || started.elapsed() >= ANSWER_TIMEOUT;
        is_known.then_some(is_taken)
    }

    /// Describes a lock for a client. `lease_ms` is the time until the leases of lost members end.
    fn info(
        &self,
        lock: &LockStatus,
        ages: &BTreeMap<(LockName, u64), u64>,
        lease_ms: Option<u64>,
    ) -> v1::LockInfo {
        let node = &self.node;
        let holders = lock.holders.iter().map(|holder| v1::LockHolder {
            member: node.name_of(holder.member),
            fence: holder.fence,
            slot: slot(lock.access, holder.slot),
            held_ms: ages.get(&(lock.lock.clone(), holder.fence)).copied(),
        });
        let at = if lock.token { Some(node.name().id()) } else { lock.passed_to };

        v1::LockInfo {
            lease_ms: if waits_for_lease(lock) { lease_ms } else { None },
            lock: lock.lock.to_string(),
            at: at.map(|id| node.name_of(id)).unwrap_or_default(),
            fence: lock.fence,
            waiting: lock.waiters as u64,
            wanted_by: lock.wanted_by.iter().map(|id| node.name_of(*id)).collect(),
            shared: lock.access == Access::Shared,
            permits: if let Access::Counted(count) = lock.access { count.into() } else { 0 },
            holders: holders.collect(),
        }
    }
}

/// Whether clients wait here for a lock that nobody holds. In a group with a majority, only the
/// lease of a lost member can cause that.
pub(crate) fn waits_for_lease(lock: &LockStatus) -> bool {
    lock.token && lock.waiters > 0 && lock.fence.is_none() && lock.holders.is_empty()
}

/// The name from which the node lists its locks for this request, and how many it lists.
fn range(request: &v1::LocksRequest) -> (Bound<LockName>, usize) {
    if let Some(lock) = request.lock.as_deref().and_then(LockName::new) {
        return (Bound::Included(lock), 1);
    }

    match request.after.as_deref() {
        Some(after) if let Some(after) = LockName::new(after) => {
            (Bound::Excluded(after), PAGE_LOCKS)
        }
        Some("") => (Bound::Unbounded, PAGE_LOCKS),
        _ => (Bound::Unbounded, usize::MAX),
    }
}

/// Whether the holders of a lock, or the clients that wait for it, keep out a new `access`.
fn excludes(info: &v1::LockInfo, access: Access) -> bool {
    let is_used = info.fence.is_some() || !info.holders.is_empty();
    let is_compatible = match access {
        Access::Exclusive => false,
        Access::Shared => info.shared,
        Access::Counted(permits) => {
            let permits = u32::from(permits);
            info.permits == permits && info.holders.len() < permits as usize
        }
    };
    info.waiting > 0 || is_used && !is_compatible
}

/// Reduces an answer to the requested locks. Members of version 0.1 always send all.
fn selected(mut answer: v1::LocksResponse, request: &v1::LocksRequest) -> v1::LocksResponse {
    if let Some(lock) = &request.lock {
        answer.locks.retain(|info| info.lock == *lock);
    }
    if let Some(after) = &request.after {
        keep_page(&mut answer, after);
    }
    answer
}

/// Combines the pages of all members, up to the end of the first one that has a continuation.
fn join_pages(pages: Vec<(String, v1::LocksResponse)>) -> v1::LocksResponse {
    let unfinished = pages.iter().filter(|(_, page)| page.more);
    let end = unfinished.filter_map(|(_, page)| Some(page.locks.last()?.lock.clone())).min();
    let draining = pages.iter().flat_map(|(_, page)| page.draining.clone()).collect();

    let mut locks = merge_locks(pages.into_iter().map(|(name, page)| (name, page.locks)).collect());
    locks.retain(|info| end.as_ref().is_none_or(|end| info.lock <= *end));
    v1::LocksResponse { locks, silent: Vec::new(), more: end.is_some(), draining }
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

async fn ask(
    target: Option<MemberTarget>,
    request: &v1::LocksRequest,
) -> Option<v1::LocksResponse> {
    let Agent { mut calls, .. } = Agent::reach_member(&target?).await.ok()?;
    let request = v1::LocksRequest { own: true, ..request.clone() };
    Some(calls.locks(request).await.ok()?.into_inner())
}

/// Combines the answers of all members. Each member knows its own clients best.
fn merge_locks(pages: Vec<(String, Vec<v1::LockInfo>)>) -> Vec<v1::LockInfo> {
    let answered: Vec<String> = pages.iter().map(|(name, _)| name.clone()).collect();
    let mut all: BTreeMap<String, v1::LockInfo> = BTreeMap::new();
    let mut waiting = BTreeSet::new();

    for (name, locks) in pages {
        for mut lock in locks {
            if lock.waiting > 0 {
                waiting.insert((lock.lock.clone(), name.clone()));
            }

            lock.holders
                .retain(|holder| holder.member == name || !answered.contains(&holder.member));
            let new = || v1::LockInfo { lock: lock.lock.clone(), ..Default::default() };
            let known = all.entry(lock.lock.clone()).or_insert_with(new);
            merge_lock(known, lock, &name);
        }
    }

    // The token may still list readers that have released the lock, and members that no longer
    // wait.
    for lock in all.values_mut() {
        lock.shared &= !lock.holders.is_empty();
        let waits = |name: &String| waiting.contains(&(lock.lock.clone(), name.clone()));
        lock.wanted_by.retain(|name| !answered.contains(name) || waits(name));
    }
    all.into_values().collect()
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
        if holder.member == member || !known.holders.iter().any(is_same) {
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
        v1::LockHolder { member: member.into(), fence, slot: None, held_ms: None }
    }

    fn info(at: &str, fence: Option<u64>, waiting: u64) -> v1::LockInfo {
        let holders = fence.map(|fence| holder(at, fence)).into_iter().collect();
        v1::LockInfo { lock: "x".into(), at: at.into(), fence, waiting, holders, ..<_>::default() }
    }

    fn answer_of(name: &str, lock: v1::LockInfo) -> (String, Vec<v1::LockInfo>) {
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
            assert_eq!(all, [v1::LockInfo { waiting: 3, ..here.clone() }]);
        }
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
    fn all_shared_holders_are_listed() {
        let mut lock = info("b", Some(5), 0);
        lock.holders.push(holder("b", 6));
        let all = merge_locks(vec![answer_of("a", info("b", None, 0)), answer_of("b", lock)]);
        assert_eq!(all[0].holders.len(), 2);
    }
}
