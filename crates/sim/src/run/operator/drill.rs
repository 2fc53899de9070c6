//! The last part of some runs: failures come one at a time, while clients have holds.
//!
//! The group has the default timing of agents and a reliable network, so healthy holders must go on. No failure
//! creates a branch, so exclusion is checked even after `force` and with an old copy of a disk.

use super::{Failure, Operator, PAUSE_MAX};
use crate::{
    dice::ms,
    goal::{Goal, HOLD_ANSWERED, HOLD_EXPIRES, ONE_VIEW},
    network::{Partition, Rule, Shape},
    scenario::{Habit, HoldAction, HoldTask, Usage},
    sim::Disk,
    system::SystemUnderTest,
};
use core::time::Duration;
use roundelay_agent_core::session::Take;
use roundelay_core::{
    holds,
    id::NodeId,
    stack::Command,
    time::longest_elsewhere,
    tokenring::{Access, LockName},
};

/// The longest time that a quick restart takes.
const RESTART_MAX: Duration = Duration::from_secs(2);
/// After this time, even the slowest clock shows that a heartbeat is missing.
const NOTICE_TIME: Duration = Duration::from_secs(2);
/// The time to live of a hold that nobody renews. All members restart within it.
const UNRENEWED_TTL: Duration = Duration::from_secs(15);
/// A hold with this time to live outlasts the drill, unless it is released.
const ENDLESS_TTL: Duration = Duration::from_hours(24);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Incident {
    /// A member restarts quickly.
    Restart,
    /// All members lose power for a moment.
    PowerCut,
    /// A member leaves, and joins again later.
    Leave,
    /// All members but one are lost for good.
    Force,
    /// A machine loses power for a while, without closing its links.
    Crash,
    /// A member is suspended for a while.
    Freeze,
    /// A member restarts with an old copy of its disk.
    Restore,
    /// All members lose power, and one returns with an old copy of its disk.
    RestoreInPowerCut,
    /// The members restart one after the other, again and again.
    Updates,
    /// The link between two members falls silent for a while.
    LinkFailure,
}

impl Incident {
    /// Returns the incidents that a group of this size overcomes without a branch.
    fn possible(members: usize) -> &'static [Self] {
        use Incident::{
            Crash, Force, Freeze, Leave, LinkFailure, PowerCut, Restart, Restore,
            RestoreInPowerCut, Updates,
        };
        const ALL: &[Incident] = &[
            Restart,
            PowerCut,
            Leave,
            Force,
            Crash,
            Freeze,
            Restore,
            RestoreInPowerCut,
            Updates,
            LinkFailure,
        ];

        match members {
            1 => &ALL[..2],
            2 => &ALL[..4],
            _ => ALL,
        }
    }

    fn spares_holders(self) -> bool {
        !matches!(self, Self::Force | Self::RestoreInPowerCut)
    }
}

impl<P: SystemUnderTest> Operator<'_, '_, P> {
    pub(in crate::run) fn drill(mut self) -> Result<(), Failure> {
        self.expect_no_holds()?;

        for _ in 0..2 {
            let incident = self.dice.pick(Incident::possible(self.nodes.len()));
            self.rehearse(incident)?;
        }
        Ok(())
    }

    /// Adds healthy clients, and others that want the same locks within `span`.
    pub(super) fn add_clients(&mut self, span: Duration) {
        let locks = self.add_healthy_clients();
        self.add_rivals(&locks, span);
    }

    /// Waits until all clients are done, and all their holds have ended.
    pub(super) fn expect_no_holds(&mut self) -> Result<(), Failure> {
        // Each client that gets its lock makes the others wait longer.
        loop {
            let known = self.clients.busy_until();
            self.advance(known.since(self.sim.now()))?;
            if self.wait_until(|this| this.clients.unmet(this.sim).is_empty())? {
                return Ok(());
            }
            if self.clients.busy_until() == known {
                return Err(Failure::Unreached(self.clients.unmet(self.sim)));
            }
        }
    }

    fn rehearse(&mut self, incident: Incident) -> Result<(), Failure> {
        // The first member proposes the next view, if it can.
        let first = self.status(self.nodes[0]).view.map(|view| view.members[0].id);
        let any = self.dice.pick(&self.nodes);
        let node = first.filter(|_| self.dice.chance(400)).unwrap_or(any);
        let backup = self.sim.disk(node).clone();

        self.clients.protect_holders(incident.spares_holders());
        let locks = self.add_healthy_clients();
        self.expect(HOLD_ANSWERED, "a client gets no hold", |this| {
            this.clients.count_healthy_holders() == locks.len()
        })?;

        // Rivals wait for the healthy clients, and some may have holds beside them.
        self.add_rivals(&locks, PAUSE_MAX);
        let longest = self.dice.pick(&[Duration::ZERO, ms(3000), ms(3000)]);
        self.pass(Duration::ZERO, longest)?;
        if incident.spares_holders() {
            self.begin_long_holds()?;
        }

        self.cause(incident, node, backup)?;
        self.expect(
            ONE_VIEW,
            &format!("the group is not whole after {incident:?}"),
            Self::is_whole,
        )?;
        self.expect(HOLD_ANSWERED, "a client waits for a lock that no other one uses", |this| {
            !this.clients.has_healthy_waiter()
        })?;

        // A renewal that the incident has lost would show within one time to live.
        self.advance(holds::default_ttl(self.scenario.lease()))?;
        self.clients.counts().outlasted += u64::from(incident.spares_holders());
        self.clients.dismiss(self.sim.now());
        self.expect_no_holds()
    }

    fn cause(&mut self, incident: Incident, node: NodeId, backup: Disk) -> Result<(), Failure> {
        match incident {
            Incident::PowerCut => return self.cut_power(None),
            Incident::RestoreInPowerCut => return self.cut_power(Some((node, backup))),
            Incident::Force => return self.lose_all_but(node),
            Incident::Updates => return self.restart_in_turn(),
            Incident::LinkFailure => return self.cut_link(node),
            Incident::Freeze => {
                let span = self.dice.span(ms(1000), PAUSE_MAX);
                self.sim.pause_at(self.sim.now(), node, span);
                return self.advance(span);
            }
            Incident::Restart | Incident::Restore => {
                self.stop(node);
                self.pass(Duration::ZERO, RESTART_MAX)?;
            }
            Incident::Crash => {
                self.crash(node);
                self.pass(Duration::ZERO, PAUSE_MAX)?;
            }
            Incident::Leave => {
                self.sim.command(node, Command::Leave);
                self.advance(ms(5000))?;
            }
        }

        let disk = match incident {
            Incident::Restore => Some(backup),
            Incident::Leave => Some(Disk::default()),
            _ => None,
        };
        self.restart(node, disk);
        Ok(())
    }

    /// Lets the next incident meet some takes. No hold may stay that its client does not know (L16).
    fn begin_long_holds(&mut self) -> Result<(), Failure> {
        for name in ["long1", "long2"] {
            let usage =
                Usage { ttl: ENDLESS_TTL, take: Take::Required, ..self.healthy_client(name) };
            self.add_task(Duration::ZERO, HoldAction::Use(usage));
        }

        let longest = self.dice.pick(&[ms(10), ms(50), ms(300)]);
        self.pass(Duration::ZERO, longest)
    }

    /// A hold that nobody renews must end on time, although no member runs for that long (L10).
    fn restart_in_turn(&mut self) -> Result<(), Failure> {
        let usage = Usage {
            ttl: UNRENEWED_TTL,
            take: Take::First,
            work: Duration::ZERO,
            habit: Habit::Dies,
            ..self.healthy_client("unrenewed")
        };
        let lock = usage.lock.clone();
        let count_tables = |this: &Self| {
            let tables = this.sim.running().filter_map(|(_, machine)| machine.node().holds());
            tables
                .filter(|holds| holds.of_lock(&lock).any(|hold| hold.state == holds::State::Held))
                .count()
        };

        // Until the client has its answer, a restart makes it take a new hold with a new timer.
        self.add_task(Duration::ZERO, HoldAction::Use(usage));
        self.expect(HOLD_ANSWERED, "a client gets no hold", |this| {
            count_tables(this) == this.nodes.len() && !this.clients.has_waiter_for(&lock)
        })?;

        // The timers have a margin for the fastest clock, and may run on the slowest.
        let end = self.sim.now() + longest_elsewhere(longest_elsewhere(UNRENEWED_TTL)) + ms(1000);
        for node in self.nodes.clone().into_iter().cycle() {
            self.restart(node, None);
            self.expect(ONE_VIEW, "the group is not whole after a restart", Self::is_whole)?;
            self.advance(RESTART_MAX)?;
            if self.sim.now() >= end {
                break;
            }
        }

        if count_tables(self) > 0 {
            return Err(Failure::Unreached(vec![
                HOLD_EXPIRES.unmet("restarts keep a hold that nobody renews".into()),
            ]));
        }
        Ok(())
    }

    /// The group goes on without one end of the link. Clients that start before that must not be stopped (L17).
    fn cut_link(&mut self, node: NodeId) -> Result<(), Failure> {
        let others = self.neighbors(node);
        let other = self.dice.pick(&others);
        let shape = Shape::Islands(vec![others, self.neighbors(other)]);
        let since = self.sim.now();
        let until = since + PAUSE_MAX;
        self.sim.network.add([Rule::partition(Partition { shape, since, until })]);

        for name in ["late1", "late2", "late3"] {
            let usage = self.healthy_client(name);
            let at = self.dice.span(NOTICE_TIME, 2 * NOTICE_TIME);
            self.add_task(at, HoldAction::Use(usage));
        }
        self.advance(PAUSE_MAX)
    }

    /// Draws a healthy client that wants this lock exclusively.
    fn healthy_client(&mut self, lock: &str) -> Usage {
        let lock = LockName::new(lock).expect("a short name");
        Usage::healthy(&mut self.dice, (lock, Access::Exclusive), self.scenario.lease())
    }

    fn cut_power(&mut self, mut backup: Option<(NodeId, Disk)>) -> Result<(), Failure> {
        for node in self.nodes.clone() {
            self.crash(node);
        }

        for node in self.dice.shuffled(self.nodes.clone()) {
            self.pass(Duration::ZERO, RESTART_MAX / self.nodes.len() as u32)?;
            self.restart(node, backup.take_if(|(of, _)| *of == node).map(|(_, disk)| disk));
        }
        Ok(())
    }

    /// Continues with one member by force. The others return as new machines.
    fn lose_all_but(&mut self, node: NodeId) -> Result<(), Failure> {
        let others = self.neighbors(node);
        for other in &others {
            self.stop(*other);
        }
        if self.dice.chance(500) {
            self.restart(node, None);
        }

        self.advance(ms(5000))?;
        self.force(node);
        self.pass(ms(1000), PAUSE_MAX)?;

        for other in others {
            self.restart(other, Some(Disk::default()));
        }
        Ok(())
    }

    fn crash(&mut self, node: NodeId) {
        self.sim.crash(node);
        self.clients.on_end(node, self.sim.now());
    }

    /// Adds a healthy client for each kind of access, and returns their locks.
    fn add_healthy_clients(&mut self) -> Vec<(LockName, Access)> {
        let kinds = [
            ("alone", Access::Exclusive),
            ("read", Access::Shared),
            ("permit", Access::Counted(2)),
        ];
        let locks =
            kinds.map(|(name, access)| (LockName::new(name).expect("a short name"), access));

        let lease = self.scenario.lease();
        for lock in locks.clone() {
            let usage = Usage::healthy(&mut self.dice, lock, lease);
            self.add_task(Duration::ZERO, HoldAction::Use(usage));
        }
        locks.into()
    }

    fn add_rivals(&mut self, locks: &[(LockName, Access)], span: Duration) {
        for _ in 0..4 {
            let (lock, access) = locks[self.dice.index(locks.len())].clone();
            let is_writer = access == Access::Shared && self.dice.chance(500);
            let access = if is_writer { Access::Exclusive } else { access };

            let usage =
                Usage::draw(&mut self.dice, (lock, access), self.scenario.lease(), ms(3000));
            let at = self.dice.up_to(span);
            self.add_task(at, HoldAction::Use(usage));
        }
    }

    fn add_task(&mut self, at: Duration, action: HoldAction) {
        self.clients.add(HoldTask { at, seed: self.dice.number(), action }, self.sim.now());
    }

    /// Lets a random time pass.
    fn pass(&mut self, shortest: Duration, longest: Duration) -> Result<(), Failure> {
        let span = self.dice.span(shortest, longest);
        self.advance(span)
    }

    fn expect(
        &mut self,
        goal: Goal,
        what: &str,
        is_met: impl Fn(&Self) -> bool,
    ) -> Result<(), Failure> {
        if self.wait_until(is_met)? {
            Ok(())
        } else {
            Err(Failure::Unreached(vec![goal.unmet(what.into())]))
        }
    }
}
