//! The holders of all locks: the holds, and what each member knows about the ordinary locks that it has granted.

use super::{
    drain::Drain,
    grants::{Grants, slot},
    holds,
    pages::{infos_of_holds, join_pages, permits, remove_duplicates, selected, with_holds},
    waiters::Waiters,
};
use crate::group::GroupState;
use futures_util::future::{OptionFuture, join_all};
use roundelay::{
    Access, Holder, Holders, LockError, LockName, MemberState, Name, Node,
    core::tokenring::LockStatus,
};
use roundelay_client::{
    api::{Reply, v1},
    connection::Client,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
    time::Duration,
};
use tokio::time::{Instant, timeout};

/// How long another member may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The most locks that one member contributes to a page, so that the node is not kept busy.
const PAGE_LOCKS: usize = 2000;
/// The most holds in the list of those that nobody renews.
const UNRENEWED_MAX: usize = 100;
/// How often a lock is read again if the client of one of its grants is unknown.
const REREADS_MAX: usize = 3;

/// The clients that have got a lock from one member, by the fencing tokens that the group knows.
pub(super) type Clients = BTreeMap<u64, v1::LockHolder>;

pub(crate) struct LockTable {
    pub(crate) node: Node,
    pub(crate) group: Arc<GroupState>,
    pub(crate) grants: Arc<Grants>,
    pub(crate) drain: Arc<Drain>,
    pub(crate) waiters: Waiters,
}

/// Whether other clients keep a new one from a lock.
pub(crate) enum Usage {
    Free,
    Held,
    /// Clients wait for the lock, but none holds it.
    Wanted,
    /// A member is unreachable.
    Unknown,
}

impl LockTable {
    /// The requested locks, as far as this member knows them.
    pub(crate) async fn own(&self, request: &v1::LocksRequest) -> v1::LocksResponse {
        let (from, limit) = range(request);
        let known = self.node.known_locks(from.clone(), limit).await;
        let lease_ms = self.group.leases_end().map(|(left, _)| left.as_millis() as u64);
        let ordinary = join_all(known.iter().map(|lock| self.settled_info(lock, lease_ms))).await;
        let held = infos_of_holds(&self.node.known_holds(from, limit).await);

        let page = |locks: Vec<v1::LockInfo>| {
            let more = limit == PAGE_LOCKS && locks.len() == limit;
            v1::LocksResponse { locks, more, ..Default::default() }
        };
        let own = with_holds(page(ordinary), page(held));

        let draining =
            if self.drain.is_active() { vec![self.node.name().to_string()] } else { Vec::new() };
        let lock = request.lock.as_deref().and_then(LockName::new).filter(|_| request.own);
        let lost = OptionFuture::from(lock.map(|lock| self.node.lost_lease(lock))).await;
        let (view, lost_lease) = lost.flatten().unwrap_or_default();
        selected(
            v1::LocksResponse { draining, view, lost_lease_ms: whole_ms(lost_lease), ..own },
            request,
        )
    }

    /// The requested locks according to all members of the view that answer in time.
    pub(crate) async fn of_group(&self, request: &v1::LocksRequest) -> v1::LocksResponse {
        let (own, asked) = tokio::join!(self.own(request), self.pages_of_others(request));

        let mut pages = vec![(self.node.name().to_string(), own)];
        let mut silent = Vec::new();
        for (name, answer) in asked {
            match answer {
                Some(locks) => pages.push((name, locks)),
                None => silent.push(name),
            }
        }
        selected(v1::LocksResponse { silent, ..join_pages(pages) }, request)
    }

    /// The locks with holds that nobody renews. Every member knows all of them.
    pub(crate) async fn unrenewed(&self) -> v1::LocksResponse {
        let mut known = self.node.holds_where(holds::lacks_renewals).await;
        known.sort_by(|a, b| a.hold.lock.cmp(&b.hold.lock));
        known.truncate(UNRENEWED_MAX);
        v1::LocksResponse { locks: infos_of_holds(&known), ..Default::default() }
    }

    /// The number of clients that stand by here: each waits for a lock that a running client holds.
    ///
    /// A machine needs only one standby for a lock. Further clients pile up, as those of cron do behind a command that hangs.
    pub(crate) async fn standbys(&self) -> usize {
        let counts = Arc::new(self.waiters.machine_counts());
        if counts.is_empty() {
            return 0;
        }

        let wanted = Arc::clone(&counts);
        let running = self.node.holds_where(move |hold, expires_in| {
            wanted.contains_key(&hold.lock) && holds::has_running_client(hold, expires_in)
        });
        let locks: BTreeSet<LockName> = running.await.into_iter().map(|it| it.hold.lock).collect();
        locks.iter().map(|lock| counts[lock]).sum()
    }

    /// The holders of one lock, and the number of waiting clients.
    pub(crate) async fn holders(&self, lock: &LockName) -> Result<v1::HoldersResponse, LockError> {
        let Holders { holders, waiting, silent, .. } = self.node.holders(lock.clone()).await?;
        let holders = self.describe(lock, holders).await;

        let silent = silent.iter().map(ToString::to_string).collect();
        Ok(v1::HoldersResponse { holders, waiting, silent, unlisted_ms: 0 })
    }

    /// For how many milliseconds a client that no member lists may still hold a lock.
    pub(crate) async fn unlisted_ms(&self, lock: &LockName) -> Result<u64, LockError> {
        let (view, lost_lease) =
            self.node.lost_lease(lock.clone()).await.ok_or(LockError::NotStarted)?;
        let mut lost_ms = whole_ms(lost_lease);

        // A newcomer has to assume a loss, and only the member with the token knows whether one concerns this lock.
        if lost_ms > 0 {
            let request = v1::LocksRequest { lock: Some(lock.to_string()), ..Default::default() };
            let pages =
                self.pages_of_others(&request).await.into_iter().filter_map(|(_, page)| page);
            lost_ms = pages
                .filter(|page| page.view == view)
                .map(|page| page.lost_lease_ms)
                .fold(lost_ms, u64::min);
        }
        Ok(lost_ms.max(whole_ms(self.group.forgotten_for().unwrap_or_default())))
    }

    /// Describes the holders of a lock. Only the member that has granted an ordinary lock knows its client.
    pub(crate) async fn describe(
        &self,
        lock: &LockName,
        holders: Vec<Holder>,
    ) -> Vec<v1::LockHolder> {
        let answers = self.clients(lock, &holders).await;
        let clients: Clients = answers.into_values().flatten().flatten().collect();

        let describe = |holder: &Holder| match (&holder.hold, clients.get(&holder.fence)) {
            (Some(listed), _) => holds::holder(&listed.hold, listed.expires_in),
            (None, Some(client)) => client.clone(),
            (None, None) => v1::LockHolder {
                member: holder.member.to_string(),
                fence: holder.fence,
                held_ms: Some(holder.held_for.as_millis() as u64),
                machine_unknown: true,
                ..Default::default()
            },
        };
        let mut described = holders.iter().map(describe).collect();
        remove_duplicates(&mut described);
        described
    }

    /// Asks the members that have granted the ordinary locks among these holders for their clients. A silent member
    /// has None.
    pub(super) async fn clients(
        &self,
        lock: &LockName,
        holders: &[Holder],
    ) -> BTreeMap<Name, Option<Clients>> {
        let ordinary = holders.iter().filter(|holder| holder.hold.is_none());
        let members: BTreeSet<&Name> = ordinary.map(|holder| &holder.member).collect();

        let answers = join_all(members.iter().map(|member| self.granted_by(member, lock))).await;
        members.into_iter().cloned().zip(answers).collect()
    }

    /// Whether clients hold this lock in a way that excludes `access`, or wait for it. A member that
    /// times out is suspended, and loses its locks.
    pub(crate) async fn usage(&self, lock: &LockName, access: Access) -> Usage {
        let started = Instant::now();
        let request = v1::LocksRequest { lock: Some(lock.to_string()), ..Default::default() };
        let v1::LocksResponse { locks, silent, .. } = self.of_group(&request).await;

        if locks.iter().any(|info| excludes(info, access)) {
            Usage::Held
        } else if locks.iter().any(|info| info.waiting > 0) {
            Usage::Wanted
        } else if silent.is_empty() || started.elapsed() >= ANSWER_TIMEOUT {
            Usage::Free
        } else {
            Usage::Unknown
        }
    }

    /// Makes a call to another member. None if that fails or takes too long.
    pub(crate) async fn ask<T, F>(&self, member: &Name, call: impl FnOnce(Client) -> F) -> Option<T>
    where
        F: Future<Output = Reply<T>>,
    {
        self.ask_at(self.addresses().await.get(member), call).await
    }

    /// Asks the other members of the view for their locks. Returns their names, with the answers that came in time.
    async fn pages_of_others(
        &self,
        request: &v1::LocksRequest,
    ) -> Vec<(String, Option<v1::LocksResponse>)> {
        let me = self.node.name();
        let view = self.node.view();
        let members = view.iter().flat_map(|view| view.members.iter());

        let addresses = self.addresses().await;
        let others = members.map(|member| &member.name).filter(|name| *name != me);
        join_all(others.map(async |name| {
            let page = self.ask_at(addresses.get(name), |calls| own_page(calls, request.clone()));
            (name.to_string(), page.await)
        }))
        .await
    }

    async fn ask_at<T, F>(
        &self,
        address: Option<&String>,
        call: impl FnOnce(Client) -> F,
    ) -> Option<T>
    where
        F: Future<Output = Reply<T>>,
    {
        let member =
            timeout(ANSWER_TIMEOUT, self.group.route.dial(address?.clone())).await.ok()?.ok()?;
        let answer = timeout(ANSWER_TIMEOUT, call(member.calls)).await.ok()?.ok()?;
        Some(answer.into_inner())
    }

    /// The addresses of the members that are alive.
    async fn addresses(&self) -> BTreeMap<Name, String> {
        let known = self.node.members().await.into_iter().filter(|member| member.in_group);
        let alive = known.filter(|member| member.state == MemberState::Alive);
        alive.map(|member| (member.name, member.address)).collect()
    }

    /// Returns None if the member does not answer.
    async fn granted_by(&self, member: &Name, lock: &LockName) -> Option<Clients> {
        if member == self.node.name() {
            return Some(self.grants.clients_of(lock));
        }

        let request = v1::LocksRequest { lock: Some(lock.to_string()), ..Default::default() };
        let page = self.ask(member, |calls| own_page(calls, request)).await?;
        let holders = page
            .locks
            .into_iter()
            .filter(|info| info.lock == lock.as_str())
            .flat_map(|info| info.holders);
        let clients = holders.filter(|holder| holder.held_ms.is_some());
        Some(clients.map(|holder| (holder.group_fence.unwrap_or(holder.fence), holder)).collect())
    }

    /// Like [`Self::info`]. The node grants and releases a lock a moment before the session of its client notes that, so
    /// another reading usually finds the client that one has missed.
    async fn settled_info(&self, lock: &LockStatus, lease_ms: Option<u64>) -> v1::LockInfo {
        let lacks_client =
            |it: &v1::LockHolder| it.machine_unknown && it.member == self.node.name().as_str();
        let mut info = self.info(lock, lease_ms);

        for _ in 0..REREADS_MAX {
            if !info.holders.iter().any(lacks_client) {
                break;
            }

            let known = self.node.known_locks(Bound::Included(lock.lock.clone()), 1).await;
            let Some(newer) = known.first().filter(|it| it.lock == lock.lock) else { break };
            info = self.info(newer, lease_ms);
        }
        info
    }

    /// Describes a lock for a client. `lease_ms` is the time until the leases of lost members end.
    fn info(&self, lock: &LockStatus, lease_ms: Option<u64>) -> v1::LockInfo {
        let node = &self.node;
        let mut clients = self.grants.clients_of(&lock.lock);
        let holders = lock.holders.iter().map(|holder| {
            let unknown = || v1::LockHolder {
                member: node.name_of(holder.member),
                machine_unknown: true,
                fence: holder.fence,
                ..Default::default()
            };
            let client = clients.remove(&holder.fence).unwrap_or_else(unknown);
            v1::LockHolder { slot: slot(lock.access, holder.slot), ..client }
        });
        let at = if lock.token { Some(node.name().id()) } else { lock.passed_to };

        v1::LockInfo {
            lease_ms: if waits_for_lease(lock) { lease_ms } else { None },
            lock: lock.lock.to_string(),
            at: at.map_or_default(|id| node.name_of(id)),
            fence: lock.fence,
            waiting: lock.waiters as u64,
            wanted_by: lock.wanted_by.iter().map(|id| node.name_of(*id)).collect(),
            shared: lock.access == Access::Shared,
            permits: permits(lock.access),
            holders: holders.collect(),
            waiters: self.waiters.divide(&lock.lock, node.name(), lock.waiters),
            obstacle: String::new(),
            obstacle_headline: String::new(),
        }
    }
}

/// Whether clients wait here for a lock that nobody holds. In a group with a majority, only the
/// wait for earlier leases after a change of the members can cause that.
pub(crate) fn waits_for_lease(lock: &LockStatus) -> bool {
    lock.token && lock.waiters > 0 && lock.fence.is_none() && lock.holders.is_empty()
}

fn whole_ms(span: Duration) -> u64 {
    span.as_nanos().div_ceil(1_000_000) as u64
}

async fn own_page(mut calls: Client, request: v1::LocksRequest) -> Reply<v1::LocksResponse> {
    calls.locks(v1::LocksRequest { own: true, ..request }).await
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

/// Whether the holders of a lock keep out a new `access`, which also has to wait behind other clients.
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
    is_used && (!is_compatible || info.waiting > 0)
}
