//! Follows published and ordered messages across restarts.
//!
//! A source reads batches from the agent. Their consumer saves its progress in a [`Place`].

mod inbox;
mod journal;
pub mod ledger;
pub mod order;
mod place;
mod position;
mod predecessor;
mod progress;
pub mod rumors;

pub use inbox::{Inbox, Progress, Streamed, Ticket};
pub use place::{Durability, Place, Update, subscription_name};
pub use position::Position;

use crate::{
    api::v1::{self, delivery::Kind},
    calls::long_call,
    explanation::Explanation,
    fault::{CallError, CallResult, Fault},
    link::{Link, Retry},
};

/// The most messages in a batch, unless the consumer is slow.
pub const BATCH_MAX: u32 = 1024;

/// The items that have arrived together.
#[derive(Debug)]
pub struct Batch<I = Item> {
    pub items: Vec<I>,
    /// The published messages that follow the items. None of them is a value.
    pub blocks: Vec<v1::Rumor>,
    /// The position after both, if the source knows it.
    pub position: Option<Position>,
}

#[derive(Clone, Debug)]
pub enum Item {
    Rumor(v1::Rumor),
    Message(v1::Message),
    Notice(Notice),
}

/// An item that is no message.
#[derive(Clone, Debug)]
pub enum Notice {
    /// At most this many published messages are missing. The text says which.
    MissedRumors(u64, Explanation),
    /// Ordered messages are missing.
    Gap(Kind),
    /// Another history begins, at position 1.
    Reset,
    /// A line for people, about messages that may be old or incomplete.
    Warning(String),
}

impl<I: From<Item>> Batch<I> {
    fn new(items: Vec<Item>, position: Option<Position>) -> Self {
        Self { items: items.into_iter().map(I::from).collect(), blocks: Vec::new(), position }
    }

    /// Turns the blocks into items, for a consumer that takes one message at a time.
    pub fn unpack(&mut self) {
        let rumors = self.blocks.drain(..).flat_map(v1::Rumor::into_messages);
        self.items.extend(rumors.map(Item::Rumor).map(I::from));
    }
}

impl Item {
    fn warning(problem: impl std::fmt::Display) -> Self {
        Self::Notice(Notice::Warning(format!("warning: {problem}")))
    }
}

/// The error for a reader whose end the agent cannot reach any more. The rest would look complete.
fn unreachable_end(reason: &str) -> CallError {
    Fault::NoAgent.because(reason).with_retry(Retry::Never).answered_if(true)
}

/// Waits for the agent. Only a stream with an end gives up a frozen one, because thousands of others may be idle.
async fn wait<T>(link: &Link, has_end: bool, call: impl Future<Output = T>) -> CallResult<T> {
    if has_end { long_call(&link.agent, call).await } else { Ok(call.await) }
}
