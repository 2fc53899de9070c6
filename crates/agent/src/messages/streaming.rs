//! The streaming calls that send or publish many messages. A task per call passes them to the node
//! in order, and the call answers in batches.

use super::{
    Messages,
    publishing::Publisher,
    repetition::Accepted,
    rumor_log::Retention,
    sending::{Pipe, WINDOW},
    to_topic,
};
use futures_util::{Stream, StreamExt as _, TryFutureExt as _, TryStreamExt as _, stream};
use roundelay::MessageId;
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::{refused, unknown, v1};
use std::sync::Arc;
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

/// The pending answers of a call, in the order of its messages.
type Receipts<R> = mpsc::Sender<Result<R, Status>>;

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
                None => opened.insert(Publisher::open(&messages, batch.id, Retention::None).await?),
            };

            let keeps_value = messages.rumors.has_value(&topic);
            let mut id = publisher.take_ids(&topic, batch.payloads.len())?;
            for payload in batch.payloads {
                let receipt = publisher.enqueue(&topic, payload, id).await?;
                push(&receipts, receipt.map_ok(move |it| Accepted { keeps_value, ..it })).await?;
                id = id.map(MessageId::next);
            }
        }
        Ok(())
    });

    in_batches(receipts.and_then(|receipt| receipt)).map_ok(|batch| v1::PublishedBatch {
        sequences: numbers(&batch),
        repetitions: repetitions(&batch),
        keeps_value: batch.iter().any(|it| it.keeps_value),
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
fn start<R, F>(intake: impl FnOnce(Receipts<R>) -> F) -> impl Stream<Item = Result<R, Status>>
where
    R: Send + 'static,
    F: Future<Output = Result<(), Status>> + Send + 'static,
{
    let (receipts, mut pending) = mpsc::channel(WINDOW);
    let intake = intake(receipts.clone());
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = receipts.closed() => {}
            ended = intake => if let Err(error) = ended {
                // An error means that the client is gone.
                let _ = receipts.send(Err(error)).await;
            },
        }
    });

    stream::poll_fn(move |cx| pending.poll_recv(cx))
}

fn in_batches(
    results: impl Stream<Item = Result<Accepted, Status>>,
) -> impl Stream<Item = Result<Vec<Accepted>, Status>> {
    results.ready_chunks(WINDOW).flat_map(|results| stream::iter(batched(results)))
}

/// Combines the numbers up to the first error into one answer, which that error follows.
fn batched(
    results: Vec<Result<Accepted, Status>>,
) -> impl Iterator<Item = Result<Vec<Accepted>, Status>> {
    let mut numbers = Vec::with_capacity(results.len());
    let mut failure = None;
    for result in results {
        match result {
            Ok(number) => numbers.push(number),
            Err(error) => {
                failure = Some(Err(error));
                break;
            }
        }
    }

    let answer = if numbers.is_empty() { None } else { Some(Ok(numbers)) };
    answer.into_iter().chain(failure)
}

async fn push<R>(receipts: &Receipts<R>, receipt: R) -> Result<(), Status> {
    receipts.send(Ok(receipt)).await.map_err(|_| unknown("the call has ended"))
}

/// A batch was too large or malformed, so none of its messages was sent.
fn unreadable(error: Status) -> Status {
    refused(error.code(), error.message())
}
