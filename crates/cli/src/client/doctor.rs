//! `roundelay doctor`: finds problems and says how to solve them.

use super::{Agent, soon};
use crate::{
    api::v1,
    args::client::Ask,
    failure::without_codes,
    output::{Check, DrainLine, Finding, Output, Report, grouped},
    shutdown::Shutdown,
    web,
};
use futures_util::future::join_all;
use std::{
    io,
    process::ExitCode,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};
use tokio::time::timeout;

/// The time limit for the answer of another member.
const VISIT: Duration = Duration::from_secs(3);
/// The time limit for the agent's test of its disk.
const EXAMINE: Duration = Duration::from_secs(30);
/// With a larger difference between clocks, logs are hard to compare, and certificates may become
/// invalid.
const CLOCKS_MAX: Duration = Duration::from_secs(5);
/// A disk that needs longer to save a few bytes delays every view change.
const SYNC_MAX: Duration = Duration::from_secs(1);
/// With less free space, the data directory may soon be full.
const FREE_BYTES_MIN: u64 = 64 << 20;
/// A certificate should be renewed before this fraction of its lifetime remains.
const CERTIFICATE_SHARE: u32 = 10;

/// Runs all checks and prints the results.
pub(super) async fn run(ask: Ask) -> anyhow::Result<ExitCode> {
    let shutdown = Shutdown::new();
    let output = Output::start(ask.output.format, None, shutdown.clone());
    let looked = tokio::select! {
        looked = look(&ask, &output) => looked,
        () = shutdown.requested() => Ok(true),
    };
    let ended = looked.map(|is_well| if is_well { ExitCode::SUCCESS } else { ExitCode::FAILURE });
    crate::tell(ended, &output).await
}

/// Runs all checks. Returns whether there is no problem.
async fn look(ask: &Ask, output: &Output) -> anyhow::Result<bool> {
    let agent = Agent::reach(&ask.whom).await?;
    let explain = |agent: &Agent, status: &tonic::Status| agent.explain(status);
    let mut calls = agent.calls.clone();
    let status = soon(&agent, calls.status(v1::StatusRequest {})).await?;
    let status = status.map_err(|error| explain(&agent, &error))?.into_inner();
    let members = soon(&agent, calls.members(v1::MembersRequest {})).await?;
    let members = members.map_err(|error| explain(&agent, &error))?.into_inner().members;
    let examined = timeout(EXAMINE, calls.examine(v1::ExamineRequest {})).await;
    let examined = examined
        .map_err(|_| agent.silent())?
        .map_err(|error| explain(&agent, &error))?
        .into_inner();

    let failed = examined.failed_links;
    let dead_observers: Vec<Finding> = members.iter().filter_map(dead_observer).collect();
    // Observers are not visited: there may be many of them, and no other node depends on them.
    let others = members.into_iter().filter(|it| it.name != status.node && !it.observer);
    // A member that has left is not missing.
    let others = others.filter(|other| other.member || other.state() != v1::member::State::Left);
    let visits = join_all(others.map(|member| visit(member, &status.node))).await;
    let seen: Vec<(&str, &Seen)> = visits
        .iter()
        .filter_map(|(member, seen)| Some((member.name.as_str(), seen.as_ref().ok()?)))
        .collect();

    let mut findings = vec![group(&status, &failed, &seen)];
    let places = failed.iter().filter(|link| link.peer.is_empty());
    findings.extend(places.map(|link| {
        let text =
            format!("{} cannot join a group through this address: {}", status.node, link.reason);
        finding(Check::Member, &link.address, Err(text))
    }));
    findings.extend(visits.iter().map(|(member, seen)| reach(member, seen, &status, &failed)));
    findings.extend(dead_observers);
    findings.push(versions(&status, &seen));
    findings.push(clocks(&seen));
    findings.push(certificate(examined.certificate.as_ref(), SystemTime::now()));
    findings.push(disk(examined.disk.as_ref()));
    let is_well = findings.iter().all(|finding| finding.ok);
    for finding in findings {
        output.report(Report::Checked(finding)).await;
    }
    Ok(is_well)
}

fn finding(check: Check, of: &str, found: Result<String, String>) -> Finding {
    let (ok, text) = match found {
        Ok(text) => (true, text),
        Err(text) => (false, without_codes(text)),
    };
    Finding { check, of: of.to_owned(), ok, text }
}

fn group(
    status: &v1::StatusResponse,
    failed: &[v1::FailedLink],
    seen: &[(&str, &Seen)],
) -> Finding {
    // Declaring a running member dead would divide the group.
    let is_there = |name: &String| {
        failed.iter().any(|link| link.peer == *name) || seen.iter().any(|(other, _)| other == name)
    };
    let found = if status.view == 0 && status.waiting_for.iter().any(is_there) {
        let names = status.waiting_for.join(", ");
        Err(format!("waiting for {names}; the lines below show why they are not connected"))
    } else if status.view == 0 && status.waiting_for.is_empty() {
        Err("not in a group; its log shows why".into())
    } else if status.view == 0 {
        let (names, dead) = (status.waiting_for.join(", "), status.waiting_for.join(","));
        Err(format!(
            "waiting for {names}; start them. Only if this agent was in a group before, and they are switched off \
             for good: roundelay force --dead {dead}"
        ))
    } else if !status.quorum {
        Err("cannot reach a majority of the group; locks and messages wait until it can".into())
    } else if let Some(drain) = &status.draining {
        Err(format!("{}; start the agent again when it has left", DrainLine::from(drain.clone())))
    } else {
        Ok(format!("in the group (view {}), with a majority", status.view))
    };
    finding(Check::Group, &status.node, found)
}

/// The answer of a member.
#[derive(Debug)]
struct Seen {
    took: Duration,
    version: String,
    /// Whether it can hear the agent that was asked first.
    hears: bool,
    /// Whether it belongs to a group.
    in_group: bool,
    drains: bool,
    /// The minimum difference between its clock and the local one.
    apart: Duration,
}

/// Asks a member for its status at the address that its peers use.
async fn visit(member: v1::Member, from: &str) -> (v1::Member, Result<Seen, String>) {
    if member.address.is_empty() {
        return (member, Err("its address is unknown".into()));
    }
    let seen = match timeout(VISIT, ask(&member, from)).await {
        Ok(seen) => seen.map_err(|error| error.to_string()),
        Err(_) => Err(format!("no answer within {VISIT:?}")),
    };
    (member, seen)
}

async fn ask(member: &v1::Member, from: &str) -> io::Result<Seen> {
    let (begun, clock) = (Instant::now(), SystemTime::now());
    let said = web::introduction(&member.address).await?;
    let took = begun.elapsed();
    if said.name != member.name {
        return Err(io::Error::other(format!("another agent answers there: {}", said.name)));
    }
    let hears = said.connected.iter().any(|peer| peer == from);
    let apart = apart(said.time, clock, took);
    Ok(Seen {
        took,
        version: said.version,
        hears,
        in_group: said.view > 0,
        drains: said.drains,
        apart,
    })
}

/// The minimum difference between two clocks, given that the remote one was read at some time
/// during the call.
fn apart(read: SystemTime, asked: SystemTime, took: Duration) -> Duration {
    let ahead = read.duration_since(asked + took).unwrap_or_default();
    let behind = asked.duration_since(read).unwrap_or_default();
    ahead.max(behind)
}

fn reach(
    member: &v1::Member,
    seen: &Result<Seen, String>,
    status: &v1::StatusResponse,
    failed: &[v1::FailedLink],
) -> Finding {
    let v1::Member { name, address, .. } = member;
    let from = &status.node;
    let failed = failed.iter().find(|link| link.peer == *name).map(|link| link.reason.as_str());
    let is_gone = status.view > 0 && !member.member && member.state() != v1::member::State::Up;
    let found = match (seen, failed) {
        _ if is_gone => {
            let why = match (failed, seen) {
                (Some(reason), _) => reason,
                (None, Err(reason)) => reason.as_str(),
                (None, Ok(_)) => "it responds, but is not in the group",
            };
            Err(format!(
                "gone; the group works without it ({why}). Start it, or check the network. If it is not coming \
                 back: roundelay forget {name}"
            ))
        }
        (_, Some(reason)) => Err(format!("{from} cannot connect to it at {address}: {reason}")),
        (Err(why), _) if address.is_empty() => Err(format!("not reachable: {why}")),
        (Err(why), _) => Err(format!(
            "not reachable at {address}: {why}; check that it is running and that no firewall blocks the port"
        )),
        (Ok(seen), _) if seen.drains => {
 Err("draining: it leaves when its commands have ended; restart no other member until it is back".into())
 }
        // An observer has no links to most members.
        (Ok(_), _) if !status.through.is_empty() => Ok(format!("reachable at {address}")),
        (Ok(seen), _) if status.view == 0 && seen.in_group => {
            Err(format!("in a group without {from}; the log of {from} shows how it can join"))
        }
        (Ok(_), _) if member.state() != v1::member::State::Up => Err(format!(
            "responds at {address}, but has no connection to {from}; the logs of both may show why"
        )),
        (Ok(seen), _) if !seen.hears => Err(format!(
            "responds at {address}, but cannot reach {from}; make sure that it can connect to the --listen or \
             --advertise address of {from}"
        )),
        (Ok(_), _) if !member.member => {
            Err(format!("responds at {address}, but is not in the group"))
        }
        (Ok(seen), _) => {
            let ms = seen.took.as_secs_f64() * 1000.0;
            Ok(format!("reachable at {address} in {ms:.1} ms, and can reach {from}"))
        }
    };
    finding(Check::Member, name, found)
}

fn dead_observer(member: &v1::Member) -> Option<Finding> {
    let v1::Member { name, address, observer, .. } = member;
    (*observer && member.state() == v1::member::State::Down).then(|| {
        let text = format!(
            "gone; this observer was last at {address}. Start it, or check the network. If it is not coming back: \
             roundelay forget {name}"
        );
        finding(Check::Member, name, Err(text))
    })
}

fn versions(status: &v1::StatusResponse, seen: &[(&str, &Seen)]) -> Finding {
    let others: Vec<String> = seen
        .iter()
        .filter(|(_, seen)| seen.version != status.version)
        .map(|(name, seen)| format!("{name} {}", seen.version))
        .collect();
    let (node, version) = (&status.node, &status.version);
    finding(
        Check::Versions,
        "",
        if others.is_empty() {
            Ok(format!("all members run {version}"))
        } else {
            Err(format!("{node} runs {version}, {}; complete the upgrade", others.join(", ")))
        },
    )
}

fn clocks(seen: &[(&str, &Seen)]) -> Finding {
    let widest = seen.iter().map(|(_, seen)| seen.apart + seen.took).max();
    let wrong: Vec<String> = seen
        .iter()
        .filter(|(_, seen)| seen.apart > CLOCKS_MAX)
        .map(|(name, seen)| format!("{name} by {} s", seen.apart.as_secs()))
        .collect();
    finding(
        Check::Clocks,
        "",
        if wrong.is_empty() {
            Ok(match widest {
                Some(widest) => format!("at most {} ms apart", widest.as_millis() + 1),
                None => "no other member to compare with".into(),
            })
        } else {
            Err(format!(
                "different from the clock of this machine: {}; synchronize all machines with NTP",
                wrong.join(", ")
            ))
        },
    )
}

fn certificate(certificate: Option<&v1::Certificate>, now: SystemTime) -> Finding {
    let found = match certificate {
        None => Ok("not used".into()),
        Some(v1::Certificate { problem, .. }) if !problem.is_empty() => {
            Err(format!("{problem}; the agent uses the previous certificate until it expires"))
        }
        Some(v1::Certificate { valid_until: 0, .. }) => {
            Ok("derived from the group key and renewed automatically".into())
        }
        Some(v1::Certificate { valid_from, valid_until, .. }) => {
            let at = |seconds: u64| UNIX_EPOCH + Duration::from_secs(seconds);
            let left = at(*valid_until).duration_since(now).unwrap_or_default();
            let whole = Duration::from_secs(valid_until.saturating_sub(*valid_from));
            let hours = left.as_secs() / 3600;
            let left_for = match hours / 24 {
                0 | 1 => format!("{hours} hours"),
                days => format!("{days} days"),
            };
            if left < whole / CERTIFICATE_SHARE {
                Err(format!(
                    "expires in {left_for}; replace the file, and the agent reads it without a restart"
                ))
            } else {
                Ok(format!("valid for another {left_for}"))
            }
        }
    };
    finding(Check::Certificate, "", found)
}

fn disk(disk: Option<&v1::Disk>) -> Finding {
    let Some(v1::Disk { directory, problem, sync_us, free_bytes }) = disk else {
        let text = "no --data-dir, so the agent does not remember its group after a restart";
        return finding(Check::Disk, "", Ok(text.into()));
    };
    let took = Duration::from_micros(*sync_us);
    let (ms, free) =
        (took.as_secs_f64() * 1000.0, format!("{} MB", grouped(free_bytes / 1_000_000)));
    let found = if !problem.is_empty() {
        Err(format!("cannot write to {directory}: {problem}"))
    } else if took > SYNC_MAX {
        Err(format!(
            "a small write to {directory} takes {ms:.0} ms; use a faster or less busy disk"
        ))
    } else if *free_bytes < FREE_BYTES_MIN {
        Err(format!("only {free} free in {directory}; make room"))
    } else {
        Ok(format!("a small write to {directory} takes {ms:.1} ms; {free} free"))
    };
    finding(Check::Disk, "", found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> SystemTime {
        UNIX_EPOCH + Duration::from_secs(seconds)
    }

    #[test]
    fn uncertain_clock_difference_is_ignored() {
        let (asked, took) = (at(1000), Duration::from_secs(2));
        for (read, least) in [(995, 5), (1000, 0), (1002, 0), (1010, 8)] {
            assert_eq!(apart(at(read), asked, took), Duration::from_secs(least), "{read}");
        }
    }

    #[test]
    fn unfinished_upgrade_is_named() {
        let status =
            v1::StatusResponse { node: "web1".into(), version: "0.2.0".into(), ..<_>::default() };
        let other = |version: &str| Seen {
            took: Duration::ZERO,
            version: version.into(),
            hears: true,
            in_group: true,
            drains: false,
            apart: Duration::ZERO,
        };
        let (new, old) = (other("0.2.0"), other("0.1.0"));
        assert!(versions(&status, &[("web2", &new)]).ok);
        let Finding { ok, text, .. } = versions(&status, &[("web2", &new), ("web3", &old)]);
        assert!(!ok);
        assert_eq!(text, "web1 runs 0.2.0, web3 0.1.0; complete the upgrade");
    }

    #[test]
    fn expiring_certificate_is_named() {
        let is_ok = |valid_from, valid_until| {
            let shown = v1::Certificate { problem: String::new(), valid_from, valid_until };
            certificate(Some(&shown), at(1000)).ok
        };
        assert!(is_ok(0, 0) && is_ok(0, 1200) && is_ok(900, 1100));
        assert!(!is_ok(0, 1100) && !is_ok(0, 999));
        let problem = v1::Certificate { problem: "no".into(), ..v1::Certificate::default() };
        assert!(!certificate(Some(&problem), at(1000)).ok);
    }

    #[test]
    fn slow_or_full_disk_is_named() {
        let is_ok = |problem: &str, sync_us, free_bytes| {
            let (directory, problem) = ("data".into(), problem.into());
            disk(Some(&v1::Disk { directory, problem, sync_us, free_bytes })).ok
        };
        assert!(is_ok("", 2000, 1 << 30) && disk(None).ok);
        assert!(!is_ok("", 2_000_000, 1 << 30) && !is_ok("", 2000, 1 << 20) && !is_ok("no", 0, 0));
    }
}
