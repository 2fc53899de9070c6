//! The links of a `HyParView` node (Leitão, Pereira, Rodrigues, *`HyParView`: a membership protocol
//! for reliable gossip-based broadcast*, DSN 2007): a few active ones, and many passive ones that
//! can replace them. [`super::plumtree`] sends rumors over the active links.

use super::peer::Notice;
use core::time::Duration;
use roundelay_core::{
    id::NodeId,
    protocol::{Context, Protocol},
};

/// Section 5.1: the sizes of the views, the lengths of random walks, and the nodes in a shuffle.
const ACTIVE: usize = 5;
const PASSIVE: usize = 30;
const ACTIVE_WALK: u8 = 6;
const PASSIVE_WALK: u8 = 3;
const SHUFFLED_ACTIVE: usize = 3;
const SHUFFLED_PASSIVE: usize = 4;
/// The interval of shuffles. The paper counts in cycles.
pub(super) const SHUFFLE: Duration = Duration::from_secs(1);

/// A protocol that uses the views, and carries their messages.
pub(super) trait Broadcast: Protocol<Message: From<Message>, Event = Notice> {}

/// A message about the views.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Message {
    Join,
    ForwardJoin { new: NodeId, ttl: u8 },
    Neighbor { urgent: bool },
    Accepted,
    Refused,
    Disconnect,
    Shuffle { origin: NodeId, nodes: Vec<NodeId>, ttl: u8 },
    Shuffled(Vec<NodeId>),
}

impl Message {
    pub(super) fn bytes(&self) -> u32 {
        match self {
            Self::Join | Self::Accepted | Self::Refused | Self::Disconnect => 1,
            Self::Neighbor { .. } => 2,
            Self::ForwardJoin { .. } => 10,
            Self::Shuffle { nodes, .. } => 10 + 8 * nodes.len() as u32,
            Self::Shuffled(nodes) => 1 + 8 * nodes.len() as u32,
        }
    }
}

/// The active and the passive view.
#[derive(Clone, Debug)]
pub(super) struct Views {
    me: NodeId,
    pub(super) active: Vec<NodeId>,
    /// The active neighbours that get whole rumors. The others get announcements.
    pub(super) eager: Vec<NodeId>,
    passive: Vec<NodeId>,
    /// The passive node that was asked to become active.
    asked: Option<NodeId>,
}

impl Views {
    pub(super) fn new(me: NodeId) -> Self {
        Self { me, active: Vec::new(), eager: Vec::new(), passive: Vec::new(), asked: None }
    }

    pub(super) fn on_message(
        &mut self,
        from: NodeId,
        message: Message,
        cx: &mut Context<'_, impl Broadcast>,
    ) {
        match message {
            Message::Join => self.on_join(from, cx),
            Message::ForwardJoin { new, ttl } => self.on_forward_join(from, new, ttl, cx),
            Message::Neighbor { urgent } => self.on_neighbor(from, urgent, cx),
            Message::Accepted => {
                self.asked.take_if(|asked| *asked == from);
                self.add_active(from, cx);
            }
            // The next shuffle asks another node. Asking now would never end if all views are full.
            Message::Refused => _ = self.asked.take_if(|asked| *asked == from),
            Message::Disconnect => self.on_disconnect(from, cx),
            Message::Shuffle { origin, nodes, ttl } => {
                self.on_shuffle(from, origin, nodes, ttl, cx);
            }
            Message::Shuffled(nodes) => self.on_shuffled(nodes, cx),
        }
    }

    /// Section 4.2: the contact adds the new node, and starts random walks for it.
    fn on_join(&mut self, new: NodeId, cx: &mut Context<'_, impl Broadcast>) {
        self.add_active(new, cx);
        cx.send(new, Message::Accepted);
        for peer in self.active.iter().filter(|peer| **peer != new) {
            cx.send(*peer, Message::ForwardJoin { new, ttl: ACTIVE_WALK });
        }
    }

    fn on_forward_join(
        &mut self,
        from: NodeId,
        new: NodeId,
        ttl: u8,
        cx: &mut Context<'_, impl Broadcast>,
    ) {
        if ttl == 0 || self.active.len() <= 1 {
            if new != self.me && !self.active.contains(&new) {
                self.add_active(new, cx);
                cx.send(new, Message::Accepted);
            }
            return;
        }
        if ttl == PASSIVE_WALK {
            self.add_passive(new, cx);
        }
        if let Some(next) = pick(&self.active, |peer| peer != from && peer != new, cx) {
            cx.send(next, Message::ForwardJoin { new, ttl: ttl - 1 });
        }
    }

    /// Section 4.3: a node without active neighbours must be accepted.
    fn on_neighbor(&mut self, from: NodeId, urgent: bool, cx: &mut Context<'_, impl Broadcast>) {
        if urgent || self.active.len() < ACTIVE || self.active.contains(&from) {
            self.add_active(from, cx);
            cx.send(from, Message::Accepted);
        } else {
            cx.send(from, Message::Refused);
        }
    }

    fn on_disconnect(&mut self, from: NodeId, cx: &mut Context<'_, impl Broadcast>) {
        if self.remove_active(from, cx) {
            self.add_passive(from, cx);
            self.promote(Some(from), cx);
        }
    }

    /// Section 4.3: failed connections reveal failed nodes.
    pub(super) fn on_failed(&mut self, peer: NodeId, cx: &mut Context<'_, impl Broadcast>) {
        let was_asked = self.asked.take_if(|asked| *asked == peer).is_some();
        self.passive.retain(|passive| *passive != peer);
        if self.remove_active(peer, cx) || was_asked {
            self.promote(None, cx);
        }
    }

    /// Asks a passive node to become active, if there is room.
    fn promote(&mut self, except: Option<NodeId>, cx: &mut Context<'_, impl Broadcast>) {
        if self.active.len() >= ACTIVE || self.asked.is_some() {
            return;
        }
        self.asked = pick(&self.passive, |peer| Some(peer) != except, cx);
        if let Some(peer) = self.asked {
            cx.send(peer, Message::Neighbor { urgent: self.active.is_empty() });
        }
    }

    /// Section 4.4: sends a sample of both views on a random walk, and gets another node's sample.
    pub(super) fn shuffle(&mut self, cx: &mut Context<'_, impl Broadcast>) {
        self.promote(None, cx);
        let mut nodes = vec![self.me];
        nodes.extend(sample(&self.active, SHUFFLED_ACTIVE, cx));
        nodes.extend(sample(&self.passive, SHUFFLED_PASSIVE, cx));
        if let Some(next) = pick(&self.active, |_| true, cx) {
            cx.send(next, Message::Shuffle { origin: self.me, nodes, ttl: ACTIVE_WALK });
        }
    }

    fn on_shuffle(
        &mut self,
        from: NodeId,
        origin: NodeId,
        nodes: Vec<NodeId>,
        ttl: u8,
        cx: &mut Context<'_, impl Broadcast>,
    ) {
        let next = pick(&self.active, |peer| peer != from && peer != origin, cx);
        if let Some(next) = next.filter(|_| ttl > 0) {
            return cx.send(next, Message::Shuffle { origin, nodes, ttl: ttl - 1 });
        }
        if origin != self.me {
            let back = sample(&self.passive, nodes.len(), cx);
            cx.send(origin, Message::Shuffled(back));
        }
        self.on_shuffled(nodes, cx);
    }

    fn on_shuffled(&mut self, nodes: Vec<NodeId>, cx: &mut Context<'_, impl Broadcast>) {
        for node in nodes {
            self.add_passive(node, cx);
        }
    }

    /// Section 4.5, `addNodeActiveView`.
    fn add_active(&mut self, peer: NodeId, cx: &mut Context<'_, impl Broadcast>) {
        if peer == self.me || self.active.contains(&peer) {
            return;
        }
        if self.active.len() >= ACTIVE
            && let Some(dropped) = pick(&self.active, |_| true, cx)
        {
            cx.send(dropped, Message::Disconnect);
            self.remove_active(dropped, cx);
            self.add_passive(dropped, cx);
        }
        self.passive.retain(|passive| *passive != peer);
        self.active.push(peer);
        self.eager.push(peer);
        cx.emit(Notice::LinkWanted(peer));
    }

    fn remove_active(&mut self, peer: NodeId, cx: &mut Context<'_, impl Broadcast>) -> bool {
        let Some(index) = self.active.iter().position(|active| *active == peer) else {
            return false;
        };
        self.active.swap_remove(index);
        self.eager.retain(|eager| *eager != peer);
        cx.emit(Notice::LinkUnwanted(peer));
        true
    }

    /// Section 4.5, `addNodePassiveView`.
    fn add_passive(&mut self, peer: NodeId, cx: &mut Context<'_, impl Broadcast>) {
        if peer == self.me || self.active.contains(&peer) || self.passive.contains(&peer) {
            return;
        }
        if self.passive.len() >= PASSIVE {
            let index = cx.random_below(self.passive.len() as u64) as usize;
            self.passive.swap_remove(index);
        }
        self.passive.push(peer);
    }
}

/// Returns a random suitable node, if there is one.
fn pick(
    peers: &[NodeId],
    is_suitable: impl Fn(NodeId) -> bool,
    cx: &mut Context<'_, impl Broadcast>,
) -> Option<NodeId> {
    let peers: Vec<NodeId> = peers.iter().copied().filter(|peer| is_suitable(*peer)).collect();
    (!peers.is_empty()).then(|| peers[cx.random_below(peers.len() as u64) as usize])
}

/// Returns `count` random nodes, or all.
fn sample(peers: &[NodeId], count: usize, cx: &mut Context<'_, impl Broadcast>) -> Vec<NodeId> {
    let mut peers = peers.to_vec();
    while peers.len() > count {
        peers.swap_remove(cx.random_below(peers.len() as u64) as usize);
    }
    peers
}
