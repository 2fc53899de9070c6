//! Opens streams.

use super::{Reader, Stream, feed::Feed};
use crate::{
    Client, Delivery, Error, Message,
    api::v1::listen_request::Start,
    client::{
        log::{outages, warn},
        millis,
    },
    fault::{CallError, CallResult},
    link::{Link, Patience, Policy},
    state_dir,
    streams::{BATCH_MAX, Batch, Inbox, Item, Place, order, rumors, subscription_name},
    waits::{Awaited, Wait},
};
use futures_util::{TryFutureExt as _, future::BoxFuture};
use std::{
    env,
    path::{self, PathBuf},
    time::Duration,
};
use tokio::sync::mpsc;

/// Sees each batch that arrives before the stream has begun.
type OnBatch<'a> = &'a mut (dyn FnMut(&mut Batch) + Send);

/// The options of [`Client::subscribe`].
#[derive(Debug)]
#[must_use = "the call starts when it is awaited"]
#[non_exhaustive]
pub struct SubscribeBuilder {
    setup: Setup,
    options: rumors::Options,
    once: bool,
}

/// The options of [`Client::deliveries`].
#[derive(Debug)]
#[must_use = "the call starts when it is awaited"]
#[non_exhaustive]
pub struct DeliveriesBuilder {
    setup: Setup,
    start: Option<u64>,
    once: bool,
}

#[derive(Debug)]
struct Setup {
    client: Client,
    name: Option<String>,
    state_dir: Option<PathBuf>,
}

impl SubscribeBuilder {
    pub(crate) fn new(client: Client) -> Self {
        Self { setup: Setup::new(client), options: <_>::default(), once: false }
    }

    /// Adds a topic or pattern.
    pub fn topic(mut self, topic: &str) -> Self {
        self.options.topics.insert(topic.into());
        self
    }

    /// Continues where the stream of this name has stopped, like `--as`. The start then applies only to its first run.
    pub fn name(mut self, name: &str) -> Self {
        self.setup.name = Some(name.into());
        self
    }

    /// Sets the directory for the place of a named stream. The default is that of the commands.
    pub fn state_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.setup.state_dir = Some(fixed(dir.into()));
        self
    }

    /// Begins with all stored messages by default, and ends after those that the agent has now.
    pub fn once(mut self) -> Self {
        self.once = true;
        self
    }

    /// Returns the messages of each machine in the order of their publication.
    pub fn fifo(mut self) -> Self {
        self.options.fifo = true;
        self
    }

    /// Treats `*` as an ordinary character.
    pub fn exact(mut self) -> Self {
        self.options.exact = true;
        self
    }

    /// Begins with this many earlier messages.
    pub fn last(mut self, count: u64) -> Self {
        self.options.start = Some(Start::Last(count));
        self
    }

    /// Begins with the messages that were published within this time.
    pub fn since(mut self, age: Duration) -> Self {
        self.options.start = Some(Start::SinceMs(millis(age)));
        self
    }

    /// Opens the stream for a binding, which hands out its items.
    #[doc(hidden)]
    pub async fn feed(self, on_batch: OnBatch<'_>) -> CallResult<(Feed, Inbox)> {
        open_in_time(self.setup.client.clone(), Box::pin(self.open(on_batch))).await
    }

    async fn open(self, on_batch: OnBatch<'_>) -> CallResult<(Feed, Inbox)> {
        let Self { setup, options, once } = self;
        let once = once.then(|| Patience::within(setup.client.timeout));
        let (link, place) = setup.open(options.subject()).await?;
        let saved = place.as_ref().and_then(|place| place.saved.clone());
        let report = place.as_ref().map(|place| place.report(setup.client.calls, options.filter()));

        let options =
            rumors::Options { once, is_named: place.is_some(), batch_max: BATCH_MAX, ..options };
        let (sender, batches) = mpsc::channel(1);
        let read = rumors::read(options, link, saved, sender);
        Feed::start(read, report, batches, place, on_batch).await
    }
}

impl IntoFuture for SubscribeBuilder {
    type Output = Result<Stream<Message>, Error>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let convert = |item| if let Item::Rumor(it) = item { Some(Message::new(it)) } else { None };
        let client = self.setup.client.clone();
        let opening = Box::pin(async { Reader::start(self.open(&mut |_| {}).await?).await });

        Box::pin(
            open_in_time(client, opening)
                .map_ok(move |it| Stream::new(it, convert))
                .map_err(Error::of),
        )
    }
}

impl DeliveriesBuilder {
    pub(crate) fn new(client: Client) -> Self {
        Self { setup: Setup::new(client), start: None, once: false }
    }

    /// Continues where the stream of this name has stopped, like `--as`. The start then applies only to its first run.
    pub fn name(mut self, name: &str) -> Self {
        self.setup.name = Some(name.into());
        self
    }

    /// Sets the directory for the place of a named stream. The default is that of the commands.
    pub fn state_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.setup.state_dir = Some(fixed(dir.into()));
        self
    }

    /// Begins with all stored messages by default, and ends after those that the agent has now.
    pub fn once(mut self) -> Self {
        self.once = true;
        self
    }

    /// Begins at this position, counted from 1, instead of with new messages.
    pub fn start(mut self, position: u64) -> Self {
        self.start = Some(position.max(1));
        self
    }

    /// Opens the stream for a binding, which hands out its items.
    #[doc(hidden)]
    pub async fn feed(self, on_batch: OnBatch<'_>) -> CallResult<(Feed, Inbox)> {
        open_in_time(self.setup.client.clone(), Box::pin(self.open(on_batch))).await
    }

    async fn open(self, on_batch: OnBatch<'_>) -> CallResult<(Feed, Inbox)> {
        let Self { setup, start, once } = self;
        let once = once.then(|| Patience::within(setup.client.timeout));
        let (link, place) = setup.open(order::SUBJECT.into()).await?;
        let saved = place.as_ref().and_then(|place| place.saved.clone());
        let report = place.as_ref().map(|place| place.report(setup.client.calls, None));

        let path = place.as_ref().map(|place| place.path.clone());
        let options =
            order::Options { start, once, resets: true, place: path, batch_max: BATCH_MAX };
        let (sender, batches) = mpsc::channel(1);
        let read = order::Source::new(options, saved, sender).read(link);
        Feed::start(read, report, batches, place, on_batch).await
    }
}

impl IntoFuture for DeliveriesBuilder {
    type Output = Result<Stream<Delivery>, Error>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let convert =
            |item| if let Item::Message(it) = item { Some(Delivery::new(it)) } else { None };
        let client = self.setup.client.clone();
        let opening = Box::pin(async { Reader::start(self.open(&mut |_| {}).await?).await });

        Box::pin(
            open_in_time(client, opening)
                .map_ok(move |it| Stream::new(it, convert))
                .map_err(Error::of),
        )
    }
}

impl Setup {
    fn new(client: Client) -> Self {
        let state_dir = env::var_os("ROUNDELAY_STATE_DIR").filter(|dir| !dir.is_empty());
        Self {
            client,
            name: None,
            state_dir: state_dir.map(PathBuf::from).or_else(state_dir::default).map(fixed),
        }
    }

    /// Opens the place of a named stream, and a connection for streams, so that unread messages do not hold up other calls.
    async fn open(&self, subject: String) -> CallResult<(Link, Option<Place>)> {
        let Client { has_answered, timeout, streams, .. } = &self.client;
        let patience = if self.name.is_some() { Patience::Endless } else { Patience::Brief };

        // A named stream may start before its agent, unless the client has already met that, or has a time limit.
        if *has_answered || timeout.is_some() || self.name.is_none() {
            self.client.link().await?.repeat(Policy::Prompt, Link::shared_status).await?;
        }

        let mut link = Link::open(streams.clone(), patience, outages()).await?;
        let Some(name) = &self.name else { return Ok((link, None)) };

        let checked = subscription_name(name).map_err(CallError::misconfigured)?;
        let place = Place::find(&mut link, self.state_dir.clone(), checked, subject).await?;
        if let Some(agent) = &place.predecessor {
            warn(format!("the subscription {name} continues with its progress at {agent}"));
        }

        // A command of this name may have left handlers that still run.
        let on_wait = async {
            warn(format!("waiting for the handlers of an earlier subscriber {name} to end"));
        };
        // A forked child may have the file, too.
        place.lock_handlers(on_wait).await?.unlock()?;
        Ok((link, Some(place)))
    }
}

/// Applies the time limit of a client to the start of a stream.
async fn open_in_time<T>(
    client: Client,
    opening: impl Future<Output = CallResult<T>>,
) -> CallResult<T> {
    let limit = client.limit();
    Wait::new(client.calls, Awaited::Answer).within(limit, opening).await
}

/// Keeps a directory from moving with the working directory. The place refuses a `~` that no shell has expanded.
fn fixed(dir: PathBuf) -> PathBuf {
    if dir.to_string_lossy().starts_with('~') { dir } else { path::absolute(&dir).unwrap_or(dir) }
}
