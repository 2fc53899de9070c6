//! Detached locks, which need no running process, and the breaking of locks.

use super::non_empty;
use crate::{
    Client, Error, ErrorKind, LockBuilder,
    api::{Failure, Reply, user_name, v1},
    calls::long_call,
    connection::{self, NoAgent},
    explanation::Explanation,
    link::{Patience, Postponed, RETRY_DELAY},
    locking::greet,
};
use futures_util::{TryFutureExt as _, future::BoxFuture};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tonic::Code;

/// A detached lock. The group keeps it until it is released, or until it expires.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Hold {
    /// The name of the lock.
    pub name: String,
    /// The id that renews and releases it, on any machine.
    pub id: String,
    /// See [`Guard::fence`](crate::Guard::fence).
    pub fence: u64,
    /// The number of the permit, from 0, if the lock has permits.
    pub slot: Option<u32>,
    /// The time for which each renewal makes it valid.
    pub ttl: Duration,
    /// The time for which it was still valid when the agent answered.
    pub valid_for: Duration,
}

/// A client whose lock was broken.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Holder {
    /// The name of the agent through which it has acquired the lock.
    pub machine: String,
    /// Its fencing token.
    pub fence: u64,
    /// Its line for others who want the lock.
    pub note: Option<String>,
}

/// The options of [`Client::acquire`].
#[derive(Debug)]
#[must_use = "the call starts when it is awaited"]
#[non_exhaustive]
pub struct AcquireBuilder {
    lock: LockBuilder,
}

/// The options of [`Client::break_lock`].
#[derive(Debug)]
#[must_use = "the call starts when it is awaited"]
#[non_exhaustive]
pub struct BreakBuilder {
    client: Client,
    request: v1::BreakRequest,
}

impl AcquireBuilder {
    pub(super) fn new(lock: LockBuilder) -> Self {
        Self { lock }
    }

    /// See [`LockBuilder::shared`].
    pub fn shared(self) -> Self {
        Self::new(self.lock.shared())
    }

    /// See [`LockBuilder::permits`].
    pub fn permits(self, permits: u16) -> Self {
        Self::new(self.lock.permits(permits))
    }

    /// See [`LockBuilder::note`].
    pub fn note(self, note: &str) -> Self {
        Self::new(self.lock.note(note))
    }

    async fn acquire(self) -> anyhow::Result<Hold> {
        let guards = self.lock.client.guards.clone();
        let (_, hold) = self.lock.request(true)?.until_detached().await?;

        guards.note_grant();
        Ok(to_hold(hold))
    }
}

impl IntoFuture for AcquireBuilder {
    type Output = Result<Hold, Error>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.acquire().map_err(Error::of))
    }
}

impl BreakBuilder {
    pub(super) fn new(client: Client, name: &str) -> Self {
        let request = v1::BreakRequest { lock: name.into(), by: user_name(), ..<_>::default() };
        Self { client, request }
    }

    /// Tells the holders who has broken their lock. The default is the name of the user.
    pub fn by(mut self, name: &str) -> Self {
        self.request.by = name.into();
        self
    }

    async fn call(self) -> Result<Vec<Holder>, Error> {
        let request = &self.request;
        let call =
            |mut calls: connection::Client| async move { calls.r#break(request.clone()).await };
        // A repetition could stop the next holder.
        let v1::BreakResponse { broken, unreachable } =
            Change::once(&self.client).run(call).await?;

        if let Some(holder) = unreachable.first() {
            let text = format!(
                "cannot stop the holder that got {} from {}: it uses the library instead of an agent, or its member \
                 does not answer; stop that program, or try again",
                request.lock, holder.member
            );
            return Err(Error::new(ErrorKind::UnknownOutcome, text));
        }
        Ok(broken.into_iter().map(to_holder).collect())
    }
}

impl IntoFuture for BreakBuilder {
    type Output = Result<Vec<Holder>, Error>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.call())
    }
}

pub(super) async fn renew(client: &Client, name: &str, id: &str) -> Result<Hold, Error> {
    let call = |mut calls: connection::Client| async move { calls.renew(request(name, id)).await };
    Change { is_repeatable: true, ..Change::once(client) }.run(call).await.map(to_hold)
}

pub(super) async fn release(client: &Client, name: &str, id: &str) -> Result<(), Error> {
    let call =
        |mut calls: connection::Client| async move { calls.release(request(name, id)).await };
    // A repetition would report the lock as lost.
    Change::once(client).run(call).await.map(drop)
}

/// One call that changes a lock. It waits for an agent that is away.
struct Change<'a> {
    client: &'a Client,
    patience: Patience,
    /// Whether the call is also repeated if it may have taken effect.
    is_repeatable: bool,
    /// Whether the last attempt has left, and was not refused.
    is_uncertain: bool,
}

impl<'a> Change<'a> {
    fn once(client: &'a Client) -> Self {
        let patience = Patience::within(client.timeout);
        Self { client, patience, is_repeatable: false, is_uncertain: false }
    }

    async fn run<T, F: Future<Output = Reply<T>>>(
        mut self,
        call: impl Fn(connection::Client) -> F,
    ) -> Result<T, Error> {
        let client = self.client;
        match client.wait_for(&client.locks, Box::pin(self.repeat(call))).await {
            Err(error) if self.is_uncertain => Err(error.with_kind(ErrorKind::UnknownOutcome)),
            answer => answer,
        }
    }

    async fn repeat<T, F: Future<Output = Reply<T>>>(
        &mut self,
        call: impl Fn(connection::Client) -> F,
    ) -> anyhow::Result<T> {
        let deadline = self.patience.after_loss(Instant::now());
        loop {
            let error = match self.attempt(&call).await {
                Err(error) if error.is::<NoAgent>() || error.is::<Postponed>() => error,
                answer => return answer,
            };

            let is_late = deadline.is_some_and(|it| it <= Instant::now() + RETRY_DELAY);
            if is_late || (self.is_uncertain && !self.is_repeatable) {
                return Err(error);
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn attempt<T, F: Future<Output = Reply<T>>>(
        &mut self,
        call: &impl Fn(connection::Client) -> F,
    ) -> anyhow::Result<T> {
        let (agent, _) = greet(&self.client.locks, self.patience, true).await?;

        self.is_uncertain = true;
        let status = match long_call(&agent, call(agent.calls.clone())).await? {
            Ok(answer) => return Ok(answer.into_inner()),
            Err(status) => status,
        };

        let failure = Failure::of(&status);
        self.is_uncertain = failure.is_uncertain();
        Err(match failure {
            Failure::Refused(Code::NotFound | Code::Aborted) => {
                Explanation::from(&status).with_kind(ErrorKind::Lost).into()
            }
            Failure::RefusedForNow | Failure::Unknown(_) => Postponed((&status).into()).into(),
            _ => agent.explain(&status),
        })
    }
}

fn request(name: &str, id: &str) -> v1::HoldRequest {
    v1::HoldRequest { lock: name.into(), hold: id.into(), ..<_>::default() }
}

fn to_hold(hold: v1::Hold) -> Hold {
    Hold {
        name: hold.lock,
        id: hold.id,
        fence: hold.fence,
        slot: hold.slot,
        ttl: Duration::from_millis(hold.ttl_ms),
        valid_for: Duration::from_millis(hold.valid_ms),
    }
}

fn to_holder(holder: v1::LockHolder) -> Holder {
    Holder { machine: holder.member, fence: holder.fence, note: non_empty(holder.note) }
}
