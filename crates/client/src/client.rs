//! The public interface: the calls, and their connection to the agent.

#![warn(missing_docs)]

pub mod binding;
mod delay;
pub(crate) mod error;
mod guards;
pub(crate) mod holds;
pub(crate) mod jobs;
pub(crate) mod lock;
mod log;
pub(crate) mod members;
pub(crate) mod read;
mod status;
pub(crate) mod stream;
pub(crate) mod version;
pub(crate) mod write;

use crate::{
    AcquireBuilder, BreakBuilder, DeliveriesBuilder, Error, Hold, Job, JobBuilder, LockBuilder,
    Member, PublishAllBuilder, PublishBuilder, Run, Schedule, SendBuilder, SubscribeBuilder, Value,
    api::v1,
    calls::Pause,
    connector::Connector,
    enclosing::runs_under_lock,
    fault::CallResult,
    link::{ANSWER_MARGIN, Link, Patience, Policy, Target},
    values::Found,
    waits::{Awaited, Wait},
};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use guards::Guards;
use std::{borrow::Cow, time::Duration};
use write::Effect;

/// A connection to the agent of this machine. Clones share it.
///
/// A call waits 30 seconds for an agent that restarts or is frozen, or as long as [`Client::with_timeout`] says.
/// Calls with options return a builder, which starts when it is awaited.
#[derive(Clone, Debug)]
pub struct Client {
    timeout: Option<Duration>,
    is_local: bool,
    /// Whether the agent is known to exist, so that its absence counts as a restart.
    has_answered: bool,
    calls: Connector,
    /// Locks have their own connection, so that no large message delays a renewal.
    locks: Connector,
    streams: Connector,
    guards: Guards,
}

impl Client {
    /// Connects to the agent of this machine, which it finds as the commands do. Fails if that is not running.
    ///
    /// It uses `$ROUNDELAY_AGENT`, or else the agent or the only socket in the file of settings, or else
    /// `127.0.0.1:7464`. At that last address, it refuses the agent of another ordinary user.
    pub async fn connect() -> Result<Self, Error> {
        Self::open(Target::of_program().map_err(Error::invalid)?).await
    }

    /// Connects to the agent at a loopback address, or at the path of its socket. Fails if it is not running.
    pub async fn connect_to(address: &str) -> Result<Self, Error> {
        Self::open(Target::at(address.into())).await
    }

    async fn open(target: Target) -> Result<Self, Error> {
        let client = Self::at(target.clone());
        client.link().await.map_err(Error::of)?.local_status().await.map_err(Error::of)?;

        // With a connection each, busy streams can use several threads of a runtime.
        Ok(Self { streams: target.into(), ..client.answered() })
    }

    /// Returns a clone whose calls each have this time limit. For a lock or a stream, it limits the wait until that begins.
    ///
    /// The answer about a lock or an audience may take three seconds longer. With zero, a call makes one attempt,
    /// for which the agent has three seconds. The limit does not apply to the methods of a guard.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout), ..self.clone() }
    }

    /// Returns a clone that reads and changes values only at the agent of this machine. That needs no majority.
    ///
    /// A read may return an old value. A change spreads by gossip, and is lost if the machine fails before that. Of two
    /// such changes on different machines, the later time wins. Other calls are not affected.
    #[must_use]
    pub fn local(&self) -> Self {
        Self { is_local: true, ..self.clone() }
    }

    /// Acquires a lock, which is exclusive across the group by default. Locks are not reentrant.
    ///
    /// ```no_run
    /// # async fn f(client: roundelay_client::Client) -> Result<(), roundelay_client::Error> {
    /// let guard = client.lock("gpu").permits(4).note("training").await?;
    /// println!("using card {:?}", guard.slot());
    /// # Ok(())
    /// # }
    /// ```
    pub fn lock(&self, name: &str) -> LockBuilder {
        LockBuilder::new(self.clone(), name)
    }

    /// Acquires a detached lock, which outlives this process and expires after `ttl`.
    ///
    /// Nothing renews or watches it: the work has to end or call [`Client::renew`] in time. If this call is
    /// cancelled, the group may still keep the lock for `ttl`.
    ///
    /// ```no_run
    /// # async fn f(client: roundelay_client::Client) -> Result<(), roundelay_client::Error> {
    /// let hold = client.acquire("deploy", std::time::Duration::from_secs(600)).await?;
    /// client.release("deploy", &hold.id).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn acquire(&self, name: &str, ttl: Duration) -> AcquireBuilder {
        AcquireBuilder::new(self.lock(name).ttl(ttl))
    }

    /// Lets the detached lock with the id `hold` last for its time to live again.
    ///
    /// Fails with [`Lost`](crate::ErrorKind::Lost) if it has ended or was broken.
    pub async fn renew(&self, name: &str, hold: &str) -> Result<Hold, Error> {
        holds::renew(self, name.into(), hold.into()).await
    }

    /// Releases the detached lock with the id `hold`. Fails with [`Lost`](crate::ErrorKind::Lost) if it had ended before the call.
    pub async fn release(&self, name: &str, hold: &str) -> Result<(), Error> {
        holds::release(self, name.into(), hold.into()).await
    }

    /// Tells all holders of a lock to stop, and returns them.
    ///
    /// The lock is free once they have released it, or once their deadlines have passed.
    pub fn break_lock(&self, name: &str) -> BreakBuilder {
        BreakBuilder::new(self.clone(), name)
    }

    /// Returns the nodes that the agent knows. This needs no majority, but fails if the agent has not found its group.
    pub async fn members(&self) -> Result<Vec<Member>, Error> {
        self.call(Awaited::Answer, |link| Box::pin(link.repeat(Policy::Prompt, members::list)))
            .await
    }

    /// Acquires a lock if its job is due. Call this on every machine: one runs the job, and the next takes over if that fails.
    ///
    /// ```no_run
    /// # async fn f(client: roundelay_client::Client) -> Result<(), roundelay_client::Error> {
    /// use roundelay_client::{Schedule, Turn};
    ///
    /// if let Turn::Due(guard) = client.job("report", Schedule::Cron("@daily".into())).await? {
    ///     println!("writing the report");
    ///     guard.finish(0).await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn job(&self, lock: &str, schedule: Schedule) -> JobBuilder {
        JobBuilder::new(self.lock(lock), schedule)
    }

    /// Returns the jobs of the group. Fails if the agent cannot know that they are current.
    pub async fn jobs(&self) -> Result<Vec<Job>, Error> {
        self.call(Awaited::Answer, |link| Box::pin(jobs::list(link))).await
    }

    /// Returns the last twenty runs of a job, oldest first.
    pub async fn history(&self, job: &str) -> Result<Vec<Run>, Error> {
        self.call(Awaited::Answer, |link| Box::pin(jobs::history(link, job.into()))).await
    }

    /// Makes all machines skip a job. A run that has begun goes on.
    pub async fn pause(&self, job: &str) -> Result<(), Error> {
        self.set_paused(job, true).await
    }

    /// Ends the pause of a job.
    pub async fn resume(&self, job: &str) -> Result<(), Error> {
        self.set_paused(job, false).await
    }

    /// Publishes a message to every machine, in no particular order. The value of the topic stays unchanged.
    ///
    /// The call returns once another agent has the message, so that it survives the crash of any one agent. If the agent is
    /// cut off, the call fails at its time limit or after 30 seconds, and the message keeps spreading.
    ///
    /// ```no_run
    /// # async fn f(client: roundelay_client::Client) -> Result<(), roundelay_client::Error> {
    /// client.publish("deploys", "web 2.1").wait(roundelay_client::Audience::All).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn publish(&self, topic: &str, payload: impl Into<Bytes>) -> PublishBuilder {
        PublishBuilder::new(self.clone(), topic, payload.into(), Effect::None)
    }

    /// Publishes many messages in their order, as fast as a pipe: it waits for another agent once, and not for each
    /// message. An error names the messages whose outcome is unknown. Earlier ones are safe, and later ones were not sent.
    ///
    /// ```no_run
    /// # async fn f(client: roundelay_client::Client) -> Result<(), roundelay_client::Error> {
    /// client.publish_all("rows", (0..100_000).map(|row| format!("row {row}"))).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn publish_all(
        &self,
        topic: &str,
        payloads: impl IntoIterator<Item = impl Into<Bytes>>,
    ) -> PublishAllBuilder {
        PublishAllBuilder::new(self.clone(), topic, payloads.into_iter().map(Into::into).collect())
    }

    /// Sets the value of a topic, which every machine keeps. It has 1 byte to 1 MiB.
    ///
    /// The call returns when the members have saved the value. It fails with [`Lost`](crate::ErrorKind::Lost) if the
    /// calling task still has the [`Guard`](crate::Guard) of a lost lock, and its time to stop is over. For a task that
    /// has acquired no guard, all guards of this client and its clones count.
    ///
    /// ```no_run
    /// # async fn f(client: roundelay_client::Client) -> Result<(), roundelay_client::Error> {
    /// if let Some(value) = client.get("release").await? {
    ///     client.set("release", "2.1").if_version(value.version).await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn set(&self, topic: &str, payload: impl Into<Bytes>) -> PublishBuilder {
        PublishBuilder::new(self.clone(), topic, payload.into(), Effect::Set)
    }

    /// Removes the value of a topic from every machine.
    pub fn remove(&self, topic: &str) -> PublishBuilder {
        PublishBuilder::new(self.clone(), topic, Bytes::new(), Effect::Remove)
    }

    /// Sends a message that all machines receive in the same order. It has its position once a majority has it.
    ///
    /// ```no_run
    /// # async fn f(client: roundelay_client::Client) -> Result<(), roundelay_client::Error> {
    /// let sent = client.send("pay 100").id("order-17").await?;
    /// println!("position {}", sent.position);
    /// # Ok(())
    /// # }
    /// ```
    pub fn send(&self, payload: impl Into<Bytes>) -> SendBuilder {
        SendBuilder::new(self.clone(), payload.into())
    }

    /// Returns the current value of a topic. That needs a majority, unless the client is [local](Client::local).
    pub async fn get(&self, topic: &str) -> Result<Option<Value>, Error> {
        Ok(self.read(topic, false).await?.pop())
    }

    /// Like [`Client::get`], for all topics that match, sorted by topic. A `*` stands for any text.
    pub async fn values(&self, pattern: &str) -> Result<Vec<Value>, Error> {
        self.read(pattern, true).await
    }

    /// Follows the current values of a topic or pattern, and then its new messages. A `*` stands for any text.
    ///
    /// ```no_run
    /// # async fn f(client: roundelay_client::Client) -> Result<(), roundelay_client::Error> {
    /// use roundelay_client::Event;
    ///
    /// let mut changes = client.subscribe("config/*").name("proxy").await?;
    /// while let Some(event) = changes.next().await? {
    ///     match event {
    ///         Event::Message(message) => println!("{}: {:?}", message.topic, message.payload),
    ///         notice => eprintln!("{notice:?}"),
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn subscribe(&self, topic: &str) -> SubscribeBuilder {
        SubscribeBuilder::new(self.clone()).topic(topic)
    }

    /// Follows the messages of [`Client::send`] in their order.
    pub fn deliveries(&self) -> DeliveriesBuilder {
        DeliveriesBuilder::new(self.clone())
    }

    async fn set_paused(&self, job: &str, paused: bool) -> Result<(), Error> {
        let mut pause = Pause::new(job.into(), paused);
        let link = self.link();
        let call = Box::pin(async {
            let mut link = link.await?;
            link.repeat(Policy::Prompt, Link::check_running).await?;
            pause.run(&mut link).await
        });

        let answer = self.wait_for(Awaited::Change, call).await;
        answer.map_err(|error| if pause.is_uncertain { error.uncertain() } else { error })
    }

    async fn read(&self, topic: &str, is_pattern: bool) -> Result<Vec<Value>, Error> {
        read::to_values(self.find(topic, is_pattern).await?).map_err(Error::of)
    }

    async fn find(&self, topic: &str, is_pattern: bool) -> Result<Found, Error> {
        let awaited = Awaited::values(self.is_local);
        let request = v1::ValuesRequest {
            topic: topic.into(),
            is_pattern,
            local: self.is_local,
            ..<_>::default()
        };

        let link = self.for_values().link();
        let call = Box::pin(async { crate::values::read(&mut link.await?, &request).await });
        self.wait_for(awaited, call).await
    }

    /// Runs a call on the shared connection, within the time limit.
    async fn call<T>(
        &self,
        awaited: Awaited,
        work: impl FnOnce(&mut Link) -> BoxFuture<'_, CallResult<T>>,
    ) -> Result<T, Error> {
        let link = self.link();
        self.wait_for(awaited, async { work(&mut link.await?).await }).await
    }

    /// Waits for a call within the time limit, and logs why it takes long.
    async fn wait_for<T>(
        &self,
        awaited: Awaited,
        call: impl Future<Output = CallResult<T>>,
    ) -> Result<T, Error> {
        let wait = Wait::new(self.calls.clone(), awaited);
        tokio::select! {
            biased;
            answer = wait.within(self.limit(), call) => answer.map_err(Error::of),
            never = Box::pin(delay::warn_of(&wait, "call")) => match never {},
        }
    }

    /// Gets the shared connection. Its patience begins at once, so that an absent agent is reported before a timeout.
    fn link(&self) -> BoxFuture<'static, CallResult<Link>> {
        self.link_over(self.calls.clone(), Patience::within(self.timeout))
    }

    fn link_over(
        &self,
        connector: Connector,
        patience: Patience,
    ) -> BoxFuture<'static, CallResult<Link>> {
        if self.has_answered || !patience.needs_running_agent() {
            Box::pin(Link::when_running(connector, patience, log::outages()))
        } else {
            Box::pin(Link::open(connector, patience, log::outages()))
        }
    }

    /// A lock outlives a restart of the agent, so the values that its holder needs wait for that.
    fn for_values(&self) -> Cow<'_, Self> {
        if self.has_answered || !self.is_under_lock() {
            return Cow::Borrowed(self);
        }
        Cow::Owned(self.clone().answered())
    }

    /// The time after which a call fails. Even a single attempt needs some.
    fn limit(&self) -> Option<Duration> {
        self.timeout.map(|it| if it.is_zero() { ANSWER_MARGIN } else { it })
    }

    fn is_under_lock(&self) -> bool {
        !self.guards.is_empty() || runs_under_lock()
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn non_empty(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}
