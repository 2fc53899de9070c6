//! Asks several members, so that the holder of a hold depends on none of them.

use super::{Dialed, GROUP_TIMEOUT, Policy, Route};
use crate::{
    group::observer::{UpstreamMember, no_member},
    peer,
};
use futures_util::{Stream, StreamExt as _, stream::FuturesUnordered};
use roundelay_agent_core::timing::RETRY_STEP;
use roundelay_client::{api::Failure, boot, connection::Client};
use std::{future::ready, pin::pin, time::Duration};
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

/// The member of one attempt.
pub(crate) enum Callee {
    Own,
    Other { calls: Client, peer: Box<peer::Client> },
}

/// An answer, with the send time of its request on the boot clock. A deadline counts from that time (L4).
pub(crate) struct Timed<T> {
    pub(crate) asked: Duration,
    pub(crate) answer: T,
}

impl Route {
    /// Makes an idempotent call at one member after the other, until one gives a definite answer. Each has `patience`
    /// as a head start. Earlier attempts stay open, because all members wait while one of them is silent.
    ///
    /// The pauses after refusals grow. A new plan begins the round again, because the members can probably decide now.
    pub(crate) async fn call_any<T, F>(
        &self,
        patience: Duration,
        call: impl Fn(Callee) -> F,
    ) -> Result<Timed<T>, Status>
    where
        F: Future<Output = Result<T, Status>>,
    {
        let (answer, _) = self.call_until_answer(patience, &call).await?;
        Ok(answer)
    }

    /// Like [`Self::call_any`], but also returns the answers that the other open attempts will get.
    pub(crate) async fn call_until_answer<T, F>(
        &self,
        patience: Duration,
        call: impl Fn(Callee) -> F + Copy,
    ) -> Result<(Timed<T>, impl Stream<Item = Timed<T>>), Status>
    where
        F: Future<Output = Result<T, Status>>,
    {
        let attempt = move |turn| async move {
            let callee = self.callee(turn).await.ok_or_else(no_member)?;
            let asked = boot::now();
            Ok::<_, Status>(Timed { asked, answer: call(callee).await? })
        };

        let mut attempts = FuturesUnordered::new();
        let mut turn: u32 = 0;
        loop {
            attempts.push(timeout(GROUP_TIMEOUT, attempt(turn)));
            turn = turn.saturating_add(1);

            let plan = self.node.plan();
            let mut next = pin!(sleep(patience));
            loop {
                let answer = tokio::select! {
                    () = &mut next => break,
                    _ = self.node.wait_plan(|new| Some(new) != plan.as_deref()) => {
                        turn = 0;
                        break;
                    }
                    Some(answer) = attempts.next() => answer,
                };
                match answer {
                    Ok(Ok(answer)) => {
                        let later = attempts.filter_map(|it| ready(it.ok().and_then(Result::ok)));
                        return Ok((answer, later));
                    }
                    Ok(Err(error)) if !Policy::Idempotent.repeats(Failure::of(&error)) => {
                        return Err(error);
                    }
                    _ => {
                        let retry = next.deadline().min(Instant::now() + RETRY_STEP * turn);
                        next.as_mut().reset(retry);
                    }
                }
            }
        }
    }

    /// Returns the member for an attempt: first the usual one, then the others in turn.
    async fn callee(&self, turn: u32) -> Option<Callee> {
        let mut others = if turn == 0 { Vec::new() } else { self.upstream.other_members().await };

        match (turn as usize % (others.len() + 1)).checked_sub(1) {
            Some(index) => {
                let Dialed { calls, peer, .. } =
                    *self.dial(others.swap_remove(index)).await.ok()?;
                Some(Callee::Other { calls, peer: peer.into() })
            }
            None if self.node.observes() => {
                let UpstreamMember { calls, peer, .. } = self.upstream.current()?;
                Some(Callee::Other { calls, peer: peer.into() })
            }
            None => Some(Callee::Own),
        }
    }
}
