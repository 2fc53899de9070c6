//! The start of a fleet: a file or a DNS name lists more machines than a new group has members.
//!
//! The first machines of the list are the *founders*. They create the group once gossip shows that
//! all machines are running, and that none of them knows of a group (R9). So founders that restart
//! beside a running group cannot create a second one. All other machines only join.

use crate::{status::StatusSource, systemd};
use roundelay::{MemberState, Name, backoff::Backoff, core::gossip::Member, roles::SIZE_DEFAULT};
use roundelay_client::address::Address;
use roundelay_program::output::Output;
use std::{collections::BTreeSet, sync::Arc, time::Duration};

/// The number of machines that create the group of a fleet.
pub(super) const FOUNDERS: usize = SIZE_DEFAULT;

/// The pauses between reports of missing machines.
const REPORT_BACKOFF: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(16));
const NAMES_SHOWN: usize = 3;

/// The machines of a fleet, in the same order everywhere.
#[derive(Clone, Debug)]
pub(super) struct Fleet {
    pub(super) machines: Vec<Machine>,
    /// The position of this machine, if it is listed.
    pub(super) own: Option<usize>,
}

#[derive(Clone, Debug)]
pub(super) struct Machine {
    /// DNS lists no names.
    pub(super) name: Option<Name>,
    pub(super) address: Address,
}

impl Fleet {
    pub(super) fn is_founder(&self) -> bool {
        self.own.is_some_and(|own| own < FOUNDERS)
    }

    /// Returns all other machines. Founders come first, because a new fleet gathers around them.
    /// The rest is needed when the founders of an old fleet are gone for good.
    pub(super) fn contacts(&self, name: &Name) -> Vec<Address> {
        let (founders, others) = self.others(name);
        [founders, others].concat()
    }

    /// Returns the contacts of a founder, which has links to the other founders anyway.
    pub(super) fn contacts_of_founder(&self, name: &Name) -> Vec<Address> {
        self.others(name).1
    }

    /// Says which machines the agent waits for, until it knows of a group.
    pub(super) async fn report_wait(self, status: Arc<StatusSource>, output: Output) {
        let node = &status.node;
        let mut backoff = REPORT_BACKOFF;
        let mut shown = String::new();

        loop {
            backoff.wait().await;
            if node.plan().is_some() {
                return;
            }

            let text = self.describe_wait(&node.members().await);
            if text != shown {
                systemd::set_status(&text);
                output.line(&text).await;
                shown = text;
            }
        }
    }

    /// The addresses of the founders and of the other machines, without this one. Each agent
    /// begins at another place, which spreads the load.
    fn others(&self, name: &Name) -> (Vec<Address>, Vec<Address>) {
        let mut founders = Vec::new();
        let mut others = Vec::new();
        for (position, machine) in self.not_own() {
            let part = if position < FOUNDERS { &mut founders } else { &mut others };
            part.push(machine.address.clone());
        }

        for part in [&mut founders, &mut others] {
            let first = (name.id().raw() as usize).checked_rem(part.len()).unwrap_or(0);
            part.rotate_left(first);
        }
        (founders, others)
    }

    fn not_own(&self) -> impl Iterator<Item = (usize, &Machine)> {
        self.machines.iter().enumerate().filter(|(position, _)| Some(*position) != self.own)
    }

    fn describe_wait(&self, known: &[Member]) -> String {
        let alive = known.iter().filter(|member| member.state == MemberState::Alive);
        let running: BTreeSet<&str> =
            alive.flat_map(|member| [member.name.as_str(), member.address.as_str()]).collect();
        let labels = self.not_own().map(|(_, machine)| machine.label());
        let missing: Vec<String> = labels.filter(|it| !running.contains(it.as_str())).collect();

        let all = self.machines.len();
        if missing.is_empty() {
            return format!(
                "all {all} machines are running; waiting for the first {FOUNDERS} to create the group. If this \
                 lasts, make sure that they have the same list, that none of them has --observer, and that it \
                 includes any --founders"
            );
        }

        let count = missing.len();
        let names = missing[..count.min(NAMES_SHOWN)].join(", ");
        let more = if count > NAMES_SHOWN { ", …" } else { "" };
        format!("no group found yet; waiting for {count} of {all} machines: {names}{more}")
    }
}

impl Machine {
    fn label(&self) -> String {
        self.name.as_ref().map_or_else(|| self.address.to_string(), Name::to_string)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay::InstanceId;

    fn name(position: usize) -> Name {
        Name::new(&format!("web{position}")).unwrap()
    }

    /// The port of each machine is its position plus 1.
    fn fleet(size: usize, own: Option<usize>) -> Fleet {
        let machine = |position| {
            let address = Address::parse(&format!("127.0.0.1:{}", position + 1)).unwrap();
            Machine { name: Some(name(position)), address }
        };
        Fleet { machines: (0..size).map(machine).collect(), own }
    }

    fn positions(contacts: &[Address]) -> Vec<usize> {
        contacts.iter().map(|address| usize::from(address.port) - 1).collect()
    }

    #[test]
    fn contacts_include_every_other_machine() {
        for (size, own) in [(2, None), (3, Some(1)), (8, Some(7)), (8, Some(0)), (500, Some(99))] {
            let contacts = positions(&fleet(size, own).contacts(&name(0)));
            let others: BTreeSet<usize> = (0..size).filter(|it| Some(*it) != own).collect();
            assert_eq!(contacts.into_iter().collect::<BTreeSet<_>>(), others);
        }
    }

    #[test]
    fn founders_join_only_through_other_machines() {
        let mut contacts = positions(&fleet(10, Some(2)).contacts_of_founder(&name(2)));
        contacts.sort_unstable();
        assert_eq!(contacts, [7, 8, 9]);
    }

    #[test]
    fn wait_names_a_few_missing_machines() {
        let member = |position| Member {
            name: name(position),
            life: InstanceId(1),
            address: String::new(),
            incarnation: 1,
            state: if position == 2 { MemberState::Dead } else { MemberState::Alive },
            in_group: false,
        };
        let known: Vec<Member> = (1..9).map(member).collect();
        let text = |size| fleet(size, Some(0)).describe_wait(&known);

        assert_eq!(text(9), "no group found yet; waiting for 1 of 9 machines: web2");
        assert_eq!(
            text(500),
            "no group found yet; waiting for 492 of 500 machines: web2, web9, web10, …"
        );
        assert!(text(2).starts_with("all 2 machines are running"));
    }
}
