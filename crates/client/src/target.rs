//! The agent that a client uses, and how long the client waits for it.

use crate::{
    Credentials, connection::Agent, enclosing::runs_under_lock, fault::CallResult, settings,
};
use std::time::Duration;
use tokio::time::Instant;

/// How long a client without a time limit waits for an agent that it has lost.
pub const RESTART_MAX: Duration = Duration::from_secs(30);

/// The agent that a client uses.
#[derive(Clone, Debug)]
pub struct Target {
    /// An address, or the path of a socket.
    pub address: String,
    /// Whether nobody has named the address. Each connection then checks whose agent listens there.
    pub is_default: bool,
    pub credentials: Option<Credentials>,
}

/// How long a client waits for an agent that is absent or does not respond.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Patience {
    /// The agent has to run at the start, and its loss ends the call.
    Once,
    /// The agent has to run at the start. The client then waits for a restart.
    Brief,
    /// The client waits for a restart, even for one that has begun before the call.
    Restart,
    /// The client waits until this time, which is its time limit.
    Until(Instant),
    Endless,
}

impl Target {
    /// Finds the agent of a program in the settings.
    pub fn of_program() -> Result<Self, String> {
        let named = settings::agent()?;
        let is_default = named.is_none();
        let address = named.unwrap_or_else(|| settings::DEFAULT_ADDRESS.into());
        Ok(Self { address, is_default, credentials: None })
    }

    /// The agent at an address that a program has chosen.
    pub fn at(address: String) -> Self {
        Self { address, is_default: false, credentials: None }
    }

    /// Makes one attempt to connect.
    pub async fn reach(&self, patience: Patience) -> CallResult<Agent> {
        let mut agent = Agent::reach_target(self).await?;
        agent.waits_until = patience.deadline();
        Ok(agent)
    }
}

impl Patience {
    /// The patience of a call that begins now, with this time limit.
    pub fn within(limit: Option<Duration>) -> Self {
        limit.map_or(Self::Brief, |limit| {
            Instant::now().checked_add(limit).map_or(Self::Endless, Self::Until)
        })
    }

    /// Like [`Self::within`], for a command that fails at once without a time limit.
    pub fn only_within(limit: Option<Duration>) -> Self {
        if limit.is_some() { Self::within(limit) } else { Self::Once }
    }

    /// Like [`Self::within`], for a command that reads or changes values. Its lock outlives a restart of the agent.
    pub fn for_values(limit: Option<Duration>) -> Self {
        if limit.is_none() && runs_under_lock() { Self::Restart } else { Self::within(limit) }
    }

    pub fn deadline(self) -> Option<Instant> {
        match self {
            Self::Until(deadline) => Some(deadline),
            Self::Once | Self::Brief | Self::Restart | Self::Endless => None,
        }
    }

    /// Whether the caller has chosen a time limit, which replaces those of the agent.
    pub(crate) fn is_chosen(self) -> bool {
        matches!(self, Self::Until(_) | Self::Endless)
    }

    pub(crate) fn needs_running_agent(self) -> bool {
        matches!(self, Self::Once | Self::Brief)
    }

    pub(crate) fn has_time(self) -> bool {
        self.deadline().is_none_or(|deadline| Instant::now() < deadline)
    }

    /// When the client gives up an agent that it has lost at this time. None if it never does.
    pub(crate) fn after_loss(self, lost_at: Instant) -> Option<Instant> {
        match self {
            Self::Once | Self::Brief | Self::Restart => Some(lost_at + RESTART_MAX),
            Self::Until(_) | Self::Endless => self.deadline(),
        }
    }
}
