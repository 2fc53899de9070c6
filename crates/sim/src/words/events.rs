//! The wording of events.

use super::{Wording, access_text, lower, names, quoted, rumor_text};
use roundelay_core::{
    bootstrap::{self, StartError},
    change,
    gossip::{self, Heard},
    multicast, stack, tokenring,
};

/// Returns the ticket of the request that an event answers.
pub(crate) fn ticket(event: &stack::Event) -> Option<u64> {
    use stack::Event as E;
    match event {
        E::Lock(
            tokenring::Event::Granted { ticket, .. }
            | tokenring::Event::Released { ticket, .. }
            | tokenring::Event::Refused { ticket, .. }
            | tokenring::Event::Lost { ticket, .. },
        )
        | E::Order(
            multicast::Event::Sent { ticket, .. } | multicast::Event::Refused { ticket, .. },
        )
        | E::Gossip(
            gossip::Event::Published { ticket, .. } | gossip::Event::Refused { ticket, .. },
        ) => Some(*ticket),
        _ => None,
    }
}

impl Wording<'_> {
    /// Describes an event for the application.
    pub(crate) fn event(self, event: &stack::Event) -> String {
        match event {
            stack::Event::Peer { peer, state } => {
                format!("{} is {}", self.names.name(*peer), lower(state))
            }
            stack::Event::Bootstrap(event) => self.bootstrap_event(event),
            stack::Event::View { view, joins, loss, position } => {
                let ring = self.nodes(view.ring.iter().map(|at| view.members[usize::from(*at)].id));
                let after = (*position > 0).then(|| format!(", after message {position}"));
                let after = after.unwrap_or_default();
                let joins = if *joins { ", as a new member" } else { "" };
                let loss = if *loss { ", messages may be lost" } else { "" };
                format!("installed {}, ring {ring}{after}{joins}{loss}", self.view(view))
            }
            stack::Event::Out { left: true, .. } => "left the group".into(),
            stack::Event::Out { slow: true, .. } => "was removed because it was too slow".into(),
            stack::Event::Out { .. } => "is not a member of the group".into(),
            stack::Event::Change(event) => self.change_event(event),
            stack::Event::Lock(event) => self.lock_event(event),
            stack::Event::Order(event) => self.order_event(event),
            stack::Event::Gossip(event) => self.gossip_event(event),
            stack::Event::Scheduler(event) => super::scheduler::event(event),
            stack::Event::Holds(event) => super::holds::event(event),
            stack::Event::Roles(event) => super::roles::event(event),
            stack::Event::Values(event) => super::values::event(event),
            stack::Event::Holders(_, clients) => {
                format!("learned of {} holders", clients.holders.len())
            }
            stack::Event::LeaveDone => "finished leaving".into(),
            other => format!("{other:?}"),
        }
    }

    fn bootstrap_event(self, event: &bootstrap::Event) -> String {
        use bootstrap::Event as E;
        match event {
            E::WaitingFor(missing) => format!("the start is waiting for {}", names(missing)),
            E::Refused(error) => format!("start refused: {}", start_error(error)),
            E::OtherGroup { peer, kin, .. } => {
                let kin = match kin {
                    bootstrap::Kin::Newer => "created by force without this node",
                    bootstrap::Kin::Older => "from which this one was created by force",
                    bootstrap::Kin::Apart => "unrelated to this one",
                };
                format!("{} is in a different group, {kin}", self.names.name(*peer))
            }
            E::Installed { .. } | E::Outside { .. } => lower(event),
        }
    }

    fn change_event(self, event: &change::Event) -> String {
        use change::Event as E;
        match event {
            E::Quorum { regained: true } => "a quorum is reachable again".into(),
            E::Quorum { regained: false } => "no quorum is reachable".into(),
            E::JoinRefused(reason) => {
                format!("the group refuses this node: {}", self.refused_join(reason))
            }
            E::GaveWay { to } => format!("gave way to the branch of {}", self.names.name(*to)),
            E::Split { from } => format!("{} stays on another branch", self.names.name(*from)),
            E::ForceRefused(error) => format!("force refused: {error}"),
            other => lower(other),
        }
    }

    fn lock_event(self, event: &tokenring::Event) -> String {
        use tokenring::Event as E;
        match event {
            E::Granted { lock, fence, access, .. } => {
                format!("granted {lock}{}, fence {fence}", access_text(*access))
            }
            E::Released { lock, fence, .. } => format!("released {lock}, fence {fence}"),
            E::Refused { lock, reason, .. } => format!("refused {lock}: {}", lower(reason)),
            E::Token { hop, from, .. } => {
                format!("received the token, hop {hop}, from {}", self.names.name(*from))
            }
            E::WaitingFor(member) => {
                format!("the lock is waiting for {}", self.names.name(*member))
            }
            E::Lost { lock, fence, reason, .. } => {
                format!("lost {lock}, fence {fence}: {}", lower(reason))
            }
            E::Regenerated { lock } => format!("created a new token of {lock}"),
            E::FencesUsedUp => "no fences are left in this view".into(),
        }
    }

    fn order_event(self, event: &multicast::Event) -> String {
        use multicast::Event as E;
        match event {
            E::Delivered(delivery) => {
                let (position, time) = (delivery.position, delivery.time);
                let (sender, text) = (self.names.name(delivery.sender), quoted(&delivery.payload));
                format!("delivered {position}: {text} from {sender}, time {time}")
            }
            E::Sent { position, .. } => format!("own message has position {position}"),
            E::Refused { reason, .. } => format!("message refused: {}", lower(reason)),
            E::Missed { from, to } => format!("missed messages {from} to {to}"),
            E::SnapshotWanted { position } => format!("snapshot requested at position {position}"),
            E::Restored { position, .. } => format!("restored at position {position}"),
            E::Gathered
            | E::Lacking
            | E::Learned
            | E::Drained
            | E::CaughtUp
            | E::Advanced { .. } => lower(event),
        }
    }

    fn gossip_event(self, event: &gossip::Event) -> String {
        use gossip::Event as E;
        match event {
            E::Heard(Heard { origin, sequence, hops, topic, payload, .. }) => {
                let (origin, text) = (self.origin(*origin), rumor_text(topic, payload));
                format!("received rumor {sequence} of {origin}: {text}, hops {hops}")
            }
            E::InOrder { missed, heard: Heard { origin, sequence, .. } } => {
                let gap = if *missed > 0 { format!(", {missed} missing") } else { String::new() };
                format!("next in order: rumor {sequence} of {}{gap}", self.origin(*origin))
            }
            E::Published { sequence, .. } => format!("published rumor {sequence}"),
            E::HeardBy { sequence, heard, missing, .. } if missing.is_empty() => {
                format!("rumor {sequence} reached all {heard} nodes")
            }
            E::HeardBy { sequence, heard, missing, .. } => {
                let missing = self.nodes(missing.iter().copied());
                format!("rumor {sequence} reached {heard} nodes, but not {missing}")
            }
            E::Refused { reason, .. } => format!("rumor refused: {}", lower(reason)),
            E::NeighborUp(peer) => format!("{} is a neighbor", self.names.name(*peer)),
            E::Member(member) => format!("{} is {} in its list", member.name, lower(&member.state)),
            E::LinkWanted { name, .. } => format!("needs a link to {name}"),
            E::LinkUnwanted(peer) => format!("needs no link to {}", self.names.name(*peer)),
            E::NameTaken { .. } => "another node has its name".into(),
            E::NetworkFull => "the network is full".into(),
            E::ContactWanted => "needs a contact to join through".into(),
        }
    }
}

fn start_error(error: &StartError) -> String {
    match error {
        StartError::Starting => "already starting".into(),
        StartError::AlreadyStarted(by) => format!("{by} has started already"),
        StartError::GaveWay(to) => format!("{to} takes precedence"),
        StartError::OtherList => "a different list of members".into(),
        StartError::SharedSuccessor(first, second, next) => {
            format!("{first} and {second} both have {next} as next")
        }
        StartError::LeftOut(left_out) => format!("the ring leaves out {}", names(left_out)),
        StartError::NoGroup => "this node has no group".into(),
    }
}
