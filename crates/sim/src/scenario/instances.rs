//! The ids of the instances in a run.

use super::{Machine, Scenario};
use crate::dice::Dice;
use roundelay_core::{
    id::{InstanceId, NodeId},
    roles, rules, stack,
};

impl Scenario {
    /// Returns the settings of a node for a new instance.
    pub(crate) fn draw_next_instance(&self, node: NodeId, dice: &mut Dice) -> stack::Config {
        let mut config = self.node(node).config.clone();
        let drawn = draw_instance(dice);
        let instance = match Machine::of(&config) {
            Machine::Automatic(storage) => roles::automatic(drawn, storage),
            _ if roles::lacks_log(config.life) => roles::fixed(drawn, roles::Storage::DataDir),
            _ => drawn,
        };

        set_instance(&mut config, instance);
        config
    }
}

/// Draws a unique and reproducible instance id. It is marked, so the node uses it unchanged.
pub(super) fn draw_instance(dice: &mut Dice) -> InstanceId {
    let id = InstanceId(u128::from(dice.number()) << 64 | u128::from(dice.number()));
    rules::current(id)
}

/// Changes the instance id in the settings of a node and of its protocols.
pub fn set_instance(config: &mut stack::Config, instance: InstanceId) {
    config.life = instance;
    if let Some(gossip) = &mut config.gossip {
        gossip.life = instance;
    }
    if let Some(group) = &mut config.group {
        group.founding.life = instance;
        group.change.life = instance;
    }
}
