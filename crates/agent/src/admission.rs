//! Decides which rights a connection has, and whether there is room for it. Unauthenticated
//! clients can only make probes.

pub(crate) mod capacity;
pub(crate) mod users;

use capacity::Capacity;
use roundelay::Guest;
use roundelay_client::{
    address::{is_localhost, is_loopback},
    explanation::Explanation,
};
use roundelay_program::{args::Security, log::TARGET};
use std::{
    collections::VecDeque,
    fmt::Display,
    io,
    net::IpAddr,
    path::PathBuf,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, oneshot},
    time::Instant,
};
use users::LocalUsers;

/// The least time between two warnings about surplus clients.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// The rights of a caller, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Caller {
    /// A client that has neither the key nor local access.
    Unauthenticated,
    /// A client on another machine, if the agent trusts everybody who reaches its port.
    Trusted,
    /// A client with the group key or a valid certificate.
    Member,
    /// A client on this machine, whose user the agent serves.
    Local,
}

/// What the agent knows about the client of a connection.
#[derive(Clone)]
pub(crate) struct Origin {
    pub(crate) caller: Caller,
    /// Whether the client uses an address that only this machine can reach.
    pub(crate) is_at_local_address: bool,
    /// Whether the client may read the metrics, and other texts with the names of machines.
    pub(crate) may_monitor: bool,
    /// The reason why the user of a local client is not served.
    pub(crate) user_refusal: Option<Arc<str>>,
    /// The reason why the client may only make probes, if a later connection may be served.
    pub(crate) surplus: Option<Arc<str>>,
}

impl Origin {
    pub(crate) const LOCAL: Self = Self {
        caller: Caller::Local,
        is_at_local_address: true,
        may_monitor: true,
        user_refusal: None,
        surplus: None,
    };
}

/// The pools that a connection may use.
#[derive(Clone, Copy)]
pub(crate) struct Room {
    pub(crate) of_clients: bool,
    /// The reserve for callers with the key.
    pub(crate) of_members: bool,
}

impl Room {
    pub(crate) const LOCAL: Self = Self { of_clients: true, of_members: false };
}

/// The settings that only `roundelay agent` has.
#[derive(Default)]
pub(crate) struct Access {
    pub(crate) users: LocalUsers,
    /// The socket, if local programs have to use it.
    pub(crate) only_socket: Option<PathBuf>,
    pub(crate) has_public_metrics: bool,
}

/// Decides which connections are served.
pub(crate) struct Admission {
    /// Whether every client that reaches the port is trusted.
    is_open: bool,
    has_key: bool,
    pub(crate) access: Access,
    pub(crate) capacity: Capacity,
    clients: Arc<Semaphore>,
    /// Further room for callers with the key, so that local clients cannot keep other agents out.
    members: Arc<Semaphore>,
    /// Limits the connections from other machines, to leave room for the programs of this one.
    remote: Arc<Semaphore>,
    /// The clients that are being served only for a probe or a refusal, oldest first.
    brief: Mutex<VecDeque<oneshot::Sender<()>>>,
    /// The time of the last warning about surplus clients.
    warned: Mutex<Option<Instant>>,
    /// Counts the clients without a trusted certificate.
    pub(crate) refused: Count,
    /// Counts the clients that did not finish the handshake in time.
    pub(crate) silent: Count,
    /// Counts the clients that came when there were too many connections.
    pub(crate) crowded: Count,
}

impl Admission {
    pub(crate) fn new(security: &Security, access: Access) -> Self {
        let capacity = Capacity::of_process();

        Self {
            is_open: security.insecure,
            has_key: security.keys.credentials().is_some(),
            access,
            capacity,
            clients: Arc::new(Semaphore::new(capacity.clients)),
            members: Arc::new(Semaphore::new(capacity.spare)),
            remote: Arc::new(Semaphore::new(capacity.clients / 2)),
            brief: Mutex::default(),
            warned: Mutex::default(),
            refused: Count::default(),
            silent: Count::default(),
            crowded: Count::default(),
        }
    }

    /// Classifies a TCP connection. Fails if it has ended.
    pub(crate) async fn origin(&self, guest: &Guest) -> io::Result<Origin> {
        let is_at_local_address = self.is_local(guest.remote()?.ip(), guest.local()?.ip());

        let mut error = None;
        if is_at_local_address {
            error = self.access.users.check_client(guest.socket()).await.err();
        }

        let user_refusal = error.as_ref().map(|error| error.to_string().into());
        let mut origin = self.rights(is_at_local_address, user_refusal, guest.is_trusted());
        // A command that waits for a lock has to outlast a slow user database.
        if origin.caller == Caller::Unauthenticated
            && error.is_some_and(|it| it.kind() == io::ErrorKind::ResourceBusy)
        {
            origin.surplus.clone_from(&origin.user_refusal);
        }
        Ok(origin)
    }

    fn is_local(&self, from: IpAddr, to: IpAddr) -> bool {
        // The source alone proves nothing: a proxy passes strangers to the network address from a
        // loopback address. Without a key, a client that reaches the port could join anyway.
        let is_local_address = if self.has_key { is_localhost(to) } else { is_loopback(to) };
        is_local_address && is_loopback(from)
    }

    fn rights(
        &self,
        is_at_local_address: bool,
        user_refusal: Option<Arc<str>>,
        has_certificate: bool,
    ) -> Origin {
        let is_served_user = is_at_local_address && user_refusal.is_none();
        let caller = if is_served_user && self.access.only_socket.is_none() {
            Caller::Local
        } else if has_certificate {
            Caller::Member
        } else if self.is_open && !is_at_local_address {
            Caller::Trusted
        } else {
            Caller::Unauthenticated
        };

        // A scraper cannot use the socket, so its user gets the metrics at the port.
        let may_monitor =
            caller >= Caller::Trusted || is_served_user || self.access.has_public_metrics;
        Origin { caller, is_at_local_address, may_monitor, user_refusal, surplus: None }
    }

    /// Explains to a client why its call is refused.
    pub(crate) fn refusal(&self, origin: &Origin) -> Explanation {
        let local = match &self.access.only_socket {
            Some(path) if origin.is_at_local_address => {
                return format!(
                    "the agent serves local programs only at its socket; set ROUNDELAY_AGENT={}",
                    path.display()
                )
                .into();
            }
            Some(_) => "its socket",
            None if let Some(reason) = &origin.user_refusal => return reason.to_string().into(),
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

    /// Makes room for an authenticated client until the permit is dropped. Fails with the text for a surplus client.
    pub(crate) fn admit_client(&self, room: Room) -> Result<OwnedSemaphorePermit, Arc<str>> {
        let mut pools =
            [room.of_clients.then_some(&self.clients), room.of_members.then_some(&self.members)];
        // Other agents make calls that wait, which the reserve would refuse.
        if self.clients.available_permits() <= self.capacity.reserve(0) {
            pools.reverse();
        }

        let take = |pool: &Arc<Semaphore>| Arc::clone(pool).try_acquire_owned().ok();
        if let Some(permit) = pools.into_iter().flatten().find_map(take) {
            return Ok(permit);
        }

        Err(self.refuse(0))
    }

    /// Whether a permit is from the further room for callers with the key.
    pub(crate) fn is_of_members(&self, permit: &OwnedSemaphorePermit) -> bool {
        Arc::ptr_eq(permit.semaphore(), &self.members)
    }

    /// Fails with the text for a surplus client if the clients have taken a part of the [reserve](Capacity::reserve).
    pub(crate) fn check_reserve(&self, holders: usize) -> Result<(), Arc<str>> {
        let reserve = self.capacity.reserve(holders);
        if self.clients.available_permits() >= reserve { Ok(()) } else { Err(self.refuse(reserve)) }
    }

    fn refuse(&self, reserve: usize) -> Arc<str> {
        let reason = self.capacity.refusal(reserve);
        self.crowded.add(&reason);

        let mut warned = self.warned.lock().unwrap_or_else(PoisonError::into_inner);
        if warned.is_none_or(|time| time.elapsed() >= WARNING_INTERVAL) {
            *warned = Some(Instant::now());
            tracing::warn!(target: TARGET, "refusing new clients: {reason}");
        }
        reason.into()
    }

    /// Admits an unauthenticated or surplus client until it drops the receiver, which completes on eviction.
    /// The oldest client is evicted first: a probe sends its request at once, so idle connections
    /// cannot block it.
    pub(crate) fn admit_briefly(&self) -> oneshot::Receiver<()> {
        let (slot, evicted) = oneshot::channel();
        let mut slots = self.brief.lock().unwrap_or_else(PoisonError::into_inner);
        slots.retain(|slot| !slot.is_closed());
        if slots.len() >= self.capacity.spare {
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
            let access = Access { only_socket: socket.map(Into::into), ..Access::default() };
            let admission = Admission::new(security, access);
            let is_local = admission.is_local(from.parse().unwrap(), to.parse().unwrap());
            admission.rights(is_local, None, false).caller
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
    fn refused_user_needs_the_key() {
        for insecure in [false, true] {
            let security = Security { insecure, ..Security::default() };
            let admission = Admission::new(&security, Access::default());
            let rights = |has_key| admission.rights(true, Some("refused".into()), has_key);

            assert_eq!(rights(false).caller, Caller::Unauthenticated);
            assert!(!rights(false).may_monitor);
            assert_eq!(rights(true).caller, Caller::Member);
        }
    }

    #[test]
    fn oldest_client_is_evicted() {
        let admission = Admission::new(&Security::default(), Access::default());
        let mut all: Vec<_> =
            (0..admission.capacity.spare).map(|_| admission.admit_briefly()).collect();

        drop(all.remove(1));
        all.push(admission.admit_briefly());
        let is_served = |evicted: &mut oneshot::Receiver<()>| {
            evicted.try_recv() == Err(oneshot::error::TryRecvError::Empty)
        };

        assert!(all.iter_mut().all(is_served), "a closed connection frees its slot");

        all.push(admission.admit_briefly());
        assert!(!is_served(&mut all[0]) && all[1..].iter_mut().all(is_served));
    }
}
