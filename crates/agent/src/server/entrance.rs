//! The listeners for the clients of an agent. They open before its node runs.

use super::{
    Server,
    socket::{self, SocketFile},
};
use crate::{
    admission::{Access, Admission, users::LocalUsers},
    args::Agent,
};
use roundelay::{Guest, GuestTls, host::net::TcpListener};
use roundelay_program::{Usage, log::TARGET, output::Output};
use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    path::{self, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::mpsc,
    time::{sleep, timeout},
};

/// The number of connections that can wait to be served.
pub const GUESTS: usize = 64;

const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// How long a caller may take for its first byte while the node does not run.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(2);

/// The listeners of an agent, and the server behind them.
pub(crate) struct Entrance {
    pub(crate) server: Server,
    /// Passes TCP connections to the server.
    pub(crate) guests: mpsc::Sender<Guest>,
    socket: Option<(PathBuf, SocketFile)>,
    is_socket_only: bool,
    /// The TCP address for local clients, once it is open.
    local: Option<SocketAddr>,
}

impl Entrance {
    /// Returns the users whom the agent serves. Fails if the flags for local clients do not fit the others.
    pub(crate) fn check(args: &Agent) -> Result<LocalUsers, Usage> {
        if args.socket_only && args.security.keys.credentials().is_none() {
            let text = "--socket-only needs a key, or any local process could join the group through the port; add \
                        --group-key FILE with a key from `roundelay key generate`, and do not use --insecure";
            return Err(Usage(text.into()));
        }
        LocalUsers::of_agent(args)
    }

    /// Starts the server, and opens the socket if there is one. The users come from [`Self::check`].
    pub(crate) fn open(args: &Agent, users: LocalUsers) -> Result<Self, Usage> {
        let listening = args.socket.as_ref().map(|path| socket::listen(path, args.socket_mode));
        let (listener, file) = listening.transpose()?.unzip();
        // Clients have other working directories.
        let path =
            args.socket.as_ref().map(|path| path::absolute(path).unwrap_or_else(|_| path.clone()));

        let access = Access {
            users,
            only_socket: if args.socket_only { path.clone() } else { None },
            has_public_metrics: args.public_metrics,
        };
        let admission = Admission::new(&args.security, access);
        let (guests, callers) = mpsc::channel(admission.capacity.spare);
        let server = Server::start(admission, callers, listener);
        let socket = path.zip(file);
        Ok(Self { server, guests, socket, is_socket_only: args.socket_only, local: None })
    }

    /// Opens the local addresses beside that of the node, unless they are open already.
    pub(crate) async fn listen_locally(&mut self, node: SocketAddr) -> Result<(), Usage> {
        if self.local.is_some() {
            return Ok(());
        }

        let local = accept(node, self.guests.clone()).await.map_err(|error| {
            let remedy = if error.kind() == io::ErrorKind::AddrInUse {
                "; each agent of a machine needs its own port in --listen"
            } else {
                ""
            };
            let port = node.port();
            Usage(format!("cannot listen on 127.0.0.1:{port} for local commands: {error}{remedy}"))
        })?;
        self.local = Some(local);
        Ok(())
    }

    /// Tells the user how to reach the agent.
    pub(crate) async fn announce(&self, output: &Output) {
        let local = if self.is_socket_only { None } else { self.local };
        let socket = self.socket.as_ref().map(|(path, _)| path.display().to_string());
        let addresses: Vec<String> = local.iter().map(ToString::to_string).chain(socket).collect();

        output.note(format!("local commands connect to {}", addresses.join(" or "))).await;
        if let Some(local) = local {
            output.note(format!("dashboard: http://{local}/")).await;
            if let Some(limitation) = self.server.admission.access.users.limitation() {
                output.note(limitation).await;
            }
        }
    }
}

/// Listens for clients at 127.0.0.1 and `::1`, on the port of the node, even if the node uses
/// another address. At its own address, the node hands over the connections of clients itself.
pub async fn accept(listen: SocketAddr, guests: mpsc::Sender<Guest>) -> io::Result<SocketAddr> {
    let ip = listen.ip().to_canonical();
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, listen.port()));

    let mut listening = Ok(address);
    if ip != Ipv4Addr::LOCALHOST && !ip.is_unspecified() {
        match TcpListener::bind(address) {
            Ok(listener) => drop(tokio::spawn(forward_connections(listener, guests.clone()))),
            Err(error) => listening = Err(error),
        }
    }

    // This address may be in use or not exist. Programs use the other one.
    if ip != Ipv6Addr::LOCALHOST
        && listen.ip() != Ipv6Addr::UNSPECIFIED
        && let Ok(listener) = TcpListener::bind((Ipv6Addr::LOCALHOST, listen.port()).into())
    {
        tokio::spawn(forward_connections(listener, guests));
    }
    listening
}

/// Passes connections to a server until it ends.
async fn forward_connections(listener: TcpListener, guests: mpsc::Sender<Guest>) {
    while let Ok(room) = guests.reserve().await {
        match listener.accept().await {
            Ok((stream, _)) => room.send(stream.into()),
            Err(error) => pause_after(&error).await,
        }
    }
}

/// Like [`forward_connections`], at the port of a node that does not run yet. It closes the connections of other nodes,
/// because they would take an answer in HTTP for a wrong key or a wrong program.
pub(crate) async fn forward_http(
    listener: TcpListener,
    guests: mpsc::Sender<Guest>,
    tls: Option<GuestTls>,
) {
    let tls = Arc::new(tls);
    while let Ok(room) = guests.clone().reserve_owned().await {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                pause_after(&error).await;
                continue;
            }
        };

        let tls = Arc::clone(&tls);
        tokio::spawn(async move {
            let mut first = [0];
            let is_silent = timeout(FIRST_BYTE_TIMEOUT, stream.peek(&mut first)).await.is_err();

            // All methods of HTTP begin with a capital letter.
            if is_silent || first[0].is_ascii_uppercase() {
                room.send(stream.into());
            } else if first[0] == GuestTls::FIRST_BYTE
                && let Some(tls) = &*tls
                && let Ok(Some(guest)) = timeout(FIRST_BYTE_TIMEOUT, tls.accept(stream)).await
            {
                room.send(guest);
            }
        });
    }
}

/// Waits before the next attempt to accept a client. The usual cause is too many open files.
pub(crate) async fn pause_after(error: &io::Error) {
    tracing::debug!(target: TARGET, %error, "cannot accept a client");
    sleep(ACCEPT_PAUSE).await;
}
