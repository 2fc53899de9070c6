//! Mutations of gossip.

use roundelay_core::mutation::Mutation;
use roundelay_sim::scenario::Protocols;

super::mutations! {
    in runs with Protocols { lock: false, order: false, gossip: true };
    duplicate_delivery_is_found: NoDeduplication breaks "no_duplicate_rumors" within 400 seeds,
    unsent_record_is_found: RecordsStayAtHome never_rests "Digest" within 400 seeds,
    hidden_gaps_are_found: DigestsHideGaps breaks "true_digests" within 400 seeds,
    losses_without_repair_are_found: NeverAsks never_reaches "rumors of" within 400 seeds,
    early_drop_is_found: DropsUnconfirmed breaks "kept_rumors" within 2000 seeds,
    wrong_order_is_found: TellsOutOfTurn breaks "rumors_in_order" within 400 seeds,
    false_receipt_is_found: AnswersUnheard breaks "true_reach" within 400 seeds,
}
