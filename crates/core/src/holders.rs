//! Asks the members who holds a lock.
//!
//! Each member answers for its own clients. The answers are only informational, so nothing is
//! stored or repeated. The caller asks again if an answer is missing.

use crate::{
    id::NodeId,
    time::Time,
    tokenring::{LockName, PERMITS_MAX, Ticket, TokenRing},
};
use alloc::vec::Vec;

/// The maximum number of holders in one answer. Only a shared lock can have more.
pub const HOLDERS_MAX: usize = PERMITS_MAX as usize;

/// A question or its answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Message {
    /// Asks about the clients of a lock.
    Ask {
        /// The number of the question.
        ticket: Ticket,
        /// The name of the lock.
        lock: LockName,
    },
    /// Answers a question.
    Answer(Clients),
}

/// The clients of one lock at one member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Clients {
    /// The number of the question.
    pub ticket: Ticket,
    /// The fence of each holder, and for how many milliseconds it has held the lock.
    pub holders: Vec<(u64, u64)>,
    /// How many clients wait.
    pub waiting: u64,
}

/// Asks these members about a lock. This node always answers, too.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Question {
    /// The number of the question.
    pub ticket: Ticket,
    /// The name of the lock.
    pub lock: LockName,
    /// The other members.
    pub members: Vec<NodeId>,
}

impl Clients {
    /// Returns the answer of a member, which may not take part in locks at all.
    pub(crate) fn of(
        locks: Option<&TokenRing>,
        lock: &LockName,
        ticket: Ticket,
        now: Time,
    ) -> Self {
        let Some(locks) = locks else {
            return Self { ticket, holders: Vec::new(), waiting: 0 };
        };

        let guards = locks.valid_guards(lock, now).take(HOLDERS_MAX);
        let holders = guards.map(|(fence, since)| (fence, now.since(since).as_millis() as u64));
        Self { ticket, holders: holders.collect(), waiting: locks.waiter_count(lock) as u64 }
    }
}
