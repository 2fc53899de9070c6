//! The parts that the strategies from the literature share.

use super::peer::{Notice, RumorCopy};
use core::time::Duration;
use roundelay_core::{
    id::NodeId,
    protocol::{Context, Protocol},
};

/// The length of a round of anti-entropy or rumor mongering.
pub(super) const ROUND: Duration = Duration::from_millis(100);

/// The rumors that a node knows, sorted by number.
#[derive(Default)]
pub(super) struct Known(Vec<RumorCopy>);

impl Known {
    /// Adds and delivers a rumor. Returns false if it was known.
    pub(super) fn deliver<P>(&mut self, copy: RumorCopy, cx: &mut Context<'_, P>) -> bool
    where
        P: Protocol<Event = Notice>,
    {
        let Err(index) = self.search(copy.rumor) else { return false };
        self.0.insert(index, copy);
        cx.emit(Notice::Heard(copy));
        true
    }

    pub(super) fn get(&self, rumor: u32) -> Option<RumorCopy> {
        self.search(rumor).ok().map(|index| self.0[index])
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = RumorCopy> {
        self.0.iter().copied()
    }

    fn search(&self, rumor: u32) -> Result<usize, usize> {
        self.0.binary_search_by_key(&rumor, |known| known.rumor)
    }
}

/// Returns a random delay for the first round, so that nodes do not act in step.
pub(super) fn random_phase(period: Duration, cx: &mut Context<'_, impl Protocol>) -> Duration {
    Duration::from_nanos(cx.random_below(period.as_nanos() as u64))
}

/// Returns a random node except this one.
pub(super) fn random_peer(
    ids: &[NodeId],
    me: NodeId,
    cx: &mut Context<'_, impl Protocol>,
) -> NodeId {
    loop {
        let other = ids[cx.random_below(ids.len() as u64) as usize];
        if other != me {
            return other;
        }
    }
}
