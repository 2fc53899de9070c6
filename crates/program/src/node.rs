//! Runs a node in a program: its start, the event loop, and leaving the group.

mod event_loop;
mod fleet;
mod monitor;
mod peers;
mod stop_limit;
pub mod storage;
mod timer;

pub use event_loop::Program;
pub use monitor::{Monitor, refusing_link};
pub use peers::{PeerBook, member_names};
pub use stop_limit::{StopLimit, StopStep};
pub use timer::{Timer, maybe};

use crate::{
    Shutdown, Usage,
    args::Security,
    files::{Peer, Peers},
    output::{Output, Report},
};
use roundelay::{Builder, Events, Node, Rumors, StartError, StorageError, host::net::lookup_host};
use roundelay_client::address::{Address, is_loopback};
use std::{
    io,
    net::IpAddr,
    path::{Path, PathBuf},
    pin::pin,
    time::Duration,
};
use tokio::time::{sleep_until, timeout, timeout_at};

/// After this time, a message says what a stop waits for.
const NOTICE_DELAY: Duration = Duration::from_millis(500);
/// How long the resolver may take for a warning.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(3);

/// The output and the exit request of a program that runs a node.
#[derive(Clone, Debug)]
pub struct Context {
    pub output: Output,
    /// Requested when the program should exit.
    pub shutdown: Shutdown,
}

impl Context {
    /// Reports that a node is ready, with warnings about its address.
    pub async fn ready(&self, node: &Node, peers: &Peers, security: &Security) {
        let name = node.name().as_str();
        let address = node.listen_addr();
        if security.insecure && !is_loopback(address.ip()) {
            let warning = "warning: --insecure: anyone who can connect to";
            self.output.stderr_line(format!("{warning} {address} can join the group")).await;
        }

        let ready = Report::Ready { node: self.output.label(name), listen: address.to_string() };
        self.output.report(ready).await;

        if is_loopback(address.ip()) {
            let others: Vec<Peer> =
                peers.list.iter().filter(|peer| peer.name != *node.name()).cloned().collect();
            let name = name.to_owned();
            let output = self.output.clone();
            tokio::spawn(async move {
                if let Some(warning) = unreachable_warning(&name, &others).await {
                    output.stderr_line(warning).await;
                }
            });
        }
    }

    /// Leaves the group. Returns an error if the node had stopped before.
    pub async fn leave(&self, node: &Node) -> anyhow::Result<()> {
        self.leave_within(node, StopLimit::start()).await
    }

    /// Like [`Self::leave`], as the end of a longer stop.
    pub async fn leave_within(&self, node: &Node, limit: StopLimit) -> anyhow::Result<()> {
        let leaving = node.leave_until(sleep_until(limit.end_of(StopStep::Leave)));
        let leaving = self.explain_wait("stopping…", leaving);
        let is_saved = timeout_at(limit.end_of(StopStep::Save), leaving).await.is_ok();
        anyhow::ensure!(is_saved, "the state was not saved in time; check the disk");

        if let Some(failure) = node.failure() {
            anyhow::bail!("cannot continue: {failure}");
        }
        Ok(())
    }

    /// Waits for a step of a stop, and prints this text if it takes long.
    pub async fn explain_wait<T>(&self, text: &str, step: impl Future<Output = T>) -> T {
        let mut step = pin!(step);
        match timeout(NOTICE_DELAY, &mut step).await {
            Ok(result) => result,
            Err(_) => tokio::join!(step, self.output.note(text)).0,
        }
    }
}

/// Starts the node called `name` in `peers`. Returns it with all of its events and rumors.
pub async fn launch(
    peers: &Peers,
    name: &str,
    listen: Option<&str>,
    security: &Security,
    configure: impl FnOnce(Builder) -> Builder,
) -> anyhow::Result<(Node, Events, Rumors)> {
    let listen = listen_address(peers.named(name)?, listen)?;
    let mut builder = configure(node_builder(peers, name, &listen, security));

    let events = builder.events();
    let rumors = builder.subscribe_all();
    let node = builder.start().await.map_err(|error| start_error(error, name, &listen))?;
    Ok((node, events, rumors))
}

/// Fails like [`launch`] if the node would refuse its configuration. Starts nothing.
pub async fn check_launch(
    peers: &Peers,
    name: &str,
    listen: &Address,
    security: &Security,
    configure: impl FnOnce(Builder) -> Builder,
) -> anyhow::Result<()> {
    let builder = configure(node_builder(peers, name, listen, security));
    builder.check_start().await.map_err(|error| start_error(error, name, listen))
}

fn node_builder(peers: &Peers, name: &str, listen: &Address, security: &Security) -> Builder {
    let mut builder = security.apply(Node::builder(name).listen(listen.to_string()));
    for peer in &peers.list {
        builder = builder.peer(peer.name.as_str(), peer.address.to_string());
    }
    builder
}

/// Adds the data directory, if one was given.
pub fn with_data_dir(builder: Builder, dir: Option<PathBuf>) -> Builder {
    if let Some(dir) = dir { builder.data_dir(dir) } else { builder }
}

/// Adds the file to record to, if one was given.
pub fn with_record(builder: Builder, file: Option<&Path>) -> Builder {
    if let Some(file) = file { builder.record(file) } else { builder }
}

/// The address to listen on: that of the file, or of `--listen`.
pub fn listen_address(own: &Peer, flag: Option<&str>) -> Result<Address, Usage> {
    let Some(text) = flag else { return Ok(own.address.clone()) };
    Address::parse_with_default(text, own.address.port)
        .map_err(|reason| Usage(format!("--listen: {reason}")))
}

/// The cause of a failed start, and what to do.
fn start_error(error: StartError, name: &str, listen: &Address) -> anyhow::Error {
    let text = match error {
        StartError::System(_)
        | StartError::Storage(StorageError::Damaged { .. } | StorageError::DamagedLog { .. }) => {
            return error.into();
        }
        StartError::NotLoopback(address) => format!(
            "{name} would listen on {address}, where any other machine could connect and join; add \
             --group-key FILE with a key from `roundelay key generate`, or --insecure if you trust \
             everybody on this network"
        ),
        StartError::Listen { address, source } => {
            let remedy = match source.kind() {
                io::ErrorKind::AddrInUse => format!(
                    "the port is in use; stop the program that uses it (is {name} running already?), \
                     or choose another port"
                ),
                io::ErrorKind::AddrNotAvailable => format!(
                    "this machine does not have that address; start {name} on the machine that has \
                     it, or add --listen with an address of this machine"
                ),
                io::ErrorKind::PermissionDenied => format!("{source}; choose a port above 1023"),
                _ => source.to_string(),
            };
            format!("cannot listen on {address}: {remedy}")
        }
        StartError::Storage(error @ StorageError::Io { .. }) => format!("--data-dir: {error}"),
        StartError::Credentials(error) => format!("cannot use the credentials of {name}: {error}"),
        StartError::Record { path, source } => {
            format!("--record: cannot write {}: {source}", path.display())
        }
        StartError::Resolve { source, .. } => format!(
            "cannot resolve {listen}: {source}; correct the name, or add --listen with an address of \
             this machine"
        ),
        error => error.to_string(),
    };
    Usage(text).into()
}

/// Refuses to overwrite a file that has any content.
pub fn check_recording(path: &Path) -> Result<(), Usage> {
    match std::fs::metadata(path) {
        Ok(file) if file.is_file() && file.len() > 0 => Err(Usage(format!(
            "--record: {} already exists; choose another name, or move the file",
            path.display()
        ))),
        _ => Ok(()),
    }
}

/// A warning if this node listens on loopback, but others are on other machines.
async fn unreachable_warning(name: &str, others: &[Peer]) -> Option<String> {
    for Peer { name: other, address } in others {
        let Ok(Ok(found)) = timeout(RESOLVE_TIMEOUT, lookup_host(address.to_string())).await else {
            continue;
        };

        let ips: Vec<IpAddr> = found.map(|found| found.ip().to_canonical()).collect();
        if !ips.is_empty() && !ips.iter().any(IpAddr::is_loopback) {
            return Some(format!(
                "warning: {name} listens on loopback, where {other} ({address}) cannot reach it; \
                 give {name} a network address in the file, or add --listen"
            ));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_errors_have_a_remedy() {
        let listen = Address::parse("h:7001").unwrap();
        let address = "10.0.0.4:7001".parse().unwrap();
        let failed = |kind: io::ErrorKind| StartError::Listen { address, source: kind.into() };
        let elsewhere = "p1 on the machine that has it, or add --listen";

        for (error, remedy) in [
            (StartError::NotLoopback(address), "--insecure"),
            (failed(io::ErrorKind::AddrInUse), "is p1 running already"),
            (failed(io::ErrorKind::AddrNotAvailable), elsewhere),
            (failed(io::ErrorKind::PermissionDenied), "above 1023"),
        ] {
            let error = start_error(error, "p1", &listen);
            assert!(error.is::<Usage>() && error.to_string().contains(remedy), "{error}");
        }

        let system = StartError::System(io::ErrorKind::OutOfMemory.into());
        assert!(!start_error(system, "p1", &listen).is::<Usage>());
    }

    #[tokio::test]
    async fn loopback_with_remote_peers_warns() {
        let others = Peers::parse("p2 127.0.0.1\np3 [::1]\n").unwrap().list;
        assert_eq!(unreachable_warning("p1", &others).await, None);

        // An address for documentation (RFC 5737): nothing is sent to it.
        let others = Peers::parse("p2 127.0.0.1\np3 192.0.2.1\n").unwrap().list;
        let warning = unreachable_warning("p1", &others).await.unwrap();
        assert!(warning.contains("where p3 (192.0.2.1:7464) cannot reach it"), "{warning}");
    }

    #[test]
    fn listen_flag_overrides_the_file() {
        let own = Peers::parse("p1 [::1] 7001").unwrap().list.remove(0);
        let listen = |text| listen_address(&own, text).map(|a| a.to_string());
        assert_eq!(listen(None), Ok("[::1]:7001".into()));
        assert_eq!(listen(Some("0.0.0.0")), Ok("0.0.0.0:7001".into()));
        assert_eq!(listen(Some("0.0.0.0:9")), Ok("0.0.0.0:9".into()));
        assert!(listen(Some("0.0.0.0:x")).unwrap_err().0.starts_with("--listen: "));
    }
}
