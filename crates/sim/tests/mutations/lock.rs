//! Mutations of the lock, of the bootstrap, and of the failure detector.

use super::bent::{Bend, breaks};
use roundelay_core::{
    mutation::Mutation,
    node::{self, Node},
    protocol::{Effect, EffectOf, Input, InputOf},
    tokenring,
};
use roundelay_sim::scenario::Protocols;

super::mutations! {
    in runs with Protocols { lock: true, order: false, gossip: false };
    a_pass_taken_twice_is_found: DuplicatePass breaks "one_token" within 300 seeds,
    a_pass_sent_once_is_found: PassSentOnce never_reaches "waits for lock" within 200 seeds,
    a_request_that_nobody_records_is_found: RequestNotRecorded breaks "recorded" within 400 seeds,
    the_farthest_first_is_found: FarthestFirst breaks "ring_order" within 200 seeds,
    an_endless_turn_is_found: EndlessTurn breaks "bounded_turns" within 200 seeds,
    a_lock_passed_while_it_is_held_is_found: PassedWhileHeld breaks "exclusion" within 200 seeds,
    a_hop_that_is_not_counted_is_found: HopNotCounted breaks "circulation" within 200 seeds,
    a_fence_without_its_view_is_found: ViewNotInFence breaks "fences" within 200 seeds,
    a_grant_without_a_lease_is_found: GrantsWithoutLease breaks "exclusion" within 400 seeds,
    a_missing_embargo_is_found: NoEmbargo breaks "exclusion" within 1000 seeds,
    an_early_record_is_found: JobRecordedEarly breaks "once_per_period" within 400 seeds,
    a_yes_that_is_not_kept_is_found: YesNotKept breaks "consent" within 200 seeds,
    a_view_used_early_is_found: UsedEarly breaks "active_majority" within 200 seeds,
    lasting_split_is_found: NobodyGivesWay never_reaches "still split" within 1000 seeds,
    smaller_fences_after_a_split_are_found: FencesNotLifted breaks "branch_fences" within 1000 seeds,
    a_peer_up_without_a_link_is_found: UpWithoutLink breaks "peer_states" within 200 seeds,
}

/// Random runs detect these too rarely. The model checker detects them (`model/mutations.rs`).
pub(crate) const SHOWN_BY_STEPS: &[Mutation] = &[Mutation::ProposesAnew, Mutation::HalfDecides];

/// Grants every requested lock at once.
#[derive(Debug, Default)]
struct GrantsEverything {
    grants: Vec<EffectOf<Node>>,
}

impl Bend for GrantsEverything {
    fn input(&mut self, input: InputOf<Node>) -> Vec<InputOf<Node>> {
        if let Input::Command(node::Command::Lock(tokenring::Command::Lock {
            lock, ticket, ..
        })) = &input
        {
            let event = tokenring::Event::Granted {
                lock: lock.clone(),
                ticket: *ticket,
                fence: 1,
                access: tokenring::Access::Exclusive,
                slot: 0,
            };
            self.grants.push(Effect::Emit(node::Event::Lock(event)));
        }
        vec![input]
    }

    fn effects(&mut self, effects: &mut Vec<EffectOf<Node>>) {
        effects.splice(0..0, self.grants.drain(..));
    }
}

#[test]
fn two_holders_are_found() {
    breaks::<GrantsEverything>(50, &["exclusion", "answers", "fences"]);
}
