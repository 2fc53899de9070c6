//! The rules of holds that the simulator can leave out. See [`crate::mutation`].

/// A rule of holds that can be left out, with [`Stack::omit`](crate::stack::Stack::omit).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Mutation {
    /// L1: a take counts although its guard has ended.
    TakenWithoutGuard,
    /// L1, L6: a change is complete when a majority has replied.
    ChangedByMajority,
    /// L2: members grant locks that conflict with a hold.
    GrantsDespiteHold,
    /// L3: a renewal is complete when a majority has replied.
    RenewedByMajority,
    /// L3: members renew a hold that is broken or closed.
    RenewsClosed,
    /// L5: a timer runs for only the time to live.
    NoClockMargin,
    /// L6: a member ends a hold without asking the others.
    EndsAtOnce,
    /// L7: a break ends the hold.
    BreakEnds,
    /// L8: members accept messages of other views.
    AnyView,
    /// L8: a wedged member replies.
    WedgedReplies,
    /// L9: a newcomer begins without holds.
    NewcomerWithoutTable,
    /// L10: a newcomer gives the holds no time.
    NewcomerExpires,
    /// L11: a member replies before a change is on its disk.
    RepliesBeforeSave,
    /// L13: a restarted proposer uses only its own disk.
    TrustsOwnDisk,
    /// L14: a client gets a guard in place of a hold that is no longer held.
    ReturnsClosed,
    /// L10: a newcomer does not ask for the remaining times.
    KeepsFullTimers,
    /// L18: a renewal ahead needs only a majority, whichever members its replies name.
    IgnoresNamedMembers,
    /// L18: a later value does not learn of renewals ahead.
    ForgetsRenewalsAhead,
}

impl Mutation {
    /// All mutations.
    pub const ALL: &'static [Self] = &[
        Self::TakenWithoutGuard,
        Self::ChangedByMajority,
        Self::GrantsDespiteHold,
        Self::RenewedByMajority,
        Self::RenewsClosed,
        Self::NoClockMargin,
        Self::EndsAtOnce,
        Self::BreakEnds,
        Self::AnyView,
        Self::WedgedReplies,
        Self::NewcomerWithoutTable,
        Self::NewcomerExpires,
        Self::RepliesBeforeSave,
        Self::TrustsOwnDisk,
        Self::ReturnsClosed,
        Self::KeepsFullTimers,
        Self::IgnoresNamedMembers,
        Self::ForgetsRenewalsAhead,
    ];
}
