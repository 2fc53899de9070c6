//! Finds the faults that explain other findings: another protocol, no majority, a machine that reaches nobody, and two
//! nodes without a connection. The finding about such a cause comes first.
//! The others keep their severity, and lose their remedies.

use super::{
    evidence::Evidence,
    finding::{Check, finding, is_problem},
    majority::CHECK_THIS_MACHINE,
    probe::Failure,
};
use roundelay::{Mismatch, PROTOCOL};
use roundelay_client::{
    api::v1::{self, Finding, Severity},
    description::{Description, observed, observed_at},
};
use roundelay_program::output::first_names;
use std::{cmp::Reverse, collections::BTreeSet};

pub(super) struct Causes<'a> {
    evidence: &'a Evidence<'a>,
    pairs: BTreeSet<[&'a str; 2]>,
    /// Whether a missing connection keeps the agent out of a working group.
    is_shut_out: bool,
    /// Whether the agent has a majority by itself, and reaches none of several other machines.
    is_alone: bool,
    /// Whether neither the agent nor any member that answers has a majority.
    lacks_majority: bool,
}

/// Sorts findings for a screen: first those that explain others, then the most severe ones.
pub fn sort_by_urgency(findings: &mut [Finding]) {
    let causes: BTreeSet<String> = findings.iter().map(|finding| finding.cause.clone()).collect();
    findings.sort_by_key(|it| Reverse((causes.contains(&it.subject), it.severity)));
}

/// Replaces the remedy for a problem of a job, because `cause` keeps it from running.
pub(crate) fn explain_job(finding: &mut v1::JobFinding, cause: &str) {
    let explained = Description::from(finding.clone()).with_remedy(cause);
    *finding =
        v1::JobFinding { warning: finding.warning, overdue: finding.overdue, ..explained.into() };
}

impl<'a> Causes<'a> {
    pub(super) fn find(evidence: &'a Evidence<'a>) -> Self {
        let status = evidence.status;
        let pairs = evidence.unconnected_pairs();
        let is_in_pair = pairs.iter().flatten().any(|name| *name == status.node);

        let is_stopped =
            !status.quorum && status.joins_other.is_none() && evidence.members().next().is_some();
        let group_works = evidence.answers().any(|answer| answer.has_quorum);

        Self {
            evidence,
            pairs,
            is_shut_out: is_stopped && group_works && is_in_pair,
            is_alone: status.quorum && evidence.is_isolated(),
            lacks_majority: is_stopped && !group_works,
        }
    }

    /// Returns the findings about the agent's place in its group and about the network.
    pub(super) fn leading_findings(&self) -> Vec<Finding> {
        let group = finding(Check::Group, &self.evidence.status.node, self.evidence.verdict());
        let Some(protocols) = self.protocols() else { return self.with_network(group) };
        let protocols = finding(Check::Versions, "", Err(protocols));

        if self.waits_for_upgrade() {
            let waiting = observed("locks and ordered messages wait for the upgrade");
            let group = refer(group, waiting, &protocols.subject);
            return vec![protocols, group];
        }
        [vec![protocols], self.with_network(group)].concat()
    }

    /// Adds the finding about the network, if there is one.
    fn with_network(&self, group: Finding) -> Vec<Finding> {
        let Some(network) = self.network() else { return vec![group] };
        let network = Check::Network.finds("", Severity::Warning, network);

        if self.is_shut_out {
            let cut_off = observed("cut off from its group, so locks and ordered messages wait");
            let group = refer(group, cut_off, &network.subject);
            vec![network, group]
        } else {
            vec![group, network]
        }
    }

    /// Makes the finding about a node point to its cause, if it has one.
    pub(super) fn explain_node(&self, node: &v1::Member, finding: Finding) -> Finding {
        let Some(cause) = self.cause_for(node).filter(|_| is_problem(&finding)) else {
            return finding;
        };

        let address = &node.address;
        let observation = match self.evidence.probes.get(&node.name) {
            Some(Ok(probe)) if !probe.in_group => {
                observed_at(address, |at| format!("responds at {at}, but is not in the group"))
            }
            Some(Ok(_) | Err(Failure::Distrusted(_))) => observed_at(address, |at| {
                format!("responds at {at}, but cannot work with this agent")
            }),
            Some(Err(Failure::Unidentified(_))) if self.evidence.has_other_protocol(&node.name) => {
                observed_at(address, |at| {
                    format!("responds at {at}, but cannot work with this agent")
                })
            }
            Some(Err(why)) if !address.is_empty() => {
                observed_at(address, |at| format!("not reachable at {at}: {}", why.text()))
            }
            Some(Err(_)) | None => observed("not connected"),
        };
        refer(finding, observation, cause)
    }

    /// Without a majority, the members cannot change.
    pub(super) fn explain_size(&self, finding: Finding) -> Finding {
        if self.lacks_majority && finding.check == Check::Size.name() {
            let observation = observed(&finding.observation);
            return refer(finding, observation, &self.evidence.status.node);
        }
        finding
    }

    /// The usual remedies for an agent that cannot work, such as `force` and `join`, are wrong during an upgrade.
    fn waits_for_upgrade(&self) -> bool {
        let evidence = self.evidence;
        let status = evidence.status;

        // A refused observer does not explain why the members have lost their majority.
        let lacks_member = evidence.members().any(|member| evidence.has_other_protocol(member));
        let lacks_group = evidence.members().next().is_none();
        let is_stopped = !status.quorum || status.changing;
        status.joins_other.is_some() || (is_stopped && (lacks_member || lacks_group))
    }

    /// Names the agents with another protocol, and their versions.
    fn protocols(&self) -> Option<Description> {
        let Evidence { status, mismatches, .. } = self.evidence;
        let describe = |other: &Mismatch| {
            format!("{} {} (protocol {})", other.name(), other.version(), other.protocol())
        };
        let others: Vec<String> = mismatches.iter().map(describe).collect();

        (!others.is_empty()).then(|| {
            let own = format!("{} runs {} (protocol {PROTOCOL})", status.node, status.version);
            observed(format!("{own}, {}", first_names(&others)))
                .with_detail("agents with different protocols form no group")
                .with_remedy(Mismatch::REMEDY)
        })
    }

    fn network(&self) -> Option<Description> {
        if self.is_alone {
            let start = self.evidence.advise_start("Start the others if they are down");
            return Some(observed("this machine reaches no other one").with_remedy(format!(
                "{CHECK_THIS_MACHINE}. {start}. Only if none of them is coming back: roundelay forget --dead"
            )));
        }

        let pairs: Vec<String> =
            self.pairs.iter().map(|[one, other]| format!("between {one} and {other}")).collect();
        (!pairs.is_empty()).then(|| {
            observed(format!("no connection {}", first_names(&pairs))).with_remedy(
                "These agents run, but every member must reach every other. Check the firewalls and routes between \
                 them, and their --advertise addresses",
            )
        })
    }

    /// Returns the subject of the finding that explains the trouble with a node.
    fn cause_for(&self, node: &v1::Member) -> Option<&str> {
        let name = node.name.as_str();
        let evidence = self.evidence;
        if evidence.has_other_protocol(name) {
            return Some(Check::Versions.name());
        }

        let has_own_fault = match evidence.probes.get(name) {
            Some(Ok(probe)) => probe.drains,
            Some(Err(why)) => matches!(why, Failure::Stranger(_) | Failure::Distrusted(_)),
            None => false,
        };
        if has_own_fault || evidence.refusal(name).is_some() {
            return None;
        }

        let is_in_pair = self.pairs.iter().any(|pair| pair.contains(&name));
        let is_running = evidence.is_running(name);
        if self.is_alone || is_in_pair || (self.is_shut_out && is_running) {
            // The finding about another protocol takes the place of that about the network.
            evidence.mismatches.is_empty().then_some(Check::Network.name())
        } else {
            // The loss of other members does not explain that of an observer.
            let is_related = !node.observer || evidence.is_isolated();
            (self.lacks_majority && !is_running && is_related).then_some(&evidence.status.node)
        }
    }
}

/// Rewrites a finding, so that it points to the finding about `cause` for a remedy.
fn refer(finding: Finding, observation: Description, cause: &str) -> Finding {
    let description = observation.with_hint(format!("see \"{cause}\" above"));
    description.applied_to(Finding { cause: cause.into(), ..finding })
}

#[cfg(test)]
mod tests;
