//! Finds the other agents by DNS (`--join dns:NAME --expect N`), or by a file without names.
//!
//! The agents that create a group need the same list of names (V8), but DNS has only addresses. So
//! each agent serves its name on its port and asks all addresses, until enough agents run. An agent
//! that lies about its name can only make the bootstrap fail.
//!
//! The agents of a fleet ask only a few of the addresses: see [`survey`].

mod survey;

use super::{
    fleet::{FOUNDERS, Fleet},
    identity::usable_credentials,
};
use crate::{
    args::Agent,
    join_list::resolve,
    server::{
        entrance::{Entrance, forward_http},
        router::Stage,
        waiting::Waiting,
    },
    systemd,
};
use futures_util::future::join_all;
use roundelay::{
    Name,
    core::view::MEMBERS_MAX,
    host::net::{Port, lookup_host},
};
use roundelay_client::{
    address::{Address, Host},
    web,
};
use roundelay_program::{Usage, files::Peer, node::Context, output::first_names};
use sd_notify::NotifyState;
use std::{collections::BTreeMap, io, net::SocketAddr, slice, sync::Arc, time::Duration};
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
#[derive(Default)]
pub(super) struct Found {
    /// Whether a group exists, which this agent joins or returns to.
    pub(super) group_exists: bool,
    /// The agents that have answered. In a fleet, these are the other founders, if this agent is one.
    pub(super) others: Vec<Peer>,
    pub(super) fleet: Option<Fleet>,
    /// The address under which this agent has found itself.
    pub(super) own_address: Option<Address>,
}

impl Found {
    fn of(own: &Peer, answers: impl Iterator<Item = (Name, Address, u64)>) -> Self {
        let mut found = Self::default();
        let mut others: BTreeMap<Name, Address> = BTreeMap::new();
        for (name, address, view) in answers {
            if name == own.name {
                found.own_address = Some(address);
                continue;
            }
            found.group_exists |= view > 0;
            others.entry(name).or_insert(address);
        }

        found.others = others.into_iter().map(|(name, address)| Peer { name, address }).collect();
        found
    }
}

/// The agents to wait for.
pub(super) struct DnsBootstrap {
    pub(super) names: Vec<Address>,
    /// Where the addresses come from, for people: DNS, or the name of a file.
    pub(super) list: String,
    /// The number of agents that create the group.
    pub(super) expected: usize,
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
        let survey = Survey::new(self, &own.name, listen, advertised, credentials);

        let listener = port.listener()?;
        Ok(tokio::select! {
            found = self.wait(own, survey, context, &reason) => Some(found),
            () = forward_http(listener, entrance.guests.clone()) => None,
            () = context.shutdown.requested() => None,
            () = systemd::watchdog(async || Ok(())) => None,
        })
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

            let looked = if is_fleet {
                survey.look(addresses).await
            } else {
                self.look(own, addresses, &survey).await
            };
            let text = match looked {
                Ok(found) if found.group_exists || unresolved.is_empty() => return found,
                // Their machines may be in a group.
                Ok(_) => format!("waiting for DNS to resolve {}", first_names(&unresolved)),
                Err(text) => text,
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
        let answers = join_all(addresses.iter().copied().map(ask)).await;
        let has_answered = |socket: &SocketAddr| {
            answers.iter().flatten().any(|(_, at, _)| *at == address_of(*socket))
        };
        let others = survey.other_machines(addresses).into_iter();
        let silent: Vec<String> =
            others.filter(|it| !has_answered(it)).map(|it| it.to_string()).collect();

        let mut found = Found::of(own, answers.into_iter().flatten());
        found.group_exists |= self.knows_group;

        let count = found.others.len() + 1;
        let Self { expected, ref list, .. } = *self;
        let names = first_names(&silent);
        if self.needs_own_address && found.own_address.is_none() {
            Err(self.not_listed())
        } else if found.group_exists || (count == expected && silent.is_empty()) {
            Ok(found)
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

    fn not_listed(&self) -> String {
        format!("waiting for {} to list the address of this agent", self.list)
    }
}

/// Opens the port that the node takes over later, so that no client finds it closed in between.
pub(super) async fn listen(address: &Address) -> Result<Port, Usage> {
    let found = lookup_host(address.to_string()).await;
    let port = found.and_then(|mut found| Port::open(found.next().ok_or(io::ErrorKind::NotFound)?));
    port.map_err(|error| Usage(format!("cannot listen on {address}: {error}")))
}

/// The name, the address and the view number of the agent at this address, if one answers.
async fn ask(socket: SocketAddr) -> Option<(Name, Address, u64)> {
    let agent = timeout(ANSWER_TIMEOUT, web::introduction(&socket.to_string())).await.ok()?.ok()?;
    Some((Name::new(&agent.name).ok()?, address_of(socket), agent.view))
}

fn address_of(socket: SocketAddr) -> Address {
    Address { host: Host::Ip(socket.ip()), port: socket.port() }
}
