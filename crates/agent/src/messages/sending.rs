//! Sends the ordered messages of one call along the route, in their order and at most once.
//!
//! A message takes another way only after a refusal, and only when all earlier messages have their positions. So after
//! a pause, an observer first checks that its member still answers.

use super::{
    Messages,
    batch::{self, Next, ids_from},
    repetition::{Accepted, Answers, ExpiryCheck, advance, to_id},
    send_error,
};
use crate::group::{
    observer::{ANSWER_TIMEOUT, STATUS_AGE_MAX, UpstreamMember, relay_error},
    route::{Hop, RETRY_DELAY},
};
use bytes::Bytes;
use futures_util::{FutureExt as _, Stream, StreamExt as _, future::BoxFuture, stream};
use roundelay::{MessageId, Name, SendError};
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::{self, Failure, UNKNOWN, invalid, unknown, v1, with_outcome};
use std::{
    collections::VecDeque,
    slice,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

/// The size limit of a batch for a member, unless its first message is larger.
const BATCH_BYTES: usize = 1 << 20;
/// The interval between checks of a member without a majority. It may be the last one of a large fleet.
const MAJORITY_POLL: Duration = Duration::from_secs(1);
/// The interval between checks of a former member that has not answered all messages.
const FORMER_POLL: Duration = Duration::from_secs(1);
/// How long a member may take to end a call after its last answer.
const END_TIMEOUT: Duration = Duration::from_secs(1);

const OVERTAKEN: &str = "the agent has refused a message, but not a later one";
const GIVEN_UP: &str =
    "the member that this observer used does not respond, and is no longer in the group";

/// Receives the position of each message.
pub(super) type Positions = batch::Sender<Result<Answers, Status>>;

/// Messages that wait for their positions.
struct Pending {
    payloads: Vec<Bytes>,
    /// The id of the first, if another attempt may send it too.
    checked: Option<MessageId>,
    is_repetition: bool,
    positions: BoxFuture<'static, Vec<Result<u64, SendError>>>,
}

/// The messages of a call.
pub(super) struct Pipe<S> {
    messages: Arc<Messages>,
    batches: S,
    /// The agent whose client sends the messages. The first batch decides it.
    sender: Name,
    has_begun: bool,
    /// The id of the first message without a position.
    id: Option<v1::MessageId>,
    /// The messages that neither the node nor a member has accepted.
    unsent: VecDeque<Bytes>,
    /// When a member has last answered a whole batch.
    answered: Option<Instant>,
    /// The result of the call, once no message follows the unsent ones.
    end: Option<Result<(), Status>>,
}

impl<S: Stream<Item = Result<v1::SendBatch, Status>> + Unpin> Pipe<S> {
    pub(super) fn new(messages: Arc<Messages>, batches: S) -> Self {
        let sender = messages.node.name().clone();
        Self {
            messages,
            batches,
            sender,
            has_begun: false,
            id: None,
            unsent: VecDeque::new(),
            answered: None,
            end: None,
        }
    }

    /// Sends all messages. An error applies to those without a position.
    pub(super) async fn run(mut self, positions: &Positions) -> Result<(), Status> {
        while self.fill().await {
            let has_paused = self.answered.is_none_or(|at| at.elapsed() > STATUS_AGE_MAX);
            let Hop::Member(member) = self.messages.hop_with_majority(has_paused).await? else {
                if self.check_own().await? {
                    self.send_own(positions).await?;
                }
                continue;
            };

            let messages = Arc::clone(&self.messages);
            let relayed = tokio::select! {
                biased;
                relayed = Box::pin(self.relay(&member, positions)) => relayed,
                () = Box::pin(messages.given_up(&member)) => Err(unknown(GIVEN_UP)),
            };

            match relayed {
                Err(error) if Failure::of(&error) == Failure::RefusedForNow => {
                    messages.group.route.upstream().pause_after(&member, RETRY_DELAY).await;
                }
                relayed => relayed?,
            }
        }
        self.end.unwrap_or(Ok(()))
    }

    /// Waits for an unsent message. Returns false at the end of the call. This is cancel safe.
    async fn fill(&mut self) -> bool {
        while self.unsent.is_empty() && self.end.is_none() {
            let next = self.messages.unless_closed(self.batches.next()).await;
            match next.unwrap_or_else(|refusal| Some(Err(refusal))) {
                Some(Ok(batch)) => self.end = self.accept(batch).err().map(Err),
                Some(Err(error)) => self.end = Some(Err(error)),
                None => self.end = Some(Ok(())),
            }
        }
        !self.unsent.is_empty()
    }

    /// Makes the messages of a batch the unsent ones.
    fn accept(&mut self, batch: v1::SendBatch) -> Result<(), Status> {
        debug_assert!(self.unsent.is_empty(), "a batch follows only when all messages are sent");

        let sender = self.messages.sender(&batch.machine)?;
        if self.has_begun && sender != self.sender {
            return Err(invalid("all batches of a call must name the same machine"));
        }

        if !self.has_begun {
            self.id = batch.id;
        }
        self.sender = sender;
        self.has_begun = true;
        self.unsent = batch.payloads.into();
        Ok(())
    }

    /// Waits until the own log can show earlier attempts, if there may be any. Returns false if the node observes first.
    async fn check_own(&mut self) -> Result<bool, Status> {
        let Some(id) = self.id.as_ref().filter(|id| !id.is_new) else { return Ok(true) };

        tokio::select! {
            biased;
            () = self.messages.node.wait_role(true) => Ok(false),
            checked = self.messages.unless_closed(self.messages.await_earlier_attempts(id)) => {
                checked?.map(|()| true)
            }
        }
    }

    /// Passes messages to the own node until it observes, and waits for their results. Refused ones are unsent again.
    async fn send_own(&mut self, positions: &Positions) -> Result<(), Status> {
        let messages = Arc::clone(&self.messages);
        let (batches, mut pending) = batch::window();
        let mut refused = VecDeque::new();
        let mut answered = 0;

        let feed_as_member = async {
            // After another promotion, later messages would overtake the refused ones.
            tokio::select! {
                biased;
                () = messages.node.wait_role(true) => {}
                fed = self.feed(batches) => if let Err(error) = fed {
                    self.unsent.clear();
                    self.end = Some(Err(error));
                },
            }
            Ok(())
        };

        let collect = async {
            while let Some(batch) = pending.next().await {
                let mut answers = Vec::new();
                let collected = messages.collect(batch, &mut answers, &mut refused).await;

                answered += answers.len() as u64;
                report(positions, answers).await;
                collected?;
            }
            Ok::<(), Status>(())
        };
        tokio::try_join!(feed_as_member, collect)?;

        advance(&mut self.id, answered);
        refused.append(&mut self.unsent);
        self.unsent = refused;
        Ok(())
    }

    /// Hands the messages to the own node, unless they are repetitions. This is cancel safe.
    async fn feed(&mut self, batches: batch::Sender<Pending>) -> Result<(), Status> {
        let messages = Arc::clone(&self.messages);
        let mut id = self.id.as_ref().map(|id| to_id(id, "")).transpose()?;
        let may_repeat = self.id.as_ref().is_some_and(|id| !id.is_new);
        let mut expiry = ExpiryCheck::new(self.id.as_ref());

        while self.fill().await {
            // The search for earlier attempts follows the wait, so that it sees as many as possible.
            let mut room = batches.reserve(batch::MESSAGES_MAX).await;
            let checked = id.filter(|_| may_repeat);
            let next = Next::of(&self.unsent, checked, |id, it| messages.earlier_position(id, it))?;

            let positions = match next {
                Next::Repeated(position) => {
                    let messages = Arc::clone(&messages);
                    async move { vec![messages.confirm_repetition(position).await] }.boxed()
                }
                Next::New(count) => {
                    expiry.check(|| checked.is_some_and(|id| messages.log.has_forgotten(id)))?;
                    messages.check_disks("message")?;
                    let payloads = &self.unsent.make_contiguous()[..count];
                    messages.enqueue(payloads, &self.sender, id).await.map_err(send_error)?.boxed()
                }
            };

            let payloads = self.unsent.drain(..next.len()).collect();
            let is_repetition = matches!(next, Next::Repeated(_));
            room.shrink_to(next.len());
            room.add(Pending { payloads, checked, is_repetition, positions });
            id = ids_from(id).nth(next.len());
        }
        Ok(())
    }

    /// Sends one batch through a member. Each batch is a separate call, so the next one can take another way.
    async fn relay(
        &mut self,
        member: &UpstreamMember,
        positions: &Positions,
    ) -> Result<(), Status> {
        let payloads = self.next_batch();
        let count = payloads.len();
        let is_taken = Arc::new(AtomicBool::new(false));

        let taken = Arc::clone(&is_taken);
        let batch =
            v1::SendBatch { payloads, machine: self.sender.to_string(), id: self.id.clone() };
        let batch = stream::iter([batch]).inspect(move |_| taken.store(true, Ordering::Release));

        let mut answers = match member.messages.calls.clone().send_stream(batch).boxed().await {
            Ok(answers) => answers.into_inner(),
            // The connection had ended before it read the batch.
            Err(_) if !is_taken.load(Ordering::Acquire) => {
                return Err(send_error(SendError::Leaving));
            }
            Err(error) => return Err(relay_error(error)),
        };

        let mut left = count;
        while left > 0 {
            let sent = answers.message().await.map_err(relay_error)?;
            let sent = sent.ok_or_else(|| unknown("the member has not answered all messages"))?;

            let answer = |(index, position)| {
                Ok(Accepted::new(position, sent.repetitions.binary_search(&index).is_ok()))
            };
            let accepted: Answers = (0..).zip(sent.positions).take(left).map(answer).collect();

            left -= accepted.len();
            self.unsent.drain(..accepted.len());
            advance(&mut self.id, accepted.len() as u64);
            report(positions, accepted).await;
        }

        self.answered = Some(Instant::now());

        // A call that is dropped before its end is reset, and a member allows only few resets.
        drop(timeout(END_TIMEOUT, answers.message()).await);
        Ok(())
    }

    /// The first unsent messages. There can be many after a retirement.
    fn next_batch(&self) -> Vec<Bytes> {
        let mut bytes = 0;
        let fitting = self.unsent.iter().take_while(|payload| {
            bytes += payload.len();
            bytes <= BATCH_BYTES
        });

        let count = fitting.count().max(1);
        self.unsent.iter().take(count).cloned().collect()
    }
}

impl Messages {
    /// Sends an ordered message. Returns its position.
    pub(crate) async fn send(
        self: &Arc<Self>,
        request: v1::SendRequest,
    ) -> Result<Accepted, Status> {
        let v1::SendRequest { payload, machine, id } = request;
        let sender = self.sender(&machine)?;
        self.admit(Need::Write).await?;

        if !self.node.observes() && id.as_ref().is_none_or(|id| id.is_new) {
            let id = id.as_ref().map(|id| to_id(id, "")).transpose()?;
            self.check_disks("message")?;
            let receipt = self.enqueue(slice::from_ref(&payload), &sender, id).await;
            match receipt.map_err(send_error)?.await[0] {
                Err(SendError::Leaving) if self.node.observes() => {}
                sent => return sent.map(|it| Accepted::new(it, false)).map_err(send_error),
            }
        }

        let (positions, mut answers) = batch::window();
        let batch = v1::SendBatch { payloads: vec![payload], machine, id };
        let pipe = Pipe::new(Arc::clone(self), stream::iter([Ok(batch)]));
        if let Err(error) = Box::pin(pipe.run(&positions)).await {
            // As in a stream, an answer comes before the error: a stopping agent refuses only what would follow.
            positions.reserve(1).await.add(Err(error));
        }
        answers.next().await.expect("`positions` is still open")?.remove(0)
    }

    /// Refuses a new message or value while the group keeps a member with a full disk.
    pub(crate) fn check_disks(&self, content: &str) -> Result<(), Status> {
        let names = self.node.full_members();
        if names.is_empty() {
            return Ok(());
        }

        let names = names.iter().map(Name::as_str).collect::<Vec<_>>().join(", ");
        let reason = format!(
            "the disk is full on {names}, so the group cannot store the {content}; free some space there"
        );
        Err(api::refused(Code::ResourceExhausted, reason))
    }

    /// Waits for the results of a batch, and adds each message to `answers` or to `refused`. An error ends the call.
    async fn collect(
        &self,
        Pending { payloads, checked, is_repetition, positions }: Pending,
        answers: &mut Answers,
        refused: &mut VecDeque<Bytes>,
    ) -> Result<(), Status> {
        let results = positions.await;
        let mut ids = ids_from(checked);

        for (payload, result) in payloads.into_iter().zip(results) {
            match result {
                Ok(number) if refused.is_empty() => {
                    // The node has taken this message and perhaps later ones, so it is too late for a refusal.
                    let position = self.visible_position(ids.next(), &payload, number).await;
                    let position =
                        position.map_err(|it| with_outcome(it.code(), it.message(), UNKNOWN))?;
                    answers.push(Ok(Accepted::new(position, is_repetition || position != number)));
                }
                Err(SendError::Leaving) if !refused.is_empty() || self.node.observes() => {
                    refused.push_back(payload);
                }
                Err(error) if refused.is_empty() => return Err(send_error(error)),
                _ => return Err(unknown(OVERTAKEN)),
            }
        }
        Ok(())
    }

    /// The agent whose client sends a message: the observer that the call names, or else this one.
    fn sender(&self, machine: &str) -> Result<Name, Status> {
        if machine.is_empty() {
            return Ok(self.node.name().clone());
        }
        Name::new(machine).map_err(|error| invalid(format!("invalid machine: {error}")))
    }

    /// Waits for the own node, or for a member with a majority. A message would be stuck at any other member.
    async fn hop_with_majority(&self, has_paused: bool) -> Result<Hop, Status> {
        let upstream = self.group.route.upstream();
        let hop = async {
            loop {
                match self.group.route.next_hop().await {
                    Hop::Member(member) if !member.status.quorum => {
                        upstream.pause_after(&member, MAJORITY_POLL).await;
                    }
                    // A member that hangs or has lost power keeps its connection open.
                    Hop::Member(member) if has_paused && member.is_stale() => {
                        upstream.recheck().await;
                    }
                    hop => return hop,
                }
            }
        };

        tokio::select! {
            biased;
            hop = hop => Ok(hop),
            () = self.closing.requested() => Err(send_error(SendError::Leaving)),
        }
    }

    /// Waits until neither this observer nor the group uses a member, and the member is silent. A member that has
    /// retired still answers its messages.
    async fn given_up(&self, member: &UpstreamMember) {
        self.group.route.upstream().replaced(member).await;
        let mut calls = member.calls.clone();

        loop {
            self.node.wait_plan(|plan| plan.voter(&member.name).is_none()).await;
            if timeout(ANSWER_TIMEOUT, calls.status(v1::StatusRequest::default())).await.is_err() {
                return;
            }
            sleep(FORMER_POLL).await;
        }
    }
}

async fn report(positions: &Positions, answers: Answers) {
    if !answers.is_empty() {
        positions.reserve(answers.len()).await.add(Ok(answers));
    }
}
