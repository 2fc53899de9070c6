//! The versions of the program that take part in a run.

use super::Scenario;
use crate::dice::Dice;
use roundelay_core::{
    id::{InstanceId, NodeId},
    node, rules,
};

/// The versions of the instances in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Versions {
    /// Most instances have the current version, and some an earlier one.
    Mixed,
    /// All instances have the current version.
    Current,
    /// All instances have an earlier version, which does not know later rules.
    Earlier,
}

/// The bits of an instance id that contain the known rules.
const RULES: u128 = 0xff_ffff_ffff << 40;

impl Versions {
    /// Changes a drawn id to one of these versions.
    fn instance(self, drawn: InstanceId) -> InstanceId {
        match self {
            Self::Mixed => drawn,
            Self::Current => rules::instance(drawn),
            Self::Earlier => InstanceId(drawn.0 & !RULES),
        }
    }
}

impl Scenario {
    /// Changes all nodes to instances of these versions.
    #[must_use]
    pub fn with_versions(mut self, versions: Versions) -> Self {
        self.versions = versions;
        for node in &mut self.nodes {
            let instance = versions.instance(node.config.life);
            set_instance(&mut node.config, instance);
        }
        self
    }

    /// Returns the settings of a node for a new instance.
    pub(crate) fn draw_next_instance(&self, node: NodeId, dice: &mut Dice) -> node::Config {
        let mut config = self.node(node).config.clone();
        set_instance(&mut config, self.versions.instance(draw_instance(dice)));
        config
    }
}

/// Draws a unique and reproducible instance id. Some are of version 0.1.
pub(super) fn draw_instance(dice: &mut Dice) -> InstanceId {
    let id = InstanceId(u128::from(dice.number()) << 64 | u128::from(dice.number()));
    if id.0.is_multiple_of(8) { id } else { rules::instance(id) }
}

/// Changes the instance id in the settings of a node and of its protocols.
pub fn set_instance(config: &mut node::Config, instance: InstanceId) {
    config.life = instance;
    if let Some(gossip) = &mut config.gossip {
        gossip.life = instance;
    }
    if let Some(group) = &mut config.group {
        group.founding.life = instance;
        group.change.life = instance;
    }
}
