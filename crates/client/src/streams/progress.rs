//! Reports the place of a named subscription to the agent, so that the dashboard can show its lag.

use super::{Place, Position};
use crate::{
    api::v1::{
        self,
        listen_request::{Start, Topics},
    },
    calls::ask,
    link::{Patience, Target},
};
use std::{convert::Infallible, mem, time::Duration};
use tokio::{sync::watch, time::sleep};

/// The subscription saves its first place within this time.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
const INTERVAL: Duration = Duration::from_secs(3);

impl Place {
    /// Reports the saved position, again and again.
    pub fn report(
        &self,
        target: Target,
        topics: Option<Topics>,
    ) -> impl Future<Output = Infallible> + use<> {
        Box::pin(report(target, self.name.clone(), topics, self.committed.subscribe()))
    }
}

async fn report(
    target: Target,
    name: String,
    topics: Option<Topics>,
    saved: watch::Receiver<Option<Position>>,
) -> Infallible {
    let mut pause = FIRST_PAUSE;
    loop {
        sleep(mem::replace(&mut pause, INTERVAL)).await;

        let mut progress = v1::Progress { name: name.clone(), ..<_>::default() };
        let position = saved.borrow().clone();
        match position {
            Some(Position::Cursor(cursor)) => {
                let start = Some(Start::Cursor(cursor));
                progress.listen =
                    Some(v1::ListenRequest { topics: topics.clone(), start, ..<_>::default() });
            }
            Some(Position::Order(order)) => progress.next = order.next,
            None => continue,
        }

        // The subscription itself reports an absent agent, and earlier versions do not know this call.
        if let Ok(agent) = target.reach(Patience::Brief).await {
            drop(ask(&agent, agent.calls.clone().report_progress(progress)).await);
        }
    }
}
