//! The last events that this agent has seen. It records them whether or not a page is open.

use super::health::Level;
use crate::messages::rumor_log::Now;
use roundelay::{Event, MemberState, Node, NodeId, PeerState, core::tokenring};
use roundelay_program::output::first_names;
use serde::Serialize;
use std::collections::VecDeque;
use tokio::sync::watch;

const EVENTS_MAX: usize = 200;

pub(crate) struct EventLog {
    node: Node,
    /// The newest first.
    entries: watch::Sender<VecDeque<Entry>>,
}

#[derive(Clone, Serialize)]
pub(super) struct Entry {
    /// Counts the events of the agent.
    number: u64,
    time_ms: u64,
    level: Level,
    text: String,
}

impl EventLog {
    pub(crate) fn new(node: Node) -> Self {
        Self { node, entries: watch::Sender::default() }
    }

    pub(super) fn list(&self) -> VecDeque<Entry> {
        self.entries.borrow().clone()
    }

    /// Records events for as long as the node runs.
    pub(super) async fn record(&self) {
        let mut events = self.node.events();
        self.add(Level::Plain, format!("The agent {} started", self.node.name()));

        tokio::select! {
            () = self.record_views() => {}
            () = async {
                while let Some(event) = events.next().await {
                    if let Some((level, text)) = self.describe(event) {
                        self.add(level, text);
                    }
                }
            } => {}
        }
    }

    /// Reads the views from the plan, which observers know as well.
    async fn record_views(&self) {
        let mut last = None;
        loop {
            let plan = self.node.wait_plan(|plan| last != Some((plan.group_id, plan.view))).await;
            last = Some((plan.group_id, plan.view));

            let names: Vec<&str> = plan.voters.iter().map(|voter| voter.name.as_str()).collect();
            self.add(Level::Plain, format!("View {}: {}", plan.view, first_names(&names)));
        }
    }

    fn describe(&self, event: Event) -> Option<(Level, String)> {
        let me = self.node.name();

        Some(match event {
            // Gossip opens and closes the links to all other nodes as it likes.
            Event::Peer { peer, name, state } if self.shares_view_with(peer) => match state {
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
            Event::Quorum { regained: false } => {
                (Level::Bad, format!("{me} cannot reach a majority"))
            }
            Event::Out { left: false, .. } if !self.node.observes() => {
                (Level::Wait, format!("The group runs without {me}, which asks to join"))
            }
            Event::Lock(tokenring::Event::Lost { lock, fence, .. }) => {
                (Level::Bad, format!("{me} lost the lock {lock} (fence {fence})"))
            }
            Event::Lock(tokenring::Event::Regenerated { lock }) => (
                Level::Wait,
                format!("The token of {lock} was lost with its member; {me} created a new one"),
            ),
            Event::Missed(count) => {
                (Level::Plain, format!("{count} events came too fast to be recorded"))
            }
            _ => return None,
        })
    }

    fn shares_view_with(&self, peer: NodeId) -> bool {
        self.node.view().is_some_and(|view| view.position(peer).is_some())
    }

    fn add(&self, level: Level, text: String) {
        self.entries.send_modify(|entries| {
            let number = entries.front().map_or(1, |last| last.number + 1);
            entries.push_front(Entry { number, time_ms: Now::read().wall_ms, level, text });
            entries.truncate(EVENTS_MAX);
        });
    }
}
