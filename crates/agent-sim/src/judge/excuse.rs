//! The reasons why a failed check does not fail its run.

/// A limit that the manual states. It counts only if a check has failed because of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Excuse {
    /// All machines that can be members have lost their data, so that they create a new group or wait for ever.
    GroupForgotten,
    /// A new group with empty data directories has not waited for the holders of the former one.
    HolderForgotten,
    /// The group has lost the data of members that it needs, and waits for `force`.
    NeedsForce,
    /// A holder has lost its lock, because its own machine or half of the members have failed.
    HolderCutOff,
    /// A healthy holder has lost a lock that it had got around the failure of another machine.
    NotYetAHold,
    /// A healthy holder has lost its lock, because two other machines have failed within its time to live.
    SecondFailure,
    /// A crash has cost ordered messages or their ids, and the group has announced that.
    AnnouncedLoss,
    /// Without a key, restarted members cannot ask each other for the ids of earlier messages.
    IdsNeedKey,
    /// Messages were only in memory, and half of the members or more were away.
    MessagesNotOnDisk,
    /// Values, job records or durable messages were on disks that are lost.
    DisksLost,
    /// A machine has failed before another one had its value or published message.
    OnlyCopyLost,
    /// An agent has stopped, and has warned that the others lack a value or a published message.
    WarnedAtStop,
    /// A `set` has failed, and has later replaced one that had succeeded.
    FailedSetCameLate,
    /// A subscriber has got a message again after a restart of its agent.
    FirstCopyForgotten,
    /// A subscriber has taken one of its first messages for an earlier one, because the clocks run at different rates.
    StartByWrongClock,
}

impl Excuse {
    /// The share of the runs of a sweep that may need this excuse, in percent.
    pub(crate) fn budget(self) -> usize {
        match self {
            Self::HolderCutOff => 70,
            Self::MessagesNotOnDisk => 45,
            Self::GroupForgotten => 25,
            Self::NeedsForce | Self::DisksLost | Self::AnnouncedLoss => 20,
            Self::OnlyCopyLost | Self::WarnedAtStop => 8,
            Self::NotYetAHold => 4,
            Self::SecondFailure
            | Self::IdsNeedKey
            | Self::HolderForgotten
            | Self::StartByWrongClock
            | Self::FailedSetCameLate
            | Self::FirstCopyForgotten => 2,
        }
    }
}
