//! Large messages on slow links with long round trips, with the default settings of the runtime.

use core::time::Duration;
use roundelay_core::{
    NodeId, change, detector,
    multicast::{self, Body},
    protocol::Input,
    stack::{Event, Message, Stack},
    time::Time,
    tokenring::{self, Access, LockName, Mode, Wait},
};
use roundelay_sim::{
    Scenario, Step, attempt,
    scenario::{Bandwidth, FaultPlan, Outage, Protocols, Selection},
    work::{Plan, Task},
};

const SEEDS: u64 = 8;
/// One copy of such a message takes ten seconds.
const LARGE: usize = 1_000_000;
const BYTES_PER_S: u32 = 100_000;
const ONE_WAY: Duration = ms(120);

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Returns groups without faults and tasks. Each keeps this many messages for newcomers.
fn groups(nodes: usize, history_messages_max: usize) -> impl Iterator<Item = Scenario> {
    let protocols = Protocols { lock: true, order: true, gossip: false };
    let all =
        (0..).map(move |seed| Scenario::with(seed, Selection { protocols, nodes: Some(nodes) }));
    let suits = move |it: &Scenario| {
        it.group_can_start() && it.protocols == protocols && it.mode == Mode::Rest && !it.all_leave
    };

    all.filter(suits).take(SEEDS as usize).map(move |mut scenario| {
        scenario.fault_time = secs(100);
        scenario.fault_plan = FaultPlan::default();
        scenario.fault_plan.latency = (ONE_WAY, ONE_WAY);
        scenario.fault_plan.bandwidth =
            Some(Bandwidth { bytes_per_s: BYTES_PER_S, wait_max: secs(100) });

        for node in &mut scenario.nodes {
            let starts = node.plan.tasks().any(|task| *task == Task::Start);
            let from_start = starts.then_some((ms(100), Task::Start)).into_iter().collect();
            (node.start, node.plan) = (Time::ZERO, Plan { from_start, ..Plan::default() });
            node.config.detector = detector::Config { heartbeat: secs(1), suspect_min: secs(3) };

            let group = node.config.group.as_mut().unwrap();
            group.founding.lease = secs(5);
            let (grace, patience, repeat) = (ms(100), secs(3), ms(200));
            group.change = change::Config {
                grace,
                patience,
                repeat,
                evict_slow: None,
                ..group.change.clone()
            };
            group.order = Some(multicast::Config {
                message_bytes_max: 16 << 20,
                fragment_bytes: 60 << 10,
                unstable_bytes_max: 32 << 20,
                unread_bytes_max: 16 << 20,
                history_messages_max,
                history_bytes_max: 64 << 20,
                heartbeat: ms(100),
                repeat,
                durable: false,
                snapshots: false,
                ..group.order.clone().unwrap()
            });
        }
        scenario
    })
}

/// Crashes a node, and restarts it without its messages.
fn crash(scenario: &mut Scenario, node: usize, at: Duration, span: Duration) -> NodeId {
    let (node, at) = (scenario.nodes[node].id(), Time::ZERO + at);
    scenario.fault_plan.outages.push(Outage {
        node,
        at,
        crash_point: None,
        span,
        keeps_disk: true,
    });
    node
}

fn run(scenario: &Scenario, mut watch: impl FnMut(&Step<'_, Stack>)) {
    if let Err(failure) = attempt(scenario, &mut watch) {
        panic!("seed {}: {failure}", scenario.seed);
    }
}

/// Returns the bytes of ordered messages that arrive in this step.
fn arriving_bytes(step: &Step<'_, Stack>) -> usize {
    let Input::Message { message: Message::Order(message), .. } = &step.input else { return 0 };
    match &message.body {
        Body::Data { payload, .. } | Body::Fetched { payload, .. } => payload.len(),
        Body::Lesson { deliveries, .. } => deliveries.iter().map(|it| it.payload.len()).sum(),
        _ => 0,
    }
}

#[test]
fn large_message_is_sent_once() {
    for mut scenario in groups(3, 100) {
        scenario.nodes[0].plan.from_install.push((secs(1), Task::Send(LARGE)));

        let mut bytes = 0;
        run(&scenario, |step| bytes += arriving_bytes(step));
        assert_eq!(bytes, 2 * LARGE, "seed {}", scenario.seed);
    }
}

#[test]
fn holders_keep_their_locks_if_a_member_fails_during_a_transfer() {
    for (mut scenario, span) in groups(3, 100).zip([ms(50), secs(60)].into_iter().cycle()) {
        scenario.nodes[0].plan.from_install.push((secs(1), Task::Send(LARGE)));
        for (node, name) in scenario.nodes.iter_mut().zip(["one", "two"]) {
            let name = LockName::new(name).unwrap();
            let hold = Task::Lock(name, Access::Exclusive, Wait::Queue, secs(50));
            node.plan.from_install.push((Duration::ZERO, hold));
        }
        let crashed = crash(&mut scenario, 2, secs(8), span);

        run(&scenario, |step| {
            let is_loss =
                |event: &Event| matches!(event, Event::Lock(tokenring::Event::Lost { .. }));
            let has_lost = step.node != crashed && step.events().any(is_loss);
            assert!(!has_lost, "seed {}: a lock is lost at {:?}", scenario.seed, step.time);
        });
    }
}

/// The view change begins before any member knows that the transfer is slow.
#[test]
fn large_message_of_a_cut_is_fetched_once() {
    let mut fetching_runs = 0;
    for (mut scenario, step) in groups(4, 100).zip(0..) {
        scenario.nodes[0].plan.from_install.push((secs(5), Task::Send(LARGE)));
        scenario.nodes[3].plan.from_install.push((ms(4700 + 50 * step), Task::Leave));

        let mut fetched = 0;
        run(&scenario, |step| {
            if let Input::Message { message: Message::Order(message), .. } = &step.input
                && let Body::Fetched { payload, .. } = &message.body
            {
                fetched += payload.len();
            }
        });
        assert!(fetched <= 3 * LARGE, "seed {}: {fetched}", scenario.seed);
        fetching_runs += u64::from(fetched > 0);
    }
    assert!(fetching_runs >= SEEDS / 4, "only {fetching_runs} runs have fetched the message");
}

#[test]
fn newcomer_gets_large_messages_from_one_source() {
    for mut scenario in groups(5, 100) {
        let sends = [1, 2, 3].map(|at| (secs(at), Task::Send(LARGE / 4)));
        scenario.nodes[0].plan.from_install.extend(sends);
        let newcomer = crash(&mut scenario, 4, secs(50), secs(10));

        let mut bytes = 0;
        run(&scenario, |step| {
            if step.node == newcomer && step.time > Time::ZERO + secs(60) {
                bytes += arriving_bytes(step);
            }
        });
        // It asks several sources until the first one answers, and again when it has joined.
        assert!(bytes <= 7 * LARGE / 4, "seed {}: {bytes}", scenario.seed);
    }
}

#[test]
fn distant_newcomer_skips_the_messages_that_nobody_keeps() {
    for mut scenario in groups(3, 1) {
        scenario.nodes[0].plan.from_install.extend([1, 2, 3].map(|at| (secs(at), Task::Send(10))));
        let newcomer = crash(&mut scenario, 2, secs(20), secs(10));

        let mut missed = Vec::new();
        let mut delivered = Vec::new();
        run(&scenario, |step| {
            let has_restarted = step.node == newcomer && step.time >= Time::ZERO + secs(30);
            for event in step.events().filter(|_| has_restarted) {
                match event {
                    Event::Order(multicast::Event::Missed { from, to }) => {
                        missed.push((*from, *to));
                    }
                    Event::Order(multicast::Event::Delivered(it)) => delivered.push(it.position),
                    _ => {}
                }
            }
        });

        // Each member keeps only the last of the three messages.
        assert_eq!(missed, [(1, 2)], "seed {}", scenario.seed);
        assert_eq!(delivered.first(), Some(&3), "seed {}", scenario.seed);
    }
}
