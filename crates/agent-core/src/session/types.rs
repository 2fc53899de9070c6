//! The settings, inputs and effects of a session.

use alloc::{format, string::String};
use core::{fmt, time::Duration};
use roundelay_core::{holds::HoldId, time::Time};

/// The wishes of a client.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// When its lock becomes a hold.
    pub take: Take,
    /// How long it may take to stop its work, if its deadline allows that.
    pub stop_time: Duration,
    /// How long before its deadline it begins to stop, if it has chosen that. Otherwise zero.
    pub grace: Duration,
    /// The id for the first take. Those of further takes follow from it.
    pub first_id: HoldId,
    /// The rule that a test leaves out.
    pub mutation: Option<Mutation>,
}

/// When a session takes a hold for its guard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Take {
    /// The client cannot resume a hold, or it is an observer, which takes the hold itself.
    Never,
    /// The client starts at once, and gets its hold after this time. While a member is missing, this is `First`.
    After(Duration),
    /// The client starts after the first attempt, with or without a hold.
    First,
    /// The client starts only with a hold. A grace period that is too long for a guard implies this.
    Required,
    /// The same, and the session ends then. The client renews and releases the hold by itself.
    Detached,
}

/// The facts that change without an input.
#[derive(Clone, Copy, Debug)]
pub struct Reading {
    /// The clock that the agent shares with its client.
    pub now: Time,
    /// The end of the guard's validity on that clock. Without a valid guard, it is not after `now`.
    pub guard_until: Time,
}

/// Something that has happened to a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The group has granted a guard: the first one, or that of [`Effect::Return`].
    Granted {
        /// How long the client may rely on the guard without news from the agent.
        lease: Duration,
        /// Whether the member of the guard misses another one, so that the group may soon go on without it.
        advises_hold: bool,
    },
    /// The group has renewed the hold of a client whose earlier session has ended. This replaces the first grant.
    Resumed {
        /// The hold.
        id: HoldId,
        /// Its time to live.
        ttl: Duration,
        /// When the request was sent.
        sent: Time,
    },
    /// The member of an observer has extended the guard.
    GuardExtended,
    /// The guard is no longer extended, for this reason.
    GuardLost(String),
    /// [`Effect::Take`] has succeeded.
    Taken {
        /// The hold. It has another id if the member has repeated the take.
        id: HoldId,
        /// Its time to live.
        ttl: Duration,
    },
    /// [`Effect::Take`] has failed.
    NotTaken(NotTaken),
    /// [`Effect::ReleaseGuard`] has ended.
    GuardReleased,
    /// [`Effect::Return`] has failed.
    NotReturned,
    /// A member has answered a renewal of the hold.
    Renewed(Renewed),
    /// The client has to stop.
    Stop(Loss),
    /// The client has stopped its work: it says so, or it has closed its call.
    Stopped,
    /// The call has ended, but the client may still work.
    Disconnected,
    /// The agent exits, but a client with a hold may go on.
    Exit,
    /// The time of [`Session::next_timer`](super::Session::next_timer) has come.
    Timer,
}

/// The reason why a take has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotTaken {
    /// The group stores no such hold now.
    Refused,
    /// Somebody has broken the lock. The text says who.
    Broken(String),
    /// The member has failed or has lost the guard. The other members may have the hold.
    Uncertain,
}

/// The answer to a renewal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Renewed {
    /// When the request was sent.
    pub sent: Time,
    /// Whether the hold was extended, or why it never will be.
    pub is_extended: Result<bool, Loss>,
    /// Whether the group wants a guard in place of the hold.
    pub must_return: bool,
}

/// A task for the driver of a session. It performs the effects in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Tell the client that it has the lock until this time.
    Start(Time),
    /// Tell the client that it does not get the lock.
    Refuse(Loss),
    /// Tell the client its deadline, which never moves back.
    Extend(Time),
    /// Tell the client which hold it can resume if the agent stops, if any.
    Announce(Option<HoldId>),
    /// Tell the client to stop its work by this time, and give up a return.
    Stop(Loss, Time),
    /// Store the guard as a hold with this id, and renew that from then on.
    Take(HoldId),
    /// Release this hold in case the group has it. The client has never relied on it (L16).
    Abandon(HoldId),
    /// Ask for a guard in place of this hold (L14).
    Return(HoldId),
    /// Release the guard, because the hold has replaced it.
    ReleaseGuard,
    /// Release the hold, because the guard has replaced it.
    ReleaseHold,
    /// End the session. Give up a return, and release the guard and the hold.
    Finish,
    /// End the session. Give up a return, and leave the hold to the client's next session.
    Suspend,
}

/// The reason why a client loses its lock, or does not get it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Loss {
    /// Somebody has broken the lock. The text says who.
    Broken(String),
    /// The guard is lost. The text says why.
    Guard(String),
    /// The agent is in the wrong group. The text has the remedy.
    Stray(String),
    /// The agent exits.
    Exit,
    /// The group does not know the hold.
    Ended,
    /// No renewal of the hold has succeeded within its time to live.
    Expired,
    /// The take has failed, or its answer came too late.
    NotStored,
}

/// A rule that a test can leave out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// L3: renewals do not extend the deadline.
    IgnoresRenewals,
    /// L4: the time to live counts from the answer.
    CountsFromAnswer,
    /// L14: a hold is released as soon as there is a guard in its place.
    ReturnsAtOnce,
    /// H11: the lock is released without waiting for the client to stop.
    ReleasesAtOnce,
    /// L16: the hold of a take without an answer is left to its timers.
    AbandonsNothing,
    /// L17: a client starts under its guard although a member is missing.
    IgnoresMissingMember,
}

impl Loss {
    /// Returns the reason for the holder of a lock that this person or program has broken.
    pub fn broken_by(by: &str) -> Self {
        Self::Broken(format!("it was broken by {by}"))
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Broken(text) | Self::Guard(text) | Self::Stray(text) => text,
            Self::Exit => "the agent is leaving its group",
            Self::Ended => {
                "the group no longer has it, because it has expired, or because all agents have restarted without \
                 data directories"
            }
            Self::Expired => "the group did not renew it in time",
            Self::NotStored => "not all members have stored the lock in time",
        })
    }
}
