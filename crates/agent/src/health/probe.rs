//! Asks a member for its state, at the address that its peers use.

use roundelay_client::{api::v1, web};
use std::time::{Duration, Instant, SystemTime};
use tokio::time::timeout;

/// The time limit for the answer of another member.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// The answer of a member.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "the observations are independent")]
pub(super) struct Probe {
    pub(super) name: String,
    pub(super) took: Duration,
    pub(super) version: String,
    /// Whether it is connected to the agent that `doctor` uses.
    pub(super) reaches_agent: bool,
    /// Whether it has a view of its own.
    pub(super) in_group: bool,
    pub(super) observes: bool,
    pub(super) has_quorum: bool,
    pub(super) drains: bool,
    /// The minimum difference between its clock and the local one.
    pub(super) skew: Duration,
}

/// Probes a member on behalf of the agent `from`.
pub(super) async fn probe(member: &v1::Member, from: &str) -> Result<Probe, String> {
    if member.address.is_empty() {
        return Err("its address is unknown".into());
    }

    let started = Instant::now();
    let clock = SystemTime::now();
    let answer = timeout(PROBE_TIMEOUT, web::introduction(&member.address)).await;
    let took = started.elapsed();

    let answer = answer.map_err(|_| format!("no answer within {PROBE_TIMEOUT:?}"))?;
    let answer = answer.map_err(|error| error.to_string())?;
    if answer.name != member.name {
        return Err(format!("another agent answers there: {}", answer.name));
    }

    Ok(Probe {
        name: answer.name,
        took,
        version: answer.version,
        reaches_agent: answer.connected.iter().any(|peer| peer == from),
        in_group: answer.view > 0 && !answer.observes,
        observes: answer.observes,
        has_quorum: answer.quorum,
        drains: answer.drains,
        skew: skew(answer.time, clock, took),
    })
}

/// The minimum difference between two clocks, given that the remote one was read at some time
/// during the call.
fn skew(read: SystemTime, asked: SystemTime, took: Duration) -> Duration {
    let ahead = read.duration_since(asked + took).unwrap_or_default();
    let behind = asked.duration_since(read).unwrap_or_default();
    ahead.max(behind)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)
    }

    #[test]
    fn uncertain_clock_difference_is_ignored() {
        let asked = at(1000);
        let took = Duration::from_secs(2);
        for (read, least) in [(995, 5), (1000, 0), (1002, 0), (1010, 8)] {
            assert_eq!(skew(at(read), asked, took), Duration::from_secs(least), "{read}");
        }
    }
}
