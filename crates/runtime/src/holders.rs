//! Finds out who holds a lock.

use crate::{
    error::LockError,
    node::Node,
    request::{OpenQuery, Request},
};
use futures_core::Stream;
use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use roundelay_core::{
    Member, Name,
    holders::Question,
    rules,
    tokenring::{LockName, LockStatus},
};
use std::{
    fmt,
    ops::Bound,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout_at},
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
    /// clients.
    pub silent: Vec<Name>,
}

/// A client that holds a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Holder {
    /// The member of the client.
    pub member: Name,
    /// Its fencing token.
    pub fence: u64,
    /// The time since the grant.
    pub held_for: Duration,
}

impl Holders {
    /// Returns the client that acquired the lock last: the leader, if the lock decides an election.
    pub fn newest(&self) -> Option<&Holder> {
        self.holders.last()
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
        let can_answer = |member: &&Member| rules::known_to(member.life) >= rules::JOBS;
        let mut silent: Vec<&Member> = view.members.iter().collect();
        let asked = view.members.iter().filter(can_answer).map(|member| member.id);
        let members = asked.filter(|id| *id != self.name().id()).collect();
        let ticket = self.shared().ticket();
        let _open = OpenQuery(self.requests(), ticket);
        let (replies, mut answers) = mpsc::channel(view.len());
        let request =
            Request::Holders { question: Box::new(Question { ticket, lock, members }), replies };
        self.requests().send(request).await.map_err(|_| LockError::Stopped)?;
        let (mut all, end) = (Holders::default(), Instant::now() + ANSWER_TIMEOUT);
        while silent.iter().any(can_answer)
            && let Ok(Some((id, clients))) = timeout_at(end, answers.recv()).await
        {
            let Some(member) = silent.extract_if(.., |member| member.id == id).next() else {
                continue;
            };
            all.waiting = all.waiting.saturating_add(clients.waiting);
            all.holders.extend(clients.holders.into_iter().map(|(fence, held_ms)| Holder {
                member: member.name.clone(),
                fence,
                held_for: Duration::from_millis(held_ms),
            }));
        }
        all.holders.sort_by_key(|holder| holder.fence);
        all.silent = silent.iter().map(|member| member.name.clone()).collect();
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
        let start = (self.clone(), lock.try_into().map_err(Into::into)?, None);
        let changes =
            stream::unfold(start, |(node, lock, known): (Self, LockName, _)| async move {
                loop {
                    if known.is_some() {
                        sleep(POLL_INTERVAL).await;
                    }
                    let now = match node.holders(lock.clone()).await {
                        Err(LockError::Stopped) => return None,
                        now => now.unwrap_or_default(),
                    };
                    let fences: Vec<u64> = now.holders.iter().map(|holder| holder.fence).collect();
                    if known.as_ref() != Some(&fences) {
                        return Some((now, (node, lock, Some(fences))));
                    }
                }
            });
        Ok(HolderChanges(changes.fuse().boxed()))
    }

    /// Returns the state of up to `limit` locks that this node knows, in the order of their names.
    pub async fn known_locks(&self, from: Bound<LockName>, limit: usize) -> Vec<LockStatus> {
        let locks =
            self.inspect(move |core| Some(core.lock()?.lock_statuses(from.as_ref(), limit)));
        locks.await.unwrap_or_default()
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
