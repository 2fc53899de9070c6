//! The deadlines of the failure detector: for the next own report, for the reports of watched
//! members, and for the answers to pings.

use crate::{id::NodeId, time::Time};
use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

/// How late a report may be before the member is pinged.
const LATE: Duration = Duration::from_millis(250);
/// A member counts as dead after this many failed rounds, or after twice as many if it was wrongly
/// reported dead before or has restarted.
const ROUNDS: u32 = 4;
/// The shortest time for an answer to a ping, and the number of one-way latencies it may take.
const PING_TIMEOUT: Duration = Duration::from_millis(200);
const PING_LATENCIES: u32 = 6;
/// The longest delay of this node itself that is taken into account.
const LAG_MAX: Duration = Duration::from_millis(500);
/// The highest latency that is taken into account.
const LATENCY_MAX: Duration = Duration::from_millis(250);
/// The shortest delay of the timer.
const TICK: Duration = Duration::from_millis(1);
/// The number of neighbours that are asked to ping a member as well.
const HELPERS: usize = 3;
/// If one in this many members, and at least two, die within [`WAVE`], more failures are likely. A
/// node then checks all its links, once per [`WAVE`].
const WAVE_SHARE: usize = 64;
const WAVE: Duration = Duration::from_secs(2);

/// The members that this node watches or pings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Watch {
    /// When this node reports next.
    report_at: Time,
    /// The members that report to this node, and when each last showed a sign of life.
    watched: BTreeMap<NodeId, Time>,
    /// The members that are being pinged.
    suspects: BTreeMap<NodeId, Suspect>,
    latency: Duration,
    /// The additional time for an answer while the network is under load.
    grace: Duration,
    /// The number of deaths since `wave_began`.
    deaths: usize,
    wave_began: Time,
    /// When all links were last checked.
    checked_all: Option<Time>,
    /// When the timer is due, and how late it has fired recently.
    timer: Time,
    lag: Duration,
}

/// A member that is being pinged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Suspect {
    /// The number of unanswered rounds. A round counts only if other nodes were alive in it.
    rounds: u32,
    /// When the current round ends.
    until: Time,
    /// The length of the current round; zero before the first.
    timeout: Duration,
    /// Whether the last round has failed.
    has_failed: bool,
    /// Whether messages of others have arrived in this round. Otherwise this node may be cut off.
    others_alive: bool,
    /// Whether all neighbours are asked, because no message has arrived for a whole round.
    asks_all: bool,
}

/// A round of pings for one suspect.
pub(super) struct Round {
    /// The number of neighbours that are asked to ping the suspect as well.
    pub(super) helpers: usize,
    pub(super) is_repeated: bool,
}

impl Suspect {
    fn begin_round(&mut self, shortest: Duration, longest: Duration, now: Time) {
        let others_alive = core::mem::take(&mut self.others_alive);
        self.has_failed = !self.timeout.is_zero();
        if self.has_failed && others_alive {
            self.rounds += 1;
        } else if self.has_failed {
            self.asks_all = true;
        }

        // A node that is probably cut off backs off.
        let longer = if others_alive { Duration::ZERO } else { 2 * self.timeout };
        self.timeout = longer.min(longest).max(shortest);
        self.until = now + self.timeout;
    }
}

impl Watch {
    pub(super) fn schedule_report(&mut self, at: Time) {
        self.report_at = at;
    }

    pub(super) fn is_timer_due(&self, now: Time) -> bool {
        self.timer <= now
    }

    pub(super) fn set_latency(&mut self, latency: Duration) {
        self.latency = latency;
    }

    /// Multiplies the shortest time for an answer.
    pub(super) fn set_patience(&mut self, patience: u32) {
        self.grace = PING_TIMEOUT * (patience - 1);
    }

    /// How long an answer to a ping may take. Each end may be as late as this node was.
    pub(super) fn ping_timeout(&self) -> Duration {
        PING_TIMEOUT.max(PING_LATENCIES * self.latency.min(LATENCY_MAX)) + 2 * self.lag + self.grace
    }

    /// Starts or stops expecting reports from a member.
    pub(super) fn expect_reports(&mut self, from: NodeId, expected: bool, now: Time) {
        if expected {
            self.watched.insert(from, now);
        } else {
            self.watched.remove(&from);
        }
    }

    /// Stops watching a member: its link is down, or it is dead.
    pub(super) fn forget(&mut self, id: NodeId) {
        self.watched.remove(&id);
        self.suspects.remove(&id);
    }

    /// Notes a sign of life from a member, received directly or through a helper.
    pub(super) fn note_alive(&mut self, id: NodeId, now: Time) {
        if let Some(seen) = self.watched.get_mut(&id) {
            *seen = now;
        }

        if !self.suspects.is_empty() {
            self.suspects.remove(&id);
            for suspect in self.suspects.values_mut() {
                suspect.others_alive = true;
            }
        }
    }

    /// Starts pinging this member.
    pub(super) fn suspect(&mut self, id: NodeId, now: Time) {
        self.suspects.entry(id).or_insert(Suspect { until: now, ..Suspect::default() });
    }

    /// Whether this member has missed a ping.
    pub(super) fn is_unresponsive(&self, id: NodeId) -> bool {
        self.suspects.get(&id).is_some_and(|suspect| suspect.has_failed)
    }

    /// The timer has fired. Suspects all members whose reports are late, and returns whether this
    /// node has to report.
    pub(super) fn on_timer(&mut self, interval: Duration, now: Time) -> bool {
        self.allow_for_lag(now.since(self.timer), now);

        for (id, _) in self.watched.iter().filter(|(_, seen)| **seen + interval + LATE <= now) {
            self.suspects.entry(*id).or_insert(Suspect { until: now, ..Suspect::default() });
        }

        self.report_at <= now
    }

    /// A node whose timer is late also receives late. It extends its deadlines, and waits longer
    /// for a while (Lifeguard, Dadgar, Phillips and Currey 2018, section IV.A).
    fn allow_for_lag(&mut self, late: Duration, now: Time) {
        let former = if self.report_at <= now { self.lag / 2 } else { self.lag };
        self.lag = late.min(LAG_MAX).max(former);

        for seen in self.watched.values_mut() {
            *seen = now.min(*seen + late);
        }
        for suspect in self.suspects.values_mut() {
            suspect.until = suspect.until + late;
        }
    }

    /// The suspects whose round has ended.
    pub(super) fn due_suspects(&self, now: Time) -> Vec<NodeId> {
        let due = self.suspects.iter().filter(|(_, suspect)| suspect.until <= now);
        due.map(|(id, _)| *id).collect()
    }

    /// Begins another round for a suspect. Returns None if it is dead. `due` counts the suspects
    /// whose round has ended. `has_returned` says whether the member was reported dead before.
    pub(super) fn next_round(
        &mut self,
        id: NodeId,
        due: usize,
        has_returned: bool,
        longest: Duration,
        now: Time,
    ) -> Option<Round> {
        let shortest = self.ping_timeout();
        let suspect = self.suspects.get_mut(&id).expect("only suspects have rounds");
        suspect.begin_round(shortest, longest, now);

        let rounds_max = if has_returned { 2 * ROUNDS } else { ROUNDS };
        if suspect.rounds >= rounds_max {
            return None;
        }

        let helpers = match suspect.rounds {
            _ if suspect.asks_all => usize::MAX,
            0 if due > HELPERS => 0, // A node that pings many gets some answers anyway.
            _ => HELPERS,
        };
        Some(Round { helpers, is_repeated: suspect.rounds > 0 })
    }

    /// One of this many members has died. Returns whether this node should check all its links.
    pub(super) fn on_death(&mut self, members: usize, now: Time) -> bool {
        if now.since(self.wave_began) >= WAVE {
            self.wave_began = now;
            self.deaths = 0;
        }
        self.deaths += 1;

        let was_checked = self.checked_all.is_some_and(|time| now.since(time) < WAVE);
        if self.deaths < 2.max(members / WAVE_SHARE) || was_checked {
            return false;
        }

        self.checked_all = Some(now);
        true
    }

    /// Returns how long the timer waits for the next report, late report or end of a round.
    pub(super) fn schedule(&mut self, interval: Duration, now: Time) -> Duration {
        let watched = self.watched.iter().filter(|(id, _)| !self.suspects.contains_key(id));
        let reports = watched.map(|(_, seen)| *seen + interval + LATE);
        let rounds = self.suspects.values().map(|suspect| suspect.until);
        let next = reports.chain(rounds).fold(self.report_at, Time::min);

        // With a slow clock, the timer may fire early. It must not fire again immediately.
        self.timer = next.max(now + TICK);
        self.timer.since(now)
    }
}
