//! Reports the place of a named subscription to the agent, so that the dashboard can show its lag.

use super::{batch::Position, place::read_position};
use crate::{args::client::AgentTarget, commands::calls::ask};
use roundelay_client::api::v1::{
    self,
    listen_request::{Start, Topics},
};
use std::{convert::Infallible, mem, path::Path, time::Duration};
use tokio::time::sleep;

/// The subscription saves its first place within this time.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
const INTERVAL: Duration = Duration::from_secs(3);

/// Reports the place that is saved at `path`, again and again.
pub(super) async fn report(
    target: &AgentTarget,
    name: &str,
    topics: Option<Topics>,
    path: &Path,
) -> Infallible {
    let mut pause = FIRST_PAUSE;
    loop {
        sleep(mem::replace(&mut pause, INTERVAL)).await;

        let mut progress = v1::Progress { name: name.into(), ..<_>::default() };
        match read_position(path) {
            Some(Position::Cursor(cursor)) => {
                let start = Some(Start::Cursor(cursor));
                progress.listen =
                    Some(v1::ListenRequest { topics: topics.clone(), start, ..<_>::default() });
            }
            Some(Position::Order { next, .. }) => progress.next = next,
            None => continue,
        }

        // The subscription itself reports an absent agent, and earlier versions do not know this call.
        if let Ok(agent) = target.reach().await {
            drop(ask(&agent, agent.calls.clone().report_progress(progress)).await);
        }
    }
}
