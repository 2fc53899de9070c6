//! The heading of a run: its settings, faults and tasks.

mod fleet;

use super::{Span, Timestamp};
use crate::{
    cron::Errand,
    network::{Bursts, Jam, Path, Shape, Slowness},
    scenario::{
        Blackout, Habit, HoldAction, HoldTask, Kind, NodePlan, Outage, Pause, PowerCut, Protocols,
        Scenario, ScenarioPart, Split,
    },
    sim::CrashPoint,
    story::Rule,
    words::access_text,
    work::Task,
};
use core::fmt::Write as _;
use roundelay_core::{
    gossip::{Neighbors, Strategy},
    id::NodeId,
    time::Time,
    tokenring::{Mode, Wait},
};
use std::collections::BTreeSet;

/// If there are more tasks, the heading has one line for each node.
const TASKS_MAX: usize = 40;

/// Describes the settings of a scenario, and the remaining faults and tasks with their names.
pub fn heading(whole: &Scenario, left: &BTreeSet<ScenarioPart>) -> String {
    let mut text = format!("seed {}: {}\n", whole.seed, group(whole));
    for line in settings(whole) {
        let _ = writeln!(text, "  {line}");
    }
    let (tasks, faults): (Vec<ScenarioPart>, Vec<ScenarioPart>) =
        left.iter().partition(|part| matches!(part.kind, Kind::Task(_)));
    let one = |part: &ScenarioPart| {
        let name = whole.part_names(&[*part].into());
        format!("  {name:<12} {}\n", describe(whole, *part))
    };
    text.extend(faults.iter().map(one));
    if tasks.len() <= TASKS_MAX {
        text.extend(tasks.iter().map(one));
    } else {
        for all in tasks.chunk_by(|a, b| a.kind == b.kind) {
            let names = whole.part_names(&all.iter().copied().collect());
            let _ = writeln!(text, "  {names:<12} {}", summary(whole, all));
        }
    }
    text
}

/// Returns the beginning and the description of the remaining faults, in order. Crashes in the
/// middle of a step are left out, because the step shows them.
pub fn faults(whole: &Scenario, left: &BTreeSet<ScenarioPart>) -> Vec<(Time, String)> {
    let fault_plan = &whole.fault_plan;
    let begin = |ScenarioPart { kind, number }: &ScenarioPart| match kind {
        Kind::Blackout => Some(fault_plan.blackouts[number - 1].cut.since),
        Kind::Partition => Some(fault_plan.splits[number - 1].partition.since),
        Kind::Jam => Some(fault_plan.jams[number - 1].since),
        Kind::Slowness => Some(fault_plan.slow[number - 1].since),
        Kind::Pause => Some(fault_plan.pauses[number - 1].at),
        Kind::Outage => {
            let Outage { at, crash_point, .. } = fault_plan.outages[number - 1];
            crash_point.is_none().then_some(at)
        }
        Kind::PowerCut => Some(fault_plan.power_cuts[number - 1].at),
        _ => None,
    };
    let text = |part: &ScenarioPart| {
        let text = describe(whole, *part);
        // The time is shown separately, and the text is not aligned with other lines.
        text.split_whitespace().skip(1).collect::<Vec<_>>().join(" ")
    };
    let mut faults: Vec<(Time, String)> =
        left.iter().filter_map(|one| Some((begin(one)?, text(one)))).collect();
    faults.sort();
    faults
}

fn group(scenario: &Scenario) -> String {
    let names: Vec<&str> = scenario.nodes.iter().map(|node| node.config.name.as_str()).collect();
    let Protocols { lock, order, gossip } = scenario.protocols;
    let protocols = [("lock", lock), ("multicast", order), ("gossip", gossip)];
    let protocols: Vec<&str> =
        protocols.iter().filter(|(_, has)| *has).map(|(name, _)| *name).collect();
    let group = if scenario.group { "in a group" } else { "without a group" };
    let log = if scenario.is_durable() { ", durable" } else { "" };
    format!("{} {group}, with {}{log}", names.join(" "), protocols.join(", "))
}

fn settings(scenario: &Scenario) -> Vec<String> {
    let (faults, (min, max)) = (Span(scenario.fault_time), scenario.fault_plan.latency);
    let (min, max) = (Span(min), Span(max));
    let mut lines = vec![format!("faults for {faults}, messages take {min} to {max}")];
    if let Some(rule) = scenario.settings.mutation.map(Rule::of) {
        lines.push(format!("without the rule {}: {}", rule.name, rule.statement));
    }
    if let Some(plan) = &scenario.fleet {
        lines.extend(fleet::settings(scenario, plan));
    } else if scenario.group {
        let ring = scenario.ring.as_ref().map_or("no closed ring".into(), |ring| {
            let names = ring.iter().map(|at| scenario.nodes[usize::from(*at)].config.name.as_str());
            format!("ring {}", names.collect::<Vec<_>>().join(" → "))
        });
        let mode = match scenario.mode {
            Mode::Rest => "the token moves on demand",
            Mode::Circulate => "the token circulates",
        };
        let ring = if scenario.is_open() { "one node starts, the others join" } else { &ring };
        lines.push(format!("{ring}, {mode}"));
    }
    for node in &scenario.nodes {
        if let Some((since, until)) = node.plan.stall {
            let period = period(since, until);
            lines.push(format!("{period}  {} does not read its messages", node.config.name));
        }
    }
    if let Some(gossip) = &scenario.nodes[0].config.gossip {
        let strategy = match gossip.strategy {
            Strategy::Tree => "tree".into(),
            Strategy::Rumor { .. } => {
                format!("rumor mongering, k {}", gossip.strategy.k().unwrap_or_default())
            }
            Strategy::Direct => "direct".into(),
        };
        let name = |at: usize| scenario.nodes[at].config.name.as_str();
        let edges = scenario.edges.iter().map(|(a, b)| format!("{}–{}", name(*a), name(*b)));
        let edges = match &gossip.neighbors {
            Neighbors::Joined { .. } => "a joined network".into(),
            Neighbors::AllLinks => "all nodes are neighbors".into(),
            Neighbors::Listed(_) => edges.collect::<Vec<_>>().join(" "),
        };
        let keeps = if scenario.gossip_retains() { "" } else { ", old rumors are dropped" };
        lines.push(format!("gossip: {strategy}, {edges}{keeps}"));
    }
    lines
}

fn describe(scenario: &Scenario, ScenarioPart { kind, number }: ScenarioPart) -> String {
    let fault_plan = &scenario.fault_plan;
    let settings = &scenario.settings;
    match kind {
        Kind::Reordering => "messages overtake each other".into(),
        Kind::Skew => {
            let clock =
                |node: &NodePlan| format!("{} by {} ppm", node.config.name, node.clock.slow_ppm);
            let slow = scenario.nodes.iter().filter(|node| node.clock.slow_ppm > 0).map(clock);
            format!("clocks are slow: {}", slow.collect::<Vec<_>>().join(", "))
        }
        Kind::Lateness => format!(
            "timers are up to {} late, batches last up to {}",
            Span(settings.lateness_max),
            Span(settings.batch_max)
        ),
        Kind::Bandwidth => fault_plan.bandwidth.map_or_else(String::new, |bandwidth| {
            format!("each machine sends {} bytes per second", bandwidth.bytes_per_s)
        }),
        Kind::Loss => format!("{} of 1000 messages are lost", fault_plan.loss),
        Kind::Duplication => format!("{} of 1000 messages arrive twice", fault_plan.duplication),
        Kind::Straggling => {
            let (per_mille, max) = fault_plan.straggling;
            format!("{per_mille} of 1000 messages are delayed by up to {}", Span(max))
        }
        Kind::Bursts => fault_plan.bursts.map_or_else(String::new, |bursts| {
            let Bursts { begin, end, loss } = bursts;
            format!(
                "links turn bad ({begin} of 1000), then lose {loss} of 1000 messages, \
                 then recover ({end})"
            )
        }),
        Kind::Blackout => {
            let Blackout { cut, reported_down, .. } = fault_plan.blackouts[number - 1];
            let (from, to) = (scenario.name(cut.from), scenario.name(cut.to));
            let note = if reported_down.is_some() { "" } else { ", unnoticed" };
            format!("{}  {from} → {to} is cut{note}", period(cut.since, cut.until))
        }
        Kind::Partition => {
            let Split { partition, report_delay } = &fault_plan.splits[number - 1];
            let note = if report_delay.is_some() { "" } else { ", unnoticed" };
            let shape = shape(scenario, &partition.shape);
            format!("{}  {shape}{note}", period(partition.since, partition.until))
        }
        Kind::Jam => {
            let Jam { path, shuffled, since, until } = fault_plan.jams[number - 1];
            let order = if shuffled { "in any order" } else { "in order" };
            let path = path_text(scenario, path);
            format!("{}  {path} stalls, then delivers everything {order}", period(since, until))
        }
        Kind::Slowness => {
            let Slowness { path, min, max, since, until } = fault_plan.slow[number - 1];
            let (path, min, max) = (path_text(scenario, path), Span(min), Span(max));
            format!("{}  {path} takes {min} to {max} longer", period(since, until))
        }
        Kind::Pause => {
            let Pause { node, at, span } = fault_plan.pauses[number - 1];
            format!("{}  {} stops", period(at, at + span), scenario.name(node))
        }
        Kind::Outage => outage(scenario, number),
        Kind::Force => "at the end, an operator uses force during partitions".into(),
        Kind::Restore => "at the end, an operator restores backups during partitions".into(),
        Kind::Drill => "at the end, members fail one at a time while clients have holds".into(),
        Kind::Intervention => fleet::intervention(scenario, number),
        Kind::Incident => fleet::incident(scenario, number),
        Kind::Hold => hold_task(&scenario.holds[number - 1]),
        Kind::PowerCut => power_cut(scenario, number),
        Kind::Task(node) => task(&scenario.nodes[node], number),
    }
}

fn outage(scenario: &Scenario, number: usize) -> String {
    let Outage { node, at, crash_point, span, keeps_disk } =
        scenario.fault_plan.outages[number - 1];
    let how = match crash_point {
        None => "crashes",
        Some(CrashPoint::BetweenEffects) => "crashes in the middle of a step",
        Some(CrashPoint::FailedSave) => "crashes when it saves",
    };
    let disk = if keeps_disk { "with" } else { "without" };
    let (name, span) = (scenario.name(node), Span(span));
    format!("{}  {name} {how} and restarts after {span} {disk} its disk", Timestamp(at))
}

fn power_cut(scenario: &Scenario, number: usize) -> String {
    let PowerCut { at, returns } = &scenario.fault_plan.power_cuts[number - 1];
    let returns = returns.iter().map(|(node, span, keeps_disk)| {
        let disk = if *keeps_disk { "" } else { " without its disk" };
        format!("{} after {}{disk}", scenario.name(*node), Span(*span))
    });
    let returns = returns.collect::<Vec<_>>().join(", ");
    format!("{}  all nodes lose power and restart: {returns}", Timestamp(*at))
}

/// Formats a beginning and a duration.
fn period(since: Time, until: Time) -> String {
    format!("{} for {:<7}", Timestamp(since), Span(until.since(since)).to_string())
}

fn path_text(scenario: &Scenario, path: Path) -> String {
    let end = |node: Option<NodeId>| node.map_or("all", |node| scenario.name(node));
    format!("{} → {}", end(path.from), end(path.to))
}

fn shape(scenario: &Scenario, shape: &Shape) -> String {
    let names = |nodes: &Vec<NodeId>| scenario.names(nodes);
    match shape {
        Shape::Islands(islands) => islands.iter().map(names).collect::<Vec<_>>().join(" | "),
        Shape::Circle(nodes) => format!("only neighbors reach each other in {}", names(nodes)),
    }
}

fn task(node: &NodePlan, number: usize) -> String {
    let plan = &node.plan;
    let begun = plan.from_start.len();
    let (since, (after, task)) = if number <= begun {
        ("start", &plan.from_start[number - 1])
    } else {
        ("group", &plan.from_install[number - begun - 1])
    };
    format!("{since} + {:<8} {}", Span(*after).to_string(), task_text(task))
}

fn task_text(task: &Task) -> String {
    match task {
        Task::Start => "start the group".into(),
        Task::Lock(lock, access, wait, keep) => {
            let verb = if *wait == Wait::Queue { "lock" } else { "try" };
            format!("{verb} {lock}{}, hold it {}", access_text(*access), Span(*keep))
        }
        Task::LockUntil(lock, access, until) => {
            format!("lock {lock}{}, give up after {}", access_text(*access), Span(*until))
        }
        Task::Job(work) => {
            let errand = match Errand::of(*work) {
                Errand::Period => "run the job with the period, if it is due,",
                Errand::Schedule => "run the job with the schedule, if it is due,",
                Errand::Break => "run the job with the schedule, if it is due, with a broken lock",
                Errand::OutOfTurn => "run the job with the schedule out of turn",
                Errand::Pause => "pause the job with the schedule",
            };
            format!("{errand} for {} ms", work.as_millis())
        }
        Task::Send(bytes) => format!("send {bytes} B"),
        Task::Set { topic, bytes: Some(bytes), .. } => format!("set t{topic} to {bytes} B"),
        Task::Set { topic, .. } => format!("remove t{topic}"),
        Task::Publish(bytes) => format!("publish {bytes} B"),
        Task::Late(true) => "become late".into(),
        Task::Late(false) => "become punctual".into(),
        Task::Leave => "leave".into(),
        Task::Nothing => "nothing".into(),
    }
}

fn hold_task(task: &HoldTask) -> String {
    let text = match &task.action {
        HoldAction::Break(lock) => format!("break {lock}"),
        HoldAction::Recall(span) => format!("ask for the return of all holds for {}", Span(*span)),
        HoldAction::Use(usage) => {
            let end = match usage.habit {
                Habit::Releases | Habit::Healthy => "release it",
                Habit::Dies => "die",
                Habit::Detaches => "detach, release it",
            };
            let (ttl, work) = (Span(usage.ttl), Span(usage.work));
            format!(
                "hold {}{} with a ttl of {ttl}, {end} after {work}",
                usage.lock,
                access_text(usage.access)
            )
        }
    };
    format!("group + {:<8} {text}", Span(task.at).to_string())
}

/// Counts the tasks of each kind.
fn summary(scenario: &Scenario, tasks: &[ScenarioPart]) -> String {
    let mut counts = [
        ("start", 0),
        ("lock", 0),
        ("send", 0),
        ("publish", 0),
        ("set", 0),
        ("leave", 0),
        ("late", 0),
    ];
    for ScenarioPart { kind, number } in tasks {
        let Kind::Task(node) = kind else { continue };
        let at = match scenario.nodes[*node].plan.tasks().nth(number - 1) {
            Some(Task::Start) => 0,
            Some(Task::Lock(..) | Task::LockUntil(..) | Task::Job(_)) => 1,
            Some(Task::Send(_)) => 2,
            Some(Task::Publish(_)) => 3,
            Some(Task::Set { .. }) => 4,
            Some(Task::Leave) => 5,
            Some(Task::Late(_)) => 6,
            Some(Task::Nothing) | None => continue,
        };
        counts[at].1 += 1;
    }
    let some = counts.iter().filter(|(_, count)| *count > 0);
    some.map(|(name, count)| format!("{count} × {name}")).collect::<Vec<_>>().join(", ")
}
