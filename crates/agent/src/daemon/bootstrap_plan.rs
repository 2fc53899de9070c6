//! Decides how an agent gets into its group: it creates one alone, creates one together with others, or joins one.

use super::{
    dns_bootstrap::{DnsBootstrap, Found},
    rejoin,
    state::Options,
};
use crate::{
    args::{
        Shared,
        agent::{Agent, is_file},
    },
    failure::Usage,
    files::{
        Peer, Peers,
        address::{Address, DEFAULT_PORT, Host},
    },
    program::{Context, keep},
};
use roundelay::{
    Builder, Events, Gossip, Group, Guest, Name, Node, Rumors, Trigger, remembers_group,
};
use std::path::{Path, PathBuf};
use tokio::sync::mpsc;

/// The prefix of a DNS name in place of a host.
const DNS: &str = "dns:";

/// Everything that is decided before the node starts.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) name: Name,
    /// The agents that create the group, this one included.
    pub(super) peers: Peers,
    /// Whether several agents create the group.
    pub(super) is_listed: bool,
    /// Whether this agent creates a group because it knows of none.
    creates_alone: bool,
    /// None for an observer.
    group: Option<Group>,
    /// The addresses at which this agent looks for others.
    contacts: Vec<String>,
    /// Where the others reach this agent, if that is not where it listens.
    advertise: Option<Address>,
    /// The group has only fencing tokens above this one, or the agent ends.
    pub(super) fence_above: u64,
    pub(super) data_dir: Option<PathBuf>,
    durable: bool,
    pub(super) shared: Shared,
}

impl Plan {
    /// Makes the plan. With `--join dns:NAME`, this waits for the other agents. None if the program should end instead.
    pub(super) async fn make(args: &Agent, context: &Context) -> anyhow::Result<Option<Self>> {
        let Some(mut plan) = Self::from_args(args, context).await? else { return Ok(None) };
        if let Some(addresses) = rejoin::addresses() {
            plan.contacts.retain(|contact| !addresses.contains(contact));
            plan.contacts.splice(0..0, addresses);
            plan.group = plan.group.map(|group| group.trigger(Trigger::Command));
        }
        Ok(Some(plan))
    }

    async fn from_args(args: &Agent, context: &Context) -> anyhow::Result<Option<Self>> {
        let file = args.join.iter().find(|target| is_file(target));
        if (args.expect.is_some() || file.is_some()) && args.fence_above.is_some() {
            let text = "--fence-above does not work for a group that several agents create together; start one agent \
                        with --fence-above and without --join, then let the others join it";
            return Err(Usage(text.into()).into());
        }
        let advertise = args.advertise.as_deref();
        let advertise = advertise.map(|text| address(text, "--advertise")).transpose()?;
        if let Some(file) = file {
            return Ok(Some(Self::listed(args, file, advertise)?));
        }
        let name = Name::new(&args.name).map_err(|error| Usage(format!("--name: {error}")))?;
        let listen = address(args.listen.as_deref().unwrap_or("127.0.0.1"), "--listen")?;
        let own = Peer { name, address: listen };
        let Some(dns) = dns_bootstrap(args, &own, advertise.is_some())? else {
            return Ok(Some(Self::joining(args, own, advertise)?));
        };
        let found = dns.find(&own, context).await?;
        Ok(found.map(|found| Self::found(args, own, found, advertise)))
    }

    /// Starts the node. It hands connections of clients over to `guests`.
    pub(super) async fn start(
        &self,
        context: &Context,
        guests: mpsc::Sender<Guest>,
    ) -> anyhow::Result<(Node, Events, Rumors)> {
        let mut rumors = None;
        let configure = |mut builder: Builder| {
            rumors = Some(builder.subscribe_all());
            if let Some(group) = &self.group {
                builder = builder.group(group.clone());
            }
            if let Some(address) = &self.advertise {
                builder = builder.advertise(address.to_string());
            }
            let builder = builder
                .gossip(Gossip::join(self.contacts.clone()))
                .guests(guests)
                .durable(self.durable);
            keep(builder, self.data_dir.clone())
        };
        let own = self.peers.named(self.name.as_str())?;
        let (node, events) = context.launch(&self.peers, own, &self.shared, configure).await?;
        Ok((node, events, rumors.expect("a node is configured before it starts")))
    }

    /// The settings of the agent's state.
    pub(super) fn options(&self) -> Options {
        let listed = self.peers.list().iter();
        Options {
            listed: listed.map(|peer| (peer.name.clone(), peer.address.to_string())).collect(),
            security: self.shared.security.clone(),
            data_dir: self.data_dir.clone(),
            creates_alone: self.creates_alone,
            is_forgetful: self.data_dir.is_none(),
            is_observer: self.group.is_none(),
        }
    }

    fn new(args: &Agent, name: Name, peers: Peers, contacts: Vec<String>) -> Self {
        Self {
            name,
            peers,
            is_listed: false,
            creates_alone: false,
            group: None,
            contacts,
            advertise: None,
            fence_above: args.fence_above.unwrap_or(0),
            data_dir: args.data_dir.clone(),
            durable: args.durable,
            shared: Shared {
                listen: args.listen.clone(),
                security: args.security.clone(),
                output: args.output,
                stay: true,
                record: None,
            },
        }
    }

    /// A file lists this agent with all others.
    fn listed(args: &Agent, file: &str, advertise: Option<Address>) -> Result<Self, Usage> {
        if args.observer {
            let text = format!(
                "--join: {file} lists the members that create a group; an observer needs the address of a member"
            );
            return Err(Usage(text));
        }
        if args.join.len() > 1 {
            let text = format!("--join: {file} already lists all members; remove the other values");
            return Err(Usage(text));
        }
        let peers = Peers::read(Path::new(file), Some(&args.name))?;
        peers.check_group()?;
        let Peer { name, address } = peers.named(&args.name)?.clone();
        Ok(Self::together(args, name, peers, advertise.or(Some(address))))
    }

    /// DNS has led to these agents: they create the group, or one of them is in it.
    fn found(args: &Agent, own: Peer, found: Found, advertise: Option<Address>) -> Self {
        let (name, advertise) = (own.name.clone(), advertise.or(found.own));
        if found.is_group {
            // The names may resolve to more agents later.
            let names =
                args.join.iter().filter_map(|target| address(target.strip_prefix(DNS)?, "").ok());
            let places = found.others.iter().map(|peer| peer.address.clone()).chain(names);
            let contacts = places.map(|place| place.to_string()).collect();
            let group = Group::of([name.as_str()]).trigger(Trigger::Command);
            let group = Some(group.open(true).lease(args.lease));
            return Self {
                group,
                advertise,
                ..Self::new(args, name, Peers::of(vec![own]), contacts)
            };
        }
        let mut all = found.others;
        all.push(own);
        // All agents have the same list: sorted by name.
        all.sort_by(|a, b| a.name.cmp(&b.name));
        Self::together(args, name, Peers::of(all), advertise)
    }

    fn together(args: &Agent, name: Name, peers: Peers, advertise: Option<Address>) -> Self {
        let names = peers.list().iter().map(|peer| peer.name.as_str());
        let group = Group::of(names).trigger(Trigger::FirstOfList).open(true).lease(args.lease);
        let plan = Self::new(args, name, peers, Vec::new());
        Self { is_listed: true, group: Some(group), advertise, ..plan }
    }

    /// This agent creates a group alone, or joins members at known addresses.
    fn joining(args: &Agent, own: Peer, advertise: Option<Address>) -> Result<Self, Usage> {
        let targets = args.join.iter().map(|text| text.strip_prefix(DNS).unwrap_or(text));
        let targets = targets.map(|text| address(text, "--join")).collect::<Result<Vec<_>, _>>()?;
        let reached = advertise.as_ref().unwrap_or(&own.address);
        if args.observer && args.security.keys.credentials().is_none() && !is_loopback(reached) {
            let text =
                "--observer needs a key to use members on other machines; add --group-key FILE";
            return Err(Usage(text.into()));
        }
        for target in &targets {
            check(target, reached)?;
        }
        // An agent that is to join never creates a group alone.
        let trigger = if targets.is_empty() { Trigger::FirstOfList } else { Trigger::Command };
        let group = Group::of([own.name.as_str()]).trigger(trigger).open(true).lease(args.lease);
        let group = group.fences_above(args.fence_above.unwrap_or(0));
        let contacts = targets.iter().map(ToString::to_string).collect();
        let group = (!args.observer).then_some(group);
        let creates_alone = targets.is_empty() && !returns(args, &own.name)?;
        let plan = Self::new(args, own.name.clone(), Peers::of(vec![own]), contacts);
        Ok(Self { creates_alone, group, advertise, ..plan })
    }
}

/// The search for other agents by DNS, if the arguments ask for one.
fn dns_bootstrap(
    args: &Agent,
    own: &Peer,
    is_advertised: bool,
) -> Result<Option<DnsBootstrap>, Usage> {
    let names: Vec<&str> = args.join.iter().filter_map(|target| target.strip_prefix(DNS)).collect();
    if names.is_empty() || args.observer {
        return Ok(None);
    }
    let Some(expected) = args.expect.filter(|_| names.len() == args.join.len()) else {
        let text = "--join dns:NAME also needs --expect N, the number of agents that create the group, and accepts \
                    only other dns: names beside it";
        return Err(Usage(text.into()));
    };
    let names = names.into_iter().map(|text| address(text, "--join")).collect::<Result<_, _>>()?;
    let returns = returns(args, &own.name)?;
    let is_lost = !is_advertised && is_everywhere(&own.address);
    Ok(Some(DnsBootstrap { names, expected, returns, is_lost }))
}

/// Whether the data directory or the previous instance knows of a group.
fn returns(args: &Agent, name: &Name) -> Result<bool, Usage> {
    if rejoin::addresses().is_some() {
        return Ok(true);
    }
    let Some(dir) = &args.data_dir else { return Ok(false) };
    remembers_group(dir, name).map_err(|error| Usage(error.to_string()))
}

fn address(text: &str, flag: &str) -> Result<Address, Usage> {
    Address::parse(text, DEFAULT_PORT).map_err(|reason| Usage(format!("{flag}: {reason}")))
}

/// Refuses an address that cannot be right for an agent that the others reach at `own`.
fn check(target: &Address, own: &Address) -> Result<(), Usage> {
    if target == own {
        return Err(Usage(format!(
            "--join: {target} is this agent itself; use the address of another member, or omit --join to create \
             a group; a second agent on this machine needs its own port: --listen 127.0.0.1:7465"
        )));
    }
    if is_loopback(own) && matches!(&target.host, Host::Ip(ip) if !ip.to_canonical().is_loopback())
    {
        return Err(Usage(format!(
            "{target} cannot reach this agent at {own}; add --listen with an address of this machine that \
             other machines can reach"
        )));
    }
    Ok(())
}

/// Whether it is a wildcard address, which others cannot dial.
fn is_everywhere(address: &Address) -> bool {
    matches!(&address.host, Host::Ip(ip) if ip.is_unspecified())
}

fn is_loopback(address: &Address) -> bool {
    matches!(&address.host, Host::Ip(ip) if ip.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_that_cannot_be_right_are_refused() {
        let check = |target, own| {
            let parse = |text| Address::parse(text, DEFAULT_PORT).unwrap();
            check(&parse(target), &parse(own)).map_err(|Usage(reason)| reason)
        };
        assert_eq!(check("10.0.0.4", "10.0.0.5"), Ok(()));
        assert_eq!(check("127.0.0.1", "127.0.0.2"), Ok(()));
        assert_eq!(check("web1", "127.0.0.1"), Ok(()));
        assert!(check("10.0.0.4", "10.0.0.4:7464").unwrap_err().contains("is this agent itself"));
        assert!(check("10.0.0.4", "127.0.0.1").unwrap_err().contains("add --listen"));
    }
}
