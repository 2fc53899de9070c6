//! The peers of a node, with their names, addresses and states.

use crate::{
    files::{Peer, Peers},
    output::{Output, PeerLine, PeerState, Report},
};
use roundelay::{Node, NodeId, View};
use std::collections::BTreeMap;

/// The peers of a node. Each change of a state is reported once.
#[derive(Debug)]
pub struct PeerBook {
    peers: BTreeMap<NodeId, Entry>,
    /// The address of this node in its file.
    own_address: Option<String>,
    /// The members of the last view. Their states are needed until the next one.
    members: Vec<NodeId>,
    /// Changes that are reported later.
    held: Option<Vec<Report>>,
}

#[derive(Debug)]
struct Entry {
    name: String,
    address: String,
    /// None if nothing is known yet.
    state: Option<PeerState>,
    /// Whether the address is known. A node without one is removed once it is gone and in no view.
    has_address: bool,
}

impl Entry {
    fn new(name: String, address: String) -> Self {
        Self { name, address, state: None, has_address: true }
    }

    /// A node of which only the name is known.
    fn without_address(name: &str) -> Self {
        Self { has_address: false, ..Self::new(name.to_owned(), String::new()) }
    }

    fn is_connected(&self) -> bool {
        matches!(self.state, Some(PeerState::Up | PeerState::Suspect))
    }
}

impl PeerBook {
    /// The peers of the node called `own`.
    pub fn new(peers: &Peers, own: &str) -> Self {
        let others = peers.list().iter().filter(|peer| peer.name.as_str() != own);
        let others = others.map(|peer| {
            let Peer { name, address } = peer;
            let (text, address) = (name.to_string(), address.to_string());
            (name.id(), Entry::new(text, address))
        });
        let own = peers.list().iter().find(|peer| peer.name.as_str() == own);
        let own_address = own.map(|peer| peer.address.to_string());
        Self { peers: others.collect(), own_address, members: Vec::new(), held: None }
    }

    /// The address of this node in its file.
    pub fn own_address(&self) -> Option<&str> {
        self.own_address.as_deref()
    }

    /// Notes the address of a node that no file lists.
    pub fn learn(&mut self, name: &str, address: String) -> NodeId {
        let id = NodeId::from_name(name);
        let entry = self.peers.entry(id).or_insert_with(|| Entry::without_address(name));
        (entry.address, entry.has_address) = (address, true);
        id
    }

    /// Removes a node that is gone and may never return. Members are removed with the next view.
    pub fn forget(&mut self, id: NodeId) {
        match self.peers.get_mut(&id) {
            Some(entry) if self.members.contains(&id) => entry.has_address = false,
            _ => drop(self.peers.remove(&id)),
        }
    }

    /// Removes nodes that are gone and not in this new view.
    pub fn tidy(&mut self, view: &View) {
        self.members = view.members.iter().map(|member| member.id).collect();
        let members = &self.members;
        self.peers
            .retain(|id, entry| entry.has_address || entry.is_connected() || members.contains(id));
    }

    /// Delays all reports until [`PeerBook::release`], so that the view of an existing group is shown first.
    #[must_use]
    pub fn holding(self) -> Self {
        Self { held: Some(Vec::new()), ..self }
    }

    /// Reports the delayed changes, and all later ones immediately.
    pub async fn release(&mut self, output: &Output) {
        for report in self.held.take().into_iter().flatten() {
            output.report(report).await;
        }
    }

    /// Notes the state of a peer, and reports changes. An unlisted node may connect, and leave again, before its
    /// address is known.
    pub async fn note(&mut self, id: NodeId, name: &str, state: PeerState, output: &Output) {
        let entry = self.peers.entry(id).or_insert_with(|| Entry::without_address(name));
        let before = entry.state.replace(state);
        if !entry.has_address && !entry.is_connected() && !self.members.contains(&id) {
            self.peers.remove(&id);
        }
        if before == Some(state) {
            return;
        }
        let report = Report::Peer { name: name.to_owned(), state };
        match &mut self.held {
            Some(held) => held.push(report),
            None => output.report(report).await,
        }
    }

    /// Why a member is not in the next view.
    fn removal_reason(&self, id: NodeId) -> &'static str {
        match self.peers.get(&id).and_then(|entry| entry.state) {
            Some(PeerState::Left) => "has left",
            // The member is leaving, or too slow. It reports this itself later.
            Some(PeerState::Up) => "is no longer a member",
            _ => "is down",
        }
    }

    /// The difference between two views, such as "p3 is down; view 2: p1 p2".
    pub fn describe_change(&self, before: &View, view: &View) -> String {
        let mut news = Vec::new();
        for member in before.members.iter().filter(|member| view.position(member.id).is_none()) {
            news.push(format!("{} {}", member.name, self.removal_reason(member.id)));
        }
        for member in view.members.iter() {
            match before.position(member.id) {
                None => news.push(format!("{} has joined", member.name)),
                Some(at) if before.members[at].incarnation != member.incarnation => {
                    news.push(format!("{} has rejoined", member.name));
                }
                Some(_) => {}
            }
        }
        news.push(format!("view {}: {}", view.number, member_names(view).join(" ")));
        news.join("; ")
    }

    /// The name of a peer, or of another node.
    pub fn name(&self, id: NodeId, node: &Node) -> String {
        self.peers.get(&id).map_or_else(|| node.name_of(id), |entry| entry.name.clone())
    }

    /// The report "waiting for …" for these peers.
    pub fn waiting(&self, ids: &[NodeId]) -> Report {
        let entries = ids.iter().filter_map(|id| self.peers.get(id));
        let entries: Vec<&Entry> = entries.filter(|entry| entry.has_address).collect();
        Report::Waiting {
            names: entries.iter().map(|entry| entry.name.clone()).collect(),
            addresses: entries.iter().map(|entry| entry.address.clone()).collect(),
        }
    }

    /// Whether this peer is connected.
    pub fn is_up(&self, id: NodeId) -> bool {
        self.peers.get(&id).is_some_and(|entry| entry.state == Some(PeerState::Up))
    }

    /// Whether any peer is connected.
    pub fn is_any_up(&self) -> bool {
        self.with_addresses().any(|(_, entry)| entry.state == Some(PeerState::Up))
    }

    fn with_addresses(&self) -> impl Iterator<Item = (&NodeId, &Entry)> {
        self.peers.iter().filter(|(_, entry)| entry.has_address)
    }

    /// All peers with their addresses. `pushed` adds what gossip knows of them.
    pub fn lines(&self, pushed: impl Fn(NodeId) -> Option<bool>) -> Vec<PeerLine> {
        let line = |(id, entry): (&NodeId, &Entry)| PeerLine {
            name: entry.name.clone(),
            address: entry.address.clone(),
            state: entry.state.unwrap_or(PeerState::Down),
            pushed: pushed(*id),
        };
        let mut lines: Vec<PeerLine> = self.with_addresses().map(line).collect();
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
    use crate::files;
    use roundelay::core::view::Member;
    use std::time::Duration;

    #[tokio::test]
    async fn peer_change_is_reported_once() {
        let peers = Peers::of(files::parse("p1 a\np2 b\n").unwrap());
        let mut book = PeerBook::new(&peers, "p1");
        let (output, printed) = Output::captured();
        let (p2, p9) = (NodeId::from_name("p2"), NodeId::from_name("p9"));
        assert!(!book.is_any_up());
        for state in [PeerState::Up, PeerState::Up, PeerState::Down, PeerState::Left] {
            book.note(p2, "p2", state, &output).await;
        }
        book.note(p9, "p9", PeerState::Up, &output).await;
        assert!(!book.is_any_up());
        assert_eq!(book.lines(|_| None)[0].state, PeerState::Left);
        output.flush().await;
        let next = || printed.try_recv().ok();
        for line in ["p2 is up", "p2 is down", "p2 has left", "p9 is up"] {
            assert_eq!(next().as_deref(), Some(line));
        }
        assert_eq!(next(), None);
    }

    #[tokio::test]
    async fn held_reports_follow_the_view() {
        let peers = Peers::of(files::parse("p1 a\np2 b\n").unwrap());
        let mut book = PeerBook::new(&peers, "p1").holding();
        let (output, printed) = Output::captured();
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
    async fn a_change_of_the_view_is_one_line() {
        let peers = files::parse("p1 a\np2 b\np3 c\np4 d\n").unwrap();
        let mut book = PeerBook::new(&Peers::of(peers), "p1");
        let (output, _printed) = Output::captured();
        book.note(NodeId::from_name("p4"), "p4", PeerState::Left, &output).await;
        book.note(NodeId::from_name("p2"), "p2", PeerState::Up, &output).await;
        let view = |number, members: &[(&str, u64)]| View {
            number,
            members: members
                .iter()
                .map(|(name, incarnation)| {
                    let name = roundelay::Name::new(name).unwrap();
                    let (id, life) = (name.id(), roundelay::InstanceId(1));
                    Member { id, name, life, incarnation: *incarnation }
                })
                .collect(),
            ring: (0..members.len() as u16).collect(),
            mode: roundelay::Mode::Rest,
            lease: Duration::from_secs(5),
        };
        let all = view(1, &[("p1", 1), ("p2", 1), ("p3", 1), ("p4", 1)]);
        let two = view(2, &[("p1", 1), ("p2", 1)]);
        let one = view(3, &[("p1", 1)]);
        assert_eq!(book.describe_change(&two, &one), "p2 is no longer a member; view 3: p1");
        let back = view(3, &[("p1", 1), ("p2", 3), ("p3", 3)]);
        assert_eq!(book.describe_change(&all, &two), "p3 is down; p4 has left; view 2: p1 p2");
        assert_eq!(
            book.describe_change(&two, &back),
            "p2 has rejoined; p3 has joined; view 3: p1 p2 p3"
        );
        // The goodbye may arrive before the view without that node.
        let p2 = NodeId::from_name("p2");
        book.tidy(&two);
        book.note(p2, "p2", PeerState::Left, &output).await;
        book.forget(p2);
        assert_eq!(book.describe_change(&two, &one), "p2 has left; view 3: p1");
        book.tidy(&one);
        assert!(book.lines(|_| None).iter().all(|line| line.name != "p2"));
        // The node returns: its link comes up before its address is known.
        book.note(p2, "p2", PeerState::Up, &output).await;
        book.tidy(&one);
        book.learn("p2", "b".into());
        assert_eq!(book.describe_change(&two, &one), "p2 is no longer a member; view 3: p1");
    }

    #[tokio::test]
    async fn unlisted_peer_is_forgotten() {
        let mut book = PeerBook::new(&Peers::of(files::parse("p1 a\n").unwrap()), "p1");
        let (output, _printed) = Output::captured();
        for name in ["p7", "p8", "p9"] {
            for state in [PeerState::Up, PeerState::Down] {
                book.note(NodeId::from_name(name), name, state, &output).await;
            }
        }
        assert!(book.peers.is_empty());
    }
}
