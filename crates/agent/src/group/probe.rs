//! Asks a member for its state, at the address that its peers use. `doctor` and `force` both judge by this whether it is alive.

use crate::web;
use roundelay::{
    Credentials,
    host::{
        clock::wall_time,
        net::{ConnectError, Lookup, TcpStream, TimeLimit, connect_by_name},
    },
};
use roundelay_client::api::v1;
use roundelay_program::output::without_codes;
use std::{
    io,
    time::{Duration, SystemTime},
};
use tokio::time::{Instant, timeout_at};

/// The time limit for the answer of another member.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// The answer of a member.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "the observations are independent")]
pub(crate) struct Probe {
    pub(crate) name: String,
    pub(crate) took: Duration,
    pub(crate) version: String,
    /// The peers that it is connected to.
    pub(crate) connected: Vec<String>,
    /// Whether it has a view of its own.
    pub(crate) in_group: bool,
    /// The view that it is in or observes, or 0.
    pub(crate) view: u64,
    /// Its last view as a member, if it says so.
    pub(crate) stored: Option<u64>,
    pub(crate) observes: bool,
    pub(crate) has_quorum: bool,
    pub(crate) drains: bool,
    /// How many of its last 16 heartbeats it has sent noticeably after their time.
    pub(crate) delayed_heartbeats: u32,
    /// The fingerprints of its group keys.
    pub(crate) keys: Vec<String>,
    /// The minimum difference between its clock and the local one.
    pub(crate) skew: Duration,
    /// Its fitness, if the agent has asked for it. Only `doctor` also gets the state of its disk and its files.
    pub(crate) examined: Option<Result<v1::ExamineResponse, String>>,
}

/// The reason why a member has not answered, for people.
pub(crate) enum Failure {
    /// Its machine shows no sign of life.
    Silent(String),
    /// Nothing points to the network: its port is closed, or its address is unknown.
    Absent(String),
    /// Its port accepts connections, but no agent answers.
    Unidentified(String),
    /// An agent answers, but one side refuses the key or the certificate of the other.
    Distrusted(String),
    /// DNS answers that its name does not exist.
    UnknownName(String),
    /// DNS fails, so the probe has not reached its machine.
    Unresolved(String),
    /// Another agent answers.
    Stranger(String),
}

/// What has become of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// Nothing accepts connections at its address, or another agent has that address.
    Gone,
    /// It runs without the data of any view.
    Blank,
    /// It runs outside the last view, and may lack its data. The core knows, because it hears the members that have it.
    Outdated,
    /// Its port is open, or DNS fails. It may be frozen, or work behind a faulty network.
    Unidentified,
    Running,
}

impl Fate {
    /// Judges a probe by the agent `from`, which knows of views up to `last_view`.
    pub(crate) fn of(probe: &Result<Probe, Failure>, from: &str, last_view: u64) -> Self {
        let is_behind = |probe: &Probe| probe.stored.is_none_or(|stored| stored < last_view);

        match probe {
            Ok(probe) if probe.in_group || probe.has_other_majority(last_view) => Self::Running,
            Ok(probe) if probe.stored > Some(last_view) => Self::Running,
            Ok(probe) if probe.stored == Some(0) => Self::Blank,
            Ok(probe) if probe.observes || (is_behind(probe) && probe.reaches(from)) => {
                Self::Outdated
            }
            Ok(_) | Err(Failure::Distrusted(_)) => Self::Running,
            Err(Failure::Unidentified(_) | Failure::Unresolved(_)) => Self::Unidentified,
            Err(
                Failure::Silent(_)
                | Failure::Absent(_)
                | Failure::UnknownName(_)
                | Failure::Stranger(_),
            ) => Self::Gone,
        }
    }
}

impl Probe {
    /// Whether it reaches a group that works in another view than `last_view`. Then `force` would create a second group.
    /// A majority of `last_view` itself proves nothing, because it may be waiting for this very member (V5).
    pub(crate) fn has_other_majority(&self, last_view: u64) -> bool {
        self.has_quorum && self.view != last_view
    }

    pub(crate) fn reaches(&self, name: &str) -> bool {
        self.connected.iter().any(|peer| peer == name)
    }
}

impl Failure {
    pub(crate) fn is_of_dns(&self) -> bool {
        matches!(self, Self::UnknownName(_) | Self::Unresolved(_))
    }

    pub(crate) fn text(&self) -> &str {
        let (Self::Silent(text)
        | Self::Absent(text)
        | Self::Unidentified(text)
        | Self::Distrusted(text)
        | Self::UnknownName(text)
        | Self::Unresolved(text)
        | Self::Stranger(text)) = self;
        text
    }
}

impl From<ConnectError> for Failure {
    fn from(error: ConnectError) -> Self {
        let text = without_codes(error.to_string());

        match error {
            ConnectError::NoSuchName(_) => Self::UnknownName(text),
            ConnectError::DnsFailed(_) => Self::Unresolved(text),
            ConnectError::DnsTimedOut => {
                Self::Unresolved(format!("no answer from DNS within {PROBE_TIMEOUT:?}"))
            }
            ConnectError::Unreachable(error) => match error.kind() {
                io::ErrorKind::ConnectionRefused => Self::Absent(text),
                io::ErrorKind::TimedOut => {
                    Self::Silent(format!("no answer within {PROBE_TIMEOUT:?}"))
                }
                _ => Self::Silent(text),
            },
        }
    }
}

pub(crate) async fn probe(
    name: &str,
    address: &str,
    credentials: Option<Credentials>,
) -> Result<Probe, Failure> {
    if address.is_empty() {
        return Err(Failure::Absent("its address is unknown".into()));
    }

    let started = Instant::now();
    let clock = wall_time();
    let deadline = started + PROBE_TIMEOUT;

    // The member may have moved, so silence at a remembered address would prove nothing.
    let limit = TimeLimit::Until(deadline);
    let stream = connect_by_name(address, Lookup::Fresh, limit, TcpStream::connect_to).await?;

    let asking = web::introduction_over(stream, credentials.as_ref());
    let answer = match timeout_at(deadline, asking).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(error)) if web::is_distrust(&error) => {
            return Err(Failure::Distrusted(error.to_string()));
        }
        Ok(Err(error)) => return Err(Failure::Unidentified(without_codes(error.to_string()))),
        Err(_) => {
            let text = format!("no answer within {PROBE_TIMEOUT:?}, although its port is open");
            return Err(Failure::Unidentified(text));
        }
    };
    let took = started.elapsed();
    if answer.name != name {
        return Err(Failure::Stranger(format!("another agent answers there: {}", answer.name)));
    }

    Ok(Probe {
        name: answer.name,
        took,
        version: answer.version,
        connected: answer.connected,
        in_group: answer.view > 0 && !answer.observes,
        view: answer.view,
        stored: answer.stored,
        observes: answer.observes,
        has_quorum: answer.quorum,
        drains: answer.drains,
        delayed_heartbeats: answer.delayed_heartbeats,
        keys: answer.keys,
        skew: skew(answer.time, clock, took),
        ..Probe::default()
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
    fn observer_of_a_later_view_is_running() {
        for (stored, view, has_quorum, fate) in [
            (0, 7, true, Fate::Running),
            (5, 7, true, Fate::Running),
            (6, 0, false, Fate::Running),
            (0, 5, true, Fate::Blank),
            (4, 0, false, Fate::Outdated),
        ] {
            let probe =
                Probe { stored: Some(stored), view, has_quorum, observes: true, ..<_>::default() };
            assert_eq!(Fate::of(&Ok(probe), "web1", 5), fate, "{stored} {view}");
        }
    }

    #[test]
    fn failing_resolver_is_no_sign_of_death() {
        let failure = |text| ConnectError::of_lookup(io::Error::other(text)).into();
        let fate = |text| Fate::of(&Err(failure(text)), "web1", 1);

        assert_eq!(fate("Temporary failure in name resolution"), Fate::Unidentified);
        assert_eq!(fate("Name or service not known"), Fate::Gone);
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
