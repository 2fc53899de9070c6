//! Finds the place of an agent in a fleet that DNS lists.
//!
//! The founders are the agents with the lowest addresses, so all agents must see the same
//! addresses: exactly as many as they expect. Only founders need names, and only those of each
//! other. An agent that has to wait also asks a few others whether a group exists already.

use super::{ANSWER_TIMEOUT, DnsBootstrap, Found, address_of, ask, first_refusal};
use crate::{
    group::status_at,
    lifecycle::{
        decision::Machines,
        fleet::{FOUNDERS, Fleet, Machine},
    },
};
use futures_util::future::join_all;
use roundelay::{Credentials, host::net::source_ip};
use roundelay_client::{api::v1, connection::MemberTarget};
use roundelay_program::files::Peer;
use std::{cmp::Ordering, net::SocketAddr};
use tokio::time::timeout;

/// The number of agents that each look asks for a group.
const SAMPLE: usize = 3;

/// The search of one agent.
pub(super) struct Survey<'a> {
    dns: &'a DnsBootstrap,
    agent: &'a Peer,
    listen: SocketAddr,
    /// The addresses of `--advertise`.
    advertised: Vec<SocketAddr>,
    /// The own address in the last answer. With a wildcard address, a search for it opens a socket per address.
    own: Option<SocketAddr>,
    pub(super) credentials: Option<Credentials>,
    /// The position of the next agent to ask, modulo their number.
    turn: usize,
}

impl<'a> Survey<'a> {
    pub(super) fn new(
        dns: &'a DnsBootstrap,
        agent: &'a Peer,
        listen: SocketAddr,
        advertised: Vec<SocketAddr>,
        credentials: Option<Credentials>,
    ) -> Self {
        let turn = usize::from(agent.name.id().raw() as u16);
        Self { dns, agent, listen, advertised, own: None, credentials, turn }
    }

    /// Decides with these sorted addresses. Fails with the reason why the agent has to wait.
    pub(super) async fn look(&mut self, addresses: Vec<SocketAddr>) -> Result<Found, String> {
        let addresses = of_one_family(addresses, self.listen);
        let own = self.find_own(&addresses);
        if own.is_none() && self.dns.needs_own_address {
            return Err(self.dns.not_listed());
        }

        let machine = |address: &SocketAddr| Machine { name: None, address: address_of(*address) };
        let fleet = Fleet { machines: addresses.iter().map(machine).collect(), own };
        let own_address = own.map(|own| address_of(addresses[own]));

        // With a complete list, all agents but the founders join, whether the group exists or not.
        let complete = self.check_complete(addresses.len(), own);
        let only_joins = complete.is_ok() && !fleet.is_founder();
        let group_exists =
            self.dns.knows_group || (!only_joins && self.finds_group(&addresses).await);

        let mut founders = Vec::new();
        if !group_exists && !only_joins {
            let position = complete?;
            let others = addresses[..FOUNDERS].iter().filter(|address| !self.is_own(**address));
            founders = ask_founders(others.copied().collect(), self.credentials.as_ref()).await?;
            founders.insert(position, self.agent.clone());
        }
        Ok(Found { group_exists, machines: Machines::Fleet { fleet, founders }, own_address })
    }

    /// Returns one address of each machine but this one.
    pub(super) fn other_machines(&self, addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
        let mut machines = of_one_family(addresses, self.listen);
        machines.retain(|address| !self.is_own(*address));
        machines
    }

    /// Returns the cause and the remedy if the agents have only IPv6 addresses, and this one listens on IPv4.
    pub(super) fn wrong_family(&self, addresses: &[SocketAddr]) -> Option<String> {
        let has_only_ipv6 = !addresses.is_empty() && addresses.iter().all(SocketAddr::is_ipv6);
        let is_wrong = has_only_ipv6 && self.listen.is_ipv4() && self.advertised.is_empty();

        is_wrong.then(|| {
            format!(
                "{} lists only IPv6 addresses, but this agent listens only on IPv4; start it with --listen '[::]:{}'",
                self.dns.list,
                self.listen.port()
            )
        })
    }

    /// Returns the position of this agent, if the list has the expected length.
    fn check_complete(&self, count: usize, own: Option<usize>) -> Result<usize, String> {
        let DnsBootstrap { expected, list, .. } = self.dns;
        match count.cmp(expected) {
            Ordering::Less => {
                Err(format!("waiting for more agents: {list} lists {count} of {expected}"))
            }
            Ordering::Greater => Err(format!(
                "{list} lists {count} agents, but --expect is {expected}; waiting for one that is in a group. \
                 Only if there is no group yet, correct --expect"
            )),
            Ordering::Equal => own.ok_or_else(|| self.dns.not_listed()),
        }
    }

    /// Returns the position of the own address, and remembers the address.
    fn find_own(&mut self, addresses: &[SocketAddr]) -> Option<usize> {
        let known = addresses.iter().position(|address| Some(*address) == self.own);
        let position = known.or_else(|| addresses.iter().position(|it| self.is_own(*it)))?;

        self.own = Some(addresses[position]);
        Some(position)
    }

    fn is_own(&self, address: SocketAddr) -> bool {
        let is_here = || address.ip().is_loopback() || source_ip(address) == Some(address.ip());
        let has_wildcard =
            self.listen.ip().is_unspecified() && self.listen.port() == address.port();

        address == self.listen || self.advertised.contains(&address) || (has_wildcard && is_here())
    }

    /// Asks the next few agents whether they are members or observers of a group.
    async fn finds_group(&mut self, addresses: &[SocketAddr]) -> bool {
        let first = self.turn.checked_rem(addresses.len()).unwrap_or(0);
        self.turn = first + SAMPLE;

        let sample = addresses.iter().cycle().skip(first).take(SAMPLE);
        let answers = join_all(sample.map(|address| self.status_of(*address))).await;
        answers.iter().flatten().any(|status| status.view > 0 || status.group != 0)
    }

    async fn status_of(&self, address: SocketAddr) -> Option<v1::StatusResponse> {
        let credentials = self.credentials.clone();
        let target = MemberTarget { address: address.to_string(), credentials };
        timeout(ANSWER_TIMEOUT, status_at(&target)).await.ok()?.ok()
    }
}

async fn ask_founders(
    addresses: Vec<SocketAddr>,
    credentials: Option<&Credentials>,
) -> Result<Vec<Peer>, String> {
    let answers = join_all(addresses.iter().map(|it| ask(*it, credentials))).await;
    let refusal = first_refusal(&answers);

    let mut founders = Vec::new();
    let mut silent = Vec::new();
    for (socket, answer) in addresses.into_iter().zip(answers) {
        match answer {
            Ok(answer) => founders.push(answer.peer),
            Err(_) => silent.push(socket.to_string()),
        }
    }

    if silent.is_empty() {
        return Ok(founders);
    }
    Err(format!("waiting for the agents at {}{refusal}", silent.join(", ")))
}

/// Keeps one address per machine, if DNS lists both IPv4 and IPv6.
fn of_one_family(mut addresses: Vec<SocketAddr>, listen: SocketAddr) -> Vec<SocketAddr> {
    let accepts_ipv4 = listen.is_ipv4() || listen.ip().is_unspecified();
    let uses_ipv4 = accepts_ipv4 && addresses.iter().any(SocketAddr::is_ipv4);

    addresses.retain(|address| address.is_ipv4() == uses_ipv4);
    addresses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dual_stack_machines_count_once() {
        let parse = |text: &str| text.parse::<SocketAddr>().unwrap();
        let both = [parse("127.0.0.1:1"), parse("[::1]:1")];
        let kept =
            |addresses: &[SocketAddr], listen| of_one_family(addresses.into(), parse(listen));

        assert_eq!(kept(&both, "0.0.0.0:1"), both[..1]);
        assert_eq!(kept(&both, "[::]:1"), both[..1]);
        assert_eq!(kept(&both, "[::1]:1"), both[1..]);
        assert_eq!(kept(&both[1..], "[::]:1"), both[1..]);
    }
}
