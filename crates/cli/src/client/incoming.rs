//! `roundelay subscribe`, `roundelay deliveries` and `roundelay members --exec`.
//!
//! A source reads batches from the agent, and reconnects when the agent restarts. The consumer
//! prints them or runs a handler, and saves the place of a named subscription.

mod batch;
mod consumer;
mod files;
mod handler;
mod link;
mod members;
mod order;
mod place;
mod rumors;

pub(crate) use batch::{delivered, reached};

use super::calls::within;
use crate::{
    args::{
        client::{Call, Deliveries, Members, Subscribe},
        receive::Receive,
    },
    failure::TimedOut,
    output::Output,
    shutdown::Shutdown,
};
use batch::{Batch, Position};
use consumer::Consumer;
use handler::Handler;
use link::Link;
use place::Place;
use std::{future::pending, io, pin::pin, process::ExitCode, time::Duration};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::mpsc::{self, Sender},
    time::sleep,
};

/// How long a stopping command waits for its output, and ignores further signals.
const GRACE: Duration = Duration::from_secs(1);
/// The extra time for a named subscription to save its place, so that it repeats no messages.
const LAST_BATCH_TIMEOUT: Duration = Duration::from_secs(5);
/// The most changes of the member list that wait for the handler. Later ones are combined.
const CHANGES_MAX: usize = 1024;

pub(super) async fn subscribe(args: Subscribe) -> anyhow::Result<ExitCode> {
    let command = Command {
        subject: rumors::subject(&args),
        parallel: args.parallel.into(),
        shows_topic: args.topic.as_ref().is_none_or(|it| it.as_str().contains('*') && !args.exact),
        ..Command::new(&args.call, &args.receive)
    };
    command.run(async |link, saved, batches| rumors::read(&args, link, saved, batches).await).await
}

pub(super) async fn deliveries(args: Deliveries) -> anyhow::Result<ExitCode> {
    let command =
        Command { subject: "deliveries".into(), ..Command::new(&args.call, &args.receive) };
    command.run(async |link, saved, batches| order::read(&args, link, saved, batches).await).await
}

pub(super) async fn members(Members { display, handle }: Members) -> anyhow::Result<ExitCode> {
    let receive = Receive { handle, ..Receive::default() };
    let command = Command { ahead: CHANGES_MAX, ..Command::new(&display.call, &receive) };
    command.run(async |link, _, batches| members::read(link, batches).await).await
}

/// Runs a source, which reads batches from the saved position on, together with the consumer.
struct Command<'a> {
    call: &'a Call,
    receive: &'a Receive,
    /// The command and topic that the name of a subscription belongs to.
    subject: String,
    parallel: usize,
    shows_topic: bool,
    /// The number of batches that the source reads ahead.
    ahead: usize,
    /// Requests that the command finishes its current messages and exits.
    stop: Shutdown,
}

impl<'a> Command<'a> {
    fn new(call: &'a Call, receive: &'a Receive) -> Self {
        let (subject, stop) = (String::new(), Shutdown::new());
        Self { call, receive, subject, parallel: 1, shows_topic: false, ahead: 1, stop }
    }

    async fn run(
        self,
        source: impl AsyncFnOnce(Link, Option<Position>, Sender<Batch>) -> anyhow::Result<()>,
    ) -> anyhow::Result<ExitCode> {
        // A reader that wants no more lines, such as `head`, ends the command.
        let output = Output::start(self.call.client.output.format, None, self.stop.clone());
        let mut work = Box::pin(self.work(source, &output));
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
        crate::finish(ended.map(|()| ExitCode::SUCCESS), &output).await
    }

    async fn work(
        &self,
        source: impl AsyncFnOnce(Link, Option<Position>, Sender<Batch>) -> anyhow::Result<()>,
        output: &Output,
    ) -> anyhow::Result<()> {
        let Self { receive, parallel, shows_topic, ref stop, .. } = *self;
        let handler = Handler::new(&receive.handle, output, stop)?;
        receive.save.as_deref().map(|dir| files::create_dir(dir, "--save")).transpose()?;
        let (link, place) = tokio::select! {
            opened = self.open(output) => opened?,
            () = stop.requested() => return Ok(()),
        };
        let saved = place.as_ref().and_then(|place| place.saved.clone());
        let (sender, batches) = mpsc::channel(self.ahead);
        let left = receive.count.unwrap_or(u64::MAX);
        let consumer = Consumer { receive, output, stop, shows_topic, place, batches, left };
        let mut consume = pin!(async {
            match &handler {
                Some(handler) => consumer.handle(handler, parallel).await,
                None => consumer.print().await,
            }
        });
        tokio::select! {
            ended = &mut consume => ended,
            ended = source(link, saved, sender) => {
                let consumed = consume.await;
                ended.and(consumed)
            }
        }
    }

    /// Connects to the agent, and opens the place of a named subscription.
    async fn open(&self, output: &Output) -> anyhow::Result<(Link, Option<Place>)> {
        let Receive { name, state_dir, .. } = self.receive;
        let mut link = Link::open(&self.call.client.target, name.is_some(), output).await?;
        let Some(name) = name else { return Ok((link, None)) };
        let agent = link.with_reconnect(async |link| link.status().await).await?.node;
        let place = Place::open(state_dir.as_deref(), &agent, name, &self.subject)?;
        if place.saved.is_none() {
            let path = place.path.display();
            output
                .stderr_line(format!("new subscription {name}; its place is kept in {path}"))
                .await;
        }
        Ok((link, Some(place)))
    }

    /// Waits for the time limit or a signal. With nothing to finish, signals keep their default
    /// action.
    async fn interruption(&self) -> anyhow::Result<()> {
        let Receive { name, save, handle, .. } = self.receive;
        let has_work = name.is_some() || save.is_some() || handle.exec.is_some();
        tokio::select! {
            signaled = next_signal(), if has_work => Ok(signaled?),
            _ = within::<()>(self.call.timeout, pending()) => {
                Err(TimedOut("the time given with --timeout is over".into()).into())
            }
        }
    }

    /// Returns when a stopping command should no longer wait for its current messages.
    async fn stop_timeout(&self, output: &Output) -> anyhow::Result<()> {
        sleep(GRACE).await;
        if self.receive.handle.exec.is_some() {
            let notice = output.stderr_line("waiting for the running handlers; Ctrl-C kills them");
            tokio::join!(biased; next_signal(), notice).0?;
        } else if self.receive.name.is_some() {
            sleep(LAST_BATCH_TIMEOUT).await;
        }
        Ok(())
    }
}

async fn next_signal() -> io::Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
    }
}
