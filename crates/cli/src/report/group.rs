//! The reports about an agent and its group.

use super::{HoldsLine, Promotion, Role, first_names};
use roundelay_client::api::{
    obstacle::{INIT_REMEDY, unconfirmed},
    v1,
};
use roundelay_program::output::{DrainLine, NO_MAJORITY, OtherGroup, bytes_text, escape, lasting};
use serde::Serialize;

/// The state of an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct AgentStatus {
    pub(crate) node: String,
    pub(crate) listen: String,
    pub(crate) version: String,
    pub(crate) role: Role,
    /// Whether an observer can become a member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) promotion: Option<Promotion>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unfit: Option<UnfitLine>,
    /// The number of members that the group keeps, if it has a size.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) size: Option<u32>,
    /// The view number, or None outside a group.
    pub(crate) view: Option<u64>,
    /// Whether a majority is reachable.
    pub(crate) quorum: bool,
    /// Which further failures the group survives, or without a majority, which machines to start.
    #[serde(skip)]
    pub(crate) standing: Option<String>,
    /// Whether locks and ordered messages wait for a change of the members.
    pub(crate) changing: bool,
    /// Members that must start before the group can begin.
    pub(crate) waiting_for: Vec<String>,
    /// Whether the agent waits for `roundelay init`, or for its former group.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) awaits_init: bool,
    /// Why the agent waits for new addresses of `--join`, if it does.
    #[serde(skip)]
    pub(crate) unconfirmed: Option<String>,
    /// Nodes that do not respond.
    pub(crate) missing: Vec<MissingLine>,
    /// Members whose full disks make the group refuse ordered messages.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) full_members: Vec<String>,
    /// The position of the last ordered message.
    pub(crate) position: u64,
    /// The stored ordered messages, if there are any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) history: Option<HistoryLine>,
    /// The member that delays the next message, if the delay is long.
    pub(crate) order_wait: Option<WaitLine>,
    /// The member that an observer is connected to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) through: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) draining: Option<DrainLine>,
    /// The other group at a join address, if the agent is a stray.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) joins_other: Option<OtherGroup>,
    /// Nodes of other groups that try to join through the agent.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) strays: Vec<OtherGroup>,
    pub(crate) holds: HoldsLine,
}

/// The reason why a machine is unfit to vote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct UnfitLine {
    cause: String,
    past: bool,
    #[serde(skip)]
    text: String,
}

/// The ordered messages that an agent stores, or the member of an observer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct HistoryLine {
    oldest_position: u64,
    bytes: u64,
    lacks_room: bool,
}

/// A member that delays ordered messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct WaitLine {
    pub(crate) member: String,
    pub(crate) waited_ms: Option<u64>,
}

/// A node that does not respond to an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct MissingLine {
    pub(crate) name: String,
    /// Whether the node is in the view, and so counts for the majority.
    pub(crate) member: bool,
    /// The time since its last message, if it has ever sent one.
    pub(crate) silent_ms: Option<u64>,
}

impl AgentStatus {
    /// Explains why the agent, or the member of an observer, grants nothing, if it is a stray.
    pub(crate) fn stray_problem(&self) -> Option<String> {
        Some(self.joins_other.as_ref()?.stops(self.through.as_ref().unwrap_or(&self.node)).text)
    }
}

impl HistoryLine {
    /// An observer has no history, and reports that of its member.
    fn describe(self, member: Option<&str>) -> String {
        let Self { oldest_position, bytes, lacks_room } = self;
        let size = (bytes > 0).then(|| format!(", {} on disk", bytes_text(bytes)));
        let warning = if lacks_room { "; the disk is nearly full, so free some space" } else { "" };
        let owner = member.map_or_default(|name| format!(" of {name}"));
        format!(
            "history{owner}: from position {oldest_position}{}{warning}",
            size.unwrap_or_default()
        )
    }
}

impl From<v1::History> for HistoryLine {
    fn from(v1::History { oldest, bytes, lacks_room, .. }: v1::History) -> Self {
        Self { oldest_position: oldest, bytes, lacks_room }
    }
}

impl From<v1::Unfitness> for UnfitLine {
    fn from(v1::Unfitness { cause, past, text }: v1::Unfitness) -> Self {
        Self { cause, past, text }
    }
}

impl From<v1::MissingMember> for MissingLine {
    fn from(v1::MissingMember { name, member, silent_ms }: v1::MissingMember) -> Self {
        Self { name, member, silent_ms }
    }
}

impl From<v1::StatusResponse> for AgentStatus {
    fn from(status: v1::StatusResponse) -> Self {
        let unconfirmed = unconfirmed(&status).map(|problem| problem.text);
        let wait =
            |wait: v1::OrderWait| WaitLine { member: wait.member, waited_ms: Some(wait.waited_ms) };
        let role = match status.view {
            _ if status.observer || !status.through.is_empty() => Role::Observer,
            0 => Role::Outside,
            _ => Role::Member,
        };

        Self {
            role,
            promotion: Promotion::from_api(status.promotion()),
            unfit: status.unfit.map(UnfitLine::from),
            unconfirmed,
            size: Some(status.size).filter(|size| *size > 0),
            node: status.node,
            listen: status.listen,
            version: status.version,
            view: Some(status.view).filter(|view| *view > 0),
            quorum: status.quorum,
            standing: status.majority.and_then(|majority| majority.sentence()),
            changing: status.changing,
            waiting_for: status.waiting_for,
            awaits_init: status.awaits_init,
            missing: status.missing.into_iter().map(MissingLine::from).collect(),
            full_members: status.full_members,
            position: status.position,
            history: status.history.map(HistoryLine::from),
            order_wait: status.order_wait.map(wait),
            through: Some(status.through).filter(|member| !member.is_empty()),
            draining: status.draining.map(DrainLine::from),
            joins_other: status.joins_other.map(OtherGroup::from),
            strays: status.strays.into_iter().map(OtherGroup::from).collect(),
            holds: status.holds.unwrap_or_default().into(),
        }
    }
}

pub(super) fn agent_status(status: &AgentStatus) -> String {
    let AgentStatus { view, position, waiting_for, .. } = status;
    let node = escape(&status.node);
    let listen = escape(&status.listen);
    let version = escape(&status.version);

    let mut lines = vec![format!("{node} at {listen}, version {version}")];
    lines.push(match (view, &status.through) {
        (Some(view), None) if status.role == Role::Observer => {
            format!("observer without a member: view {view}, position {position}")
        }
        (Some(view), None) => format!("member of the group: view {view}, position {position}"),
        (Some(view), Some(member)) => {
            format!("observer through {}: view {view}, position {position}", escape(member))
        }
        (None, _) => "not in a group at the moment".into(),
    });
    if let Some(unfit) = &status.unfit {
        lines.push(escape(&unfit.text));
    } else if let (Some(promotion), Some(size)) = (status.promotion, status.size) {
        lines.push(format!("the group keeps {size} members; this agent {}", promotion.describe()));
    }
    lines.extend(status.history.map(|it| it.describe(status.through.as_deref())));
    lines.extend(status.stray_problem());
    lines.extend(status.unconfirmed.as_deref().map(escape));
    lines.extend(status.strays.iter().map(|stray| stray.calls().text));
    lines.extend(status.draining.as_ref().map(ToString::to_string));
    lines.extend((status.holds.count > 0).then(|| status.holds.describe()));

    let (unheard, gone): (Vec<_>, Vec<_>) = status.missing.iter().partition(|node| node.member);
    if !unheard.is_empty() {
        let effect = match (status.quorum, status.changing) {
            (true, false) => "the others are a majority and continue",
            (true, true) => {
                "locks and ordered messages wait until the group has removed them. If this lasts, run `roundelay doctor`"
            }
            (false, _) if status.role == Role::Observer => {
                "locks and ordered messages wait for a member with a majority. If this lasts, run `roundelay doctor`"
            }
            (false, _) => {
                "there is no majority without them, so locks and ordered messages wait. If this lasts, run `roundelay doctor`"
            }
        };
        lines.push(format!("unreachable: {}; {effect}", describe_missing(&unheard)));
    } else if !status.quorum && view.is_some() {
        lines.push(format!("{NO_MAJORITY}. If this lasts, run `roundelay doctor`"));
    }
    if !gone.is_empty() {
        let works = status.quorum && !status.changing;
        let effect = if works { "; the group continues without them" } else { "" };
        lines.push(format!("down: {}{effect}", describe_missing(&gone)));
    }
    lines.extend(status.standing.as_deref().map(escape));

    if !status.full_members.is_empty() {
        let names = escape(&first_names(&status.full_members));
        lines.push(format!("the disk is full on {names}, so `send` fails; free some space there"));
    }
    if let Some(WaitLine { member, waited_ms }) = &status.order_wait {
        let waited = waited_ms.map_or_default(|ms| format!(", {ms} ms"));
        lines.push(format!("message delivery is waiting for {}{waited}", escape(member)));
    }
    if status.awaits_init {
        lines.push(INIT_REMEDY.into());
    } else if view.is_none() && status.standing.is_none() {
        lines.push(describe_awaited(waiting_for));
    }
    lines.join("\n")
}

/// Says whom an agent without a group waits for, as far as its status shows that.
fn describe_awaited(names: &[String]) -> String {
    if names.is_empty() {
        return "if this lasts, run `roundelay doctor`".into();
    }
    format!("the group starts once these have joined: {}", escape(&first_names(names)))
}

fn describe_missing(missing: &[&MissingLine]) -> String {
    let describe = |MissingLine { name, silent_ms, .. }: &&MissingLine| {
        let silent = silent_ms.map(|ms| format!(" (for {})", lasting(ms)));
        escape(name) + &silent.unwrap_or_default()
    };
    missing.iter().map(describe).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe(status: v1::StatusResponse) -> String {
        agent_status(&status.into())
    }

    #[test]
    fn only_a_working_group_is_said_to_continue() {
        for (quorum, changing, line) in [
            (true, false, "down: web3; the group continues without them"),
            (true, true, "down: web3"),
            (false, false, "down: web3"),
        ] {
            let missing = vec![v1::MissingMember { name: "web3".into(), ..<_>::default() }];
            let status =
                v1::StatusResponse { view: 4, quorum, changing, missing, ..<_>::default() };
            assert_eq!(describe(status).lines().last(), Some(line));
        }
    }

    #[test]
    fn history_has_its_oldest_position_and_size() {
        let history = Some(v1::History { oldest: 7, bytes: 300 << 20, ..<_>::default() });
        let status = v1::StatusResponse { view: 4, quorum: true, history, ..<_>::default() };
        assert!(describe(status.clone()).ends_with("history: from position 7, 300 MiB on disk"));

        let observer = v1::StatusResponse { through: "web2".into(), ..status };
        assert!(describe(observer).contains("history of web2: from position 7"));
    }

    /// The machines that `status` names may be running already, but without their data.
    #[test]
    fn member_without_a_majority_points_to_doctor() {
        let member = v1::MissingMember { name: "web2".into(), member: true, ..<_>::default() };
        for missing in [vec![member], vec![]] {
            let status = v1::StatusResponse { view: 4, missing, ..<_>::default() };
            assert!(describe(status).ends_with("wait. If this lasts, run `roundelay doctor`"));
        }
    }

    #[test]
    fn agent_without_a_group_names_machines_or_points_to_doctor() {
        let majority = Some(v1::Majority { needs: "web2".into(), ..<_>::default() });
        let restarted = v1::StatusResponse { majority, ..<_>::default() };
        assert!(describe(restarted).ends_with("a majority needs web2"));

        let new = v1::StatusResponse { waiting_for: vec!["web3".into()], ..<_>::default() };
        assert!(describe(new).ends_with("have joined: web3"));

        assert!(describe(<_>::default()).ends_with("run `roundelay doctor`"));
    }
}
