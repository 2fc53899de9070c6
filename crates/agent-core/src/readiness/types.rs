//! The questions about an agent, and their answers.

use core::time::Duration;
use roundelay_core::time::Time;

/// The things that an agent can vouch for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// The answer is about the agent itself, or helps to repair it.
    Nothing,
    /// Its calls reach a majority, through its own node or through a member.
    Majority,
    /// Its own node is a member, and reaches a majority.
    Vote,
    /// Like [`Need::Vote`], in a group that the agent will keep.
    Decide,
    /// No client of another group can hold a lock that its node grants.
    Grant,
    /// It may change the state of its group, or send an ordered message.
    Write,
    /// It may publish a message.
    Publish,
    /// It may change a value locally.
    Retain,
    /// It may let the members confirm a change. They then have it, so it needs no hand-over.
    RetainConfirmed,
    /// Its values and published messages are current.
    Values,
    /// Its ordered messages and its table of locks are current.
    Group,
    /// Its table of jobs is current.
    Jobs,
    /// It can take the place of another machine.
    Serve,
}

/// The reason why an agent cannot vouch for something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// It is about to exit or to restart.
    Leaving,
    /// It has a group of its own, although it should join another one (V13).
    Stray,
    /// It has just started, and may still find that it belongs to another group.
    Searching,
    /// It is in no group, or is an observer without a member.
    Outside,
    /// It is alone in its group, because the members of another one refuse it.
    Refused,
    /// It cannot reach a majority.
    NoMajority,
    /// Clients of a group that has been forgotten may still hold locks.
    Forgotten,
    /// It lacks data of its group, or may lack some.
    Behind,
    /// Other agents refuse it because of its clock.
    Clock,
}

/// The reason against an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Doubt {
    /// The first reason that applies.
    pub reason: Reason,
    /// The end of the wait for it, if that is known.
    pub until: Option<Time>,
}

/// Whether an agent vouches for a [`Need`].
pub type Verdict = Result<(), Doubt>;

/// The effect of a doubt on a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reaction {
    /// The call waits, within its time limit.
    Wait,
    /// The call fails without an effect.
    Refuse,
    /// The caller gets what the agent has, and the reason.
    Warn,
}

/// The present state of the node and of its connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Facts {
    /// The time.
    pub now: Time,
    /// The number of members in the view of the node, or 0 without one.
    pub members: usize,
    /// The result of the check that `--join` leads to the own group.
    pub join_check: JoinCheck,
    /// The way of calls to the group.
    pub path: Path,
    /// Whether the node is alone, and a node of `--join` refuses it.
    pub is_refused: bool,
    /// Whether a link fails because the clocks differ.
    pub has_clock_failure: bool,
    /// The wall clock minus the time since boot. It changes only when the clock is set.
    pub clock_offset: Duration,
}

/// The result of the check that `--join` leads to the own group (V13).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum JoinCheck {
    /// Nothing speaks against the group.
    #[default]
    Passed,
    /// The first answers are missing.
    Running,
    /// The agent is a stray.
    Failed,
}

/// The way of calls to the group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Path {
    /// The agent uses its own node.
    #[default]
    Own,
    /// The agent observes, and has no member.
    NoMember,
    /// The agent observes through a member.
    Member {
        /// Whether that member reaches a majority.
        has_majority: bool,
        /// Its own doubt about [`Need::Group`].
        doubt: Option<Reason>,
        /// The hash of its values.
        values_hash: u64,
        /// The time since it has said so.
        age: Duration,
    },
}

impl Path {
    /// Returns the age of the member's last answer. The own node needs none.
    pub(super) fn age(self) -> Duration {
        if let Self::Member { age, .. } = self { age } else { Duration::ZERO }
    }
}

impl Need {
    /// Returns the effect of a doubt on a call with this need.
    pub fn reaction(self, doubt: Doubt) -> Reaction {
        let is_read = matches!(self, Self::Values | Self::Group | Self::Jobs);

        match doubt.reason {
            Reason::Searching => Reaction::Wait,
            _ if doubt.until.is_some() => Reaction::Wait,
            Reason::Behind if self == Self::Jobs => Reaction::Wait,
            _ if is_read => Reaction::Warn,
            Reason::Outside => Reaction::Wait,
            _ => Reaction::Refuse,
        }
    }
}

impl Reason {
    /// Fails with this reason if it applies.
    pub(super) fn when(self, applies: bool) -> Verdict {
        if applies { Err(Doubt { reason: self, until: None }) } else { Ok(()) }
    }

    /// Fails with this reason before a time.
    pub(super) fn before(self, until: Time, now: Time) -> Verdict {
        if now < until { Err(Doubt { reason: self, until: Some(until) }) } else { Ok(()) }
    }
}
