//! `roundelay cron`: calls each line of a crontab as `lock --repeat` calls its job.
//!
//! This process holds no lock. It has the times of all lines and one connection to the agent, and starts a caller for each
//! time that has come.
//!
//! | part | job |
//! | --- | --- |
//! | `table` | parse the file |
//! | `crontab` | give each line its calendar, and print it for `--check` |
//! | `watcher` | read the file again when it has changed |
//! | `lines` | decide which lines to offer and to call |
//! | `offers` | tell the group which jobs the file has |
//! | `calls` | start and stop the callers |
//! | `caller` | make one call, in a process of its own |
//! | `sink` | pass output on, with the name of its job |

pub(super) mod caller;
mod calls;
mod crontab;
mod lines;
mod offers;
mod sink;
mod table;
mod watcher;

use super::front::USER_SIGNALS;
use crate::{
    args::client::Cron,
    exit::catch,
    failure::{error_text, exit_code},
};
use caller::Order;
use calls::Calls;
use crontab::Crontab;
use futures_util::{FutureExt as _, StreamExt as _, stream::BoxStream};
use lines::{Lines, News};
use offers::Offers;
use roundelay::host::clock::wall_ms;
use roundelay_client::calls::OFFER_INTERVAL;
use roundelay_program::{
    log,
    output::{self, counted, exactly},
};
use rustix::process::Signal;
use sink::Sink;
use std::{io, mem, os::fd::AsFd as _, pin::pin, process::ExitCode, time::Duration};
use table::Remark;
use tokio::time::{sleep, timeout};
use watcher::{Source, Watcher};

/// The exit code for invalid usage, and for an invalid file.
const USAGE: u8 = 2;
/// The pause after an offer has failed for another reason than an outage.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// A signal counts as a second one only after this time. A terminal and the first process of a container may both send it.
const REPEAT_DELAY: Duration = Duration::from_secs(1);
/// A call without its lock ends within this time after a stop. The calls that remain are running their jobs.
const WITHDRAWAL_TIME: Duration = Duration::from_millis(300);
/// How long the last output waits for its reader.
const READER_GRACE: Duration = Duration::from_secs(3);

struct Service<'a> {
    args: &'a Cron,
    lines: Lines,
    calls: Calls<'a>,
    watcher: Watcher,
    stderr: Sink,
    stops: BoxStream<'static, Signal>,
    reloads: BoxStream<'static, Signal>,
}

/// The reason why [`Service::call_until`] has returned.
enum Event<T> {
    Done(T),
    Changed(Crontab),
    Stopped,
}

pub(super) async fn run(args: Cron) -> anyhow::Result<ExitCode> {
    let source = Source::new(&args.file);
    let crontab = match Crontab::read(&args.file) {
        Ok(crontab) => crontab,
        Err(errors) => {
            for error in errors {
                log::print_error(&error.in_file(&args.file));
            }
            return Ok(USAGE.into());
        }
    };

    if args.check {
        for notice in &crontab.notices {
            log::print_warning(&notice.in_file(&args.file));
        }
        output::print(crontab.describe(wall_ms()));
        return Ok(ExitCode::SUCCESS);
    }

    let (stdout, stdout_end) = Sink::start(io::stdout().as_fd(), false)?;
    let (stderr, stderr_end) = Sink::start(io::stderr().as_fd(), true)?;
    let mut service = Service {
        args: &args,
        lines: Lines::default(),
        calls: Calls::new(&args, stdout, stderr.clone())?,
        watcher: Watcher::start(source)?,
        stderr,
        stops: catch(&[Signal::TERM, Signal::INT, Signal::QUIT])?,
        reloads: catch(&[Signal::HUP, USER_SIGNALS[0], USER_SIGNALS[1]])?,
    };

    service.adopt(crontab);
    let served = Box::pin(service.serve()).await;
    service.stop().await;

    drop(service);
    let _ = timeout(READER_GRACE, async { tokio::join!(stdout_end, stderr_end) }).await;
    served.map(|()| ExitCode::SUCCESS)
}

impl Service<'_> {
    /// Calls and offers the lines until a signal to stop. Fails only if the agent refuses this process from the start.
    async fn serve(&mut self) -> anyhow::Result<()> {
        let mut offers = Offers::new(self.args, self.stderr.clone())?;
        let mut pause = Duration::ZERO;
        let mut is_accepted = false;
        let mut has_changed = false;
        let mut last_error = None::<String>;

        loop {
            // A change of the file cancels this offer, so its results always belong to the current lines.
            let jobs = self.lines.offers();
            let offer = Box::pin(async {
                sleep(pause).await;
                offers.send(jobs).await
            });

            pause = match self.call_until(offer).await {
                Event::Stopped => return Ok(()),
                Event::Changed(crontab) => {
                    self.adopt(crontab);
                    has_changed = true;
                    Duration::ZERO
                }
                Event::Done(Ok(results)) => {
                    let news = self.lines.accept(results, wall_ms());
                    self.report(&news, mem::take(&mut has_changed));
                    is_accepted = true;
                    last_error = None;
                    OFFER_INTERVAL
                }
                Event::Done(Err(error)) if !is_accepted && exit_code(&error) == USAGE => {
                    return Err(error);
                }
                Event::Done(Err(error)) => {
                    let text =
                        format!("cannot offer the jobs: {}; trying again", error_text(&error));
                    if last_error.as_ref() != Some(&text) {
                        self.stderr.error(&text);
                    }
                    last_error = Some(text);
                    RETRY_DELAY
                }
            };
        }
    }

    /// Calls the lines at their times until `work` is done, or something interrupts it.
    async fn call_until<T>(&mut self, work: impl Future<Output = T>) -> Event<T> {
        let mut work = pin!(work);
        loop {
            let pause = self.start_due_calls();

            tokio::select! {
                biased;
                Some(_) = self.stops.next() => return Event::Stopped,
                Some(_) = self.reloads.next() => self.watcher.request(),
                Some(read) = self.watcher.next() => match read {
                    Ok(crontab) => return Event::Changed(crontab),
                    Err(errors) => self.reject(&errors),
                },
                done = &mut work => return Event::Done(done),
                Some(()) = self.calls.next_end() => {}
                () = sleep(pause) => {}
            }
        }
    }

    /// Returns how long to sleep before the next look at the clock.
    fn start_due_calls(&mut self) -> Duration {
        let now_ms = wall_ms();
        let (due, pause) = self.lines.take_due(now_ms, |name| self.calls.has(name));

        for call in due {
            for text in call.dropped() {
                self.stderr.note(&text);
            }
            // The machine may have room for a process again at the next time.
            if let Err(error) = self.calls.start(&call) {
                let cause = error_text(&error);
                self.stderr.error(&format!("cannot call the job {}: {cause}", call.job.name));
            }
        }
        pause.saturating_sub(Duration::from_millis(wall_ms().saturating_sub(now_ms)))
    }

    fn adopt(&mut self, crontab: Crontab) {
        let jobs = counted(crontab.entries.len(), "job");
        self.warn_of(&crontab.notices);
        self.stderr.note(&format!("read {}: {jobs}", self.args.file.display()));

        for removed in self.lines.replace(crontab.entries, wall_ms()) {
            self.calls.order(&removed, Order::Withdraw);
        }
    }

    /// Reports the answer to an offer. `has_changed` marks the first one after a change of the file.
    fn report(&self, news: &News, has_changed: bool) {
        let file = &self.args.file;
        self.warn_of(&news.warnings);
        for remark in &news.accepted {
            self.stderr.note(&remark.in_file(file));
        }

        if has_changed {
            self.stderr.note(&format!("the group has recorded the change of {}", file.display()));
        }
    }

    fn reject(&self, errors: &[Remark]) {
        let file = &self.args.file;
        for error in errors {
            self.stderr.error(&error.in_file(file));
        }
        self.stderr.note(&format!("the last valid version of {} stays in force", file.display()));
    }

    fn warn_of(&self, remarks: &[Remark]) {
        for remark in remarks {
            self.stderr.note(&format!("warning: {}", remark.in_file(&self.args.file)));
        }
    }

    /// Lets the running jobs finish, and then stops those that remain.
    async fn stop(&mut self) {
        let drain = self.args.drain;
        self.calls.order_all(Order::Withdraw);
        let _ = timeout(WITHDRAWAL_TIME.min(drain), self.calls.finish()).await;

        let running = self.calls.jobs().len();
        if running > 0 && drain > WITHDRAWAL_TIME {
            let limit = exactly(drain.as_millis() as u64);
            let jobs = counted(running, "running job");
            self.stderr.note(&format!("stopping: waiting up to {limit} (--drain) for {jobs}"));
        }
        self.wait_for_calls(drain.saturating_sub(WITHDRAWAL_TIME)).await;

        for job in self.calls.jobs() {
            self.stderr.note(&format!("{job}: stopping it, because the wait for it is over"));
        }

        // Each caller keeps its own time limit from now on.
        self.calls.order_all(Order::Terminate);
        let _limits = self.calls.limit_readers();
        self.wait_for_calls(Duration::MAX).await;
    }

    /// Waits until all calls have ended, but only until the limit or a further signal.
    async fn wait_for_calls(&mut self, limit: Duration) {
        let Self { calls, stops, .. } = self;
        let repeated = async {
            sleep(REPEAT_DELAY).await;
            while stops.next().now_or_never().flatten().is_some() {}
            stops.next().await
        };

        tokio::select! {
            () = calls.finish() => {}
            Some(_) = repeated => {}
            () = sleep(limit) => {}
        }
    }
}
