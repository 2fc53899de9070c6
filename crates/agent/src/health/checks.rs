//! Finds problems, and says how to solve them.

use super::{
    certificate::certificate,
    data,
    finding::{Check, Verdict, finding, is_problem},
    fleet, jobs, locks,
    majority::Evidence,
    probe::{Probe, probe},
    summary::is_observer,
};
use futures_util::future::join_all;
use roundelay_client::api::v1::{self, Finding, Severity};
use roundelay_program::output::{
    OtherGroup, counted, first_names, grouped, holds_problem, shell_word,
};
use std::time::{Duration, SystemTime};

/// The most nodes outside the view that are probed.
const OUTSIDERS_MAX: usize = 64;
/// The most lines about healthy nodes, and the most about problems, without `--all`.
const LINES_MAX: usize = 7;
/// With a larger difference between clocks, logs are hard to compare, and certificates may become
/// invalid.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(5);
/// A disk that needs longer to save a few bytes delays every view change.
const SYNC_MAX: Duration = Duration::from_secs(1);
/// With less free space, the data directory may soon be full.
const FREE_BYTES_MIN: u64 = 64 << 20;

/// The answers of one agent, from which the checks start.
#[derive(Debug)]
pub struct Facts {
    pub status: v1::StatusResponse,
    pub list: v1::MembersResponse,
    pub examined: v1::ExamineResponse,
    /// The jobs, or the reason why they are unknown.
    pub jobs: Result<Vec<v1::JobInfo>, String>,
    /// The locks that are stuck, each with the reason.
    pub stuck: Vec<(String, String)>,
}

/// Probes the other members, and runs all checks. A brief result fits a screen, whatever the number of agents.
pub async fn check_all(facts: &Facts, is_brief: bool) -> Vec<Finding> {
    let Facts { status, list, examined, jobs, stuck } = facts;
    let failed = &examined.failed_links;

    let last_members = if status.quorum { &[][..] } else { &examined.last_members };
    let (probed, unprobed) = choose(&list.members, &status.node, last_members);
    let probes = probed.into_iter().map(async |it| (probe(it, &status.node).await, it));
    let probes = join_all(probes).await;
    let answers: Vec<&Probe> = probes.iter().filter_map(|(probe, _)| probe.as_ref().ok()).collect();

    let evidence = Evidence { status, nodes: &list.members, examined, answers: &answers };
    let mut findings = vec![finding(Check::Group, &status.node, evidence.verdict())];
    findings.extend(other_groups(status, failed));

    let mut nodes: Vec<Finding> =
        probes.iter().map(|(probe, it)| reachability(it, probe, status, failed)).collect();
    nodes.extend(unprobed.into_iter().map(outsider));
    nodes.extend(list.members.iter().filter_map(dead_observer));
    findings.extend(if is_brief { condense(nodes) } else { nodes });
    findings.extend(fleet::check(list));

    let certificate = certificate(examined.certificate.as_ref(), SystemTime::now());
    findings.extend([
        finding(Check::Versions, "", versions(status, &answers)),
        finding(Check::Clocks, "", clocks(&answers)),
        finding(Check::Certificate, "", certificate),
        finding(Check::Disk, "", disk(examined.disk.as_ref())),
    ]);
    findings.extend(data::check(status, examined));
    let holds = status.holds.as_ref().and_then(|holds| holds_problem(holds.off, &holds.old_member));
    findings.extend(holds.map(|problem| finding(Check::Holds, "", Err(problem))));
    let lease = locks::ignored_lease(examined.lease_ms, status.lease_ms);
    findings.extend(lease.map(|text| Check::Lease.finds("", Severity::Warning, text)));

    // Without a majority, the records may be old, and the first finding explains why jobs do not run.
    if status.quorum {
        findings.extend(jobs::check(jobs, is_brief.then_some(LINES_MAX)));
        findings.extend(locks::check(stuck, is_brief.then_some(LINES_MAX)));
    }
    findings
}

/// Returns the nodes to probe, and the nodes outside the view that are too many for that.
fn choose<'a>(
    nodes: &'a [v1::Member],
    own: &str,
    last_members: &[String],
) -> (Vec<&'a v1::Member>, Vec<&'a v1::Member>) {
    let is_member = |node: &v1::Member| node.member || last_members.contains(&node.name);
    // No other node depends on an observer, and a node that has left or was replaced is not missing.
    let is_expected = |node: &&v1::Member| {
        is_member(node)
            || !(node.observer || node.dispensable || node.state() == v1::member::State::Left)
    };

    let mut outsiders = 0;
    nodes.iter().filter(|node| node.name != own).filter(is_expected).partition(|node| {
        outsiders += usize::from(!is_member(node));
        is_member(node) || outsiders <= OUTSIDERS_MAX
    })
}

/// Replaces long runs of findings about nodes by one line each.
fn condense(mut findings: Vec<Finding>) -> Vec<Finding> {
    let healthy = findings.iter().filter(|finding| !is_problem(finding)).count();
    if healthy > LINES_MAX {
        findings.retain(is_problem);
    }

    let mut problems = 0;
    let is_hidden = |finding: &mut Finding| {
        problems += usize::from(is_problem(finding));
        is_problem(finding) && problems > LINES_MAX
    };
    let hidden: Vec<String> = findings.extract_if(.., is_hidden).map(|it| it.of).collect();

    if healthy > LINES_MAX {
        findings
            .insert(0, finding(Check::Member, &counted(healthy, "member"), Ok("reachable".into())));
    }
    if !hidden.is_empty() {
        let text = format!("{}; `roundelay doctor --all` explains each", first_names(&hidden));
        findings.push(finding(Check::Member, &counted(hidden.len(), "further agent"), Err(text)));
    }
    findings
}

/// Reports the strays that call this agent, and the join addresses that refuse it.
fn other_groups(status: &v1::StatusResponse, failed: &[v1::FailedLink]) -> Vec<Finding> {
    let strays = status.strays.iter().cloned().map(OtherGroup::from).map(|stray| {
        finding(Check::Member, stray.name.as_ref().unwrap_or(&stray.address), Err(stray.calls()))
    });

    // A stray is refused at its join addresses, which the first finding explains.
    let unnamed = failed.iter().filter(|link| link.peer.is_empty() && status.joins_other.is_none());
    let refusals = unnamed.map(|link| {
        let text =
            format!("{} cannot join a group through this address: {}", status.node, link.reason);
        finding(Check::Member, &link.address, Err(text))
    });
    strays.chain(refusals).collect()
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
            let effect = if status.quorum { "works without it" } else { "has removed it" };
            Err(format!(
                "gone; the group {effect} ({why}). Start it, or check the network. If it is not coming \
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
        (Ok(_), _) if is_observer(status) => Ok(format!("reachable at {address}")),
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
        // The first finding says why there is no group.
        (Ok(_), _) if status.view == 0 => {
            Ok(format!("reachable at {address}, and not a member either"))
        }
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

/// Reports a node outside the view without a probe.
fn outsider(node: &v1::Member) -> Finding {
    let text = if node.state() == v1::member::State::Up {
        "running, but not in the group; its log shows why".into()
    } else {
        let forget = forget_command(&node.name);
        format!("not connected. Start it, or check the network. If it is not coming back: {forget}")
    };
    finding(Check::Member, &node.name, Err(text))
}

fn dead_observer(member: &v1::Member) -> Option<Finding> {
    let v1::Member { name, address, observer, dispensable, .. } = member;
    (*observer && !dispensable && member.state() == v1::member::State::Down).then(|| {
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
    let Some(v1::Disk { directory, problem, sync_us, free_bytes, .. }) = disk else {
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

    #[test]
    fn few_nodes_of_a_fleet_are_probed() {
        let node = |index: usize| v1::Member {
            name: format!("web{index}"),
            member: index >= 493,
            observer: index < 300,
            ..<_>::default()
        };
        let nodes: Vec<v1::Member> = (0..500).map(node).collect();

        let (probed, unprobed) = choose(&nodes, "web499", &[]);
        assert_eq!(probed.iter().filter(|node| node.member).count(), 6);
        assert_eq!((probed.len(), unprobed.len()), (6 + OUTSIDERS_MAX, 193 - OUTSIDERS_MAX));
    }

    #[test]
    fn many_findings_are_condensed() {
        let subjects = |healthy: usize, problems: usize| {
            let verdict =
                |index| if index < healthy { Ok(String::new()) } else { Err(String::new()) };
            let about = |index: usize| finding(Check::Member, &index.to_string(), verdict(index));
            let findings = condense((0..healthy + problems).map(about).collect());
            findings.into_iter().map(|finding| finding.of).collect::<Vec<_>>().join(",")
        };

        assert_eq!(subjects(2, 1), "0,1,2");
        assert_eq!(subjects(40, 100), "40 members,40,41,42,43,44,45,46,93 further agents");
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
            disk(Some(&v1::Disk { directory, problem, sync_us, free_bytes, ..<_>::default() }))
                .is_ok()
        };
        assert!(is_ok("", 2000, 1 << 30) && disk(None).is_ok());
        assert!(!is_ok("", 2_000_000, 1 << 30) && !is_ok("", 2000, 1 << 20) && !is_ok("no", 0, 0));
    }
}
