//! The flags and questions that connect a node: to listed neighbors, or to a network that it joins.

use crate::{
    args::{Gossip, StrategyArg},
    failure::Usage,
    files::{
        Peer, Peers,
        address::{Address, DEFAULT_PORT},
    },
    input::Input,
    output::Output,
    program::{Console, ask_name, check_name, introduce},
};
use roundelay::{Name, NodeId, Strategy};

/// The default k of the rumor strategy.
const K: f64 = 3.0;

/// The settings that a node starts with.
pub(super) struct Setup {
    /// The nodes with known addresses, including this one.
    pub(super) peers: Peers,
    /// The name of this node.
    pub(super) name: String,
    pub(super) gossip: roundelay::Gossip,
    pub(super) topology: Topology,
}

/// The peers of this node.
pub(super) enum Topology {
    /// Listed neighbors.
    Neighbors(Vec<NodeId>),
    /// The members of a network.
    Network { first: bool },
}

/// Determines the setup from the flags and by asking. None if the program should end.
pub(super) async fn find(args: &Gossip, console: &mut Console) -> Result<Option<Setup>, Usage> {
    let strategy = strategy(args)?;
    if let Some(target) = &args.join {
        return joining(args, target, strategy, console).await;
    }
    let peers = Peers::read(&args.machines, args.name.as_deref())?;
    check_name(&peers, args.name.as_deref(), &args.shared)?;
    let asked = console.ask(async |input, output| questions(args, &peers, input, output).await);
    let Some((name, neighbors)) = asked.await? else { return Ok(None) };
    Ok(Some(Setup {
        peers,
        name,
        topology: Topology::Neighbors(
            neighbors.iter().map(|name| NodeId::from_name(name)).collect(),
        ),
        gossip: roundelay::Gossip::with_neighbors(neighbors).strategy(strategy),
    }))
}

fn strategy(args: &Gossip) -> Result<Strategy, Usage> {
    match (args.strategy, args.k) {
        (StrategyArg::Tree, None) => Ok(Strategy::Tree),
        (StrategyArg::Tree, Some(_)) => {
            Err(Usage("--k belongs to --strategy rumor; leave one of the two out".into()))
        }
        (StrategyArg::Rumor, k) => Ok(Strategy::rumor(k.unwrap_or(K))),
    }
}

/// The setup of a node that joins at `target`.
async fn joining(
    args: &Gossip,
    target: &str,
    strategy: Strategy,
    console: &mut Console,
) -> Result<Option<Setup>, Usage> {
    let listen = args.shared.listen.as_deref();
    // With both addresses given, the file is not needed.
    let peers = if listen.is_none() || !Address::has_port(target) || args.machines.exists() {
        let read = Peers::read(&args.machines, args.name.as_deref());
        read.map_err(|Usage(reason)| {
            Usage(format!("{reason}; or do without: --listen HOST:PORT --join HOST:PORT"))
        })?
    } else {
        Peers::of(Vec::new())
    };
    let target = if Address::has_port(target) {
        Address::parse(target, DEFAULT_PORT).map_err(|reason| Usage(format!("--join: {reason}")))?
    } else {
        peers
            .named(target)
            .map_err(|Usage(reason)| Usage(format!("--join: {reason}")))?
            .address
            .clone()
    };
    let own = |name: &str| own_entry(name, &peers, listen);
    let own = if let Some(name) = &args.name {
        own(name).map_err(Usage)?
    } else {
        let question =
            async |input: &mut Input, output: &Output| input.answer("node name", output, own).await;
        let Some(own) = console.ask(question).await? else { return Ok(None) };
        own
    };
    Ok(Some(Setup {
        name: own.name.to_string(),
        topology: Topology::Network { first: own.address == target },
        gossip: roundelay::Gossip::join([target.to_string()]).strategy(strategy),
        // The network knows the addresses of the others.
        peers: Peers::of(vec![own]),
    }))
}

/// Where the node called `name` listens: in the file, or where `--listen` says.
fn own_entry(name: &str, peers: &Peers, listen: Option<&str>) -> Result<Peer, String> {
    if let Some(peer) = peers.list().iter().find(|peer| peer.name.as_str() == name) {
        return Ok(peer.clone());
    }
    let Some(listen) = listen else {
        let Err(Usage(reason)) = peers.named(name) else { unreachable!("it was just looked for") };
        return Err(format!("{reason}; write it there, or add --listen HOST:PORT"));
    };
    let name = Name::new(name).map_err(|error| format!("{name:?} is not a name: {error}"))?;
    let address = Address::parse(listen, DEFAULT_PORT);
    Ok(Peer { name, address: address.map_err(|reason| format!("--listen: {reason}"))? })
}

/// Asks for what no flag gave: the name, the number of neighbors, and their names.
async fn questions(
    args: &Gossip,
    peers: &Peers,
    input: &mut Input,
    output: &Output,
) -> Result<Option<(String, Vec<String>)>, Usage> {
    // Flags are checked before the first question.
    let given: Option<Vec<&str>> = args
        .neighbors
        .as_deref()
        .map(|list| list.split(',').map(str::trim).filter(|name| !name.is_empty()).collect());
    for name in given.iter().flatten() {
        peers.named(name)?;
    }
    if args.name.is_none() || given.is_none() {
        introduce(peers, input, output).await;
    }
    let Some(name) = ask_name(peers, args.name.clone(), "node name", input, output).await? else {
        return Ok(None);
    };
    let mut neighbors: Vec<String> = Vec::new();
    if let Some(given) = given {
        for neighbor in given {
            let checked = neighbor_answer(neighbor, &name, &neighbors, peers);
            neighbors.push(checked.map_err(|reason| Usage(format!("--neighbors: {reason}")))?);
        }
        return Ok(Some((name, neighbors)));
    }
    let most = peers.list().len() - 1;
    let count = |text: &str| match text.parse::<usize>() {
        Ok(count) if count <= most => Ok(count),
        _ => Err(format!("{text:?} is not a number from 0 to {most}")),
    };
    let Some(count) = input.answer("number of neighbours", output, count).await? else {
        return Ok(None);
    };
    while neighbors.len() < count {
        let question = format!("name of neighbour {}", neighbors.len() + 1);
        let check = |text: &str| neighbor_answer(text, &name, &neighbors, peers);
        match input.answer(&question, output, check).await? {
            Some(neighbor) => neighbors.push(neighbor),
            None => return Ok(None),
        }
    }
    Ok(Some((name, neighbors)))
}

/// Checks the name of a neighbor.
fn neighbor_answer(
    text: &str,
    own: &str,
    before: &[String],
    peers: &Peers,
) -> Result<String, String> {
    let peer = peers.named(text).map_err(|Usage(reason)| reason)?;
    if text == own {
        return Err(format!("{text} is this node itself; name a different one"));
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
        let peers = crate::program::listing::peers("a h 1\nb h 2\nc h 3");
        let answer = |text| neighbor_answer(text, "a", &["b".into()], &peers);
        assert_eq!(answer("c"), Ok("c".into()));
        assert!(answer("a").unwrap_err().contains("itself"));
        assert!(answer("b").unwrap_err().contains("listed twice"));
        assert!(answer("x").unwrap_err().contains("is not in"));
    }
}
