//! Decides which rights a connection has, and limits those from other machines. Unauthenticated
//! clients can only make probes.

use roundelay_client::{
    address::{is_localhost, is_loopback},
    explanation::Explanation,
};
use roundelay_program::{args::Security, log::TARGET};
use std::{
    collections::VecDeque,
    fmt::Display,
    net::IpAddr,
    path::PathBuf,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// The limit of open connections. Others wait.
pub(crate) const CONNECTIONS_MAX: u32 = 16_384;
/// The limit of connections from other machines. It leaves room for the programs of this machine.
const REMOTE_MAX: usize = CONNECTIONS_MAX as usize / 2;
/// The most unauthenticated clients that are served at once.
const UNAUTHENTICATED_MAX: usize = 64;

/// The rights of a caller, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Caller {
    /// A client that has neither the key nor local access.
    Unauthenticated,
    /// A client on another machine, if the agent trusts everybody who reaches its port.
    Trusted,
    /// A client with the group key or a valid certificate.
    Member,
    /// A client on this machine.
    Local,
}

/// What the agent knows about the client of a connection.
#[derive(Clone, Copy)]
pub(crate) struct Origin {
    pub(crate) caller: Caller,
    /// Whether the client uses an address that only this machine can reach.
    pub(crate) is_at_local_address: bool,
}

impl Origin {
    pub(crate) const LOCAL: Self = Self { caller: Caller::Local, is_at_local_address: true };
}

/// Decides which connections are served.
pub(crate) struct Admission {
    /// Whether every client that reaches the port is trusted.
    is_open: bool,
    has_key: bool,
    /// The socket, if local programs have to use it.
    only_socket: Option<PathBuf>,
    remote: Arc<Semaphore>,
    /// The unauthenticated clients that are being served, oldest first.
    unauthenticated: Mutex<VecDeque<oneshot::Sender<()>>>,
    /// Counts the clients without a trusted certificate.
    pub(crate) refused: Count,
    /// Counts the clients that did not finish the handshake in time.
    pub(crate) silent: Count,
    /// Counts the clients that came when there were too many connections.
    pub(crate) crowded: Count,
}

impl Admission {
    pub(crate) fn new(security: &Security, only_socket: Option<PathBuf>) -> Self {
        Self {
            is_open: security.insecure,
            has_key: security.keys.credentials().is_some(),
            only_socket,
            remote: Arc::new(Semaphore::new(REMOTE_MAX)),
            unauthenticated: Mutex::default(),
            refused: Count::default(),
            silent: Count::default(),
            crowded: Count::default(),
        }
    }

    /// Classifies a TCP connection by its two addresses, and by whether it presents a certificate.
    pub(crate) fn origin(&self, from: IpAddr, to: IpAddr, has_certificate: bool) -> Origin {
        // The source alone proves nothing: a proxy passes strangers to the network address from a
        // loopback address. Without a key, a client that reaches the port could join anyway.
        let is_local_address = if self.has_key { is_localhost(to) } else { is_loopback(to) };
        let is_at_local_address = is_local_address && is_loopback(from);

        let caller = if is_at_local_address && self.only_socket.is_none() {
            Caller::Local
        } else if has_certificate {
            Caller::Member
        } else if self.is_open {
            Caller::Trusted
        } else {
            Caller::Unauthenticated
        };
        Origin { caller, is_at_local_address }
    }

    /// Explains to a client why its call is refused.
    pub(crate) fn refusal(&self, origin: Origin) -> Explanation {
        let local = match &self.only_socket {
            Some(path) if origin.is_at_local_address => {
                return format!(
                    "the agent serves local programs only at its socket; set ROUNDELAY_AGENT={}",
                    path.display()
                )
                .into();
            }
            Some(_) => "its socket",
            None => "127.0.0.1",
        };

        if !self.has_key {
            return format!("the agent serves only the programs of its own machine, at {local}")
                .into();
        }
        Explanation::either("add --group-key FILE, or use", "use").map(|remedy| {
            format!("the agent requires the key of its group at this address; {remedy} {local} on its own machine")
        })
    }

    /// Admits a connection from another machine until the permit is dropped. None at the limit.
    pub(crate) fn admit(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.remote).try_acquire_owned().ok()
    }

    /// Admits an unauthenticated client until it drops the receiver, which completes on eviction.
    /// The oldest client is evicted first: a probe sends its request at once, so idle connections
    /// cannot block it.
    pub(crate) fn admit_unauthenticated(&self) -> oneshot::Receiver<()> {
        let (slot, evicted) = oneshot::channel();
        let mut slots = self.unauthenticated.lock().unwrap_or_else(PoisonError::into_inner);
        slots.retain(|slot| !slot.is_closed());
        if slots.len() >= UNAUTHENTICATED_MAX {
            slots.pop_front();
        }

        slots.push_back(slot);
        evicted
    }
}

/// The number of connections that were refused after the node had handed them over.
#[derive(Default)]
pub(crate) struct Count(AtomicU64);

impl Count {
    /// Counts a connection, and logs the reason.
    pub(crate) fn add(&self, why: impl Display) {
        self.0.fetch_add(1, Ordering::Relaxed);
        tracing::debug!(target: TARGET, "refused a client: {why}");
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn network_address_is_never_local() {
        let mut keyed = Security::default();
        keyed.keys.group_key = Some("group.key".into());
        let open = Security { insecure: true, ..Security::default() };
        let caller = |security, socket: Option<&str>, from: &str, to: &str| {
            let admission = Admission::new(security, socket.map(Into::into));
            admission.origin(from.parse().unwrap(), to.parse().unwrap(), false).caller
        };

        for local in ["127.0.0.1", "::1", "::ffff:127.0.0.1"] {
            assert_eq!(caller(&keyed, None, local, local), Caller::Local);
            assert_eq!(caller(&keyed, None, "10.0.0.5", local), Caller::Unauthenticated);
            assert_eq!(caller(&keyed, Some("a.sock"), local, local), Caller::Unauthenticated);
            for network in ["10.0.0.4", "::ffff:10.0.0.4", "fd00::4"] {
                assert_eq!(caller(&keyed, None, local, network), Caller::Unauthenticated);
                assert_eq!(caller(&open, None, local, network), Caller::Trusted);
            }
            assert_eq!(caller(&keyed, None, local, "127.0.0.2"), Caller::Unauthenticated);
            assert_eq!(caller(&open, None, local, "127.0.0.2"), Caller::Local);
        }
    }

    #[test]
    fn oldest_client_is_evicted() {
        let admission = Admission::new(&Security::default(), None);
        let mut all: Vec<_> =
            (0..UNAUTHENTICATED_MAX).map(|_| admission.admit_unauthenticated()).collect();

        drop(all.remove(1));
        all.push(admission.admit_unauthenticated());
        let is_served = |evicted: &mut oneshot::Receiver<()>| {
            evicted.try_recv() == Err(oneshot::error::TryRecvError::Empty)
        };

        assert!(all.iter_mut().all(is_served), "a closed connection frees its slot");

        all.push(admission.admit_unauthenticated());
        assert!(!is_served(&mut all[0]) && all[1..].iter_mut().all(is_served));
    }
}
