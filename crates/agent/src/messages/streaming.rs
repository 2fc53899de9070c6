//! The streaming calls that send or publish many messages. A task per call passes them to the node
//! in order, and the call answers in batches.

use super::{
    Messages,
    batch::{self, WINDOW},
    publishing::Publisher,
    repetition::{Accepted, Answers},
    sending::Pipe,
    to_topic,
};
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::{refused, v1};
use std::{collections::VecDeque, sync::Arc};
use tonic::{Status, Streaming};

/// Publishes the messages of a call. Returns their sequence numbers.
pub(crate) fn publish(
    messages: Arc<Messages>,
    mut batches: Streaming<v1::PublishBatch>,
) -> impl Stream<Item = Result<v1::PublishedBatch, Status>> {
    let receipts = start(|receipts| async move {
        let mut opened = None;
        while let Some(batch) =
            messages.unless_closed(batches.message()).await?.map_err(unreadable)?
        {
            messages.admit(Need::Publish).await?;
            let topic = to_topic(&batch.topic)?;
            let publisher = match &mut opened {
                Some(publisher) => publisher,
                None => opened.insert(Publisher::for_stream(&messages, &batch).await?),
            };

            let mut unsent = VecDeque::from(batch.payloads);
            while !unsent.is_empty() {
                // A whole batch counts as one message: the node has its payloads, and the pipe must not wait for receipts.
                let receipt = publisher.enqueue(&topic, &mut unsent).await?;
                receipts.reserve(1).await.add(Ok(receipt));
            }
        }
        Ok(())
    });

    in_batches(receipts.and_then(|receipt| async { Ok(receipt.await) })).map_ok(|batch| {
        v1::PublishedBatch {
            sequences: numbers(&batch),
            repetitions: repetitions(&batch),
            keeps_value: batch.iter().any(|it| it.keeps_value),
        }
    })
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
