//! Finds the other agents by DNS (`--join dns:NAME --expect N`), or by a file without names.
//!
//! The agents that create a group need the same list of names (V8), but DNS has only addresses. So
//! each agent serves its name on its port and asks all addresses, until enough agents run. An agent
//! that lies about its name can only make the bootstrap fail.
//!
//! The agents of a fleet ask only a few of the addresses: see [`survey`].

mod survey;

use super::{
    decision::Machines,
    fleet::FOUNDERS,
    identity::{ip_towards, usable_credentials},
};
use crate::{
    args::Agent,
    join_list::resolve,
    server::{
        entrance::{Entrance, forward_http},
        router::Stage,
        waiting::Waiting,
    },
    systemd, web,
};
use futures_util::future::join_all;
use roundelay::{
    Credentials, GuestTls, Name,
    core::view::MEMBERS_MAX,
    host::net::{Port, find_own_host},
    saved_addresses,
};
use roundelay_client::address::{Address, Host, is_loopback};
use roundelay_program::{
    Usage,
    files::{Peer, Peers},
    node::Context,
    output::first_names,
};
use sd_notify::NotifyState;
use std::{io, net::SocketAddr, path::Path, slice, sync::Arc, time::Duration};
use survey::Survey;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

const POLL: Duration = Duration::from_millis(300);
/// The agents of a fleet poll less often, because they are many.
const FLEET_POLL: Duration = Duration::from_secs(1);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The agents that were found.
pub(super) struct Found {
    /// Whether a group exists, which this agent joins or returns to.
    pub(super) group_exists: bool,
    pub(super) machines: Machines,
    /// The address under which this agent has found itself.
    pub(super) own_address: Option<Address>,
}

/// The answer of a running agent.
struct Answer {
    peer: Peer,
    is_in_group: bool,
}

/// The agents to wait for.
pub(super) struct DnsBootstrap {
    pub(super) names: Vec<Address>,
    /// Where the addresses come from, for people: DNS, or the name of a file.
    pub(super) list: String,
    /// The number of agents that create the group.
    pub(super) expected: usize,
    /// The names that have to be among them.
    pub(super) founders: Vec<Name>,
    /// Whether this agent remembers a group, and so does not wait for other agents.
    pub(super) knows_group: bool,
    /// Whether this agent has to learn its own address from DNS.
    pub(super) needs_own_address: bool,
    /// Whether this agent can be part of a fleet. A fixed member asks all addresses.
    pub(super) is_automatic: bool,
}

impl DnsBootstrap {
    /// Serves clients at `port` until the expected number of agents run, or one of them is in a
    /// group. None if the program should exit instead.
    pub(super) async fn find(
        &self,
        own: &Peer,
        args: &Agent,
        context: &Context,
        entrance: &mut Entrance,
        port: &Port,
    ) -> anyhow::Result<Option<Found>> {
        // The node would refuse them only after the wait, when the others count on this agent.
        let credentials = usable_credentials(args, &own.name)?;

        let listen = port.local_addr()?;
        entrance.listen_locally(listen).await?;

        let reason = watch::Sender::new("looking for the other agents".to_owned());
        entrance.server.enter(Stage::Waiting(Arc::new(Waiting {
            name: own.name.clone(),
            listen,
            join: args.join.join(","),
            knows_group: self.knows_group,
            data_dir: args.data_dir.clone(),
            credentials: credentials.clone(),
            shutdown: context.shutdown.clone(),
            reason: reason.subscribe(),
        })));
        // Clients are served, so the wait does not count towards the start timeout of a service.
        systemd::notify(&[NotifyState::Ready]);

        let advertised = match &args.advertise {
            Some(address) => resolve(slice::from_ref(address)).await.0,
            None => Vec::new(),
        };
        let tls = credentials.clone().map(|it| GuestTls::open(it, own.name.clone())).transpose()?;
        let survey = Survey::new(self, own, listen, advertised, credentials);

        let listener = port.listener()?;
        Ok(tokio::select! {
            found = self.wait(own, survey, context, &reason) => Some(found),
            Some(found) = self.without_dns(args, listen.port()) => Some(found),
            () = forward_http(listener, entrance.guests.clone(), tls) => None,
            () = context.shutdown.requested() => None,
            () = systemd::watchdog(async || Ok(())) => None,
        })
    }

    /// Lets an agent return to its group while DNS fails or hangs. Its node dials the addresses in the data directory.
    async fn without_dns(&self, args: &Agent, port: u16) -> Option<Found> {
        let dir = args.data_dir.as_ref().filter(|_| self.knows_group)?;

        // At boot, the route may come later. DNS may also fail only after its first answer.
        loop {
            if let Some(found) = self.try_without_dns(dir, port).await {
                return Some(found);
            }
            sleep(FLEET_POLL).await;
        }
    }

    async fn try_without_dns(&self, dir: &Path, port: u16) -> Option<Found> {
        let resolved = timeout(ANSWER_TIMEOUT, resolve(&self.names)).await;
        if resolved.is_ok_and(|(_, unresolved)| unresolved.is_empty()) {
            return None;
        }

        let own_address = if self.needs_own_address {
            Some(Address { host: Host::Ip(ip_towards(&saved_addresses(dir)).await?), port })
        } else {
            None
        };
        Some(Found { group_exists: true, machines: Machines::Contacts(Vec::new()), own_address })
    }

    async fn wait(
        &self,
        own: &Peer,
        mut survey: Survey<'_>,
        context: &Context,
        reason: &watch::Sender<String>,
    ) -> Found {
        loop {
            let (addresses, unresolved) = resolve(&self.names).await;
            // A group that began with a few agents may have grown into a fleet.
            let is_large = self.expected > FOUNDERS || addresses.len() > MEMBERS_MAX;
            let is_fleet = self.is_automatic && is_large;
            let is_unreachable = own.address.ip().is_some_and(is_loopback)
                && addresses.iter().any(|address| !is_loopback(address.ip()));
            let wrong_family = survey.wrong_family(&addresses);

            let looked = if is_fleet {
                survey.look(addresses).await
            } else {
                self.look(own, addresses, &survey).await
            };
            let text = match looked {
                Ok(found) if found.group_exists || unresolved.is_empty() => return found,
                // Their machines may be in a group.
                Ok(_) => format!("waiting for DNS to resolve {}", first_names(&unresolved)),
                Err(text) if !unresolved.is_empty() => {
                    format!("{text}; DNS cannot resolve {}", first_names(&unresolved))
                }
                Err(text) if is_unreachable && wrong_family.is_none() => {
                    format!("{text}; this agent listens only on loopback, so add --listen 0.0.0.0")
                }
                Err(text) => wrong_family.unwrap_or(text),
            };

            if reason.send_replace(text.clone()) != text {
                systemd::set_status(&text);
                context.output.line(&text).await;
            }
            sleep(if is_fleet { FLEET_POLL } else { POLL }).await;
        }
    }

    /// Asks all addresses. Fails with the reason why the agent has to wait.
    async fn look(
        &self,
        own: &Peer,
        addresses: Vec<SocketAddr>,
        survey: &Survey<'_>,
    ) -> Result<Found, String> {
        let answers =
            join_all(addresses.iter().map(|it| ask(*it, survey.credentials.as_ref()))).await;
        let refusal = first_refusal(&answers);
        let answers: Vec<Answer> = answers.into_iter().flatten().collect();

        let mut silent = survey.other_machines(addresses);
        silent.retain(|socket| answers.iter().all(|it| it.peer.address != address_of(*socket)));
        self.conclude(own, answers, &silent).map_err(|reason| reason + &refusal)
    }

    /// Turns the answers into the list of machines. Fails with the reason why the agent has to wait.
    fn conclude(
        &self,
        own: &Peer,
        answers: Vec<Answer>,
        silent: &[SocketAddr],
    ) -> Result<Found, String> {
        let (mut own_answers, others): (Vec<_>, Vec<_>) =
            answers.into_iter().partition(|answer| answer.peer.name == own.name);
        let own_address = own_answers.pop().map(|answer| answer.peer.address);
        if self.needs_own_address && own_address.is_none() {
            return Err(self.not_found(silent));
        }

        let group_exists = self.knows_group || others.iter().any(|answer| answer.is_in_group);

        // All agents need the same list, and one of them may answer at several addresses.
        let mut running: Vec<Peer> = others.into_iter().map(|answer| answer.peer).collect();
        running.push(own.clone());
        running.sort_by(|a, b| a.name.cmp(&b.name));
        running.dedup_by(|a, b| a.name == b.name);

        let machines = if group_exists {
            running.retain(|peer| peer != own);
            Machines::Contacts(running.into_iter().map(|peer| peer.address).collect())
        } else {
            self.check_all_run(running.len(), silent)?;
            self.check_founders(&running)?;
            Machines::Members(Peers::of(running))
        };
        Ok(Found { group_exists, machines, own_address })
    }

    fn check_all_run(&self, count: usize, silent: &[SocketAddr]) -> Result<(), String> {
        let Self { expected, ref list, .. } = *self;
        let silent: Vec<String> = silent.iter().map(ToString::to_string).collect();
        let names = first_names(&silent);

        if count == expected && silent.is_empty() {
            Ok(())
        } else if count < expected {
            let which =
                if silent.is_empty() { String::new() } else { format!("; no answer from {names}") };
            Err(format!("waiting for more agents: {count} of {expected} are running{which}"))
        } else if !silent.is_empty() {
            Err(format!(
                "waiting for the agents at {names}, which may be in a group. Only if they are gone for good, remove them from {list}"
            ))
        } else {
            Err(format!(
                "{count} agents are running, but {expected} are expected; correct --expect or the list, or stop the extra agents"
            ))
        }
    }

    /// DNS may show new agents only each other, and their number may happen to be the expected one. A founder that takes
    /// part would know of an earlier group.
    fn check_founders(&self, running: &[Peer]) -> Result<(), String> {
        let is_absent = |name: &&Name| running.iter().all(|peer| peer.name != **name);
        let absent: Vec<_> = self.founders.iter().filter(is_absent).map(Name::as_str).collect();
        if absent.is_empty() {
            return Ok(());
        }

        Err(format!(
            "waiting for {} to list {}, which may be in a group. Only if there is no group yet, correct --founders",
            self.list,
            first_names(&absent)
        ))
    }

    /// Explains why the agent has not answered itself. It cannot tell whether a silent address is its own.
    fn not_found(&self, silent: &[SocketAddr]) -> String {
        let text = self.not_listed();
        if silent.is_empty() {
            return text;
        }

        let silent: Vec<String> = silent.iter().map(ToString::to_string).collect();
        format!(
            "{text}; no answer from {}. If this machine has such an address behind NAT, add --advertise with it",
            first_names(&silent)
        )
    }

    fn not_listed(&self) -> String {
        format!(
            "waiting for {} to list the address of this agent, or for --advertise to name it",
            self.list
        )
    }
}

/// Opens the port that the node takes over later, so that no client finds it closed in between.
pub(super) async fn listen(address: &Address) -> Result<Port, Usage> {
    let found = find_own_host(&address.to_string()).await;
    let port = found.and_then(|mut found| Port::open(found.next().ok_or(io::ErrorKind::NotFound)?));
    port.map_err(|error| Usage(format!("cannot listen on {address}: {error}")))
}

/// Asks the agent at this address for its name. Fails with the reason if it refuses this agent.
async fn ask(
    socket: SocketAddr,
    credentials: Option<&Credentials>,
) -> Result<Answer, Option<String>> {
    let address = socket.to_string();
    let asked = timeout(ANSWER_TIMEOUT, web::introduction(&address, credentials)).await;
    let agent = asked.map_err(|_| None)?.map_err(|error| {
        let is_refusal =
            matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidData);
        (is_refusal || web::is_distrust(&error)).then(|| format!("; {address}: {error}"))
    })?;

    let peer =
        Peer { name: Name::new(&agent.name).map_err(|_| None)?, address: address_of(socket) };
    Ok(Answer { peer, is_in_group: agent.view > 0 })
}

/// Returns the text to append to the reason for a wait, which is empty unless an agent refuses this one.
fn first_refusal(answers: &[Result<Answer, Option<String>>]) -> String {
    answers.iter().find_map(|answer| answer.as_ref().err()?.clone()).unwrap_or_default()
}

fn address_of(socket: SocketAddr) -> Address {
    Address { host: Host::Ip(socket.ip()), port: socket.port() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The result for agent b of three. Each letter is an answer, and a capital one comes from a group.
    fn outcome(answers: &str, silent: usize, knows_group: bool) -> String {
        let socket = SocketAddr::from(([127, 0, 0, 1], 1));
        let peer = |name: char| Peer {
            name: Name::new(&name.to_lowercase().to_string()).unwrap(),
            address: address_of(socket),
        };
        let answer = |name| Answer { peer: peer(name), is_in_group: name.is_uppercase() };
        let dns = DnsBootstrap {
            names: Vec::new(),
            list: "DNS".into(),
            expected: 3,
            founders: vec![peer('a').name],
            knows_group,
            needs_own_address: true,
            is_automatic: true,
        };

        let answers = answers.chars().map(answer).collect();
        match dns.conclude(&peer('b'), answers, &vec![socket; silent]) {
            Ok(Found { group_exists: true, machines: Machines::Contacts(contacts), .. }) => {
                format!("join through {}", contacts.len())
            }
            Ok(Found { group_exists: false, machines: Machines::Members(members), .. }) => {
                format!("create with {}", members.names())
            }
            Ok(_) => panic!("the list contradicts the answers"),
            Err(reason) => reason,
        }
    }

    #[test]
    fn agent_waits_for_a_group_or_for_all_answers() {
        for (answers, silent, knows_group, expected) in [
            ("cba", 0, false, "create with a, b, c"),
            ("abcabc", 0, false, "create with a, b, c"),
            ("abC", 0, false, "join through 2"),
            ("Ab", 1, false, "join through 1"),
            ("b", 2, true, "join through 0"),
            ("ab", 1, false, "waiting for more agents: 2 of 3 are running; no answer from"),
            ("abc", 1, false, "waiting for the agents at 127.0.0.1:1, which may be in a group"),
            ("bcd", 0, false, "waiting for DNS to list a, which may be in a group"),
            ("bcD", 0, false, "join through 2"),
            ("abcd", 0, false, "4 agents are running, but 3 are expected"),
            ("AC", 0, true, "waiting for DNS to list the address of this agent"),
        ] {
            let outcome = outcome(answers, silent, knows_group);
            assert!(outcome.starts_with(expected), "{answers}: {outcome}");
        }
    }

    #[test]
    fn silent_address_may_be_the_own_one() {
        assert!(outcome("ac", 1, false).ends_with("behind NAT, add --advertise with it"));
        assert!(!outcome("ac", 0, false).contains("NAT"));
    }
}
