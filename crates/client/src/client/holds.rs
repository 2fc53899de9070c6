//! Detached locks, which need no running process, and the breaking of locks.

use super::non_empty;
use crate::{
    Client, Error, LockBuilder,
    api::{user_name, v1},
    fault::{CallResult, Fault},
    holds::{LockChange, unreachable_holder},
    link::{Link, Patience},
    waits::Awaited,
};
use futures_util::{TryFutureExt as _, future::BoxFuture};
use std::time::Duration;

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

    async fn acquire(self) -> CallResult<Hold> {
        let (_, hold) = self.lock.request(true)?.until_detached().await?;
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
        let Self { client, request } = self;
        let lock = request.lock.clone();
        let v1::BreakResponse { broken, unreachable } = change(&client, |change, link| {
            Box::pin(async move { change.break_lock(link, &request).await })
        })
        .await?;

        if let Some(holder) = unreachable.first() {
            let text = unreachable_holder(&lock, &holder.member);
            return Err(Error::of(Fault::Undecided.because(text)).uncertain());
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

pub(super) async fn renew(client: &Client, name: String, id: String) -> Result<Hold, Error> {
    change(client, |change, link| Box::pin(async move { change.renew(link, &name, &id).await }))
        .await
        .map(to_hold)
}

pub(super) async fn release(client: &Client, name: String, id: String) -> Result<(), Error> {
    change(client, |change, link| Box::pin(async move { change.release(link, &name, &id).await }))
        .await
}

/// Makes a change on the connection for locks, within the time limit.
async fn change<T>(
    client: &Client,
    work: impl for<'a> FnOnce(&'a mut LockChange, &'a mut Link) -> BoxFuture<'a, CallResult<T>>,
) -> Result<T, Error> {
    let mut change = LockChange::default();
    let link = client.link_over(client.locks.clone(), Patience::within(client.timeout));
    let call = async { work(&mut change, &mut link.await?).await };

    match client.wait_for(Awaited::Change, Box::pin(call)).await {
        Err(error) if change.is_uncertain() => Err(error.uncertain()),
        answer => answer,
    }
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
