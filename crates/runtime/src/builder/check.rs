//! Checks a configuration.

use super::{
    Builder, Gossip,
    group::{Entry, Group},
};
use crate::{
    driver::sockets::listen_address,
    error::{FENCES_ABOVE_MAX, StartError},
    limits::{Limits, RUMOR_BYTES_MAX},
    plan::{GroupPlan, Neighbors, Options, Plan},
    wire::{LEASE_MAX, MESSAGE_BYTES_MAX},
};
use roundelay_core::{
    Name, NodeId, bootstrap::Trigger, gossip::MEMBERS_MAX as NETWORK_MAX,
    tokenring::first_view_above, view::MEMBERS_MAX,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

const LEASE_MIN: Duration = Duration::from_secs(1);

/// The names and addresses of peers.
type AddressBook = BTreeMap<NodeId, (Name, String)>;

impl Builder {
    /// Runs those checks of a start that open neither a port nor the data directory.
    #[doc(hidden)]
    pub async fn check_start(self) -> Result<(), StartError> {
        listen_address(&self.check()?).await.map(drop)
    }

    pub(crate) fn check(self) -> Result<Plan, StartError> {
        let name = parse_name(&self.name)?;
        let book = address_book(self.peers, &name)?;

        let gossip = match &self.group {
            Some(group) => group.complete_gossip(self.gossip),
            None => self.gossip,
        };
        let group = self.group.map(|group| group.check(&name)).transpose()?;

        // A data directory may know the addresses of the members.
        let joins = group.as_ref().and_then(|group| group.joins.as_ref());
        if joins.is_some_and(Vec::is_empty) && self.options.data_dir.is_none() {
            return Err(StartError::UnknownNeighbor("for Group::join".into()));
        }

        let gossip = match gossip {
            None => None,
            Some(gossip) => Some((gossip.check(&name, &book)?, gossip.strategy)),
        };

        self.options.check()?;
        Ok(Plan { name, book, group, gossip, options: self.options })
    }
}

impl Options {
    fn check(&self) -> Result<(), StartError> {
        self.limits.check()?;

        let least = 2 * self.limits.heartbeat;
        if let Some(after) = self.evict_slow
            && after < least
        {
            return Err(StartError::EvictSlow { after, least });
        }

        if self.durable && self.data_dir.is_none() {
            return Err(StartError::NoDataDir);
        }

        Ok(())
    }
}

impl Limits {
    fn check(&self) -> Result<(), StartError> {
        let Self { heartbeat, suspect_min, .. } = *self;
        if heartbeat.is_zero() || suspect_min < heartbeat.saturating_mul(2) {
            return Err(StartError::Suspicion { suspect_min, heartbeat });
        }

        for (name, value, max) in [
            ("rumor_bytes_max", self.rumor_bytes_max, RUMOR_BYTES_MAX),
            ("fragment_bytes", self.fragment_bytes, MESSAGE_BYTES_MAX / 2),
        ] {
            if value > max {
                return Err(StartError::Limit { name, value, max });
            }
        }

        for (name, is_zero) in [
            ("fragment_bytes", self.fragment_bytes == 0),
            ("turn", self.turn == 0),
            ("multicast_heartbeat", self.multicast_heartbeat.is_zero()),
            ("multicast_repeat", self.multicast_repeat.is_zero()),
            ("lock_repeat", self.lock_repeat.is_zero()),
            ("view_repeat", self.view_repeat.is_zero()),
            ("round", self.round.is_zero()),
            ("anti_entropy", self.anti_entropy.is_zero()),
        ] {
            if is_zero {
                return Err(StartError::ZeroLimit(name));
            }
        }

        Ok(())
    }
}

impl Group {
    /// Returns the gossip through which the members of this group find each other.
    fn complete_gossip(&self, gossip: Option<Gossip>) -> Option<Gossip> {
        let given = match gossip.as_ref().map(|gossip| &gossip.neighbors) {
            Some(Neighbors::Joined(addresses)) => &addresses[..],
            _ => &[],
        };

        let joined = match &self.entry {
            Entry::Create => Gossip::join(given),
            Entry::Join(addresses) => Gossip::join(addresses.iter().chain(given)),
            Entry::Listed(names) => {
                let creates = names.len() == 1 && self.options.trigger == Trigger::FirstOfList;
                if creates && !given.is_empty() {
                    tracing::warn!(
                        "this node lists only itself, so it creates a group of its own; to join the group at {}, \
                         use Group::join",
                        given.join(", ")
                    );
                }
                if !self.options.automatic {
                    return gossip;
                }
                Gossip::join(given)
            }
        };

        Some(match gossip {
            Some(gossip) => joined.strategy(gossip.strategy),
            None => joined,
        })
    }

    fn check(self, me: &Name) -> Result<GroupPlan, StartError> {
        let Self { entry, next, fences_above, zone, mut options } = self;
        let (members, joins) = match entry {
            Entry::Create => (vec![me.clone()], None),
            Entry::Join(addresses) => {
                options.trigger = Trigger::Command;
                options.open = true;
                (vec![me.clone()], Some(addresses))
            }
            Entry::Listed(names) => {
                (names.iter().map(|name| parse_name(name)).collect::<Result<_, _>>()?, None)
            }
        };

        let ids = check_members(&members, me)?;
        let next = next.as_deref().map(parse_name).transpose()?;
        if let Some(next) = &next
            && !ids.contains(&next.id())
        {
            return Err(StartError::UnknownNext(next.to_string()));
        }

        if !(LEASE_MIN..=LEASE_MAX).contains(&options.lease) {
            return Err(StartError::Lease(options.lease));
        }

        if fences_above > FENCES_ABOVE_MAX {
            return Err(StartError::FencesAbove(fences_above));
        }
        let first_view = first_view_above(fences_above);
        if first_view > 1 && members.len() > 1 {
            return Err(StartError::FencesOfSeveral);
        }

        if options.expected > NETWORK_MAX {
            let value = options.expected;
            return Err(StartError::Limit { name: "expect", value, max: NETWORK_MAX });
        }
        let zone = zone.as_deref().map(parse_name).transpose()?;

        options.open |= options.automatic;
        if options.open && options.expected > 0 && members.len() > 1 {
            options.trigger = Trigger::Command;
        }

        Ok(GroupPlan { members, joins, next, first_view, zone, options })
    }
}

impl Gossip {
    fn check(&self, me: &Name, book: &AddressBook) -> Result<Neighbors<Name>, StartError> {
        let neighbors = match &self.neighbors {
            Neighbors::Listed(neighbors) => neighbors,
            Neighbors::AllLinks => return Ok(Neighbors::AllLinks),
            Neighbors::Joined(addresses) => return Ok(Neighbors::Joined(addresses.clone())),
        };

        let mut checked = Vec::new();
        for name in neighbors {
            let name = parse_name(name)?;
            if book.contains_key(&name.id()) {
                checked.push(name);
            } else if name != *me {
                return Err(StartError::UnknownNeighbor(name.to_string()));
            }
        }

        Ok(Neighbors::Listed(checked))
    }
}

/// Checks the names of the peers. An entry for this node is left out.
fn address_book(peers: Vec<(String, String)>, me: &Name) -> Result<AddressBook, StartError> {
    let mut book = AddressBook::new();
    for (peer, address) in peers {
        let peer = parse_name(&peer)?;
        if let Some((other, _)) = book.insert(peer.id(), (peer, address)) {
            return Err(StartError::ListedTwice(other.to_string()));
        }
    }

    book.remove(&me.id());
    Ok(book)
}

/// Checks the member list of a group, and returns the ids of the members.
fn check_members(members: &[Name], me: &Name) -> Result<BTreeSet<NodeId>, StartError> {
    if members.len() > MEMBERS_MAX {
        return Err(StartError::TooManyMembers(members.len()));
    }

    let mut ids = BTreeSet::new();
    for member in members {
        if !ids.insert(member.id()) {
            return Err(StartError::ListedTwice(member.to_string()));
        }
    }

    if !ids.contains(&me.id()) {
        return Err(StartError::NotInGroup(me.to_string()));
    }

    Ok(ids)
}

fn parse_name(name: &str) -> Result<Name, StartError> {
    Name::new(name).map_err(|source| StartError::Name { name: name.to_owned(), source })
}
