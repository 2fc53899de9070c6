//! The names of the nodes in recordings.

use crate::words::NodeNames;
use roundelay_core::{
    gossip::Origin,
    id::{InstanceId, Name, NodeId},
    recording::Header,
};
use std::collections::BTreeMap;

/// The nodes that are known from the headers of recordings: those that recorded, and the lists of
/// their groups.
#[derive(Clone, Debug, Default)]
pub struct RecordedNames {
    names: BTreeMap<NodeId, Name>,
    list: Vec<Name>,
    /// The first recorded instance of each node, and its start.
    first_instances: BTreeMap<NodeId, (u64, InstanceId)>,
}

impl RecordedNames {
    /// Collects the names from the headers of recordings.
    pub fn of<'a>(headers: impl IntoIterator<Item = &'a Header>) -> Self {
        let mut known = Self::default();
        for Header { config, started, .. } in headers {
            let id = config.name.id();
            known.names.insert(id, config.name.clone());
            let instance = (*started, config.life);
            let first = known.first_instances.entry(id).or_insert(instance);
            *first = instance.min(*first);
            let Some(group) = &config.group else { continue };
            let list = &group.founding.list;
            known.names.extend(list.iter().map(|name| (name.id(), name.clone())));
            known.list.clone_from(list);
        }
        known
    }
}

impl NodeNames for RecordedNames {
    fn name(&self, node: NodeId) -> String {
        self.names.get(&node).map_or_else(|| node.to_string(), ToString::to_string)
    }

    fn position(&self, position: u16) -> String {
        let name = self.list.get(usize::from(position));
        name.map_or_else(|| format!("member {position}"), ToString::to_string)
    }

    fn is_later_instance(&self, origin: Origin) -> bool {
        self.first_instances.get(&origin.node).is_some_and(|(_, first)| *first != origin.life)
    }

    fn width(&self) -> usize {
        self.names.values().map(|name| name.as_str().len()).max().unwrap_or(0)
    }
}
