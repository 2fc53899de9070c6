//! Renews all holds of this machine in one call.

use super::{
    hold_calls::{HoldCalls, PATIENCE, Renewal},
    local_holds::LocalHolds,
};
use crate::group::route::Timed;
use futures_util::{StreamExt as _, stream::SelectAll};
use roundelay::{Time, holds::HoldId};
use roundelay_agent_core::session::{Loss, Renewed};
use std::{collections::BTreeSet, pin::pin, time::Duration};
use tokio::time::{Instant, sleep_until};

/// Renews the holds as often as the shortest one needs. Never returns.
pub(super) async fn run(holds: &LocalHolds, calls: &HoldCalls) {
    let mut last_round = None;
    let mut newest = Duration::ZERO;
    let mut note_if_newer = |renewal: Renewal| {
        if renewal.asked >= newest {
            newest = renewal.asked;
            note(holds, renewal);
        }
    };

    // A deadline counts from the time of its request, so the first answer of a slow round gains little. The later
    // attempts of that round are already under way, and end sooner than those of the next one.
    let mut later_answers = SelectAll::new();
    loop {
        let mut round = pin!(async {
            let pause = wait_for_turn(holds, last_round).await;
            last_round = Some(Instant::now());

            let mut pauses = holds.watch_pause();
            tokio::select! {
                answers = calls.renew_all(PATIENCE.min(2 * pause), || holds.renewed_ids()) => answers.ok(),
                // Without a majority, no member would ever answer.
                _ = pauses.wait_for(Option::is_none) => None,
            }
        });

        let answers = loop {
            tokio::select! {
                answers = &mut round => break answers,
                Some(renewal) = later_answers.next() => note_if_newer(renewal),
            }
        };
        if let Some((first, later)) = answers {
            note_if_newer(first);
            later_answers.push(later);
        }
    }
}

/// Waits until a hold needs the next round, and returns the pause between rounds.
async fn wait_for_turn(holds: &LocalHolds, last_round: Option<Instant>) -> Duration {
    let mut pauses = holds.watch_pause();
    loop {
        let Some(pause) = *pauses.borrow_and_update() else {
            pauses.changed().await.expect("the table holds the sender");
            continue;
        };
        tokio::select! {
            () = sleep_until(last_round.map_or_else(Instant::now, |last| last + pause)) => return pause,
            _ = pauses.changed() => {}
        }
    }
}

fn note(holds: &LocalHolds, Timed { asked, answer: (ids, answer) }: Renewal) {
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
