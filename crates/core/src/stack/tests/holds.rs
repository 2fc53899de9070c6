//! Holds, together with the lock and the view change.
//!
//! `rules` leaves out single rules, and `ahead` those of L18. `requests` has the remaining behaviour.

mod ahead;
mod requests;
mod rules;

use super::*;
use crate::{
    holds::{self, Answer, Command as Ask, Hold, HoldId, Refusal, Renewal, Saved, State, Terms},
    tokenring::{Access, LockName, Wait},
};
use alloc::boxed::Box;

/// The default time to live for [`LEASE`].
const TTL: Duration = Duration::from_secs(4);
/// Enough time for a few exchanges.
const MOMENT: Duration = Duration::from_millis(300);

/// A group whose driver saves holds. Its clients use one lock.
struct Fleet {
    group: Group<Stack>,
    size: usize,
    mutation: Option<holds::Mutation>,
    disks: BTreeMap<usize, Saved>,
    /// Whether saves become durable.
    are_disks_working: bool,
    /// The number of events whose saves are handled.
    handled: usize,
    tickets: u64,
}

/// A guard of a client.
#[derive(Clone, Copy)]
struct Guard {
    node: usize,
    ticket: u64,
    fence: u64,
    access: Access,
    slot: u16,
}

fn lock() -> LockName {
    LockName::default_lock()
}

fn terms(ttl: Duration) -> Terms {
    Terms::new(name(7), ttl, 0)
}

#[expect(clippy::disallowed_methods, reason = "tests can leave out a rule")]
fn omit(stack: &mut Stack, mutation: Option<holds::Mutation>) {
    if let Some(mutation) = mutation {
        stack.omit(mutation);
    }
}

// The group.
impl Fleet {
    fn new(size: usize, mutation: Option<holds::Mutation>) -> Self {
        Self::of(group(size, 1), mutation)
    }

    fn of(group: Group<Stack>, mutation: Option<holds::Mutation>) -> Self {
        let size = group.machines.len();
        let disks = BTreeMap::new();
        let mut fleet =
            Self { group, size, mutation, disks, are_disks_working: true, handled: 0, tickets: 0 };

        for node in 0..size {
            omit(fleet.group.machines.get_mut(&node).unwrap(), mutation);
            fleet.load(node);
        }
        fleet
    }

    fn load(&mut self, node: usize) {
        let saved = self.disks.entry(node).or_default().clone();
        self.group.command(node, Command::Holds(Ask::Load(saved.into())));
    }

    /// Restarts a stopped node with its disk.
    fn restart(&mut self, node: usize) {
        self.tickets += 1;
        let mut stack = Stack::new(config(node, self.size, 100 + u128::from(self.tickets), false));
        omit(&mut stack, self.mutation);

        self.group.start_instance(node, stack, self.group.saved(node));
        self.load(node);
    }

    /// Restarts all nodes at once. Saves that are not durable are lost.
    fn cut_power(&mut self) {
        (0..self.size).for_each(|node| self.group.remove(node));
        self.handled = self.group.events.len();
        self.are_disks_working = true;

        (0..self.size).for_each(|node| self.restart(node));
        self.run(2000 * MS);
        assert_eq!(self.group.members(0).len(), self.size);
    }

    fn run(&mut self, span: Duration) {
        for _ in 0..span.as_millis() / 5 {
            self.group.run(5 * MS);

            while self.are_disks_working
                && let Some((node, event)) = self.group.events.get(self.handled).cloned()
            {
                self.handled += 1;
                if let Event::Holds(holds::Event::Save(save)) = event {
                    self.disks.entry(node).or_default().apply(&save);
                    self.group.command(node, Command::Holds(Ask::Saved(save.number)));
                }
            }
        }
    }

    fn holds(&self, node: usize) -> &Holds {
        self.group.node(node).holds().unwrap()
    }

    fn state(&self, node: usize, id: HoldId) -> Option<State> {
        self.holds(node).get(id).map(|hold| hold.state.clone())
    }

    /// Delivers changes as if the member `from` had sent them in this view.
    fn deliver(&mut self, from: usize, to: usize, view: u64, changes: Vec<holds::Change>) {
        let body = holds::Body::Changes { number: 1, changes };
        let message = Message::Holds(holds::Message { view, body });
        self.group.input(to, Input::Message { from: id(from), message });
    }
}

// The clients.
impl Fleet {
    /// Sends a request, and returns its ticket.
    fn send(&mut self, node: usize, request: impl FnOnce(u64) -> Ask) -> u64 {
        self.tickets += 1;
        self.group.command(node, Command::Holds(request(self.tickets)));
        self.tickets
    }

    /// Sends a request, and returns the answer if it comes within a moment.
    fn ask(&mut self, node: usize, request: impl FnOnce(u64) -> Ask) -> Option<Answer> {
        let ticket = self.send(node, request);
        self.run(MOMENT);
        self.answer(ticket)
    }

    fn answer(&self, to: u64) -> Option<Answer> {
        self.group.events.iter().find_map(|(_, event)| match event {
            Event::Holds(holds::Event::Answered { ticket, answer }) if *ticket == to => {
                Some(answer.clone())
            }
            _ => None,
        })
    }

    /// Queues a client for the lock, and returns its ticket after a moment.
    fn wait(&mut self, node: usize, access: Access) -> u64 {
        self.tickets += 1;
        let command = tokenring::Command::Lock {
            lock: lock(),
            ticket: self.tickets,
            access,
            wait: Wait::Queue,
        };
        self.group.command(node, Command::Lock(command));
        self.run(MOMENT);
        self.tickets
    }

    fn granted(&self, to: u64) -> Option<Guard> {
        self.group.events.iter().find_map(|(node, event)| match *event {
            Event::Lock(tokenring::Event::Granted { ticket, fence, access, slot, .. })
                if ticket == to =>
            {
                Some(Guard { node: *node, ticket, fence, access, slot })
            }
            _ => None,
        })
    }

    fn guard(&mut self, node: usize, access: Access) -> Guard {
        let ticket = self.wait(node, access);
        self.granted(ticket).expect("the lock is free")
    }

    fn unlock(&mut self, guard: Guard) {
        self.group.unlock(guard.node, guard.ticket);
    }

    fn begin_take(&mut self, guard: Guard, terms: Terms) -> u64 {
        let Guard { node, fence, access, slot, .. } = guard;
        let terms = Box::new(terms);
        self.send(node, |ticket| Ask::Take { ticket, lock: lock(), fence, access, slot, terms })
    }

    fn take(&mut self, guard: Guard, terms: Terms) -> Option<Answer> {
        let ticket = self.begin_take(guard, terms);
        self.run(MOMENT);
        self.answer(ticket)
    }

    /// Turns a guard into a hold.
    fn convert(&mut self, guard: Guard, terms: Terms) -> Hold {
        let answer = self.take(guard, terms);
        let Some(Answer::Taken(hold)) = answer else { panic!("{answer:?}") };
        self.unlock(guard);
        *hold
    }

    /// Takes an exclusive hold.
    fn hold(&mut self, node: usize, ttl: Duration) -> HoldId {
        let guard = self.guard(node, Access::Exclusive);
        self.convert(guard, terms(ttl)).id
    }

    fn renew(&mut self, node: usize, id: HoldId) -> Option<Renewal> {
        match self.ask(node, |ticket| Ask::Renew { ticket, ids: vec![id] })? {
            Answer::Renewed(mut results) => results.pop(),
            other => panic!("{other:?}"),
        }
    }

    fn extends(&mut self, node: usize, id: HoldId) -> bool {
        matches!(self.renew(node, id), Some(Renewal::Extended(_)))
    }

    fn release(&mut self, node: usize, id: HoldId) {
        let answer =
            self.ask(node, |ticket| Ask::Release { ticket, lock: lock(), id, is_holder: true });
        assert_eq!(answer, Some(Answer::Released));
    }

    /// Begins to wait for a guard in place of a hold, and returns the ticket after a moment.
    fn give_back(&mut self, node: usize, id: HoldId) -> u64 {
        let ticket = self.send(node, |ticket| Ask::Return { ticket, lock: lock(), id });
        self.run(MOMENT);
        ticket
    }
}
