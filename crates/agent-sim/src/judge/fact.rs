//! The things that can happen to machines.

use super::Excuse;

/// Something that has happened to one machine, or through it to the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fact {
    Started,
    /// Its agent has ended in order.
    Stopped,
    /// Its agent was killed, or has ended with an error.
    Crashed,
    Impaired(Impairment),
    /// Its disk is gone, or its agent has ended without one.
    LostData,
    /// A file with its values or job records is damaged, missing or empty.
    DamagedFile,
    AskedToStop,
    AskedToLeave,
    /// Its agent has handed over its data in a stop, and no longer renews the holds that outlast it.
    HandedOver,
    /// The operator has run `forget` for it.
    Retired,
    /// A new view has made it a member.
    Admitted,
    /// A new view has left it out.
    Removed,
    Forced,
    /// A client there has heard that its lock is lost, and keeps it on purpose.
    IgnoredLoss,
    WarnedOfValues,
    WarnedOfPublished,
    /// Its agent has reported that ordered messages after this position may be lost.
    AnnouncedLoss(u64),

    /// The operator has repaired the network and the disks.
    Healed,
    NewView,
    /// Half of the members or more have ended, are stopping or are impaired.
    HalfAway,
    /// All members have ended, and with them the messages in their memory.
    MembersEnded,
    /// Half of the members or more have lost their data. The excuse depends on the disks of the other machines.
    HalfLostData(Excuse),
    /// All members have lost their data.
    MembersLostData,
    /// All former members have, too.
    Forgotten,
}

/// A fault that lasts until the operator repairs it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Impairment {
    /// It has lost one link or more.
    CutOff,
    /// It is the other end of a broken link, which counts as one failure.
    FarEnd,
    /// It has lost one more link, and loses the others seconds later.
    Fading,
    PacketLoss,
    Frozen,
    /// The agent stalls repeatedly. Each stall is too short to count as silence.
    Starved,
    SlowUplink,
    SlowDisk,
    FullDisk,
}

impl Fact {
    /// Whether the machine has failed, which an orderly stop is not.
    pub(crate) fn is_failure(self) -> bool {
        match self {
            Self::Crashed => true,
            Self::Impaired(impairment) => impairment != Impairment::FarEnd,
            _ => false,
        }
    }
}
