//! Wrong claims about a node itself: it refutes them, or gives up its name to an older process.

use crate::{gossip::Member, id::InstanceId};

/// How often a process of the same name has to answer a refutation before the later one gives up. A
/// stale record of an earlier instance can look like one answer, but not like several.
const ANSWERS: u32 = 4;

/// What others claim about this node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Identity {
    /// The highest wrong record that was not refuted yet.
    claim: Option<Member>,
    /// Another instance that claims the name, and how often it has answered a refutation.
    rival: Option<(InstanceId, u32)>,
}

impl Identity {
    /// Notes a wrong record. It is refuted a little later, together with any further ones.
    pub(super) fn note(&mut self, claim: &Member) {
        if self.claim.as_ref().is_none_or(|before| claim.rank() > before.rank()) {
            self.claim = Some(claim.clone());
        }
    }

    /// The claim to refute now.
    pub(super) fn take_claim(&mut self) -> Option<Member> {
        self.claim.take()
    }

    /// Whether the record comes from an older process of the same name that keeps answering. Only
    /// the process itself raises its incarnation.
    pub(super) fn yields_to(&mut self, claim: &Member, own: &Member) -> bool {
        if claim.life == own.life || claim.incarnation <= own.incarnation {
            return false;
        }

        let answers = match self.rival {
            Some((instance, answers)) if instance == claim.life => answers.saturating_add(1),
            _ => 1,
        };
        self.rival = Some((claim.life, answers));

        answers >= ANSWERS && own.life > claim.life
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Name;
    use crate::testing::instance_id;

    /// How many answers of another process it takes until a node of instance 5 gives up its name.
    fn answers_until_giving_up(other: u128, raises_incarnation: bool) -> Option<u64> {
        let mut identity = Identity::default();
        let mut own = Member::alive(Name::new("a").unwrap(), instance_id(5), "h:1".into());

        (1..100).find(|_| {
            let incarnation = own.incarnation + u64::from(raises_incarnation);
            let claim = Member { life: instance_id(other), incarnation, ..own.clone() };
            let gives_up = identity.yields_to(&claim, &own);
            own.incarnation = incarnation + 1;
            gives_up
        })
    }

    #[test]
    fn later_process_gives_up_the_name() {
        assert_eq!(answers_until_giving_up(3, true), Some(4));
        assert_eq!(answers_until_giving_up(7, true), None, "the other one is later");
        assert_eq!(answers_until_giving_up(5, true), None, "wrong news of this instance");
        assert_eq!(answers_until_giving_up(3, false), None, "old news of an earlier instance");
    }
}
