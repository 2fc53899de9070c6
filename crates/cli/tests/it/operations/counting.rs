//! Eight processes on three machines count with compare-and-swap while their agents are killed.
//!
//! `COUNT_TO=2000` makes this a long trial.

use crate::harness::{
    Process, all_join, kill_all,
    machines::{Machines, address},
    ms, retry, secs, setting, wait_until,
};
use std::{collections::BTreeSet, thread};

const WORKERS: usize = 8;
/// The agents that are killed together, one round after the other.
const VICTIMS: [&[usize]; 4] = [&[0], &[1], &[2], &[0, 1, 2]];
/// The count grows by at least this much between two kills.
const STEP: u64 = 5;

const CONFIRMED: u64 = 0;
const CONFLICT: u64 = 6;
const UNKNOWN: u64 = 9;
/// These codes say that the agent was away or the time was over, and that the change was not made.
const REFUSED: [u64; 2] = [3, 4];

/// Prints the exit code and the number of each attempt.
const WORKER: &str = r#"
until [ -e ../stop ]; do
    value=$(roundelay get count --output json --timeout 10s) || continue
    count=${value#*\"text\":\"}
    next=$((${count%%\"*} + 1))
    version=${value#*\"version\":\"}

    roundelay set count $next --if-version "${version%%\"*}" --timeout 10s --unknown-exit-code 9 >&2
    echo $? $next
done"#;

struct Attempt {
    code: u64,
    number: u64,
}

#[test]
fn swaps_count_exactly_while_agents_are_killed() {
    let Some(machines) = Machines::new(3) else { return };
    let goal = setting("COUNT_TO", 25);

    let mut agents = [0, 1, 2].map(|index| start_agent(&machines, index));
    machines.run(1, "init --timeout 1m").ok();
    all_join(&mut agents);
    machines.run(1, "set count 0 --if-absent --timeout 1m").ok();

    let start_worker = |index| machines.shell(1 + index % 3, WORKER);
    let mut workers: Vec<Process> = (0..WORKERS).map(start_worker).collect();

    let mut rounds = 0;
    while await_step(&machines) < goal || rounds < VICTIMS.len() {
        restart(&machines, &mut agents, rounds);
        rounds += 1;
    }

    machines.dir.write("stop", "");
    let attempts: Vec<Attempt> = workers.iter_mut().flat_map(attempts_of).collect();
    check(&attempts, count(&machines), rounds);
}

fn start_agent(machines: &Machines, index: usize) -> Process {
    let machine = index + 1;
    let join = if index == 0 { String::new() } else { format!("--join {}", address(1)) };
    let place = format!("--name web{machine} --listen {} {join}", address(machine));

    let files = format!("--group-key group.key --data-dir data{machine}");
    machines.spawn(machine, &format!("agent --output json {place} {files}"))
}

/// Kills the victims of a round, and starts them again.
fn restart(machines: &Machines, agents: &mut [Process; 3], round: usize) {
    let victims = VICTIMS[round % VICTIMS.len()];
    kill_all(victims.iter().map(|index| &agents[*index]));
    for &index in victims {
        agents[index].exit_code();
    }

    // The others continue without an agent that stays away for this long.
    thread::sleep(if round.is_multiple_of(3) { secs(2) } else { ms(0) });
    for &index in victims {
        agents[index] = start_agent(machines, index);
    }
    all_join(agents);
}

fn count(machines: &Machines) -> u64 {
    retry("the count", || machines.run(1, "get count --timeout 10s").stdout.trim().parse().ok())
}

/// Waits until the count has grown by a step, and returns it.
fn await_step(machines: &Machines) -> u64 {
    let next = count(machines) + STEP;
    wait_until("a higher count", || count(machines) >= next);
    next
}

fn attempts_of(worker: &mut Process) -> Vec<Attempt> {
    let parse = |line: &str| {
        let (code, number) = line.split_once(' ').unwrap();
        Attempt { code: code.parse().unwrap(), number: number.parse().unwrap() }
    };
    worker.finish().ok().lines().map(parse).collect()
}

/// Each number up to the count has exactly one confirmed attempt, or else one with an unknown outcome.
fn check(attempts: &[Attempt], count: u64, rounds: usize) {
    let mut confirmed = BTreeSet::new();
    let mut unknown = BTreeSet::new();
    let mut conflicts = 0;

    for &Attempt { code, number } in attempts {
        match code {
            CONFIRMED => assert!(confirmed.insert(number), "two swaps have counted to {number}"),
            UNKNOWN => _ = unknown.insert(number),
            CONFLICT => conflicts += 1,
            _ => assert!(REFUSED.contains(&code), "the swap to {number} has ended with {code}"),
        }
    }
    let sure = confirmed.len() as u64;
    println!(
        "{count} after {rounds} kills: {sure} confirmed, {conflicts} conflicts, unknown {unknown:?}"
    );

    assert!(confirmed.last() <= Some(&count), "the count has fallen to {count}");
    for number in 1..=count {
        let is_reported = confirmed.contains(&number) || unknown.contains(&number);
        assert!(
            is_reported,
            "a swap to {number} has taken effect, but all have reported a failure"
        );
    }
    assert!(2 * sure > count && conflicts > 0, "too few swaps have raced and succeeded");
}
