//! Repeats a typed message until it has a position, for the terminal's chat and for the chat page of an agent.
//!
//! A chat repeats a message in more cases than `send` does. After an announced loss, `send` cannot know whether a program
//! has acted on its message. A chat only has to know whether the conversation that continues has the message.

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _};
use roundelay::core::view::EPOCH_VIEWS;
use roundelay_client::{
    api::{
        Failure,
        v1::{self, delivery::Kind},
    },
    history::{Group, length},
    link::{Link, Policy, RETRY_DELAY},
};
use serde::{Deserialize, Serialize};
use std::{fmt, pin::pin};
use tokio::time::sleep;
use tonic::{Code, Status};

/// The longest text that a chat sends, in bytes.
pub const TEXT_BYTES_MAX: usize = 16 << 10;

const REPLACED: &str = "the whole group was restarted meanwhile";
const INCOMPLETE: &str = "the group no longer stores all messages since it was typed";
const SAME_TEXT: &str = "the conversation already has a message with this text";

/// The agent through which a chat sends.
pub trait Gateway {
    /// Waits while the agent is away.
    fn status(&mut self) -> impl Future<Output = anyhow::Result<v1::StatusResponse>>;

    /// Makes one attempt, and returns the position.
    fn send(&mut self, request: v1::SendRequest) -> impl Future<Output = Result<u64, Status>>;

    /// The order from this position on.
    fn read(
        &mut self,
        from: u64,
    ) -> impl Future<Output = Result<impl Stream<Item = Result<Kind, Status>>, Status>>;
}

/// A typed message that has no position yet.
#[derive(Debug)]
pub struct Draft {
    pub id: String,
    pub text: Bytes,
    /// Set once an attempt may have sent the message. The conversation lacks it up to this mark.
    pub since: Option<Mark>,
}

/// A point in the conversation of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    group: Group,
    position: u64,
}

/// The reason why a chat gives a message back to its writer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Undelivered {
    pub reason: String,
    pub may_have_arrived: bool,
}

/// The result of a search for a message whose id the agent cannot vouch for.
enum Search {
    /// The conversation lacks the message up to this mark.
    Absent(Mark),
    Undecided(&'static str),
}

impl Draft {
    /// Sends the message until it has a position, without a time limit.
    pub async fn deliver(mut self, agent: &mut impl Gateway) -> Result<u64, Undelivered> {
        loop {
            let status = self.wait_for_group(agent).await?;
            let error = match agent.send(self.request()).await {
                Ok(position) => return Ok(position),
                Err(error) => error,
            };

            let failure = Failure::of(&error);
            if failure.is_uncertain() {
                self.since.get_or_insert(Mark::of(&status));
            }

            match (failure, self.since) {
                (Failure::Unknown(Code::OutOfRange), Some(since)) => {
                    let status = self.wait_for_group(agent).await?;
                    match self.search(agent, since, &status).await {
                        Ok(Search::Absent(mark)) => self.since = Some(mark),
                        Ok(Search::Undecided(reason)) => return Err(self.give_up(reason)),
                        Err(error) if Failure::of(&error).is_temporary() => {}
                        Err(error) => return Err(self.give_up(error.message())),
                    }
                }
                (Failure::Unknown(Code::Unknown), _) => {}
                _ if failure.is_temporary() => {}
                _ => return Err(self.give_up(error.message())),
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn wait_for_group(
        &self,
        agent: &mut impl Gateway,
    ) -> Result<v1::StatusResponse, Undelivered> {
        joined(agent).await.map_err(|error| self.give_up(format!("{error:#}")))
    }

    fn request(&self) -> v1::SendRequest {
        let repetition = self.since.map(|Mark { group, position }| v1::Repetition {
            count: 1,
            group: group.id,
            after: position,
        });
        let id = v1::MessageId {
            series: self.id.clone(),
            number: 1,
            is_new: repetition.is_none(),
            repetition,
            is_sequential: false,
        };

        v1::SendRequest { payload: self.text.clone(), id: Some(id), ..<_>::default() }
    }

    /// Looks for the text between the mark and the end of the conversation in `status`.
    ///
    /// If it is not there, the next attempt needs only the ids after that end. A copy that is still under way gets a later
    /// position, so its id counts.
    async fn search(
        &self,
        agent: &mut impl Gateway,
        since: Mark,
        status: &v1::StatusResponse,
    ) -> Result<Search, Status> {
        let end = Mark::of(status);
        if !end.group.continues(since.group) || end.position < since.position {
            return Ok(Search::Undecided(REPLACED));
        }

        let mut position = since.position;
        let mut order = pin!(agent.read(position + 1).await?);
        while position < end.position {
            let entry =
                order.next().await.ok_or_else(|| Status::unavailable("the order has ended"))??;
            match &entry {
                Kind::Message(it) if it.sender == status.node && it.payload == self.text => {
                    return Ok(Search::Undecided(SAME_TEXT));
                }
                Kind::Message(_) => {}
                Kind::Missed(_) if entry.is_repetition() => {}
                // The group continues without the lost positions. A loss that begins earlier has erased the
                // conversation up to the mark, too.
                Kind::Loss(loss) if loss.after >= position => {}
                Kind::Missed(_) | Kind::Loss(_) => return Ok(Search::Undecided(INCOMPLETE)),
            }
            (_, position) = entry.positions();
        }
        Ok(Search::Absent(Mark { position, ..end }))
    }

    fn give_up(&self, reason: impl Into<String>) -> Undelivered {
        Undelivered { reason: reason.into(), may_have_arrived: self.since.is_some() }
    }
}

impl Mark {
    /// Waits until the agent is in a group, and returns the end of its conversation.
    pub async fn now(agent: &mut impl Gateway) -> anyhow::Result<Self> {
        Ok(Self::of(&joined(agent).await?))
    }

    fn of(status: &v1::StatusResponse) -> Self {
        let group = Group::new(status.group, status.view / EPOCH_VIEWS, status.origin);
        Self { group, position: length(status) }
    }
}

impl fmt::Display for Undelivered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let outcome = if self.may_have_arrived { "it may have arrived" } else { "not sent" };
        write!(f, "{outcome}: {}", self.reason)
    }
}

/// Waits until the agent is in a group that it will keep. Before that, it could not recognize a repetition.
async fn joined(agent: &mut impl Gateway) -> anyhow::Result<v1::StatusResponse> {
    loop {
        let status = agent.status().await?;
        let keeps_ids = status.features.is_some_and(|it| it.send_ids);

        // An agent in the wrong group refuses the message, and says why.
        if (keeps_ids && !status.provisional) || status.joins_other.is_some() {
            return Ok(status);
        }
        sleep(RETRY_DELAY).await;
    }
}

impl Gateway for Link {
    async fn status(&mut self) -> anyhow::Result<v1::StatusResponse> {
        self.repeat(Policy::Open, async |link: &mut Self| Ok(link.local_status().await?)).await
    }

    async fn send(&mut self, request: v1::SendRequest) -> Result<u64, Status> {
        Ok(self.agent.calls.clone().send(request).await?.into_inner().position)
    }

    async fn read(
        &mut self,
        from: u64,
    ) -> Result<impl Stream<Item = Result<Kind, Status>>, Status> {
        let request = v1::DeliveriesRequest { from, blocks: false };
        let order = self.agent.calls.clone().deliveries(request).await?.into_inner();
        Ok(order.try_filter_map(|delivery| std::future::ready(Ok(delivery.kind))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::stream;
    use roundelay_client::api::{UNKNOWN, refused, with_outcome};

    /// An agent that knows the ids after the end of its order, and refuses any older repetition.
    struct Forgetful {
        group: u64,
        order: Vec<Kind>,
        refusal: Option<Status>,
    }

    impl Forgetful {
        fn end(&self) -> u64 {
            self.order.last().map_or(0, |last| last.positions().1)
        }
    }

    impl Gateway for Forgetful {
        async fn status(&mut self) -> anyhow::Result<v1::StatusResponse> {
            let features = Some(v1::Features { send_ids: true });
            let position = self.end();
            Ok(v1::StatusResponse { features, group: self.group, position, ..<_>::default() })
        }

        async fn send(&mut self, request: v1::SendRequest) -> Result<u64, Status> {
            match request.id.unwrap().repetition {
                Some(first) if (first.group, first.after) != (self.group, self.end()) => {
                    Err(with_outcome(Code::OutOfRange, "undecidable", UNKNOWN))
                }
                _ => self.refusal.take().map_or(Ok(self.end() + 1), Err),
            }
        }

        async fn read(
            &mut self,
            from: u64,
        ) -> Result<impl Stream<Item = Result<Kind, Status>>, Status> {
            let rest = self.order.iter().filter(move |it| it.positions().1 >= from);
            Ok(stream::iter(rest.cloned().map(Ok)))
        }
    }

    fn message(position: u64, text: &'static str) -> Kind {
        Kind::Message(v1::Message { position, payload: text.into(), ..<_>::default() })
    }

    fn draft(since: Option<Mark>) -> Draft {
        Draft { id: "a".into(), text: "hello".into(), since }
    }

    #[tokio::test(start_paused = true)]
    async fn message_is_repeated_only_if_the_conversation_lacks_it() {
        let loss = |after| Kind::Loss(v1::Loss { after, to: 900 });
        let gap = Kind::Missed(v1::Missed { from: 6, to: 8, repeats: 0 });
        let since = Mark { group: Group::new(7, 0, 0), position: 5 };

        for (group, order, expected) in [
            (7, vec![message(5, "hello"), message(6, "other"), loss(6)], Ok(901)),
            (7, vec![message(6, "hello"), loss(6)], Err(SAME_TEXT)),
            (7, vec![gap, loss(8)], Err(INCOMPLETE)),
            (7, vec![loss(0)], Err(INCOMPLETE)),
            (7, vec![message(2, "restored")], Err(REPLACED)),
            (8, vec![message(6, "other")], Err(REPLACED)),
        ] {
            let mut agent = Forgetful { group, order, refusal: None };
            let in_doubt = |it: &str| Undelivered { reason: it.into(), may_have_arrived: true };
            assert_eq!(draft(Some(since)).deliver(&mut agent).await, expected.map_err(in_doubt));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_final_refusal_ends_the_attempts() {
        let deliver = async |refusal| {
            let mut agent = Forgetful { group: 7, order: Vec::new(), refusal: Some(refusal) };
            draft(None).deliver(&mut agent).await.map_err(|it| it.to_string())
        };

        assert_eq!(deliver(refused(Code::Unavailable, "leaving")).await, Ok(1));
        assert_eq!(deliver(Status::unavailable("connection reset")).await, Ok(1));

        let full = deliver(refused(Code::ResourceExhausted, "the disk is full")).await;
        assert_eq!(full, Err("not sent: the disk is full".into()));
    }
}
