//! Decides whether an agent knows of all messages that were published since a cursor was made.
//!
//! Published messages are only in memory, so knowledge of them has to pass from one instance of an agent to the next.
//! An agent *covers* an instance if that chain is unbroken since the instance ran. A cursor names some instances that
//! its agent has covered. If the next agent covers none of them, messages may be gone without a trace.
//!
//! An agent covers its own instance, and those that a running agent covers. After a stop of all agents, it covers those
//! of their last stops, once it has the summary of each agent that may have known more.

use super::summary::{Instance, Other, Publisher, Stop};
use roundelay::InstanceId;
use roundelay_client::api::cursor::Cursor;
use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
};

/// An agent remembers the oldest instance, which all agents of its chain have in common, and the newest ones.
const COVERED_MAX: usize = 64;
/// A cursor names this many of the newest ones. Agents that cannot call each other cover only those that they have met.
const NEWEST_NAMED: usize = 4;
/// An instance id has the time of its start above this many bits.
const START_SHIFT: u32 = 80;

/// The agents whose stops have an instance in common with a certain stop.
type Chain<'a> = BTreeSet<&'a str>;

#[derive(Default)]
pub(crate) struct Continuity {
    covered: BTreeSet<InstanceId>,
    /// The instances for a cursor. The first is that of this agent.
    named: Vec<InstanceId>,
    /// The oldest covered instance whose agent had run before.
    first_rerun: Option<InstanceId>,
    /// The last stop of each agent that has answered, and of this one. None unless that was an orderly stop.
    stops: BTreeMap<String, Option<Stop>>,
    pub(crate) survey: Stage,
}

/// Says how far an agent has come with asking the others.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Stage {
    /// Whether it has just started, and the other agents may be starting, too.
    pub(crate) is_early: bool,
    /// Set once it has asked them after its catch-up: whether it was current, too.
    pub(crate) has_asked: Option<bool>,
    /// Whether it expects no further answers.
    pub(crate) is_over: bool,
}

impl Continuity {
    pub(crate) fn begin(&mut self, own: InstanceId) {
        self.named = vec![own];
        self.cover([own]);
    }

    pub(crate) fn own(&self) -> Option<InstanceId> {
        self.named.first().copied()
    }

    pub(crate) fn named(&self) -> &[InstanceId] {
        &self.named
    }

    pub(crate) fn covers(&self, cursor: &Cursor) -> bool {
        // A node with fixed neighbors has no instance to begin with.
        let Some(oldest) = self.covered.first() else { return true };

        // An agent that has never caught up may have met no other one. The time of the reader's start then decides.
        let is_younger = cursor.since_ms.is_some_and(|ms| oldest.0 >> START_SHIFT <= ms.into());
        is_younger || cursor.agents.iter().any(|it| self.covered.contains(it))
    }

    /// Whether agents have run since this time whose messages may be gone without a trace.
    pub(crate) fn is_broken_since(&self, wall_ms: u64) -> bool {
        let oldest = self.covered.first().filter(|it| Some(**it) == self.first_rerun);
        oldest.is_some_and(|it| u128::from(wall_ms) < it.0 >> START_SHIFT)
    }

    pub(super) fn first_rerun(&self) -> Option<Instance> {
        self.first_rerun.map(Instance::of)
    }

    /// Notes that the agents of these covered instances had run before.
    pub(super) fn note_reruns(&mut self, instances: impl IntoIterator<Item = InstanceId>) {
        self.first_rerun = instances.into_iter().chain(self.first_rerun).min();
    }

    pub(super) fn covered(&self) -> Vec<Instance> {
        self.covered.iter().copied().map(Instance::of).collect()
    }

    /// A number that changes when the agent covers further instances.
    pub(super) fn version(&self) -> u128 {
        self.covered.iter().fold(0, |sum, instance| sum ^ instance.0)
    }

    pub(super) fn cover(&mut self, instances: impl IntoIterator<Item = InstanceId>) {
        self.covered.extend(instances);
        while self.covered.len() > COVERED_MAX {
            let second = *self.covered.iter().nth(1).expect("there are many");
            self.covered.remove(&second);
        }

        self.named.truncate(1);
        let newest = self.covered.iter().rev().take(NEWEST_NAMED);
        for instance in self.covered.first().into_iter().chain(newest) {
            if !self.named.contains(instance) {
                self.named.push(*instance);
            }
        }
    }

    pub(super) fn stop_of(&self, name: &str) -> Option<&Stop> {
        self.stops.get(name)?.as_ref()
    }

    pub(super) fn note_stop(&mut self, name: &str, stop: Option<Stop>) {
        self.stops.insert(name.into(), stop);
    }

    /// Takes the messages out of the stops. They belong into the log before the agent [concludes](Self::conclude).
    pub(super) fn take_publishers(&mut self) -> Vec<Publisher> {
        self.stops.values_mut().flatten().flat_map(|stop| take(&mut stop.publishers)).collect()
    }

    /// Covers the instances of each stop if the answers account for the time since.
    ///
    /// Suppose that A has stopped last, and B has then run and crashed. Only the answer of B shows that. So the stops
    /// count only if all members have answered.
    pub(super) fn conclude(&mut self, has_all_members: bool) {
        let mut complete: Vec<&Stop> =
            self.stops.values().flatten().filter(|stop| self.shares_chain(stop)).collect();
        for (chain, stops) in self.open_stops() {
            if has_all_members && self.unaccounted(&chain).is_empty() {
                complete.extend(stops);
            }
        }
        let reruns: Vec<_> = complete.iter().filter_map(|stop| stop.first_rerun).collect();
        let instances: Vec<_> = complete.into_iter().flat_map(instances).collect();

        self.cover(instances);
        self.note_reruns(reruns.into_iter().map(Instance::id));
    }

    /// Returns the agents whose answers could still complete a stop.
    pub(super) fn awaited(&self) -> BTreeSet<String> {
        let names = self.open_stops().into_keys().flat_map(|chain| self.unaccounted(&chain));
        names.filter(|name| !self.stops.contains_key(*name)).map(str::to_owned).collect()
    }

    pub(super) fn keep_stops(&mut self, is_running: impl Fn(&str) -> bool) {
        self.stops.retain(|name, _| is_running(name));
    }

    fn shares_chain(&self, stop: &Stop) -> bool {
        instances(stop).any(|instance| self.covered.contains(&instance))
    }

    /// Groups the stops that this agent does not cover yet. Hundreds of them can have the same chain.
    fn open_stops(&self) -> BTreeMap<Chain<'_>, Vec<&Stop>> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for stop in self.stops.values().flatten().filter(|stop| !self.shares_chain(stop)) {
            groups.entry(self.chain_of(stop)).or_default().push(stop);
        }
        groups
    }

    fn chain_of(&self, stop: &Stop) -> Chain<'_> {
        let own: BTreeSet<_> = instances(stop).collect();
        let stops = self.stops.iter().filter_map(|(name, stop)| Some((name, stop.as_ref()?)));
        let chain = stops.filter(|(_, stop)| instances(stop).any(|it| own.contains(&it)));
        chain.map(|(name, _)| name.as_str()).collect()
    }

    /// Returns the agents that may know of messages which the stops of this chain lack.
    fn unaccounted(&self, chain: &Chain<'_>) -> Vec<&str> {
        let stops = chain.iter().filter_map(|name| self.stop_of(name));
        let mut others: Vec<&Other> = stops.flat_map(|stop| &stop.others).collect();
        others.sort_by_key(|other| (other.instance.id(), other.has_ended()));
        let latest: BTreeMap<_, _> = others.into_iter().map(|it| (&it.name, it)).collect();

        // An agent that has ended earlier counts only if its answer shows that it has run again since.
        let may_know_more = |other: &&Other| match self.stops.get(&other.name) {
            _ if chain.contains(other.name.as_str()) => false,
            None => !other.has_ended(),
            Some(None) => !other.has_died,
            Some(Some(_)) => true,
        };
        latest.into_values().filter(may_know_more).map(|other| other.name.as_str()).collect()
    }
}

fn instances(stop: &Stop) -> impl Iterator<Item = InstanceId> {
    stop.covered.iter().map(|instance| instance.id())
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: InstanceId = InstanceId(1);

    /// A stop in the chain of this instance. It has found `b` in this state.
    fn stop(chain: InstanceId, state: &str) -> Stop {
        let other = Other {
            name: "b".into(),
            has_left: state == "left",
            has_died: state == "dead",
            ..Other::default()
        };
        Stop { covered: vec![Instance::of(chain)], others: vec![other], ..Stop::default() }
    }

    fn covers_old(continuity: &Continuity) -> bool {
        continuity.covers(&Cursor { agents: vec![OLD], ..Cursor::default() })
    }

    #[test]
    fn stop_counts_if_no_other_agent_can_know_more() {
        let answers = [
            None,
            Some(None),
            Some(Some(stop(OLD, "left"))),
            Some(Some(stop(InstanceId(2), "left"))),
        ];

        // The answers of `b`: none, no orderly stop, a stop in this chain, and a stop in another one.
        for (state, expected) in [
            ("running", [false, false, true, false]),
            ("left", [true, false, true, false]),
            ("dead", [true, true, true, false]),
        ] {
            let covers = answers.clone().map(|answer| {
                let mut continuity = Continuity::default();
                continuity.begin(InstanceId(9));
                continuity.note_stop("a", Some(stop(OLD, state)));
                if let Some(stop) = answer {
                    continuity.note_stop("b", stop);
                }

                continuity.conclude(false);
                assert!(!covers_old(&continuity));
                continuity.conclude(true);
                covers_old(&continuity)
            });
            assert_eq!(covers, expected, "{state}");
        }
    }

    #[test]
    fn time_before_the_oldest_instance_is_unknown_if_its_agent_had_run_before() {
        let started = |ms: u128| InstanceId(ms << START_SHIFT);
        let mut continuity = Continuity::default();
        continuity.begin(started(900));
        assert!(!continuity.is_broken_since(0));

        continuity.note_reruns([started(900)]);
        assert!(continuity.is_broken_since(899) && !continuity.is_broken_since(900));

        continuity.cover([started(500)]);
        assert!(!continuity.is_broken_since(0));

        continuity.note_reruns([started(500)]);
        assert!(continuity.is_broken_since(499) && !continuity.is_broken_since(500));
    }

    #[test]
    fn oldest_instance_outlasts_any_number_of_restarts() {
        let mut continuity = Continuity::default();
        continuity.begin(InstanceId(500));
        continuity.cover((1..1000).map(InstanceId));

        assert!(covers_old(&continuity));
        assert_eq!(continuity.covered().len(), COVERED_MAX);
        assert_eq!(continuity.named(), [500, 1, 999, 998, 997, 996].map(InstanceId));
    }
}
