//! The streaming calls that send or publish many messages. A task per call passes them to the node
//! in order, and the call answers in batches.

use super::{Messages, publish_error, send_error, to_topic};
use crate::group::observer::{Upstream, relay_error};
use bytes::Bytes;
use futures_util::{
    FutureExt as _, Stream, StreamExt as _, TryFutureExt as _,
    future::{Ready, ready},
    stream,
};
use roundelay_client::api::{refused, unknown, v1};
use std::sync::Arc;
use tokio::sync::mpsc;
use tonic::{Code, Status, Streaming};

/// The most messages of a call that were passed to the node and are not answered yet.
const WINDOW: usize = 4096;

/// The pending answers of a call, in the order of its messages.
type Receipts<R> = mpsc::Sender<Result<R, Status>>;

/// Publishes the messages of a call. Returns their sequence numbers.
pub(crate) fn publish(
    messages: Arc<Messages>,
    mut batches: Streaming<v1::PublishBatch>,
) -> impl Stream<Item = Result<Vec<u64>, Status>> {
    answer(|receipts| async move {
        while let Some(batch) = batches.message().await.map_err(unreadable)? {
            messages.stray().pass().await?;
            let topic = to_topic(&batch.topic)?;
            for payload in batch.payloads {
                let receipt = messages.enqueue_rumor(topic.clone(), payload).await;
                push(&receipts, receipt.map_err(publish_error)?.map_err(publish_error)).await?;
            }
        }
        Ok(())
    })
}

/// Sends the messages of a call. Returns their positions.
pub(crate) fn send(
    messages: Arc<Messages>,
    mut batches: Streaming<v1::SendBatch>,
) -> impl Stream<Item = Result<Vec<u64>, Status>> {
    answer(|receipts| async move {
        while let Some(batch) = batches.message().await.map_err(unreadable)? {
            messages.stray().pass().await?;
            for payload in batch.payloads {
                let receipt = messages.enqueue(payload).await;
                push(&receipts, receipt.map_err(send_error)?.map_err(send_error)).await?;
            }
        }
        Ok(())
    })
}

/// Sends the messages of a call through a member. Each batch is a separate call there, so that the
/// observer can switch members between batches.
pub(crate) fn relay(
    upstream: Arc<Upstream>,
    mut batches: Streaming<v1::SendBatch>,
) -> impl Stream<Item = Result<Vec<u64>, Status>> {
    answer(|receipts| async move {
        while let Some(batch) = batches.message().await.map_err(unreadable)? {
            relay_batch(&upstream, batch.payloads, &receipts).await?;
        }
        Ok(())
    })
}

async fn relay_batch(
    upstream: &Upstream,
    payloads: Vec<Bytes>,
    receipts: &Receipts<Ready<Result<u64, Status>>>,
) -> Result<(), Status> {
    let mut member = upstream.member_for_messages()?;
    let batch = v1::SendBatch { payloads: payloads.clone() };

    match member.send_stream(stream::iter([batch])).boxed().await {
        Err(error) if error.code() == Code::Unimplemented => {
            for payload in payloads {
                let sent = member.send(v1::SendRequest { payload }).await.map_err(relay_error)?;
                push(receipts, ready(Ok(sent.into_inner().position))).await?;
            }
        }
        answers => {
            let mut answers = answers.map_err(relay_error)?.into_inner();
            while let Some(sent) = answers.message().await.map_err(relay_error)? {
                for position in sent.positions {
                    push(receipts, ready(Ok(position))).await?;
                }
            }
        }
    }
    Ok(())
}

/// Runs `intake` as long as the call lasts, and returns the results of its receipts in batches. An
/// error follows all earlier answers.
fn answer<R, F>(
    intake: impl FnOnce(Receipts<R>) -> F,
) -> impl Stream<Item = Result<Vec<u64>, Status>>
where
    R: Future<Output = Result<u64, Status>> + Send + 'static,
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

    let results = stream::poll_fn(move |cx| pending.poll_recv(cx));
    let chunks = results.then(|receipt| async { receipt?.await }).ready_chunks(WINDOW);
    chunks.flat_map(|results| stream::iter(batched(results)))
}

/// Combines the numbers up to the first error into one answer, which that error follows.
fn batched(results: Vec<Result<u64, Status>>) -> impl Iterator<Item = Result<Vec<u64>, Status>> {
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
