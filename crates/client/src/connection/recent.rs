//! Lets a series or a burst of writes take one call each, instead of asking for the status before each of them.

use super::Client;
use crate::api::v1;
use futures_util::{
    FutureExt as _,
    future::{BoxFuture, Shared, WeakShared},
};
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::Instant;
use tonic::Status;

/// For this long after an answer, the agent counts as running.
const RECENT: Duration = Duration::from_millis(5);

type Question = BoxFuture<'static, Result<v1::StatusResponse, Status>>;

/// The last answers on one connection.
#[derive(Clone, Debug, Default)]
pub(crate) struct LastAnswer(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    write: Option<Instant>,
    has_status: bool,
    /// It ends when no caller waits for it, so that nobody gets an old answer.
    question: Option<WeakShared<Question>>,
}

impl LastAnswer {
    pub(crate) fn note_write(&self) {
        self.state().write = Some(Instant::now());
    }

    pub(crate) fn note_status(&self) {
        self.state().has_status = true;
    }

    /// Whether the agent has ever answered a question for its status.
    pub(crate) fn has_status(&self) -> bool {
        self.state().has_status
    }

    /// Whether a new question would tell no more about the agent than its answer to the last write.
    pub(crate) fn is_recent(&self) -> bool {
        self.state().write.is_some_and(|time| time.elapsed() < RECENT)
    }

    /// Returns the question for the local status that is under way, or a new one.
    pub(crate) fn question(&self, calls: &Client) -> Shared<Question> {
        let mut state = self.state();
        let open = state.question.as_ref().and_then(WeakShared::upgrade);

        open.filter(|it| it.peek().is_none()).unwrap_or_else(|| {
            let mut calls = calls.clone();
            let ask = async move {
                Ok(calls.status(v1::StatusRequest { local: true }).await?.into_inner())
            };

            let question = ask.boxed().shared();
            state.question = question.downgrade();
            question
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
