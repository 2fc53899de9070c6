//! Opens the listener of a node, starts the tasks of the transport, and ends them again.

use super::links::Links;
use crate::{
    error::StartError,
    host::net::{TcpListener, find_own_host},
    plan::{Neighbors, Plan},
    shared::Shared,
    transport::{
        Identity, LinkEvent, dialer::Connector, graceful::OpenSockets, listener::Listener,
    },
};
use std::{io, net::SocketAddr, sync::Arc, time::Duration};
use tokio::{
    sync::{mpsc, watch},
    task::JoinHandle,
    time::{error::Elapsed, timeout},
};

/// The maximum number of link events that wait for the driver.
const LINK_EVENTS_MAX: usize = 256;
/// How long all connections may take to close, after the links have.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// The handles that close the sockets of a node, in the order of their use.
pub(super) struct Sockets {
    /// Dropped to stop accepting connections.
    keep_listening: watch::Sender<()>,
    listener: JoinHandle<()>,
    connections: Connections,
}

/// The handles that close the remaining connections.
pub(super) struct Connections {
    /// Dropped to end incoming connections.
    keep_open: watch::Sender<()>,
    /// Closed when all sockets are closed.
    all_closed: mpsc::Receiver<()>,
}

impl Sockets {
    /// Waits until the listener is closed.
    pub(super) async fn stop_listening(self) -> Connections {
        drop(self.keep_listening);
        // If the task has panicked, the listener is closed as well.
        let _ = self.listener.await;
        self.connections
    }
}

impl Connections {
    /// Ends the incoming connections, and waits a limited time until all sockets are closed.
    pub(super) async fn close(mut self) -> Result<(), Elapsed> {
        drop(self.keep_open);
        timeout(CLOSE_TIMEOUT, self.all_closed.recv()).await?;
        Ok(())
    }
}

/// Opens the listener, and returns it with its address.
pub(super) async fn listen(plan: &Plan) -> Result<(TcpListener, SocketAddr), StartError> {
    let address = listen_address(plan).await?;

    let failed = |source| StartError::Listen { address, source };
    let listener = match plan.options.listener.as_deref() {
        Some(port) => port.listener().map_err(failed)?,
        None => TcpListener::bind(address).map_err(failed)?,
    };

    let address = listener.local_addr().map_err(failed)?;
    Ok((listener, address))
}

/// Starts to accept connections, and to dial peers.
pub(super) fn connect(
    plan: &Plan,
    me: Identity,
    listener: TcpListener,
    shared: &Shared,
) -> (Links, mpsc::Receiver<LinkEvent>, Sockets) {
    let me = Arc::new(me);
    let (events, link_events) = mpsc::channel(LINK_EVENTS_MAX);
    let (open, all_closed) = OpenSockets::new();
    let (keep_listening, listening) = watch::channel(());
    let (keep_open, closing) = watch::channel(());

    if let Some(tls) = &me.tls {
        let mut closing = closing.clone();
        let closed = async move { drop(closing.changed().await) };

        let events = events.clone();
        // If the driver is busy, the line is dropped.
        let log = move |line| drop(events.try_send(LinkEvent::Log(line)));
        tokio::spawn(Arc::clone(tls).reload_periodically(closed, log));
    }

    let accepting = Listener {
        me: Arc::clone(&me),
        events: events.clone(),
        open: open.clone(),
        connections_max: shared.limits.connections_max,
        closing,
        guests: plan.options.guests.clone(),
        refusals: Arc::clone(&shared.refusals),
    };
    let listener = tokio::spawn(Arc::new(accepting).run(listener, listening));

    let connector = Connector {
        me,
        events,
        open,
        failed: Arc::clone(&shared.failed),
        queue_limits: (shared.limits.urgent_bytes_max, shared.limits.bulk_bytes_max),
        heartbeat: plan.detector().heartbeat,
    };
    tokio::spawn(connector.clone().check_join(keep_listening.subscribe()));
    let links = dial_peers(plan, connector, shared);

    let connections = Connections { keep_open, all_closed };
    (links, link_events, Sockets { keep_listening, listener, connections })
}

/// Returns the address to listen on, if the node may use it.
pub(crate) async fn listen_address(plan: &Plan) -> Result<SocketAddr, StartError> {
    let address = resolve(plan).await?;
    check_address(plan, address)?;
    Ok(address)
}

async fn resolve(plan: &Plan) -> Result<SocketAddr, StartError> {
    let options = &plan.options;
    if let Some(listener) = &options.listener {
        return listener.local_addr().map_err(StartError::System);
    }

    let unresolved = |source| StartError::Resolve { listen: options.listen.clone(), source };
    let mut addresses = find_own_host(&options.listen).await.map_err(unresolved)?;
    addresses.next().ok_or_else(|| unresolved(io::ErrorKind::NotFound.into()))
}

/// Refuses an address that is unsafe without credentials, or that other nodes could not dial.
fn check_address(plan: &Plan, address: SocketAddr) -> Result<(), StartError> {
    let options = &plan.options;
    let ip = address.ip().to_canonical();

    let may_use_network = options.insecure || options.credentials.is_some();
    if !may_use_network && !ip.is_loopback() {
        return Err(StartError::NotLoopback(address));
    }

    let joins = matches!(plan.gossip, Some((Neighbors::Joined(_), _)));
    if joins && options.advertise.is_none() && ip.is_unspecified() {
        return Err(StartError::Unspecified(address));
    }

    Ok(())
}

/// Dials the peers of the configuration, and its join addresses.
fn dial_peers(plan: &Plan, connector: Connector, shared: &Shared) -> Links {
    let book = plan.book.iter().map(|(id, (_, address))| (*id, address.clone())).collect();
    let mut links =
        Links::new(connector, book, Arc::clone(&shared.traffic), Arc::clone(&shared.driver));

    for name in plan.wanted().into_values() {
        links.want(name);
    }
    if let Some((Neighbors::Joined(addresses), _)) = &plan.gossip {
        links.join(addresses.clone());
    }

    links
}
