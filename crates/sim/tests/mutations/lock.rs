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
    duplicate_pass_is_found: DuplicatePass breaks "one_token" within 300 seeds,
    unrepeated_pass_is_found: PassSentOnce never_reaches "waits for lock" within 200 seeds,
    unrecorded_request_is_found: RequestNotRecorded breaks "recorded" within 400 seeds,
    wrong_ring_order_is_found: FarthestFirst breaks "ring_order" within 200 seeds,
    endless_turn_is_found: EndlessTurn breaks "bounded_turns" within 200 seeds,
    pass_of_held_lock_is_found: PassedWhileHeld breaks "exclusion" within 200 seeds,
    uncounted_hop_is_found: HopNotCounted breaks "circulation" within 200 seeds,
    fence_without_view_is_found: ViewNotInFence breaks "fences" within 200 seeds,
    grant_without_lease_is_found: GrantsWithoutLease breaks "exclusion" within 400 seeds,
    missing_embargo_is_found: NoEmbargo breaks "exclusion" within 1000 seeds,
    early_job_record_is_found: JobRecordedEarly breaks "once_per_period" within 400 seeds,
    broken_consent_is_found: YesNotKept breaks "consent" within 200 seeds,
    early_use_of_view_is_found: UsedEarly breaks "active_majority" within 200 seeds,
    lasting_split_is_found: NobodyGivesWay never_reaches "still split" within 1000 seeds,
    smaller_fences_after_a_split_are_found: FencesNotLifted breaks "branch_fences" within 1000 seeds,
    peer_up_without_link_is_found: UpWithoutLink breaks "peer_states" within 200 seeds,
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
            let (lock, ticket, access) = (lock.clone(), *ticket, tokenring::Access::Exclusive);
            let event = tokenring::Event::Granted { lock, ticket, fence: 1, access, slot: 0 };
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
