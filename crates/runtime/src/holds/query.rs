//! Passes a request about holds to the driver, and withdraws it if the caller gives up.

use super::HoldError;
use crate::{
    node::Node,
    request::{Request, Requests},
};
use roundelay_core::holds::{Answer, Command};
use tokio::sync::oneshot;

/// A request whose caller has not read the answer yet.
struct Query<'a> {
    requests: &'a Requests,
    ticket: u64,
    answer: Option<oneshot::Receiver<Answer>>,
}

/// Sends the command for a new ticket, and waits for its answer.
pub(super) async fn send(
    node: &Node,
    command: impl FnOnce(u64) -> Command,
) -> Result<Answer, HoldError> {
    let requests = node.requests();
    let ticket = node.shared().ticket();
    let command = Box::new(command(ticket));

    let (reply, answer) = oneshot::channel();
    let request = Request::Hold { ticket, command, reply };
    requests.send(request).await.map_err(|_| HoldError::Stopped)?;

    let mut query = Query { requests, ticket, answer: None };
    let answer = query.answer.insert(answer).await;
    query.answer = None;
    answer.map_err(|_| HoldError::Stopped)
}

impl Drop for Query<'_> {
    fn drop(&mut self) {
        // The driver gets the receiver, so it also finds an answer that has arrived and was never read.
        if let Some(answer) = self.answer.take() {
            self.requests.send_now(Request::AbandonHold { ticket: self.ticket, answer });
        }
    }
}
