//! The faults of a script, as obstacles and as sentences.

use super::{Film, Obstacle, enumerate};
use crate::story::{
    Script,
    script::{Action, NetworkFault},
};
use roundelay_core::id::{Name, NodeId};

const JAMMED: &str = "jammed";

/// Returns one obstacle for each direction of a link that a fault concerns.
pub(super) fn obstacles(
    script: &Script,
    fault: &NetworkFault,
    since: f64,
    until: f64,
) -> Vec<Obstacle> {
    let (paths, label) = match *fault {
        NetworkFault::Cut(..) | NetworkFault::Split(_) => (blocked_paths(script, fault), None),
        NetworkFault::Jam(from, to) => (vec![(from, to)], Some(JAMMED)),
        NetworkFault::Slow(from, to, _) => (vec![(from, to)], Some("slow")),
        NetworkFault::Double(from, to, _) => (vec![(from, to)], Some("makes copies")),
    };

    let obstacle = |(from, to)| Obstacle {
        from: script.position(from),
        to: script.position(to),
        since,
        until,
        label,
    };
    paths.into_iter().map(obstacle).collect()
}

fn blocked_paths(script: &Script, fault: &NetworkFault) -> Vec<(NodeId, NodeId)> {
    let nodes = || script.nodes.iter().map(Name::id);
    let paths = nodes().flat_map(|from| nodes().map(move |to| (from, to)));
    paths.filter(|(from, to)| from != to && fault.blocks(*from, *to)).collect()
}

/// Describes a line of the script. A command is described with its step, and a drop with its message.
pub(super) fn caption(script: &Script, film: &Film, action: &Action) -> Option<String> {
    let name = |node: &NodeId| &film.members[script.position(*node)];

    Some(match action {
        Action::Command(..) | Action::Drop(_) => return None,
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

/// Describes the end of an obstacle with this label, if that has a visible effect.
pub(super) fn repair(film: &Film, label: Option<&str>, at: f64) -> Option<&'static str> {
    let remains = film.obstacles.iter().any(|other| other.label == label && other.until > at);

    match (label, remains) {
        (None, false) => Some("The cut is repaired."),
        (None, true) => Some("One cut ends, but another remains."),
        (Some(JAMMED), false) => Some("The jam clears."),
        _ => None,
    }
}
