//! Every call in every state of the agent.

use roundelay::{Time, core::stack::Progress};
use roundelay_agent_core::readiness::{Facts, JoinCheck, Need, Path, Reaction, Readiness, Reason};
use std::{collections::BTreeSet, time::Duration};

/// The calls of each column. The last column of the table is `/readyz`.
const COLUMNS: [&str; 8] = [
    "Lock Detach",
    "Send SendStream Renew Release Break BreakHolder TakeHold RenewHolds EndHold FinishJob WithdrawRun ForgetJob PauseJob OfferJobs Resize",
    "Publish PublishStream ChangeValue",
    "Retain",
    "Values Listen Subscribe",
    "Locks Holders Members Deliveries FollowLog",
    "Jobs",
    "Status Examine Diagnose LastView SentIds ListLog ReadLog Init Force Join Forget ForgetDead Leave Drain CancelDrain Unlock Decline ReportLeftover ReportProgress ReportStopping Deadline Summary",
];

/// Turns a healthy member into another state, and lists the reactions. With `-`, the agent passes the call on.
type Row = (fn(&mut Agent), &'static str);

const REASONS: [Reason; 9] = [
    Reason::Leaving,
    Reason::Stray,
    Reason::Searching,
    Reason::Outside,
    Reason::Refused,
    Reason::NoMajority,
    Reason::Forgotten,
    Reason::Behind,
    Reason::Clock,
];

/// Returns the states that have this reason. A new reason does not compile without its rows.
#[rustfmt::skip]
fn rows(reason: Option<Reason>) -> Vec<Row> {
    match reason {
        //                           lock   write  publish retain values group  jobs   other  ready
        None => vec![
            (|_| {},                "-      -      -       -      -      -      -      -      yes"),
            (Agent::observes,       "-      -      -       -      -      -      -      -      yes"),
            (Agent::follows_member, "-      -      -       -      -      -      -      -      yes"),
            (Agent::corrects_clock, "-      -      -       -      -      -      -      -      yes"),
            (Agent::meets_bad_clock,"-      -      -       -      -      -      -      -      yes"),
        ],
        Some(Reason::Leaving) => vec![
            (Agent::hands_over,     "-      -      -       refuse -      -      -      -      yes"),
            (Agent::gives_up,       "refuse refuse refuse  refuse wait   wait   wait   -      no"),
        ],
        Some(Reason::Stray) => vec![
            (Agent::strays,         "refuse refuse refuse  refuse warn   warn   warn   -      no"),
        ],
        Some(Reason::Searching) => vec![
            (Agent::creates_alone,  "wait   wait   wait    wait   wait   wait   wait   -      no"),
            (Agent::checks_join,    "wait   wait   wait    wait   wait   wait   wait   -      no"),
        ],
        Some(Reason::Outside) => vec![
            (Agent::starts,         "wait   -      -       wait   wait   warn   warn   -      no"),
            (Agent::loses_member,   "-      -      -       -      warn   warn   warn   -      no"),
        ],
        Some(Reason::Refused) => vec![
            (Agent::is_refused,     "-      -      -       -      -      -      -      -      no"),
        ],
        Some(Reason::NoMajority) => vec![
            (Agent::is_cut_off,     "-      -      -       -      warn   warn   warn   -      no"),
            (Agent::has_minority,   "-      -      -       -      warn   warn   warn   -      no"),
        ],
        Some(Reason::Forgotten) => vec![
            (Agent::forgets,        "wait   -      -       -      -      -      -      -      no"),
            (Agent::restarts_alone, "-      -      -       -      -      -      -      -      no"),
        ],
        Some(Reason::Behind) => vec![
            (Agent::returns,        "-      -      -       -      wait   -      -      -      no"),
            (Agent::returns_slowly, "-      -      -       -      warn   -      -      -      no"),
            (Agent::lags,           "-      -      -       -      warn   -      -      -      yes"),
            (Agent::loses_source,   "-      -      -       -      warn   -      -      -      yes"),
            (Agent::returns_in_vain,"-      -      -       -      warn   -      -      -      no"),
            (Agent::resumes,        "-      -      -       wait   wait   wait   wait   -      no"),
            (Agent::starts_cut_off, "-      -      -       -      wait   -      -      -      no"),
            (Agent::reads_stale,    "-      -      -       -      warn   -      -      -      yes"),
            (Agent::is_among_stale, "-      -      -       -      warn   -      -      -      yes"),
            (Agent::has_slow_member,"-      -      -       -      -      warn   wait   -      yes"),
            (Agent::has_mute_member,"-      -      -       -      warn   warn   wait   -      yes"),
            (Agent::trails_member,  "-      -      -       -      warn   -      -      -      yes"),
            (Agent::lacks_jobs,     "-      -      -       -      -      -      wait   -      yes"),
        ],
        Some(Reason::Clock) => vec![
            (Agent::jumps_ahead,    "-      -      -       refuse -      -      -      -      yes"),
            (Agent::has_bad_clock,  "-      -      -       refuse warn   warn   warn   -      no"),
        ],
    }
}

#[test]
fn each_call_meets_each_state() {
    for reason in REASONS.map(Some).into_iter().chain([None]) {
        for (enter, row) in rows(reason) {
            let mut agent = Agent::joined(false, false);
            enter(&mut agent);
            agent.pass(0);

            let check = |need| agent.readiness.check(need, &agent.facts).err();
            let expected: Vec<&str> = row.split_whitespace().collect();
            let mut doubts = vec![check(Need::Serve)];
            assert_eq!(doubts[0].is_none(), expected[COLUMNS.len()] == "yes", "{reason:?}: {row}");

            for (calls, expected) in COLUMNS.iter().zip(expected) {
                for call in calls.split(' ') {
                    // The table has the reactions to a change without a lock.
                    let need =
                        if call == "Retain" { Need::Retain } else { super::of(call).unwrap() };
                    let found = match check(need).map(|doubt| need.reaction(doubt)) {
                        None => "-",
                        Some(Reaction::Wait) => "wait",
                        Some(Reaction::Warn) => "warn",
                        Some(Reaction::Refuse) => "refuse",
                    };
                    assert_eq!(found, expected, "{call} in {reason:?}: {row}");
                    doubts.push(check(need));
                }
            }
            assert!(
                doubts.iter().any(|doubt| doubt.map(|it| it.reason) == reason),
                "{reason:?}: {row}"
            );
        }
    }
}

#[test]
fn lock_exempts_a_change_only_from_the_hand_over() {
    for (enter, row) in REASONS.into_iter().flat_map(|reason| rows(Some(reason))) {
        let mut agent = Agent::joined(false, false);
        enter(&mut agent);
        agent.pass(0);

        let under_lock = agent.readiness.check(super::of("Retain").unwrap(), &agent.facts);
        agent.readiness.on_hand_over(false);
        assert_eq!(under_lock, agent.readiness.check(Need::Retain, &agent.facts), "{row}");
    }
}

#[test]
fn each_call_has_a_column() {
    let for_clients = include_str!("../../../../client/proto/client.proto").lines();
    let lines = for_clients.chain(include_str!("../../../proto/peer.proto").lines());
    let declared = lines.filter_map(|line| line.trim().strip_prefix("rpc ")?.split('(').next());

    let listed = COLUMNS.iter().flat_map(|calls| calls.split(' '));
    assert_eq!(declared.collect::<BTreeSet<_>>(), listed.collect());
}

/// Returns a healthy member that has reported this hash some seconds ago.
fn member(values_hash: u64, age: u64) -> Path {
    Path::Member { has_majority: true, doubt: None, values_hash, age: Duration::from_secs(age) }
}

struct Agent {
    readiness: Readiness,
    facts: Facts,
    progress: Progress,
}

impl Agent {
    fn joined(creates_alone: bool, is_stateless: bool) -> Self {
        let mut readiness = Readiness::new(Time::ZERO, creates_alone, is_stateless);
        readiness.on_view(1, Duration::from_secs(5), false, None, Time::ZERO);

        let mut progress = Progress::default();
        progress.is_informed = true;
        progress.has_compared = true;
        progress.has_source = true;
        progress.has_rumors = true;
        progress.has_rumor_source = true;
        progress.has_jobs = true;

        let facts = Facts { members: if creates_alone { 1 } else { 3 }, ..Facts::default() };
        let mut agent = Self { readiness, facts, progress };
        agent.pass(0);
        agent
    }

    /// Reports the progress after some seconds. A comparison never ends.
    fn pass(&mut self, seconds: u64) {
        self.facts.now = self.facts.now + Duration::from_secs(seconds);
        self.progress.has_compared &= !self.readiness.on_progress(self.progress, &self.facts);
    }

    fn observes(&mut self) {
        self.facts.members = 0;
        self.facts.path = member(0, 0);
        self.progress.has_jobs = false;
    }

    fn has_minority(&mut self) {
        self.observes();
        self.facts.path = Path::Member {
            has_majority: false,
            doubt: Some(Reason::NoMajority),
            values_hash: 0,
            age: Duration::ZERO,
        };
    }

    fn loses_member(&mut self) {
        self.observes();
        self.facts.path = Path::NoMember;
    }

    fn starts(&mut self) {
        self.readiness = Readiness::new(Time::ZERO, false, true);
        self.facts.members = 0;
        self.progress = Progress::default();
    }

    fn creates_alone(&mut self) {
        *self = Self::joined(true, false);
    }

    fn gives_up(&mut self) {
        self.creates_alone();
        assert!(self.readiness.give_up());
    }

    fn forgets(&mut self) {
        *self = Self::joined(false, true);
    }

    fn restarts_alone(&mut self) {
        self.readiness = Readiness::new(Time::ZERO, false, false);
        self.readiness.on_view(2, Duration::from_secs(5), true, None, Time::ZERO);
        self.pass(0);
    }

    fn hands_over(&mut self) {
        self.readiness.on_hand_over(true);
    }

    fn strays(&mut self) {
        self.facts.join_check = JoinCheck::Failed;
    }

    fn checks_join(&mut self) {
        self.facts.join_check = JoinCheck::Running;
    }

    fn is_refused(&mut self) {
        self.facts.is_refused = true;
    }

    fn is_cut_off(&mut self) {
        self.readiness.on_quorum(false);
    }

    fn returns(&mut self) {
        self.is_cut_off();
        self.readiness.on_quorum(true);
        self.pass(0);
        self.pass(2);
    }

    fn returns_slowly(&mut self) {
        self.returns();
        self.pass(3);
    }

    fn lags(&mut self) {
        self.progress.lacks_since = Some(self.facts.now);
        self.pass(2);
    }

    fn loses_source(&mut self) {
        self.progress.misses_values = true;
    }

    fn returns_in_vain(&mut self) {
        self.returns_slowly();
        self.progress.has_compared = true;
        self.loses_source();
        self.pass(1);
    }

    fn resumes(&mut self) {
        self.pass(60);
    }

    fn starts_cut_off(&mut self) {
        self.readiness = Readiness::new(Time::ZERO, false, false);
        self.progress.has_source = false;
        self.loses_member();
        (0..2).for_each(|_| self.pass(1));

        self.observes();
        self.pass(0);
        self.pass(2);
    }

    fn reads_stale(&mut self) {
        self.starts_cut_off();
        self.progress.has_compared = true;
        self.pass(3);
    }

    fn is_among_stale(&mut self) {
        self.observes();
        self.progress.has_source = false;
        self.pass(1);
    }

    fn has_slow_member(&mut self) {
        self.facts.path = member(0, 4);
    }

    fn has_mute_member(&mut self) {
        self.facts.path = member(0, 9);
    }

    /// The member has had other values for a second.
    fn trails_member(&mut self) {
        self.observes();
        self.pass(2);
        self.facts.path = member(1, 0);
        self.pass(0);
        self.pass(1);
    }

    fn follows_member(&mut self) {
        self.trails_member();
        self.progress.values_hash = 2;
    }

    fn lacks_jobs(&mut self) {
        self.progress.has_jobs = false;
    }

    fn meets_bad_clock(&mut self) {
        self.facts.has_clock_failure = true;
    }

    fn jumps_ahead(&mut self) {
        self.facts.clock_offset += Duration::from_hours(25);
    }

    fn corrects_clock(&mut self) {
        self.jumps_ahead();
        self.readiness.on_clock_accepted(self.facts.clock_offset);
    }

    fn has_bad_clock(&mut self) {
        self.meets_bad_clock();
        self.is_cut_off();
    }
}
