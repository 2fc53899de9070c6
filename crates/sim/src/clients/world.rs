//! The surroundings of a client, and the things that happen to it.

use super::ledger::{Claim, Ledger};
use crate::{dice::Dice, goal::Counts, queue::Queue, sim::Clock};
use core::time::Duration;
use roundelay_agent_core::session::{self, Config, Effect, Mutation, Reading, Session, Take};
use roundelay_core::{
    holds::{self, Answer, HoldId},
    id::NodeId,
    stack::Command,
    time::Time,
    tokenring::Ticket,
};

/// The tickets of clients have this bit as their highest. The number of the client and a counter follow.
pub(super) const TICKET_BIT: u32 = 48;
const COUNTER_BITS: u32 = 24;
/// A time can move by less than this when it is converted between clocks.
pub(super) const ROUNDING: Duration = Duration::from_nanos(20);
/// The time that an agent gives a command to stop.
const STOP_TIME: Duration = Duration::from_secs(2);
/// No run lasts this long. A later timer would only make the clients look busy.
const HORIZON: Duration = Duration::from_hours(12);

pub(super) struct World {
    pub(super) now: Time,
    /// The nodes that run. A client cannot connect to others.
    pub(super) members: Vec<NodeId>,
    pub(super) lease: Duration,
    pub(super) queue: Queue<Time, Due>,
    /// Commands for nodes, with their delays.
    pub(super) outbox: Vec<(Duration, NodeId, Command)>,
    pub(super) ledger: Ledger,
    pub(super) counts: Counts,
    /// The end of all work that has begun, and of its holds.
    pub(super) busy_until: Time,
    /// Whether healthy clients must not be stopped.
    pub(super) protects_holders: bool,
    pub(super) mutation: Option<Mutation>,
}

pub(super) enum Due {
    Client(usize, Input),
    /// A break, with the stream that chooses its member.
    Order(holds::Command, Dice),
}

/// The inputs of a client.
pub(super) enum Input {
    Begin,
    /// Something happens at the member that was asked for the guard with this ticket.
    AtRelay(Ticket, AtRelay),
    /// That member reports a deadline, which is converted to the client's clock. The first report is the grant.
    Deadline {
        ticket: Ticket,
        claim: Claim,
        until: Time,
        advises_hold: bool,
    },
    /// That member has refused the guard or lost it, or its connection is gone.
    GuardEnded {
        ticket: Ticket,
        is_connected: bool,
    },
    /// `must_return` is set if the member knows an obstacle to holds, or during a recall.
    Answered {
        ticket: Ticket,
        answer: Answer,
        must_return: bool,
    },
    GuardReleased,
    /// The node of this guard leaves its group.
    MemberLeaves(Ticket),
    Timer,
    Renew,
    /// Repeat the renewal of this hold, if the refusal with this number is still the last answer.
    RepeatRenewal(HoldId, u32),
    /// Repeat the release of this hold, at most this often.
    RepeatRelease(HoldId, u32),
    /// The second release of an abandoned hold is due.
    ReleaseAgain(HoldId),
    /// The command looks at its deadline.
    CheckDeadline,
    /// The command has done its work.
    Finish,
    /// The command has stopped, as it had to.
    Stopped,
    /// A member begins to end its view.
    ViewEnds,
    /// The agent crashes, gets SIGTERM, or loses the connection to its member.
    Incident,
    AgentReturns,
    /// The agent crashes and returns, unless the command has started.
    EarlyCrash,
}

/// The inputs of a member's agent for one guard.
pub(super) enum AtRelay {
    /// The node has granted the guard. The clock is that of its machine.
    Granted {
        claim: Claim,
        clock: Clock,
        advises_hold: bool,
    },
    /// The node has refused the guard, or lost it.
    Lost,
    NodeEnded,
    Unlock,
    Disconnected,
    Timer,
}

/// A violated promise.
pub(super) enum Fault {
    Exclusion(String),
    Stopped(String),
}

/// The agent's own [`Session`], on the clock of a simulated machine.
#[derive(Debug)]
pub(super) struct ClockedSession {
    session: Session,
    pub(super) clock: Clock,
    /// The true time of the next timer in the queue.
    alarm: Time,
}

impl World {
    /// Plans an input of a client, after a span of true time.
    pub(super) fn plan(&mut self, after: Duration, client: usize, input: Input) {
        self.plan_at(self.now + after, Due::Client(client, input));
    }

    fn plan_at(&mut self, time: Time, due: Due) {
        if time < self.now + HORIZON {
            self.queue.push(time, due);
        }
    }

    /// Returns the true time that passes until a clock shows `time`.
    pub(super) fn until(&self, clock: Clock, time: Time) -> Duration {
        let left = time.since(clock.shows(self.now));
        if left.is_zero() { left } else { clock.true_span(left) }
    }
}

impl ClockedSession {
    pub(super) fn new(take: Take, first_id: HoldId, clock: Clock, world: &World) -> Self {
        let config = Config {
            take,
            stop_time: STOP_TIME,
            grace: Duration::ZERO,
            first_id,
            mutation: world.mutation,
        };
        Self { session: Session::new(config, clock.shows(world.now)), clock, alarm: Time::ZERO }
    }

    pub(super) fn awaits_renewal(&self) -> bool {
        self.session.awaits_renewal()
    }

    /// Handles an input, and queues `timer` for when the session needs it.
    pub(super) fn handle(
        &mut self,
        input: session::Input,
        guard_until: Time,
        timer: Due,
        world: &mut World,
    ) -> Vec<Effect> {
        let effects =
            self.session.handle(input, Reading { now: self.clock.shows(world.now), guard_until });
        self.session.check_invariants();

        if let Some(time) = self.session.next_timer() {
            let due = world.now + world.until(self.clock, time);
            if self.alarm <= world.now || due + ROUNDING < self.alarm {
                self.alarm = due;
                world.plan_at(due, timer);
            }
        }
        effects
    }
}

impl From<String> for Fault {
    fn from(what: String) -> Self {
        Self::Exclusion(what)
    }
}

pub(super) fn ticket_of(client: usize, counter: u64) -> Ticket {
    1 << TICKET_BIT | (client as u64) << COUNTER_BITS | counter
}

pub(super) fn client_of(ticket: Ticket) -> Option<usize> {
    (ticket >> TICKET_BIT == 1).then_some(((ticket ^ 1 << TICKET_BIT) >> COUNTER_BITS) as usize)
}
