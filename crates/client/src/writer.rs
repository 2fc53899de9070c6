//! Sends and publishes messages.
//!
//! A message is sent again if the agent has refused it, or can recognize it by its id. Otherwise its outcome is unknown.

mod backlog;
mod pipe;

use crate::{
    api::v1,
    fault::{CallResult, WorkError},
    link::{Link, Policy},
    series::Series,
    waits::Awaited,
    writing::{Attempts, Listener, Outgoing, Receipt, UNKNOWN_OUTCOME},
};
use backlog::Backlog;
use bytes::Bytes;
use roundelay::{Limits, Topic};

/// The destination of a message.
#[derive(Clone, Debug)]
pub enum Channel {
    Order,
    /// The `audience` is the number of nodes to wait for, or 0 for all. Without it, a message waits for one other agent.
    Topic {
        topic: Topic,
        audience: Option<u64>,
    },
}

/// Writes one message, or the lines of a pipe.
#[derive(Debug)]
pub struct Writer {
    channel: Channel,
    attempts: Attempts,
    backlog: Backlog,
}

impl Writer {
    pub fn new(channel: Channel, id: Option<String>) -> Self {
        Self {
            attempts: Attempts::new(Series::new(id, matches!(channel, Channel::Order))),
            backlog: Backlog::new(&channel),
            channel,
        }
    }

    pub fn channel(&self) -> &Channel {
        &self.channel
    }

    /// Learns whether the agent can recognize a repetition. This also finds a connection that has ended, on which a
    /// message would have an unknown outcome.
    async fn prepare(&self, link: &mut Link) -> CallResult<()> {
        let status = if !matches!(self.channel, Channel::Order) {
            link.check_running().await?;
            v1::StatusResponse::default()
        } else if self.attempts.series().needs_own_status() {
            link.local_status().await?
        } else {
            link.shared_status().await?
        };

        self.attempts.series().prepare(&status);
        Ok(())
    }

    /// Sends one message with a call of its own.
    async fn attempt(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        payload: Bytes,
    ) -> CallResult<Receipt> {
        let Self { attempts, channel, .. } = self;
        let mut calls = link.agent.calls.clone();

        let answer = if let Channel::Topic { topic, audience } = channel {
            let request = attempts.request(link, topic.as_str(), payload, *audience);
            attempts.call(link, listener, calls.publish(request)).await?.map(Receipt::from)
        } else {
            let id = Some(attempts.series().id());
            let request = v1::SendRequest { payload, id, ..<_>::default() };
            let answer = attempts.call(link, listener, calls.send(request)).await?;
            answer.map(|v1::SendResponse { position, is_repetition }| Receipt {
                number: position,
                is_repetition,
                ..Receipt::default()
            })
        };

        attempts.finish_one(link.check_write(answer)?, listener).await
    }
}

impl Outgoing for Writer {
    fn awaited(&self) -> Awaited {
        match self.channel {
            Channel::Order => Awaited::Members,
            Channel::Topic { audience: None, .. } => Awaited::Receipt,
            Channel::Topic { audience: Some(1), .. } => Awaited::Room,
            Channel::Topic { audience: Some(nodes), .. } => Awaited::Audience(nodes),
        }
    }

    fn bytes_max(&self) -> usize {
        match self.channel {
            Channel::Order => Limits::default().message_bytes_max,
            Channel::Topic { .. } => Limits::default().rumor_bytes_max,
        }
    }

    fn may_have_sent(&self) -> bool {
        self.attempts.may_have_sent() || self.backlog.under_way() > 0
    }

    fn has_answers(&self) -> bool {
        self.attempts.series().has_answers()
    }

    fn explain<E: WorkError>(&self, error: E) -> E {
        let is_in_doubt = self.attempts.series().in_doubt() > 0;
        if is_in_doubt { error.after(UNKNOWN_OUTCOME.into()) } else { error }
    }

    async fn send_one(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        payload: Bytes,
    ) -> CallResult<Receipt> {
        let attempt = async |link: &mut Link| {
            self.prepare(link).await?;
            self.attempt(link, listener, payload.clone()).await
        };
        link.repeat(Policy::Open, attempt).await
    }
}
