//! Decides when an observer volunteers (R4).
//!
//! In each round, an observer volunteers with a chance that starts at the number of places over that of nodes, and doubles.
//! So few volunteer among thousands, and a single suitable one is found within a few seconds.

use super::{
    fleet::Fleet,
    machine::Cx,
    plan::{Plan, SIZE_MIN, Voter},
};
use crate::time::Time;
use core::time::Duration;

/// The time between two draws.
pub(super) const ROUND: Duration = Duration::from_millis(250);

/// A younger instance may be in a crash loop.
const STEADY: Duration = Duration::from_secs(30);
/// How long a young instance leaves a free place to the steady ones.
const YOUNG_DELAY: Duration = Duration::from_secs(2);
/// How long an observer leaves a free place to those in zones with fewer members.
const CROWDED_DELAY: Duration = Duration::from_secs(1);
/// How long a full view lasts before an observer offers to replace a member.
const REPLACEMENT_DELAY: Duration = Duration::from_secs(10);

/// Beyond this number of doublings, the chance is certain in any fleet.
const DOUBLINGS_MAX: u32 = 20;
/// Under load, the chance doubles only after this number of rounds, because observers learn late of other volunteers.
const ROUNDS_UNDER_LOAD: u32 = 4;

/// The places that are open to an observer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Opening {
    places: usize,
    /// How long better candidates have to come first.
    delay: Duration,
}

/// The draws of one observer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Lottery {
    /// Since when the plans have had an opening.
    open_since: Option<Time>,
    /// How often the chance has doubled since there were enough volunteers.
    doublings: u32,
    /// The number of draws with the current chance.
    rounds: u32,
}

impl Opening {
    /// Returns the opening in this plan for an observer that has run for this time.
    pub(super) fn of(plan: &Plan, observer: &Voter, age: Duration) -> Option<Self> {
        let is_young = age < STEADY;
        if plan.vacancies() == 0 {
            let replaces = !is_young && plan.gains_from(observer);
            return replaces.then_some(Self { places: 1, delay: REPLACEMENT_DELAY });
        }
        if !plan.accepts(observer.instance) {
            return None;
        }

        let delay = if plan.voters.len() <= 1 {
            // The last member may be about to leave.
            Duration::ZERO
        } else {
            let is_crowded =
                plan.voters.len() >= SIZE_MIN && plan.is_crowded(observer.zone.as_ref());
            YOUNG_DELAY * u32::from(is_young) + CROWDED_DELAY * u32::from(is_crowded)
        };
        Some(Self { places: plan.vacancies(), delay })
    }
}

impl Lottery {
    /// Draws once, and returns whether this observer volunteers.
    pub(super) fn draw(
        &mut self,
        opening: Opening,
        plan: &Plan,
        fleet: Fleet<'_>,
        cx: &mut Cx<'_>,
    ) -> bool {
        let open_since = *self.open_since.get_or_insert(cx.now());
        if cx.now().since(open_since) < opening.delay {
            return false;
        }

        // One more than the places, so that a volunteer that cannot reach all members blocks nobody.
        let needed = (opening.places + 1).saturating_sub(fleet.volunteers(plan));
        if needed == 0 {
            self.doublings = 0;
            return false;
        }

        let tickets = (needed.min(opening.places) as u64) << self.doublings;
        self.rounds += 1;
        if self.rounds >= ROUNDS_UNDER_LOAD || !fleet.is_under_load(cx.now()) {
            self.doublings = (self.doublings + 1).min(DOUBLINGS_MAX);
            self.rounds = 0;
        }
        cx.random_below(fleet.len() as u64) < tickets
    }
}
