//! Finds the first contact in a network, given only some addresses.

use super::{
    LinkEvent,
    channel::Channel,
    dialer::{Connector, DialError, Link, PAUSE_FIRST, PAUSE_MAX},
    framing::Reader,
};
use crate::wire::Welcome;
use std::{collections::BTreeSet, time::Duration};
use tokio::{sync::watch, time::sleep};

/// How long to wait for a contact to lead this node to a group, before the next address is tried.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(2);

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

    /// Returns whether the search has to continue, because the node that was found may be waiting to join, too.
    async fn stays_without_group(&self) -> bool {
        if self.me.admission.needs_group() {
            sleep(CONTACT_TIMEOUT).await;
        }
        self.me.admission.needs_group()
    }

    async fn search(&self, mut addresses: Vec<String>) {
        let mut pause = PAUSE_FIRST;
        let mut reported = BTreeSet::new();

        // Without any other address, this node is the first one of the network.
        while !addresses.is_empty() {
            let mut own = None;
            for address in &addresses {
                let event = match self.introduce(address, None, false).await {
                    Ok((welcome, ..)) if self.is_newer_namesake(&welcome) => continue,
                    Ok((welcome, io, answers)) => self.found(address, welcome, io, answers),
                    Err(DialError::Myself) => {
                        own = Some(address.clone());
                        continue;
                    }
                    Err(reason) => {
                        self.note_failure(None, address, &reason);
                        if !reported.insert(address.clone()) {
                            continue;
                        }
                        LinkEvent::Log(self.explain_failure(address, &reason))
                    }
                };

                let is_found = matches!(event, LinkEvent::Found { .. });
                if self.events.send(event).await.is_err() {
                    return;
                }
                if is_found && (addresses.len() == 1 || !self.stays_without_group().await) {
                    return;
                }
            }

            addresses.retain(|address| Some(address) != own.as_ref());
            sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    /// Returns whether a newer instance with the name of this node has answered.
    fn is_newer_namesake(&self, welcome: &Welcome) -> bool {
        welcome.name == self.me.name && welcome.instance > self.me.instance
    }

    /// Returns the event for a node that has answered. The connection becomes a link if that node keeps it open.
    fn found(&self, address: &str, welcome: Welcome, io: Channel, answers: Reader) -> LinkEvent {
        let link = if welcome.is_link {
            let outbox = self.outbox(io, answers);
            Some(Link { outbox, instance: welcome.instance, address: address.to_owned() })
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
