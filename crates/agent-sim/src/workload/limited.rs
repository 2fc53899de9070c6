//! A call ends within its time limit, whatever happens to its agent.

use crate::{judge::Judge, manual::ANSWER_MARGIN, millis};
use roundelay_client::Client;
use std::{rc::Rc, time::Duration};
use tokio::time::timeout;

/// Timers have whole milliseconds.
const ROUNDING: Duration = millis(10);

/// A client with a time limit.
pub(super) struct Limited {
    client: Client,
    limit: Duration,
    judge: Rc<Judge>,
}

impl Limited {
    pub(super) fn new(client: &Client, limit: Duration, judge: &Rc<Judge>) -> Self {
        Self { client: client.with_timeout(limit), limit, judge: Rc::clone(judge) }
    }

    /// Uses only the values of the own agent, if `is_local` is true.
    pub(super) fn local_if(self, is_local: bool) -> Self {
        if is_local { Self { client: self.client.local(), ..self } } else { self }
    }

    pub(super) async fn call<'a, F: IntoFuture>(
        &'a self,
        call: impl FnOnce(&'a Client) -> F,
    ) -> F::Output {
        self.within(self.limit, Box::pin(call(&self.client).into_future())).await
    }

    /// Like [`Self::call`], for a request for a lock, which gives the agent more time for its answer.
    pub(super) async fn lock_call<'a, F: IntoFuture>(
        &'a self,
        call: impl FnOnce(&'a Client) -> F,
    ) -> F::Output {
        self.within(self.limit + ANSWER_MARGIN, Box::pin(call(&self.client).into_future())).await
    }

    async fn within<F: Future + Unpin>(&self, time: Duration, mut call: F) -> F::Output {
        self.judge.count("checked: limit of a call");
        if let Ok(answer) = timeout(time + ROUNDING, &mut call).await {
            return answer;
        }

        self.judge
            .fail(format!("a call with a limit of {:?} takes more than {time:?}", self.limit));
        call.await
    }
}

mod tests {
    use super::*;
    use crate::{
        dice::Dice,
        fleet::{Fleet, Setup},
        secs,
    };
    use tokio::time::sleep;

    #[test]
    fn only_a_request_for_a_lock_may_outlast_its_limit() {
        let mut fleet = Fleet::new(Setup::of(1), Dice::new(0));
        fleet.start(0);

        let judge = Rc::clone(&fleet.judge);
        fleet.call(0, async move |client| {
            let limited = Limited::new(&client, secs(1), &judge);
            limited.lock_call(|_| sleep(secs(4))).await;
            judge.expect_excuses(&[]);

            limited.lock_call(|_| sleep(secs(5))).await;
            judge.expect_violation("takes more than 4s");
            limited.call(|_| sleep(secs(2))).await;
            judge.expect_violation("takes more than 1s");
        });
    }
}
