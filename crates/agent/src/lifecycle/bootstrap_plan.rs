//! Plans how an agent gets into its group: it creates one, alone or with others, or joins one.

use super::{
    dns_bootstrap::{self, DnsBootstrap, Found},
    fleet::{FOUNDERS, Fleet, Machine},
    hosted, identity, rejoin,
};
use crate::{
    args::{Agent, DNS_PREFIX, is_file},
    join_list::JoinList,
    messages::rumor_log,
    options::Options,
    server::entrance::Entrance,
};
use roundelay::{
    Builder, Events, Gossip, Group, Guest, Limits, Name, Node, Rumors, Trigger,
    core::view::MEMBERS_MAX, host::net::Port, remembers_group,
};
use roundelay_agent_core::readiness::DISCOVERY_TIME;
use roundelay_client::address::{Address, DEFAULT_PORT, Host, is_loopback};
use roundelay_program::{
    Usage,
    files::{Peer, Peers},
    node::{Context, launch, with_data_dir, with_record},
};
use std::path::{Path, PathBuf};
use tokio::sync::mpsc;

/// A member of a fleet asks this number of machines whether they are in another group (V13).
const CHECKED_BY_MEMBER: usize = 16;
/// An observer asks fewer machines, because all observers do so at the start of a fleet.
const CHECKED_BY_OBSERVER: usize = 2;

const FLEET_NEEDS_KEY: &str = "more machines need a key, so add --group-key FILE";

/// Everything that is decided before the node starts.
pub(super) struct Plan {
    pub(super) name: Name,
    /// The agents that create the group, including this one.
    pub(super) peers: Peers,
    /// Whether a list names all members that create the group together.
    pub(super) is_listed: bool,
    /// The machines that this agent waits for, unless it remembers a group.
    pub(super) fleet: Option<Fleet>,
    /// Whether this agent creates a group because it knows of none.
    creates_alone: bool,
    /// The addresses to join through.
    contacts: Vec<String>,
    /// The addresses of `--join` that must not lead to another group.
    joins: Vec<String>,
    /// Further nodes whose addresses override those from gossip and from the data directory.
    book: Vec<Peer>,
    /// The address for other nodes, if it differs from the listen address.
    advertise: Option<Address>,
    /// The port of the node, if the agent has opened it already.
    listener: Option<Port>,
    /// Whether the agent stays a member even if it could observe.
    is_fixed: bool,
    /// The `peers` with the addresses of the relays that lead to them, if there are any.
    routes: Option<Peers>,
    record: Option<PathBuf>,
}

/// How an agent learns of the others.
enum Source {
    /// A file names them.
    File(Name, Peers),
    /// DNS or a file lists the addresses of all, and the agent asks for their names.
    Search(Peer, DnsBootstrap),
    /// `--join` has the addresses of some, or of none.
    Addresses(Peer),
}

impl Source {
    async fn of(args: &Agent, name: Name, file: Option<&String>) -> Result<Self, Usage> {
        if let Some(file) = file {
            return Self::of_file(args, name, file).await;
        }

        let listen = args.listen.as_deref().unwrap_or("127.0.0.1");
        let own = Peer { name, address: address_of_flag("--listen", listen)? };
        Ok(match dns_bootstrap(args, &own)? {
            Some(dns) => Self::Search(own, dns),
            None => Self::Addresses(own),
        })
    }

    async fn of_file(args: &Agent, mut name: Name, file: &str) -> Result<Self, Usage> {
        if args.join.len() > 1 {
            let text = format!("--join: {file} already lists all members; remove the other values");
            return Err(Usage(text));
        }

        let peers = Peers::read(Path::new(file), Some(name.as_str()))?;
        if args.name.is_none()
            && let Some(line) = identity::line_of_host(&peers, name.as_str())
        {
            name = line.name.clone();
        }
        if args.observer || !peers.lacks_names() {
            return Ok(Self::File(name, peers));
        }

        let line = match peers.named(name.as_str()) {
            Ok(line) => Some(line),
            Err(_) => identity::line_of_address(&peers).await,
        };
        // Host names serve as the names of the agents. The file alone decides this, so that all machines agree.
        if peers.list.iter().all(|peer| peer.name.as_str() != peer.address.to_string()) {
            let name = line.filter(|_| args.name.is_none()).map_or(name, |line| line.name.clone());
            return Ok(Self::File(name, peers));
        }

        let address = match (&args.listen, line) {
            (Some(listen), _) => address_of_flag("--listen", listen)?,
            (None, Some(line)) => line.address.clone(),
            (None, None) => unlisted_address(args, &peers).await?,
        };
        let own = Peer { name, address };
        let addresses = peers.list.iter().map(|peer| peer.address.clone()).collect();
        let dns = search(args, &own, addresses, peers.list.len(), peers.file)?;
        Ok(Self::Search(own, dns))
    }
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

        let name = identity::own_name(args.name.as_deref())?;
        let mut plan = match Source::of(args, name, file).await? {
            Source::File(name, peers) => Self::from_file(args, name, peers, context).await?,
            Source::Addresses(own) => Self::from_addresses(args, own)?,
            Source::Search(own, dns) => {
                let listener = dns_bootstrap::listen(&own.address).await?;
                let found = dns.find(&own, args, context, entrance, &listener).await?;
                let Some(found) = found else { return Ok(None) };

                let joins = texts(&dns.names[..dns.names.len().min(CHECKED_BY_MEMBER)]);
                Self { listener: Some(listener), joins, ..Self::from_dns(own, found, &dns) }
            }
        };

        plan.advertise = args.advertise.clone().or(plan.advertise);
        if let Some(addresses) = rejoin::addresses() {
            plan.contacts.retain(|contact| !addresses.contains(contact));
            plan.contacts.splice(0..0, addresses);
        }
        Ok(Some(plan))
    }

    /// Makes the plan of an agent that runs inside another program.
    pub(super) fn hosted(settings: hosted::Settings) -> Result<Self, Usage> {
        let hosted::Settings { name, members, routes, record, .. } = settings;
        let own = members.named(&name)?.clone();

        let plan = Self::together(own.name, members, Some(own.address));
        Ok(Self { is_fixed: true, routes: Some(routes), record, ..plan })
    }

    /// Starts the node. It hands the connections of clients over to `guests`.
    pub(super) async fn start(
        &mut self,
        args: &Agent,
        guests: mpsc::Sender<Guest>,
    ) -> anyhow::Result<(Node, Events, Rumors)> {
        let group = self.group(args)?;
        let listener = self.listener.take();

        let configure = |mut builder: Builder| {
            if let Some(listener) = listener {
                builder = builder.port(listener);
            }
            if !args.observer {
                builder = builder.group(group).durable(args.durable);
            }
            if let Some(address) = &self.advertise {
                builder = builder.advertise(address.to_string());
            }
            for peer in self.book.iter().filter(|peer| !self.peers.list.contains(peer)) {
                builder = builder.peer(peer.name.as_str(), peer.address.to_string());
            }

            // Other agents can fetch a message for as long as the clients of this one can read it.
            let limits = Limits { retention_age: rumor_log::AGE_MAX, ..Limits::default() };
            let builder = builder.limits(limits).check_join(self.joins.clone());
            let builder = builder.gossip(Gossip::join(self.contacts.clone())).guests(guests);
            with_data_dir(with_record(builder, self.record.as_deref()), args.data_dir.clone())
        };

        let routes = self.routes.as_ref().unwrap_or(&self.peers);
        launch(routes, self.name.as_str(), args.listen.as_deref(), &args.security, configure).await
    }

    /// Whether this agent has yet to find its first group. Call this before the node opens the data directory.
    pub(super) fn is_new(&self, args: &Agent) -> Result<bool, Usage> {
        Ok(!args.observer && !knows_group(args, &self.name)?)
    }

    pub(super) fn options(&self, args: &Agent) -> Options {
        // The founders of a fleet may be gone for good, and nobody should miss them then.
        let is_shown = |peer: &&Peer| self.is_listed || peer.name == self.name;
        let is_sampled = !self.is_listed && args.join.iter().any(|target| is_file(target));
        let checked = if is_sampled { CHECKED_BY_OBSERVER } else { usize::MAX };

        let address = |peer: &Peer| peer.address.to_string();
        let relays = self.routes.iter().flat_map(|routes| &routes.list).map(address);

        Options {
            listed: self.peers.list.iter().filter(is_shown).cloned().collect(),
            joins: self.joins.iter().take(checked).cloned().collect(),
            list: JoinList::new(&args.join, self.name.as_str()),
            security: args.security.clone(),
            data_dir: args.data_dir.clone(),
            creates_alone: self.creates_alone,
            is_stateless: args.data_dir.is_none(),
            lease_ms: args.lease.chosen_ms(),
            relays: self.peers.list.iter().map(address).zip(relays).collect(),
        }
    }

    fn group(&self, args: &Agent) -> Result<Group, Usage> {
        let own = self.peers.named(self.name.as_str())?;
        let reached = self.advertise.as_ref().unwrap_or(&own.address);
        // An agent that is to join a group never creates one by itself.
        let joins = !self.contacts.is_empty() || knows_group(args, &self.name)?;
        // Its next instance would create a group, unless the members find it. They look only for former members.
        let must_be_found = joins && args.join.is_empty() && args.data_dir.is_none();

        let mut group = Group::of(self.peers.list.iter().map(|peer| peer.name.as_str()))
            .trigger(if joins { Trigger::Command } else { Trigger::FirstOfList })
            .open(true)
            .automatic(can_observe(args, reached) && !must_be_found && !self.is_fixed)
            .avoid(rejoin::given_up())
            .lease(args.lease.time)
            .fences_above(args.fence_above.unwrap_or(0));

        // Every restart of this agent creates a group. A joiner would keep it alive beside the previous one.
        if self.creates_alone && args.data_dir.is_none() {
            group = group.delay_joins(DISCOVERY_TIME);
        }
        if let Some(zone) = &args.zone {
            group = group.zone(zone.as_str());
        }
        if let Some(fleet) = self.fleet.as_ref().filter(|_| self.peers.list.len() > 1) {
            let names = fleet.machines.iter().filter_map(|machine| machine.name.clone());
            group = group.expect(fleet.machines.len()).expect_names(names);
        }
        Ok(group)
    }

    /// A file lists the machines: the members of a small group, or a fleet.
    async fn from_file(
        args: &Agent,
        name: Name,
        peers: Peers,
        context: &Context,
    ) -> Result<Self, Usage> {
        let file = &peers.file;
        let listed = peers.named(name.as_str()).ok().cloned();
        let all_are_members = listed.is_some() && peers.list.len() <= FOUNDERS;
        let own = if let Some(own) = listed {
            own
        } else {
            let text = format!("{name} is not in {file}, and joins the machines that it lists");
            context.output.line(with_name_hint(args, Usage(text)).0).await;
            Peer { name, address: unlisted_address(args, &peers).await? }
        };

        let is_fixed = !can_observe(args, &own.address);
        if args.observer || !(all_are_members || is_fixed) {
            return Self::from_fleet_file(args, own, peers);
        }

        peers.check_group().map_err(|_| {
            let count = peers.list.len();
            let limit = format!("a group without a key can have at most {MEMBERS_MAX}");
            Usage(format!("{file} lists {count} machines, but {limit}; {FLEET_NEEDS_KEY}"))
        })?;
        peers.named(own.name.as_str()).map_err(|unlisted| with_name_hint(args, unlisted))?;

        let others = peers.list.iter().filter(|peer| peer.name != own.name);
        let joins = others.map(|peer| peer.address.to_string()).collect();
        Ok(Self { joins, ..Self::together(own.name, peers, Some(own.address)) })
    }

    /// This agent joins the machines of a file. If it is a founder, it may also create their group.
    fn from_fleet_file(args: &Agent, own: Peer, peers: Peers) -> Result<Self, Usage> {
        check_observer(args, &own.address)?;
        let knows_group = !args.observer && knows_group(args, &own.name)?;

        let machine =
            |peer: &Peer| Machine { name: Some(peer.name.clone()), address: peer.address.clone() };
        let machines = peers.list.iter().map(machine).collect();
        let fleet = Fleet { machines, own: peers.list.iter().position(|peer| *peer == own) };
        let joins = fleet.contacts(&own.name).into_iter().rev().take(CHECKED_BY_MEMBER);
        let joins = joins.map(|address| address.to_string()).collect();

        let may_create = fleet.is_founder() && !knows_group && !args.observer;
        let founders = may_create.then(|| peers.list[..FOUNDERS].to_vec());
        let advertise = Some(own.address.clone());
        let plan = Self::in_fleet(own, fleet, founders, knows_group);

        // An earlier version made all these machines members, and the file may have their new addresses.
        let book = if peers.list.len() <= MEMBERS_MAX { peers.list } else { Vec::new() };
        Ok(Self { joins, book, advertise, ..plan })
    }

    /// This agent joins the agents that DNS lists, or creates a group together with them.
    fn from_dns(own: Peer, found: Found, dns: &DnsBootstrap) -> Self {
        let Found { group_exists, mut others, fleet, own_address } = found;
        let name = own.name.clone();

        let mut plan = if let Some(fleet) = fleet {
            let founders =
                fleet.own.filter(|_| fleet.is_founder() && !group_exists).map(|own_line| {
                    others.insert(own_line, own.clone());
                    others
                });
            Self::in_fleet(own, fleet, founders, group_exists)
        } else if group_exists {
            let contacts: Vec<Address> = others.into_iter().map(|peer| peer.address).collect();
            Self::single(own, &contacts, false)
        } else {
            others.push(own);
            // All agents need the same list.
            others.sort_by(|a, b| a.name.cmp(&b.name));
            return Self::together(name, Peers::of(others), own_address);
        };

        // The names may resolve to more agents later.
        plan.contacts.extend(texts(&dns.names));
        Self { advertise: own_address, ..plan }
    }

    /// This agent joins members at known addresses. Without any, it creates a group alone.
    fn from_addresses(args: &Agent, own: Peer) -> Result<Self, Usage> {
        let mut targets = join_targets(args)?;
        let reached = args.advertise.as_ref().unwrap_or(&own.address);
        check_observer(args, reached)?;

        // All machines may have the same list. It never becomes empty, so it creates no group.
        if targets.iter().any(|target| target != reached) {
            targets.retain(|target| target != reached);
        }
        targets.iter().try_for_each(|target| check(target, reached))?;
        let creates_alone = targets.is_empty() && !knows_group(args, &own.name)?;
        Ok(Self { joins: texts(&targets), ..Self::single(own, &targets, creates_alone) })
    }

    /// This agent joins a fleet. With `founders`, it is one of those that may create the group.
    fn in_fleet(own: Peer, fleet: Fleet, founders: Option<Vec<Peer>>, knows_group: bool) -> Self {
        let plan = if let Some(founders) = founders {
            let contacts = fleet.contacts_of_founder(&own.name);
            Self { peers: Peers::of(founders), ..Self::single(own, &contacts, false) }
        } else {
            let contacts = fleet.contacts(&own.name);
            Self::single(own, &contacts, false)
        };

        Self { fleet: (!knows_group).then_some(fleet), ..plan }
    }

    fn together(name: Name, peers: Peers, advertise: Option<Address>) -> Self {
        Self { is_listed: true, advertise, ..Self::new(name, peers) }
    }

    fn single(own: Peer, contacts: &[Address], creates_alone: bool) -> Self {
        let name = own.name.clone();
        Self { creates_alone, contacts: texts(contacts), ..Self::new(name, Peers::of(vec![own])) }
    }

    fn new(name: Name, peers: Peers) -> Self {
        Self {
            name,
            peers,
            is_listed: false,
            fleet: None,
            creates_alone: false,
            contacts: Vec::new(),
            joins: Vec::new(),
            book: Vec::new(),
            advertise: None,
            listener: None,
            is_fixed: false,
            routes: None,
            record: None,
        }
    }
}

/// Whether members would accept the calls of this agent, which has the address `own` unless it
/// advertises another one. Otherwise it is a fixed member.
fn can_observe(args: &Agent, own: &Address) -> bool {
    let reached = args.advertise.as_ref().unwrap_or(own);
    let is_local = match reached.ip() {
        Some(ip) => is_loopback(ip),
        // Without a key or --insecure, a node listens only on loopback.
        None => !args.security.insecure || reached.host.to_string() == "localhost",
    };

    is_local || args.security.keys.credentials().is_some()
}

fn check_observer(args: &Agent, own: &Address) -> Result<(), Usage> {
    if args.observer && !can_observe(args, own) {
        let text = "--observer needs a key to use members on other machines; add --group-key FILE";
        return Err(Usage(text.into()));
    }
    Ok(())
}

/// The address of an agent that its file does not list: that of its flags, or else the one on the
/// route to the listed machines.
async fn unlisted_address(args: &Agent, peers: &Peers) -> Result<Address, Usage> {
    let listen =
        args.listen.as_deref().map(|text| address_of_flag("--listen", text)).transpose()?;
    let port = listen.as_ref().map_or(DEFAULT_PORT, |listen| listen.port);
    let is_wildcard = |listen: &Address| listen.ip().is_some_and(|ip| ip.is_unspecified());
    if let Some(listen) = listen.filter(|it| args.advertise.is_some() || !is_wildcard(it)) {
        return Ok(listen);
    }

    let machines: Vec<Address> = peers.list.iter().map(|peer| peer.address.clone()).collect();
    let ip = identity::ip_towards(&machines).await.ok_or_else(|| {
        let file = &peers.file;
        Usage(format!(
            "this machine has no route to those in {file}; check the network, or add --listen with its address"
        ))
    })?;
    Ok(Address { host: Host::Ip(ip), port })
}

/// Explains where a name that a file lacks has come from, if the user has not given it.
fn with_name_hint(args: &Agent, Usage(unlisted): Usage) -> Usage {
    let hint = "; the name of an agent is its host name, unless --name gives another one";
    Usage(if args.name.is_none() { unlisted + hint } else { unlisted })
}

fn texts(addresses: &[Address]) -> Vec<String> {
    addresses.iter().map(ToString::to_string).collect()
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

    search(args, own, join_targets(args)?, expected, "DNS".into()).map(Some)
}

/// Prepares a search for `expected` agents at these hosts. Messages call their source `list`.
fn search(
    args: &Agent,
    own: &Peer,
    names: Vec<Address>,
    expected: usize,
    list: String,
) -> Result<DnsBootstrap, Usage> {
    let is_automatic = can_observe(args, &own.address);
    if !is_automatic && expected > MEMBERS_MAX {
        let limit = format!("a group without a key can have at most {MEMBERS_MAX} machines");
        return Err(Usage(format!(
            "{expected} agents are expected, but {limit}; {FLEET_NEEDS_KEY}"
        )));
    }

    let knows_group = knows_group(args, &own.name)?;
    // Other agents cannot dial a wildcard address.
    let is_wildcard = own.address.ip().is_some_and(|ip| ip.is_unspecified());
    let needs_own_address = is_wildcard && args.advertise.is_none();
    Ok(DnsBootstrap { names, list, expected, knows_group, needs_own_address, is_automatic })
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

    // Opening a new directory ties it to this name, although the start may yet fail for a missing key.
    identity::usable_credentials(args, name)?;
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
