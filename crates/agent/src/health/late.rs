//! Finds the members that keep their votes, but delay the others: they stall briefly, or answer slowly.

use super::{
    evidence::{Facts, Probes},
    probe::Probe,
};
use roundelay::core::detector::DELAYED_TICKS_MIN;
use roundelay_client::description::{Description, observed};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::{Instant, timeout};

/// A member that needs longer to answer delays the group noticeably.
const ANSWER_SLOW: Duration = Duration::from_millis(750);
/// An answer within this time shows that this machine and its own network are not the cause.
const ANSWER_QUICK: Duration = Duration::from_millis(250);
/// This agent checks this often for its own stalls.
const TICK: Duration = Duration::from_millis(100);

/// Describes each late member once. The times of the answers count only if this agent has not stalled while it waited.
pub(super) fn late_members(
    facts: &Facts,
    probes: &Probes,
    has_stalled: bool,
) -> Vec<(String, Description)> {
    let mut found = if has_stalled { BTreeMap::new() } else { answering_slowly(probes) };
    found.extend(stalling(facts, probes));

    let is_member = |name: &str| facts.list.members.iter().any(|it| it.member && it.name == name);
    found
        .into_iter()
        .filter(|(name, _)| is_member(name) && !is_unfit(name, facts, probes))
        .collect()
}

/// Runs a measurement, and also returns whether this process has stalled meanwhile. That would make any member look slow.
pub(super) async fn watch_for_stalls<T>(mut work: impl Future<Output = T> + Unpin) -> (T, bool) {
    let mut has_stalled = false;

    loop {
        let began = Instant::now();
        let result = timeout(TICK, &mut work).await;
        has_stalled |= began.elapsed() > TICK + ANSWER_QUICK;

        if let Ok(result) = result {
            return (result, has_stalled);
        }
    }
}

/// Describes each machine that reports frequent stalls.
fn stalling(facts: &Facts, probes: &Probes) -> BTreeMap<String, Description> {
    let others = probes.values().flatten().map(|it| (&it.name, it.delayed_heartbeats));
    let reports = others.chain([(&facts.status.node, facts.delayed_heartbeats)]);

    let describe = |(name, delayed): (&String, u32)| {
        let stalls = format!("{name} stalls often: {delayed} of its last 16 heartbeats were late");
        let description = observed(stalls)
            .with_detail("jobs, values and the locks that all members store wait for it")
            .with_remedy(format!(
                "Check whether {name} has reached a limit on processor time, or swaps"
            ));
        (name.clone(), description)
    };
    reports.filter(|(_, delayed)| *delayed >= DELAYED_TICKS_MIN).map(describe).collect()
}

/// Describes each machine that has answered slowly, if another one has answered quickly.
fn answering_slowly(probes: &Probes) -> BTreeMap<String, Description> {
    let answers = || probes.values().flatten();
    let Some(quick) = answers().find(|it| it.took <= ANSWER_QUICK) else { return BTreeMap::new() };

    let describe = |Probe { name, took, .. }: &Probe| {
        let delay =
            format!("{name} needs {} ms to answer, unlike {}", took.as_millis(), quick.name);
        let description = observed(delay).with_detail("jobs, values and ordered messages wait for it").with_remedy(format!(
            "If this lasts, check whether {name} swaps, has reached a limit on processor time, or has a slow network"
        ));
        (name.clone(), description)
    };
    answers().filter(|it| it.took > ANSWER_SLOW).map(describe).collect()
}

/// Whether another finding already says that this machine is unfit to vote, and why.
fn is_unfit(name: &str, facts: &Facts, probes: &Probes) -> bool {
    let examined = match probes.get(name) {
        Some(Ok(Probe { examined: Some(Ok(examined)), .. })) => examined,
        _ if name == facts.status.node => &facts.examined,
        _ => return false,
    };
    examined.unfit.as_ref().is_some_and(|unfit| !unfit.past)
}
