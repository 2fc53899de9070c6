//! Finds a node behind a name with several loopback addresses, such as `localhost`.
//!
//! An agent serves local commands at both 127.0.0.1 and `::1`, but other nodes only at the address that it listens on.
//! So the first address that accepts a connection may be the wrong one.

use super::{
    HANDSHAKE_TIMEOUT,
    channel::Channel,
    dialer::{Connector, DialError},
    framing::Reader,
};
use crate::{
    host::net::find_host,
    wire::{Hello, Welcome},
};
use std::{collections::BTreeSet, net::SocketAddr};
use tokio::time::timeout;

impl Connector {
    /// Calls each loopback address of `name` once, except for `first`. Returns the answer of the first node, which may
    /// be a refusal.
    pub(super) async fn call_other_loopbacks(
        &self,
        name: &str,
        first: SocketAddr,
        hello: impl Fn() -> Hello,
    ) -> Option<Result<(Welcome, Channel, Reader), DialError>> {
        let addresses = timeout(HANDSHAKE_TIMEOUT, find_host(name)).await.ok()?.ok()?;

        let mut tried = BTreeSet::from([first]);
        for address in addresses.filter(|address| is_loopback(*address) && tried.insert(*address)) {
            let Ok((io, _)) = self.connect(&address.to_string()).await else { continue };

            match self.greet(io, &hello).await {
                // Silence must not replace the first error: it would clear a refusal, and the agent would look ready.
                Err(error) if error.is_down() || error.is_other_protocol() => {}
                answer => return Some(answer),
            }
        }

        None
    }
}

pub(super) fn is_loopback(address: SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}
