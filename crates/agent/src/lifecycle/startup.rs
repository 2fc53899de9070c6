//! Configures and starts the node of an agent, from its list of machines and its decision.

use super::{
    decision::{Decision, Machines, decide},
    fleet::Fleet,
    identity::{is_on_loopback, reachable},
    listing::{Listing, can_observe, knows_group, texts},
    rejoin,
};
use crate::{
    admission::capacity::Capacity,
    archive::last_archived,
    args::{Agent, is_file},
    join_list::JoinList,
    messages::rumor_log,
    options::{Options, Retention},
    server::entrance::Entrance,
};
use roundelay::{
    Builder, Events, Gossip, Group, Limits, Name, Node, Rumors, Trigger, host::net::Port,
};
use roundelay_agent_core::readiness::DISCOVERY_TIME;
use roundelay_client::address::Address;
use roundelay_program::{
    Usage,
    files::{Peer, Peers},
    node::{Context, check_launch, launch, listen_address, with_data_dir, with_record},
};
use std::{path::PathBuf, sync::Arc};

/// An observer asks only this many machines for their group (V13), because all observers do so at the start of a fleet.
const CHECKED_BY_OBSERVER: usize = 2;

/// Everything that is decided before the node starts.
pub(super) struct Startup {
    listing: Listing,
    decision: Decision,
    /// This agent, and those that create the group with it.
    pub(super) peers: Peers,
    /// Whether this agent has yet to find its first group.
    pub(super) is_new: bool,
    has_run_before: bool,
    /// The `peers` of a hosted agent, with the addresses of the relays that lead to them.
    routes: Option<Peers>,
    record: Option<PathBuf>,
}

impl Startup {
    /// With `--join dns:NAME`, this waits for the other agents, and returns None if the exit is requested first.
    pub(super) async fn prepare(
        args: &Agent,
        name: Name,
        context: &Context,
        entrance: &mut Entrance,
    ) -> anyhow::Result<Option<Self>> {
        let Some(listing) = Listing::read(args, name, context, entrance).await? else {
            return Ok(None);
        };

        let knows_group = knows_group(args, &listing.own.name)? && !args.observer;
        Ok(Some(Self::new(args, listing, knows_group)))
    }

    /// Prepares an agent that runs inside another program, and always stays a member.
    pub(super) fn hosted(
        args: &Agent,
        name: &str,
        members: Peers,
        routes: Peers,
        record: Option<PathBuf>,
    ) -> Result<Self, Usage> {
        let own = members.named(name)?.clone();
        let knows_group = knows_group(args, &own.name)?;

        let advertise = Some(own.address.clone());
        let listing = Listing { advertise, ..Listing::new(own, Machines::Members(members)) };
        Ok(Self { routes: Some(routes), record, ..Self::new(args, listing, knows_group) })
    }

    /// Makes the node use a port that is open already.
    pub(super) fn listen_at(&mut self, port: Port) {
        self.listing.listener = Some(port);
    }

    /// Starts the node. It hands the connections of clients over to the entrance.
    pub(super) async fn start(
        &mut self,
        args: &Agent,
        entrance: &Entrance,
    ) -> anyhow::Result<(Node, Events, Rumors)> {
        let listener = self.listing.listener.take();
        let listen = self.choose_listen_address(args).await?.to_string();
        let guests = entrance.guests.clone();
        let users = Arc::new(entrance.server.admission.access.users.clone());
        let archived = match args.data_dir.as_deref().filter(|_| retention(args).is_some()) {
            Some(dir) => Some(last_archived(dir).await),
            None => None,
        };

        let configure = |mut builder: Builder| {
            if let Some(position) = archived {
                builder = builder.keep_after(position);
            }
            if let Some(listener) = listener {
                builder = builder.port(listener);
            }
            self.configure(args, builder).guests(guests).local_peers(users)
        };
        launch(self.routes(), self.name().as_str(), Some(&listen), &args.security, configure).await
    }

    /// Fails if the node of an agent with this listing would refuse its configuration.
    pub(super) async fn check(args: &Agent, listing: Listing) -> anyhow::Result<()> {
        let mut startup = Self::new(args, listing, false);
        let listen = startup.choose_listen_address(args).await?;

        let name = startup.name().as_str();
        let configure = |builder| startup.configure(args, builder);
        check_launch(startup.routes(), name, &listen, &args.security, configure).await
    }

    fn routes(&self) -> &Peers {
        self.routes.as_ref().unwrap_or(&self.peers)
    }

    /// Returns the address to listen on. If that is not the written one, the node advertises the written one.
    async fn choose_listen_address(&mut self, args: &Agent) -> Result<Address, Usage> {
        let own = self.routes().named(self.name().as_str())?;
        let written = listen_address(own, args.listen.as_deref())?;

        let listen = reachable(args, &written, &self.listing.joins).await;
        if listen != written {
            self.listing.advertise.get_or_insert(written);
        }
        Ok(listen)
    }

    fn configure(&self, args: &Agent, mut builder: Builder) -> Builder {
        if !args.observer {
            builder = builder.group(self.group(args)).durable(args.durable).throwaway(args.dev);
        }
        if let Some(address) = &self.listing.advertise {
            builder = builder.advertise(address.to_string());
        }
        for peer in self.listing.book.iter().filter(|peer| !self.peers.list.contains(peer)) {
            builder = builder.peer(peer.name.as_str(), peer.address.to_string());
        }

        // Other agents can fetch a message for as long as the clients of this one can read it.
        let limits = Limits {
            retention_age: rumor_log::AGE_MAX,
            connections_max: Capacity::of_process().links,
            ..Limits::default()
        };
        let builder = builder.limits(limits).wait_for_room().check_join(self.listing.joins.clone());
        let builder = builder.gossip(Gossip::join(self.contacts()));
        with_data_dir(with_record(builder, self.record.as_deref()), args.data_dir.clone())
    }

    pub(super) fn options(&self, args: &Agent) -> Options {
        // The founders of a fleet may be gone for good, and nobody should miss them then.
        let is_shown = |peer: &&Peer| self.is_listed() || peer.name == *self.name();
        let is_sampled = !self.is_listed() && args.join.iter().any(|target| is_file(target));
        let checked = if is_sampled { CHECKED_BY_OBSERVER } else { usize::MAX };

        let address = |peer: &Peer| peer.address.to_string();
        let relays = self.routes.iter().flat_map(|routes| &routes.list).map(address);

        Options {
            listed: self.peers.list.iter().filter(is_shown).cloned().collect(),
            joins: self.listing.joins.iter().take(checked).cloned().collect(),
            list: JoinList::new(&args.join, self.name().as_str()),
            security: args.security.clone(),
            data_dir: args.data_dir.clone(),
            retention: retention(args),
            // No former group looks for a throwaway agent.
            creates_alone: matches!(self.decision, Decision::CreateAlone | Decision::AwaitInit)
                && !args.dev,
            needs_init: self.decision == Decision::AwaitInit,
            is_stateless: args.is_stateless(),
            has_run_before: self.has_run_before,
            is_classic: false,
            lease_ms: args.lease.chosen_ms(),
            relays: self.peers.list.iter().map(address).zip(relays).collect(),
        }
    }

    pub(super) fn name(&self) -> &Name {
        &self.listing.own.name
    }

    /// Whether a list names all members of the group.
    pub(super) fn is_listed(&self) -> bool {
        matches!(self.listing.machines, Machines::Members(_))
    }

    /// The fleet that this agent waits for, unless it knows of a group.
    pub(super) fn awaited_fleet(&self) -> Option<&Fleet> {
        match &self.listing.machines {
            Machines::Fleet { fleet, .. } if !self.listing.group_exists => Some(fleet),
            _ => None,
        }
    }

    fn new(args: &Agent, mut listing: Listing, knows_group: bool) -> Self {
        listing.group_exists |= knows_group;
        let alone = may_create_alone(args, &listing.own);
        let decision = decide(&listing.machines, listing.group_exists, args.observer, alone);

        let peers = match (&listing.machines, decision) {
            (Machines::Members(members), _) => members.clone(),
            (Machines::Fleet { founders, .. }, Decision::CreateFleet) => {
                Peers::of(founders.clone())
            }
            _ => Peers::of(vec![listing.own.clone()]),
        };
        assert!(peers.list.contains(&listing.own), "an agent creates only a group that it is in");

        let is_new = !args.observer && !knows_group;
        let has_observed =
            |dir: &PathBuf| args.observer && !roundelay::saved_addresses(dir).is_empty();
        let has_run_before = knows_group || args.data_dir.as_ref().is_some_and(has_observed);
        Self { listing, decision, peers, is_new, has_run_before, routes: None, record: None }
    }

    /// The addresses to join through. Those that the previous instance has passed on come first.
    fn contacts(&self) -> Vec<String> {
        let first = rejoin::addresses().unwrap_or_default();
        let listed = match (&self.listing.machines, self.decision) {
            (Machines::Members(_), _) => return first,
            (Machines::Contacts(contacts), _) => contacts.clone(),
            (Machines::Fleet { fleet, .. }, Decision::CreateFleet) => {
                fleet.contacts_of_founder(self.name())
            }
            (Machines::Fleet { fleet, .. }, _) => fleet.contacts(self.name()),
        };

        let mut others = [texts(&listed), texts(&self.listing.dns_names)].concat();
        others.retain(|contact| !first.contains(contact));
        [first, others].concat()
    }

    fn group(&self, args: &Agent) -> Group {
        let trigger = match self.decision {
            Decision::CreateAlone | Decision::CreateTogether => Trigger::FirstOfList,
            // Founders wait for the machines that `expect` names below.
            Decision::Join | Decision::AwaitInit | Decision::CreateFleet => Trigger::Command,
        };

        let reached = self.listing.advertise.as_ref().unwrap_or(&self.listing.own.address);
        let is_hosted = self.routes.is_some();
        // Its next instance would create a group, unless the members find it. They look only for former members.
        let must_be_found =
            self.decision == Decision::Join && args.join.is_empty() && args.data_dir.is_none();

        let mut group = Group::of(self.peers.list.iter().map(|peer| peer.name.as_str()))
            .trigger(trigger)
            .open(true)
            .automatic(can_observe(args, reached) && !must_be_found && !is_hosted)
            .declare_storage()
            .avoid(rejoin::given_up())
            .lease(args.lease.time)
            .fences_above(args.fence_above.unwrap_or(0));

        // Every restart of this agent creates a group. A joiner would keep it alive beside the previous one.
        if self.decision == Decision::CreateAlone && args.is_stateless() {
            group = group.delay_joins(DISCOVERY_TIME);
        }
        if let Some(zone) = &args.zone {
            group = group.zone(zone.as_str());
        }
        if let Some(fleet) = self.awaited_fleet().filter(|_| self.peers.list.len() > 1) {
            let names = fleet.machines.iter().filter_map(|machine| machine.name.clone());
            group =
                group.expect(fleet.machines.len()).expect_names(names.chain(args.founders.clone()));
        }
        group
    }
}

/// Whether an agent that knows of no other machine creates a group without `roundelay init`.
///
/// A trial does, on loopback or with `--dev`. So does an agent that `--founders` names: the operator has chosen it, and
/// its DNS name lists every later machine, as that of a Kubernetes service does.
fn may_create_alone(args: &Agent, own: &Peer) -> bool {
    // `--listen` can differ from the line of a file.
    let listen = args.listen.as_deref().and_then(|text| Address::parse(text).ok());
    let is_local = listen.iter().chain([&own.address]).all(|it| is_on_loopback(args, it));
    let is_founder = args.founders.contains(&own.name) && !args.join.iter().any(|it| is_file(it));

    args.dev || is_local || is_founder
}

/// Returns the limits of the archive, if the agent has one.
fn retention(args: &Agent) -> Option<Retention> {
    let limits = Retention { bytes: args.history_size, age: args.history_age };
    (args.durable && !args.observer).then_some(limits)
}

#[cfg(test)]
mod tests;
