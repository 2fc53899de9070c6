//! Collects the results of messages that were queued together, so that their caller is woken once.

use crate::{request::Reply, sync::lock};
use bytes::Bytes;
use roundelay_core::id::MessageId;
use std::{
    iter, mem,
    sync::{Arc, Mutex},
};
use tokio::sync::oneshot;

/// The position or sequence number of each message of a batch.
pub(crate) type Results<E> = Vec<Result<u64, E>>;

/// Takes the result of one message to its caller.
pub(crate) enum Receipt<E> {
    Single(Reply<u64, E>),
    InBatch(Arc<Batch<E>>, usize),
}

/// Sends its results when the last of its receipts is used or dropped.
pub(crate) struct Batch<E> {
    results: Mutex<Results<E>>,
    reply: Option<oneshot::Sender<Results<E>>>,
}

impl<E> Receipt<E> {
    /// Returns false if the caller has given up.
    pub(crate) fn answer(self, result: Result<u64, E>) -> bool {
        match self {
            Self::Single(reply) => reply.send(result).is_ok(),
            Self::InBatch(batch, index) => {
                lock(&batch.results)[index] = result;
                true
            }
        }
    }
}

impl<E> Drop for Batch<E> {
    fn drop(&mut self) {
        if let Some(reply) = self.reply.take() {
            drop(reply.send(mem::take(&mut lock(&self.results))));
        }
    }
}

/// Makes a request of each payload, with consecutive ids. A request that is dropped has the result `stopped`.
pub(crate) fn requests<T, E: Copy>(
    payloads: Vec<Bytes>,
    first_id: Option<MessageId>,
    stopped: E,
    request: impl Fn(Bytes, Option<MessageId>, Receipt<E>) -> T,
) -> (Vec<T>, oneshot::Receiver<Results<E>>) {
    let (reply, answer) = oneshot::channel();
    let results = Mutex::new(vec![Err(stopped); payloads.len()]);
    let batch = Arc::new(Batch { results, reply: Some(reply) });

    let mut ids = iter::successors(first_id, |id| Some(id.next()));
    let requests = payloads.into_iter().enumerate().map(|(index, payload)| {
        request(payload, ids.next(), Receipt::InBatch(Arc::clone(&batch), index))
    });
    (requests.collect(), answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_arrive_together_and_in_order() {
        let first = Some(MessageId::new("a", 7));
        let (mut requests, mut answer) =
            requests(vec![Bytes::new(); 3], first, "stopped", |_, id, receipt| (id, receipt));
        assert!(requests.iter().map(|(id, _)| id.unwrap().number).eq(7..10));

        requests.remove(2).1.answer(Err("refused"));
        requests.remove(0).1.answer(Ok(41));
        assert!(answer.try_recv().is_err());

        drop(requests);
        assert_eq!(answer.try_recv().unwrap(), [Ok(41), Err("stopped"), Err("refused")]);
    }
}
