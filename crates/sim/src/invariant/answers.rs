//! Answers: every request gets at most one answer, and no answer comes without a request.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{gossip, holds, multicast, protocol::Input, stack, tokenring, values};
use std::collections::BTreeMap;

/// Each ticket gets one answer. A lock is granted or refused; after a grant, it is released or lost
/// at most once. A message is sent or refused. A rumor is published or refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Answers {
    tickets: BTreeMap<(Instance, Request), Stage>,
}

/// A request, identified by its protocol and its ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Request {
    Lock(u64),
    Holds(u64),
    Order(u64),
    Gossip(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Stage {
    Asked,
    Granted,
    Done,
}

impl Invariant for Answers {
    const NAME: &str = "answers";
    const SOURCE: &str = "crates/core/src/protocol.rs, 5: a command is answered by an event";
    const PAPER: &str = "Herlihy and Wing 1990: each call has one response";
    const ALLOWS_GAPS: bool = true;
    const SPANS_BRANCHES: bool = true;

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        if let Seen::Input(Input::Command(command)) = seen
            && let Some(request) = request(command)
        {
            self.tickets.insert((who, request), Stage::Asked);
        }
        if let Seen::Emitted(event) = seen
            && let Some((request, before, after)) = answer(event)
        {
            let stage = self.tickets.insert((who, request), after);
            ensure!(stage == Some(before), "{event:?}, but the ticket was {stage:?}");
        }
        Ok(())
    }
}

fn request(command: &stack::Command) -> Option<Request> {
    use holds::Command::{Break, BreakOnly, Release, Renew, Return, Take, TakeAs};
    use tokenring::Command::{Lock, Relock};
    Some(match *command {
        stack::Command::Lock(Lock { ticket, .. } | Relock { next: ticket, .. })
        | stack::Command::Holds(Return { ticket, .. }) => Request::Lock(ticket),
        stack::Command::Holds(
            Take { ticket, .. }
            | TakeAs { ticket, .. }
            | Renew { ticket, .. }
            | Release { ticket, .. }
            | Break { ticket, .. }
            | BreakOnly { ticket, .. },
        ) => Request::Holds(ticket),
        stack::Command::Order(multicast::Command::Send { ticket, .. }) => Request::Order(ticket),
        stack::Command::Gossip(gossip::Command::Publish { ticket, .. })
        | stack::Command::Values(values::Command::Set { ticket, .. }) => Request::Gossip(ticket),
        _ => return None,
    })
}

/// Returns the request that an event answers, with its stages before and after the answer.
fn answer(event: &stack::Event) -> Option<(Request, Stage, Stage)> {
    use Stage::{Asked, Done, Granted};
    use tokenring::Event as E;
    Some(match *event {
        stack::Event::Lock(E::Granted { ticket, .. }) => (Request::Lock(ticket), Asked, Granted),
        stack::Event::Lock(E::Released { ticket, .. } | E::Lost { ticket, .. }) => {
            (Request::Lock(ticket), Granted, Done)
        }
        // This answers an attempt to release a lock that is not held, not the request for it.
        stack::Event::Lock(E::Refused { reason: tokenring::Refusal::NotHeld, .. }) => return None,
        stack::Event::Lock(E::Refused { ticket, .. }) => (Request::Lock(ticket), Asked, Done),
        stack::Event::Holds(holds::Event::Answered { ticket, .. }) => {
            (Request::Holds(ticket), Asked, Done)
        }
        stack::Event::Order(
            multicast::Event::Sent { ticket, .. } | multicast::Event::Refused { ticket, .. },
        ) => (Request::Order(ticket), Asked, Done),
        stack::Event::Gossip(
            gossip::Event::Published { ticket, .. } | gossip::Event::Refused { ticket, .. },
        ) => (Request::Gossip(ticket), Asked, Done),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};
    use roundelay_core::tokenring::{Access, Event, Refusal, Wait};

    fn asks(ticket: u64) -> Line {
        command(crate::work::acquire(lock("a"), ticket, Access::Exclusive, Wait::Queue))
    }

    fn cancelled(ticket: u64) -> Line {
        lock_event(Event::Refused { lock: lock("a"), ticket, reason: Refusal::Cancelled })
    }

    #[test]
    fn each_request_has_one_answer() {
        let start = History::of(Answers::default());
        start.rejects(&[(1, granted("a", 1, 1))], "ticket was None");
        let asked = start.allows(&[(1, asks(1))]);
        asked.rejects(&[(2, granted("a", 1, 1))], "ticket was None");
        asked.rejects(&[(1, granted("a", 1, 1)), (1, granted("a", 1, 2))], "Granted");
        asked.rejects(&[(1, cancelled(1)), (1, granted("a", 1, 2))], "Done");
        let sent = order_event(multicast::Event::Sent { ticket: 1, position: 1 });
        start.rejects(&[(1, sends(1, "x")), (1, sent.clone()), (1, sent)], "Done");
    }

    #[test]
    fn each_grant_ends_once() {
        let held = History::of(Answers::default()).allows(&[(1, asks(1)), (1, granted("a", 1, 1))]);
        let reason = Refusal::NotHeld;
        let not_held = lock_event(Event::Refused { lock: lock("a"), ticket: 2, reason });
        held.allows(&[(1, asks(2)), (1, cancelled(2)), (1, released("a", 1, 1)), (1, not_held)]);
        held.rejects(&[(1, released("a", 1, 1)), (1, released("a", 1, 1))], "Done");
        held.rejects(&[(1, lost("a", 1, 1)), (1, released("a", 1, 1))], "Done");
    }
}
