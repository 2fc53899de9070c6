//! The real gossip protocol, as it runs in a node that has joined a network.

use super::{
    Options, Strategy,
    peer::{Notice, Peer, Population, RumorCopy, TABLES_MAX, Weight, name},
};
use core::time::Duration;
use roundelay_core::{
    InstanceId, Name,
    gossip::{
        self, Command, Config, Content, Event, Gossip, Have, Heard, MEMBERS_MAX, Member,
        MemberState, Message, Neighbors, Roster, Rumor, Topic,
    },
    rules,
};

/// No node restarts.
const INSTANCE: InstanceId = rules::current(InstanceId(1));
/// Replaces [`TABLES_MAX`] if nodes die silently. So many member tables take gigabytes.
const SILENT_TABLES_MAX: u32 = 20_000;
/// A rumor begins with its number.
const NUMBER_BYTES: u32 = 4;

impl Peer for Gossip {
    const LINKED: bool = true;

    fn create(population: &Population<'_>) -> impl Iterator<Item = Self> {
        let mut names: Vec<Name> = (0..population.options.total_nodes()).map(name).collect();
        names.sort_by_cached_key(Name::id);
        let present = (0..).zip(&names).filter(|(node, _)| !population.late.contains(node));
        // With a shared list, no node would notice a silent death.
        let Options { kill, silence, latency, strategy, .. } = population.options;
        let dies_silently = *kill > 0 && !silence.is_zero();
        let own_max = if dies_silently { SILENT_TABLES_MAX } else { TABLES_MAX };
        let is_fixed = names.len() > own_max as usize;
        let roster = Roster::new(present.map(|(_, name)| member(name)), is_fixed);
        let latency = (*latency.start() + *latency.end()) / 2;
        (0..).zip(names).map(move |(node, name)| {
            let alone =
                population.late.contains(&node).then(|| Roster::new([member(&name)], false));
            Self::within(config(name, *strategy), alone.as_ref().unwrap_or(&roster), latency)
        })
    }

    fn publish(rumor: u32, options: &Options) -> Command {
        let mut payload = rumor.to_be_bytes().to_vec();
        payload.resize(options.payload.max(NUMBER_BYTES) as usize, 0);
        Command::Publish { ticket: 0, topic: Topic::default(), payload: payload.into() }
    }

    fn membership(command: Command) -> Option<Command> {
        Some(command)
    }

    fn weight(message: &Message, _: &Options) -> Weight {
        let (copies, bytes) = match message {
            Message::Rumor(rumor) | Message::Delegated { rumor, .. } => {
                (u32::from(rumor.sequence > 0), rumor_bytes(rumor))
            }
            Message::Prune | Message::Graft => (0, 0),
            Message::Hash(_) | Message::Neighbor { .. } => (0, 8),
            Message::Table { rumors, .. } => (0, 8 + 8 * usize::from(rumors.is_some())),
            Message::Ping { .. } | Message::Ack { .. } => (0, 16),
            Message::Parts { parts, .. } => (0, 12 * parts.len()),
            Message::Known { .. } => (0, ORIGIN + 8),
            Message::Digest { have, .. } | Message::Difference(have) => {
                (0, have.iter().map(have_bytes).sum())
            }
            Message::WantReceipt(have) | Message::Receipt(have) => (0, have_bytes(have)),
            Message::Want { ranges, .. } | Message::Forgotten(ranges) => {
                (0, ranges.len() * (ORIGIN + 16))
            }
            Message::Rumors { said, .. } => {
                let bytes: usize = said.iter().map(|(_, _, payload)| 4 + payload.len()).sum();
                (said.len() as u32, ORIGIN + 8 + bytes)
            }
            Message::Members { members, .. } => (0, members.iter().map(member_bytes).sum()),
            Message::WhoHeard { .. } => (0, ORIGIN + 8 + 4 + 4 + 1),
            Message::Hearers { nodes, .. } => (0, ORIGIN + 8 + 4 + 4 + 8 * nodes.len()),
        };
        Weight { copies, bytes: 1 + bytes as u32 }
    }
}

impl From<Event> for Notice {
    fn from(event: Event) -> Self {
        match event {
            Event::Heard(Heard { hops, payload, .. }) => {
                let (number, _) = payload.split_first_chunk().expect("it begins with its number");
                Self::Heard(RumorCopy { rumor: u32::from_be_bytes(*number), hops })
            }
            Event::LinkWanted { name, .. } => Self::LinkWanted(name.id()),
            Event::LinkUnwanted(peer) => Self::LinkUnwanted(peer),
            Event::Member(Member { name, state, .. }) => Self::Member(name.id(), state),
            Event::ContactWanted => Self::ContactWanted,
            _ => Self::Other,
        }
    }
}

/// Returns the library's settings.
fn config(name: Name, strategy: Strategy) -> Config {
    Config {
        name,
        life: INSTANCE,
        neighbors: Neighbors::Joined { address: String::new(), in_group: false, known: Vec::new() },
        strategy: match strategy {
            Strategy::Rumor { k } => gossip::Strategy::Rumor { k },
            _ => gossip::Strategy::Tree,
        },
        rumor_bytes_max: 64 << 20,
        piece_bytes: 60 << 10,
        retention_age: Duration::from_mins(10),
        retention_bytes: 64 << 20,
        round: Duration::from_millis(50),
        anti_entropy: Duration::from_secs(2),
        origins_max: 2 * MEMBERS_MAX,
    }
}

fn member(name: &Name) -> Member {
    let (name, address, state) = (name.clone(), String::new(), MemberState::Alive);
    Member { name, life: INSTANCE, address, incarnation: 0, state, in_group: false }
}

/// The size of a node id with an instance id.
const ORIGIN: usize = 8 + 16;

fn rumor_bytes(rumor: &Rumor) -> usize {
    let content = match &rumor.content {
        Content::Record { name } => name.as_str().len(),
        Content::User { payload, .. } | Content::Piece { payload, .. } => payload.len(),
    };
    ORIGIN + 8 + 4 + 1 + content
}

fn have_bytes(have: &Have) -> usize {
    ORIGIN + 8 + 16 * have.beyond.len()
}

fn member_bytes(member: &Member) -> usize {
    member.name.as_str().len() + 16 + member.address.len() + 8 + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The simulation runs gossip without a stack, and must not miss the rules that only a stack follows.
    #[test]
    fn nodes_run_the_rules_of_a_real_node() {
        let roster = Roster::new([member(&name(0))], false);
        let node = Gossip::within(config(name(0), Strategy::Tree), &roster, Duration::ZERO);

        let own = node.members().next().unwrap();

        assert_eq!(own.life, member(&name(0)).life, "its peers know it by another id");
        assert_eq!(rules::known_to(own.life), rules::CURRENT);
    }
}
