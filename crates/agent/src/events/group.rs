//! Records the changes of views, links and machines.

use crate::event_log::{EventLog, Kind, Level};
use roundelay::{Event, MemberState, Node, NodeId, PeerState, core::tokenring};
use roundelay_program::output::first_names;

pub(super) async fn record(node: &Node, log: &EventLog) {
    let mut events = node.events();
    log.add(Kind::Group, Level::Plain, format!("The agent {} started", node.name()));

    while let Some(event) = events.next().await {
        let kind = if matches!(event, Event::Lock(_)) { Kind::Token } else { Kind::Group };
        if let Some((level, text)) = describe(node, event) {
            log.add(kind, level, text);
        }
    }
}

/// Reads the views from the plan, which observers know as well.
pub(super) async fn record_views(node: &Node, log: &EventLog) {
    let mut last = None;
    loop {
        let plan = node.wait_plan(|plan| last != Some((plan.group_id, plan.view))).await;
        last = Some((plan.group_id, plan.view));

        let names: Vec<&str> = plan.voters.iter().map(|voter| voter.name.as_str()).collect();
        log.add(Kind::Group, Level::Plain, format!("View {}: {}", plan.view, first_names(&names)));
    }
}

fn describe(node: &Node, event: Event) -> Option<(Level, String)> {
    let me = node.name();

    Some(match event {
        // Gossip opens and closes the links to all other nodes as it likes.
        Event::Peer { peer, name, state } if shares_view_with(node, peer) => match state {
            PeerState::Up => (Level::Good, format!("{me} connected to {name}")),
            PeerState::Suspect => (Level::Wait, format!("{me} got no answer from {name}")),
            PeerState::Down => (Level::Bad, format!("{me} lost the connection to {name}")),
            PeerState::Left => return None,
        },
        Event::Member { name, state, .. } if name != me.as_str() => match state {
            MemberState::Alive => (Level::Good, format!("{name} is online")),
            MemberState::Dead => (Level::Bad, format!("{name} is offline")),
            MemberState::Left => (Level::Plain, format!("{name} has left")),
        },
        Event::Quorum { regained: true } => {
            (Level::Good, format!("{me} can reach a majority again"))
        }
        Event::Quorum { regained: false } => (Level::Bad, format!("{me} cannot reach a majority")),
        Event::Out { left: false, .. } if !node.observes() => {
            (Level::Wait, format!("The group runs without {me}, which asks to join"))
        }
        Event::Lock(tokenring::Event::Regenerated { lock }) => (
            Level::Wait,
            format!(
                "{me} replaced the token of the lock {lock}, which was lost in a change of the members"
            ),
        ),
        Event::Missed(count) => {
            (Level::Plain, format!("{count} events came too fast to be recorded"))
        }
        _ => return None,
    })
}

fn shares_view_with(node: &Node, peer: NodeId) -> bool {
    node.view().is_some_and(|view| view.position(peer).is_some())
}
