//! Plans how an agent gets into its group: it creates one, alone or with others, or joins one.

use super::{
    dns_bootstrap::{self, DnsBootstrap, Found},
    rejoin,
};
use crate::{
    args::{Agent, DNS_PREFIX, is_file},
    options::Options,
    server::entrance::Entrance,
};
use roundelay::{
    Builder, Events, Gossip, Group, Guest, Name, Node, Rumors, Trigger, remembers_group,
};
use roundelay_client::address::{Address, is_loopback};
use roundelay_program::{
    Usage,
    files::{Peer, Peers},
    node::{Context, launch, with_data_dir},
};
use std::{net::TcpListener, path::Path};
use tokio::sync::mpsc;

/// Everything that is decided before the node starts.
pub(super) struct Plan {
    pub(super) name: Name,
    /// The agents that create the group, including this one.
    pub(super) peers: Peers,
    /// Whether several agents create the group together.
    pub(super) is_listed: bool,
    /// Whether this agent creates a group because it knows of none.
    creates_alone: bool,
    /// The addresses to join through.
    contacts: Vec<String>,
    /// The address for other nodes, if it differs from the listen address.
    advertise: Option<Address>,
    /// The port of the node, if the agent has opened it already.
    listener: Option<TcpListener>,
}

impl Plan {
    /// Makes the plan. With `--join dns:NAME`, this waits for the other agents, and returns None if
    /// the exit is requested first.
    pub(super) async fn make(
        args: &Agent,
        context: &Context,
        entrance: &mut Entrance,
    ) -> anyhow::Result<Option<Self>> {
        let file = args.join.iter().find(|target| is_file(target));
        if (args.expect.is_some() || file.is_some()) && args.fence_above.is_some() {
            let text = "--fence-above does not work for a group that several agents create together; start one agent \
                        with --fence-above and without --join, then let the others join it";
            return Err(Usage(text.into()).into());
        }

        let mut plan = if let Some(file) = file {
            Self::from_file(args, file)?
        } else {
            let name = Name::new(&args.name).map_err(|error| Usage(format!("--name: {error}")))?;
            let listen = args.listen.as_deref().unwrap_or("127.0.0.1");
            let own = Peer { name, address: address_of_flag("--listen", listen)? };
            if let Some(dns) = dns_bootstrap(args, &own)? {
                let listener = dns_bootstrap::listen(&own.address).await?;
                let found = dns.find(&own, args, context, entrance, &listener).await?;
                let Some(found) = found else { return Ok(None) };
                Self { listener: Some(listener), ..Self::from_dns(own, found, dns.names) }
            } else {
                Self::from_addresses(args, own)?
            }
        };

        plan.advertise = args.advertise.clone().or(plan.advertise);
        if let Some(addresses) = rejoin::addresses() {
            plan.contacts.retain(|contact| !addresses.contains(contact));
            plan.contacts.splice(0..0, addresses);
        }
        Ok(Some(plan))
    }

    /// Starts the node. It hands the connections of clients over to `guests`.
    pub(super) async fn start(
        &mut self,
        args: &Agent,
        guests: mpsc::Sender<Guest>,
    ) -> anyhow::Result<(Node, Events, Rumors)> {
        // An agent that is to join a group never creates one.
        let joins = !self.contacts.is_empty() || rejoin::addresses().is_some();
        let group = Group::of(self.peers.list.iter().map(|peer| peer.name.as_str()))
            .trigger(if joins { Trigger::Command } else { Trigger::FirstOfList })
            .open(true)
            .automatic(self.can_observe(args))
            .lease(args.lease)
            .fences_above(args.fence_above.unwrap_or(0));

        let listener = self.listener.take();
        let join_addresses = self.join_addresses(args);
        let configure = |mut builder: Builder| {
            if let Some(listener) = listener {
                builder = builder.listener(listener);
            }
            if !args.observer {
                builder = builder.group(group);
            }
            if let Some(address) = &self.advertise {
                builder = builder.advertise(address.to_string());
            }

            let builder = builder.check_join(join_addresses);
            let builder = builder.gossip(Gossip::join(self.contacts.clone())).guests(guests);
            with_data_dir(builder.durable(args.durable), args.data_dir.clone())
        };

        launch(&self.peers, self.name.as_str(), args.listen.as_deref(), &args.security, configure)
            .await
    }

    pub(super) fn options(&self, args: &Agent) -> Options {
        Options {
            listed: self.peers.list.clone(),
            joins: self.join_addresses(args),
            security: args.security.clone(),
            data_dir: args.data_dir.clone(),
            creates_alone: self.creates_alone,
            is_stateless: args.data_dir.is_none(),
        }
    }

    /// Whether this agent can call members. Without a key, only those on its own machine accept that.
    fn can_observe(&self, args: &Agent) -> bool {
        let own = self.peers.list.iter().find(|peer| peer.name == self.name);
        let reached = self.advertise.as_ref().or(own.map(|peer| &peer.address));

        let is_local = reached.and_then(Address::ip).is_some_and(is_loopback);
        is_local || args.security.keys.credentials().is_some()
    }

    /// The addresses that `--join` gives for other agents.
    fn join_addresses(&self, args: &Agent) -> Vec<String> {
        if args.join.iter().any(|target| is_file(target)) {
            let others = self.peers.list.iter().filter(|peer| peer.name != self.name);
            return others.map(|peer| peer.address.to_string()).collect();
        }
        // The plan has already refused invalid addresses.
        join_targets(args).iter().flatten().map(ToString::to_string).collect()
    }

    /// A file lists this agent with all others.
    fn from_file(args: &Agent, file: &str) -> Result<Self, Usage> {
        if args.observer {
            return Err(Usage(format!(
                "--join: {file} lists the members that create a group; an observer needs the address of a member"
            )));
        }
        if args.join.len() > 1 {
            let text = format!("--join: {file} already lists all members; remove the other values");
            return Err(Usage(text));
        }

        let peers = Peers::read(Path::new(file), Some(&args.name))?;
        peers.check_group()?;
        let Peer { name, address } = peers.named(&args.name)?.clone();
        Ok(Self::together(name, peers, Some(address)))
    }

    /// This agent joins the agents that DNS lists, or creates a group together with them.
    fn from_dns(own: Peer, found: Found, names: Vec<Address>) -> Self {
        let Found { group_exists, mut others, own_address } = found;
        if group_exists {
            // The names may resolve to more agents later.
            let contacts: Vec<_> =
                others.into_iter().map(|peer| peer.address).chain(names).collect();
            return Self { advertise: own_address, ..Self::single(own, &contacts, false) };
        }

        let name = own.name.clone();
        others.push(own);
        // All agents need the same list.
        others.sort_by(|a, b| a.name.cmp(&b.name));
        Self::together(name, Peers::of(others), own_address)
    }

    /// This agent joins members at known addresses. Without any, it creates a group alone.
    fn from_addresses(args: &Agent, own: Peer) -> Result<Self, Usage> {
        let targets = join_targets(args)?;
        let reached = args.advertise.as_ref().unwrap_or(&own.address);
        let is_local = reached.ip().is_some_and(is_loopback);
        if args.observer && args.security.keys.credentials().is_none() && !is_local {
            let text =
                "--observer needs a key to use members on other machines; add --group-key FILE";
            return Err(Usage(text.into()));
        }

        targets.iter().try_for_each(|target| check(target, reached))?;
        let creates_alone = targets.is_empty() && !knows_group(args, &own.name)?;
        Ok(Self::single(own, &targets, creates_alone))
    }

    fn together(name: Name, peers: Peers, advertise: Option<Address>) -> Self {
        Self {
            name,
            peers,
            is_listed: true,
            creates_alone: false,
            contacts: Vec::new(),
            advertise,
            listener: None,
        }
    }

    fn single(own: Peer, contacts: &[Address], creates_alone: bool) -> Self {
        let name = own.name.clone();
        let peers = Peers::of(vec![own]);
        let contacts = contacts.iter().map(ToString::to_string).collect();
        Self {
            name,
            peers,
            is_listed: false,
            creates_alone,
            contacts,
            advertise: None,
            listener: None,
        }
    }
}

/// The search for other agents by DNS, if the arguments ask for one.
fn dns_bootstrap(args: &Agent, own: &Peer) -> Result<Option<DnsBootstrap>, Usage> {
    let dns_names = args.join.iter().filter(|target| target.starts_with(DNS_PREFIX)).count();
    if dns_names == 0 || args.observer {
        return Ok(None);
    }

    let expected = match args.expect {
        Some(expected) if dns_names == args.join.len() => expected,
        _ => {
            let text = "--join dns:NAME also needs --expect N, the number of agents that create the group, and \
                        accepts only other dns: names beside it";
            return Err(Usage(text.into()));
        }
    };

    let names = join_targets(args)?;
    let knows_group = knows_group(args, &own.name)?;
    // Other agents cannot dial a wildcard address.
    let is_wildcard = own.address.ip().is_some_and(|ip| ip.is_unspecified());
    let needs_own_address = is_wildcard && args.advertise.is_none();
    Ok(Some(DnsBootstrap { names, expected, knows_group, needs_own_address }))
}

fn join_targets(args: &Agent) -> Result<Vec<Address>, Usage> {
    let targets = args.join.iter().map(|text| text.strip_prefix(DNS_PREFIX).unwrap_or(text));
    targets.map(|text| address_of_flag("--join", text)).collect()
}

fn address_of_flag(flag: &str, text: &str) -> Result<Address, Usage> {
    Address::parse(text).map_err(|reason| Usage(format!("{flag}: {reason}")))
}

/// Whether the data directory or the previous instance knows of a group.
fn knows_group(args: &Agent, name: &Name) -> Result<bool, Usage> {
    if rejoin::addresses().is_some() {
        return Ok(true);
    }
    let Some(dir) = &args.data_dir else { return Ok(false) };
    remembers_group(dir, name).map_err(|error| Usage(error.to_string()))
}

/// Refuses a `--join` target that is this agent, or that could not reach it at `own`.
fn check(target: &Address, own: &Address) -> Result<(), Usage> {
    if target == own {
        return Err(Usage(format!(
            "--join: {target} is this agent itself; use the address of another member, or omit --join to create \
             a group; a second agent on this machine needs its own port: --listen 127.0.0.1:7465"
        )));
    }

    if own.ip().is_some_and(is_loopback) && target.ip().is_some_and(|ip| !is_loopback(ip)) {
        return Err(Usage(format!(
            "{target} cannot reach this agent at {own}; add --listen with an address of this machine that \
             other machines can reach"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn impossible_targets_are_refused() {
        let check = |target, own| {
            let parse = |text| address_of_flag("--join", text).unwrap();
            check(&parse(target), &parse(own)).map_err(|Usage(reason)| reason)
        };
        assert_eq!(check("10.0.0.4", "10.0.0.5"), Ok(()));
        assert_eq!(check("127.0.0.1", "127.0.0.2"), Ok(()));
        assert_eq!(check("web1", "127.0.0.1"), Ok(()));
        assert!(check("10.0.0.4", "10.0.0.4:7464").unwrap_err().contains("is this agent itself"));
        assert!(check("10.0.0.4", "127.0.0.1").unwrap_err().contains("add --listen"));
    }
}
