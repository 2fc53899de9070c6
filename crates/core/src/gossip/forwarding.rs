//! How new rumors are passed on: along a tree, to random neighbours, or by their origin alone.
//!
//! | strategy | rumors go to | in |
//! | --- | --- | --- |
//! | tree, fixed neighbours | eager neighbours; the others get `announcements` | `push`, `tree` |
//! | tree, joined network | the delegates that follow from the member table | `membership` |
//! | rumor mongering | one random neighbour per round | `mongering` |
//! | direct | all neighbours of the origin | `push` |

mod announcements;
mod mongering;
mod pruning;
mod push;
mod tree;

use super::{
    Message, Origin, Rumor, Strategy, effects::Cx, membership::Membership, repair::Repair,
    shared::Shared,
};
use crate::id::NodeId;
use announcements::Announcements;
use mongering::Mongering;
pub(super) use mongering::on_known;
use push::push;
use tree::Tree;
pub(super) use tree::on_late_push;

/// Passes each rumor to the strategy of this node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Forwarding {
    tree: Tree,
    mongering: Mongering,
    announcements: Announcements,
}

impl Forwarding {
    pub(super) fn new() -> Self {
        Self {
            tree: Tree::default(),
            mongering: Mongering::default(),
            announcements: Announcements::new(),
        }
    }

    /// Forwards a rumor that was pushed to this node, or published here.
    pub(super) fn forward(
        &mut self,
        rumor: &Rumor,
        level: u8,
        membership: Option<&mut Membership>,
        shared: &mut Shared,
        cx: &mut Cx<'_>,
    ) {
        match (shared.config.strategy, membership) {
            (Strategy::Tree, Some(membership)) => {
                membership.delegate(rumor, level, &shared.neighbors, cx);
            }
            (Strategy::Tree, None) => {
                self.tree.count(rumor, cx.now());
                push(rumor, shared, cx);
                self.announcements.announce_to_lazy(rumor.origin, cx);
            }

            // A record is sent ahead of each rumor that needs it, so it is never hot.
            (Strategy::Rumor { .. }, _) if rumor.is_record() => {
                self.announcements.announce_to_all(rumor.origin, cx);
            }
            (Strategy::Rumor { .. }, _) => self.mongering.add(rumor, shared, cx),

            (Strategy::Direct, _) if rumor.origin == shared.own => push(rumor, shared, cx),
            (Strategy::Direct, _) => {}
        }
    }

    /// A requested rumor has arrived. It is announced instead of being pushed: most neighbours that
    /// miss it are requesting it elsewhere, so a push would create duplicates.
    pub(super) fn on_repaired(&mut self, origin: Origin, shared: &Shared, cx: &mut Cx<'_>) {
        if shared.config.strategy != Strategy::Direct {
            self.announcements.announce_to_all(origin, cx);
        }
    }

    /// A known rumor has arrived again. Its sender may get feedback.
    pub(super) fn on_duplicate(
        &mut self,
        from: NodeId,
        rumor: &Rumor,
        was_requested: bool,
        repair: &mut Repair,
        shared: &mut Shared,
        cx: &mut Cx<'_>,
    ) {
        let Rumor { origin, sequence, .. } = *rumor;
        match shared.config.strategy {
            // A requested copy says nothing about the tree.
            Strategy::Tree if shared.has_tree() && !was_requested => {
                self.tree.on_second_push(from, rumor, repair, shared, cx);
            }

            // Even if it was requested: the neighbour may be pushing it as well.
            Strategy::Rumor { .. } if !rumor.is_record() => {
                cx.send(from, Message::Known { origin, sequence });
            }

            Strategy::Tree | Strategy::Rumor { .. } | Strategy::Direct => {}
        }
    }

    pub(super) fn on_neighbor_up(&mut self, shared: &Shared, cx: &mut Cx<'_>) {
        self.mongering.schedule_round(shared, cx);
    }

    pub(super) fn on_round(&mut self, shared: &mut Shared, cx: &mut Cx<'_>) {
        self.mongering.on_round(shared, cx);
    }

    pub(super) fn on_flush(&mut self, shared: &Shared, cx: &mut Cx<'_>) {
        self.announcements.flush(shared, cx);
    }

    pub(super) fn check_invariants(&self, shared: &Shared) {
        self.mongering.check_invariants(shared);
        self.announcements.check_invariants();
    }
}
