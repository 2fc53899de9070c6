//! The calls that send messages and change values.

use crate::{
    Client, Error, Version,
    api::{series_name, topic},
    fault::CallResult,
    link::Patience,
    values::{Change, Mode, Terms},
    waits::Wait,
    writer::{Channel, Writer},
    writing::{Outgoing, Receipt},
};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::time::Duration;

/// The nodes that have to receive a message before its call returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Audience {
    /// All nodes that are alive.
    All,
    /// This many nodes, including the own one.
    Nodes(u64),
}

/// The answer for a published message.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Published {
    /// The number of the message, counted since the agent has started.
    pub sequence: u64,
    /// Whether an earlier call had the same id, so that this one has changed nothing.
    pub repeated: bool,
    /// Whether the topic has a value, which [`Client::publish`] leaves unchanged.
    pub keeps_value: bool,
    /// With [`PublishBuilder::wait`], the number of nodes that have confirmed the message.
    pub reached: Option<u64>,
    /// The version of the value that [`Client::set`] has set, unless the client is [local](Client::local).
    pub version: Option<Version>,
}

/// The answer for an ordered message.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Sent {
    /// The number of the message in the sequence that all machines share.
    pub position: u64,
    /// Whether an earlier call had the same id, so that this one has changed nothing.
    pub repeated: bool,
}

/// The options of [`Client::publish`], [`Client::set`] and [`Client::remove`].
#[derive(Debug)]
#[must_use = "the call starts when it is awaited"]
#[non_exhaustive]
pub struct PublishBuilder {
    message: SendBuilder,
    topic: String,
    effect: Effect,
    mode: Mode,
    audience: Option<u64>,
    may_be_empty: bool,
}

/// The effect of a call on the value of its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    None,
    Set,
    Remove,
}

/// The options of [`Client::publish_all`].
#[derive(Debug)]
#[must_use = "the call starts when it is awaited"]
#[non_exhaustive]
pub struct PublishAllBuilder {
    client: Client,
    topic: String,
    payloads: Vec<Bytes>,
    id: Option<String>,
}

/// The options of [`Client::send`].
#[derive(Debug)]
#[must_use = "the call starts when it is awaited"]
#[non_exhaustive]
pub struct SendBuilder {
    client: Client,
    payload: Bytes,
    id: Option<String>,
}

impl PublishBuilder {
    pub(super) fn new(client: Client, topic: &str, payload: Bytes, effect: Effect) -> Self {
        Self {
            message: SendBuilder::new(client, payload),
            topic: topic.into(),
            effect,
            mode: Mode::Confirmed,
            audience: None,
            may_be_empty: effect != Effect::Set,
        }
    }

    pub(super) fn may_be_empty(self) -> Self {
        Self { may_be_empty: true, ..self }
    }

    /// Makes the call safe to repeat on any machine, as long as its message is stored.
    pub fn id(mut self, id: &str) -> Self {
        self.message.id = Some(id.into());
        self
    }

    /// Waits until these nodes have the message. After the time limit, the outcome is unknown: the message keeps spreading.
    ///
    /// By default, [`Client::publish`] waits for one other agent. With `Audience::Nodes(1)`, it waits for nobody.
    pub fn wait(mut self, audience: Audience) -> Self {
        self.audience = Some(match audience {
            Audience::All => 0,
            Audience::Nodes(nodes) => nodes.max(1),
        });
        self
    }

    /// Sets or removes the value only if it still has this version. Otherwise the call fails with
    /// [`Conflict`](crate::ErrorKind::Conflict). This replaces an earlier condition.
    pub fn if_version(mut self, version: Version) -> Self {
        self.mode = Mode::Conditional(Some(version));
        self
    }

    /// Like [`PublishBuilder::if_version`], for a topic that has no value. Only [`Client::set`] takes this condition.
    pub fn if_absent(mut self) -> Self {
        self.mode = Mode::Conditional(None);
        self
    }

    fn checked_mode(&self) -> Result<Mode, Error> {
        let is_local = self.message.client.is_local;

        let problem = match (self.mode, self.effect) {
            (Mode::Confirmed, _) if is_local => return Ok(Mode::Local),
            (Mode::Conditional(_), Effect::None) => "a condition needs a value; use `set`",
            (Mode::Conditional(None), Effect::Remove) => {
                "a removal needs a value; use `if_version`"
            }
            (Mode::Conditional(_), _) if is_local => {
                "a condition needs a majority; use a client without `local`"
            }
            (mode, _) => return Ok(mode),
        };
        Err(Error::invalid(problem))
    }

    async fn publish(self) -> Result<Published, Error> {
        let mode = self.checked_mode()?;
        let Self { message, effect, audience, may_be_empty, .. } = self;
        let topic = topic(&self.topic).map_err(Error::invalid)?;
        if message.payload.is_empty() && !may_be_empty {
            return Err(Error::invalid("a value cannot be empty; remove it instead"));
        }

        let receipt = if effect == Effect::None {
            message.send(Channel::Topic { topic, audience }).await?
        } else {
            let is_removal = effect == Effect::Remove;
            message.change(Terms { topic, is_removal, mode, audience }).await?
        };

        let Receipt { number, is_repetition, keeps_value, reach, version, .. } = receipt;
        let reached = reach.map(|reach| reach.heard);
        Ok(Published { sequence: number, repeated: is_repetition, keeps_value, reached, version })
    }
}

impl IntoFuture for PublishBuilder {
    type Output = Result<Published, Error>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.publish())
    }
}

impl PublishAllBuilder {
    pub(super) fn new(client: Client, topic: &str, payloads: Vec<Bytes>) -> Self {
        Self { client, topic: topic.into(), payloads, id: None }
    }

    /// Makes the call safe to repeat with the same messages, as long as they are stored. A repetition publishes only the
    /// missing ones. Give one id at most 100,000 messages and 64 MiB.
    pub fn id(mut self, id: &str) -> Self {
        self.id = Some(id.into());
        self
    }

    async fn publish(self) -> Result<(), Error> {
        let Self { client, payloads, id, .. } = self;
        let topic = topic(&self.topic).map_err(Error::invalid)?;
        let writer = Writer::new(Channel::Topic { topic, audience: None }, checked_id(id)?);
        let largest = payloads.iter().map(Bytes::len).max().unwrap_or_default();

        let call = Call::new(&client, writer, largest)?;
        // A limit of zero would be over before the first batch has its answer.
        let is_try = client.timeout == Some(Duration::ZERO);
        let patience = if is_try { Patience::Once } else { Patience::within(client.timeout) };

        let link = client.link_over(client.calls.clone(), patience);
        let sending = async { call.write.send_all(&mut link.await?, &call.wait, payloads).await };
        call.run(Box::pin(sending)).await
    }
}

impl IntoFuture for PublishAllBuilder {
    type Output = Result<(), Error>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.publish())
    }
}

impl SendBuilder {
    pub(super) fn new(client: Client, payload: Bytes) -> Self {
        Self { client, payload, id: None }
    }

    /// Makes the call safe to repeat on any machine, for the next 10,000 messages of the group or 64 MiB of them.
    pub fn id(mut self, id: &str) -> Self {
        self.id = Some(id.into());
        self
    }

    async fn send(self, channel: Channel) -> Result<Receipt, Error> {
        let Self { client, payload, id } = self;
        let link = client.link();
        let call = Call::new(&client, Writer::new(channel, checked_id(id)?), payload.len())?;

        let sending = async { call.write.send_one(&mut link.await?, &call.wait, payload).await };
        call.run(Box::pin(sending)).await
    }

    async fn change(self, terms: Terms) -> Result<Receipt, Error> {
        let Self { client, payload, id } = self;
        let link = client.for_values().link();
        let change = Change::under(client.guards.under_lock(), terms, checked_id(id)?);
        let call = Call::new(&client, change, payload.len())?;

        let sending = async { call.write.send_one(&mut link.await?, &call.wait, payload).await };
        call.run(Box::pin(sending)).await
    }
}

impl IntoFuture for SendBuilder {
    type Output = Result<Sent, Error>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async {
            let receipt = self.send(Channel::Order).await?;
            Ok(Sent { position: receipt.number, repeated: receipt.is_repetition })
        })
    }
}

/// A call that writes.
struct Call<W> {
    write: W,
    wait: Wait,
    limit: Option<Duration>,
}

impl<W: Outgoing> Call<W> {
    /// Checks the size of the largest message.
    fn new(client: &Client, write: W, bytes: usize) -> Result<Self, Error> {
        if bytes > write.bytes_max() {
            let mib = write.bytes_max() >> 20;
            return Err(Error::invalid(format!(
                "the message is too large ({bytes} bytes); this kind can have up to {mib} MiB"
            )));
        }

        let wait = Wait::new(client.calls.clone(), write.awaited());
        Ok(Self { limit: write.limit(client.limit()), wait, write })
    }

    async fn run<T>(&self, sending: BoxFuture<'_, CallResult<T>>) -> Result<T, Error> {
        let sent = self.wait.within(self.limit, sending).await;

        match sent.map_err(|error| self.write.explain(error)) {
            Err(error) if self.write.may_have_sent() || self.write.has_answers() => {
                Err(Error::of(error).uncertain())
            }
            sent => sent.map_err(Error::of),
        }
    }
}

fn checked_id(id: Option<String>) -> Result<Option<String>, Error> {
    id.map(|id| series_name(&id)).transpose().map_err(Error::invalid)
}
