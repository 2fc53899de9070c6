//! Remembers the addresses of host names, so that an agent reaches its group while DNS fails.
//!
//! Another machine may have taken an old address. So a caller has to check who answers, as with a listed IP address.

use super::{lookup_host, source_ip};
use crate::sync::lock;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::SocketAddr,
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
    vec,
};
use tokio::{sync::watch, time::timeout};

/// How long a caller waits for DNS if the name has an earlier answer.
const PATIENCE: Duration = Duration::from_secs(1);
/// The most names that are remembered.
const NAMES_MAX: usize = 4096;
/// A name with more addresses stands for a fleet, not for one machine.
const ADDRESSES_MAX: usize = 8;

/// The last answer for each `host:port`.
pub type Hosts = BTreeMap<String, Vec<SocketAddr>>;

/// The memory of a process. It stays unused until [`remember_hosts`] is called.
#[derive(Debug, Default)]
pub struct KnownHosts(OnceLock<Arc<Memory>>);

#[derive(Debug, Default)]
struct Memory {
    hosts: watch::Sender<Hosts>,
    /// The known names whose lookups are under way. Each of those takes a thread for as long as DNS hangs.
    pending: Mutex<BTreeSet<String>>,
    /// The names whose last lookup has failed. The log has a warning for each.
    failing: Mutex<BTreeSet<String>>,
}

/// Makes this process remember its answers from now on, in addition to these. The receiver follows all of them.
pub fn remember_hosts(saved: Hosts) -> watch::Receiver<Hosts> {
    let memory = || Arc::new(Memory { hosts: watch::Sender::new(saved), ..Memory::default() });
    with_known_hosts(|known| known.0.get_or_init(memory).hosts.subscribe())
}

/// Like [`lookup_host`], but returns the last answer if DNS fails or hangs.
pub async fn find_host(address: &str) -> io::Result<vec::IntoIter<SocketAddr>> {
    match with_known_hosts(|known| known.0.get().cloned()) {
        Some(memory) if address.parse::<SocketAddr>().is_err() => {
            memory.find(address.to_owned()).await.map(Vec::into_iter)
        }
        _ => lookup_host(address).await,
    }
}

/// Like [`find_host`], for a name that may be this machine's. The machine may have moved, so an address that it lacks
/// has to come from DNS.
pub async fn find_own_host(address: &str) -> io::Result<vec::IntoIter<SocketAddr>> {
    let found = find_host(address).await?;
    let is_here = found.as_slice().iter().any(|it| source_ip(*it) == Some(it.ip()));

    if is_here { Ok(found) } else { lookup_host(address).await }
}

fn with_known_hosts<T>(read: impl FnOnce(&KnownHosts) -> T) -> T {
    static KNOWN: KnownHosts = KnownHosts(OnceLock::new());

    return_if_simulated!(process => read(process.known_hosts()));
    read(&KNOWN)
}

impl Memory {
    async fn find(self: Arc<Self>, address: String) -> io::Result<Vec<SocketAddr>> {
        let last = self.hosts.borrow().get(&address).cloned();
        let Some(last) = last else { return self.look_up(&address).await };
        if !lock(&self.pending).insert(address.clone()) {
            return Ok(last);
        }

        // The lookup outlives a caller that gives up, so that even a slow resolver corrects the address.
        let lookup = tokio::spawn(async move {
            let found = self.look_up(&address).await;
            lock(&self.pending).remove(&address);
            self.report(address, found.as_ref().err());
            found
        });

        match timeout(PATIENCE, lookup).await {
            Ok(Ok(Ok(found))) => Ok(found),
            _ => Ok(last),
        }
    }

    fn report(&self, address: String, error: Option<&io::Error>) {
        let mut failing = lock(&self.failing);
        let Some(error) = error else {
            failing.remove(&address);
            return;
        };

        if !failing.contains(&address) {
            tracing::warn!(%error, "cannot resolve {address}; using its last address");
            failing.insert(address);
        }
    }

    async fn look_up(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        let found: Vec<SocketAddr> = lookup_host(address).await?.collect();
        self.hosts.send_if_modified(|hosts| note(hosts, address, &found));
        Ok(found)
    }
}

/// Returns whether the answer has changed anything. Its order does not count, because servers rotate that.
fn note(hosts: &mut Hosts, address: &str, found: &[SocketAddr]) -> bool {
    if !(1..=ADDRESSES_MAX).contains(&found.len()) {
        return hosts.remove(address).is_some();
    }

    let last = hosts.remove(address);
    if hosts.len() >= NAMES_MAX {
        hosts.pop_first();
    }
    hosts.insert(address.to_owned(), found.to_vec());

    last.is_none_or(|last| BTreeSet::from_iter(&last) != BTreeSet::from_iter(found))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(ports: impl IntoIterator<Item = u16>) -> Vec<SocketAddr> {
        ports.into_iter().map(|port| ([10, 0, 0, 4], port).into()).collect()
    }

    #[test]
    fn only_other_addresses_are_a_change() {
        let mut hosts = Hosts::new();
        assert!(note(&mut hosts, "web1:1", &addresses([1, 2])));
        assert!(!note(&mut hosts, "web1:1", &addresses([2, 1])));
        assert!(note(&mut hosts, "web1:1", &addresses([2])));

        assert!(note(&mut hosts, "web1:1", &addresses(0..100)));
        assert!(hosts.is_empty());
    }

    #[test]
    fn memory_is_limited() {
        let mut hosts = Hosts::new();
        for number in 0..2 * NAMES_MAX {
            note(&mut hosts, &format!("web{number}:1"), &addresses([1]));
        }
        assert_eq!(hosts.len(), NAMES_MAX);
    }
}
