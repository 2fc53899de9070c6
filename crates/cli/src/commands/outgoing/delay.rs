//! Explains why a message waits for its answer.

use roundelay_agent::health::obstacle;
use roundelay_client::{
    api::{readiness::Subject, v1, versions::doubt},
    calls::{CHECK_BACKOFF, CHECK_DELAY, members, status},
    connection::Agent,
    link::runs_under_lock,
    waits::excess_audience,
    writer::{Channel, Retention},
};
use roundelay_program::output::Output;
use std::{cell::Cell, convert::Infallible};

const ALONE: &str = "no other agent is connected, and this one keeps only 64 MiB of messages that no other agent has; \
                     `roundelay doctor` shows which agents are missing";
const UNCONFIRMED: &str =
    "the other agents have not yet received all data of this one; a link may be slow";
const SEARCHING: &str = "the agent has just started, and is still looking for its group";
const BEHIND: &str =
    "the agent is still fetching the messages that it has missed, or a link is slow";
const UNSAVED: &str = "the agent is still catching up with its group, or its disk is slow";
const TOO_FEW: &str =
    "too few agents have received it; `roundelay members` shows the agents that are up";
const SLOW_MEMBER: &str =
    "the members have not yet confirmed it; `roundelay status` shows which one is slow";

/// What the answer to a message depends on.
#[derive(Clone, Copy)]
enum Awaited {
    /// The members, which order it, or exchange a value under a lock.
    Members,
    /// Room in the agent for a published message.
    Room,
    /// The values from before the start of the agent, and its disk.
    Value,
    /// The nodes that `--wait` asks for.
    Audience(u64),
}

pub(super) struct Delay {
    awaited: Awaited,
    /// The last reason that was printed.
    explained: Cell<String>,
}

impl Delay {
    pub(super) fn new(channel: &Channel) -> Self {
        let awaited = match channel {
            Channel::Order => Awaited::Members,
            Channel::Topic { audience: None, retention: Retention::None, .. } => Awaited::Room,
            Channel::Topic { audience: None, .. } if runs_under_lock() => Awaited::Members,
            Channel::Topic { audience: None, .. } => Awaited::Value,
            Channel::Topic { audience: Some(nodes), .. } => Awaited::Audience(*nodes),
        };

        Self { awaited, explained: Cell::default() }
    }

    /// Prints why the message waits, and again whenever the reason changes.
    pub(super) async fn explain(&self, agent: &Agent, output: &Output) -> Infallible {
        let mut backoff = CHECK_BACKOFF;
        loop {
            let is_long = backoff.pause() > CHECK_DELAY;
            backoff.wait().await;

            // The call itself reports an agent that does not respond.
            if let Ok(Some(reason)) = self.reason(agent, is_long).await
                && self.explained.replace(reason.clone()) != reason
            {
                output.stderr_line(format!("the message is waiting: {reason}")).await;
            }
        }
    }

    /// Without a fault, only a long delay has a reason. A large message takes a few seconds anyway.
    async fn reason(&self, agent: &Agent, is_long: bool) -> anyhow::Result<Option<String>> {
        let reason = match self.awaited {
            Awaited::Members => match obstacle(&status(agent).await?) {
                Some(obstacle) => return Ok(Some(obstacle)),
                None => is_long.then_some(SLOW_MEMBER),
            },
            Awaited::Value => is_long.then_some(UNSAVED),
            Awaited::Audience(nodes) => match excess_audience(agent, nodes).await {
                Some(excess) => return Ok(Some(excess)),
                None => is_long.then_some(TOO_FEW),
            },
            Awaited::Room => reason_to_publish_late(agent, is_long).await?,
        };
        Ok(reason.map(String::from))
    }
}

async fn reason_to_publish_late(
    agent: &Agent,
    is_long: bool,
) -> anyhow::Result<Option<&'static str>> {
    let status = status(agent).await?;
    if status.provisional {
        return Ok(is_long.then_some(SEARCHING));
    }

    let members = members(agent).await?.members;
    let connected = members.iter().filter(|it| it.state() == v1::member::State::Up);
    // The agent lists itself.
    if connected.count() <= 1 {
        return Ok(Some(ALONE));
    }

    // An id can only be checked against the stored messages once the agent has fetched them.
    let is_behind = doubt(&status, Subject::Values) == Some(v1::Reason::Behind);
    Ok(is_long.then_some(if is_behind { BEHIND } else { UNCONFIRMED }))
}
