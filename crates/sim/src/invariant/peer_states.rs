//! Peer states: the reports of the failure detector match the observed links and messages.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{
    detector::{Message, State},
    id::NodeId,
    protocol::{Input, InputOf},
    stack,
};
use std::collections::{BTreeMap, BTreeSet};

/// Each report is a change. Only peers with a link are up or suspected, and only peers without one
/// are down. A peer that said goodbye has left, and is not reported down. After a message over its
/// link, a peer is up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct PeerStates {
    peers: BTreeMap<(Instance, NodeId), Peer>,
    suspects: BTreeSet<(Instance, NodeId)>,
    /// Suspected peers that sent a message in the last step. They must be up at its end.
    heard: BTreeMap<Instance, NodeId>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Peer {
    link: bool,
    goodbye: bool,
    state: Option<State>,
}

impl Invariant for PeerStates {
    const NAME: &str = "peer_states";
    const SOURCE: &str = "crates/core/src/detector.rs: up, suspect, down, left";
    const PAPER: &str = "Chandra and Toueg 1996: a detector may be wrong";
    const SPANS_BRANCHES: bool = true;

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        match seen {
            Seen::Input(input) => {
                // The previous step was not interrupted, because the instance continues.
                if let Some(from) = self.heard.remove(&who) {
                    let is_cleared = !self.suspects.contains(&(who, from));
                    ensure!(is_cleared, "has heard from {from}, but still suspects it");
                }
                self.on_input(who, input);
                Ok(())
            }
            Seen::Emitted(stack::Event::Peer { peer, state }) => self.on_change(who, *peer, *state),
            _ => Ok(()),
        }
    }
}

impl PeerStates {
    fn on_input(&mut self, who: Instance, input: &InputOf<stack::Stack>) {
        match input {
            Input::LinkUp(peer) => {
                let peer = self.peers.entry((who, *peer)).or_default();
                (peer.link, peer.goodbye) = (true, false);
            }
            Input::LinkDown(peer) => self.peers.entry((who, *peer)).or_default().link = false,
            Input::Message { from, message: stack::Message::Detector(Message::Goodbye) } => {
                let peer = self.peers.entry((who, *from)).or_default();
                (peer.link, peer.goodbye) = (false, true);
            }
            Input::Message { from, .. } if self.suspects.contains(&(who, *from)) => {
                self.heard.insert(who, *from);
            }
            _ => {}
        }
    }

    fn on_change(&mut self, who: Instance, id: NodeId, state: State) -> Checked {
        let peer = self.peers.entry((who, id)).or_default();
        let repeated = peer.state.replace(state) == Some(state);
        if state == State::Suspect {
            self.suspects.insert((who, id));
        } else {
            self.suspects.remove(&(who, id));
        }
        let fits = match state {
            State::Up | State::Suspect => peer.link,
            State::Down => !peer.link && !peer.goodbye,
            State::Left => peer.goodbye,
        };
        if fits && !repeated { Ok(()) } else { Err(format!("reports {id} as {peer:?}")) }
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};
    use State::{Down, Left, Suspect, Up};
    use roundelay_core::detector::Beat;

    fn hears(message: Message) -> (u64, Line) {
        (1, receives(2, stack::Message::Detector(message)))
    }

    fn reports(state: State) -> (u64, Line) {
        (1, peer(2, state))
    }

    /// Node 1 has a link to node 2, and has reported it as up.
    fn up() -> History<PeerStates> {
        History::of(PeerStates::default()).allows(&[(1, link_up(2)), reports(Up)])
    }

    #[test]
    fn reports_follow_the_link() {
        up().rejects(&[reports(Up)], "reports");
        up().rejects(&[reports(Down)], "reports");
        History::of(PeerStates::default()).rejects(&[reports(Suspect)], "reports");
        let down = up().allows(&[(1, link_down(2)), reports(Down)]);
        down.rejects(&[reports(Up)], "reports");
        down.allows(&[(1, link_up(2)), reports(Up)]);
    }

    #[test]
    fn peer_has_left_only_after_goodbye() {
        up().rejects(&[reports(Left)], "reports");
        let left = up().allows(&[hears(Message::Goodbye), reports(Left), (1, link_down(2))]);
        left.rejects(&[reports(Down)], "reports");
        left.allows(&[(1, link_up(2)), reports(Up)]);
    }

    #[test]
    fn message_ends_a_suspicion() {
        let heartbeat = || hears(Message::Heartbeat(Beat::default()));
        let heard = up().allows(&[reports(Suspect), heartbeat()]);
        heard.allows(&[reports(Up), heartbeat()]);
        heard.rejects(&[heartbeat()], "has heard");
    }
}
