//! The name, the address and the credentials of an agent.

use crate::args::Agent;
use futures_util::{StreamExt as _, future::join_all, stream::FuturesOrdered};
use roundelay::{
    Credentials, Name,
    host::{
        net::{find_host, find_own_host, source_ip},
        process::host_name,
    },
    other_owner,
};
use roundelay_client::address::{Address, Host, is_loopback};
use roundelay_program::{
    Usage,
    files::{Peer, Peers},
};
use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};
use tokio::time::timeout;

/// The number of machines whose addresses are resolved to find a route to them.
const ROUTES_MAX: usize = 16;
/// This leaves a resolver the time to try its third server.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(12);
/// Debian reserves this address for the name of the machine.
const DEBIAN_HOST: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);

/// Returns the name of `--name`, or else the host name. If that has only gained or lost its domain, the agent keeps the
/// name in its data directory.
pub(super) fn own_name(args: &Agent) -> Result<Name, Usage> {
    if let Some(name) = &args.name {
        return Name::new(name).map_err(|error| Usage(format!("--name: {error}")));
    }

    let host = name_of_host(&host_name())?;
    let former = args.data_dir.as_ref().and_then(|dir| other_owner(dir, &host));
    Ok(former.filter(|former| is_same_host(former.as_str(), host.as_str())).unwrap_or(host))
}

/// Returns the credentials, if there are any. Fails if a node with this name would refuse them.
pub(super) fn usable_credentials(args: &Agent, name: &Name) -> Result<Option<Credentials>, Usage> {
    let Some(credentials) = args.security.keys.credentials() else { return Ok(None) };

    match credentials.validity(name) {
        Ok(_) => Ok(Some(credentials)),
        Err(error) => Err(Usage(format!("cannot use the credentials of {name}: {error}"))),
    }
}

/// Returns the line of the machine with this host name. The line may have it as its name or as its
/// host, and either side may leave out the domain.
pub(super) fn line_of_host<'a>(peers: &'a Peers, host: &str) -> Option<&'a Peer> {
    let only = |matches: &dyn Fn(&Peer) -> bool| {
        let mut lines = peers.list.iter().filter(|peer| matches(peer));
        lines.next().filter(|_| lines.next().is_none())
    };

    only(&|peer| peer.name.as_str() == host)
        .or_else(|| only(&|peer| is_same_host(peer.name.as_str(), host)))
        .or_else(|| only(&|peer| is_same_host(&peer.address.host.to_string(), host)))
}

/// Returns the only line whose host is an address of this machine.
pub(super) async fn line_of_address(peers: &Peers) -> Option<&Peer> {
    let is_here = async |peer: &Peer| {
        let mut found = find_own_host(&peer.address.to_string()).await.into_iter().flatten();
        found.any(|address| source_ip(address) == Some(address.ip()))
    };
    let are_here = join_all(peers.list.iter().map(is_here)).await;

    let mut lines = peers.list.iter().zip(are_here).filter(|(_, is_here)| *is_here);
    lines.next().filter(|_| lines.next().is_none()).map(|(peer, _)| peer)
}

/// Returns the address of this machine on the route to the first of these machines that has one. Loopback comes last.
pub(super) async fn ip_towards(machines: &[impl ToString]) -> Option<IpAddr> {
    let mut lookups: FuturesOrdered<_> =
        machines.iter().take(ROUTES_MAX).map(ToString::to_string).map(look_up).collect();

    let mut loopback = None;
    while let Some(found) = lookups.next().await {
        match found.into_iter().find_map(source_ip) {
            Some(ip) if !is_loopback(ip) => return Some(ip),
            ip => loopback = loopback.or(ip),
        }
    }
    loopback
}

async fn look_up(address: String) -> Vec<SocketAddr> {
    timeout(LOOKUP_TIMEOUT, find_host(&address)).await.into_iter().flatten().flatten().collect()
}

/// Returns the address to listen on, so that the `others` reach this agent at `own`.
///
/// Debian resolves the name of a machine to 127.0.1.1, but only there.
pub(super) async fn reachable(args: &Agent, own: &Address, others: &[impl ToString]) -> Address {
    let has_key = args.security.keys.credentials().is_some();
    if !(has_key || args.security.insecure) || !is_host_name_on_loopback(own).await {
        return own.clone();
    }

    let mut others: Vec<String> = others.iter().map(ToString::to_string).collect();
    others.retain(|other| *other != own.to_string());
    let route = ip_towards(&others).await;
    if route.is_some_and(is_loopback) {
        return own.clone();
    }

    let Some(ip) = network_ip(route, has_key) else {
        tracing::warn!(
            "{own} is a loopback address here; to let other machines connect, add --listen with an IP address"
        );
        return own.clone();
    };
    Address { host: Host::Ip(ip), port: own.port }
}

/// Whether only this machine can reach an agent that listens at `own`.
pub(super) fn is_on_loopback(args: &Agent, own: &Address) -> bool {
    // Without a key or --insecure, a node listens only on loopback, whatever a name resolves to.
    let may_use_network = args.security.insecure || args.security.keys.credentials().is_some();
    let is_local = |address: &Address| match address.ip() {
        Some(ip) => is_loopback(ip),
        None => !may_use_network || address.host.to_string().eq_ignore_ascii_case("localhost"),
    };

    is_local(own) && args.advertise.as_ref().is_none_or(is_local)
}

/// Any other name for loopback is deliberate.
async fn is_host_name_on_loopback(own: &Address) -> bool {
    let host = own.host.to_string().to_lowercase();
    if own.ip().is_some() || host.contains("localhost") {
        return false;
    }

    let ip = look_up(own.to_string()).await.first().map(SocketAddr::ip);
    ip.is_some_and(|ip| ip == DEBIAN_HOST || (is_loopback(ip) && is_same_host(&host, &host_name())))
}

/// Chooses the address that replaces loopback. A key makes all addresses safe, so the `route` to the others may still
/// change, as when a VPN starts. Without a key, anyone who connects can join, so only a private address will do.
fn network_ip(route: Option<IpAddr>, has_key: bool) -> Option<IpAddr> {
    match route {
        Some(IpAddr::V6(_)) if has_key => Some(Ipv6Addr::UNSPECIFIED.into()),
        _ if has_key => Some(Ipv4Addr::UNSPECIFIED.into()),
        Some(IpAddr::V4(ip)) if ip.is_private() => route,
        Some(IpAddr::V6(ip)) if ip.is_unique_local() => route,
        _ => None,
    }
}

/// A host name that is too long loses its domain.
fn name_of_host(host: &str) -> Result<Name, Usage> {
    Name::new(host).or_else(|_| Name::new(without_domain(host))).map_err(|error| {
        Usage(format!("the host name {host:?} cannot name this agent: {error}; add --name NAME"))
    })
}

fn is_same_host(one: &str, other: &str) -> bool {
    [(one, other), (without_domain(one), other), (one, without_domain(other))]
        .iter()
        .any(|(one, other)| one.eq_ignore_ascii_case(other))
}

fn without_domain(host: &str) -> &str {
    let is_ip = host.parse::<IpAddr>().is_ok();
    host.split_once('.').filter(|_| !is_ip).map_or(host, |(first, _)| first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_key_opens_public_addresses() {
        let ip = |text: &str| text.parse().ok();

        assert_eq!(network_ip(ip("10.0.0.1"), false), ip("10.0.0.1"));
        assert_eq!(network_ip(ip("10.0.0.1"), true), ip("0.0.0.0"));
        for route in [None, ip("192.0.2.1"), ip("2001:db8::1")] {
            assert_eq!(network_ip(route, false), None);
        }
    }

    #[test]
    fn host_name_becomes_a_name() {
        let name = |host: &str| name_of_host(host).map(|name| name.to_string());

        assert_eq!(name("web1.example.org"), Ok("web1.example.org".into()));
        assert_eq!(name(&format!("web1.{}", "x".repeat(64))), Ok("web1".into()));
        for host in ["", "my laptop"] {
            assert!(name(host).unwrap_err().0.ends_with("; add --name NAME"), "{host}");
        }
    }

    #[test]
    fn plain_list_has_the_names_of_its_hosts() {
        let peers = Peers::parse("Hosts\nweb1\nweb2.example.org\n10.0.0.3\n").unwrap();
        assert_eq!(peers.names(), "web1, web2.example.org, 10.0.0.3:7464");
        assert!(peers.lacks_names());
        assert_eq!(line_of_host(&peers, "web2"), Some(&peers.list[1]));
    }

    #[test]
    fn host_name_selects_one_line() {
        let text = "web1 10.0.0.1\nweb2.east 10.0.0.2\nweb2.west 10.0.0.3\ndb db7.example.org\n";
        let peers = Peers::parse(text).unwrap();
        let line = |host| line_of_host(&peers, host).map(|peer| peer.name.as_str());

        assert_eq!(line("WEB1.example.org"), Some("web1"));
        assert_eq!(line("web2.west"), Some("web2.west"));
        assert_eq!(line("db7"), Some("db"));
        for host in ["web2", "web2.north", "web", "10"] {
            assert_eq!(line(host), None, "{host}");
        }
    }
}
