//! Divides the file descriptors of the process. Clients get only what the agent itself does not need,
//! because a node that cannot open its files has to stop.

use rustix::process::{Resource, getrlimit};

/// The most clients that an agent serves, whatever its limit of open files is.
const CLIENTS_MAX: usize = 16_384;
/// The most connections that are kept for short calls.
const RESERVE_MAX: usize = 256;
/// The descriptors for the data directory, the listeners, the runtimes, and lookups of names and users.
const OWN_FILES: usize = 48;

/// The limits of connections that fit into the limit of open files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Capacity {
    /// The limit of open files.
    pub(crate) files: usize,
    /// The connections at the port of the node: links, and callers that it has not identified yet.
    /// The agent keeps as many descriptors for the connections that it opens.
    pub(crate) links: usize,
    /// The size of four small pools: connections in the queue of the server, those that it is classifying, those that it
    /// serves only for a probe or a refusal, and further ones for callers with the key.
    pub(crate) spare: usize,
    pub(crate) clients: usize,
}

impl Capacity {
    pub(crate) fn of_process() -> Self {
        let limit = getrlimit(Resource::Nofile).current;
        Self::of(limit.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX))
    }

    fn of(files: usize) -> Self {
        let links = (files / 8).clamp(16, 1024);
        let spare = (files / 32).clamp(8, 64);

        let kept = OWN_FILES + 2 * links + 4 * spare;
        let clients = files.saturating_sub(kept).clamp(4, CLIENTS_MAX);
        Self { files, links, spare, clients }
    }

    /// The most connections that the server has open.
    pub(crate) fn connections(self) -> usize {
        self.clients + 3 * self.spare
    }

    /// The connections that calls which wait have to leave free, while this many holders have yet to resume their locks.
    /// Those may share connections, so they get at most half of all.
    pub(crate) fn reserve(self, holders: usize) -> usize {
        (self.clients / 8).clamp(1, RESERVE_MAX) + holders.min(self.clients / 2)
    }

    /// Tells a surplus client the cause and the remedy. Its call may not use `reserve` of the connections.
    pub(crate) fn refusal(self, reserve: usize) -> String {
        let Self { files, clients, .. } = self;
        let mut full = format!("the agent already serves {} connections", clients - reserve);
        if reserve > 0 {
            full = format!("{full} and keeps {reserve} for holders of locks and short calls");
        }

        if clients == CLIENTS_MAX {
            return format!("{full}, which is its maximum; stop some of its clients");
        }
        format!(
            "{full}, which is all that its limit of {files} open files allows; stop some of its clients, or restart it \
             with a higher limit (`ulimit -n`, or LimitNOFILE for systemd)"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_connections_together_leave_room_for_files() {
        for files in [128, 256, 1024, 4096, 20_000, 65_536, usize::MAX] {
            let capacity = Capacity::of(files);
            let sockets = capacity.connections() + capacity.spare + 2 * capacity.links;
            assert!(sockets + OWN_FILES <= files, "{capacity:?}");
        }

        assert_eq!(Capacity::of(1024).clients, 592);
        assert_eq!(Capacity::of(20_000).clients, CLIENTS_MAX);
    }
}
