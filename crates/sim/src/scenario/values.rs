//! Draws the changes of values. Some runs with a joined network have them.

use super::Scenario;
use crate::{
    dice::Dice,
    work::{Plan, Task},
};
use core::time::Duration;

/// The name of the random stream.
const VALUES: u64 = 0x7661_6c75_6573_2121;
/// The true time at the start, in milliseconds since 1970.
const EPOCH_MS: u64 = 1_800_000_000_000;

impl Scenario {
    pub(super) fn draw_values(mut self) -> Self {
        let mut dice = Dice::new(self.seed ^ VALUES);
        let share = if self.fleet.is_some() { 250 } else { 500 };
        if !self.joined || !dice.chance(share) {
            return self;
        }

        for node in self.nodes.iter_mut().take(5) {
            node.plan.draw_values(&mut dice, self.fault_time);
        }
        self
    }

    /// Whether the nodes keep values.
    pub fn has_values(&self) -> bool {
        let mut tasks = self.nodes.iter().flat_map(|node| node.plan.tasks());
        tasks.any(|task| matches!(task, Task::Set { .. }))
    }
}

impl Plan {
    /// Adds changes within this time. The time of day may be wrong by any amount, and jumps from one to the next.
    pub(crate) fn draw_values(&mut self, dice: &mut Dice, span: Duration) {
        for _ in 0..dice.below(2 + span.as_secs().min(8)) {
            let at = dice.up_to(span);
            let true_ms = EPOCH_MS + at.as_millis() as u64;
            let time_ms = dice.pick(&[true_ms, true_ms, true_ms - 5_000, true_ms + 3_600_000, 0]);

            // The longest value travels in chunks.
            let bytes = dice.pick(&[None, Some(0), Some(8), Some(8), Some(8), Some(1500)]);
            self.from_start.push((at, Task::Set { topic: dice.index(4), bytes, time_ms }));
        }
    }
}
