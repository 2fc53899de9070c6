//! The observations of the agent and of its probes: which nodes run, and which are connected.

use super::{
    inspector::Inspector,
    probe::{Failure, Fate, Probe},
};
use roundelay::{Mismatch, Name, core::view::EPOCH_VIEWS, roles::Storage};
use roundelay_client::{
    api::{
        majority::{Standing, Voters, standing},
        v1::{self, member::State},
    },
    description::Description,
};
use std::collections::{BTreeMap, BTreeSet};

/// The answers of one agent, from which the checks start.
#[derive(Debug)]
pub struct Facts {
    pub status: v1::StatusResponse,
    pub list: v1::MembersResponse,
    pub examined: v1::ExamineResponse,
    /// How many of its last 16 heartbeats the agent has sent noticeably after their time.
    pub delayed_heartbeats: u32,
    /// The number of the newest view that the agent has heard of.
    pub last_view: u64,
    /// An agent with newer data that this one cannot ask.
    pub better_informed: Option<String>,
    /// Whether the group waits, because no member in reach vouches for its values and job records.
    pub awaits_data: bool,
    /// The one member that an observer compares itself with, if `list` is empty.
    pub sample: Option<v1::Member>,
    /// The number of machines that the agent knows. A larger fleet checks less often.
    pub machines: usize,
    /// Only an agent can call the other members.
    pub inspector: Option<Inspector>,
    /// The fingerprints of the group keys of each running observer, if they were asked for. A silent one has none.
    pub observer_keys: BTreeMap<String, Vec<String>>,
    /// The jobs, or the reason why they are unknown.
    pub jobs: Result<Vec<v1::JobInfo>, String>,
    /// The locks that are stuck, each with the reason.
    pub stuck: Vec<(String, Description)>,
    /// The subscribers of this machine that are not well, each with the reason.
    pub subscribers: Vec<(String, Description)>,
    /// The running agents with another protocol number.
    pub mismatches: Vec<Mismatch>,
    /// Why the group refuses this agent, if it stores too little and cannot observe.
    pub refusal: Option<Description>,
    /// The best storage among the members, and the members that have less.
    pub weak_members: Option<(Storage, Vec<Name>)>,
}

impl Facts {
    /// The facts of an agent without stuck locks, jobs and subscribers.
    pub fn new(
        status: v1::StatusResponse,
        list: v1::MembersResponse,
        examined: v1::ExamineResponse,
    ) -> Self {
        Self {
            last_view: status.view,
            machines: list.members.len(),
            status,
            list,
            examined,
            delayed_heartbeats: 0,
            better_informed: None,
            awaits_data: false,
            sample: None,
            inspector: None,
            observer_keys: BTreeMap::new(),
            jobs: Ok(Vec::new()),
            stuck: Vec::new(),
            subscribers: Vec::new(),
            mismatches: Vec::new(),
            refusal: None,
            weak_members: None,
        }
    }
}

/// The members of the last view, and its witness.
pub(crate) fn last_voters(examined: &v1::ExamineResponse) -> Vec<String> {
    let witness = Some(&examined.witness).filter(|name| !name.is_empty());
    examined.last_members.iter().chain(witness).cloned().collect()
}

pub(super) fn has_refused_link(examined: &v1::ExamineResponse, name: &str) -> bool {
    examined.failed_links.iter().any(|link| link.peer == name && link.refused)
}

/// The words for two agents that do not accept each other's key or certificate.
pub(super) struct Distrust {
    pub(super) cause: &'static str,
    pub(super) remedy: &'static str,
}

/// The results of the probes, by name.
pub(super) type Probes = BTreeMap<String, Result<Probe, Failure>>;

pub(super) struct Evidence<'a> {
    pub(super) status: &'a v1::StatusResponse,
    pub(super) nodes: &'a [v1::Member],
    pub(super) examined: &'a v1::ExamineResponse,
    pub(super) last_view: u64,
    pub(super) better_informed: Option<&'a str>,
    pub(super) awaits_data: bool,
    pub(super) probes: &'a Probes,
    pub(super) mismatches: &'a [Mismatch],
}

impl Evidence<'_> {
    pub(super) fn answers(&self) -> impl Iterator<Item = &Probe> {
        self.probes.values().flatten()
    }

    /// The nodes that the agent waits for. A former member waits for those of a view that no longer matters.
    pub(super) fn awaited(&self) -> &[String] {
        let is_former = self.examined.blank && !self.examined.last_members.is_empty();
        if is_former { &[] } else { &self.status.waiting_for }
    }

    /// The members that the agent misses, and that are in one of these states.
    pub(super) fn unheard_as(&self, fates: &[Fate]) -> Vec<&str> {
        self.unheard().filter(|name| fates.contains(&self.fate(name))).collect()
    }

    /// The members, sorted by name. Without a majority, other agents may know of a later view than this one.
    pub(super) fn members(&self) -> impl Iterator<Item = &str> {
        let last = &self.examined.last_members;
        let members: BTreeSet<&str> = if self.status.quorum || last.is_empty() {
            self.nodes.iter().filter(|node| node.member).map(|node| node.name.as_str()).collect()
        } else {
            last.iter().map(String::as_str).collect()
        };
        members.into_iter()
    }

    /// The former member that keeps its vote in a view of two.
    pub(super) fn witness(&self) -> Option<&str> {
        Some(self.examined.witness.as_str()).filter(|name| !name.is_empty())
    }

    /// Returns the witness, if it is another machine and is in one of these states.
    pub(super) fn witness_as(&self, fates: &[Fate]) -> Option<&str> {
        self.witness().filter(|name| *name != self.status.node && fates.contains(&self.fate(name)))
    }

    /// Says how the majority stands without these machines.
    pub(super) fn standing_without(&self, absent: &[&str], witness_fails: bool) -> Standing {
        standing(&Voters {
            members: self.members().collect(),
            first: self.examined.last_members.first().map(String::as_str),
            witness: self.witness(),
            absent: absent.into(),
            witness_fails,
        })
    }

    /// Whether the group expects this node back, but does not know it to have failed.
    pub(super) fn is_merely_absent(&self, node: &v1::Member) -> bool {
        node.absent && self.status.missing.iter().all(|it| it.name != node.name)
    }

    /// The members that the agent misses. Outside of their view, it also misses those that fail their probes, because
    /// gossip reports a death later.
    pub(super) fn unheard(&self) -> impl Iterator<Item = &str> {
        let is_outside =
            self.status.view == 0 || (self.is_observer() && self.status.through.is_empty());
        self.members().filter(move |name| {
            let is_missing = self.status.missing.iter().any(|it| it.member && it.name == *name);
            let is_awaited = self.awaited().iter().any(|it| it == name);
            is_missing
                || is_awaited
                || self.fate(name) == Fate::Blank
                || (is_outside && !self.is_running(name))
        })
    }

    /// Judges a member as `force` does. Other agents may add a sign of life.
    pub(super) fn fate(&self, name: &str) -> Fate {
        if self.examined.blank_members.iter().any(|it| it == name) {
            return Fate::Blank;
        }
        if name == self.status.node {
            return match (self.is_observer(), self.status.quorum) {
                (false, _) => Fate::Running,
                // Only an agent without a majority lists the blank members.
                (true, true) => Fate::Blank,
                (true, false) => Fate::Outdated,
            };
        }

        let probed =
            self.probes.get(name).map(|it| Fate::of(it, &self.status.node, self.last_view));
        match probed.unwrap_or(Fate::Gone) {
            Fate::Gone | Fate::Unidentified if self.answers().any(|it| it.reaches(name)) => {
                Fate::Running
            }
            // The handshake has identified it.
            Fate::Unidentified if self.has_other_protocol(name) => Fate::Running,
            fate => fate,
        }
    }

    pub(super) fn is_running(&self, name: &str) -> bool {
        !matches!(self.fate(name), Fate::Gone | Fate::Unidentified)
    }

    pub(super) fn is_observer(&self) -> bool {
        self.status.observer
    }

    /// Words the advice to start absent machines. Those that `force` has named could bring their old group back, and
    /// replace this one. The agent does not know their names. It knows only that `force` ends the first epoch.
    pub(super) fn advise_start(&self, advice: &str) -> String {
        if self.last_view < EPOCH_VIEWS {
            return advice.into();
        }
        format!(
            "{advice}. If `force` has named a machine that has not returned since, move its old data directory away first"
        )
    }

    pub(super) fn has_other_protocol(&self, name: &str) -> bool {
        self.mismatches.iter().any(|other| other.name().as_str() == name)
    }

    /// Says why the link to a node fails, if something answers at its address.
    pub(super) fn refusal(&self, name: &str) -> Option<&str> {
        let link = self.examined.failed_links.iter().find(|link| link.peer == name)?;
        Some(&link.reason)
    }

    /// Whether an agent runs at the address of a node, and either side refuses the link.
    pub(super) fn is_refused(&self, name: &str) -> bool {
        has_refused_link(self.examined, name)
    }

    /// Whether an agent runs at the address of a node, and either side refuses the key or the certificate of the other.
    pub(super) fn is_distrusted(&self, name: &str) -> bool {
        matches!(self.probes.get(name), Some(Err(Failure::Distrusted(_))))
    }

    /// Says why this agent and another one distrust each other, and what to do.
    pub(super) fn distrust(&self) -> Distrust {
        let own = self.examined.certificate.as_ref().and_then(|it| it.in_use.as_ref());

        // A group key does not expire, and cannot become invalid.
        if own.is_none_or(|own| own.valid_until == 0 && own.problem.is_empty()) {
            Distrust { cause: "the keys differ", remedy: "Give all machines the same key file" }
        } else {
            Distrust {
                cause: "one side does not accept the certificate of the other",
                remedy: "Check the authorities and the expiry dates",
            }
        }
    }

    /// Whether none of several other machines shows a sign of life. Even a closed port proves that the network works.
    pub(super) fn is_isolated(&self) -> bool {
        let has_link =
            self.nodes.iter().any(|it| it.name != self.status.node && it.state() == State::Up);
        let is_silent = |why: &Failure| matches!(why, Failure::Silent(_)) || why.is_of_dns();
        let are_silent = self.probes.values().all(|probe| probe.as_ref().is_err_and(is_silent));

        are_silent && self.probes.len() > 1 && !has_link && self.examined.failed_links.is_empty()
    }

    /// The pairs of nodes that need a link and have none. A third node is connected to both, so both work.
    pub(super) fn unconnected_pairs(&self) -> BTreeSet<[&str; 2]> {
        let links = self.links();
        let members: BTreeSet<&str> = self.members().collect();
        let needs_links = |name: &str| {
            let is_candidate =
                links.contains_key(name) || self.probes.get(name).is_some_and(Result::is_err);
            let has_other_fault = self.refusal(name).is_some() || self.is_distrusted(name);
            (is_candidate || members.contains(name)) && !has_other_fault
        };
        let connected: BTreeSet<&str> =
            links.values().flatten().copied().filter(|it| needs_links(it)).collect();

        let mut pairs = BTreeSet::new();
        for (&one, peers) in links.iter().filter(|(name, _)| connected.contains(*name)) {
            for &other in connected.difference(peers).filter(|other| **other != one) {
                let has_member = members.contains(one) || members.contains(other);
                let is_mutual = links.get(other).is_none_or(|peers| !peers.contains(one));
                let both_work =
                    || links.values().any(|third| third.contains(one) && third.contains(other));

                if has_member && is_mutual && both_work() {
                    pairs.insert([one.min(other), one.max(other)]);
                }
            }
        }
        pairs
    }

    /// The peers of each node that has reported them. Observers are left out, because they need only a few links.
    fn links(&self) -> BTreeMap<&str, BTreeSet<&str>> {
        let mut links = BTreeMap::new();
        for answer in self.answers().filter(|answer| !answer.observes) {
            links.insert(
                answer.name.as_str(),
                answer.connected.iter().map(String::as_str).collect(),
            );
        }

        if !self.is_observer() {
            let own = self.status.node.as_str();
            let peers = self.nodes.iter().filter(|it| it.state() == State::Up && it.name != own);
            links.insert(own, peers.map(|peer| peer.name.as_str()).collect());
        }
        links
    }
}
