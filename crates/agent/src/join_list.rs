//! The machines that `--join` lists now. A file or a DNS name may have changed since the start.

use crate::args::{DNS_PREFIX, is_file};
use futures_util::future::join_all;
use roundelay::{
    Name,
    host::{net::lookup_host, thread::spawn_blocking},
};
use roundelay_client::address::Address;
use roundelay_program::files::Peers;
use std::{
    fs,
    future::pending,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::sleep;

/// The pause between two looks at a list that may change.
const POLL: Duration = Duration::from_secs(1);
/// A long file is read less often.
const POLL_PER_MACHINE: Duration = Duration::from_millis(10);
const POLL_MAX: Duration = Duration::from_secs(5);

/// The values of `--join`.
#[derive(Clone, Debug, Default)]
pub struct JoinList {
    targets: Vec<String>,
    /// The name of this agent, which resolves ambiguous lines of a file.
    own: String,
}

/// One machine of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    /// Only a file has names.
    name: Option<String>,
    pub(crate) address: String,
}

impl Entry {
    /// Whether this is the entry of a node.
    pub(crate) fn describes(&self, name: &Name, address: &str) -> bool {
        self.name.as_deref() == Some(name.as_str()) || self.address == address
    }

    /// Whether both entries stand for the same machine, which may have moved.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        self.name.as_ref().unwrap_or(&self.address) == other.name.as_ref().unwrap_or(&other.address)
    }
}

impl JoinList {
    pub(crate) fn new(targets: &[String], own: &str) -> Self {
        Self { targets: targets.to_vec(), own: own.into() }
    }

    pub(crate) fn file(&self) -> Option<&String> {
        self.targets.iter().find(|target| is_file(target))
    }

    /// Whether a file or a DNS name lists the machines.
    pub(crate) fn can_change(&self) -> bool {
        self.targets.iter().any(|target| is_file(target) || target.starts_with(DNS_PREFIX))
    }

    /// Returns the listed machines, or none if the list cannot be read.
    pub(crate) async fn read(&self) -> Vec<Entry> {
        if let Some(file) = self.file().cloned() {
            let own = self.own.clone();
            return spawn_blocking(move || read_file(Path::new(&file), &own))
                .await
                .unwrap_or_default();
        }

        let hosts = self.targets.iter().map(|text| text.strip_prefix(DNS_PREFIX).unwrap_or(text));
        let hosts: Vec<Address> = hosts.filter_map(|text| Address::parse(text).ok()).collect();
        let entry = |address: SocketAddr| Entry { name: None, address: address.to_string() };
        resolve(&hosts).await.0.into_iter().map(entry).collect()
    }

    /// Waits until a list that can create a group differs from what it is now.
    pub(crate) async fn changed(&self) {
        if !self.can_change() {
            return pending().await;
        }

        let bytes = self.file_bytes().await;
        let first = self.read().await;

        // All machines of a new fleet wait here, and parsing their list costs far more than reading it.
        let pause = (POLL_PER_MACHINE * first.len() as u32).clamp(POLL, POLL_MAX);
        while bytes.is_some() && self.file_bytes().await == bytes {
            sleep(pause).await;
        }

        let mut previous = self.read().await;
        loop {
            sleep(POLL).await;
            let current = self.read().await;

            // A file that is still being written could list too few machines, so the change has to last.
            if current != first && current == previous && !current.is_empty() {
                return;
            }
            previous = current;
        }
    }

    /// Returns the content of a list that is a regular file.
    async fn file_bytes(&self) -> Option<Vec<u8>> {
        let path = PathBuf::from(self.file()?);
        spawn_blocking(move || path.is_file().then(|| fs::read(&path).ok())?).await.ok()?
    }
}

fn read_file(path: &Path, own: &str) -> Vec<Entry> {
    // A pipe can be read only once.
    let peers = path.is_file().then(|| Peers::read(path, Some(own)).ok()).flatten();

    let peers = peers.into_iter().flat_map(|peers| peers.list);
    peers
        .map(|peer| Entry { name: Some(peer.name.to_string()), address: peer.address.to_string() })
        .collect()
}

/// Returns the sorted addresses of the names, and the names that have none.
pub(crate) async fn resolve(names: &[Address]) -> (Vec<SocketAddr>, Vec<String>) {
    let looked_up = join_all(names.iter().map(|name| lookup_host(name.to_string()))).await;
    let failed = names.iter().zip(&looked_up).filter(|(_, result)| result.is_err());
    let unresolved = failed.map(|(name, _)| name.host.to_string()).collect();

    let mut addresses: Vec<SocketAddr> = looked_up.into_iter().flatten().flatten().collect();
    addresses.sort_unstable();
    addresses.dedup();
    (addresses, unresolved)
}
