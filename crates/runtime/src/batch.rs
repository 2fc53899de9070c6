//! Collects the results of ordered messages that were queued together, so that their caller is woken once.

use crate::{error::SendError, request::Reply, sync::lock};
use std::{
    mem,
    sync::{Arc, Mutex},
};
use tokio::sync::oneshot;

/// The position of each message of a batch.
pub(crate) type Results = Vec<Result<u64, SendError>>;

/// Takes the result of one message to its caller.
pub(crate) enum Receipt {
    Single(Reply<u64, SendError>),
    InBatch(Arc<Batch>, usize),
}

/// Sends its results when the last of its receipts is used or dropped.
pub(crate) struct Batch {
    results: Mutex<Results>,
    reply: Option<oneshot::Sender<Results>>,
}

impl Receipt {
    /// Returns false if the caller has given up.
    pub(crate) fn answer(self, result: Result<u64, SendError>) -> bool {
        match self {
            Self::Single(reply) => reply.send(result).is_ok(),
            Self::InBatch(batch, index) => {
                lock(&batch.results)[index] = result;
                true
            }
        }
    }
}

impl Drop for Batch {
    fn drop(&mut self) {
        if let Some(reply) = self.reply.take() {
            drop(reply.send(mem::take(&mut lock(&self.results))));
        }
    }
}

/// Returns a receipt for each message. One that is dropped has the result [`SendError::Stopped`].
pub(crate) fn receipts(
    count: usize,
) -> (impl Iterator<Item = Receipt>, oneshot::Receiver<Results>) {
    let (reply, answer) = oneshot::channel();
    let results = Mutex::new(vec![Err(SendError::Stopped); count]);
    let batch = Arc::new(Batch { results, reply: Some(reply) });

    ((0..count).map(move |index| Receipt::InBatch(Arc::clone(&batch), index)), answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_arrive_together_and_in_order() {
        let (receipts, mut answer) = receipts(3);
        let mut receipts: Vec<_> = receipts.collect();

        receipts.remove(2).answer(Err(SendError::Leaving));
        receipts.remove(0).answer(Ok(41));
        assert!(answer.try_recv().is_err());

        drop(receipts);
        let expected = [Ok(41), Err(SendError::Stopped), Err(SendError::Leaving)];
        assert_eq!(answer.try_recv().unwrap(), expected);
    }
}
