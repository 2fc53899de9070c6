//! Reports the place of a named subscription to the agent, which checks its health.

use super::{Place, Position};
use crate::{
    api::v1::{
        self,
        listen_request::{Start, Topics},
    },
    calls::ask,
    connector::Connector,
    link::Patience,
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
        connector: Connector,
        topics: Option<Topics>,
    ) -> impl Future<Output = Infallible> + use<> {
        let saved = self.committed.subscribe();
        let skipped = self.skipped.subscribe();
        let failing = self.failing.subscribe();
        Box::pin(report(connector, self.name.clone(), topics, saved, skipped, failing))
    }

    /// Notes for the reports whether a message was handled or skipped.
    pub fn note_result(&self, is_handled: bool) {
        self.skipped.send_modify(|count| *count = if is_handled { 0 } else { *count + 1 });
    }

    /// Notes for the reports how many unfinished messages have a handler that has failed.
    pub fn note_failing(&self, count: u64) {
        self.failing.send_replace(count);
    }
}

async fn report(
    connector: Connector,
    name: String,
    topics: Option<Topics>,
    saved: watch::Receiver<Option<Position>>,
    skipped: watch::Receiver<u64>,
    failing: watch::Receiver<u64>,
) -> Infallible {
    let mut pause = FIRST_PAUSE;
    loop {
        sleep(mem::replace(&mut pause, INTERVAL)).await;

        let skipped = *skipped.borrow();
        let failing = *failing.borrow();
        let mut progress = v1::Progress { name: name.clone(), skipped, failing, ..<_>::default() };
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

        // The subscription itself reports an absent agent.
        if let Ok(agent) = connector.reach(Patience::Brief).await {
            drop(ask(&agent, agent.calls.clone().report_progress(progress)).await);
        }
    }
}
