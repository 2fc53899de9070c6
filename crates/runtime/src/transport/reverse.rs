//! Reverse connections, for a peer that cannot dial this node, for example because of a firewall.
//!
//! If a node has a link to a peer, and the peer does not call back, the node dials a second connection on which
//! the peer can send. It stays open as long as the node's own link.

use super::{
    Arrival, HANDSHAKE_TIMEOUT, LinkEvent,
    channel::Channel,
    dialer::{Connector, close_timeout},
    framing::Reader,
    inbound::Inbound,
    outbox::{Ended, Outbox},
    patience,
};
use crate::wire::Welcome;
use roundelay_core::{InstanceId, Name, NodeId};
use std::{convert::Infallible, future::pending, io, sync::Arc, time::Duration};
use tokio::sync::watch;

/// How long to wait for a peer to dial this node: the first time, and each later time.
const DIAL_BACK_FIRST: Duration = Duration::from_secs(1);
const DIAL_BACK_LATER: Duration = Duration::from_secs(3);
/// The peer also gets this many times as long as the own dial took. Otherwise busy machines, whose handshakes are slow,
/// would add a third one to each link.
const DIAL_BACK_DIALS: u32 = 2;

/// A connection that a peer has dialed so that this node can send on it.
pub(crate) struct ReverseLink {
    pub(crate) peer: NodeId,
    pub(crate) instance: InstanceId,
    pub(crate) io: Channel,
    pub(crate) answers: Reader,
}

impl Connector {
    /// Dials a reverse connection to `peer` whenever the peer has no link to this node.
    pub(super) async fn dial_reverse(
        &self,
        peer: &Name,
        address: &str,
        dial_time: Duration,
        mut has_incoming: watch::Receiver<bool>,
    ) -> Infallible {
        let mut wait = HANDSHAKE_TIMEOUT.min(DIAL_BACK_FIRST + DIAL_BACK_DIALS * dial_time);
        loop {
            // The dialer keeps the sender.
            if has_incoming.wait_for(|has_incoming| !has_incoming).await.is_err() {
                pending::<()>().await;
            }

            let dial_back =
                async { drop(has_incoming.wait_for(|has_incoming| *has_incoming).await) };
            let has_dialed = patience::timeout(wait, dial_back).await.is_some();
            wait = DIAL_BACK_LATER;
            if has_dialed {
                continue;
            }

            match self.introduce(address, Some(peer), true).await {
                Ok((Welcome { name, instance, .. }, io, frames)) if name == *peer => {
                    let inbound = Inbound::new(peer.id(), io, frames);
                    let arrival = Arrival { name, instance, dial: None, inbound, source: None };
                    self.report(LinkEvent::Inbound(Box::new(arrival))).await;
                }
                Ok(_) => {}
                Err(reason) => tracing::debug!(%peer, %reason, "cannot dial a reverse connection"),
            }
        }
    }

    /// Sends on a reverse connection until the returned sender is dropped.
    pub(crate) fn send_on_reverse(&self, reverse: ReverseLink) -> (Arc<Outbox>, watch::Sender<()>) {
        let ReverseLink { peer, io, answers, .. } = reverse;
        let outbox = self.outbox(io, answers);
        let (stop, mut stopped) = watch::channel(());

        let events = self.events.clone();
        let sending = Arc::clone(&outbox);
        tokio::spawn(async move {
            let ended = tokio::select! {
                ended = sending.ended() => ended,
                () = close_timeout(&mut stopped) => Ended::Broken(io::ErrorKind::TimedOut),
            };
            tracing::debug!(?ended, "a reverse connection has ended");

            sending.give_up();
            // The send fails if the node has stopped.
            let _ = events.send(LinkEvent::Down { peer, outbox: sending }).await;
        });

        (outbox, stop)
    }
}
