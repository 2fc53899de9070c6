//! The kinds of faults, and how often each one was injected.

use core::fmt;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Fault {
    /// A single message was lost.
    Loss,
    /// A message was lost in a burst of losses.
    Burst,
    /// A message was duplicated.
    Duplication,
    /// A single message was delayed.
    Straggling,
    /// A message was delayed because its path was slow.
    Slowness,
    /// A message was lost because its link was down.
    Cut,
    /// A message was lost between two sides of a partition.
    Islands,
    /// A message was lost because each node reached only its neighbours in a circle.
    Circle,
    /// A message was held back by a stalled connection.
    Jam,
    /// A node was suspended for a while.
    Pause,
    /// A machine lost power.
    Crash,
    /// All machines lost power at the same time.
    PowerCut,
    /// A machine lost power between two effects of one input.
    CrashBetweenEffects,
    /// A record could not be saved.
    FailedSave,
    /// A node restarted with its disk.
    RestartWithDisk,
    /// A node restarted on a new machine.
    RestartWithoutDisk,
    /// An operator declared unreachable members dead.
    Force,
    /// An operator replaced a disk with a backup.
    Restore,
}

impl Fault {
    /// All kinds.
    pub const ALL: [Self; 18] = [
        Self::Loss,
        Self::Burst,
        Self::Duplication,
        Self::Straggling,
        Self::Slowness,
        Self::Cut,
        Self::Islands,
        Self::Circle,
        Self::Jam,
        Self::Pause,
        Self::Crash,
        Self::PowerCut,
        Self::CrashBetweenEffects,
        Self::FailedSave,
        Self::RestartWithDisk,
        Self::RestartWithoutDisk,
        Self::Force,
        Self::Restore,
    ];
}

/// How often each kind of fault took effect. A link that is down counts only when it loses a
/// message.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally([u64; Fault::ALL.len()]);

impl Tally {
    /// Returns the count of one kind.
    pub fn of(&self, fault: Fault) -> u64 {
        self.0[fault as usize]
    }

    /// Counts one fault.
    pub fn count(&mut self, fault: Fault) {
        self.0[fault as usize] += 1;
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        for (mine, more) in self.0.iter_mut().zip(other.0) {
            *mine += more;
        }
    }
}

impl fmt::Debug for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let injected = Fault::ALL.iter().filter(|fault| self.of(**fault) > 0);
        f.debug_map().entries(injected.map(|fault| (fault, self.of(*fault)))).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_has_its_own_counter() {
        assert!(Fault::ALL.iter().enumerate().all(|(at, fault)| *fault as usize == at));
        let mut tally = Tally::default();
        tally.count(Fault::Jam);
        tally.add(&tally.clone());
        assert_eq!((tally.of(Fault::Jam), tally.of(Fault::Cut)), (2, 0));
        assert_eq!(format!("{tally:?}"), "{Jam: 2}");
    }
}
