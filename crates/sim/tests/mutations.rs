//! Mutation tests: a check that has never failed proves nothing.
//!
//! Each test leaves out one protocol rule, and expects a certain invariant to be violated, or a
//! certain goal to be missed, within a number of seeds. Runs that fail in another way do not count.
//! Some properties do not depend on a single rule: `effects.rs` violates them from outside the node.

mod effects;
mod holds;
mod restarts;
mod table;

use roundelay_core::mutation::Mutation;
use roundelay_sim::{
    Scenario, attempt,
    run::Failure,
    scenario::{Protocols, Selection},
};

/// The lock, with the bootstrap and the failure detector.
const LOCK: Protocols = Protocols { lock: true, order: false, gossip: false };
const ORDER: Protocols = Protocols { lock: false, order: true, gossip: false };
const GOSSIP: Protocols = Protocols { lock: false, order: false, gossip: true };

/// Random runs detect these too rarely. The model checker detects them (`model/mutations.rs`).
const MODEL_CHECKED: &[Mutation] = &[Mutation::ProposesAnew, Mutation::HalfDecides];

/// Declares one test for each mutation, and a list of them. Runs use only the given protocols.
macro_rules! mutations {
    ($(with $protocols:ident {
        $($test:ident: $mutation:ident $symptom:ident $what:literal within $seeds:literal seeds,)*
    })*) => {
        /// Each mutation with its symptom, and the number of seeds that suffice to find it.
        const TESTED: &[(Mutation, Symptom, u64)] =
            &[$($((Mutation::$mutation, Symptom::$symptom($what), $seeds),)*)*];

        $($(
            #[test]
            fn $test() {
                expect(Mutation::$mutation, $protocols, Symptom::$symptom($what), $seeds);
            }
        )*)*
    };
}

mutations! {
    with LOCK {
        duplicate_pass_is_found: DuplicatePass Violates "one_token" within 300 seeds,
        unrepeated_pass_is_found: PassSentOnce Misses "waits for lock" within 200 seeds,
        unrecorded_request_is_found: RequestNotRecorded Violates "recorded" within 400 seeds,
        wrong_ring_order_is_found: FarthestFirst Violates "ring_order" within 200 seeds,
        endless_turn_is_found: EndlessTurn Violates "bounded_turns" within 200 seeds,
        pass_of_held_lock_is_found: PassedWhileHeld Violates "exclusion" within 200 seeds,
        uncounted_hop_is_found: HopNotCounted Violates "circulation" within 200 seeds,
        fence_without_view_is_found: ViewNotInFence Violates "fences" within 200 seeds,
        grant_without_lease_is_found: GrantsWithoutLease Violates "exclusion" within 400 seeds,
        missing_embargo_is_found: NoEmbargo Violates "exclusion" within 1000 seeds,
        early_job_record_is_found: JobRecordedEarly Violates "once_per_period" within 400 seeds,
        broken_consent_is_found: YesNotKept Violates "consent" within 200 seeds,
        early_use_of_view_is_found: UsedEarly Violates "active_majority" within 200 seeds,
        lasting_split_is_found: NobodyGivesWay Misses "still split" within 1000 seeds,
        smaller_fences_are_found: FencesNotLifted Violates "branch_fences" within 1000 seeds,
        peer_up_without_link_is_found: UpWithoutLink Violates "peer_states" within 200 seeds,
    }
    with ORDER {
        early_clock_is_found: ClockBeforeSequence Violates "one_order" within 400 seeds,
        delivery_without_clocks_is_found: NoClocks Violates "one_order" within 400 seeds,
        delivery_without_majority_is_found: NoMajority Violates "uniformity" within 400 seeds,
        partial_receipt_is_found: HeaderIsReceipt Violates "true_receipts" within 400 seeds,
        unchanged_clock_is_found: SendsWithoutTick Violates "kept_clocks" within 400 seeds,
        slow_clock_is_found: ClockStaysBehind Violates "causal_order" within 400 seeds,
        endless_answers_are_found: AnswersIdleFrames KeepsSending "Clock" within 400 seeds,
        missing_resends_are_found: NeverResends Misses "messages" within 400 seeds,
        changed_sequence_is_found: ResendsAnew Violates "integrity" within 400 seeds,
        exceeded_window_is_found: ExceedsShare Violates "limits" within 400 seeds,
        short_cut_is_found: CutIsLeast Violates "view_synchrony" within 400 seeds,
        abandoned_view_change_is_found: NobodyDrives Misses "in view" within 400 seeds,
        early_acknowledgement_is_found: AcksBeforeDurable Violates "durability" within 400 seeds,
        forgotten_promise_is_found: RestartForgets Violates "one_chain" within 400 seeds,
        misplaced_snapshot_is_found: MisplacesSnapshots Violates "whole_snapshots" within 2000 seeds,
    }
    with GOSSIP {
        duplicate_delivery_is_found: NoDeduplication Violates "no_duplicate_rumors" within 400 seeds,
        unsent_record_is_found: RecordsStayAtHome KeepsSending "Digest" within 400 seeds,
        hidden_gaps_are_found: DigestsHideGaps Violates "true_digests" within 400 seeds,
        losses_without_repair_are_found: NeverAsks Misses "rumors of" within 400 seeds,
        early_drop_is_found: DropsUnconfirmed Violates "kept_rumors" within 2000 seeds,
        wrong_order_is_found: TellsOutOfTurn Violates "rumors_in_order" within 400 seeds,
        false_receipt_is_found: AnswersUnheard Violates "true_reach" within 400 seeds,
    }
}

/// How a run fails.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Symptom {
    /// The invariant with this name is violated.
    Violates(&'static str),
    /// A goal whose description contains these words is not reached after the faults.
    Misses(&'static str),
    /// An idle group goes on sending messages that contain these words.
    KeepsSending(&'static str),
}

impl Symptom {
    fn matches(self, failure: &Failure) -> bool {
        match (self, failure) {
            (Self::Violates(name), Failure::Violation { .. }) => failure.property() == name,
            (Self::Misses(words), Failure::Unreached(goals)) => {
                goals.iter().any(|goal| goal.what.contains(words))
            }
            (Self::KeepsSending(words), Failure::Restless { message, .. }) => {
                message.contains(words)
            }
            _ => false,
        }
    }
}

/// Runs one seed after the other without the rule, until one fails as expected.
fn expect(mutation: Mutation, protocols: Protocols, symptom: Symptom, seeds: u64) {
    let mut others: Vec<String> = Vec::new();
    for seed in 0..seeds {
        let mut scenario = Scenario::with(seed, Selection { protocols, nodes: None });
        scenario.settings.mutation = Some(mutation);
        match attempt(&scenario, &mut |_| ()) {
            Err(failure) if symptom.matches(&failure) => return,
            Err(failure) => others.push(format!("seed {seed}: {failure}")),
            Ok(_) => {}
        }
    }
    others.truncate(5);
    panic!("none of {seeds} runs with {mutation:?} shows {symptom:?}; other failures: {others:#?}");
}
