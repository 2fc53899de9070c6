//! Finds out who holds a lock.

use crate::{
    error::LockError,
    holds::{Listed, State},
    host::clock::wall_ms,
    node::Node,
    request::{OpenQuery, Request},
};
use futures_core::Stream;
use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use roundelay_core::{
    Member, Name, NodeId, View,
    holders::{Clients, Question},
    tokenring::{LockName, LockStatus},
};
use std::{
    collections::BTreeSet,
    fmt,
    ops::Bound,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout, timeout_at},
};

/// How long the members may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);
/// How often [`HolderChanges`] asks the members.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The clients of a lock, according to the members that answered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Holders {
    /// The clients that hold the lock, in the order of their grants. While an exclusive lock changes hands, both the old
    /// and the new holder may be listed.
    pub holders: Vec<Holder>,
    /// How many clients wait for the lock.
    pub waiting: u64,
    /// The members that did not answer in time, or are too old to answer. They may have further
    /// clients. A node that cannot confirm that it is still a member lists all others, because it may have missed holds.
    pub silent: Vec<Name>,
}

/// A client that holds a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Holder {
    /// The member of the client, or the machine of its hold.
    pub member: Name,
    /// Its fencing token.
    pub fence: u64,
    /// The time since the grant.
    pub held_for: Duration,
    /// The [hold](crate::holds) of the client, if it has one.
    pub hold: Option<Listed>,
}

impl Holders {
    /// Returns the client that acquired the lock last: the leader, if the lock decides an election.
    pub fn newest(&self) -> Option<&Holder> {
        self.holders.last()
    }

    /// Adds the answer of a member.
    fn add(&mut self, member: &Name, clients: Clients) {
        self.waiting = self.waiting.saturating_add(clients.waiting);

        for (fence, held_ms) in clients.holders {
            let held_for = Duration::from_millis(held_ms);
            self.holders.push(Holder { member: member.clone(), fence, held_for, hold: None });
        }
    }

    /// Adds the holds whose holders have not stopped. A hold replaces the guard from which it was taken.
    fn add_holds(&mut self, mut holds: Vec<Listed>) {
        holds.retain(|listed| listed.hold.state != State::Closed);
        let fences: BTreeSet<u64> = holds.iter().map(|listed| listed.hold.fence).collect();
        self.holders.retain(|holder| !fences.contains(&holder.fence));

        let now_ms = wall_ms();
        self.holders.extend(holds.into_iter().map(|listed| Holder {
            member: listed.hold.terms.machine.clone(),
            fence: listed.hold.fence,
            held_for: Duration::from_millis(now_ms.saturating_sub(listed.hold.terms.since_ms)),
            hold: Some(listed),
        }));

        // A take that was repeated can leave two holds of one grant for a moment.
        self.holders.sort_by_key(|holder| holder.fence);
        self.holders.dedup_by_key(|holder| holder.fence);
    }

    fn grants(&self) -> Vec<(u64, Name)> {
        self.holders.iter().map(|holder| (holder.fence, holder.member.clone())).collect()
    }
}

impl Node {
    /// Asks all members who holds a lock. This takes one round trip, or half a second if a member does not answer.
    ///
    /// The answer may be out of date when it arrives. Only a [`Guard`](crate::Guard) proves that a lock is held.
    ///
    /// # Errors
    ///
    /// The name is not valid, the node is not in a group, or it has stopped.
    pub async fn holders<N>(&self, lock: N) -> Result<Holders, LockError>
    where
        N: TryInto<LockName, Error: Into<LockError>>,
    {
        let lock = lock.try_into().map_err(Into::into)?;
        let has_stopped = *self.shared().stopped.borrow();
        let error = if has_stopped { LockError::Stopped } else { LockError::NotStarted };
        let view = self.view().ok_or(error)?;

        let members = view
            .members
            .iter()
            .filter(|member| member.id != self.name().id())
            .map(|member| member.id)
            .collect();
        let ticket = self.shared().ticket();
        let question = Box::new(Question { ticket, lock: lock.clone(), members });

        let _open = OpenQuery::new(self.requests(), ticket);
        let (replies, answers) = mpsc::channel(view.len());
        let request = Request::Holders { question, replies };
        self.requests().send(request).await.map_err(|_| LockError::Stopped)?;

        let mut all = collect_answers(&view, answers).await;
        if all.silent.is_empty() && !self.knows_all_holds().await {
            let names = view.members.iter().map(|member| &member.name);
            all.silent = names.filter(|name| *name != self.name()).cloned().collect();
        }

        // The table is read last, because a guard is released only after all members have its hold.
        all.add_holds(self.holds_of(lock).await);
        Ok(all)
    }

    /// Returns the holders of a lock, first the current ones and then after each change.
    ///
    /// The node asks five times a second, so it can miss a shorter grant. Outside of a group, it knows no holders.
    ///
    /// # Errors
    ///
    /// The name is not valid.
    ///
    /// ```no_run
    /// # async fn f(node: roundelay::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut changes = node.watch_holders("leader")?;
    /// while let Some(holders) = changes.next().await {
    ///     match holders.newest() {
    ///         Some(leader) => println!("{} leads", leader.member),
    ///         None => println!("no leader is known"),
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn watch_holders<N>(&self, lock: N) -> Result<HolderChanges, LockError>
    where
        N: TryInto<LockName, Error: Into<LockError>>,
    {
        let lock = lock.try_into().map_err(Into::into)?;
        let watcher = Watcher { node: self.clone(), lock, grants: None };

        let changes = stream::unfold(watcher, |mut watcher| async move {
            let holders = watcher.next_change().await?;
            Some((holders, watcher))
        });
        Ok(HolderChanges(changes.fuse().boxed()))
    }

    /// Returns the number of the view, and for how long a member that was lost before it may still hold this lock.
    /// [`Self::holders`] cannot list such a client. Another member of the view may know a shorter time.
    pub async fn lost_lease(&self, lock: LockName) -> Option<(u64, Duration)> {
        let known = self
            .inspect(move |core| Some((core.view()?.number, core.lock()?.embargo_until(&lock))));
        known.await.map(|(view, end)| (view, end.since(self.now())))
    }

    /// Returns the state of up to `limit` locks that this node knows, in the order of their names.
    pub async fn known_locks(&self, from: Bound<LockName>, limit: usize) -> Vec<LockStatus> {
        let locks =
            self.inspect(move |core| Some(core.lock()?.lock_statuses(from.as_ref(), limit)));
        locks.await.unwrap_or_default()
    }

    /// Returns whether the table of holds is up to date. The group may have excluded a member that has no lease.
    async fn knows_all_holds(&self) -> bool {
        let has_lease = !self.shared().lease.left().is_zero();
        has_lease || timeout(ANSWER_TIMEOUT, self.confirm_holds()).await == Ok(Ok(()))
    }
}

/// A stream of the holders of a lock. It keeps the node running, and ends when the node has left.
#[must_use = "streams do nothing unless polled"]
pub struct HolderChanges(BoxStream<'static, Holders>);

impl HolderChanges {
    /// Waits for the next change. This method is cancel safe.
    pub async fn next(&mut self) -> Option<Holders> {
        self.0.next().await
    }
}

impl Stream for HolderChanges {
    type Item = Holders;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Holders>> {
        self.0.poll_next_unpin(cx)
    }
}

impl fmt::Debug for HolderChanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HolderChanges").finish_non_exhaustive()
    }
}

/// Asks for the holders of a lock again and again.
struct Watcher {
    node: Node,
    lock: LockName,
    /// The fencing tokens and machines of the holders that were reported last.
    grants: Option<Vec<(u64, Name)>>,
}

impl Watcher {
    /// Waits until the holders differ from those reported last. Returns `None` after the node has stopped.
    async fn next_change(&mut self) -> Option<Holders> {
        loop {
            if self.grants.is_some() {
                sleep(POLL_INTERVAL).await;
            }

            let holders = match self.node.holders(self.lock.clone()).await {
                Ok(holders) => holders,
                Err(LockError::Stopped) => return None,
                Err(_) => Holders::default(),
            };

            let grants = Some(holders.grants());
            if grants != self.grants {
                self.grants = grants;
                return Some(holders);
            }
        }
    }
}

/// Waits until all members have answered, or until the time is up.
async fn collect_answers(view: &View, mut answers: mpsc::Receiver<(NodeId, Clients)>) -> Holders {
    let deadline = Instant::now() + ANSWER_TIMEOUT;
    let mut silent: Vec<&Member> = view.members.iter().collect();
    let mut all = Holders::default();

    while !silent.is_empty()
        && let Ok(Some((id, clients))) = timeout_at(deadline, answers.recv()).await
    {
        if let Some(index) = silent.iter().position(|member| member.id == id) {
            let member = silent.remove(index);
            all.add(&member.name, clients);
        }
    }

    all.silent = silent.iter().map(|member| member.name.clone()).collect();
    all
}
