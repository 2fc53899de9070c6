//! Finds the first contact in a network, given only some addresses.

use super::{
    LinkEvent,
    channel::Channel,
    dialer::{Connector, DIAL_BACKOFF, DialError, OpenLink},
    framing::Reader,
};
use crate::{backoff::Backoff, host::random, wire::Welcome};
use roundelay_core::roles::SIZE_DEFAULT;
use std::{collections::BTreeSet, time::Duration};
use tokio::{sync::watch, time::sleep};

/// How long to wait for a contact to lead this node to a group, before the next address is tried.
/// The time grows only with a long list of addresses.
const CONTACT_TIMEOUT: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(16));
/// A list of up to this many addresses is tried in order, and each failure is logged.
const SHORT_LIST: usize = 8;
/// About this many nodes of a network without a group dial further addresses at a time. One success connects all of them.
const SEARCHERS: u32 = 16;

/// The result of dialing a join address.
enum Attempt {
    Found,
    Failed,
    /// The address is that of this node.
    Myself,
}

impl Connector {
    /// Dials these addresses in turn until another node answers. A newer instance with the name of
    /// this node does not count, because it has to give up the name. Dropping the returned sender
    /// ends the search.
    pub(crate) fn join(&self, addresses: Vec<String>) -> watch::Sender<()> {
        let (stop, mut stopped) = watch::channel(());
        let connector = self.clone();

        tokio::spawn(async move {
            tokio::select! {
                () = connector.search(addresses.clone()) => {}
                _ = stopped.changed() => {}
            }

            for address in &addresses {
                connector.failed.clear(None, address);
            }
        });

        stop
    }

    async fn search(&self, mut addresses: Vec<String>) {
        let is_long = addresses.len() > SHORT_LIST && self.me.admission.needs_group();
        let mut backoff = DIAL_BACKOFF;
        let mut patience = CONTACT_TIMEOUT;
        let mut reported = BTreeSet::new();

        // Without any other address, this node is the first one of the network.
        let mut pass = 0;
        while !addresses.is_empty() {
            let order =
                if is_long { self.strangers_first(&addresses, pass) } else { addresses.clone() };
            pass += 1;

            for address in &order {
                match self.try_contact(address, &mut reported).await {
                    Attempt::Failed => continue,
                    Attempt::Myself => {
                        addresses.retain(|other| other != address);
                        if addresses.is_empty() && self.me.admission.needs_group() {
                            self.report(LinkEvent::Log(only_myself(address))).await;
                        }
                        continue;
                    }
                    Attempt::Found => {}
                }

                if !self.stays_without_group(patience.pause()).await {
                    return;
                }
                if is_long {
                    // Hundreds of nodes may be waiting for the same group.
                    patience.grow();
                    break;
                }
            }

            backoff.wait().await;
        }
    }

    /// Orders a long list. A node of the own network would have passed on any news of a group.
    fn strangers_first(&self, addresses: &[String], pass: usize) -> Vec<String> {
        let mut order = shuffled(addresses, pass);
        order.sort_by_cached_key(|address| self.me.admission.is_in_network(address));
        order
    }

    /// Dials one address, and tells the driver the result. `reported` has the addresses whose failure was logged.
    async fn try_contact(&self, address: &str, reported: &mut BTreeSet<String>) -> Attempt {
        match self.introduce(address, None, false).await {
            Ok((welcome, ..)) if self.is_newer_namesake(&welcome) => Attempt::Failed,
            Ok((welcome, io, answers)) => {
                self.report(self.found(address, welcome, io, answers)).await;
                Attempt::Found
            }
            Err(DialError::Myself) => Attempt::Myself,
            Err(reason) => {
                self.note_failure(None, address, &reason);
                if reported.len() < SHORT_LIST && reported.insert(address.to_owned()) {
                    self.report(LinkEvent::Log(self.explain_failure(address, &reason))).await;
                }
                Attempt::Failed
            }
        }
    }

    /// Returns whether the search has to continue, because the node that was found may be waiting to join, too.
    async fn stays_without_group(&self, patience: Duration) -> bool {
        let admission = &self.me.admission;

        while admission.needs_group() {
            sleep(patience).await;
            if random::number() as u32 % admission.network_size() < SEARCHERS {
                break;
            }
        }
        admission.needs_group()
    }

    /// Returns whether a newer instance with the name of this node has answered.
    fn is_newer_namesake(&self, welcome: &Welcome) -> bool {
        welcome.name == self.me.name && welcome.instance > self.me.instance
    }

    /// Returns the event for a node that has answered. The connection becomes a link if that node keeps it open.
    fn found(&self, address: &str, welcome: Welcome, io: Channel, answers: Reader) -> LinkEvent {
        let link = if welcome.is_link {
            let outbox = self.outbox(io, answers);
            Some(OpenLink { outbox, instance: welcome.instance, address: address.to_owned() })
        } else {
            None
        };

        LinkEvent::Found { name: welcome.name, address: address.to_owned(), link }
    }

    fn explain_failure(&self, address: &str, reason: &DialError) -> String {
        let admission = &self.me.admission;
        let has_joined = admission.group().0.is_some() || !admission.has_no_links();

        if has_joined {
            format!("no other members found at {address}: {reason}")
        } else {
            format!("waiting to join through {address}: {reason}")
        }
    }
}

fn only_myself(address: &str) -> String {
    format!(
        "nobody to join at {address}: {}; to join a group, name one of its members",
        DialError::Myself
    )
}

/// Returns the addresses of a long list in a random order, so that a fleet does not join through one machine.
///
/// Every other pass begins with one of the first addresses. Those machines create the group and have links to each other,
/// so the nodes that join them form one network at once.
fn shuffled(addresses: &[String], pass: usize) -> Vec<String> {
    let mut order = addresses.to_vec();
    order.sort_by_cached_key(|_| random::number());

    let founders = &addresses[..SIZE_DEFAULT.min(addresses.len())];
    if pass.is_multiple_of(2)
        && let Some(position) = order.iter().position(|address| founders.contains(address))
    {
        order.swap(0, position);
    }

    order
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_list_is_tried_completely_from_different_starts() {
        let addresses: Vec<String> = (100..200).map(|port| format!("h:{port}")).collect();
        let starts = |pass| -> BTreeSet<String> {
            (0..200).map(|_| shuffled(&addresses, pass).swap_remove(0)).collect()
        };

        assert!(starts(0).iter().eq(&addresses[..SIZE_DEFAULT]));
        assert!(starts(1).len() > 2 * SIZE_DEFAULT);

        let mut order = shuffled(&addresses, 0);
        order.sort();
        assert_eq!(order, addresses);
    }
}
