//! Checks whether the agent and the other nodes can reach each other.

use super::{
    evidence::{Evidence, Facts, Probes, has_refused_link, last_voters},
    finding::{Check, LINES_MAX, finding, is_problem},
    fleet,
    probe::{Failure, Probe, probe},
};
use futures_util::future::join_all;
use roundelay::roles::SIZE_MIN;
use roundelay_client::{
    api::v1::{self, Finding, Severity},
    description::{observed, observed_at},
};
use roundelay_program::output::{OtherGroup, counted, first_names, shell_word};

/// The most nodes outside the view that are probed.
const OUTSIDERS_MAX: usize = 64;
const START: &str = "Start it, or check the network";

pub(super) async fn probe_all(facts: &Facts) -> Probes {
    let Facts { status, list, examined, sample, inspector, .. } = facts;
    let works = status.quorum && !status.changing;
    let last_voters = if works { Vec::new() } else { last_voters(examined) };

    let mut chosen = choose(&list.members, &status.node, &last_voters);
    chosen.extend(sample);
    // Only a probe shows whether the key is the reason for a refusal.
    let unprobed = list.members.iter().filter(|node| node.absent || is_dead_observer(node));
    let refused = unprobed.filter(|node| has_refused_link(examined, &node.name));
    let refused: Vec<_> = refused.filter(|it| !chosen.contains(it)).take(OUTSIDERS_MAX).collect();
    chosen.extend(refused);
    if status.quorum {
        chosen.extend(fleet::awaited_observers(list).filter(|node| node.name != status.node));
    }

    let probes = chosen.into_iter().map(async |node| {
        let credentials = inspector.as_ref().and_then(|it| it.credentials.clone());
        let mut probed = probe(&node.name, &node.address, credentials).await;
        if let (Ok(answer), Some(inspector)) = (&mut probed, inspector)
            && (answer.in_group || (answer.observes && status.quorum))
        {
            inspector.inspect(&node.address, answer).await;
        }
        (node.name.clone(), probed)
    });
    join_all(probes).await.into_iter().collect()
}

/// Returns the finding about a node, unless the group does not depend on it.
pub(super) fn check(node: &v1::Member, evidence: &Evidence<'_>) -> Option<Finding> {
    match evidence.probes.get(&node.name) {
        _ if evidence.is_merely_absent(node) => None,
        // The finding about the versions covers it.
        None if evidence.has_other_protocol(&node.name) => None,
        // A link lasts until its own key is removed. The finding about the keys covers such a member.
        Some(Err(Failure::Distrusted(_)))
            if node.state() == v1::member::State::Up && evidence.refusal(&node.name).is_none() =>
        {
            None
        }
        Some(_) if is_dead_observer(node) && evidence.is_refused(&node.name) => {
            Some(dead_observer(node, evidence))
        }
        // The finding about the size covers an observer that should be a member.
        Some(_) if node.observer && !node.member && evidence.status.quorum => None,
        // The finding about its fitness says why it is no member.
        Some(Ok(Probe { examined: Some(Ok(examined)), .. }))
            if examined.unfit.is_some() && !node.member && evidence.status.quorum =>
        {
            None
        }
        Some(probe) => Some(reachability(node, probe, evidence)),
        None if node.name != evidence.status.node && is_expected(node) => {
            Some(outsider(node, evidence))
        }
        None => is_dead_observer(node).then(|| dead_observer(node, evidence)),
    }
}

/// Reports the members that have stopped and not returned. That is part of every restart, so it is never a problem.
pub(super) fn absent(evidence: &Evidence<'_>) -> Vec<Finding> {
    // Without a majority, the first finding says which machines to start.
    let absent =
        evidence.nodes.iter().filter(|it| evidence.status.quorum && evidence.is_merely_absent(it));
    let absent = absent.filter(|it| !evidence.has_other_protocol(&it.name));
    let members = evidence.members().count();

    let report = |v1::Member { name, .. }: &v1::Member| {
        let remedy = remedy_for_absent(name, "Start it", evidence);

        let (severity, observation) = if members < SIZE_MIN {
            let members = counted(members, "member");
            (Severity::Warning, format!("absent, so the group has only {members}"))
        } else {
            (Severity::Good, format!("absent; {}", effect_of_absence(evidence.status)))
        };
        let why = evidence.refusal(name).map_or_default(|why| format!(" ({why})"));

        Check::Member.finds(name, severity, observed(observation + &why).with_remedy(remedy))
    };
    absent.map(report).collect()
}

/// Says what the absence of a former member means. A group that waits for others does not work.
fn effect_of_absence(status: &v1::StatusResponse) -> &'static str {
    if status.quorum && !status.changing {
        "the group works without it"
    } else {
        "the group has removed it"
    }
}

/// Replaces long runs of findings about nodes by one line each.
pub(super) fn condense(mut findings: Vec<Finding>) -> Vec<Finding> {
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
        let subject = counted(healthy, "member");
        findings.insert(0, finding(Check::Member, &subject, Ok(observed("reachable"))));
    }
    if !hidden.is_empty() {
        let names = first_names(&hidden);
        let hint = "`roundelay doctor --all` explains each";
        let problem = match hidden.len() {
            // A single name would not do as a headline.
            1 => observed(format!("{names}; {hint}")),
            _ => observed(names).with_hint(hint),
        };

        let subject = counted(hidden.len(), "further agent");
        findings.push(finding(Check::Member, &subject, Err(problem)));
    }
    findings
}

/// Reports the strays that call this agent, and the join addresses that refuse it.
pub(super) fn other_groups(status: &v1::StatusResponse, failed: &[v1::FailedLink]) -> Vec<Finding> {
    let strays = status.strays.iter().cloned().map(OtherGroup::from).map(|stray| {
        let name = stray.name.as_ref().unwrap_or(&stray.address);
        finding(Check::Member, name, Err(stray.calls()))
    });

    // A stray is refused at its join addresses, which the first finding explains.
    let unnamed = failed.iter().filter(|link| link.peer.is_empty() && status.joins_other.is_none());
    let refusals = unnamed.map(|link| {
        let problem = observed(format!("{} cannot join a group through this address", status.node));
        finding(Check::Member, &link.address, Err(problem.quoting(&link.reason)))
    });
    strays.chain(refusals).collect()
}

/// Returns the nodes to probe.
fn choose<'a>(nodes: &'a [v1::Member], own: &str, last_voters: &[String]) -> Vec<&'a v1::Member> {
    let others = nodes.iter().filter(|node| node.name != own);
    let (mut chosen, outsiders): (Vec<_>, Vec<_>) =
        others.partition(|node| node.member || last_voters.contains(&node.name));

    chosen.extend(outsiders.into_iter().filter(|node| is_expected(node)).take(OUTSIDERS_MAX));
    chosen
}

/// No other node depends on an observer, and a node that has left or was replaced is not missing.
fn is_expected(node: &v1::Member) -> bool {
    !(node.observer || node.dispensable || node.state() == v1::member::State::Left)
}

fn reachability(
    member: &v1::Member,
    probe: &Result<Probe, Failure>,
    evidence: &Evidence<'_>,
) -> Finding {
    let v1::Member { name, address, .. } = member;
    let status = evidence.status;
    let from = &status.node;
    let is_gone = status.view > 0 && !member.member && member.state() != v1::member::State::Up;
    let waits_for_others = !status.waiting_for.is_empty() && !status.waiting_for.contains(name);

    let reachable = |rest: &str| observed_at(address, |at| format!("reachable at {at}{rest}"));
    let responds_but =
        |fault: &str| observed_at(address, |at| format!("responds at {at}, but {fault}"));
    let cannot_connect = |reason: &str| {
        observed_at(address, |at| format!("{from} cannot connect to it at {at}")).quoting(reason)
    };
    let outside = || {
        responds_but("is not in the group")
            .with_hint("`roundelay doctor` on that machine shows why")
    };

    let found = match (probe.as_ref().map_err(Failure::text), evidence.refusal(name)) {
        (Ok(_), None) if is_gone => Err(outside()),
        (Err(why), refusal) if is_gone => {
            let why = refusal.unwrap_or(why);
            Err(observed(format!("gone; {} ({why})", effect_of_absence(status)))
                .with_remedy(remedy_for_absent(name, START, evidence)))
        }
        (Err(why), refusal) if evidence.is_distrusted(name) => {
            Err(cannot_connect(refusal.unwrap_or(why)).with_remedy(evidence.distrust().remedy))
        }
        (_, Some(reason)) => Err(cannot_connect(reason)),
        (Err(why), _) if address.is_empty() => Err(observed(format!("not reachable: {why}"))),
        (Err(why), _) if probe.as_ref().is_err_and(Failure::is_of_dns) => {
            Err(observed(format!("{from} cannot resolve {address}: {why}"))
                .with_hint("repair DNS, or correct that name"))
        }
        (Err(why), _) => Err(observed_at(address, |at| format!("not reachable at {at}: {why}"))
            .with_hint("check that it is running and that no firewall blocks the port")),
        (Ok(probe), _) if probe.drains => {
            Err(observed("draining: it exits when its commands have ended")
                .with_hint("restart no other member until it is back"))
        }
        // An observer has no links to most members.
        (Ok(_), _) if evidence.is_observer() => Ok(reachable("")),
        // A restarted agent that waits for other members cannot join before they are back.
        (Ok(probe), _) if probe.in_group && waits_for_others => Ok(reachable("")),
        (Ok(probe), _) if status.view == 0 && probe.in_group => {
            Err(observed(format!("in a group without {from}"))
                .with_hint(format!("the log of {from} shows how it can join")))
        }
        (Ok(_), _) if member.state() != v1::member::State::Up => {
            Err(responds_but(&format!("has no connection to {from}"))
                .with_hint("the logs of both may show why"))
        }
        (Ok(probe), _) if !probe.reaches(from) => {
            let hint = format!(
                "make sure that it can connect to the --listen or --advertise address of {from}"
            );
            Err(responds_but(&format!("cannot reach {from}")).with_hint(hint))
        }
        // The first finding says why there is no group.
        (Ok(_), _) if status.view == 0 => Ok(reachable(", and not a member either")),
        (Ok(_), _) if !member.member => Err(outside()),
        (Ok(probe), _) => {
            let ms = probe.took.as_secs_f64() * 1000.0;
            Ok(reachable(&format!(" in {ms:.1} ms, and can reach {from}")))
        }
    };
    finding(Check::Member, name, found)
}

/// Reports a node outside the view without a probe.
fn outsider(node: &v1::Member, evidence: &Evidence<'_>) -> Finding {
    let problem = if node.state() == v1::member::State::Up {
        observed("running, but not in the group").with_hint("its log shows why")
    } else {
        observed("not connected").with_remedy(remedy_for_absent(&node.name, START, evidence))
    };
    finding(Check::Member, &node.name, Err(problem))
}

fn is_dead_observer(node: &v1::Member) -> bool {
    node.observer && !node.member && !node.dispensable && node.state() == v1::member::State::Down
}

fn dead_observer(
    v1::Member { name, address, .. }: &v1::Member,
    evidence: &Evidence<'_>,
) -> Finding {
    let mut gone = observed_at(address, |at| format!("gone; this observer was last at {at}"));
    if let Some(reason) = evidence.refusal(name) {
        gone = gone.quoting(reason);
    }
    finding(Check::Member, name, Err(gone.with_remedy(remedy_for_absent(name, START, evidence))))
}

/// Says how to bring a node back. The advice to `start` it applies only if no agent shows at its address.
fn remedy_for_absent(name: &str, start: &str, evidence: &Evidence<'_>) -> String {
    let advice = if evidence.is_distrusted(name) {
        evidence.distrust().remedy
    } else if evidence.is_refused(name) {
        "Run `roundelay doctor` there to see why it cannot join"
    } else if let Some(Err(Failure::Unidentified(_))) = evidence.probes.get(name) {
        "Resume or restart its agent if that hangs; otherwise check the network and its MTU"
    } else {
        start
    };

    // Each of these lets the node return, with whatever data it has.
    let advice = evidence.advise_start(advice);
    format!("{advice}. If it is not coming back: {}", forget_command(name))
}

/// The command that removes a node from the member list.
fn forget_command(name: &str) -> String {
    let separator = if name.starts_with('-') { "-- " } else { "" };
    format!("roundelay forget {separator}{}", shell_word(name))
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

        let probed = choose(&nodes, "web499", &[]);
        assert_eq!(probed.iter().filter(|node| node.member).count(), 6);
        assert_eq!(probed.len(), 6 + OUTSIDERS_MAX);
    }

    #[test]
    fn many_findings_are_condensed() {
        let subjects = |healthy: usize, problems: usize| {
            let verdict =
                |index| if index < healthy { Ok(observed("")) } else { Err(observed("")) };
            let about = |index: usize| finding(Check::Member, &index.to_string(), verdict(index));
            let findings = condense((0..healthy + problems).map(about).collect());
            findings.into_iter().map(|finding| finding.of).collect::<Vec<_>>().join(",")
        };

        assert_eq!(subjects(2, 1), "0,1,2");
        assert_eq!(subjects(40, 100), "40 members,40,41,42,43,44,45,46,93 further agents");
    }
}
