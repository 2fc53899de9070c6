//! The list of members and observers.

use super::{counted, first_names};
use bytes::Bytes;
use roundelay_client::api::{
    majority::{Voters, standing},
    v1,
};
use roundelay_program::output::{PeerState, escape};
use serde::Serialize;
use std::collections::BTreeMap;

/// A longer list is summarized.
const NODES_MAX: usize = 20;
/// A summary on a screen has lines for this many nodes outside the view.
const PROBLEMS_MAX: usize = 8;

/// The nodes that an agent knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct MemberList {
    view: u64,
    /// The number of members that the group keeps, if it has a size.
    #[serde(skip_serializing_if = "Option::is_none")]
    size: Option<u32>,
    pub(crate) members: Vec<MemberLine>,
    /// Names the absent voters, if the others are no majority.
    #[serde(skip)]
    lost_majority: Option<String>,
    #[serde(skip)]
    detail: Detail,
}

/// The nodes outside the view that get a line of their own in a long list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Detail {
    All,
    /// Those with a problem, so that a script can search for them.
    Problems,
    /// The first ones with a problem.
    Screen,
}

/// A node that an agent knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct MemberLine {
    pub(crate) name: String,
    /// The address that its peers dial, if that is known.
    pub(crate) address: Option<String>,
    pub(crate) role: Role,
    pub(crate) state: PeerState,
    /// The failure domain of a member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) zone: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) promotion: Option<Promotion>,
    /// Whether it is a former member that keeps its vote in a view of two.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) witness: bool,
    /// Whether its half continues if the members split in halves.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) decides_tie: bool,
    /// Identifies the run of the node. Empty if the agent does not say.
    #[serde(skip)]
    pub(crate) instance: Bytes,
}

/// The role of a node in a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Role {
    /// The node is in the view.
    Member,
    /// The node takes part in gossip, and uses a member for locks and ordered messages.
    Observer,
    /// The node is neither in the view nor an observer.
    Outside,
}

/// Whether an observer can become a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Promotion {
    Possible,
    NeedsDataDir,
    NeedsDurable,
    Never,
}

impl MemberList {
    pub(crate) fn new(list: v1::MembersResponse, detail: Detail) -> Self {
        let size = list.size.map(|size| size.size).filter(|size| *size > 0);
        let lost_majority = lost_majority(&list.members);
        let members = list.members.into_iter().map(MemberLine::from).collect();
        Self { view: list.view, size, members, lost_majority, detail }
    }

    pub(super) fn describe(&self) -> String {
        let is_summary = self.detail != Detail::All && self.members.len() > NODES_MAX;
        let mut lines = vec![self.heading()];
        if is_summary {
            lines.extend(self.summary());
        } else {
            lines.extend(self.members.iter().map(MemberLine::describe));
        }

        lines.extend(self.lost_majority.clone());
        lines.join("\n")
    }

    fn heading(&self) -> String {
        let view = self.view;
        let has_observers = self.members.iter().any(|node| node.role == Role::Observer);
        let has_members = self.members.iter().any(|node| node.role == Role::Member);

        match self.size {
            _ if view == 0 && has_members => {
                "no member answers; this list may be out of date".into()
            }
            _ if view == 0 => "no view yet".into(),
            Some(size) if has_observers => format!("view {view}; the group keeps {size} members"),
            _ => format!("view {view}"),
        }
    }

    /// Lists the members, counts the running observers, and then lists the nodes with a problem.
    fn summary(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut observers = BTreeMap::<Option<Promotion>, usize>::new();
        let mut problems = Vec::new();
        let mut left = 0;
        for node in &self.members {
            match (node.role, node.state) {
                _ if node.votes() => lines.push(node.describe()),
                (Role::Observer, PeerState::Up) => {
                    *observers.entry(node.promotion).or_default() += 1;
                }
                (_, PeerState::Left) => left += 1,
                _ => problems.push(node),
            }
        }

        for (promotion, count) in &observers {
            let subject = if *count == 1 { "it" } else { "each" };
            let promotion = promotion.map(|it| format!("; {subject} {}", it.describe()));
            lines.push(format!(
                "{} up{}",
                counted(*count, "observer"),
                promotion.unwrap_or_default()
            ));
        }

        let limit = if self.detail == Detail::Screen { PROBLEMS_MAX } else { usize::MAX };
        let unlisted = problems.len().saturating_sub(limit);
        lines.extend(problems.into_iter().take(limit).map(MemberLine::describe));
        if unlisted > 0 {
            lines.push(format!("{} down or not in the group", counted(unlisted, "further agent")));
        }
        if left > 0 {
            lines.push(format!("{} left", counted(left, "agent")));
        }

        if !observers.is_empty() || unlisted + left > 0 {
            lines.push("`roundelay members --all` lists every agent".into());
        }
        lines
    }
}

impl MemberLine {
    /// A member without an address, for tests.
    #[cfg(test)]
    pub(crate) fn member(name: &str, state: PeerState) -> Self {
        let role = Role::Member;
        Self {
            name: name.into(),
            address: None,
            role,
            state,
            zone: None,
            promotion: None,
            witness: false,
            decides_tie: false,
            instance: Bytes::new(),
        }
    }

    fn votes(&self) -> bool {
        self.role == Role::Member || self.witness
    }

    fn describe(&self) -> String {
        let role = match self.role {
            Role::Observer if self.witness => "observer and witness",
            Role::Outside if self.witness => "witness",
            Role::Member => "member",
            Role::Observer => "observer",
            Role::Outside => "not a member",
        };
        let address = self.address.as_ref().map(|at| format!(", at {}", escape(at)));
        let zone = self.zone.as_ref().map(|zone| format!(", in zone {}", escape(zone)));
        let promotion = self.promotion.filter(|_| self.state == PeerState::Up);
        let promotion = promotion.map(|it| format!("; {}", it.describe()));
        let tie = self.decides_tie.then(|| "; decides a tie".into());

        let details: String = [address, zone, promotion, tie].into_iter().flatten().collect();
        format!("{} {}, {role}{details}", escape(&self.name), self.state.describe())
    }
}

impl Promotion {
    pub(super) fn from_api(promotion: v1::Promotion) -> Option<Self> {
        match promotion {
            v1::Promotion::Unspecified => None,
            v1::Promotion::Possible => Some(Self::Possible),
            v1::Promotion::Never => Some(Self::Never),
            v1::Promotion::NeedsDataDir => Some(Self::NeedsDataDir),
            v1::Promotion::NeedsDurable => Some(Self::NeedsDurable),
        }
    }

    /// Continues a sentence about one observer.
    pub(super) fn describe(self) -> &'static str {
        match self {
            Self::Possible => "can be promoted",
            Self::NeedsDataDir => "needs a data directory to be promoted",
            Self::NeedsDurable => "needs durable storage to be promoted",
            Self::Never => "has --observer and never votes",
        }
    }
}

impl From<v1::Member> for MemberLine {
    fn from(line: v1::Member) -> Self {
        let state = match line.state() {
            v1::member::State::Up => PeerState::Up,
            v1::member::State::Suspect => PeerState::Suspect,
            v1::member::State::Down | v1::member::State::Unspecified => PeerState::Down,
            v1::member::State::Left => PeerState::Left,
        };
        let role = match (line.member, line.observer) {
            (true, _) => Role::Member,
            (false, true) => Role::Observer,
            (false, false) => Role::Outside,
        };

        let promotion = Promotion::from_api(line.promotion());
        let address = Some(line.address).filter(|address| !address.is_empty());
        let zone = Some(line.zone).filter(|zone| !zone.is_empty());
        Self {
            name: line.name,
            address,
            role,
            state,
            zone,
            promotion,
            witness: line.witness,
            decides_tie: line.decides_tie,
            instance: line.instance,
        }
    }
}

fn lost_majority(nodes: &[v1::Member]) -> Option<String> {
    let standing = standing(&Voters::listed(nodes));
    let needs = standing.needs?;
    Some(escape(&format!(
        "no majority without {}; it needs {needs}",
        first_names(&standing.absent)
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Seven members, 450 running observers and 43 dead ones.
    fn fleet(detail: Detail) -> MemberList {
        let node = |index: usize| {
            let member = MemberLine::member(&format!("web{index}"), PeerState::Up);
            let observer = MemberLine { role: Role::Observer, ..member.clone() };
            match index {
                ..7 => member,
                7..457 => MemberLine { promotion: Some(Promotion::Possible), ..observer },
                _ => MemberLine { state: PeerState::Down, ..observer },
            }
        };
        let members = (0..500).map(node).collect();
        MemberList { view: 9, size: Some(7), members, lost_majority: None, detail }
    }

    #[test]
    fn large_fleet_fits_a_screen() {
        let text = fleet(Detail::Screen).describe();

        assert!(text.lines().count() < 24, "{text}");
        assert!(text.contains("\nweb6 is up, member\n450 observers up; each can be promoted\n"));
        assert!(text.contains("\n35 further agents down"), "{text}");
    }

    #[test]
    fn scripts_see_every_dead_agent() {
        assert_eq!(fleet(Detail::Problems).describe().matches("is down").count(), 43);
        assert_eq!(fleet(Detail::All).describe().lines().count(), 501);
    }
}
