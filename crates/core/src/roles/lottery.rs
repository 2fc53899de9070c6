//! Decides when an observer volunteers (R4).
//!
//! In each round, an observer volunteers with a chance that starts at the number of places over that of nodes, and doubles.
//! So few volunteer among thousands, and a single suitable one is found within a few seconds.

use super::{
    departure::STOP_WINDOW,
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
/// How long an observer behind a firewall leaves a free place to all others. Two such members could not connect.
const FIREWALL_DELAY: Duration = Duration::from_secs(4);
/// How long the place of the last member is left to observers that have its storage and accept connections.
const LAST_RESORT_DELAY: Duration = Duration::from_secs(1);
/// How long a full view lasts before an observer offers to replace a member.
const REPLACEMENT_DELAY: Duration = Duration::from_secs(10);

/// Beyond this number of doublings, the chance is certain in any fleet.
const DOUBLINGS_MAX: u32 = 20;
/// Under load, the chance doubles only after this number of rounds, because observers learn late of other volunteers.
pub(super) const ROUNDS_UNDER_LOAD: u32 = 4;

/// The places that are open to an observer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Opening {
    places: usize,
    /// How long better candidates have to come first.
    delay: Duration,
    /// The observer does not draw while this many others volunteer.
    volunteers_max: usize,
}

/// An observer that may want a place.
#[derive(Clone, Copy)]
pub(super) struct Candidate<'a> {
    pub(super) voter: &'a Voter,
    /// How long its instance has run.
    pub(super) age: Duration,
    pub(super) is_firewalled: bool,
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
    /// Returns the opening for an observer. `staying` is the plan without the members that are about to stop.
    pub(super) fn of(plan: &Plan, staying: &Plan, candidate: Candidate<'_>) -> Option<Self> {
        let delay = if staying.vacancies() == 0 {
            let replaces = candidate.age >= STEADY && plan.gains_from(candidate.voter);
            replaces
                .then_some(REPLACEMENT_DELAY + FIREWALL_DELAY * u32::from(candidate.is_firewalled))
        } else {
            candidate.delay(plan, staying)
        }?;

        // One more than the places, so that a volunteer that cannot reach all members blocks nobody.
        let places = staying.vacancies().max(1);
        let volunteers_max = if plan.has_witness(&candidate.voter.name) {
            // There is only one witness, so it cannot cause a rush.
            usize::MAX
        } else {
            places + usize::from(!candidate.is_firewalled)
        };
        Some(Self { places, delay, volunteers_max })
    }
}

impl Candidate<'_> {
    /// Returns how long this observer leaves a free place to better ones, or None if it cannot have the place.
    fn delay(self, plan: &Plan, staying: &Plan) -> Option<Duration> {
        let has_storage = plan.accepts(self.voter.instance);
        if plan.voters.len() <= 1 {
            // The last member may be about to leave.
            let delay = LAST_RESORT_DELAY * u32::from(!has_storage || self.is_firewalled);
            return (has_storage || staying.voters.is_empty()).then_some(delay);
        }

        // A place that a member still has may not be needed, because the whole fleet stops (R11).
        let window = STOP_WINDOW * u32::from(plan.vacancies() == 0);
        let base = if self.age < STEADY { YOUNG_DELAY } else { window };

        let is_crowded =
            plan.voters.len() >= SIZE_MIN && staying.is_crowded(self.voter.zone.as_ref());
        let delay = base + CROWDED_DELAY * u32::from(is_crowded);
        has_storage.then_some(if self.is_firewalled { FIREWALL_DELAY } else { delay })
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

        // The witness takes part whether or not it wants a place.
        let volunteers = fleet.volunteers(plan).filter(|it| !plan.has_witness(&it.name)).count();

        let needed = opening.volunteers_max.saturating_sub(volunteers);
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
