//! The facts that hold between any two inputs of the view change.
//!
//! They follow from the code of this node alone, whatever its peers send and its disk contains.

use super::{
    paxos::{Phase, Proposer, Purpose},
    state::{Local, MemberState, Outside, Role, ViewChange},
};
use crate::view::{MEMBERS_MAX, is_successor, positions::contains};

impl ViewChange {
    /// Panics if the state is inconsistent.
    pub(super) fn check_invariants(&self) {
        let links = &self.node.links;
        assert!(
            links.in_grace.keys().take(MEMBERS_MAX).all(|peer| !links.trusted.contains(peer)),
            "a trusted peer needs no grace period"
        );

        match &self.role {
            Role::None => assert_eq!(self.node.group_id, 0, "a node without a role has no group"),
            Role::Outside(outside) => outside.check_invariants(&self.node),
            Role::Member(member) => {
                member.check_membership(&self.node);
                member.check_acceptor();
                member.check_record(&self.node);
                if let Some(proposer) = &member.paxos.proposer {
                    member.check_proposer(proposer, &self.node);
                }
            }
        }
    }
}

impl MemberState {
    fn check_membership(&self, node: &Local) {
        let listed = &self.view().members[self.me];
        assert_eq!(self.group_id, node.group_id, "the view belongs to the group of this node");
        assert_eq!(listed.id, node.id, "the own position lists this node");
        assert!(self.mute || listed.life == node.config.life, "the view lists this instance");

        let n = self.view().len();
        assert_eq!(self.connectivity.reported.len(), n, "each member has a set of links");
        assert_eq!(self.paces.reported.len(), n, "each member has a pace");
        assert_eq!(self.joiners.heard_by.len(), n, "each member has a list of joiners");
        assert!(self.joiners.asking.len() <= MEMBERS_MAX, "the joiners are limited");

        let dead = self.ending.forcing.map_or(0, |forcing| forcing.dead);
        let named = self.ending.leavers | self.paces.slow | dead;
        assert_eq!(named & !self.all(), 0, "only members are leaving, slow or dead");

        assert!(self.ending.successor.is_none(), "a successor is installed with its input");
    }

    fn check_acceptor(&self) {
        let paxos = &self.paxos;
        assert!(paxos.promised <= Some(paxos.largest), "no promise exceeds the largest ballot");

        if self.mute {
            // Its votes come from a record, so they may be in any order.
            assert!(self.ending.report.is_some(), "a mute member has its report from the start");
        } else {
            assert!(paxos.accepted_ballot() <= paxos.promised, "an accepted ballot was promised");
        }

        let Some((purpose, value)) = &paxos.gathering else { return };
        assert!(self.ending.report.is_some(), "a member reports before it gathers a cut");
        match purpose {
            Purpose::Propose { .. } => {
                let phase = paxos.proposer.as_ref().map(|proposer| &proposer.phase);
                assert_eq!(phase, Some(&Phase::Gathering), "a proposer waits for its cut");
            }
            Purpose::Accept(ballot) => {
                assert_eq!(paxos.promised, Some(*ballot), "a larger promise drops a proposal");
            }
            Purpose::Install => {
                let is_next = is_successor(self.view().number, value.view.number);
                assert!(is_next, "only the successor of the view is gathered");
            }
        }
    }

    /// Checks that a restart would forget nothing that other members rely on (V1, V5).
    fn check_record(&self, node: &Local) {
        let saved = node.saved.as_deref().expect("a member has saved a record");
        assert_eq!(saved.cluster, self.group_id, "the group is saved");
        assert_eq!(saved.installed.view.number, self.view().number, "the view is saved");

        if node.is_known {
            assert_eq!(saved.lives.last(), Some(&node.config.life), "a known instance is saved");
        }

        let accepted = saved.accepted.as_ref().map(|(ballot, _)| *ballot);
        assert_eq!(accepted, self.paxos.accepted_ballot(), "the accepted value is saved");

        // A promise is neither saved nor sent until the report is there, or after a decision.
        if self.ending.report.is_some() && self.paxos.decided().is_none() {
            assert_eq!(saved.promised, self.paxos.promised, "the promise is saved");
        }

        if self.silent {
            assert_eq!(self.installed.order.position, 0, "a silent group has no messages");
        } else {
            assert_eq!(saved.ceiling, self.ceiling, "the ceiling is saved");
        }
    }

    fn check_proposer(&self, proposer: &Proposer, node: &Local) {
        let ballot = Some(proposer.ballot);
        assert_eq!(usize::from(proposer.ballot.by), self.me, "a proposer owns its ballot");
        assert_eq!(self.paxos.promised, ballot, "a proposer has promised its ballot last");
        assert!(node.repeating, "a proposer repeats its requests");

        let promised = proposer.promised();
        assert!(contains(promised, self.me), "a proposer counts its own promise");
        assert_eq!(promised & !self.all() & !self.witness_set(), 0, "only voters promise");

        match proposer.phase {
            Phase::Collecting => {}
            Phase::Gathering => {
                let is_fetching =
                    matches!(self.paxos.gathering, Some((Purpose::Propose { .. }, _)));
                assert!(is_fetching, "a waiting proposer fetches its cut");
            }
            Phase::Proposing { accepted, .. } => {
                assert_eq!(self.paxos.accepted_ballot(), ballot, "a proposer accepts first");
                assert!(!self.quorum().is_reached(accepted), "a quorum ends the ballot");
            }
        }
    }
}

impl Outside {
    fn check_invariants(&self, node: &Local) {
        if let Some(value) = &self.decided {
            assert_eq!(node.position_in(value), None, "the decision has removed this instance");
        } else {
            assert!(self.notified.is_empty(), "only a removed node announces a decision");
            assert!(!self.is_awaited, "only a removed node is awaited");
        }

        if self.ready {
            let saved = node.saved.as_ref().and_then(|saved| saved.lives.last());
            assert_eq!(saved, Some(&node.config.life), "a joiner saves its instance first");
            assert!(node.repeating || node.leaves(), "a joiner repeats its request");
        }
    }
}
