//! Decides which news about other nodes a program in a joined network shows.
//!
//! Members of a view keep links to each other, so a lost link is news. Links to all other nodes come and go while the
//! fleet changes, and only gossip knows whether such a node is down.

use super::{peers::PeerBook, timer::Timer};
use crate::{
    files::Peers,
    output::{Output, PeerState},
};
use roundelay::{MemberState, Node, NodeId};
use std::{
    collections::{BTreeSet, VecDeque},
    time::Duration,
};
use tokio::time::Instant;

/// How long a node may take to refute a report of its death, before that report is shown.
const GRACE: Duration = Duration::from_secs(2);
/// The shortest time between two checks, so that many deaths are checked together.
const CHECK_PAUSE: Duration = Duration::from_millis(500);
/// The number of absent nodes whose return is shown.
const ABSENT_MAX: usize = 4096;

/// The nodes that may be down, and those that were shown as absent.
#[derive(Debug)]
pub(super) struct Fleet {
    node: Node,
    /// The nodes that create the group together.
    founders: BTreeSet<NodeId>,
    /// The names of the nodes that may be down, and when each is checked.
    doubted: VecDeque<(String, Instant)>,
    absent: BTreeSet<NodeId>,
    /// Whether more nodes start together than a group has members.
    pub(super) is_large: bool,
    /// Expires when [`Fleet::check`] is due.
    pub(super) timer: Timer,
}

impl Fleet {
    pub(super) fn new(node: &Node, peers: &Peers) -> Self {
        Self {
            node: node.clone(),
            founders: peers.list.iter().map(|peer| peer.name.id()).collect(),
            doubted: VecDeque::new(),
            absent: BTreeSet::new(),
            is_large: false,
            timer: Timer::default(),
        }
    }

    /// Shows the new state of a link, if it says something about the peer.
    pub(super) async fn on_link(
        &mut self,
        name: &str,
        state: PeerState,
        book: &mut PeerBook,
        output: &Output,
    ) {
        let id = NodeId::from_name(name);
        let is_news = match state {
            _ if self.needs_link(id, book) => true,
            PeerState::Up => self.absent.contains(&id) || self.awaits_members(),
            PeerState::Left => !self.absent.contains(&id),
            PeerState::Down | PeerState::Suspect => false,
        };

        match state {
            _ if is_news => self.show(name, state, book, output).await,
            PeerState::Up => book.note_quietly(id, name, state),
            PeerState::Down => self.doubt(name),
            PeerState::Suspect | PeerState::Left => {}
        }
    }

    /// Shows what gossip says about a node, unless its link tells more.
    pub(super) async fn on_member(
        &mut self,
        name: &str,
        state: MemberState,
        book: &mut PeerBook,
        output: &Output,
    ) {
        let id = NodeId::from_name(name);
        let is_absent = self.absent.contains(&id);

        match state {
            _ if self.needs_link(id, book) => {}
            MemberState::Alive if is_absent => self.show(name, PeerState::Up, book, output).await,
            MemberState::Left if !is_absent => self.show(name, PeerState::Left, book, output).await,
            MemberState::Dead => self.doubt(name),
            MemberState::Alive | MemberState::Left => {}
        }
    }

    /// Shows the doubted nodes that gossip still counts as dead.
    pub(super) async fn check(&mut self, book: &mut PeerBook, output: &Output) {
        let former = self.node.former_members().await.into_iter();
        let dead = former.filter(|member| member.state == MemberState::Dead);
        let dead: BTreeSet<NodeId> = dead.map(|member| member.name.id()).collect();
        // Gossip reports no deaths on a node that has lost its last link.
        let is_alone = self.node.links().await.is_empty();

        let now = Instant::now();
        while let Some((name, _)) = self.doubted.pop_front_if(|(_, due)| *due <= now) {
            let id = NodeId::from_name(&name);
            if (is_alone || dead.contains(&id)) && !self.absent.contains(&id) {
                self.show(&name, PeerState::Down, book, output).await;
            }
        }

        self.timer = match self.doubted.front() {
            Some((_, due)) => Timer::after((*due - now).max(CHECK_PAUSE)),
            None => Timer::default(),
        };
    }

    /// Returns whether the group of this node depends on a link to this peer.
    fn needs_link(&self, id: NodeId, book: &PeerBook) -> bool {
        match self.node.plan() {
            _ if self.node.observes() => false,
            _ if book.is_member(id) => true,
            Some(plan) => plan.voters.iter().any(|voter| voter.name.id() == id),
            None => self.founders.contains(&id),
        }
    }

    /// Returns whether a new peer may become a member together with this node.
    fn awaits_members(&self) -> bool {
        let has_room = self.node.plan().map_or(!self.is_large, |plan| plan.vacancies() > 0);
        has_room && !self.node.observes()
    }

    fn doubt(&mut self, name: &str) {
        self.doubted.push_back((name.to_owned(), Instant::now() + GRACE));
        if !self.timer.is_running() {
            self.timer = Timer::after(GRACE);
        }
    }

    async fn show(&mut self, name: &str, state: PeerState, book: &mut PeerBook, output: &Output) {
        let id = NodeId::from_name(name);
        if self.absent.len() >= ABSENT_MAX {
            self.absent.pop_first();
        }

        match state {
            PeerState::Up => _ = self.absent.remove(&id),
            PeerState::Down | PeerState::Left => _ = self.absent.insert(id),
            PeerState::Suspect => {}
        }
        book.note(id, name, state, output).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay::{Event, Gossip};
    use tokio::time::timeout;

    async fn start(name: &str, contact: Option<&Node>) -> Node {
        let join = Gossip::join(contact.map(|node| node.listen_addr().to_string()));
        Node::builder(name).listen("127.0.0.1:0").gossip(join).start().await.unwrap()
    }

    #[tokio::test]
    async fn only_a_node_that_stays_dead_is_shown_as_down() {
        let p1 = start("p1", None).await;
        let mut events = p1.events();
        let _p2 = start("p2", Some(&p1)).await;
        let mut p3 = Some(start("p3", Some(&p1)).await);

        let death = async {
            while let Some(event) = events.next().await {
                if matches!(event, Event::Member { state: MemberState::Dead, name, .. } if name == "p3")
                {
                    break;
                }
                if p1.members().await.len() == 3 && p1.links().await.len() == 2 {
                    drop(p3.take());
                }
            }
        };
        timeout(Duration::from_mins(1), death).await.unwrap();

        let (output, printed) = Output::captured();
        let mut book = PeerBook::default();
        let mut fleet = Fleet::new(&p1, &Peers::parse("p1 a").unwrap());
        for name in ["p2", "p3"] {
            fleet.on_link(name, PeerState::Up, &mut book, &output).await;
            fleet.on_link(name, PeerState::Down, &mut book, &output).await;
            fleet.on_member(name, MemberState::Dead, &mut book, &output).await;
        }
        while fleet.timer.is_running() {
            fleet.timer.expired().await;
            fleet.check(&mut book, &output).await;
        }
        fleet.on_member("p3", MemberState::Alive, &mut book, &output).await;

        output.flush().await;
        assert_eq!(printed.try_iter().collect::<Vec<_>>(), ["p3 is down", "p3 is up"]);
    }
}
