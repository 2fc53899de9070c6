//! The nodes that this agent reports, from its view or plan, its links and the member table of gossip.

use super::{
    absences::{Expiry, Vacancies},
    replacements::forget_replaced,
};
use crate::{group::missing_nodes, join_list::JoinList};
use roundelay::{
    InstanceId, MemberState, Name, Node, NodeId, PeerState,
    core::{gossip::Member, stack::Status, view::MEMBERS_MAX},
    roles::{Plan, SIZE_MIN, Storage, storage_of},
};
use roundelay_client::api::cursor::instance_bytes;
use roundelay_client::api::majority::{self, standing};
use roundelay_client::api::v1::{self, Promotion, member::State};
use roundelay_program::files::Peer;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{sync::OnceCell, time::sleep};

/// The roster notes deaths at this interval, even if no client asks.
const UPKEEP_INTERVAL: Duration = Duration::from_mins(1);

/// Lists the members, the observers and the missing nodes.
pub(crate) struct Roster {
    node: Node,
    /// The members that a file lists.
    listed: Vec<NodeId>,
    /// Their addresses in that file.
    addresses: BTreeMap<NodeId, String>,
    join_list: JoinList,
    instance: OnceCell<Option<InstanceId>>,
    vacancies: Mutex<Vacancies>,
    expiry: Mutex<Expiry>,
}

/// The current members, as far as this agent knows.
pub(crate) struct Voters {
    pub(crate) view: u64,
    pub(crate) ids: Vec<NodeId>,
    plan: Option<Arc<Plan>>,
    /// Whether this agent is one of them, and so has links to all.
    is_own: bool,
}

impl Voters {
    /// The former members that the group expects back.
    fn absent(&self) -> impl Iterator<Item = NodeId> {
        let absent = self.plan.iter().flat_map(|plan| &plan.absent.members);
        absent.map(|voter| voter.name.id()).filter(|id| !self.ids.contains(id))
    }
}

/// The records of gossip.
type Records = BTreeMap<NodeId, Member>;

impl Roster {
    pub(crate) fn new(node: Node, peers: &[Peer], join_list: JoinList) -> Self {
        let listed: Vec<NodeId> = peers.iter().map(|peer| peer.name.id()).collect();
        let addresses =
            peers.iter().map(|peer| (peer.name.id(), peer.address.to_string())).collect();
        let mut vacancies = Vacancies::default();
        vacancies.expect(listed.iter().copied());
        Self {
            node,
            listed,
            addresses,
            join_list,
            instance: OnceCell::new(),
            vacancies: Mutex::new(vacancies),
            expiry: Mutex::default(),
        }
    }

    /// Notes deaths and replacements for as long as the agent runs.
    pub(crate) async fn run(&self) {
        // At the start, gossip knows the members from the data directory.
        let remembered = self.records().await.into_values().filter(|record| record.in_group);
        lock(&self.vacancies).expect(remembered.map(|record| record.name.id()));

        let upkeep = async {
            loop {
                sleep(UPKEEP_INTERVAL).await;
                self.list().await;
            }
        };
        tokio::join!(upkeep, forget_replaced(&self.node, &self.join_list));
    }

    /// Notes that a view has begun, so that the roster misses no change of the members.
    pub(crate) fn note_view(&self) {
        if let Some(voters) = self.voters() {
            self.note_voters(&voters);
        }
    }

    /// Returns the members of the own view, or those of the plan on an observer.
    pub(crate) fn voters(&self) -> Option<Voters> {
        let plan = self.node.plan();
        if let Some(view) = self.node.view() {
            let ids = view.members.iter().map(|member| member.id).collect();
            Some(Voters { view: view.number, ids, plan, is_own: true })
        } else {
            let plan = plan.filter(|_| self.node.observes())?;
            let ids = plan.voters.iter().map(|voter| voter.name.id()).collect();
            Some(Voters { view: plan.view, ids, plan: Some(plan), is_own: false })
        }
    }

    /// The members that do not respond, and the former ones that nobody has replaced. This does not read the member
    /// table, so its cost does not grow with the fleet.
    pub(crate) fn missing(&self, status: &Status) -> BTreeSet<NodeId> {
        let Some(voters) = self.voters() else { return BTreeSet::new() };
        self.note_voters(&voters);

        let alive = |id: NodeId| {
            status.gossip.iter().flat_map(|gossip| &gossip.group).find(|it| it.name.id() == id)
        };

        if !voters.is_own {
            // Gossip is stale while the agent has no link at all.
            let is_connected = is_connected(status);
            return voters
                .ids
                .into_iter()
                .filter(|id| !is_connected || alive(*id).is_none())
                .collect();
        }

        let vacancies = lock(&self.vacancies);
        let wants_place =
            |joiner: &Member| !vacancies.is_full() || storage_of(joiner.life).is_none();
        let mut missing = missing_nodes(status, self.node.view().as_ref());
        missing.retain(|id| vacancies.misses(*id) || alive(*id).is_some_and(wants_place));
        missing
    }

    /// Returns the nodes that this agent must be connected to. Gossip may close all other links at any time.
    pub(crate) fn needed_links(&self, status: &Status) -> BTreeSet<NodeId> {
        let mut needed = self.missing(status);
        match self.voters() {
            Some(voters) if voters.is_own => needed.extend(voters.ids),
            Some(_) => {}
            None => {
                let failed = self.node.failed_links().into_iter().filter_map(|link| link.peer);
                needed.extend(failed.map(|name| NodeId::from_name(&name)));
                needed.extend(&self.listed);
                needed.extend(status.founding.iter().flat_map(|bootstrap| &bootstrap.absent));
                needed.extend(status.change.iter().flat_map(|change| &change.unheard));
            }
        }
        needed
    }

    /// All nodes that this agent knows, except those that have been gone for long.
    pub(crate) async fn list(&self) -> v1::MembersResponse {
        let records = self.records().await;
        let status = self.node.brief_status().await;
        let voters = self.voters();
        let missing = self.missing(&status);

        let census = Census::new(voters.as_ref(), &records);
        let states = self.states(&census, &status);
        let line = |(id, state)| (id, census.line(id, state, missing.contains(&id), self));
        let mut lines: Vec<(NodeId, v1::Member)> = states.into_iter().map(line).collect();
        mark_tie_breaker(&mut lines, voters.as_ref());

        let size = census.plan.map(|plan| group_size(plan, &lines));
        let members = voters.as_ref().map_or(0, |voters| voters.ids.len());
        let is_short = voters.is_none()
            || !missing.is_empty()
            || size.is_some_and(|size| members < size.wanted as usize);
        self.remove_expired(&mut lines, &records, is_short);

        let mut members: Vec<v1::Member> = lines.into_iter().map(|(_, line)| line).collect();
        members.sort_by(|a, b| a.name.cmp(&b.name));
        v1::MembersResponse { view: voters.map_or(0, |voters| voters.view), members, size }
    }

    /// The nodes that gossip has found dead, or that this agent misses.
    pub(crate) async fn dead(&self) -> BTreeSet<Name> {
        let missing = self.missing(&self.node.brief_status().await);
        let is_dead = |(id, record): &(NodeId, Member)| {
            record.state == MemberState::Dead || missing.contains(id)
        };

        self.records().await.into_iter().filter(is_dead).map(|(_, record)| record.name).collect()
    }

    /// The name of a node. It may be known only from the plan.
    pub(crate) fn name_of(&self, id: NodeId) -> String {
        let plan = self.node.plan();
        let voter = plan
            .iter()
            .flat_map(|plan| plan.voters.iter().chain(&plan.absent.members))
            .find(|voter| voter.name.id() == id);
        voter.map_or_else(|| self.node.name_of(id), |voter| voter.name.to_string())
    }

    /// Returns those of these nodes whose addresses are known, with the addresses.
    pub(crate) async fn locate(&self, names: &[String]) -> BTreeMap<String, String> {
        let records = self.records().await;
        let locate = |name: &String| {
            Some((name.clone(), self.address_of(Name::new(name).ok()?.id(), &records)?))
        };
        names.iter().filter_map(locate).collect()
    }

    fn address_of(&self, id: NodeId, records: &Records) -> Option<String> {
        let recorded = records.get(&id).map(|record| &record.address);
        recorded.filter(|address| !address.is_empty()).or(self.addresses.get(&id)).cloned()
    }

    /// Whether this agent can become a member, if it observes.
    pub(crate) async fn own_promotion(&self) -> Promotion {
        if !self.node.observes() {
            return Promotion::Unspecified;
        }

        let own = async || Some(self.records().await.get(&self.node.name().id())?.life);
        let instance = *self.instance.get_or_init(own).await;
        instance.map_or(Promotion::Unspecified, |it| promotion(it, self.node.plan().as_deref()))
    }

    fn note_voters(&self, voters: &Voters) {
        let places = voters.plan.as_ref().map_or(MEMBERS_MAX, |plan| plan.places());
        let absent: Vec<NodeId> = voters.absent().collect();
        lock(&self.vacancies).note_view(&voters.ids, places, &absent);
    }

    async fn records(&self) -> Records {
        // The plan has the absent members, so the rest are observers.
        let mut observers = self.node.remembered_members().await;
        if let Some(plan) = self.node.plan() {
            observers.retain(|record| plan.absent.find(record.name.id()).is_none());
        }

        let records = observers.into_iter().chain(self.node.members().await);
        let records = records.chain(self.node.former_members().await);
        records.map(|record| (record.name.id(), record)).collect()
    }

    fn states(&self, census: &Census<'_>, status: &Status) -> BTreeMap<NodeId, State> {
        let awaited = census.voters.map_or(&self.listed, |voters| &voters.ids);
        let mut states: BTreeMap<_, _> = awaited.iter().map(|id| (*id, State::Down)).collect();
        states.extend(status.peers.iter().map(|(id, state)| (*id, to_api(*state))));

        // A closed link says nothing about a node that gossip counts as alive, unless the agent waits for that node.
        if census.voters.is_none() {
            let needed = self.needed_links(status);
            let is_alive =
                |id| census.records.get(id).is_some_and(|it| it.state == MemberState::Alive);
            let closed = status.peers.iter().filter(|(_, state)| *state == PeerState::Down);
            for (id, _) in closed.filter(|(id, _)| is_alive(id) && !needed.contains(id)) {
                states.remove(id);
            }
        }

        // Only members have links to each other, so all other states come from gossip. Those are stale while the agent
        // has no link at all.
        let alive = if is_connected(status) { State::Up } else { State::Suspect };
        let has_few_links = self.node.observes() && census.voters.is_none_or(|it| !it.is_own);
        for (id, record) in census.records {
            match record.state {
                _ if !has_few_links && !census.observes(record) => {}
                MemberState::Alive => _ = states.insert(*id, alive),
                MemberState::Dead => _ = states.insert(*id, State::Down),
                MemberState::Left => _ = states.entry(*id).and_modify(|state| *state = State::Left),
            }
        }

        // After a restart, the agent may know an absent member only from the plan.
        for id in census.voters.into_iter().flat_map(Voters::absent) {
            states.entry(id).or_insert(State::Left);
        }

        states.insert(self.node.name().id(), State::Up);
        states
    }

    fn remove_expired(
        &self,
        lines: &mut Vec<(NodeId, v1::Member)>,
        records: &Records,
        is_short: bool,
    ) {
        let is_gone = |line: &v1::Member| !line.member && !line.absent && is_away(line.state());
        let instance = |id| records.get(id).map_or(InstanceId(0), |record| record.life);
        let gone =
            lines.iter().filter(|(_, line)| is_gone(line)).map(|(id, _)| (*id, instance(id)));

        let mut expiry = lock(&self.expiry);
        expiry.update(gone, is_short, self.node.now());
        lines.retain(|(id, _)| !expiry.has_expired(*id));
    }
}

/// Derives the roles of all nodes.
struct Census<'a> {
    voters: Option<&'a Voters>,
    plan: Option<&'a Plan>,
    records: &'a Records,
    /// Whether there are more automatic nodes than places. One that asks for a place observes meanwhile.
    is_fleet: bool,
}

impl<'a> Census<'a> {
    fn new(voters: Option<&'a Voters>, records: &'a Records) -> Self {
        let plan = voters.and_then(|voters| voters.plan.as_deref());
        let is_fleet = plan.is_some_and(|plan| {
            let unlisted = records.values().filter(|record| plan.voter(&record.name).is_none());
            unlisted.filter(|record| is_running_automatically(record)).count() > plan.vacancies()
        });
        Self { voters, plan, records, is_fleet }
    }

    fn is_member(&self, id: NodeId) -> bool {
        self.voters.is_some_and(|voters| voters.ids.contains(&id))
    }

    fn observes(&self, record: &Member) -> bool {
        let is_volunteer = self.is_fleet && is_running_automatically(record);
        (!record.in_group || is_volunteer) && !self.is_member(record.name.id())
    }

    fn line(&self, id: NodeId, state: State, is_missing: bool, roster: &Roster) -> v1::Member {
        let record = self.records.get(&id);
        let announced = record.filter(|record| record.is_announced());
        let member = self.is_member(id);
        let plan = self.plan.filter(|_| member);
        let voter = plan.and_then(|plan| plan.voters.iter().find(|voter| voter.name.id() == id));

        // The record of a forgotten member is outside of the group, too.
        let observer = record.filter(|record| state != State::Left && self.observes(record));
        let promotion = observer.map_or(Promotion::Unspecified, |it| promotion(it.life, self.plan));
        let is_awaited = self.voters.is_some_and(|voters| voters.absent().any(|it| it == id));
        let witness = self.plan.and_then(|plan| plan.absent.witness());
        // The operator has placed an agent with `--observer`, and expects to hear of its death.
        let is_expected = member
            || is_missing
            || is_awaited
            || self.voters.is_none()
            || promotion == Promotion::Never;

        v1::Member {
            name: record.map_or_else(|| roster.name_of(id), |record| record.name.to_string()),
            member,
            state: state.into(),
            address: roster.address_of(id, self.records).unwrap_or_default(),
            observer: observer.is_some(),
            promotion: promotion.into(),
            zone: voter.and_then(|it| Some(it.zone.as_ref()?.to_string())).unwrap_or_default(),
            can_retire: voter.is_some_and(|voter| storage_of(voter.instance).is_some()),
            dispensable: state == State::Down && !is_expected,
            instance: announced.map_or_default(|record| instance_bytes(record.life)),
            absent: is_awaited && is_away(state),
            witness: is_awaited && witness.is_some_and(|it| it.name.id() == id),
            decides_tie: false,
        }
    }
}

fn mark_tie_breaker(lines: &mut [(NodeId, v1::Member)], voters: Option<&Voters>) {
    let first = voters.and_then(|voters| voters.ids.first());
    let Some(first) = lines.iter().position(|(id, _)| Some(id) == first) else { return };

    let nodes = || lines.iter().map(|(_, node)| node);
    let voters = majority::Voters {
        members: nodes().filter(|node| node.member).map(|node| node.name.as_str()).collect(),
        first: Some(&lines[first].1.name),
        witness: nodes().find(|node| node.witness).map(|node| node.name.as_str()),
        ..<_>::default()
    };
    lines[first].1.decides_tie = standing(&voters).tie_breaker.is_some();
}

/// Returns the size of the group, and the number of members that it should have with the running observers.
fn group_size(plan: &Plan, lines: &[(NodeId, v1::Member)]) -> v1::GroupSize {
    let observers =
        lines.iter().map(|(_, it)| it).filter(|it| it.observer && it.state() == State::Up);
    let automatic = observers.clone().filter(|it| it.promotion() != Promotion::Never).count();
    let members = plan.voters.len();

    // A few machines with `--observer` are no reason for more members, but a fleet should survive a failure.
    let least = if observers.count() > members { SIZE_MIN } else { 0 };
    let wanted = plan.places().min(members + automatic).max(least);
    v1::GroupSize { size: plan.size.unwrap_or(0) as u32, wanted: wanted as u32 }
}

fn promotion(instance: InstanceId, plan: Option<&Plan>) -> Promotion {
    match plan {
        _ if storage_of(instance).is_none() => Promotion::Never,
        None => Promotion::Unspecified,
        Some(plan) if plan.accepts(instance) => Promotion::Possible,
        Some(plan) if plan.storage() == Some(Storage::DataDir) => Promotion::NeedsDataDir,
        Some(_) => Promotion::NeedsDurable,
    }
}

fn is_running_automatically(record: &Member) -> bool {
    record.state == MemberState::Alive && storage_of(record.life).is_some()
}

fn is_away(state: State) -> bool {
    matches!(state, State::Down | State::Left)
}

pub(super) fn is_connected(status: &Status) -> bool {
    status.peers.iter().any(|(_, state)| *state == PeerState::Up)
}

fn to_api(state: PeerState) -> State {
    match state {
        PeerState::Up => State::Up,
        PeerState::Suspect => State::Suspect,
        PeerState::Down => State::Down,
        PeerState::Left => State::Left,
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
