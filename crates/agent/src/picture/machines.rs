//! The machines with their roles and states: the members first, then the others that need attention.

use super::labels::Labels;
use crate::event_log::Level;
use roundelay_client::api::v1::{self, Promotion, member::State};
use roundelay_program::output::counted;
use serde::Serialize;

#[derive(Serialize)]
pub(super) struct Machines {
    /// The number of the view, if there is one.
    view: Option<String>,
    summary: String,
    list: Vec<Machine>,
}

#[derive(Serialize)]
struct Machine {
    name: String,
    label: String,
    color: usize,
    role: &'static str,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    witness: bool,
    state: &'static str,
    level: Level,
    standing: Standing,
    is_member: bool,
    address: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    zone: String,
    #[serde(skip_serializing_if = "str::is_empty")]
    remark: &'static str,
}

/// How a machine takes part in the chat.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Standing {
    Online,
    Silent,
    /// It may be running, but the group works without it.
    Outside,
    Offline,
    Left,
}

impl Standing {
    fn of(node: &v1::Member) -> Self {
        match node.state() {
            State::Left => Self::Left,
            State::Down | State::Unspecified => Self::Offline,
            _ if !node.member && !node.observer => Self::Outside,
            State::Suspect => Self::Silent,
            State::Up => Self::Online,
        }
    }
}

pub(super) fn describe(
    v1::MembersResponse { view, mut members, .. }: v1::MembersResponse,
    labels: &Labels,
) -> Machines {
    // Shorter names come first, so that web2 precedes web10.
    members.sort_by_key(|node| {
        (!node.member, !node.member && !needs_attention(node), node.name.len())
    });

    let count = |is_counted: fn(&v1::Member) -> bool| {
        members.iter().filter(|node| is_counted(node)).count()
    };
    let counts = [
        (count(|node| node.member), "member", ""),
        (count(|node| node.observer && node.state() == State::Up), "observer", ""),
        (count(|node| node.state() == State::Down), "machine", " offline"),
    ];
    let counts = counts.into_iter().filter(|(count, ..)| *count > 0);
    let summary: Vec<String> =
        counts.map(|(count, noun, state)| counted(count, noun) + state).collect();

    Machines {
        view: (view > 0).then(|| view.to_string()),
        summary: summary.join(", "),
        list: members.into_iter().map(|node| machine(node, labels)).collect(),
    }
}

fn needs_attention(node: &v1::Member) -> bool {
    match node.state() {
        State::Up => !node.member && !node.observer,
        State::Left => node.absent,
        _ => true,
    }
}

fn machine(node: v1::Member, labels: &Labels) -> Machine {
    let (state, level) = match node.state() {
        State::Up if needs_attention(&node) => ("online", Level::Wait),
        State::Up => ("online", Level::Good),
        State::Suspect => ("not responding", Level::Wait),
        State::Left => ("has left", Level::Plain),
        State::Down | State::Unspecified => ("offline", Level::Bad),
    };
    let role = match (node.member, node.observer) {
        (true, _) => "member",
        (false, true) => "observer",
        (false, false) => "not in the group",
    };
    let remark = match node.promotion() {
        _ if node.witness && node.observer => "keeps its vote as the witness",
        _ if node.witness => "keeps its vote",
        _ if node.decides_tie => "decides a tie",
        _ if node.absent => "the group expects it back",
        _ if node.dispensable => "the group does not need it",
        Promotion::Never => "never votes",
        Promotion::NeedsDataDir => "needs a data directory to be promoted",
        Promotion::NeedsDurable => "needs durable storage to be promoted",
        Promotion::Possible | Promotion::Unspecified => "",
    };

    let label = labels.of(&node.name).into();
    Machine {
        color: labels.color(&node.name),
        standing: Standing::of(&node),
        is_member: node.member,
        name: node.name,
        label,
        role,
        witness: node.witness,
        state,
        level,
        address: node.address,
        zone: node.zone,
        remark,
    }
}
