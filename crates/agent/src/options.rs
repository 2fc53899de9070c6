//! The settings that the parts of an agent share.

use crate::join_list::JoinList;
use roundelay_program::{args::Security, files::Peer};
use std::{collections::BTreeMap, path::PathBuf, time::Duration};

/// The settings of an [`AgentState`](crate::AgentState).
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the settings are independent")]
pub struct Options {
    /// The members that a file lists.
    pub listed: Vec<Peer>,
    /// The addresses that `--join` gives for other agents.
    pub joins: Vec<String>,
    /// The machines among which the agent looks for a second group.
    pub list: JoinList,
    pub security: Security,
    pub data_dir: Option<PathBuf>,
    /// The limits for the older ordered messages, if the agent keeps them on disk.
    pub retention: Option<Retention>,
    /// Whether the agent may create a group alone, because it knows of none.
    pub creates_alone: bool,
    /// Whether it does so only on `roundelay init`.
    pub needs_init: bool,
    /// Whether the agent cannot know of an earlier instance, whose clients may still hold locks.
    pub is_stateless: bool,
    /// Whether its data directory shows that the agent has been in a group.
    pub has_run_before: bool,
    /// Whether this is a peer of `roundelay multicast`, whose page shows only the ordered messages.
    pub is_classic: bool,
    /// The `--lease` of the agent, if it has that setting.
    pub lease_ms: Option<u64>,
    /// The addresses to call in place of those that members advertise. The demo cuts its network there.
    pub relays: BTreeMap<String, String>,
}

/// The values of `--history-size` and `--history-age`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Retention {
    pub(crate) bytes: Option<u64>,
    pub(crate) age: Option<Duration>,
}
