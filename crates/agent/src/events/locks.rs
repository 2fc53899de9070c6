//! Records lost and broken locks. The agents of the holder and of the person who breaks a lock report it. Every member
//! also watches the holds, because a dead machine reports nothing.

use crate::{event_log::EventLog, locks::holds::lacks_renewals};
use roundelay::{
    Node,
    holds::{Listed, State},
};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::sleep;

const PAUSE: Duration = Duration::from_secs(1);
/// A hold is watched from this long before its expiry.
const HORIZON: Duration = Duration::from_secs(2);
/// Each reading copies the watched holds.
const PAUSE_PER_HOLD: Duration = Duration::from_micros(200);
/// The table does not say why a hold has ended. One that lasts until this close to its expiry was not released in time.
const LAST_MOMENT: Duration = Duration::from_millis(200);

pub(super) async fn record(node: &Node, log: &EventLog) {
    let mut before = Vec::new();

    loop {
        node.wait_role(false).await;
        let mut holds = read_endangered(node, &before).await;

        // The holds of a node without a majority may have been renewed or released elsewhere.
        let has_holds = !before.is_empty() || !holds.is_empty();
        if has_holds && has_majority(node).await {
            record_changes(&before, &holds, log);
        } else {
            holds.clear();
        }

        sleep(pause(&holds)).await;
        if holds.is_empty() {
            node.wait_any_hold().await;
        }
        before = if node.observes() { Vec::new() } else { holds };
    }
}

/// Reads the holds that have ended or are close to it, and those that were close to it `before`.
async fn read_endangered(node: &Node, before: &[Listed]) -> Vec<Listed> {
    let watched = before.iter().filter(|it| it.expires_in <= HORIZON);
    let watched: BTreeSet<_> = watched.map(|it| it.hold.id).collect();

    node.holds_where(move |hold, expires_in| {
        hold.state != State::Held || expires_in <= HORIZON || watched.contains(&hold.id)
    })
    .await
}

async fn has_majority(node: &Node) -> bool {
    node.brief_status().await.change.is_some_and(|change| change.member && change.quorum)
}

fn record_changes(before: &[Listed], holds: &[Listed], log: &EventLog) {
    let is_held = |listed: &&Listed| listed.hold.state == State::Held;
    let ended: BTreeSet<_> = before.iter().filter(|it| !is_held(it)).map(|it| it.hold.id).collect();
    let held: BTreeSet<_> = holds.iter().filter(is_held).map(|it| it.hold.id).collect();

    for Listed { hold, .. } in holds.iter().filter(|it| !ended.contains(&it.hold.id)) {
        if let State::Broken(by) = &hold.state {
            log.lock_broken(
                hold.lock.as_str(),
                hold.terms.machine.as_str(),
                hold.holder_fence(),
                by.as_str(),
            );
        }
    }

    for Listed { hold, expires_in, .. } in before.iter().filter(is_held) {
        // A busy agent can miss the last moment, but the renewals of a dead holder have stopped long before.
        let margin = if lacks_renewals(hold, *expires_in) { HORIZON } else { LAST_MOMENT };
        if *expires_in <= margin && !held.contains(&hold.id) {
            let reason = "it was not renewed in time";
            log.lock_lost(
                hold.lock.as_str(),
                hold.terms.machine.as_str(),
                hold.holder_fence(),
                reason,
            );
        }
    }
}

/// The next reading comes in time for the last moment of each hold.
fn pause(holds: &[Listed]) -> Duration {
    let last_moments = holds.iter().filter_map(|listed| listed.expires_in.checked_sub(LAST_MOMENT));
    last_moments.fold(PAUSE, Duration::min).max(PAUSE_PER_HOLD * holds.len() as u32)
}
