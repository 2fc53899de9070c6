//! Renews all holds of this machine in one call.

use super::{
    hold_calls::{HoldCalls, PATIENCE},
    local_holds::LocalHolds,
};
use crate::group::route::Timed;
use roundelay::{Time, holds::HoldId};
use roundelay_agent_core::session::{Loss, Renewed};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::{Instant, sleep_until};

/// Renews the holds as often as the shortest one needs. Never returns.
pub(super) async fn run(holds: &LocalHolds, calls: &HoldCalls) {
    let mut pauses = holds.watch_pause();
    let mut last: Option<Instant> = None;

    loop {
        let Some(pause) = *pauses.borrow_and_update() else {
            pauses.changed().await.expect("the table holds the sender");
            continue;
        };
        tokio::select! {
            () = sleep_until(last.map_or_else(Instant::now, |last| last + pause)) => {}
            _ = pauses.changed() => continue,
        }

        last = Some(Instant::now());
        tokio::select! {
            () = renew(holds, calls, PATIENCE.min(2 * pause)) => {}
            // Without a majority, no member would ever answer.
            _ = pauses.wait_for(Option::is_none) => {}
        }
    }
}

async fn renew(holds: &LocalHolds, calls: &HoldCalls, patience: Duration) {
    let renewed = calls.renew_all(patience, || holds.renewed_ids()).await;
    let Ok(Timed { asked, answer: (ids, answer) }) = renewed else { return };

    let sent = Time::ZERO + asked;
    let ended = BTreeSet::from_iter(answer.ended);
    let undecided = BTreeSet::from_iter(answer.undecided);

    holds.note_renewals(ids.into_iter().map(|id| {
        let is_extended = match answer.broken.get(&id) {
            Some(by) => Err(Loss::broken_by(by)),
            None if ended.contains(&id) => Err(Loss::Ended),
            None => Ok(!undecided.contains(&id)),
        };
        (HoldId(id), Renewed { sent, is_extended, must_return: answer.must_return })
    }));
}
