//! The faults of a script, as obstacles and as sentences.

use super::{Film, Obstacle, enumerate, index};
use crate::story::{
    Script,
    script::{Action, NetworkFault},
};
use roundelay_core::id::NodeId;

/// Returns one obstacle for each direction of a link that a fault concerns.
pub(super) fn obstacles(
    script: &Script,
    fault: &NetworkFault,
    since: f64,
    until: f64,
) -> Vec<Obstacle> {
    let (paths, label) = match *fault {
        NetworkFault::Cut(from, to) => (vec![(from, to)], None),
        NetworkFault::Jam(from, to) => (vec![(from, to)], Some("jammed")),
        NetworkFault::Slow(from, to, _) => (vec![(from, to)], Some("slow")),
        NetworkFault::Double(from, to, _) => (vec![(from, to)], Some("doubles")),
        NetworkFault::Split(ref islands) => (paths_between(islands), None),
    };

    let obstacle = |(from, to)| Obstacle {
        from: index(script, from),
        to: index(script, to),
        since,
        until,
        label,
    };
    paths.into_iter().map(obstacle).collect()
}

fn paths_between(islands: &[Vec<NodeId>]) -> Vec<(NodeId, NodeId)> {
    let mut paths = Vec::new();
    for island in islands {
        for other in islands.iter().filter(|other| *other != island) {
            paths.extend(island.iter().flat_map(|from| other.iter().map(|to| (*from, *to))));
        }
    }
    paths
}

/// Describes a line of the script. The step that executes a command describes it instead.
pub(super) fn caption(script: &Script, film: &Film, action: &Action) -> Option<String> {
    let name = |node: &NodeId| &film.members[index(script, *node)];

    Some(match action {
        Action::Command(..) => return None,
        Action::Pause(node, span) => {
            format!("{} freezes for {} s.", name(node), span.as_secs_f64())
        }
        Action::Crash(node) => format!("{} is killed.", name(node)),
        Action::CannotSave(node) => format!("The disk of {} breaks.", name(node)),
        Action::Restart { node, keeps_disk: true } => format!("{} restarts.", name(node)),
        Action::Restart { node, .. } => format!("{} restarts with an empty disk.", name(node)),
        Action::Fault(NetworkFault::Cut(from, to), _) => {
            format!("The link from {} to {} is cut.", name(from), name(to))
        }
        Action::Fault(NetworkFault::Jam(from, to), _) => {
            format!("The link from {} to {} jams.", name(from), name(to))
        }
        Action::Fault(NetworkFault::Slow(from, to, _), _) => {
            format!("The link from {} to {} becomes slow.", name(from), name(to))
        }
        Action::Fault(NetworkFault::Double(from, to, _), _) => {
            format!(
                "The link from {} to {} begins to deliver everything twice.",
                name(from),
                name(to)
            )
        }
        Action::Fault(NetworkFault::Split(islands), _) => {
            let sides =
                islands.iter().map(|island| enumerate(island.iter().map(name).cloned().collect()));
            format!("A cut separates {}.", sides.collect::<Vec<_>>().join(" from "))
        }
    })
}

/// Describes the end of a fault, if that has a visible effect.
pub(super) fn end(fault: &NetworkFault) -> Option<&'static str> {
    match fault {
        NetworkFault::Cut(..) | NetworkFault::Split(_) => Some("The cut is repaired."),
        NetworkFault::Jam(..) => Some("The jam clears."),
        NetworkFault::Slow(..) | NetworkFault::Double(..) => None,
    }
}
