//! The peers of a node, with their names, addresses and states.

use crate::{
    files::{Peer, Peers},
    output::{Output, PeerLine, PeerState, Report},
};
use roundelay::{Node, NodeId, View};
use std::collections::BTreeMap;

/// The peers of a node. Each change of a state is reported once.
#[derive(Debug, Default)]
pub struct PeerBook {
    peers: BTreeMap<NodeId, Entry>,
    /// The address of this node in its file.
    pub(super) own_address: Option<String>,
    /// The members of the last view. Their states are needed until the next one.
    members: Vec<NodeId>,
    /// Changes that are reported later.
    held: Option<Vec<Report>>,
}

#[derive(Debug)]
struct Entry {
    name: String,
    /// A node without an address is removed once it is disconnected and in no view.
    address: Option<String>,
    /// None if nothing is known yet.
    state: Option<PeerState>,
}

impl Entry {
    fn new(name: &str) -> Self {
        Self { name: name.into(), address: None, state: None }
    }

    fn is_needed(&self) -> bool {
        self.address.is_some() || matches!(self.state, Some(PeerState::Up | PeerState::Suspect))
    }
}

impl PeerBook {
    /// The peers of the node called `own`.
    pub(super) fn new(peers: &Peers, own: &str) -> Self {
        let mut book = Self::default();
        for Peer { name, address } in &peers.list {
            if name.as_str() == own {
                book.own_address = Some(address.to_string());
            } else {
                book.learn(name.as_str(), address.to_string());
            }
        }
        book
    }

    /// Records the address of a node, and returns its id.
    pub fn learn(&mut self, name: &str, address: String) -> NodeId {
        let id = NodeId::from_name(name);
        self.peers.entry(id).or_insert_with(|| Entry::new(name)).address = Some(address);
        id
    }

    /// Removes a node that is gone and may never return. Members are removed with the next view.
    pub fn forget(&mut self, id: NodeId) {
        match self.peers.get_mut(&id) {
            Some(entry) if self.members.contains(&id) => entry.address = None,
            _ => drop(self.peers.remove(&id)),
        }
    }

    /// Removes nodes that are gone and not in this new view.
    pub fn retain_for(&mut self, view: &View) {
        self.members = view.members.iter().map(|member| member.id).collect();
        self.peers.retain(|id, entry| entry.is_needed() || self.members.contains(id));
    }

    /// Delays all reports until [`PeerBook::release`], so that the first view is shown before them.
    pub(super) fn holding(self) -> Self {
        Self { held: Some(Vec::new()), ..self }
    }

    /// Reports the delayed changes, and all later ones immediately.
    pub(super) async fn release(&mut self, output: &Output) {
        for report in self.held.take().into_iter().flatten() {
            output.report(report).await;
        }
    }

    /// Notes the state of a peer, and reports changes. An unlisted node may connect and leave again
    /// before its address is known.
    pub async fn note(&mut self, id: NodeId, name: &str, state: PeerState, output: &Output) {
        let entry = self.peers.entry(id).or_insert_with(|| Entry::new(name));
        let before = entry.state.replace(state);
        if !entry.is_needed() && !self.members.contains(&id) {
            self.peers.remove(&id);
        }

        if before == Some(state) {
            return;
        }

        let report = Report::Peer { name: output.label(name), state };
        match &mut self.held {
            Some(held) => held.push(report),
            None => output.report(report).await,
        }
    }

    /// Notes the state of a peer without a report.
    pub(super) fn note_quietly(&mut self, id: NodeId, name: &str, state: PeerState) {
        self.peers.entry(id).or_insert_with(|| Entry::new(name)).state = Some(state);
    }

    /// Whether the last view lists this node.
    pub(super) fn is_member(&self, id: NodeId) -> bool {
        self.members.contains(&id)
    }

    /// Drops the last view and the delayed reports, because this node only observes the group now.
    pub(super) fn leave_view(&mut self) {
        self.members.clear();
        self.held = None;
    }

    /// Why a member is not in the next view.
    fn removal_reason<'a>(&self, id: NodeId, if_running: &'a str) -> &'a str {
        match self.peers.get(&id).and_then(|entry| entry.state) {
            Some(PeerState::Left) => "has left",
            // The member is leaving, or too slow. It reports this itself later.
            Some(PeerState::Up) => if_running,
            _ => "is down",
        }
    }

    /// The difference between two views, such as "p3 is down; view 2: p1 p2".
    pub(super) fn describe_change(&self, before: &View, view: &View, output: &Output) -> String {
        let mut changes = self.changes(before, view, "is no longer a member", output);
        changes.push(format!("view {}: {}", view.number, member_names(view).join(" ")));
        changes.join("; ")
    }

    /// One phrase for each member that has come or gone between two views. `if_running` describes a member that was
    /// removed although it still runs.
    pub fn changes(
        &self,
        before: &View,
        view: &View,
        if_running: &str,
        output: &Output,
    ) -> Vec<String> {
        let mut changes = Vec::new();
        for member in before.members.iter().filter(|member| view.position(member.id).is_none()) {
            let reason = self.removal_reason(member.id, if_running);
            changes.push(format!("{} {reason}", output.label(member.name.as_str())));
        }
        for member in view.members.iter() {
            let name = output.label(member.name.as_str());
            match before.position(member.id) {
                None => changes.push(format!("{name} has joined")),
                Some(at) if before.members[at].incarnation != member.incarnation => {
                    changes.push(format!("{name} has rejoined"));
                }
                Some(_) => {}
            }
        }
        changes
    }

    /// The name of a peer, or of another node.
    pub(super) fn name(&self, id: NodeId, node: &Node) -> String {
        self.peers.get(&id).map_or_else(|| node.name_of(id), |entry| entry.name.clone())
    }

    /// The report "waiting for …" for these peers.
    pub(super) fn waiting(&self, ids: &[NodeId], node: &Node) -> Report {
        let address = |id| self.peers.get(id).and_then(|entry| entry.address.clone());
        let (names, addresses) =
            ids.iter().map(|id| (self.name(*id, node), address(id).unwrap_or_default())).unzip();
        Report::Waiting { names, addresses }
    }

    /// Whether this peer is connected.
    pub fn is_up(&self, id: NodeId) -> bool {
        self.peers.get(&id).is_some_and(|entry| entry.state == Some(PeerState::Up))
    }

    /// Whether any peer with a known address is connected.
    pub fn is_any_up(&self) -> bool {
        self.peers
            .values()
            .any(|entry| entry.address.is_some() && entry.state == Some(PeerState::Up))
    }

    /// The peers with a known address. `pushed` says whether gossip pushes rumors to a peer.
    pub fn lines(&self, pushed: impl Fn(NodeId) -> Option<bool>) -> Vec<PeerLine> {
        let line = |(id, entry): (&NodeId, &Entry)| {
            let name = entry.name.clone();
            let address = entry.address.clone()?;
            let state = entry.state.unwrap_or(PeerState::Down);
            Some(PeerLine { name, address, state, pushed: pushed(*id) })
        };

        let mut lines: Vec<PeerLine> = self.peers.iter().filter_map(line).collect();
        lines.sort_by(|a, b| a.name.cmp(&b.name));
        lines
    }
}

/// The names of the members, in the order of the view.
pub fn member_names(view: &View) -> Vec<String> {
    view.members.iter().map(|member| member.name.to_string()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay::{InstanceId, Mode, Name, core::view::Member};
    use std::{sync::mpsc::Receiver, time::Duration};

    fn setup(file: &str) -> (PeerBook, Output, Receiver<String>) {
        let (output, printed) = Output::captured();
        (PeerBook::new(&Peers::parse(file).unwrap(), "p1"), output, printed)
    }

    fn view(number: u64, members: &[(&str, u64)]) -> View {
        let member = |&(name, incarnation): &(&str, u64)| {
            let name = Name::new(name).unwrap();
            Member { id: name.id(), name, life: InstanceId(1), incarnation }
        };
        let ring = (0..members.len() as u16).collect();
        let members = members.iter().map(member).collect();
        View { number, members, ring, mode: Mode::Rest, lease: Duration::from_secs(5) }
    }

    #[tokio::test]
    async fn peer_change_is_reported_once() {
        let (mut book, output, printed) = setup("p1 a\np2 b\n");
        let p2 = NodeId::from_name("p2");
        let p9 = NodeId::from_name("p9");
        assert!(!book.is_any_up());

        for state in [PeerState::Up, PeerState::Up, PeerState::Down, PeerState::Left] {
            book.note(p2, "p2", state, &output).await;
        }
        book.note(p9, "p9", PeerState::Up, &output).await;
        assert!(!book.is_any_up());
        assert_eq!(book.lines(|_| None)[0].state, PeerState::Left);

        output.flush().await;
        let printed: Vec<String> = printed.try_iter().collect();
        assert_eq!(printed, ["p2 is up", "p2 is down", "p2 has left", "p9 is up"]);
    }

    #[tokio::test]
    async fn held_reports_follow_the_view() {
        let (book, output, printed) = setup("p1 a\np2 b\n");
        let mut book = book.holding();
        let p2 = NodeId::from_name("p2");

        book.note(p2, "p2", PeerState::Up, &output).await;
        output.note("a view").await;
        assert!(book.is_any_up());

        book.release(&output).await;
        book.note(p2, "p2", PeerState::Down, &output).await;
        output.flush().await;

        let printed: Vec<String> = printed.try_iter().collect();
        assert_eq!(printed, ["a view", "p2 is up", "p2 is down"]);
    }

    #[tokio::test]
    async fn view_change_is_one_line() {
        let (mut book, output, _printed) = setup("p1 a\np2 b\np3 c\np4 d\n");
        book.note(NodeId::from_name("p4"), "p4", PeerState::Left, &output).await;
        book.note(NodeId::from_name("p2"), "p2", PeerState::Up, &output).await;

        let all = view(1, &[("p1", 1), ("p2", 1), ("p3", 1), ("p4", 1)]);
        let two = view(2, &[("p1", 1), ("p2", 1)]);
        let one = view(3, &[("p1", 1)]);
        assert_eq!(
            book.describe_change(&two, &one, &output),
            "p2 is no longer a member; view 3: p1"
        );

        let back = view(3, &[("p1", 1), ("p2", 3), ("p3", 3)]);
        assert_eq!(
            book.describe_change(&all, &two, &output),
            "p3 is down; p4 has left; view 2: p1 p2"
        );
        let rejoined = "p2 has rejoined; p3 has joined; view 3: p1 p2 p3";
        assert_eq!(book.describe_change(&two, &back, &output), rejoined);

        // A node may announce that it leaves before the view without it arrives.
        let p2 = NodeId::from_name("p2");
        book.retain_for(&two);
        book.note(p2, "p2", PeerState::Left, &output).await;
        book.forget(p2);
        assert_eq!(book.describe_change(&two, &one, &output), "p2 has left; view 3: p1");
        book.retain_for(&one);
        assert!(book.lines(|_| None).iter().all(|line| line.name != "p2"));

        // The node returns: its link comes up before its address is known.
        book.note(p2, "p2", PeerState::Up, &output).await;
        book.retain_for(&one);
        book.learn("p2", "b".into());
        assert_eq!(
            book.describe_change(&two, &one, &output),
            "p2 is no longer a member; view 3: p1"
        );
    }

    #[tokio::test]
    async fn unlisted_peer_is_forgotten() {
        let (mut book, output, _printed) = setup("p1 a\n");
        for name in ["p7", "p8", "p9"] {
            for state in [PeerState::Up, PeerState::Down] {
                book.note(NodeId::from_name(name), name, state, &output).await;
            }
        }
        assert!(book.peers.is_empty());
    }
}
