//! `roundelay subscribe`, `roundelay deliveries` and `roundelay members --watch` with a handler.
//!
//! A source reads batches from the agent, and reconnects when the agent restarts. The consumer
//! prints them or runs a handler, and saves the place of a named subscription.

mod batch;
mod consumer;
mod files;
mod handler;
mod members;
mod replacements;
mod retries;
mod skips;
mod task;
mod trailing;
pub(super) mod witness;

use super::calls::{for_at_most, open_link};
use crate::args::{
    client::{Call, Deliveries, Members, Subscribe},
    receive::Receive,
};
use batch::Batch;
use consumer::{Consumer, Coverage};
use futures_util::future::OptionFuture;
use handler::{Handler, Program};
use replacements::Replacements;
use retries::Retries;
use roundelay_client::{
    api::v1::listen_request::{Start, Topics},
    link::{Link, Patience, Policy},
    streams::{BATCH_MAX, Inbox, Place, Position, order, rumors},
};
use roundelay_program::{Shutdown, output::Output};
use skips::Skips;
use std::{future::pending, io, path::PathBuf, pin::pin, process::ExitCode, time::Duration};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::mpsc,
    time::sleep,
};

/// How long a stopping command waits for its output, and ignores further signals.
const GRACE: Duration = Duration::from_secs(1);
/// The extra time for a named subscription to save its place, so that it repeats no messages.
const LAST_BATCH_TIMEOUT: Duration = Duration::from_secs(5);
/// The most changes of the member list that wait for the handler. Later ones are combined.
const CHANGES_MAX: usize = 1024;

pub(super) async fn subscribe(mut args: Subscribe) -> anyhow::Result<ExitCode> {
    trailing::resolve(&mut args)?;
    Command::new(Source::Rumors(&args), &args.call, &args.receive).run().await
}

pub(super) async fn deliveries(args: Deliveries) -> anyhow::Result<ExitCode> {
    Command::new(Source::Order(&args), &args.call, &args.receive).run().await
}

pub(super) async fn members(Members { display, handle, .. }: Members) -> anyhow::Result<ExitCode> {
    let receive = Receive { handle, ..Receive::default() };
    Command::new(Source::Members, &display.call, &receive).run().await
}

#[derive(Clone, Copy)]
enum Source<'a> {
    Rumors(&'a Subscribe),
    Order(&'a Deliveries),
    Members,
}

impl Source<'_> {
    /// The coverage at the start. The agent itself reports no published messages from before a new subscriber.
    fn coverage(self, is_new: bool) -> Coverage {
        match self {
            Self::Order(args) if is_new && args.once && args.from.is_none() => {
                Coverage::BeforeOldest
            }
            _ => Coverage::Complete,
        }
    }

    /// Reads from the `saved` position, which is kept at `path`.
    async fn read(
        self,
        link: Link,
        once: Option<Patience>,
        saved: Option<Position>,
        path: Option<PathBuf>,
        sender: mpsc::Sender<Batch>,
    ) -> anyhow::Result<()> {
        match self {
            Self::Rumors(args) => {
                let options = rumors::Options { once, ..subscription(args) };
                Ok(rumors::read(options, link, saved, sender).await?)
            }
            Self::Order(args) => {
                let options = order::Options {
                    start: args.from,
                    once,
                    resets: false,
                    place: path,
                    batch_max: batch_max(&args.receive),
                };
                Ok(order::Source::new(options, saved, sender).read(link).await?)
            }
            Self::Members => members::read(link, sender).await,
        }
    }

    fn wants_history(self) -> bool {
        matches!(self, Self::Rumors(args) if subscription(args).start.is_some())
    }

    fn is_once(self) -> bool {
        match self {
            Self::Rumors(args) => args.once,
            Self::Order(args) => args.once,
            Self::Members => false,
        }
    }
}

/// Runs a source, which reads batches from the saved position on, together with the consumer.
struct Command<'a> {
    source: Source<'a>,
    call: &'a Call,
    receive: &'a Receive,
    patience: Patience,
    /// Set with `--once`: how long the command waits for a current answer.
    once: Option<Patience>,
    /// Requests that the command finishes its current messages and exits.
    stop: Shutdown,
}

impl<'a> Command<'a> {
    fn new(source: Source<'a>, call: &'a Call, receive: &'a Receive) -> Self {
        let patience = match source {
            _ if receive.name.is_some() => Patience::Endless,
            Source::Order(args) if args.once => Patience::only_within(call.timeout),
            _ => Patience::within(call.timeout),
        };
        let once = source.is_once().then(|| Patience::within(call.timeout));
        Self { source, call, receive, patience, once, stop: Shutdown::new() }
    }

    async fn run(self) -> anyhow::Result<ExitCode> {
        let output = Output::start(self.call.client.output.format, None, self.stop.clone());
        if self.receive.handle.program().is_none() && self.receive.save.is_none() {
            output.stop_when_closed();
        }

        let mut work = Box::pin(self.work(&output));
        let ended = tokio::select! {
            // A service manager signals the handlers, too. Their end must not count as a failure.
            biased;
            reason = self.interruption() => {
                self.stop.request();
                tokio::select! {
                    ended = &mut work => ended.and(reason),
                    ended = self.stop_timeout(&output) => ended.and(reason),
                }
            }
            ended = &mut work => ended,
        };
        drop(work);
        crate::exit::finish(ended.map(|()| ExitCode::SUCCESS), &output, self.patience.deadline())
            .await
    }

    async fn work(&self, output: &Output) -> anyhow::Result<()> {
        let Self { source, receive, ref stop, .. } = *self;
        let target = self.call.client.target.to_target();
        let topics =
            if let Source::Rumors(args) = source { subscription(args).filter() } else { None };
        let (parallel, shows_topic, read_ahead) = match source {
            Source::Rumors(args) => {
                (args.parallel.into(), !matches!(topics, Some(Topics::Topic(_))), 1)
            }
            Source::Order(_) => (1, false, 1),
            Source::Members => (1, false, CHANGES_MAX),
        };
        let program = Program::find(&receive.handle)?;
        receive.save.as_deref().map(files::create_dir).transpose()?;

        let (mut link, place) = tokio::select! {
            // An absent agent is the reason for a timeout.
            biased;
            opened = self.open(output) => opened?,
            () = stop.requested() => return Ok(()),
        };
        let handler = program.map(|it| self.handler(it, &mut link, place.as_ref(), output));
        let handler = tokio::select! {
            biased;
            handler = OptionFuture::from(handler) => handler.transpose()?,
            () = stop.requested() => return Ok(()),
        };

        let saved = place.as_ref().and_then(|place| place.saved.clone());
        let path = place.as_ref().map(|place| place.path.clone());
        let coverage = source.coverage(saved.is_none());
        let (sender, batches) = mpsc::channel(read_ahead);
        let read = Box::pin(source.read(link, self.once, saved, path, sender));

        let report =
            OptionFuture::from(place.as_ref().map(|place| place.report(target.into(), topics)));
        let mut consumer = Consumer {
            receive,
            output,
            stop,
            shows_topic,
            inbox: Inbox::new(place.is_some()),
            place,
            batches,
            remaining: receive.count.unwrap_or(u64::MAX),
            is_once: source.is_once(),
            coverage,
        };
        let mut consume = pin!(async {
            match &handler {
                Some(handler) => consumer.handle(handler, parallel).await?,
                None => consumer.print().await?,
            }

            let reason = "a gap was reported above; the output has all other messages";
            anyhow::ensure!(!(self.has_end() && consumer.coverage == Coverage::Incomplete), reason);
            Ok(())
        });

        tokio::select! {
            biased;
            ended = read => {
                if let (Err(_), Some(handler)) = (&ended, &handler) {
                    handler.on_source_error();
                }
                ended.and(consume.await)
            }
            ended = &mut consume => ended,
            Some(never) = report => match never {},
        }
    }

    /// Connects to the agent, and opens the place of a named subscription.
    async fn open(&self, output: &Output) -> anyhow::Result<(Link, Option<Place>)> {
        let state_dir = self.receive.state_dir()?;
        let mut link = open_link(&self.call.client.target, self.patience, output).await?;
        let Some(name) = &self.receive.name else { return Ok((link, None)) };
        // `members` has no named subscriptions.
        let subject = match self.source {
            Source::Rumors(args) => subscription(args).subject(),
            Source::Order(_) | Source::Members => order::SUBJECT.into(),
        };
        let state_dir = state_dir.or_else(roundelay_client::state_dir::default);
        let place = Place::find(&mut link, state_dir, name.clone(), subject).await?;
        if let Some(agent) = &place.predecessor {
            let note = format!("the subscription {name} continues with its progress at {agent}");
            output.stderr_line(note).await;
        } else if place.saved.is_none() {
            let note = format!(
                "new subscription {name}; its progress is kept in {}",
                place.path.display()
            );
            output.stderr_line(note).await;
        }
        Ok((link, Some(place)))
    }

    /// Creates the handler. A named reader first waits for the handlers that an earlier one has left.
    async fn handler<'h>(
        &'h self,
        program: Program<'h>,
        link: &mut Link,
        place: Option<&Place>,
        output: &'h Output,
    ) -> anyhow::Result<Handler<'h>> {
        let (skips, lock) = if let Some(place) = place {
            let on_wait = output.stderr_line("waiting for the handlers of the previous subscriber");
            (Skips::beside(place), Some(place.lock_handlers(on_wait).await?))
        } else {
            let agent = link.repeat(Policy::Prompt, Link::status).await?.node;
            (Skips::of_unnamed(self.receive, &agent), None)
        };

        // A saved position takes the place of `--last` and `--since`.
        let wants_history =
            self.source.wants_history() && place.is_none_or(|place| place.saved.is_none());
        let replacements = Replacements::new(self.call.client.target.to_target(), wants_history);

        let retries = Retries::new(&self.receive.handle, self.has_end());
        Ok(Handler::new(program, retries, replacements, skips, lock, output, &self.stop))
    }

    /// Whether the command ends by itself. Its exit code then says whether it has finished all messages.
    fn has_end(&self) -> bool {
        self.receive.count.is_some() || self.source.is_once()
    }

    /// Waits for the time limit or a signal. With nothing to finish, signals keep their default
    /// action.
    async fn interruption(&self) -> anyhow::Result<()> {
        let Receive { name, save, handle, .. } = self.receive;
        let has_work = name.is_some() || save.is_some() || handle.program().is_some();
        tokio::select! {
            signaled = next_signal(), if has_work => {
                signaled?;
                anyhow::ensure!(!self.has_end(), "the command was stopped before its last message");
                Ok(())
            }
            time_over = for_at_most(self.call.timeout, pending()) => time_over,
        }
    }

    /// Returns when a stopping command should no longer wait for its current messages.
    async fn stop_timeout(&self, output: &Output) -> anyhow::Result<()> {
        sleep(GRACE).await;
        if self.receive.handle.program().is_some() {
            let notice = output.stderr_line("waiting for the running handlers; Ctrl-C kills them");
            tokio::join!(biased; next_signal(), notice).0?;
        } else if self.receive.name.is_some() {
            sleep(LAST_BATCH_TIMEOUT).await;
        }
        Ok(())
    }
}

fn subscription(args: &Subscribe) -> rumors::Options {
    let since = args.since.map(|age| Start::SinceMs(age.as_millis() as u64));
    rumors::Options {
        topics: args.topic.iter().map(ToString::to_string).collect(),
        exact: args.exact,
        fifo: args.fifo,
        once: None,
        is_named: args.receive.name.is_some(),
        start: since.or(args.last.map(Start::Last)),
        batch_max: batch_max(&args.receive),
    }
}

/// The most messages in a batch. Saving a file is slow, and a stopping command finishes its batch.
fn batch_max(receive: &Receive) -> u32 {
    if receive.save.is_some() { 1 } else { BATCH_MAX }
}

async fn next_signal() -> io::Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
    }
}
