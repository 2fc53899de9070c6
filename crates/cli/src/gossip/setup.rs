//! The flags and questions that connect a node: to listed neighbors, or to a network that it joins.

use crate::{
    args::{Gossip, StrategyArg},
    classic::{Console, check_name, find},
};
use roundelay::{Name, NodeId, Strategy};
use roundelay_client::address::Address;
use roundelay_program::{
    Usage,
    files::{Peer, Peers},
};

const K_DEFAULT: f64 = 3.0;

/// The settings that a node starts with.
pub(super) struct Setup {
    /// The nodes with known addresses, including this one.
    pub(super) peers: Peers,
    pub(super) name: String,
    pub(super) gossip: roundelay::Gossip,
    pub(super) topology: Topology,
}

/// The peers of this node.
pub(super) enum Topology {
    Neighbors(Vec<NodeId>),
    /// The members of a joined network. The `first` node is the one that the others join.
    Network {
        first: bool,
        /// The value of `--join`.
        contact: String,
    },
}

/// Checks the flags, and asks for missing ones.
pub(super) async fn ask(args: &Gossip, console: &mut Console) -> anyhow::Result<Setup> {
    let strategy = strategy(args)?;
    if let Some(target) = &args.join {
        return joining(args, target, strategy, console).await;
    }
    let peers = Peers::read(&args.identity.machines, args.identity.name())?;
    check_name(&peers, args.identity.name(), &args.shared)?;
    let (name, neighbors) = ask_names(args, &peers, console).await?;
    let topology = Topology::Neighbors(neighbors.iter().map(|it| NodeId::from_name(it)).collect());
    let gossip = roundelay::Gossip::with_neighbors(neighbors).strategy(strategy);
    Ok(Setup { peers, name, gossip, topology })
}

fn strategy(args: &Gossip) -> Result<Strategy, Usage> {
    match (args.strategy, args.k) {
        (StrategyArg::Tree, None) => Ok(Strategy::Tree),
        (StrategyArg::Tree, Some(_)) => {
            Err(Usage("--k belongs to --strategy rumor; leave one of the two out".into()))
        }
        (StrategyArg::Rumor, k) => Ok(Strategy::rumor(k.unwrap_or(K_DEFAULT))),
    }
}

/// The setup of a node that joins at `target`.
async fn joining(
    args: &Gossip,
    target: &str,
    strategy: Strategy,
    console: &mut Console,
) -> anyhow::Result<Setup> {
    let listen = args.shared.listen.as_deref();
    // With both addresses given, the file is not needed.
    let peers = if listen.is_none() || !Address::has_port(target) || args.identity.machines.exists()
    {
        let read = Peers::read(&args.identity.machines, args.identity.name());
        read.map_err(|Usage(reason)| {
            Usage(format!("{reason}; or do without: --listen HOST:PORT --join HOST:PORT"))
        })?
    } else {
        Peers::of(Vec::new())
    };
    let contact = target.to_owned();
    let target = if Address::has_port(target) {
        Address::parse(target)
    } else {
        find(&peers, target).map(|peer| peer.address.clone())
    };
    let target = target.map_err(|reason| Usage(format!("--join: {reason}")))?;
    let parse = |name: &str| own_entry(name, &peers, listen);
    let own = match args.identity.name() {
        Some(name) => parse(name).map_err(Usage)?,
        None => console.ask("peer name", parse).await?,
    };
    Ok(Setup {
        name: own.name.to_string(),
        topology: Topology::Network { first: own.address == target, contact },
        gossip: roundelay::Gossip::join([target.to_string()]).strategy(strategy),
        // The network knows the addresses of the others.
        peers: Peers::of(vec![own]),
    })
}

/// The entry of this node: from the file, or else with the address of `--listen`.
fn own_entry(name: &str, peers: &Peers, listen: Option<&str>) -> Result<Peer, String> {
    let listen = match (find(peers, name), listen) {
        (Ok(peer), _) => return Ok(peer.clone()),
        (Err(_), Some(listen)) => listen,
        (Err(why), None) => {
            return Err(format!("{why}; write it there, or add --listen HOST:PORT"));
        }
    };
    let name = Name::new(name).map_err(|error| format!("{name:?} is not a name: {error}"))?;
    let address = Address::parse(listen);
    Ok(Peer { name, address: address.map_err(|reason| format!("--listen: {reason}"))? })
}

/// The names of this node and its neighbors, from the flags or else from the user.
async fn ask_names(
    args: &Gossip,
    peers: &Peers,
    console: &mut Console,
) -> anyhow::Result<(String, Vec<String>)> {
    // Flags are checked before the first question.
    let names = args.neighbors.iter().flat_map(|list| list.split(','));
    let given: Vec<&str> = names.map(str::trim).filter(|name| !name.is_empty()).collect();
    for name in &given {
        peers.named(name)?;
    }
    let name = args.identity.name();
    if name.is_none() || args.neighbors.is_none() {
        console.introduce(peers).await;
    }
    let name = console.ask_name(peers, name, "peer name").await?;
    let mut neighbors: Vec<String> = Vec::new();
    if args.neighbors.is_some() {
        for neighbor in given {
            let checked = check_neighbor(neighbor, &name, &neighbors, peers);
            neighbors.push(checked.map_err(|reason| Usage(format!("--neighbors: {reason}")))?);
        }
        return Ok((name, neighbors));
    }
    let most = peers.list.len() - 1;
    let count = |text: &str| match text.parse::<usize>() {
        Ok(count) if count <= most => Ok(count),
        _ => Err(format!("{text:?} is not a number from 0 to {most}")),
    };
    let count = console.ask("number of neighbors", count).await?;
    while neighbors.len() < count {
        let question = format!("name of neighbor {}", neighbors.len() + 1);
        let check = |text: &str| check_neighbor(text, &name, &neighbors, peers);
        neighbors.push(console.ask(&question, check).await?);
    }
    Ok((name, neighbors))
}

fn check_neighbor(
    text: &str,
    own: &str,
    before: &[String],
    peers: &Peers,
) -> Result<String, String> {
    let peer = find(peers, text)?;
    if text == own {
        return Err(format!("{text} is this peer itself; name a different one"));
    }
    if before.iter().any(|name| name == text) {
        return Err(format!("{text} is listed twice; list each neighbor once"));
    }
    Ok(peer.name.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbors_are_distinct() {
        let peers = Peers::parse("a h 1\nb h 2\nc h 3").unwrap();
        let answer = |text| check_neighbor(text, "a", &["b".into()], &peers);
        assert_eq!(answer("c"), Ok("c".into()));
        assert!(answer("a").unwrap_err().contains("itself"));
        assert!(answer("b").unwrap_err().contains("listed twice"));
        assert!(answer("x").unwrap_err().contains("is not in"));
    }
}
