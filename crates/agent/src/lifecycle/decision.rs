//! Decides whether an agent creates a group or joins one.

use super::fleet::Fleet;
use roundelay_client::address::Address;
use roundelay_program::files::{Peer, Peers};

/// The machines that a starting agent knows of, from its flags, a file or DNS.
pub(super) enum Machines {
    /// The addresses of some other agents, or of none.
    Contacts(Vec<Address>),
    /// All members of the group, including this agent.
    Members(Peers),
    /// All machines of a fleet. Only an agent that creates the group has to know the `founders`.
    Fleet { fleet: Fleet, founders: Vec<Peer> },
}

/// How an agent gets into its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// The agent joins a group or returns to its own, and never creates one.
    Join,
    /// The agent creates a group, because it is only a trial, or the only listed machine. It grants nothing until a former
    /// group has had the time to find it.
    CreateAlone,
    /// The agent waits for its former group to find it, or for `roundelay init`.
    AwaitInit,
    /// The listed members create the group when all of them run (V8).
    CreateTogether,
    /// The founders create the group when all machines run, and none of them knows of a group (R9).
    CreateFleet,
}

/// A second group would grant the same locks. So an agent creates one only if it knows of none, and
/// has a complete list: any machine that a list leaves out could be in a group. An empty list is complete only for a
/// trial, on loopback or with `--dev`.
pub(super) fn decide(
    machines: &Machines,
    group_exists: bool,
    is_observer: bool,
    is_trial: bool,
) -> Decision {
    if group_exists || is_observer {
        return Decision::Join;
    }

    match machines {
        Machines::Contacts(contacts) if contacts.is_empty() && is_trial => Decision::CreateAlone,
        Machines::Contacts(contacts) if contacts.is_empty() => Decision::AwaitInit,
        Machines::Members(members) if members.list.len() == 1 => Decision::CreateAlone,
        Machines::Members(_) => Decision::CreateTogether,
        Machines::Fleet { fleet, .. } if fleet.is_founder() => Decision::CreateFleet,
        Machines::Contacts(_) | Machines::Fleet { .. } => Decision::Join,
    }
}
