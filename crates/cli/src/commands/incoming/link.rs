//! A connection to the agent that survives its restart.

use crate::{
    args::client::AgentTarget,
    commands::{
        calls::{AGENT_RESTART_MAX, short_call, stopped},
        doubt::{Doubt, Settled, settle},
    },
};
use roundelay_client::{
    api::v1,
    connection::{Agent, NoAgent, is_unreachable},
};
use roundelay_program::output::Output;
use std::time::{Duration, Instant};
use tokio::time::sleep;
use tonic::{Code, Status};

pub(super) const RETRY_DELAY: Duration = Duration::from_millis(200);

pub(super) struct Link {
    pub(super) agent: Agent,
    target: AgentTarget,
    output: Output,
    /// Whether the command waits for its agent beyond [`AGENT_RESTART_MAX`].
    waits_forever: bool,
    lost_at: Option<Instant>,
    /// Whether the next error ends the command.
    pub(super) is_final: bool,
}

impl Link {
    /// Connects to the agent. With `waits_forever`, the command may start before the agent does.
    pub(super) async fn open(
        target: &AgentTarget,
        waits_forever: bool,
        output: &Output,
    ) -> anyhow::Result<Self> {
        let mut lost_at = None;
        let agent = loop {
            match target.reach().await {
                Err(error) if waits_forever && error.is::<NoAgent>() => {
                    if lost_at.replace(Instant::now()).is_none() {
                        output.stderr_line(format!("waiting: {error}")).await;
                    }
                    sleep(RETRY_DELAY).await;
                }
                reached => break reached?,
            }
        };
        let target = target.clone();
        let output = output.clone();
        Ok(Self { agent, target, output, waits_forever, lost_at, is_final: false })
    }

    /// Runs `work`, and runs it again on a new connection whenever it loses the agent.
    pub(super) async fn with_reconnect<T>(
        &mut self,
        mut work: impl AsyncFnMut(&mut Self) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        loop {
            match work(self).await {
                Err(error) if error.is::<NoAgent>() && !self.is_final => {
                    self.reconnect(error).await?;
                }
                ended => return ended,
            }
        }
    }

    /// Reports the end of an outage, after a call has succeeded.
    pub(super) async fn confirm(&mut self) {
        if self.lost_at.take().is_some() {
            let address = &self.agent.address;
            self.output.stderr_line(format!("connected to the agent at {address}")).await;
        }
    }

    /// Waits briefly until the agent has found its group. Fails if the agent cannot know whether the position `next`
    /// exists, and warns if it may lack later ones.
    pub(super) async fn expect_order(&mut self, next: u64) -> anyhow::Result<()> {
        let Settled { reconnected, status } = settle(&self.agent, &self.target).await?;
        if let Some(agent) = reconnected {
            self.agent = agent;
        }

        let Some(doubt) = Doubt::of(&status) else { return Ok(()) };
        anyhow::ensure!(doubt == Doubt::NoMajority || status.position >= next, doubt);
        self.output.stderr_line(format!("warning: {doubt}")).await;
        Ok(())
    }

    pub(super) async fn status(&mut self) -> anyhow::Result<v1::StatusResponse> {
        let mut calls = self.agent.calls.clone();
        let answer = short_call(&self.agent, calls.status(v1::StatusRequest {})).await?;
        Ok(self.check(answer)?.into_inner())
    }

    /// Converts the error of a call, and decides whether reconnecting makes sense.
    pub(super) fn check<T>(&mut self, answer: Result<T, Status>) -> anyhow::Result<T> {
        answer.map_err(|status| {
            // The pings have already waited for a machine that is unreachable.
            self.is_final |= status.code() == Code::Unimplemented
                || !self.waits_forever && is_unreachable(&status);
            self.agent.explain(&status)
        })
    }

    /// The next item of a stream that should not end.
    pub(super) fn stream_item<T>(&mut self, next: Result<Option<T>, Status>) -> anyhow::Result<T> {
        self.check(next)?.ok_or_else(|| stopped(&self.agent).into())
    }

    async fn reconnect(&mut self, cause: anyhow::Error) -> anyhow::Result<()> {
        if self.lost_at.is_none() {
            let address = &self.agent.address;
            self.output.stderr_line(format!("lost the agent at {address}; waiting for it")).await;
        }
        let lost_at = *self.lost_at.get_or_insert_with(Instant::now);
        while self.waits_forever || lost_at.elapsed() < AGENT_RESTART_MAX {
            sleep(RETRY_DELAY).await;
            if let Ok(agent) = self.target.reach().await {
                self.agent = agent;
                return Ok(());
            }
        }
        Err(cause)
    }
}
