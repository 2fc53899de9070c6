//! The fault plan of a scenario: the faults of the network and the machines.

use crate::{
    dice::{Dice, ms},
    network::{Bandwidth, Bursts, Cut, Jam, Network, Partition, Path, Rule, Shape, Slowness},
    sim::CrashPoint,
};
use core::time::Duration;
use roundelay_core::{id::NodeId, stack::Message, time::Time};

/// The faults of a run.
#[derive(Clone, Debug, Default)]
pub struct FaultPlan {
    /// The shortest and the longest delay of a message.
    pub latency: (Duration, Duration),
    /// The bandwidth of each machine, if it is limited.
    pub bandwidth: Option<Bandwidth>,
    /// The number of lost messages per thousand.
    pub(crate) loss: u32,
    /// The number of duplicated messages per thousand.
    pub duplication: u32,
    /// The number of delayed messages per thousand, and the longest delay.
    pub(crate) straggling: (u32, Duration),
    pub(crate) bursts: Option<Bursts>,
    /// Interrupted links, in the order of time for each link.
    pub(crate) blackouts: Vec<Blackout>,
    pub(crate) splits: Vec<Split>,
    pub(crate) jams: Vec<Jam>,
    pub(crate) slow: Vec<Slowness>,
    pub(crate) pauses: Vec<Pause>,
    /// Crashes with restarts. A node in a crash loop has many.
    pub outages: Vec<Outage>,
    pub(crate) power_cuts: Vec<PowerCut>,
    /// Whether an operator uses `force` during partitions, at the end of the run.
    pub forces: bool,
    /// Whether an operator restores backups during partitions, at the end of the run.
    pub restores: bool,
    /// Whether the run ends with one failure at a time, which healthy holders must outlast.
    pub drills: bool,
}

/// An interrupted link, and the reports that its sender gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Blackout {
    pub(crate) cut: Cut,
    /// When the sender learns that the link is down, if at all.
    pub(crate) reported_down: Option<Time>,
    /// When the sender learns that the link is up again. It always does after `reported_down`.
    pub(crate) reported_up: Option<Time>,
}

/// A partition, and the reports that the nodes get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Split {
    pub(crate) partition: Partition,
    /// The delay of the reports that links are down and up again, if there are any.
    pub(crate) report_delay: Option<Duration>,
}

/// A suspended node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pause {
    pub(crate) node: NodeId,
    pub(crate) at: Time,
    pub(crate) span: Duration,
}

/// A crash with a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage {
    /// The node.
    pub node: NodeId,
    /// The earliest time of the crash.
    pub at: Time,
    /// Lets the node crash within a step, at the next opportunity. With `None`, it crashes between
    /// two steps.
    pub crash_point: Option<CrashPoint>,
    /// The time until the restart.
    pub span: Duration,
    /// Whether the node keeps its disk, or restarts on a new machine.
    pub keeps_disk: bool,
}

/// A power cut that affects all running nodes. They restart at different times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PowerCut {
    pub(crate) at: Time,
    /// For each node, the time until its restart, and whether it keeps its disk.
    pub(crate) returns: Vec<(NodeId, Duration, bool)>,
}

impl FaultPlan {
    /// Draws the faults for a period of this length. At most `crashes_max` nodes may crash.
    pub(super) fn draw(
        dice: &mut Dice,
        nodes: &[NodeId],
        fault_time: Duration,
        crashes_max: usize,
    ) -> Self {
        let fastest = dice.pick(&[50, 500, 5_000]);
        let spread = dice.pick(&[0, 200, 5_000, 40_000]);
        let micros = Duration::from_micros;
        let mut fault_plan = Self {
            latency: (micros(fastest), micros(fastest + spread)),
            loss: dice.pick(&[0, 0, 10, 50, 100, 300]),
            duplication: dice.pick(&[0, 0, 20, 100, 300]),
            straggling: (dice.pick(&[0, 0, 10, 100]), dice.pick(&[ms(20), ms(300), ms(2000)])),
            ..Self::default()
        };
        if dice.chance(600) {
            fault_plan.draw_blackouts(dice, nodes, fault_time);
        }
        if dice.chance(400) {
            fault_plan.draw_pauses(dice, nodes, fault_time);
        }
        if crashes_max > 0 && dice.chance(700) {
            fault_plan.draw_outages(dice, nodes, fault_time, crashes_max);
        }
        if dice.chance(200) {
            // Anything from rare, long bursts to frequent, short ones.
            fault_plan.bursts = Some(Bursts {
                begin: dice.pick(&[2, 10, 50]),
                end: dice.pick(&[20, 100, 300]),
                loss: dice.pick(&[500, 900, 1000]),
            });
        }
        if dice.chance(200) && nodes.len() > 1 {
            fault_plan.draw_splits(dice, nodes, fault_time);
        }
        if dice.chance(300) {
            fault_plan.draw_jams(dice, nodes, fault_time);
        }
        if dice.chance(250) {
            fault_plan.draw_slow(dice, nodes, fault_time);
        }
        fault_plan
    }

    /// Adds the faults to the rules of a network.
    pub(crate) fn apply(&self, network: &mut Network<Message>) {
        network.latency = self.latency;
        // The bandwidth comes first, because the other faults happen after a message has left.
        network.add(self.bandwidth.map(|it| Rule::bandwidth(it, 2 * self.latency.1)));
        network.add((self.loss > 0).then(|| Rule::loss(self.loss)));
        network.add(self.bursts.map(Rule::bursts));
        network.add(self.blackouts.iter().map(|blackout| Rule::cut(blackout.cut)));
        network.add(self.splits.iter().map(|split| Rule::partition(split.partition.clone())));
        network.add((self.duplication > 0).then(|| Rule::duplication(self.duplication)));
        network.add((self.straggling.0 > 0).then(|| Rule::straggling(self.straggling)));
        network.add(self.slow.iter().copied().map(Rule::slowness));
        // Jams come last, so that no other rule delays the messages that they release.
        network.add(self.jams.iter().copied().map(Rule::jam));
    }

    /// Limits the bandwidth in some runs.
    pub(super) fn draw_bandwidth(&mut self, dice: &mut Dice) {
        let bytes_per_s = dice.pick(&[5_000, 30_000, 300_000]);
        let wait_max = dice.pick(&[ms(200), ms(2000)]);
        self.bandwidth = dice.chance(150).then_some(Bandwidth { bytes_per_s, wait_max });
    }

    /// Draws one or two power cuts. The second one may happen while nodes restart.
    pub(super) fn draw_power_cuts(&mut self, dice: &mut Dice, nodes: &[NodeId], time: Duration) {
        let disks_are_lost = dice.chance(250);
        for _ in 0..dice.between(1, 2) {
            let at = Time::ZERO + dice.up_to(time);
            let longest = dice.pick(&[ms(20), ms(1000), ms(6000)]);
            let mut draw = |node: &NodeId| {
                let span = dice.span(ms(1), longest);
                (*node, span, !(disks_are_lost && dice.chance(300)))
            };
            let returns = nodes.iter().map(&mut draw).collect();
            self.power_cuts.push(PowerCut { at, returns });
        }
    }

    /// Adds a crash loop to some runs: one node crashes at intervals, and a supervisor restarts it.
    pub(super) fn draw_crash_loop(&mut self, dice: &mut Dice, nodes: &[NodeId], time: Duration) {
        if !dice.chance(100) {
            return;
        }
        let (node, keeps_disk) = (dice.pick(nodes), dice.chance(800));
        let period = dice.span(ms(200), time / 2);
        let span = dice.pick(&[ms(1), ms(100), period / 2]);
        let times = (1..).map(|count| period * count).take_while(|at| *at < time);
        let crash = |at| Outage { node, at: Time::ZERO + at, crash_point: None, span, keeps_disk };
        self.outages.extend(times.map(crash));
    }

    /// Lets the network of one machine fade in some runs: it loses its peers one after the other, until the faults end.
    pub(super) fn draw_fading(&mut self, dice: &mut Dice, nodes: &[NodeId], time: Duration) {
        if !dice.chance(200) {
            return;
        }

        let sick = dice.pick(nodes);
        let until = Time::ZERO + time;
        for peer in nodes.iter().copied().filter(|peer| *peer != sick) {
            let since = Time::ZERO + dice.span(time / 4, time);
            let cuts =
                [(sick, peer), (peer, sick)].map(|(from, to)| Cut { from, to, since, until });
            let silent = |cut| Blackout { cut, reported_down: None, reported_up: None };
            self.blackouts.extend(cuts.map(silent));
        }
    }

    /// Gives one or two machines a processor quota in some runs: they stall briefly, again and again.
    pub(super) fn draw_quotas(&mut self, dice: &mut Dice, nodes: &[NodeId], time: Duration) {
        for _ in 0..dice.pick(&[0, 0, 0, 1, 1, 2]) {
            let node = dice.pick(nodes);
            let span = dice.pick(&[ms(200), ms(400), ms(1000)]);

            let times = (1..).map(|count| span * count * 5 / 4).take_while(|at| *at + span < time);
            self.pauses.extend(times.map(|at| Pause { node, at: Time::ZERO + at, span }));
        }
    }

    /// Makes every message unreliable: it may be lost, duplicated or late.
    pub(super) fn worsen(&mut self) {
        self.loss = 300;
        self.duplication = 300;
        self.straggling = (300, ms(300));
    }

    /// Interrupts the link from `node` to `peer` for a while after the group has begun, and reports
    /// that. Returns how long the faults must last.
    pub(super) fn cut_off(
        &mut self,
        dice: &mut Dice,
        node: NodeId,
        peer: NodeId,
        fault_time: Duration,
    ) -> Duration {
        let since = Time::ZERO + dice.span(ms(1000), fault_time);
        let until = since + ms(3500);
        let cut = Cut { from: node, to: peer, since, until };
        let reported_down = Some(since + dice.up_to(ms(300)));
        let reported_up = Some(until + dice.up_to(ms(200)));
        self.blackouts.push(Blackout { cut, reported_down, reported_up });
        fault_time.max(until.since(Time::ZERO))
    }

    /// Splits the network until each half considers the other dead. Returns how long the faults
    /// must last.
    pub(super) fn split_for_long(
        &mut self,
        dice: &mut Dice,
        nodes: &[NodeId],
        fault_time: Duration,
    ) -> Duration {
        let nodes = dice.shuffled(nodes.iter().copied());
        let (one, other) = nodes.split_at(nodes.len() / 2);
        let shape = Shape::Islands(vec![one.to_vec(), other.to_vec()]);
        let since = Time::ZERO + dice.span(ms(1000), fault_time);
        let until = since + ms(9000);
        let report_delay = Some(dice.up_to(ms(300)));
        self.splits.push(Split { partition: Partition { shape, since, until }, report_delay });
        fault_time.max(until.since(Time::ZERO))
    }

    fn draw_blackouts(&mut self, dice: &mut Dice, nodes: &[NodeId], fault_time: Duration) {
        let one_way = dice.chance(300);
        // Either single links are interrupted, or those between one set of nodes and the rest.
        let island: Vec<bool> = nodes.iter().map(|_| dice.chance(400)).collect();
        let islands = dice.chance(400);
        let likely = dice.pick(&[100, 300, 600]);
        for (a, from) in nodes.iter().enumerate() {
            for (b, to) in nodes.iter().enumerate().filter(|(b, _)| *b != a) {
                let hit = if islands { island[a] != island[b] } else { dice.chance(likely) };
                if hit && (a < b || !one_way) {
                    self.draw_blackout(dice, *from, *to, fault_time);
                }
            }
        }
    }

    /// Draws one to three interruptions of one link.
    fn draw_blackout(&mut self, dice: &mut Dice, from: NodeId, to: NodeId, fault_time: Duration) {
        let mut at = Time::ZERO + dice.up_to(fault_time);
        for _ in 0..dice.between(1, 3) {
            let until = at + dice.span(ms(5), fault_time / 2);
            let cut = Cut { from, to, since: at, until };
            let reported_down = dice.chance(600).then(|| (at + dice.up_to(ms(300))).min(until));
            let is_reported = reported_down.is_some() || dice.chance(500);
            let reported_up = is_reported.then(|| until + dice.up_to(ms(200)));
            self.blackouts.push(Blackout { cut, reported_down, reported_up });
            at = reported_up.unwrap_or(until) + dice.span(ms(1), fault_time / 2);
            if at >= Time::ZERO + fault_time {
                break;
            }
        }
    }

    /// Draws one or two partitions that affect all nodes at once.
    fn draw_splits(&mut self, dice: &mut Dice, nodes: &[NodeId], fault_time: Duration) {
        for _ in 0..dice.between(1, 2) {
            let nodes = dice.shuffled(nodes.iter().copied());
            let shape = if dice.chance(500) {
                Shape::Circle(nodes)
            } else {
                let many = dice.between(1, nodes.len() as u64 - 1) as usize;
                let (one, other) = nodes.split_at(many);
                Shape::Islands(vec![one.to_vec(), other.to_vec()])
            };
            let (since, until) = draw_period(dice, fault_time);
            let report_delay = dice.chance(600).then(|| dice.up_to(ms(300)));
            self.splits.push(Split { partition: Partition { shape, since, until }, report_delay });
        }
    }

    fn draw_jams(&mut self, dice: &mut Dice, nodes: &[NodeId], fault_time: Duration) {
        for _ in 0..dice.between(1, 4) {
            let path = draw_path(dice, nodes);
            let shuffled = dice.chance(500);
            let (since, until) = draw_period(dice, fault_time);
            self.jams.push(Jam { path, shuffled, since, until });
        }
    }

    fn draw_slow(&mut self, dice: &mut Dice, nodes: &[NodeId], fault_time: Duration) {
        for _ in 0..dice.between(1, 3) {
            let path = draw_path(dice, nodes);
            let min = dice.pick(&[ms(10), ms(100), ms(1000)]);
            let max = min + dice.up_to(min);
            let (since, until) = draw_period(dice, fault_time);
            self.slow.push(Slowness { path, min, max, since, until });
        }
    }

    fn draw_pauses(&mut self, dice: &mut Dice, nodes: &[NodeId], fault_time: Duration) {
        for _ in 0..dice.between(1, 4) {
            let at = Time::ZERO + dice.up_to(fault_time);
            // The longest pause exceeds every timeout.
            let span = dice.pick(&[ms(50), ms(500), ms(3000), ms(12_000)]);
            self.pauses.push(Pause { node: dice.pick(nodes), at, span });
        }
    }

    fn draw_outages(
        &mut self,
        dice: &mut Dice,
        nodes: &[NodeId],
        fault_time: Duration,
        crashes_max: usize,
    ) {
        let nodes = dice.shuffled(nodes.iter().copied());
        let crashes = dice.between(1, crashes_max as u64) as usize;
        // A group that loses no disk has no excuse for a standstill.
        let kept = dice.pick(&[1000, 700]);
        for node in nodes.into_iter().take(crashes) {
            let (between, failed_save) =
                (Some(CrashPoint::BetweenEffects), Some(CrashPoint::FailedSave));
            let crash_point = dice.pick(&[None, None, between, failed_save]);
            // Most records are saved early in a run.
            let is_early = crash_point == failed_save && dice.chance(500);
            let at = if is_early { Time::ZERO } else { Time::ZERO + dice.up_to(fault_time) };
            let (span, keeps_disk) = (dice.span(ms(1), fault_time), dice.chance(kept));
            self.outages.push(Outage { node, at, crash_point, span, keeps_disk });
        }
    }
}

/// Draws a link, or all links from or to one node.
fn draw_path(dice: &mut Dice, nodes: &[NodeId]) -> Path {
    let (one, other) = (dice.pick(nodes), dice.pick(nodes));
    match dice.below(4) {
        0 => Path { from: Some(one), to: None },
        1 => Path { from: None, to: Some(one) },
        _ => Path { from: Some(one), to: Some(other) },
    }
}

fn draw_period(dice: &mut Dice, fault_time: Duration) -> (Time, Time) {
    let since = Time::ZERO + dice.up_to(fault_time);
    (since, since + dice.span(ms(5), fault_time / 2))
}
