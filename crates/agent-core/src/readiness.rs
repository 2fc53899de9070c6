//! Decides what an agent can vouch for. Every call, probe and page asks [`Readiness::check`].
//!
//! `docs/internals/readiness.md` has the rules and their reasons.

mod catch_up;
mod types;

pub use types::{Doubt, Facts, JoinCheck, Need, Path, Reaction, Reason, Verdict};

use catch_up::CatchUp;
use core::{mem::take, time::Duration};
use roundelay_core::{
    change,
    holds::default_ttl,
    stack::Progress,
    time::{Time, longest_elsewhere},
};

/// A previous group finds an agent within this time, because it dials absent members every two seconds.
pub const DISCOVERY_TIME: Duration = Duration::from_secs(3);
/// The longest interval between two calls of [`Readiness::on_progress`].
pub const PROGRESS_INTERVAL: Duration = Duration::from_millis(1250);

/// A longer interval shows that the agent was suspended.
const PAUSE_MIN: Duration = Duration::from_secs(3);
/// After such a pause, the agent waits at least this long for missed news.
const RESUME_TIME: Duration = Duration::from_secs(1);
/// After its start, the agent waits this long for its group, before it makes do with its neighbours.
const CONNECT_TIME: Duration = Duration::from_secs(2);
/// News that is on its way for a shorter time is no reason for doubt.
const LAG_MAX: Duration = Duration::from_secs(1);
/// An observer asks its member every five seconds. An older answer no longer vouches for its values.
const STATUS_AGE_MAX: Duration = Duration::from_secs(8);
/// Agents with a group key refuse each other if their clocks differ by more than this.
const CLOCK_JUMP_MAX: Duration = Duration::from_hours(24);

/// The knowledge of an agent about itself.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Readiness {
    /// Set if the agent has created its group alone. Until then, a previous group may find it.
    alone_until: Option<Time>,
    /// Whether it has given that group up, and is about to restart.
    is_given_up: bool,
    /// Without a data directory, the agent cannot know which locks an earlier instance has granted.
    is_stateless: bool,
    /// The latest end of such locks and holds.
    forgotten_until: Time,
    /// The same according to a member, with the id of its group.
    reported_wait: Option<(u64, Time)>,
    /// At its start, the agent waits for earlier holders until this time. None until it is in a group.
    start_wait: Option<Time>,
    /// The last view, and when the leases of the members that it has removed end.
    leases_end: Option<(u64, Time)>,
    lacks_majority: bool,
    /// Whether the group may have continued without this member, while that lacked its majority.
    doubts_view: bool,
    hands_over: bool,
    /// The lowest [`Facts::clock_offset`] since the start, or since another agent has accepted the clock.
    accepted_offset: Option<Duration>,

    progress: Progress,
    /// When the node has reported that progress.
    reported: Time,
    /// After a pause, missed news may still be on its way until this time.
    resumes_until: Time,
    /// Until this time, an agent without its group may just not have reached it yet.
    connects_until: Time,
    catch_up: Option<CatchUp>,
    /// Whether it has once had all rumors of an informed neighbour (A7).
    has_earlier_rumors: bool,
    has_been_connected: bool,
    /// Whether the agent has lost its connection since it last began to catch up.
    was_cut_off: bool,
    /// Whether it has been without its group or a source, and has not compared its values with current ones since.
    is_stale: bool,
    /// When its values last changed.
    changed: Time,
    /// From this time on, an observer lacks values that its member has had for too long.
    trails_from: Option<Time>,
}

// The inputs.
impl Readiness {
    /// Creates the state of an agent that starts now.
    pub fn new(now: Time, creates_alone: bool, is_stateless: bool) -> Self {
        Self {
            alone_until: creates_alone.then(|| now + DISCOVERY_TIME),
            is_stateless,
            reported: now,
            connects_until: now + CONNECT_TIME,
            catch_up: Some(CatchUp::new(now, true)),
            ..Self::default()
        }
    }

    /// Notes a view of the group with this id. Returns whether to ask an earlier member for [`Self::forgotten_for`].
    ///
    /// A node that `joins` waits for a lease, because it cannot know when a member was last lost.
    pub fn on_view(
        &mut self,
        number: u64,
        lease: Duration,
        joins: bool,
        group_id: Option<u64>,
        now: Time,
    ) -> bool {
        self.doubts_view = false;

        let leases_end = now + longest_elsewhere(lease);
        let is_first = self.leases_end.replace((number, leases_end)).is_none();
        self.start_wait.get_or_insert(if joins { leases_end } else { now });
        if !is_first || !self.is_stateless {
            return false;
        }

        // Every member of the previous group may have restarted, while a client still has a hold of the default length.
        self.forgotten_until = now + longest_elsewhere(default_ttl(lease));

        // A promoted observer has heard the answer from its member, which may have left since.
        let Some((_, until)) = self.reported_wait.filter(|(id, _)| Some(*id) == group_id) else {
            return true;
        };
        self.forgotten_until = self.forgotten_until.min(until);
        false
    }

    /// Notes how long an earlier member still waits. It has joined after the previous group had ended, so that is enough.
    pub fn on_wait_of_member(&mut self, left: Duration, now: Time) {
        self.forgotten_until = self.forgotten_until.min(now + longest_elsewhere(left));
    }

    /// Like [`Self::on_wait_of_member`], for an observer that may be promoted in this group.
    pub fn on_wait_of_group(&mut self, group_id: u64, left: Duration, now: Time) {
        self.reported_wait = Some((group_id, now + longest_elsewhere(left)));
    }

    /// Notes what is left of the waits at the start of an earlier member, if the locks of this agent depend only on those.
    pub fn on_start_of_member(&mut self, left: Duration, now: Time) {
        self.start_wait = self.start_wait.into_iter().chain([now + left]).min();
    }

    /// Notes that the own node has lost or regained its majority.
    pub fn on_quorum(&mut self, regained: bool) {
        self.lacks_majority = !regained;
        self.doubts_view |= !regained;
        self.was_cut_off |= !regained && self.has_been_connected;
    }

    /// Notes whether the agent hands its values over, in order to leave.
    pub fn on_hand_over(&mut self, hands_over: bool) {
        self.hands_over = hands_over;
    }

    /// Notes that a member has accepted a new connection while the clock had this offset.
    pub fn on_clock_accepted(&mut self, offset: Duration) {
        self.accepted_offset = Some(offset);
    }

    /// Gives up the group if the agent has created it alone. Returns whether it has.
    pub fn give_up(&mut self) -> bool {
        self.is_given_up = self.alone_until.is_some();
        self.is_given_up
    }

    /// Takes the progress of the node. Returns whether the node has to compare its values again, before the next call.
    #[must_use]
    pub fn on_progress(&mut self, progress: Progress, facts: &Facts) -> bool {
        let now = facts.now;
        let was_paused = now.since(self.reported) > PAUSE_MIN;
        let has_news = progress.changes != self.progress.changes || progress.fetches_rumors;
        self.compare_with_member(progress.values_hash, facts);
        self.progress = progress;
        self.reported = now;
        self.accepted_offset = self.accepted_offset.into_iter().chain([facts.clock_offset]).min();
        if was_paused {
            self.resumes_until = now + RESUME_TIME;
        }

        let is_connected = self.majority(facts).is_ok() && !progress.is_isolated;
        self.was_cut_off |= !is_connected && (self.has_been_connected || self.catch_up.is_none());
        self.has_been_connected |= is_connected;

        // The neighbours of a member include its majority. Those of an observer may all be cut off with it. Its calls
        // can reach a member again before any link of gossip does.
        let has_source = facts.path == Path::Own || progress.has_source;
        self.is_stale |= !is_connected || !has_source || self.was_cut_off || was_paused;

        // Without a neighbour, no rumor is missing. Suppose A restarts, B lists its rumors, and their link breaks before
        // A has fetched them. If A counted as caught up, it would publish the repetition of a call as a second copy.
        self.has_earlier_rumors |= progress.has_rumors && progress.has_rumor_source;

        // All that the node knows about its neighbours may be from before the outage.
        if was_paused || (is_connected && take(&mut self.was_cut_off)) {
            let was_off = was_paused || self.catch_up.is_some_and(|it| it.was_off);
            self.catch_up = Some(CatchUp::new(now, was_off));
            self.progress.has_compared = false;
            return true;
        }

        // Suppose B leaves, and its vote lets A continue alone. C is cut off from A, and later reaches the restarted B. That
        // is a majority of C's view, but both lack the values of A. Only a new view, or hearing all members, rules that out.
        self.doubts_view &= facts.path == Path::Own && !(is_connected && progress.has_steady_view);

        let has_compared = progress.has_compared && now >= self.resumes_until;
        if is_connected && has_compared && has_source && !self.doubts_view {
            self.is_stale = false;
        }

        // Without its group, the agent makes do with what its neighbours have. It catches up again later.
        // It does not do so right after its start: its first neighbour may have just started, too, and still lack rumors.
        let awaits_group = is_connected || now < self.connects_until;
        let has_rumors = progress.has_rumors && (self.has_earlier_rumors || facts.members == 1);
        let has_all = progress.is_informed && has_rumors && !progress.misses_values;
        let expects_more = (awaits_group && self.is_stale) || self.is_searching(facts);
        if has_compared && has_all && !expects_more {
            self.catch_up = None;
            self.was_cut_off |= !is_connected;
        } else if has_news && let Some(catch_up) = &mut self.catch_up {
            catch_up.on_arrival(now);
        }
        false
    }

    /// The links of an observer have no heartbeats, so a stalled one looks idle. It shows only in a table that differs
    /// from that of the member, and does not change.
    fn compare_with_member(&mut self, own_hash: u64, facts: &Facts) {
        if own_hash != self.progress.values_hash {
            self.changed = facts.now;
        }

        self.trails_from = match facts.path {
            Path::Member { values_hash, age, .. } if values_hash != own_hash => {
                // A recent change may have been on its way to the member instead.
                let was_quiet = facts.now.since(self.changed) > age + LAG_MAX;
                let from = self.trails_from.unwrap_or(facts.now + LAG_MAX.saturating_sub(age));
                was_quiet.then_some(from)
            }
            _ => None,
        };
    }
}

// The answers.
impl Readiness {
    /// Returns whether the agent vouches for this need.
    ///
    /// # Errors
    ///
    /// The first reason why it does not.
    pub fn check(&self, need: Need, facts: &Facts) -> Verdict {
        match need {
            Need::Nothing => Ok(()),
            Need::Majority => self.majority(facts),
            Need::Vote => Reason::NoMajority.when(self.lacks_majority || facts.members == 0),
            Need::Decide => {
                self.check(Need::Write, facts)?;
                Reason::Outside.when(!self.has_joined())?;
                self.check(Need::Vote, facts)
            }
            Need::Grant => {
                self.check(Need::Write, facts)?;
                Reason::Outside.when(self.is_stateless && !self.has_joined())?;
                Reason::Forgotten.before(self.forgotten_until, facts.now)
            }
            Need::Write => {
                self.check(Need::Publish, facts)?;
                self.discovery(facts)
            }
            Need::Publish => {
                Reason::Leaving.when(self.is_given_up)?;
                Reason::Stray.when(facts.join_check == JoinCheck::Failed)?;
                self.search(facts)
            }
            Need::Retain => {
                self.check(Need::Publish, facts)?;
                Reason::Leaving.when(self.hands_over)?;
                self.next_version(facts)
            }
            Need::RetainConfirmed => {
                self.check(Need::Publish, facts)?;
                self.next_version(facts)
            }
            Need::Values => self.values(facts),
            Need::Group => {
                self.group(facts)?;
                Reason::Behind.when(facts.path.age() > LAG_MAX)
            }
            Need::Jobs => {
                self.check(Need::Group, facts)?;
                Reason::Behind.when(facts.path == Path::Own && !self.progress.has_jobs)
            }
            Need::Serve => self.serve(facts),
        }
    }

    /// Returns whether readers can rely on the stored messages. After a partition, they only wait, and then get a warning.
    ///
    /// # Errors
    ///
    /// [`Reason::Behind`], with a time while readers should wait.
    pub fn caught_up(&self, now: Time) -> Verdict {
        let Some(catch_up) = self.catch_up else { return Ok(()) };
        Reason::Behind.before(catch_up.deadline, now)?;
        Reason::Behind.when(catch_up.was_off)
    }

    /// Returns whether another agent has supplied the rumors from before the start. The only member catches up without one.
    pub fn has_earlier_rumors(&self) -> bool {
        self.has_earlier_rumors
    }

    /// Returns whether the neighbours must not rely on the values of this agent. Only [`Self::on_progress`] changes that.
    pub fn is_stale(&self) -> bool {
        self.is_stale
    }

    /// Returns the progress that the answers rest on.
    pub fn progress(&self) -> Progress {
        self.progress
    }

    /// Returns when to call [`Self::on_progress`] again, because a wait that delays the catch-up ends.
    pub fn next_timer(&self, now: Time) -> Option<Time> {
        let ends = self.alone_until.into_iter().chain([self.resumes_until, self.connects_until]);
        ends.filter(|time| now < *time).min()
    }

    /// Returns whether the node has had a view.
    pub fn has_joined(&self) -> bool {
        self.leases_end.is_some()
    }

    /// Returns whether the agent has given up the group that it has created.
    pub fn is_given_up(&self) -> bool {
        self.is_given_up
    }

    /// Returns whether the agent may still find that it belongs to another group.
    pub fn is_searching(&self, facts: &Facts) -> bool {
        self.search(facts).is_err()
    }

    /// Returns whether the clock has jumped so far ahead that the others may refuse it. Open links do not show that (A5).
    pub fn has_clock_jumped(&self, facts: &Facts) -> bool {
        self.accepted_offset.is_some_and(|offset| facts.clock_offset > offset + CLOCK_JUMP_MAX)
    }

    /// Returns the time until the clients of a forgotten group have stopped, or None before the first view.
    pub fn forgotten_for(&self, now: Time) -> Option<Duration> {
        self.has_joined().then(|| self.forgotten_until.since(now))
    }

    /// Returns the time until the leases of lost members end, unless they have ended.
    pub fn leases_left(&self, now: Time) -> Option<Duration> {
        self.leases_end.map(|(_, end)| end.since(now)).filter(|left| !left.is_zero())
    }

    /// Returns whether the group could grant any free lock. A lock that it refuses then has a holder.
    pub fn grants_free_locks(&self, change: &change::Status, now: Time) -> bool {
        let number = change.view.as_ref().map_or(0, |view| view.number);
        let is_healthy =
            change.member && change.quorum && change.unheard.is_empty() && !change.wedged;
        is_healthy && self.leases_end.is_some_and(|(view, end)| view == number && end <= now)
    }

    fn majority(&self, facts: &Facts) -> Verdict {
        match facts.path {
            Path::Own if facts.members > 0 => Reason::NoMajority.when(self.lacks_majority),
            Path::Member { has_majority, .. } => Reason::NoMajority.when(!has_majority),
            Path::Own | Path::NoMember => Reason::Outside.when(true),
        }
    }

    fn discovery(&self, facts: &Facts) -> Verdict {
        Reason::Searching.before(self.alone_until.unwrap_or_default(), facts.now)
    }

    /// An agent keeps its new group once another one has joined it.
    fn search(&self, facts: &Facts) -> Verdict {
        Reason::Searching.when(self.is_given_up || facts.join_check == JoinCheck::Running)?;
        if facts.members > 1 { Ok(()) } else { self.discovery(facts) }
    }

    /// Whether the agent can give a change its version.
    fn next_version(&self, facts: &Facts) -> Verdict {
        // A version from the future would win against every change that is made apart from it. Only a majority shows that
        // the wrong clock is that of another machine.
        Reason::Clock
            .when(facts.has_clock_failure && (facts.is_refused || self.majority(facts).is_err()))?;
        Reason::Clock.when(self.has_clock_jumped(facts))?;

        // The new version has to exceed those from before the start of this agent (K1).
        let awaited = self.catch_up.filter(|it| it.was_off);
        awaited.map_or(Ok(()), |it| Reason::Behind.before(it.deadline, facts.now))
    }

    /// Local values need no majority, but an agent without one may be cut off from their publishers.
    fn values(&self, facts: &Facts) -> Verdict {
        self.caught_up(facts.now)?;
        self.group(facts)?;

        let lags = self.progress.lacks_since.is_some_and(|since| facts.now.since(since) > LAG_MAX);
        Reason::Behind.when(lags || self.progress.misses_values)?;
        Reason::Behind.when(self.trails_from.is_some_and(|from| from <= facts.now))?;
        Reason::Behind.when(facts.path.age() > STATUS_AGE_MAX)?;
        Reason::Behind.when(self.is_stale || self.was_cut_off || self.catch_up.is_some())
    }

    fn group(&self, facts: &Facts) -> Verdict {
        if let Path::Member { doubt, .. } = facts.path {
            return doubt.map_or(Ok(()), |reason| reason.when(true));
        }

        Reason::Stray.when(facts.join_check == JoinCheck::Failed)?;
        Reason::Outside.when(facts.path == Path::NoMember || facts.members == 0)?;
        self.search(facts)?;
        self.majority(facts)?;
        Reason::Behind.before(self.resumes_until, facts.now)
    }

    /// Whether the waits at the start of the agent are over (A6).
    fn start(&self, facts: &Facts) -> Verdict {
        Reason::Outside.when(facts.path == Path::Own && self.start_wait.is_none())?;
        self.discovery(facts)?;

        // An observer is ready before its promotion, and stays so while it asks an earlier member.
        let forgotten =
            if self.reported_wait.is_none() { self.forgotten_until } else { Time::ZERO };
        Reason::Forgotten.before(forgotten.max(self.start_wait.unwrap_or_default()), facts.now)
    }

    fn serve(&self, facts: &Facts) -> Verdict {
        let is_own = facts.path == Path::Own;
        Reason::Stray.when(self.group(facts).is_err_and(|doubt| doubt.reason == Reason::Stray))?;
        self.majority(facts)?;
        Reason::Searching.when(is_own && facts.join_check == JoinCheck::Running)?;
        Reason::Refused.when(facts.is_refused)?;
        self.start(facts)?;

        // An agent that has caught up stays ready. Otherwise one publisher on a slow link would make all others unready.
        let Some(CatchUp { began, .. }) = self.catch_up else { return Ok(()) };
        let Progress { is_informed, has_compared, lacks_since, .. } = self.progress;
        let has_resumed = began < self.resumes_until;
        let is_comparing = !has_compared && (has_resumed || facts.now.since(began) > LAG_MAX);
        let lacks_values = lacks_since.is_some() || self.progress.misses_values;
        Reason::Behind.when(!is_informed || lacks_values || is_comparing)
    }
}
