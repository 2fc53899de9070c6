//! The streaming calls that send or publish many messages. A task per call passes them to the node
//! in order, and the call answers in batches.

use super::{
    Messages,
    batch::{self, WINDOW},
    confirmations::Unconfirmed,
    publishing::Publisher,
    repetition::{Accepted, Answers},
    rumor_log::Retention,
    sending::Pipe,
    to_topic,
};
use futures_util::{
    Stream, StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::{refused, v1};
use std::{
    collections::VecDeque,
    sync::{Arc, OnceLock},
};
use tonic::{Status, Streaming};

/// The answers to a call that publishes.
struct Published {
    answers: BoxStream<'static, Result<Vec<Accepted>, Status>>,
    /// Whether the first batch has asked for the number of unconfirmed messages.
    has_reports: Arc<OnceLock<bool>>,
    unconfirmed: Unconfirmed,
    /// The error that follows the last report.
    error: Option<Status>,
}

/// Publishes the messages of a call. Returns their sequence numbers.
pub(crate) fn publish(
    messages: Arc<Messages>,
    mut batches: Streaming<v1::PublishBatch>,
) -> impl Stream<Item = Result<v1::PublishedBatch, Status>> {
    let unconfirmed = Unconfirmed::new(Arc::clone(&messages));
    let has_reports = Arc::new(OnceLock::new());
    let wants_reports = Arc::clone(&has_reports);

    let receipts = start(|receipts| async move {
        let mut opened = None;
        while let Some(batch) =
            messages.unless_closed(batches.message()).await?.map_err(unreadable)?
        {
            wants_reports.get_or_init(|| batch.reports_unconfirmed);
            messages.admit(Need::Publish).await?;
            let topic = to_topic(&batch.topic)?;
            let publisher = match &mut opened {
                Some(publisher) => publisher,
                None => opened.insert(Publisher::open(&messages, batch.id, Retention::None).await?),
            };

            let mut unsent = VecDeque::from(batch.payloads);
            while !unsent.is_empty() {
                let (count, receipt) = publisher.enqueue(&topic, &mut unsent).await?;
                receipts.reserve(count).await.add(Ok(receipt));
            }
        }
        Ok(())
    });

    let answers = in_batches(receipts.and_then(|receipt| async { Ok(receipt.await) })).boxed();
    let published = Published { answers, has_reports, unconfirmed, error: None };
    stream::unfold(published, |mut published| async { Some((published.next().await?, published)) })
}

/// Sends the messages of a call. Returns their positions.
pub(crate) fn send(
    messages: Arc<Messages>,
    batches: Streaming<v1::SendBatch>,
) -> impl Stream<Item = Result<v1::SentBatch, Status>> {
    let gate = Arc::clone(&messages);
    let batches = batches.map_err(unreadable).and_then(move |batch| {
        let gate = Arc::clone(&gate);
        async move { gate.admit(Need::Write).await.map(|()| batch) }
    });

    let pipe = Pipe::new(messages, batches.boxed());
    in_batches(start(|positions| async move { pipe.run(&positions).await })).map_ok(|batch| {
        v1::SentBatch { positions: numbers(&batch), repetitions: repetitions(&batch) }
    })
}

impl Published {
    /// Waits for the next answers, or until fewer messages are unconfirmed.
    async fn next(&mut self) -> Option<Result<v1::PublishedBatch, Status>> {
        if let Some(error) = self.error.take() {
            return Some(Err(error));
        }

        let next = loop {
            tokio::select! {
                biased;
                () = self.unconfirmed.check_due(), if self.unconfirmed.count() > 0 => {
                    if self.unconfirmed.check().await {
                        return Some(Ok(self.batch(&[])));
                    }
                }
                next = self.answers.next() => break next?,
            }
        };

        Some(match next {
            Ok(answers) => {
                if self.has_reports() {
                    self.unconfirmed.add(&answers).await;
                }
                Ok(self.batch(&answers))
            }
            Err(error) if self.unconfirmed.count() > 0 => {
                self.unconfirmed.check_at_end().await;
                self.error = Some(error);
                Ok(self.batch(&[]))
            }
            Err(error) => Err(error),
        })
    }

    fn has_reports(&self) -> bool {
        self.has_reports.get() == Some(&true)
    }

    fn batch(&self, answers: &[Accepted]) -> v1::PublishedBatch {
        v1::PublishedBatch {
            sequences: numbers(answers),
            repetitions: repetitions(answers),
            keeps_value: answers.iter().any(|it| it.keeps_value),
            unconfirmed: self.has_reports().then(|| self.unconfirmed.count()),
        }
    }
}

fn numbers(batch: &[Accepted]) -> Vec<u64> {
    batch.iter().map(|it| it.number).collect()
}

fn repetitions(batch: &[Accepted]) -> Vec<u32> {
    (0..).zip(batch).filter(|(_, it)| it.is_repetition).map(|(index, _)| index).collect()
}

/// Runs `intake` as long as the call lasts, and returns its receipts. An error follows all earlier ones.
fn start<R, F>(
    intake: impl FnOnce(Arc<batch::Sender<Result<R, Status>>>) -> F,
) -> impl Stream<Item = Result<R, Status>>
where
    R: Send + 'static,
    F: Future<Output = Result<(), Status>> + Send + 'static,
{
    let (receipts, pending) = batch::window();
    let receipts = Arc::new(receipts);
    let intake = intake(Arc::clone(&receipts));

    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = receipts.closed() => {}
            ended = intake => if let Err(error) = ended {
                receipts.reserve(1).await.add(Err(error));
            },
        }
    });

    stream::unfold(pending, |mut pending| async { Some((pending.next().await?, pending)) })
}

fn in_batches(
    answers: impl Stream<Item = Result<Answers, Status>>,
) -> impl Stream<Item = Result<Vec<Accepted>, Status>> {
    let answers = answers.flat_map(|it| stream::iter(it.unwrap_or_else(|error| vec![Err(error)])));
    answers.try_ready_chunks(WINDOW).flat_map(|chunk| {
        let (accepted, failure) = match chunk {
            Ok(accepted) => (accepted, None),
            Err(stream::TryReadyChunksError(accepted, error)) => (accepted, Some(Err(error))),
        };
        stream::iter((!accepted.is_empty()).then_some(Ok(accepted)).into_iter().chain(failure))
    })
}

/// A batch was too large or malformed, so none of its messages was sent.
fn unreadable(error: Status) -> Status {
    refused(error.code(), error.message())
}
