//! Collects the facts that the checks of `health` start from.

use super::Service;
use crate::health::{Depth, Facts, Inspector, causes::explain_job, last_voters, subscribers};
use roundelay::LockName;
use roundelay_agent_core::readiness::Need;
use roundelay_client::{
    api::v1::{self, agent_server::Agent as _},
    description::{Description, observed},
};
use roundelay_program::node::storage;
use std::ops::Bound;
use tonic::Request;

const NO_MAJORITY: &str =
    "This agent has no majority, so that may be out of date; `roundelay doctor` says what to do";

impl Service {
    /// Reads the facts about this machine and its group.
    pub(super) async fn facts(self) -> Facts {
        let mut facts = self.local_facts().await;
        Box::pin(self.calls.group.weigh_other_groups(&mut facts.status)).await;
        let status = &facts.status;

        let lacks_member = status.observer && status.through.is_empty();
        facts.list =
            if lacks_member { self.listed_without_member().await } else { self.listed().await };
        facts.machines = facts.list.members.len();
        (facts.examined, facts.better_informed) =
            self.calls.examiner.add_group(facts.examined, status.changing).await;
        facts.last_view = self.calls.node.last_view().await.map_or(0, |last| last.number);

        if status.quorum {
            let answer = self.jobs(Request::new(v1::JobsRequest::default())).await;
            facts.jobs =
                answer.map(|it| it.into_inner().jobs).map_err(|error| error.message().into());
        } else {
            self.add_last_voters(&mut facts.list.members, &last_voters(&facts.examined)).await;
        }
        if status.quorum {
            let unrenewed = self.unrenewed_locks().await;
            facts.stuck.retain(|(lock, _)| unrenewed.iter().all(|(other, _)| other != lock));
            facts.stuck.extend(unrenewed);
        }
        facts
    }

    /// Only members check the whole group, so that the cost of all scrapes together grows linearly with the fleet.
    pub(crate) async fn facts_for_metrics(self) -> Facts {
        // Each member reports its own disk and fitness.
        let inspector = Some(self.inspector(Depth::Keys));
        if self.calls.node.view().is_some() {
            return Facts { inspector, ..self.facts().await };
        }

        // One member is enough to show that the key, the clock or the version of an observer differs.
        let facts = self.local_facts().await;
        let known = self.listed_without_member().await.members;
        let machines = known.len();
        let sample = known.into_iter().find(|node| node.name == facts.status.through);
        Facts { sample, machines, inspector, ..facts }
    }

    pub(super) fn inspector(&self, depth: Depth) -> Inspector {
        Inspector { credentials: self.calls.node.credentials(), depth }
    }

    /// Reads only the facts about this machine, whose cost does not grow with the fleet.
    async fn local_facts(&self) -> Facts {
        let calls = &self.calls;
        let examined = calls.examiner.examine_machine().await;
        let stuck = calls.sessions.stuck_here().await.into_iter().collect();
        let subscribers = subscribers::check(&calls.messages, &calls.log).await;

        // The plan of a restarted agent lists the earlier instances, whose storage may differ.
        let is_member = calls.node.view().is_some();
        let plan = calls.node.plan().filter(|_| is_member || calls.node.observes());
        let is_joining = !calls.node.observes() && !is_member;

        Facts {
            refusal: storage::exclusion(&calls.node).await.filter(|_| is_joining),
            weak_members: plan.and_then(|plan| storage::weak_members(&plan)),
            delayed_heartbeats: calls.node.delayed_heartbeats().await,
            awaits_data: calls.node.brief_status().await.change.is_some_and(|it| it.awaits_data),
            stuck,
            subscribers,
            mismatches: calls.node.mismatches(),
            ..Facts::new(calls.status.agent().await, <_>::default(), examined)
        }
    }

    /// Names the cause for each job that cannot run, whatever its callers do.
    pub(super) async fn explain_jobs(&self, jobs: &mut [v1::JobInfo]) {
        let has_majority = self.calls.group.has(Need::Vote);

        for v1::JobInfo { lock, running, findings, .. } in jobs {
            for finding in findings.iter_mut().filter(|finding| !finding.warning) {
                let is_waiting = !*running && finding.overdue;

                if !has_majority {
                    explain_job(finding, NO_MAJORITY);
                } else if is_waiting && let Some(machine) = self.machine_with_hold(lock).await {
                    let cause = format!("Its lock is held on {machine}; see `roundelay locks`");
                    explain_job(finding, &cause);
                }
            }
        }
    }

    /// An agent outside of its group may not list the last members and their witness, but the checks have to probe them.
    async fn add_last_voters(&self, list: &mut Vec<v1::Member>, voters: &[String]) {
        for (name, address) in self.calls.status.roster.locate(voters).await {
            if list.iter().all(|node| node.name != name) {
                let state = v1::member::State::Down.into();
                list.push(v1::Member { name, address, state, ..<_>::default() });
            }
        }
    }

    async fn machine_with_hold(&self, lock: &str) -> Option<String> {
        let holds = self.calls.node.known_holds(Bound::Included(LockName::new(lock)?), 1).await;
        let listed = holds.first().filter(|listed| listed.hold.lock.as_str() == lock)?;
        Some(listed.hold.terms.machine.to_string())
    }

    /// The locks that nobody renews, each with the reason.
    async fn unrenewed_locks(&self) -> Vec<(String, Description)> {
        let request = v1::LocksRequest { unrenewed: true, ..Default::default() };
        let locks = self.locks(Request::new(request)).await.map(|it| it.into_inner().locks);

        let blocked = locks.into_iter().flatten().filter(|lock| !lock.obstacle.is_empty());
        blocked
            .map(|it| (it.lock, observed(it.obstacle).with_headline(it.obstacle_headline)))
            .collect()
    }
}
