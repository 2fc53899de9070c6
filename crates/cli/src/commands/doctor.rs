//! `roundelay doctor`: finds problems and says how to solve them.

mod certificate;

use super::calls::{self, response};
use crate::{
    failure::without_codes,
    report::{AgentStatus, Answer, Check, Finding, HoldsLine, shell_word},
};
use certificate::certificate;
use futures_util::future::join_all;
use roundelay_client::{api::v1, connection::Agent, web};
use roundelay_program::output::{DrainLine, Output, grouped};
use std::{
    process::ExitCode,
    time::{Duration, Instant, SystemTime},
};
use tokio::time::timeout;

/// The time limit for the answer of another member.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// The time limit for the agent's test of its disk.
const EXAMINE_TIMEOUT: Duration = Duration::from_secs(30);
/// With a larger difference between clocks, logs are hard to compare, and certificates may become
/// invalid.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(5);
/// A disk that needs longer to save a few bytes delays every view change.
const SYNC_MAX: Duration = Duration::from_secs(1);
/// With less free space, the data directory may soon be full.
const FREE_BYTES_MIN: u64 = 64 << 20;

/// The result of a check: a description of the healthy state, or of the problem and its remedy.
type Verdict = Result<String, String>;

/// Runs all checks and prints the results.
pub(super) async fn check_all(agent: &Agent, output: &Output) -> anyhow::Result<ExitCode> {
    let status = calls::status(agent).await?;
    let members = calls::members(agent).await?.members;
    let examined =
        timeout(EXAMINE_TIMEOUT, agent.calls.clone().examine(v1::ExamineRequest {})).await;
    let examined = response(agent, examined.map_err(|_| agent.silent())?)?;

    let failed = examined.failed_links;
    let dead_observers: Vec<Finding> = members.iter().filter_map(dead_observer).collect();
    // Observers are not probed: there may be many, and no other node depends on them.
    let others = members.into_iter().filter(|it| it.name != status.node && !it.observer);
    // A member that has left is not missing.
    let others = others.filter(|other| other.member || other.state() != v1::member::State::Left);
    let probes = join_all(others.map(async |it| (probe(&it, &status.node).await, it))).await;
    let answers: Vec<&Probe> = probes.iter().filter_map(|(probe, _)| probe.as_ref().ok()).collect();

    let shown = AgentStatus::from(status.clone());
    let group = shown.stray_problem().map_or_else(|| group(&status, &failed, &answers), Err);
    let mut findings = vec![finding(Check::Group, &status.node, group)];
    findings.extend(shown.strays.iter().map(|stray| {
        finding(Check::Member, stray.name.as_ref().unwrap_or(&stray.address), Err(stray.calls()))
    }));
    // A stray is refused at its join addresses, which the first finding explains.
    let unnamed = failed.iter().filter(|link| link.peer.is_empty() && shown.joins_other.is_none());
    findings.extend(unnamed.map(|link| {
        let text =
            format!("{} cannot join a group through this address: {}", status.node, link.reason);
        finding(Check::Member, &link.address, Err(text))
    }));
    findings.extend(probes.iter().map(|(probe, it)| reachability(it, probe, &status, &failed)));
    findings.extend(dead_observers);
    let certificate = certificate(examined.certificate.as_ref(), SystemTime::now());
    findings.extend([
        finding(Check::Versions, "", versions(&status, &answers)),
        finding(Check::Clocks, "", clocks(&answers)),
        finding(Check::Certificate, "", certificate),
        finding(Check::Disk, "", disk(examined.disk.as_ref())),
    ]);
    let holds = shown.holds.as_ref().and_then(HoldsLine::problem);
    findings.extend(holds.map(|problem| finding(Check::Holds, "", Err(problem))));

    let is_healthy = findings.iter().all(|finding| finding.ok);
    for finding in findings {
        output.report(Answer::Checked(finding)).await;
    }
    Ok(if is_healthy { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn finding(check: Check, of: &str, verdict: Verdict) -> Finding {
    let ok = verdict.is_ok();
    let text = verdict.unwrap_or_else(without_codes);
    Finding { check, of: of.to_owned(), ok, text }
}

fn group(status: &v1::StatusResponse, failed: &[v1::FailedLink], answers: &[&Probe]) -> Verdict {
    // Declaring a running member dead would divide the group.
    let is_running = |name: &String| {
        failed.iter().any(|link| link.peer == *name) || answers.iter().any(|it| it.name == *name)
    };
    let missing = status.missing.iter().filter(|it| it.member && !is_running(&it.name));
    let missing: Vec<&str> = missing.map(|it| it.name.as_str()).collect();
    if status.view == 0 && status.waiting_for.iter().any(is_running) {
        let names = status.waiting_for.join(", ");
        Err(format!("waiting for {names}; the lines below show why they are not connected"))
    } else if status.view == 0 && status.waiting_for.is_empty() {
        Err("not in a group; its log shows why".into())
    } else if status.view == 0 {
        let names = status.waiting_for.join(", ");
        let dead = dead_flag(&status.waiting_for.join(","));
        Err(format!(
            "waiting for {names}; start them. Only if this agent was in a group before, and they are switched off \
             for good: roundelay force {dead}"
        ))
    } else if !status.quorum {
        let problem = "cannot reach a majority of the group; locks and messages wait until it can";
        // `force` works only at a member, and only if none of the missing members runs.
        let is_observer = !status.through.is_empty();
        let is_cut_off = status.missing.iter().any(|it| it.member && is_running(&it.name));
        if missing.is_empty() || is_observer || is_cut_off {
            return Err(problem.into());
        }
        let names = missing.join(", ");
        let dead = dead_flag(&missing.join(","));
        Err(format!(
            "{problem}. Start {names}. Only if they are switched off for good: roundelay force {dead}"
        ))
    } else if status.changing && !missing.is_empty() {
        let names = missing.join(", ");
        let dead = dead_flag(&missing.join(","));
        Err(format!(
            "locks and messages wait until the group has removed {names}. If this lasts, too many other members have \
             restarted: start {names}. Only if they are switched off for good: roundelay force {dead}"
        ))
    } else if let Some(drain) = &status.draining {
        Err(format!("{}; start the agent again when it has left", DrainLine::from(drain.clone())))
    } else {
        Ok(format!("in the group (view {}), with a majority", status.view))
    }
}

/// The answer of a member.
#[derive(Default)]
struct Probe {
    name: String,
    took: Duration,
    version: String,
    /// Whether it is connected to the agent that `doctor` uses.
    reaches_agent: bool,
    in_group: bool,
    drains: bool,
    /// The minimum difference between its clock and the local one.
    skew: Duration,
}

/// Asks a member for its status at the address that its peers use.
async fn probe(member: &v1::Member, from: &str) -> Result<Probe, String> {
    if member.address.is_empty() {
        return Err("its address is unknown".into());
    }
    let started = Instant::now();
    let clock = SystemTime::now();
    let answer = timeout(PROBE_TIMEOUT, web::introduction(&member.address)).await;
    let answer = answer.map_err(|_| format!("no answer within {PROBE_TIMEOUT:?}"))?;
    let web::Introduction { name, version, view, connected, time, drains } =
        answer.map_err(|error| error.to_string())?;
    if name != member.name {
        return Err(format!("another agent answers there: {name}"));
    }
    let took = started.elapsed();
    let reaches_agent = connected.iter().any(|peer| peer == from);
    let skew = skew(time, clock, took);
    Ok(Probe { name, took, version, reaches_agent, in_group: view > 0, drains, skew })
}

/// The minimum difference between two clocks, given that the remote one was read at some time
/// during the call.
fn skew(read: SystemTime, asked: SystemTime, took: Duration) -> Duration {
    let ahead = read.duration_since(asked + took).unwrap_or_default();
    let behind = asked.duration_since(read).unwrap_or_default();
    ahead.max(behind)
}

fn reachability(
    member: &v1::Member,
    probe: &Result<Probe, String>,
    status: &v1::StatusResponse,
    failed: &[v1::FailedLink],
) -> Finding {
    let v1::Member { name, address, .. } = member;
    let from = &status.node;
    let failed = failed.iter().find(|link| link.peer == *name).map(|link| link.reason.as_str());
    let is_gone = status.view > 0 && !member.member && member.state() != v1::member::State::Up;
    let waits_for_others = !status.waiting_for.is_empty() && !status.waiting_for.contains(name);
    let found = match (probe, failed) {
        _ if is_gone => {
            let why = match (failed, probe) {
                (Some(reason), _) => reason,
                (None, Err(reason)) => reason.as_str(),
                (None, Ok(_)) => "it responds, but is not in the group",
            };
            let forget = forget_command(name);
            Err(format!(
                "gone; the group works without it ({why}). Start it, or check the network. If it is not coming \
                 back: {forget}"
            ))
        }
        (_, Some(reason)) => Err(format!("{from} cannot connect to it at {address}: {reason}")),
        (Err(why), _) if address.is_empty() => Err(format!("not reachable: {why}")),
        (Err(why), _) => Err(format!(
            "not reachable at {address}: {why}; check that it is running and that no firewall blocks the port"
        )),
        (Ok(probe), _) if probe.drains => Err(
            "draining: it leaves when its commands have ended; restart no other member until it is back".into(),
        ),
        // An observer has no links to most members.
        (Ok(_), _) if !status.through.is_empty() => Ok(format!("reachable at {address}")),
        // A restarted agent that waits for other members cannot join before they are back.
        (Ok(probe), _) if probe.in_group && waits_for_others => Ok(format!("reachable at {address}")),
        (Ok(probe), _) if status.view == 0 && probe.in_group => {
            Err(format!("in a group without {from}; the log of {from} shows how it can join"))
        }
        (Ok(_), _) if member.state() != v1::member::State::Up => Err(format!(
            "responds at {address}, but has no connection to {from}; the logs of both may show why"
        )),
        (Ok(probe), _) if !probe.reaches_agent => Err(format!(
            "responds at {address}, but cannot reach {from}; make sure that it can connect to the --listen or \
             --advertise address of {from}"
        )),
        (Ok(_), _) if !member.member => {
            Err(format!("responds at {address}, but is not in the group"))
        }
        (Ok(probe), _) => {
            let ms = probe.took.as_secs_f64() * 1000.0;
            Ok(format!("reachable at {address} in {ms:.1} ms, and can reach {from}"))
        }
    };
    finding(Check::Member, name, found)
}

fn dead_observer(member: &v1::Member) -> Option<Finding> {
    let v1::Member { name, address, observer, .. } = member;
    (*observer && member.state() == v1::member::State::Down).then(|| {
        let forget = forget_command(name);
        let text = format!(
            "gone; this observer was last at {address}. Start it, or check the network. If it is not coming back: \
             {forget}"
        );
        finding(Check::Member, name, Err(text))
    })
}

/// The command that removes a node from the member list.
fn forget_command(name: &str) -> String {
    let separator = if name.starts_with('-') { "-- " } else { "" };
    format!("roundelay forget {separator}{}", shell_word(name))
}

/// The flag of `roundelay force` for a list of names.
fn dead_flag(names: &str) -> String {
    let separator = if names.starts_with('-') { '=' } else { ' ' };
    format!("--dead{separator}{}", shell_word(names))
}

fn versions(status: &v1::StatusResponse, answers: &[&Probe]) -> Verdict {
    let node = &status.node;
    let version = &status.version;
    let others = answers.iter().filter(|it| it.version != *version);
    let others: Vec<String> = others.map(|it| format!("{} {}", it.name, it.version)).collect();
    if others.is_empty() {
        Ok(format!("all members run {version}"))
    } else {
        Err(format!("{node} runs {version}, {}; complete the upgrade", others.join(", ")))
    }
}

fn clocks(answers: &[&Probe]) -> Verdict {
    let wrong = answers.iter().filter(|it| it.skew > CLOCK_SKEW_MAX);
    let wrong: Vec<_> = wrong.map(|it| format!("{} by {} s", it.name, it.skew.as_secs())).collect();
    match answers.iter().map(|it| it.skew + it.took).max() {
        None => Ok("no other member to compare with".into()),
        Some(max) if wrong.is_empty() => Ok(format!("at most {} ms apart", max.as_millis() + 1)),
        Some(_) => Err(format!(
            "different from the clock of this machine: {}; synchronize all machines with NTP",
            wrong.join(", ")
        )),
    }
}

fn disk(disk: Option<&v1::Disk>) -> Verdict {
    let Some(v1::Disk { directory, problem, sync_us, free_bytes }) = disk else {
        return Ok("no --data-dir, so the agent does not remember its group after a restart".into());
    };
    let took = Duration::from_micros(*sync_us);
    let ms = took.as_secs_f64() * 1000.0;
    let free = format!("{} MB", grouped(free_bytes / 1_000_000));
    if !problem.is_empty() {
        Err(format!("cannot write to {directory}: {problem}"))
    } else if took > SYNC_MAX {
        let remedy = "use a faster or less busy disk";
        Err(format!("a small write to {directory} takes {ms:.0} ms; {remedy}"))
    } else if *free_bytes < FREE_BYTES_MIN {
        Err(format!("only {free} free in {directory}; make room"))
    } else {
        Ok(format!("a small write to {directory} takes {ms:.1} ms; {free} free"))
    }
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

    #[test]
    fn unfinished_upgrade_is_named() {
        let status =
            v1::StatusResponse { node: "web1".into(), version: "0.2.0".into(), ..<_>::default() };
        let other = |name: &str, version: &str| Probe {
            name: name.into(),
            version: version.into(),
            ..<_>::default()
        };
        let new = other("web2", "0.2.0");
        let old = other("web3", "0.1.0");
        assert!(versions(&status, &[&new]).is_ok());
        let text = versions(&status, &[&new, &old]).unwrap_err();
        assert_eq!(text, "web1 runs 0.2.0, web3 0.1.0; complete the upgrade");
    }

    #[test]
    fn slow_or_full_disk_is_named() {
        let is_ok = |problem: &str, sync_us, free_bytes| {
            let directory = "data".into();
            let problem = problem.into();
            disk(Some(&v1::Disk { directory, problem, sync_us, free_bytes })).is_ok()
        };
        assert!(is_ok("", 2000, 1 << 30) && disk(None).is_ok());
        assert!(!is_ok("", 2_000_000, 1 << 30) && !is_ok("", 2000, 1 << 20) && !is_ok("no", 0, 0));
    }
}
