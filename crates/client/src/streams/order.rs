//! Reads totally ordered messages from the agent. [`Reader`] decides what they mean.

use super::{Batch, Item, Notice, Position, unreachable_end, wait};
use crate::{
    api::{
        CUT_OFF, FROM,
        readiness::Subject,
        v1::{self, delivery::Kind},
    },
    boot,
    calls::CHECK_DELAY,
    connection::{ANSWER_TIMEOUT, Client},
    doubt::{Warning, doubt_of, settle},
    fault::{CallError, CallResult, Fault},
    history::{Lag, Reader, Step, Verdict, current_position, length},
    link::{Link, Patience, Policy, RETRY_DELAY},
    target::RESTART_MAX,
};
use futures_util::{
    FutureExt as _, StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use std::{
    mem::{replace, take},
    path::PathBuf,
    time::Duration,
};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout},
};
use tonic::{Code, Status};

/// The subject in the place of a named reader.
pub const SUBJECT: &str = "deliveries";
/// A batch of this size is full.
const BATCH_BYTES: usize = 1 << 20;

const SILENT: &str = "the agent does not respond, so later messages may be missing; check whether its process is \
                      suspended or overloaded";
const FORGOTTEN_END: &str = "the agent no longer has all messages that it had when this reader began, so the output \
                             is incomplete; its group was replaced, or restored from a backup";

/// The events of one call, with each message on its own.
type Order = BoxStream<'static, Result<Kind, Status>>;

/// The messages that a reader wants.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The first position. None for new messages, or for all with `once`.
    pub start: Option<u64>,
    /// Set if the reader ends with the present messages: how long it waits for a current answer.
    pub once: Option<Patience>,
    /// Whether the reader begins at position 1 after a restore, instead of failing.
    pub resets: bool,
    /// The file of a named reader.
    pub place: Option<PathBuf>,
    pub batch_max: u32,
}

/// Reads the order into batches. Each call to the agent begins with an empty one.
#[derive(Debug)]
pub struct Source<I> {
    options: Options,
    reader: Reader,
    /// The last position for `once`.
    end: Option<u64>,
    /// Follows an agent that has not reached that position again.
    end_lag: Lag,
    /// The last position that the open call has returned.
    received: u64,
    /// Whether the consumer has got a message or a gap.
    has_output: bool,
    /// Whether the open call is of no further use.
    must_reopen: bool,
    has_warned_of_restore: bool,
    /// The reason why the agent may not get new messages, and since when.
    problem: Option<(String, Instant)>,
    warning: Warning,
    /// The items of the next batch.
    items: Vec<Item>,
    batches: mpsc::Sender<Batch<I>>,
}

impl<I: From<Item>> Source<I> {
    pub fn new(options: Options, saved: Option<Position>, batches: mpsc::Sender<Batch<I>>) -> Self {
        let saved = if let Some(Position::Order(saved)) = saved { Some(saved) } else { None };
        let reader = Reader::new(options.start.or(options.once.map(|_| 1)), saved);

        Self {
            options,
            reader,
            end: None,
            end_lag: Lag::default(),
            received: 0,
            has_output: false,
            must_reopen: false,
            has_warned_of_restore: false,
            problem: None,
            warning: Warning::default(),
            items: Vec::new(),
            batches,
        }
    }

    /// Reads until the end, also across restarts of the agent.
    pub async fn read(mut self, mut link: Link) -> CallResult<()> {
        link.repeat_with(Policy::Open, &mut self, Self::attempt).await
    }

    /// Reads until the end, or until the connection fails.
    pub async fn attempt(&mut self, link: &mut Link) -> CallResult<()> {
        self.reader.on_connected();
        self.end_lag = Lag::default();
        loop {
            self.prepare(link).await?;
            let order = self.open(link).await?;
            self.follow(order, link).await?;

            if !self.must_reopen {
                return Ok(());
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Makes sure that the positions of the agent are those of this reader, and finds the end for `once`.
    async fn prepare(&mut self, link: &mut Link) -> CallResult<()> {
        // A position means nothing without its group.
        if self.options.place.is_some() || self.reader.position().is_some() {
            let deadline = self.deadline_for_group();
            while self.on_status(&link.status().await?)? == Verdict::Wait {
                if deadline.is_some_and(|deadline| deadline <= Instant::now()) {
                    return Err(incomplete(v1::Reason::Outside));
                }
                self.send_items().await?;
                sleep(RETRY_DELAY).await;
            }
        }

        let Some(patience) = self.options.once else { return Ok(()) };
        let mut status = settle(link, patience).await?;
        if let Some(end) = self.fixed_end() {
            // Without its group, the agent may never get the rest.
            let doubt = doubt_of(&status, Subject::Group).filter(|_| status.position < end);
            return doubt.map_or(Ok(()), |doubt| Err(incomplete(doubt)));
        }

        while self.on_status(&status)? == Verdict::Behind
            && !self.has_warned_of_restore
            && doubt_of(&status, Subject::Group).is_none()
        {
            sleep(RETRY_DELAY).await;
            status = link.status().await?;
        }

        if let Some(doubt) = doubt_of(&status, Subject::Group) {
            let next = self.reader.position().map(|it| it.next).or(self.options.start);
            if status.position < next.unwrap_or(1) && doubt.lacks_state() {
                return Err(doubt.into());
            }
            self.items.push(Item::warning(doubt));
        }
        self.end = Some(current_position(&status));
        Ok(())
    }

    /// When a reader gives up an agent that is outside its group. A follower and a named reader never do.
    fn deadline_for_group(&self) -> Option<Instant> {
        let patience = self.options.once.filter(|_| self.options.place.is_none())?;
        patience.deadline().max(Some(Instant::now() + RESTART_MAX))
    }

    async fn open(&mut self, link: &mut Link) -> CallResult<Order> {
        self.must_reopen = false;
        self.received = 0;
        let from = self.reader.open();
        let mut calls = link.agent.calls.clone();
        let answer = wait(
            link,
            self.end.is_some(),
            calls.deliveries(v1::DeliveriesRequest { from, blocks: true }),
        )
        .await?;
        let (metadata, order, _) = link.check(answer)?.into_parts();

        // The end would never come if the agent has dropped its messages since. An open call reports that itself.
        if let Some(end) = self.end.filter(|_| !self.has_output)
            && current_position(&link.local_status().await?) < end
        {
            self.reopen();
        }

        let first = metadata.get(FROM).and_then(|first| first.to_str().ok()?.parse::<u64>().ok());
        if from == 0 {
            self.reader = Reader::new(first.filter(|first| *first > 0), None);
        }

        self.send_items().await?;
        self.send_batch().await?;
        Ok(order.map_ok(|it| stream::iter(it.into_events().map(Ok))).try_flatten().boxed())
    }

    async fn follow(&mut self, mut order: Order, link: &mut Link) -> CallResult<()> {
        let has_group = self.reader.position().is_some();
        let pause = if has_group { CHECK_DELAY } else { Duration::ZERO };
        let mut check = Box::pin(status_after(pause, link.agent.calls.clone()));

        while !self.is_call_over() {
            tokio::select! {
                biased;
                status = &mut check => {
                    let pause = self.on_check(status, link)?;
                    check.set(status_after(pause, link.agent.calls.clone()));
                    self.send_items().await?;
                }
                first = order.try_next() => {
                    let ended = self.read_batch(first, &mut order, link);
                    if ended.is_ok() { self.send_batch().await? } else { self.send_items().await? }
                    ended?;
                }
            }
        }
        Ok(())
    }

    /// Collects the messages that have arrived.
    fn read_batch(
        &mut self,
        first: Result<Option<Kind>, Status>,
        order: &mut Order,
        link: &mut Link,
    ) -> CallResult<()> {
        let checks_group =
            self.options.resets || self.options.place.is_some() || self.fixed_end().is_some();
        let ready = std::iter::from_fn(|| order.try_next().now_or_never());
        let mut bytes = 0;

        for next in [first].into_iter().chain(ready).take(self.options.batch_max as usize) {
            let error = next.as_ref().err();
            let is_replaced = error.is_some_and(|it| it.code() == Code::Aborted);
            // The agent lacks older messages and a majority. A follower waits for that, as it does for new messages.
            let is_cut_off = error.is_some_and(|it| it.metadata().contains_key(CUT_OFF));
            if (is_replaced && checks_group) || (is_cut_off && self.options.once.is_none()) {
                self.reopen();
                break;
            }

            // A single pass tries again only within its time limit.
            let next = if is_cut_off { Ok(link.check(next)?) } else { next };
            let kind = link.stream_item(next)?;
            if let Some((first, last)) = self.reader.passed_part(&kind) {
                self.items.push(Item::warning(format!(
                    "the group may have lost positions {first} to {last}, which this reader has already passed"
                )));
            }

            self.received = kind.positions().1;
            let step = self.reader.on_delivery(kind);
            self.has_output |= matches!(step, Step::Deliver(_) | Step::Unproven(_));

            match step {
                Step::Deliver(Kind::Message(message)) => {
                    bytes += message.payload.len();
                    self.items.push(Item::Message(message));
                }
                Step::Unproven(message) => {
                    let problem = self
                        .restored("the agent no longer has this reader's last message to compare");
                    self.items.extend([Item::warning(problem), Item::Message(message)]);
                }
                Step::Deliver(gap) => {
                    self.items.push(Item::Notice(Notice::Gap(gap)));
                    break;
                }
                Step::Restored(_) if self.options.resets => self.reset(),
                Step::Restored(position) => {
                    let evidence = format!(
                        "the message at position {position} is not the one that this reader has seen there"
                    );
                    return Err(Fault::Other.because(self.restored(&evidence)));
                }
                Step::Skip => {}
            }

            if bytes >= BATCH_BYTES || self.is_call_over() {
                break;
            }
        }
        Ok(())
    }

    /// Handles the result of a regular check. Returns the pause before the next one.
    fn on_check(
        &mut self,
        status: Option<Result<v1::StatusResponse, Status>>,
        link: &Link,
    ) -> CallResult<Duration> {
        match status {
            Some(Ok(status)) => {
                // Newer messages may have overtaken the status.
                let position = status.position.max(self.received);
                self.on_status(&v1::StatusResponse { position, ..status })?;
            }
            // The call reports a lost connection.
            Some(Err(_)) => {}
            None if self.options.once.is_some() => return Err(link.agent.silent()),
            None => self.note_problem(Some(SILENT.into())),
        }
        Ok(if self.reader.position().is_some() { CHECK_DELAY } else { RETRY_DELAY })
    }

    fn on_status(&mut self, status: &v1::StatusResponse) -> CallResult<Verdict> {
        if self.options.once.is_none() {
            let doubt = doubt_of(status, Subject::Group).map(|doubt| doubt.to_string());
            self.note_problem(doubt.or_else(|| self.future_start(status)));
        }

        let now = boot::now();
        let verdict = self.reader.on_status(status, now);
        match verdict {
            Verdict::Replaced if self.fixed_end().is_some() && !self.options.resets => {
                return Err(unreachable_end(FORGOTTEN_END));
            }
            Verdict::Replaced => self.announce_reset(),
            Verdict::Restored if self.options.resets => {
                self.reset();
                self.reader.on_status(status, now);
            }
            Verdict::Restored => self.on_shorter_order(status.position)?,
            Verdict::Behind if self.reader.suspects_restore(now) => {
                self.on_shorter_order(status.position)?;
            }
            Verdict::Own
                if let Some(end) = self.fixed_end()
                    && self.end_lag.on_status(status, end, now) == Verdict::Restored =>
            {
                return Err(unreachable_end(FORGOTTEN_END));
            }
            Verdict::Wait | Verdict::Own | Verdict::Behind => {}
        }
        Ok(verdict)
    }

    /// A program may have saved its start itself, in a group that was replaced since.
    fn future_start(&self, status: &v1::StatusResponse) -> Option<String> {
        let next = self.reader.position()?.next;
        let is_ahead = self.options.resets && self.reader.seen() == 0 && next > length(status) + 1;

        is_ahead.then(|| format!(
            "the agent has not reached position {next}, at which this reader starts; if the group was replaced or \
             restored from a backup, read from position 1, with a new name if the stream has one"
        ))
    }

    /// A follower fails later, when the order has grown to its last message. A place without one may come from an earlier `--from`.
    fn on_shorter_order(&mut self, last: u64) -> CallResult<()> {
        let seen = self.reader.seen();
        let problem = self.restored(&format!(
            "this reader has reached position {seen}, but the agent has only {last} messages"
        ));

        let has_proof = self.reader.position().is_some_and(|it| it.fingerprint.is_some());
        if self.options.once.is_some() && has_proof {
            // A program starts again by itself once the restore is certain, so it only has to try again.
            return Err(if self.options.resets {
                unreachable_end(&problem)
            } else {
                Fault::Other.because(problem)
            });
        }
        if !replace(&mut self.has_warned_of_restore, true) {
            self.items.push(Item::warning(problem));
        }
        Ok(())
    }

    /// Warns of a problem that lasts. A start or a change of the members passes before that.
    fn note_problem(&mut self, problem: Option<String>) {
        let earlier = self.problem.take().filter(|(text, _)| Some(text) == problem.as_ref());
        self.problem = earlier.or_else(|| Some((problem.clone()?, Instant::now())));

        if self.problem.as_ref().is_none_or(|(_, since)| since.elapsed() >= CHECK_DELAY) {
            self.items.extend(self.warning.update(problem).map(Notice::Warning).map(Item::Notice));
        }
    }

    fn restored(&self, evidence: &str) -> String {
        let remove =
            self.options.place.as_ref().map(|path| format!("remove {} and ", path.display()));
        let from = if self.options.resets { "at" } else { "with --from and" };
        format!(
            "{evidence}. If the group was restored from a backup, {}start again {from} the first position \
             after that backup",
            remove.unwrap_or_default()
        )
    }

    fn reset(&mut self) {
        self.reader.restart();
        self.announce_reset();
    }

    fn announce_reset(&mut self) {
        self.items.push(Item::Notice(Notice::Reset));
        self.has_warned_of_restore = false;
        self.has_output = false;
        self.reopen();
    }

    fn reopen(&mut self) {
        self.must_reopen = true;
    }

    /// Returns the end, once the consumer has a part of the messages before it. Until then, a later end is as good.
    fn fixed_end(&self) -> Option<u64> {
        self.end.filter(|_| self.has_output)
    }

    fn is_call_over(&self) -> bool {
        self.must_reopen || self.end.is_some_and(|end| self.reader.has_passed(end))
    }

    async fn send_items(&mut self) -> CallResult<()> {
        if self.items.is_empty() { Ok(()) } else { self.send_batch().await }
    }

    async fn send_batch(&mut self) -> CallResult<()> {
        let room = self.batches.reserve().await?;
        room.send(Batch::new(take(&mut self.items), self.reader.position().map(Position::Order)));
        Ok(())
    }
}

fn incomplete(doubt: v1::Reason) -> CallError {
    unreachable_end(&format!("the output is incomplete: {doubt}"))
}

/// None if the agent does not respond.
async fn status_after(
    pause: Duration,
    mut calls: Client,
) -> Option<Result<v1::StatusResponse, Status>> {
    sleep(pause).await;
    let answer = timeout(ANSWER_TIMEOUT, calls.status(v1::StatusRequest::default())).await.ok()?;
    Some(answer.map(tonic::Response::into_inner))
}
