//! The reasons why a failed check does not fail its run.

/// An exception to the guarantees of `docs/concepts.md`. It counts only if a check has failed because of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Excuse {
    /// All machines that can be members have lost their data, so that they create a new group or wait for ever.
    GroupForgotten,
    /// A new group with empty data directories has not waited for the holders of the former one.
    HolderForgotten,
    /// Half of the machines have lost their data, and the others wait for `force`.
    NeedsForce,
    /// Half of the machines have lost their data, and with it locks, values, job records or durable messages.
    DisksLost,
    /// A group without a key or without data directories had shrunk to two members, and one of them has failed.
    /// With a witness, two of the last three would have continued.
    ViewOfTwo,
    /// Half of the view has lost its data, although most machines still have theirs: they had left the view before.
    /// Or a larger group has removed healthy members instead of those with a bad network, and waits for the latter.
    ViewHadShrunk,
    /// A majority waits for an absent member that may have the only copy of an ordered message.
    OnlyCopyAbsent,
    /// A machine was added during a partition, and has not found the majority.
    AddedDuringPartition,
    /// An observer has a fixed list of addresses, and all machines that it knew were replaced while it was out of reach.
    ContactsReplaced,
    /// A stop has ended with an error, because a silent observer has not released its ordinary lock.
    SilentObserver,
    /// A stop has ended with an error, because a client has ignored the request to release its lock.
    StubbornHolder,

    /// A holder has lost its lock, because the outage of its agent was longer than the one that the manual lets it survive.
    HolderCutOff,
    /// A holder was stopped, because its agent was asked to leave.
    AgentLeft,
    /// A holder has lost a new lock before it became a hold, in one of three situations:
    ///
    /// - It had got the lock around a failure, and has then lost the member that had granted it.
    /// - Its own agent, that member or the majority has stalled until the first lease ran out.
    /// - Its agent was asked to stop while the lock still waited for a starved member.
    NotYetAHold,
    /// A holder on a starved observer has lost its lock while the majority was starved, too.
    ObserverAmongStalls,
    /// A holder has lost its lock, because its starved agent has stopped beside another starved member.
    StopAmongStalls,
    /// A holder has lost its lock, because two other machines have failed within its time to live.
    SecondFailure,
    /// A holder has lost its lock, because a member with a bad network has failed again and again within its time to live.
    RepeatedFailure,
    /// A holder has lost a lock that it had got while the disk of its machine was slow or full. If its agent
    /// stops, the disk of another machine counts, too. On an observer, so does that of a member that is removed for it.
    HolderOnBadDisk,
    /// A holder has lost its lock, because its agent was removed, and cannot observe without a key.
    /// Or a member without a key keeps its vote with a full disk, so that the group refuses messages and values.
    CannotObserve,

    /// A crash, or a broken link during a common stop, has cost ordered messages or their ids, and the group has announced that.
    AnnouncedLoss,
    /// Without a key, restarted members cannot ask each other for the ids of earlier messages.
    IdsNeedKey,
    /// One of the last members was killed during its stop, before it had saved those ids. Or its disk was full.
    IdsNotSaved,
    /// Messages were only in memory, and all members or connected agents have ended, or the group has announced a loss.
    MessagesNotOnDisk,
    /// A machine has failed before another one had its local value, or its message that has waited for nobody.
    /// Or the agent that has confirmed a message has ended, too. Or all agents that still run are out of reach.
    OnlyCopyLost,
    /// An agent has stopped, and has warned that the others lack a local value or a published message.
    WarnedAtStop,
    /// A subscriber has got the repetition of a `publish`, whose first copy no running agent has.
    FirstCopyForgotten,
    /// A subscriber has got the repetition of a `publish`, because its agent has filled its store with older messages.
    DisplacedByCatchUp,
    /// A subscriber hears of messages that an earlier round has lost, after a restart of its agent or a promotion of their publisher.
    EarlierGap,
    /// A subscriber has taken one of its first messages for an earlier one, because the clocks run at different rates.
    StartByWrongClock,
}

impl Excuse {
    /// The share of the runs of a sweep that may need this excuse, in percent.
    pub(crate) fn budget(self) -> usize {
        match self {
            Self::HolderCutOff | Self::MessagesNotOnDisk => 48,
            Self::AnnouncedLoss | Self::GroupForgotten => 20,
            Self::NeedsForce | Self::AgentLeft | Self::NotYetAHold => 13,
            Self::DisksLost | Self::OnlyCopyLost | Self::HolderOnBadDisk => 6,
            Self::ViewOfTwo => 4,
            Self::SecondFailure | Self::OnlyCopyAbsent | Self::WarnedAtStop => 3,
            Self::ViewHadShrunk
            | Self::AddedDuringPartition
            | Self::ContactsReplaced
            | Self::StopAmongStalls
            | Self::SilentObserver
            | Self::StubbornHolder
            | Self::ObserverAmongStalls
            | Self::RepeatedFailure
            | Self::CannotObserve
            | Self::IdsNeedKey
            | Self::IdsNotSaved
            | Self::HolderForgotten
            | Self::StartByWrongClock
            | Self::DisplacedByCatchUp
            | Self::EarlierGap
            | Self::FirstCopyForgotten => 2,
        }
    }
}
