//! Asks a member for its state, at the address that its peers use.

use roundelay::host::{clock::wall_time, net::TcpStream};
use roundelay_client::{api::v1, web};
use roundelay_program::output::without_codes;
use std::{
    io,
    time::{Duration, SystemTime},
};
use tokio::time::{Instant, timeout};

/// The time limit for the answer of another member.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// The machine of a frozen agent still accepts a connection within this time.
const ACCEPT_TIMEOUT: Duration = Duration::from_millis(300);

/// The answer of a member.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "the observations are independent")]
pub(super) struct Probe {
    pub(super) name: String,
    pub(super) took: Duration,
    pub(super) version: String,
    /// The peers that it is connected to.
    pub(super) connected: Vec<String>,
    /// Whether it has a view of its own.
    pub(super) in_group: bool,
    pub(super) observes: bool,
    pub(super) has_quorum: bool,
    pub(super) drains: bool,
    /// The minimum difference between its clock and the local one.
    pub(super) skew: Duration,
}

/// The reason why a member has not answered, for people.
pub(super) enum Failure {
    /// Its machine shows no sign of life.
    Silent(String),
    /// Nothing points to the network: its port is closed, or its address is unknown.
    Absent(String),
    /// Its port accepts connections, but nothing answers.
    Frozen(String),
    /// Another agent answers.
    Stranger(String),
}

impl Probe {
    pub(super) fn reaches(&self, name: &str) -> bool {
        self.connected.iter().any(|peer| peer == name)
    }
}

impl Failure {
    pub(super) fn text(&self) -> &str {
        let (Self::Silent(text) | Self::Absent(text) | Self::Frozen(text) | Self::Stranger(text)) =
            self;
        text
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        let text = without_codes(error.to_string());

        match error.kind() {
            io::ErrorKind::ConnectionRefused | io::ErrorKind::Other => Self::Absent(text),
            _ => Self::Silent(text),
        }
    }
}

pub(super) async fn probe(member: &v1::Member) -> Result<Probe, Failure> {
    if member.address.is_empty() {
        return Err(Failure::Absent("its address is unknown".into()));
    }

    let started = Instant::now();
    let clock = wall_time();
    let answer = timeout(PROBE_TIMEOUT, web::introduction(&member.address)).await;
    let took = started.elapsed();

    let answer = match answer {
        Ok(answer) => answer?,
        Err(_) => return Err(explain_timeout(&member.address).await),
    };
    if answer.name != member.name {
        return Err(Failure::Stranger(format!("another agent answers there: {}", answer.name)));
    }

    Ok(Probe {
        name: answer.name,
        took,
        version: answer.version,
        connected: answer.connected,
        in_group: answer.view > 0 && !answer.observes,
        observes: answer.observes,
        has_quorum: answer.quorum,
        drains: answer.drains,
        skew: skew(answer.time, clock, took),
    })
}

async fn explain_timeout(address: &str) -> Failure {
    let text = format!("no answer within {PROBE_TIMEOUT:?}");

    match timeout(ACCEPT_TIMEOUT, TcpStream::connect(address)).await {
        Ok(Ok(_)) => Failure::Frozen(format!("{text}, although its port is open")),
        _ => Failure::Silent(text),
    }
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
