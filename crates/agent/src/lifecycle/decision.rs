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
    /// The agent creates a group, because it is only a trial, or its only founder. It grants nothing until a former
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
/// has a complete list: any machine that a list leaves out could be in a group.
///
/// A list without another machine proves nothing, because others can join a first machine that never lists them. Such a
/// list counts as complete only if the agent `may_create_alone`.
pub(super) fn decide(
    machines: &Machines,
    group_exists: bool,
    is_observer: bool,
    may_create_alone: bool,
) -> Decision {
    if group_exists || is_observer {
        return Decision::Join;
    }

    let alone = if may_create_alone { Decision::CreateAlone } else { Decision::AwaitInit };
    match machines {
        Machines::Contacts(contacts) if contacts.is_empty() => alone,
        Machines::Members(members) if members.list.len() == 1 => alone,
        Machines::Members(_) => Decision::CreateTogether,
        Machines::Fleet { fleet, .. } if fleet.is_founder() => Decision::CreateFleet,
        Machines::Contacts(_) | Machines::Fleet { .. } => Decision::Join,
    }
}
