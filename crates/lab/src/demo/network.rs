//! A network that can be partitioned: one relay for each direction between two processes. Data that
//! cannot pass waits, as if a network lost every packet, and no connection is closed.

use anyhow::Context;
use roundelay::host;
use roundelay_agent::LocalUsers;
use std::collections::BTreeSet;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, split},
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
};

/// The buffer size of a relay.
const CHUNK_BYTES: usize = 64 << 10;

/// The relays. They stop when this value is dropped.
pub(super) struct Network {
    /// `addresses[from][to]` is the address that node `from` dials to reach node `to`.
    pub(super) addresses: Vec<Vec<String>>,
    /// The nodes that are disconnected from the others.
    isolated: watch::Sender<BTreeSet<usize>>,
    _relays: JoinSet<()>,
}

impl Network {
    /// Starts relays between nodes that will listen at these addresses.
    pub(super) fn start(nodes: &[String]) -> anyhow::Result<Self> {
        let isolated = watch::Sender::default();
        let mut relays = JoinSet::new();
        let mut addresses = Vec::new();
        for from in 0..nodes.len() {
            let mut routes = Vec::new();
            for (to, target) in nodes.iter().enumerate() {
                if from == to {
                    routes.push(target.clone());
                    continue;
                }
                let listener = std::net::TcpListener::bind("127.0.0.1:0")
                    .and_then(|listener| listener.set_nonblocking(true).map(|()| listener))
                    .and_then(TcpListener::from_std)
                    .context("there are no free ports")?;
                routes.push(listener.local_addr()?.to_string());
                let gate = Gate { ends: [from, to], isolated: isolated.subscribe() };
                relays.spawn(relay(listener, target.clone(), gate));
            }
            addresses.push(routes);
        }
        Ok(Self { addresses, isolated, _relays: relays })
    }

    /// Blocks all traffic between these nodes and the others. An empty set heals the network, and
    /// the data that has waited passes.
    pub(super) fn isolate(&self, nodes: BTreeSet<usize>) {
        self.isolated.send_replace(nodes);
    }
}

/// Lets data pass from one node to another unless they are disconnected.
#[derive(Clone)]
struct Gate {
    ends: [usize; 2],
    isolated: watch::Receiver<BTreeSet<usize>>,
}

impl Gate {
    async fn pass(&mut self) {
        let [from, to] = self.ends;
        let is_open = |nodes: &BTreeSet<usize>| nodes.contains(&from) == nodes.contains(&to);
        // An error means that the network was dropped, and its relays with it.
        let _ = self.isolated.wait_for(is_open).await;
    }
}

/// Forwards connections until the network is dropped.
async fn relay(listener: TcpListener, target: String, gate: Gate) {
    let users = LocalUsers::default();
    let mut connections = JoinSet::new();
    while let Ok((caller, _)) = listener.accept().await {
        connections.spawn(serve(caller, users.clone(), target.clone(), gate.clone()));
        while connections.try_join_next().is_some() {}
    }
}

async fn serve(caller: TcpStream, users: LocalUsers, target: String, mut gate: Gate) {
    // The agent behind the relay sees only the user of the demo.
    let caller = host::net::TcpStream::Real(caller);
    if users.check_client(&caller).await.is_err() {
        return;
    }

    gate.pass().await;
    let Ok(target) = TcpStream::connect(target).await else { return };
    // Waiting for more data would only add a delay.
    let _ = caller.set_nodelay(true);
    let _ = target.set_nodelay(true);

    let from = split(caller);
    let to = target.into_split();
    tokio::join!(copy(from.0, to.1, gate.clone()), copy(to.0, from.1, gate));
}

/// Copies data until the end of the stream, and forwards the end.
async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, mut gate: Gate) {
    let mut chunk = vec![0; CHUNK_BYTES];
    while let Ok(length @ 1..) = from.read(&mut chunk).await {
        gate.pass().await;
        if to.write_all(&chunk[..length]).await.is_err() {
            break;
        }
    }
    gate.pass().await;
    // An error means that the connection is closed already.
    let _ = to.shutdown().await;
}
