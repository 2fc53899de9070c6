//! The parts of a scenario that can be removed, and their names.
//!
//! Each fault and each task has a name, such as `loss`, `blackout:3` or `task:p2:7`. Names do not
//! change when other parts are removed. So a command line can reproduce a reduced run.

use super::{HoldAction, Scenario};
use crate::work::Task;
use core::{fmt, ops::RangeInclusive, time::Duration};
use std::collections::BTreeSet;

/// A part of a scenario that can be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScenarioPart {
    pub(crate) kind: Kind,
    /// The number within the kind, from 1.
    pub(crate) number: usize,
}

/// The kinds of parts. Most stand for a field of the [`FaultPlan`](super::FaultPlan).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// Random delays, through which messages overtake each other.
    Reordering,
    /// Slow clocks.
    Skew,
    /// Late timers and long batches.
    Lateness,
    Bandwidth,
    Loss,
    Duplication,
    Straggling,
    Bursts,
    Blackout,
    Partition,
    Jam,
    Slowness,
    Pause,
    Outage,
    PowerCut,
    Force,
    Restore,
    Drill,
    /// The actions of the operator of a fleet, during the faults.
    Intervention,
    /// The incidents of a fleet, after the faults.
    Incident,
    /// The tasks of the machines that use holds.
    Hold,
    /// The tasks of the application on the node with this index.
    Task(usize),
}

/// A name that matches no part of the scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unknown {
    text: String,
    /// The names that exist.
    known: String,
}

impl fmt::Display for Unknown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { text, known } = self;
        write!(f, "this run has no {text:?}; it has {known}")
    }
}

impl core::error::Error for Unknown {}

impl Kind {
    const FAULTS: [(Self, &str); 21] = [
        (Self::Reordering, "reordering"),
        (Self::Skew, "skew"),
        (Self::Lateness, "lateness"),
        (Self::Bandwidth, "bandwidth"),
        (Self::Loss, "loss"),
        (Self::Duplication, "duplication"),
        (Self::Straggling, "straggling"),
        (Self::Bursts, "bursts"),
        (Self::Blackout, "blackout"),
        (Self::Partition, "partition"),
        (Self::Jam, "jam"),
        (Self::Slowness, "slowness"),
        (Self::Pause, "pause"),
        (Self::Outage, "outage"),
        (Self::PowerCut, "power"),
        (Self::Force, "force"),
        (Self::Restore, "restore"),
        (Self::Drill, "drill"),
        (Self::Intervention, "intervention"),
        (Self::Incident, "incident"),
        (Self::Hold, "hold"),
    ];

    /// Returns the kinds that this scenario can have.
    fn all(scenario: &Scenario) -> impl Iterator<Item = Self> {
        let faults = Self::FAULTS.into_iter().map(|(kind, _)| kind);
        faults.chain((0..scenario.nodes.len()).map(Self::Task))
    }

    /// Returns the common name of all parts of this kind.
    fn family(self) -> &'static str {
        Self::FAULTS.iter().find(|(kind, _)| *kind == self).map_or("task", |(_, name)| name)
    }

    fn name(self, scenario: &Scenario) -> String {
        match self {
            Self::Task(node) => format!("task:{}", scenario.nodes[node].config.name),
            other => other.family().into(),
        }
    }

    fn count(self, scenario: &Scenario) -> usize {
        let (fault_plan, settings) = (&scenario.fault_plan, &scenario.settings);
        match self {
            Self::Reordering => usize::from(fault_plan.latency.0 != fault_plan.latency.1),
            Self::Skew => usize::from(scenario.nodes.iter().any(|n| n.clock.slow_ppm > 0)),
            Self::Lateness => {
                let short = settings.batch_max == SHORTEST_BATCH && settings.lateness_max.is_zero();
                usize::from(!short)
            }
            Self::Bandwidth => usize::from(fault_plan.bandwidth.is_some()),
            Self::Loss => usize::from(fault_plan.loss > 0),
            Self::Duplication => usize::from(fault_plan.duplication > 0),
            Self::Straggling => usize::from(fault_plan.straggling.0 > 0),
            Self::Bursts => usize::from(fault_plan.bursts.is_some()),
            Self::Blackout => fault_plan.blackouts.len(),
            Self::Partition => fault_plan.splits.len(),
            Self::Jam => fault_plan.jams.len(),
            Self::Slowness => fault_plan.slow.len(),
            Self::Pause => fault_plan.pauses.len(),
            Self::Outage => fault_plan.outages.len(),
            Self::PowerCut => fault_plan.power_cuts.len(),
            Self::Force => usize::from(fault_plan.forces),
            Self::Restore => usize::from(fault_plan.restores),
            Self::Drill => usize::from(fault_plan.drills),
            Self::Intervention => scenario.fleet.as_ref().map_or(0, |it| it.interventions.len()),
            Self::Incident => scenario.fleet.as_ref().map_or(0, |it| it.incidents.len()),
            Self::Hold => scenario.holds.len(),
            Self::Task(node) => scenario.nodes[node].plan.tasks().count(),
        }
    }
}

/// The length of a batch without lateness.
const SHORTEST_BATCH: Duration = Duration::from_nanos(1);

impl Scenario {
    /// Returns all faults and tasks. Call it before any part is removed.
    pub fn scenario_parts(&self) -> BTreeSet<ScenarioPart> {
        let of_kind =
            |kind: Kind| (1..=kind.count(self)).map(move |number| ScenarioPart { kind, number });
        Kind::all(self).flat_map(of_kind).collect()
    }

    /// Returns the scenario without these parts.
    #[must_use]
    pub fn without(&self, removed: &BTreeSet<ScenarioPart>) -> Self {
        let mut scenario = self.clone();
        let gone = |kind, number| removed.contains(&ScenarioPart { kind, number });
        let (fault_plan, settings) = (&mut scenario.fault_plan, &mut scenario.settings);
        if gone(Kind::Reordering, 1) {
            fault_plan.latency.1 = fault_plan.latency.0;
        }
        if gone(Kind::Lateness, 1) {
            (settings.batch_max, settings.lateness_max) = (SHORTEST_BATCH, Duration::ZERO);
        }
        if gone(Kind::Bandwidth, 1) {
            fault_plan.bandwidth = None;
        }
        if gone(Kind::Loss, 1) {
            fault_plan.loss = 0;
        }
        if gone(Kind::Duplication, 1) {
            fault_plan.duplication = 0;
        }
        if gone(Kind::Straggling, 1) {
            fault_plan.straggling.0 = 0;
        }
        if gone(Kind::Bursts, 1) {
            fault_plan.bursts = None;
        }
        fault_plan.forces &= !gone(Kind::Force, 1);
        fault_plan.restores &= !gone(Kind::Restore, 1);
        fault_plan.drills &= !gone(Kind::Drill, 1);
        retain(&mut fault_plan.blackouts, |number| !gone(Kind::Blackout, number));
        retain(&mut fault_plan.splits, |number| !gone(Kind::Partition, number));
        retain(&mut fault_plan.jams, |number| !gone(Kind::Jam, number));
        retain(&mut fault_plan.slow, |number| !gone(Kind::Slowness, number));
        retain(&mut fault_plan.pauses, |number| !gone(Kind::Pause, number));
        retain(&mut fault_plan.outages, |number| !gone(Kind::Outage, number));
        retain(&mut fault_plan.power_cuts, |number| !gone(Kind::PowerCut, number));
        retain(&mut scenario.holds, |number| !gone(Kind::Hold, number));
        if let Some(fleet) = &mut scenario.fleet {
            retain(&mut fleet.interventions, |number| !gone(Kind::Intervention, number));
            retain(&mut fleet.incidents, |number| !gone(Kind::Incident, number));
        }
        for task in scenario.holds.iter_mut().filter(|_| gone(Kind::Skew, 1)) {
            if let HoldAction::Use(usage) = &mut task.action {
                usage.clock.slow_ppm = 0;
            }
        }
        for (at, node) in scenario.nodes.iter_mut().enumerate() {
            if gone(Kind::Skew, 1) {
                node.clock.slow_ppm = 0;
            }
            for (task, number) in node.plan.tasks_mut().zip(1..) {
                if gone(Kind::Task(at), number) {
                    *task = Task::Nothing;
                }
            }
        }
        scenario
    }

    /// Finds the parts in a list of names, such as `loss,blackout:2-4,task:p1`.
    pub fn find(&self, names: &str) -> Result<BTreeSet<ScenarioPart>, Unknown> {
        let mut found = BTreeSet::new();
        for text in names.split(',') {
            let mut is_known = false;
            for kind in Kind::all(self) {
                let Some(numbers) = self.numbers(kind, text) else { continue };
                is_known = true;
                found.extend(numbers.map(|number| ScenarioPart { kind, number }));
            }
            if !is_known {
                let known = self.part_names(&self.scenario_parts());
                return Err(Unknown { text: text.into(), known });
            }
        }
        Ok(found)
    }

    /// Returns the numbers of the parts of this kind that `text` names, if any.
    fn numbers(&self, kind: Kind, text: &str) -> Option<RangeInclusive<usize>> {
        let (name, count) = (kind.name(self), kind.count(self));
        if text == name || text == kind.family() {
            return Some(1..=count);
        }
        let numbers = text.strip_prefix(&name)?.strip_prefix(':')?;
        let (first, last) = numbers.split_once('-').unwrap_or((numbers, numbers));
        let (first, last) = (first.parse().ok()?, last.parse().ok()?);
        (1 <= first && first <= last && last <= count).then_some(first..=last)
    }

    /// Returns the shortest list of names for these parts. [`find`](Self::find) parses it.
    pub fn part_names(&self, parts: &BTreeSet<ScenarioPart>) -> String {
        let (mut names, mut tasks) = (Vec::new(), Vec::new());
        for kind in Kind::all(self) {
            let of_kind = parts.iter().filter(|part| part.kind == kind);
            let numbers: Vec<usize> = of_kind.map(|part| part.number).collect();
            let name = kind.name(self);
            let list = if matches!(kind, Kind::Task(_)) { &mut tasks } else { &mut names };
            if numbers.is_empty() {
                continue;
            }
            if numbers.len() == kind.count(self) {
                list.push(name);
            } else {
                list.extend(ranges(&numbers).map(|run| format!("{name}:{run}")));
            }
        }
        let tasks_of_all = (0..self.nodes.len()).map(Kind::Task);
        let tasks_in_all: usize = tasks_of_all.map(|kind| kind.count(self)).sum();
        let has_task = |part: &&ScenarioPart| matches!(part.kind, Kind::Task(_));
        if tasks_in_all > 0 && parts.iter().filter(has_task).count() == tasks_in_all {
            tasks = vec!["task".into()];
        }
        names.append(&mut tasks);
        names.join(",")
    }
}

/// Keeps the items whose numbers, from 1, match `keep`.
fn retain<T>(items: &mut Vec<T>, keep: impl Fn(usize) -> bool) {
    let mut number = 0;
    items.retain(|_| {
        number += 1;
        keep(number)
    });
}

/// Formats ascending numbers as ranges, such as `3` and `5-9`.
fn ranges(numbers: &[usize]) -> impl Iterator<Item = String> {
    numbers.chunk_by(|a, b| a + 1 == *b).map(|run| match run {
        [one] => one.to_string(),
        [first, .., last] => format!("{first}-{last}"),
        [] => unreachable!("chunks are not empty"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::FaultPlan;

    /// Returns a scenario with all kinds of parts.
    fn rich() -> Scenario {
        let mut scenarios = (0..).map(Scenario::new);
        let rich = |s: &Scenario| {
            let FaultPlan { blackouts, pauses, outages, loss, .. } = &s.fault_plan;
            let has_faults = blackouts.len() > 3 && pauses.len() > 1 && !outages.is_empty();
            has_faults && *loss > 0 && s.nodes[0].plan.tasks().count() > 3
        };
        scenarios.find(rich).expect("there are many seeds")
    }

    #[test]
    fn names_of_parts_round_trip() {
        let scenario = rich();
        let all = scenario.scenario_parts();
        assert_eq!(scenario.find(&scenario.part_names(&all)), Ok(all.clone()));
        let every_third: BTreeSet<ScenarioPart> = all.into_iter().step_by(3).collect();
        assert_eq!(scenario.find(&scenario.part_names(&every_third)), Ok(every_third));
    }

    #[test]
    fn names_have_numbers_ranges_and_families() {
        let scenario = rich();
        let text = |names| scenario.part_names(&scenario.find(names).unwrap());
        assert_eq!(text("blackout:3,blackout:1,loss"), "loss,blackout:1,blackout:3");
        assert_eq!(text("blackout:1-3"), "blackout:1-3");
        assert_eq!(text("task"), "task");
        assert_eq!(text("task:p1"), "task:p1");
        assert_eq!(text("task:p1:2,task:p1:3"), "task:p1:2-3");
    }

    #[test]
    fn unknown_names_are_rejected() {
        let scenario = rich();
        for text in ["", "rain", "loss,", "loss:2", "blackout:0", "blackout:3-2", "blackout:1-9999"]
        {
            let unknown = scenario.find(text).unwrap_err();
            assert!(unknown.known.contains("blackout"), "{unknown}");
        }
        for text in ["task:p99", "task:p1:", "task:p1:x", "task:p1:1-", "task:p1:0"] {
            assert!(scenario.find(text).is_err(), "{text}");
        }
        // A kind without any parts has none to remove.
        let calm = scenario.without(&scenario.scenario_parts());
        assert_eq!(calm.find("blackout"), Ok(BTreeSet::new()));
    }

    #[test]
    fn only_the_named_parts_are_removed() {
        let scenario = rich();
        let calm = scenario.without(&scenario.scenario_parts());
        let is_task = |one: &ScenarioPart| matches!(one.kind, Kind::Task(_));
        assert!(calm.scenario_parts().iter().all(is_task), "{calm:?}");
        assert_eq!(calm.fault_plan.loss, 0);
        assert_eq!(calm.fault_plan.latency.0, calm.fault_plan.latency.1);
        let mut tasks = calm.nodes.iter().flat_map(|node| node.plan.tasks());
        assert!(tasks.all(|task| *task == Task::Nothing));

        let some = scenario.without(&scenario.find("blackout:2,task:p1:1").unwrap());
        let (before, after) = (&scenario.fault_plan.blackouts, &some.fault_plan.blackouts);
        assert_eq!(after[0], before[0]);
        assert_eq!(after[1..], before[2..]);
        let tasks =
            |scenario: &Scenario| scenario.nodes[0].plan.tasks().cloned().collect::<Vec<_>>();
        assert_eq!(tasks(&some)[0], Task::Nothing);
        assert_eq!(tasks(&some)[1..], tasks(&scenario)[1..]);
        assert_eq!(format!("{:?}", scenario.without(&BTreeSet::new())), format!("{scenario:?}"));
    }
}
