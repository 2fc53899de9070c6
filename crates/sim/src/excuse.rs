//! Excuses: the standstills, waived checks and skipped incidents of a successful run.

use core::fmt;
use std::collections::BTreeMap;

/// What a run has excused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The group waits for ever, or until an operator uses `force`. The run has no further incidents.
    Standstill,
    /// A check was off, or has tolerated a known limit.
    Waived,
    /// A planned fault or incident did not happen.
    Skipped,
}

macro_rules! excuses {
    ($($kind:ident { $($(#[$doc:meta])* $excuse:ident,)* })*) => {
        /// A reason why a run demands less than usual.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Excuse {
            $($($(#[$doc])* $excuse,)*)*
        }

        impl Excuse {
            /// All excuses.
            pub const ALL: &[Self] = &[$($(Self::$excuse,)*)*];

            /// Returns what it excuses.
            pub fn kind(self) -> Kind {
                match self {
                    $($(Self::$excuse)|* => Kind::$kind,)*
                }
            }
        }
    };
}

excuses! {
    Standstill {
        /// The members that still have their data are no quorum.
        MajorityLost,
        /// A quorum has its disks, but waits for a lost member that may have known more messages.
        WitnessLost,
        /// A member without a log has accepted a cut and restarted. Members with memory wait for its messages, or for a lost disk.
        CutForgotten,
        /// A view needs a member that cannot install it, because the previous view has lost its quorum.
        Stranded,
        /// Backups have replaced all records of the newest view.
        LostInRestore,
    }
    Waived {
        /// A member missed the view without a leaver during the faults, and went on only when that machine returned.
        WaitForLeaver,
        /// Two of three machines waited for the third, whose network failed while it had the only copy of a message.
        OnlyCopyOnThird,
        /// A newcomer raised the storage of the group above that of the other observers, so a place stayed free.
        StorageRose,
        /// A hand-over lost a member with a slow application: it was removed as slow, or had not caught up in time.
        SlowReader,
        /// The branches of a split group reunited only when the operator erased disks.
        EraseToReunite,
        /// They reunited only when the operator used `force` again.
        ForceToReunite,
        /// The table of locks was full, so a member of a split group got no fence to compare.
        FullLockTable,
        /// A publisher was left alone, and did not have to learn who had its rumor.
        LonePublisher,
        /// An operator may have split the group, so holds did not have to exclude each other.
        HoldsInSplit,
        /// Backups were restored in a partition, which ends the invariants about views, locks and order.
        HistoryAfterRestore,
        /// The same after `force` in a partition, if the other side had already used the new views or positions.
        HistoryAfterOverlap,
        /// Gossip had so little room that rumors did not have to reach all nodes.
        DroppedRumors,
        /// The next pointers form no ring, or no node starts the group, so it did not have to work.
        NoBootstrap,
    }
    Skipped {
        /// A machine kept the last record of the group, because the nodes would otherwise create another one.
        LastDiskLoss,
        /// The node was down already, did not reach the step of its crash, or was one of two members in a replacement.
        Crash,
        /// The node had ended already, or the incidents had begun.
        Leave,
        /// No suitable node ran when an operator wanted to act.
        Intervention,
        /// All machines were members.
        RestartOfObservers,
        /// No member was ahead of the others, so none outlived a power failure.
        Survivor,
        /// The view was not full, had mixed storage, or fewer than two candidates.
        CrashLoop,
        /// No observer could take a place.
        HandOver,
        /// No observer could take over from all members.
        Departure,
        /// Half of the members had no disk.
        Shutdown,
        /// There was a single member, or a machine without a disk.
        LastMemberLoss,
        /// There were fewer than three members.
        MajorityLoss,
        /// The operator could not split a single node.
        Split,
    }
}

/// The number of runs that have needed each excuse.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Excuses(BTreeMap<Excuse, u64>);

impl Excuses {
    /// Returns the number of runs with this excuse.
    pub fn of(&self, excuse: Excuse) -> u64 {
        self.0.get(&excuse).copied().unwrap_or(0)
    }

    /// Notes that a single run needs this excuse, once or several times.
    pub fn note(&mut self, excuse: Excuse) {
        self.0.insert(excuse, 1);
    }

    /// Adds the excuses of other runs.
    pub fn add(&mut self, other: &Self) {
        for (excuse, count) in &other.0 {
            *self.0.entry(*excuse).or_default() += count;
        }
    }
}

impl fmt::Debug for Excuses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
