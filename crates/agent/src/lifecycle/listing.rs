//! Turns the flags, a file or DNS into one list of machines.

use super::{
    decision::Machines,
    dns_bootstrap::{self, DnsBootstrap},
    fleet::{FOUNDERS, Fleet, Machine},
    identity, rejoin,
};
use crate::{
    args::{Agent, DNS_PREFIX, is_file},
    server::entrance::Entrance,
};
use roundelay::{
    Name, StorageError, core::view::MEMBERS_MAX, host::net::Port, other_owner, remembers_group,
};
use roundelay_client::address::{Address, DEFAULT_PORT, Host, is_localhost, is_loopback};
use roundelay_program::{
    Usage,
    args::Format,
    files::{Peer, Peers},
    node::Context,
    output::{Output, shell_word},
};
use std::path::Path;

/// A member of a fleet asks this number of machines whether they are in another group (V13).
const CHECKED_BY_MEMBER: usize = 16;

const FLEET_NEEDS_KEY: &str = "more machines need a key, so add --group-key FILE";

/// This agent and the machines that it knows of.
pub(super) struct Listing {
    pub(super) own: Peer,
    pub(super) machines: Machines,
    /// Whether the machines are known to have a group already.
    pub(super) group_exists: bool,
    /// The names that the search has resolved. They may lead to more agents later.
    pub(super) dns_names: Vec<Address>,
    /// The addresses of `--join` that must not lead to another group.
    pub(super) joins: Vec<String>,
    /// Further nodes whose addresses override those from gossip and from the data directory.
    pub(super) book: Vec<Peer>,
    /// The address for other nodes, if it differs from the listen address.
    pub(super) advertise: Option<Address>,
    /// The port of the node, if the search has opened it already.
    pub(super) listener: Option<Port>,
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
    async fn of(args: &Agent, name: Name) -> Result<Self, Usage> {
        let file = args.join.iter().find(|target| is_file(target));
        if (args.expect.is_some() || file.is_some()) && args.fence_above.is_some() {
            let text = "--fence-above does not work for a group that several agents create together; start one agent \
                        without --join, create the group with `roundelay init --fence-above`, then let the others join it";
            return Err(Usage(text.into()));
        }

        if let Some(file) = file {
            return Self::of_file(args, name, file).await;
        }

        let listen = args.listen.as_deref().unwrap_or("127.0.0.1");
        let own = Peer { name, address: address_of_flag("--listen", listen)? };
        match expected_by_dns(args)? {
            Some(expected) => search(args, own, join_targets(args)?, expected, "DNS".into()).await,
            None => Ok(Self::Addresses(own)),
        }
    }

    async fn of_file(args: &Agent, mut name: Name, file: &str) -> Result<Self, Usage> {
        if args.join.len() > 1 {
            let text = format!("--join: {file} already lists all members; remove the other values");
            return Err(Usage(text));
        }

        // A line that can be read in two ways keeps the name that the data directory has.
        let owner = args
            .data_dir
            .as_ref()
            .filter(|_| args.name.is_none())
            .and_then(|dir| other_owner(dir, &name));
        let peers = Peers::read(Path::new(file), Some(owner.as_ref().unwrap_or(&name).as_str()))?;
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
        let mut addresses: Vec<_> = peers.list.iter().map(|peer| peer.address.clone()).collect();
        // The agent has to find itself at the address where the others find it.
        if let Some(at) = peers.list.iter().position(|peer| Some(peer) == line)
            && identity::reachable(args, &addresses[at], &addresses).await != addresses[at]
            && let Some(ip) = identity::ip_towards(&addresses).await
        {
            addresses[at].host = Host::Ip(ip);
        }
        search(args, own, addresses, peers.list.len(), peers.file).await
    }
}

impl Listing {
    pub(super) fn new(own: Peer, machines: Machines) -> Self {
        Self {
            own,
            machines,
            group_exists: false,
            dns_names: Vec::new(),
            joins: Vec::new(),
            book: Vec::new(),
            advertise: None,
            listener: None,
        }
    }

    /// Reads the list, or searches for the other agents. Returns None if the exit is requested first.
    pub(super) async fn read(
        args: &Agent,
        name: Name,
        context: &Context,
        entrance: &mut Entrance,
    ) -> anyhow::Result<Option<Self>> {
        for host in args.join.iter().filter(|it| !is_file(it) && Path::new(it).is_file()) {
            let text = format!("warning: --join {host} names a host; for the file, write ./{host}");
            context.output.stderr_line(text).await;
        }

        let mut listing = match Source::of(args, name).await? {
            Source::File(name, peers) => {
                Self::from_file(args, name, peers, &context.output).await?
            }
            Source::Addresses(own) => Self::from_addresses(args, own)?,
            Source::Search(own, dns) => {
                let listener = dns_bootstrap::listen(&own.address).await?;
                let found = dns.find(&own, args, context, entrance, &listener).await?;
                let Some(found) = found else { return Ok(None) };

                Self {
                    group_exists: found.group_exists,
                    joins: texts(&dns.names[..dns.names.len().min(CHECKED_BY_MEMBER)]),
                    dns_names: dns.names,
                    advertise: found.own_address,
                    listener: Some(listener),
                    ..Self::new(own, found.machines)
                }
            }
        };

        listing.advertise = args.advertise.clone().or(listing.advertise);
        Ok(Some(listing))
    }

    /// Like [`Self::read`], but prints nothing, and assumes that a search succeeds.
    pub(super) async fn preview(args: &Agent, name: Name) -> Result<Self, Usage> {
        let listing = match Source::of(args, name).await? {
            Source::File(name, peers) => {
                Self::from_file(args, name, peers, &Output::to(Format::Human, drop)).await?
            }
            Source::Addresses(own) => Self::from_addresses(args, own)?,
            Source::Search(own, dns) => Self {
                advertise: Some(own.address.clone()),
                ..Self::new(own, Machines::Contacts(dns.names))
            },
        };

        Ok(Self { advertise: args.advertise.clone().or(listing.advertise), ..listing })
    }

    /// A file lists the machines: the members of a small group, or a fleet.
    pub(super) async fn from_file(
        args: &Agent,
        name: Name,
        peers: Peers,
        output: &Output,
    ) -> Result<Self, Usage> {
        let file = &peers.file;
        let listed = peers.named(name.as_str()).ok().cloned();
        let all_are_members = listed.is_some() && peers.list.len() <= FOUNDERS;
        let own = if let Some(own) = listed {
            own
        } else {
            let text = format!("{name} is not in {file}, and joins the machines that it lists");
            output.line(with_name_hint(args, Usage(text)).0).await;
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
        let advertise = Some(own.address.clone());
        Ok(Self { joins, advertise, ..Self::new(own, Machines::Members(peers)) })
    }

    /// A file lists a fleet, or the machines that an observer or an unlisted agent joins.
    fn from_fleet_file(args: &Agent, own: Peer, peers: Peers) -> Result<Self, Usage> {
        check_observer(args, &own.address)?;

        let machine =
            |peer: &Peer| Machine { name: Some(peer.name.clone()), address: peer.address.clone() };
        let machines = peers.list.iter().map(machine).collect();
        let fleet = Fleet { machines, own: peers.list.iter().position(|peer| *peer == own) };
        let joins = fleet.contacts(&own.name).into_iter().rev().take(CHECKED_BY_MEMBER);
        let joins = joins.map(|address| address.to_string()).collect();

        let founders = peers.list.iter().take(FOUNDERS).cloned().collect();
        let advertise = Some(own.address.clone());

        // A stored group without a size has all these machines as members, and the file may have their new addresses.
        let book = if peers.list.len() <= MEMBERS_MAX { peers.list } else { Vec::new() };
        Ok(Self { joins, book, advertise, ..Self::new(own, Machines::Fleet { fleet, founders }) })
    }

    /// `--join` has the addresses of some agents, or of none.
    pub(super) fn from_addresses(args: &Agent, own: Peer) -> Result<Self, Usage> {
        let mut targets = join_targets(args)?;
        let reached = args.advertise.as_ref().unwrap_or(&own.address);
        check_observer(args, reached)?;

        // All machines may have the same list. It never becomes empty, so it creates no group.
        if targets.iter().any(|target| !is_same(target, reached)) {
            targets.retain(|target| !is_same(target, reached));
        }
        targets.iter().try_for_each(|target| check(target, reached))?;
        Ok(Self { joins: texts(&targets), ..Self::new(own, Machines::Contacts(targets)) })
    }
}

/// Whether members would accept the calls of this agent, which has the address `own` unless it
/// advertises another one. Otherwise it is a fixed member.
pub(super) fn can_observe(args: &Agent, own: &Address) -> bool {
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

pub(super) fn texts(addresses: &[Address]) -> Vec<String> {
    addresses.iter().map(ToString::to_string).collect()
}

/// The number of agents to find by DNS, if the arguments ask for such a search.
fn expected_by_dns(args: &Agent) -> Result<Option<usize>, Usage> {
    let dns_names = args.join.iter().filter(|target| target.starts_with(DNS_PREFIX)).count();
    if dns_names == 0 || args.observer {
        return Ok(None);
    }

    match args.expect {
        Some(expected) if dns_names == args.join.len() => Ok(Some(expected)),
        _ => {
            let text = "--join dns:NAME also needs --expect N, the number of agents that create the group, and \
                        accepts only other dns: names beside it";
            Err(Usage(text.into()))
        }
    }
}

/// Prepares a search for `expected` agents at these hosts. Messages call their source `list`.
async fn search(
    args: &Agent,
    mut own: Peer,
    names: Vec<Address>,
    expected: usize,
    list: String,
) -> Result<Source, Usage> {
    own.address = identity::reachable(args, &own.address, &names).await;

    let is_automatic = can_observe(args, &own.address);
    if !is_automatic && expected > MEMBERS_MAX {
        let limit = format!("a group without a key can have at most {MEMBERS_MAX} machines");
        return Err(Usage(format!(
            "{expected} agents are expected, but {limit}; {FLEET_NEEDS_KEY}"
        )));
    }

    let founders = args.founders.clone();
    if founders.len() > expected {
        return Err(Usage(format!(
            "--founders names {} agents, but only {expected} create the group; name only those",
            founders.len()
        )));
    }

    let knows_group = knows_group(args, &own.name)?;
    // Other agents cannot dial a wildcard address.
    let is_wildcard = own.address.ip().is_some_and(|ip| ip.is_unspecified());
    let needs_own_address = is_wildcard && args.advertise.is_none();
    let dns = DnsBootstrap {
        names,
        list,
        expected,
        founders,
        knows_group,
        needs_own_address,
        is_automatic,
    };
    Ok(Source::Search(own, dns))
}

fn join_targets(args: &Agent) -> Result<Vec<Address>, Usage> {
    let targets = args.join.iter().map(|text| text.strip_prefix(DNS_PREFIX).unwrap_or(text));
    targets.map(|text| address_of_flag("--join", text)).collect()
}

fn address_of_flag(flag: &str, text: &str) -> Result<Address, Usage> {
    Address::parse(text).map_err(|reason| Usage(format!("{flag}: {reason}")))
}

/// Whether the data directory or the previous instance knows of a group. Call this before the node opens the directory.
pub(super) fn knows_group(args: &Agent, name: &Name) -> Result<bool, Usage> {
    if rejoin::addresses().is_some() {
        return Ok(true);
    }
    let Some(dir) = &args.data_dir else { return Ok(false) };

    // Opening a new directory ties it to this name, although the start may yet fail for a missing key.
    identity::usable_credentials(args, name)?;
    let known =
        remembers_group(dir, name).or_else(|error| rejoin_if_damaged(error, args, dir, name));
    known.map_err(|error| match &error {
        StorageError::OtherNode { owner, .. } => Usage(format!(
            "{error}. Only if this is the machine of {owner}, and not a clone of it, start the agent with --name {}",
            shell_word(owner.as_str())
        )),
        _ => Usage(error.to_string()),
    })
}

/// Lets an agent with a damaged record join its group as a new member, if it knows other members. Fails otherwise.
fn rejoin_if_damaged(
    error: StorageError,
    args: &Agent,
    dir: &Path,
    name: &Name,
) -> Result<bool, StorageError> {
    let StorageError::Damaged { path, reason } = &error else { return Err(error) };
    let aside = roundelay::set_damaged_record_aside(dir, name, !args.join.is_empty())?;
    let Some(aside) = aside else { return Err(error) };

    tracing::warn!(
        "{} is damaged ({reason}); this agent joins its group as a new member, and its former data is in {}",
        path.display(),
        aside.display()
    );
    Ok(true)
}

/// Whether two addresses lead to one agent, whatever DNS says. The node reports any other name that leads to itself.
fn is_same(one: &Address, other: &Address) -> bool {
    let is_alias = |name: &Address, ip: &Address| {
        name.host.to_string() == "localhost" && ip.ip().is_some_and(is_localhost)
    };
    one == other || (one.port == other.port && (is_alias(one, other) || is_alias(other, one)))
}

/// Refuses a `--join` target that is this agent, or that could not reach it at `own`.
fn check(target: &Address, own: &Address) -> Result<(), Usage> {
    if is_same(target, own) {
        return Err(Usage(format!(
            "--join: {target} is this agent itself; use the address of another member, or omit --join on the \
             first agent of a new group; a second agent on this machine needs its own port: --listen 127.0.0.1:7465"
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
