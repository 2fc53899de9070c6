//! Lets a command under a lock find the agent that this process uses.

use crate::{args::client::AgentTarget, config::variable};
use roundelay_client::{address::socket_path, connection::Agent, settings::named_file};
use roundelay_program::args::Keys;
use std::{
    ffi::OsString,
    path::{self, Path},
};

/// The longest path of a socket that all systems accept.
const SOCKET_BYTES_MAX: usize = 100;

/// The variables for a child process. An empty one counts as not set. Paths are absolute, because the child may change
/// its directory.
pub(super) struct SameAgent(Vec<(String, OsString)>);

impl SameAgent {
    pub(super) fn new(target: &AgentTarget, agent: &Agent) -> Self {
        let mut variables = Vec::new();
        variables.extend(named_file().map(|path| (variable("config"), absolute(&path))));

        // Clients check who listens at the default address only if nobody has named it.
        if !target.to_target().is_default {
            variables.push((variable("agent"), address_for_child(&target.address)));
        }

        // The child gets only the paths, and reads the files with its own rights.
        if agent.has_credentials {
            let Keys { group_key, ca, cert, cert_key } = &target.keys;
            let keys =
                [("group-key", group_key), ("ca", ca), ("cert", cert), ("cert-key", cert_key)];
            for (name, path) in keys {
                variables.push((variable(name), path.as_deref().map_or_default(absolute)));
            }
        }
        Self(variables)
    }

    pub(super) fn variables(&self) -> impl Iterator<Item = (String, OsString)> {
        self.0.iter().cloned()
    }
}

fn address_for_child(address: &str) -> OsString {
    let socket = socket_path(address).map(absolute);
    let is_usable = |path: &OsString| path.len() <= SOCKET_BYTES_MAX && path.to_str().is_some();
    socket.filter(is_usable).unwrap_or_else(|| address.into())
}

fn absolute(path: &Path) -> OsString {
    path::absolute(path).unwrap_or_else(|_| path.into()).into()
}
