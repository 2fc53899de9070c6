//! Serves `roundelay force` on any machine: finds the agent with the newest data, and lets that one recover the group.

use super::{
    init::check_fence,
    probe::{Failure, Fate, Probe, probe},
    route::RETRY_DELAY,
    stakes::has_data,
    stray::refusal,
};
use futures_util::{StreamExt as _, future::join_all, stream};
use roundelay::{
    ForceError, Name, Node,
    core::{change, gossip::Member},
    roles::storage_of,
};
use roundelay_client::{
    api::{invalid, v1},
    connection::{Agent, Client, MemberTarget},
};
use roundelay_program::output::first_names;
use std::{cmp::Reverse, collections::BTreeMap, time::Duration};
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Restarted members need up to this time to find each other and decide a view.
const DECISION_TIME: Duration = Duration::from_secs(8);
/// The number of agents that are asked at once.
pub(crate) const ASKED_AT_ONCE: usize = 64;

const NO_DATA: &str = "no running agent has the data of a member or a former member; start one that has. Only if none is \
                       left, stop all agents, move their data directories away, and create a new group with \
                       `roundelay init --fence-above`";

/// What the running agents know about the end of their group.
pub(crate) struct Inquiry {
    /// The newest view that any of them has heard of.
    pub(crate) last: v1::LastViewResponse,
    /// The agent with the newest data.
    best: Source,
    /// For each agent that has answered, its last view as a member, or 0.
    stored: BTreeMap<Name, u64>,
    /// The running agents that may have been members, and that have not answered or were not asked.
    unknown: Vec<Name>,
    /// Whether one of those has not answered.
    has_silent: bool,
    /// The best of those that wait with newer data, with its last view as a member.
    unaskable: Option<(u64, Reverse<Name>)>,
}

/// An agent whose data could continue the group.
struct Source {
    name: Name,
    /// Its last view as a member, or 0.
    stored: u64,
    /// Whether it has agreed to a later view without it.
    has_left: bool,
    durable_position: Option<u64>,
    /// None for this agent.
    calls: Option<Client>,
}

impl Source {
    fn new(name: Name, last: &v1::LastViewResponse, calls: Option<Client>) -> Self {
        let v1::LastViewResponse { stored, has_left, durable_position, .. } = *last;
        Self { name, stored, has_left, durable_position, calls }
    }

    /// The name decides among equals, so that two operators choose the same agent.
    fn rank(&self) -> (u64, Reverse<Name>) {
        (self.stored, Reverse(self.name.clone()))
    }
}

impl Inquiry {
    /// Asks the members of the last view. If none of them has its data, asks up to `others_max` further agents.
    pub(crate) async fn run(node: &Node, mut others_max: usize) -> Self {
        let last = last_view(node).await;
        let best = Source::new(node.name().clone(), &last, None);
        let stored = [(best.name.clone(), best.stored)].into();

        let mut unasked = node.members().await;
        unasked.retain(|agent| agent.name != *node.name());
        // The data directory also names machines that gossip has not heard from.
        let heard = unasked.iter().filter(|agent| agent.is_announced());
        let may_vote = |agent: &&Member| agent.in_group || storage_of(agent.life).is_some();
        let unknown = heard.filter(may_vote).map(|agent| agent.name.clone()).collect();
        let mut inquiry = Self { last, best, stored, unknown, has_silent: false, unaskable: None };

        // An answer may name a later view, with other members.
        while !inquiry.has_member() {
            let mut next: Vec<Member> =
                unasked.extract_if(.., |it| inquiry.lists(&it.name)).collect();
            if next.is_empty() {
                next.extend(unasked.drain(..others_max.min(unasked.len())));
                others_max -= next.len();
            }
            if next.is_empty() {
                break;
            }
            inquiry.ask_all(node, next).await;
        }
        inquiry
    }

    /// Whether a member of the last view has answered with its data.
    pub(crate) fn has_member(&self) -> bool {
        self.best.stored >= self.last.view.max(1)
    }

    /// Whether any running agent has been a member, or may have been one.
    fn may_have_data(&self) -> bool {
        self.best.stored > 0 || self.unknown.iter().any(|name| !self.lists(name))
    }

    /// Whether only the operator can tell which former member has the newest data.
    pub(crate) fn needs_choice(&self) -> bool {
        self.has_silent && !self.has_member()
    }

    /// Returns the agent with the newest data, if this one cannot ask it for the last members.
    pub(crate) fn better_informed(&self) -> Option<String> {
        let (_, Reverse(name)) = self.unaskable.as_ref().filter(|it| **it > self.best.rank())?;
        Some(name.to_string())
    }

    /// Whether the best agent had left the group before it stopped.
    pub(crate) fn has_only_former_data(&self) -> bool {
        (self.best.has_left || !self.has_member()) && self.may_have_data()
    }

    /// Returns the members of the last view that run without their data.
    pub(crate) fn blank_members(&self) -> Vec<String> {
        let blank = self.stored.iter().filter(|(name, stored)| **stored == 0 && self.lists(name));
        blank.map(|(name, _)| name.to_string()).collect()
    }

    /// Fails if the request would give up a running member, or data that may be newer than the best known.
    fn check(&self, me: &Name, request: &v1::ForceRequest) -> Result<(), String> {
        if let Some((stored, Reverse(name))) = &self.unaskable
            && *stored > self.best.stored
            && !request.anyway
        {
            return Err(format!(
                "this agent cannot ask {name}, which has newer data; run the command on {name}"
            ));
        }

        let is_dead = |name: &Name| request.dead.iter().any(|dead| dead == name.as_str());
        if self.has_member() {
            let mut members = self.stored.iter().filter(|(_, stored)| **stored >= self.last.view);
            return match members.find(|(name, _)| *name != me && is_dead(name)) {
                Some((name, _)) => Err(format!("{name} is running: {me} can reach it")),
                None => Ok(()),
            };
        }

        let unknown: Vec<&Name> = self.unknown.iter().filter(|name| !is_dead(name)).collect();
        if let Some(member) = unknown.iter().find(|name| self.lists(name)) {
            return Err(format!(
                "this agent cannot ask {member}, which has newer data; run the command on {member}"
            ));
        }
        if !unknown.is_empty() && !request.anyway {
            let names: Vec<&str> = unknown.iter().map(|name| name.as_str()).collect();
            return Err(format!(
                "this agent cannot ask {}, which may have newer data; try again, or run the command with --anyway on \
                 the machine that was a member last",
                first_names(&names)
            ));
        }
        if self.best.stored == 0 { Err(NO_DATA.into()) } else { Ok(()) }
    }

    /// Whether the witness has durable messages that the last member was still fetching (W4).
    pub(crate) async fn is_witness_ahead(&self, node: &Node) -> bool {
        let Some(own) = self.best.durable_position.filter(|_| self.has_member()) else {
            return false;
        };
        self.position_of_witness(node).await.is_some_and(|other| other > own)
    }

    /// Fails unless the witness is declared dead, or answers without newer data.
    ///
    /// Suppose A and B are the members, and C is their witness. A crashes, B goes on with C, and then leaves the group to
    /// it. A returns while C is cut off. B is indeed gone for good, but a recovery at A would grant the locks that C holds.
    async fn check_witness_answers(&self, node: &Node, dead: &[String]) -> Result<(), String> {
        let witness = &self.last.witness;
        if witness.is_empty() || witness == node.name().as_str() || dead.contains(witness) {
            return Ok(());
        }

        let known = node.members().await.into_iter().find(|it| it.name.as_str() == witness);
        let address = known.map_or_default(|it| it.address);
        match probe(witness, &address, node.credentials()).await {
            Ok(answer) if answer.stored > Some(self.last.view) => Err(format!(
                "the witness {witness} has gone on without this agent, and has newer data. Repair the link to it, or run \
                 `roundelay doctor` there"
            )),
            Ok(_) => Ok(()),
            Err(_) => Err(format!(
                "the witness {witness} does not answer. It may have newer data, and may still grant locks. Start \
                 {witness} or repair its network, which may restore the majority without a loss. Only if it is switched \
                 off for good, add it to --dead"
            )),
        }
    }

    /// Fails if a recovery would give up messages that only the witness has.
    async fn check_witness(&self, node: &Node) -> Result<(), String> {
        if !self.is_witness_ahead(node).await {
            return Ok(());
        }

        let member = &self.best.name;
        let witness = &self.last.witness;
        let members = self.last.members.join(",");
        Err(format!(
            "{member} has not caught up, and lacks ordered messages that {witness} has. To keep them, stop {member}, and run \
             `roundelay force --dead {members}` on {witness}. Add --anyway only to continue without them"
        ))
    }

    async fn position_of_witness(&self, node: &Node) -> Option<u64> {
        if self.last.witness == node.name().as_str() {
            return last_view(node).await.durable_position;
        }

        let mut agents = node.members().await.into_iter();
        let Member { name, address, .. } =
            agents.find(|it| it.name.as_str() == self.last.witness)?;
        let asking = timeout(ANSWER_TIMEOUT, ask(&name, MemberTarget::new(node, address)));

        let (_, last) = asking.await.ok()??;
        last.durable_position.filter(|_| last.origin == self.last.origin)
    }

    fn lists(&self, name: &Name) -> bool {
        self.last.members.iter().any(|member| member == name.as_str())
    }

    async fn ask_all(&mut self, node: &Node, agents: Vec<Member>) {
        let asking = agents.into_iter().map(|Member { name, address, .. }| async move {
            let (probed, answer) = tokio::join!(
                timeout(ANSWER_TIMEOUT, probe(name.as_str(), &address, node.credentials())),
                timeout(ANSWER_TIMEOUT, ask(&name, MemberTarget::new(node, address.clone()))),
            );
            (name, probed.ok(), answer.ok().flatten())
        });
        let mut answers = stream::iter(asking.collect::<Vec<_>>()).buffer_unordered(ASKED_AT_ONCE);

        while let Some((name, probed, answer)) = answers.next().await {
            match (probed, answer) {
                (Some(Err(Failure::Stranger(_))), _) => self.unknown.retain(|it| *it != name),
                (_, Some((calls, last))) => self.add(Source::new(name, &last, Some(calls)), last),
                (probed, None) => self.add_unasked(name, probed.and_then(Result::ok).as_ref()),
            }
        }
    }

    /// An agent states the age of its data even before its node runs.
    fn add_unasked(&mut self, name: Name, probe: Option<&Probe>) {
        let probe = probe.filter(|it| !it.has_other_majority(self.last.view));
        if let Some(&Probe { stored: Some(stored), in_group: false, .. }) = probe {
            let rank = (stored, Reverse(name.clone()));
            if stored == 0 || rank < self.best.rank() {
                self.unknown.retain(|it| *it != name);
                self.stored.insert(name, stored);
                return;
            }
            self.unaskable = self.unaskable.take().max(Some(rank));
        }
        self.has_silent |= self.unknown.contains(&name) && !self.lists(&name);
    }

    fn add(&mut self, source: Source, last: v1::LastViewResponse) {
        self.unknown.retain(|name| *name != source.name);

        // An agent of another group may have taken the address.
        if last.view > 0 && self.last.view > 0 && last.origin != self.last.origin {
            return;
        }
        self.stored.insert(source.name.clone(), source.stored);

        if source.rank() > self.best.rank() {
            self.best = source;
        }
        if last.view > self.last.view {
            self.last = last;
        }
    }
}

async fn ask(name: &Name, target: MemberTarget) -> Option<(Client, v1::LastViewResponse)> {
    let mut calls = Box::pin(Agent::reach_member(&target)).await.ok()?.calls;

    // While DNS fails, the call goes to an earlier address. An agent without data may have that now, and its answer
    // would let `force` pass over a running member.
    let status = calls.status(v1::StatusRequest { local: true }).await.ok()?.into_inner();
    if status.node != name.as_str() {
        return None;
    }

    let last = calls.last_view(v1::LastViewRequest {}).await.ok()?.into_inner();
    Some((calls, last))
}

/// Returns the newest view that this agent has heard of.
pub(crate) async fn last_view(node: &Node) -> v1::LastViewResponse {
    let Some(last) = node.last_view().await else { return <_>::default() };

    let members = last.members.iter().map(|(name, _)| name.to_string()).collect();
    v1::LastViewResponse {
        origin: last.origin,
        view: last.number,
        members,
        stored: last.stored,
        has_left: last.has_left,
        durable_position: last.durable_position,
        witness: last.witness.map_or_default(|name| name.to_string()),
        has_data: None,
    }
}

/// Like [`last_view`], for another agent.
pub(crate) async fn describe(node: &Node) -> v1::LastViewResponse {
    v1::LastViewResponse { has_data: has_data(node).await, ..last_view(node).await }
}

/// Recovers the group, at this agent or at one with newer data. `addresses` has those of the members to declare dead.
pub(crate) async fn force(
    node: &Node,
    request: v1::ForceRequest,
    addresses: BTreeMap<String, String>,
) -> Result<v1::ForceResponse, Status> {
    check_fence(request.fence_above)?;

    // `--anyway` does not skip this: the agent has answered, and the probes below cover only the named members.
    if let Some(other) = node.mismatches().first() {
        return Err(refusal(format!(
            "{} is running, and its group may still work: {other}",
            other.name()
        )));
    }

    let mut checked = addresses.clone();
    checked.retain(|name, _| !request.anyway && name != node.name().as_str());
    if request.relayed {
        check_dead(node, &checked).await?;
        return force_here(node, request, &addresses).await;
    }

    let inquiry = Inquiry::run(node, usize::MAX).await;
    inquiry.check(node.name(), &request).map_err(refusal)?;

    let blank = inquiry.blank_members();
    checked.retain(|name, _| !blank.contains(name));
    check_dead(node, &checked).await?;
    if !request.anyway {
        inquiry.check_witness_answers(node, &request.dead).await.map_err(refusal)?;
        inquiry.check_witness(node).await.map_err(refusal)?;
    }

    let Some(mut calls) = inquiry.best.calls else {
        return force_here(node, request, &addresses).await;
    };
    Ok(calls.force(v1::ForceRequest { relayed: true, ..request }).await?.into_inner())
}

/// Fails if one of these members may be alive. The core knows only of those that have a link.
async fn check_dead(node: &Node, addresses: &BTreeMap<String, String>) -> Result<(), Status> {
    let last = last_view(node).await;
    let probes =
        join_all(addresses.iter().map(|(name, address)| probe(name, address, node.credentials())))
            .await;

    for ((name, address), probe) in addresses.iter().zip(probes) {
        let text = match Fate::of(&probe, node.name().as_str(), last.view) {
            Fate::Gone | Fate::Blank | Fate::Outdated => continue,
            Fate::Running => format!(
                "{name} is running: something answers at {address} under its name. Repair the link to it, or stop it \
                 first; `roundelay doctor` shows the cause"
            ),
            Fate::Unidentified if matches!(probe, Err(Failure::Unresolved(_))) => format!(
                "{name} may be alive: DNS fails for {address}. Repair DNS, or add --anyway only if {name} is switched \
                 off for good"
            ),
            Fate::Unidentified => format!(
                "{name} may be alive: something accepts connections at {address}; `roundelay doctor` says what to do. \
                 Add --anyway only if another machine has that address now"
            ),
        };
        return Err(refusal(text));
    }
    Ok(())
}

async fn force_here(
    node: &Node,
    request: v1::ForceRequest,
    addresses: &BTreeMap<String, String>,
) -> Result<v1::ForceResponse, Status> {
    let dead: Result<Vec<_>, _> = request.dead.iter().map(|name| Name::new(name)).collect();
    let dead = dead.map_err(invalid)?;

    let had_left = node.last_view().await.is_some_and(|last| last.has_left);
    let deadline = Instant::now() + DECISION_TIME;
    let view = loop {
        let error = match node.recover(dead.clone(), request.fence_above).await {
            Ok(view) => break view,
            Err(error) => error,
        };

        let is_temporary = match &error {
            // Former members that have just restarted are a majority of their old view, until they have decided its end again.
            ForceError::Refused(change::ForceError::Majority) => had_left,
            // A member that has just started counts all others as reachable for a while. Asking again is safe, because
            // the core repeats all of its checks.
            ForceError::Refused(change::ForceError::Alive { name, by }) if name != by => {
                is_gone(node, name, addresses).await
            }
            _ => false,
        };
        if !is_temporary || Instant::now() >= deadline {
            return Err(refusal(error.to_string()));
        }
        sleep(RETRY_DELAY).await;
    };

    let former_member = if had_left { node.name().to_string() } else { String::new() };
    Ok(v1::ForceResponse { view: view.number, former_member })
}

/// Whether a probe finds no sign of this member.
async fn is_gone(node: &Node, name: &Name, addresses: &BTreeMap<String, String>) -> bool {
    let Some(address) = addresses.get(name.as_str()) else { return false };

    let probed = probe(name.as_str(), address, node.credentials()).await;
    Fate::of(&probed, node.name().as_str(), last_view(node).await.view) == Fate::Gone
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newer_data_elsewhere_needs_anyway() {
        let [me, other] = ["web1", "web2"].map(|name| Name::new(name).unwrap());
        let last = v1::LastViewResponse { view: 5, stored: 3, ..<_>::default() };
        let mut inquiry = Inquiry {
            best: Source::new(me.clone(), &last, None),
            last,
            stored: BTreeMap::new(),
            unknown: Vec::new(),
            has_silent: false,
            unaskable: None,
        };
        inquiry.add_unasked(other, Some(&Probe { stored: Some(4), ..<_>::default() }));

        let check = |anyway| inquiry.check(&me, &v1::ForceRequest { anyway, ..<_>::default() });
        assert!(check(false).unwrap_err().ends_with("run the command on web2"));
        assert_eq!(check(true), Ok(()));
    }
}
