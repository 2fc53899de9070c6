//! Mutations of gossip.

use super::bent::{Bend, misses};
use roundelay_core::{
    gossip::Message,
    mutation::Mutation,
    node::{self, Node},
    protocol::{Effect, EffectOf},
};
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

/// Declares a test in which nodes never send some messages, and so miss a goal.
macro_rules! without_messages {
    ($test:ident: $messages:pat => $goal:literal) => {
        #[test]
        fn $test() {
            #[derive(Debug, Default)]
            struct Silent;

            impl Bend for Silent {
                fn effects(&mut self, effects: &mut Vec<EffectOf<Node>>) {
                    effects.retain(|effect| {
                        !matches!(
                            effect,
                            Effect::Send { message: node::Message::Gossip($messages), .. }
                        )
                    });
                }
            }

            misses::<Silent>($goal);
        }
    };
}

without_messages!(missing_receipts_are_found: Message::Hearers { .. } => "followed_to_all");
without_messages!(differing_tables_are_found: Message::Members { .. } => "members_agree");
without_messages!(missing_copies_are_found: Message::Delegated { .. } => "one_copy");
