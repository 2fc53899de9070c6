//! Agents that join a group through the address of any member: real processes, each with a loopback
//! address that stands for a machine.

use crate::process::{Dir, Process, SOON, all_leave, free_ports, run};
use serde_json::Value;
use std::{
    env, fs,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

/// The addresses in the README.
const MACHINES: [&str; 3] = ["10.0.0.4", "10.0.0.5", "10.0.0.6"];

/// Three simulated machines.
struct Machines {
    dir: Dir,
    ports: [u16; 3],
}

impl Machines {
    fn new() -> Self {
        Self { dir: Dir::new(), ports: free_ports() }
    }

    /// The address of a machine for other agents.
    fn address(&self, machine: usize) -> String {
        format!("127.0.0.{}:{}", machine + 1, self.ports[machine])
    }

    /// The address of a machine for local programs.
    fn agent(&self, machine: usize) -> String {
        format!("127.0.0.1:{}", self.ports[machine])
    }

    /// Starts an agent with a command line from the README.
    fn start(&self, line: &str) -> Process {
        let mut line = line.to_owned();
        for (machine, address) in MACHINES.iter().enumerate() {
            line = line.replace(address, &self.address(machine));
        }
        let words = line.split_whitespace().take_while(|word| *word != "#").skip(1);
        let args: Vec<&str> = words.chain(["--output", "json"]).collect();
        let mut agent = Process::start(&self.dir, &args);
        agent.wait_for("ready");
        agent
    }

    /// The output of `roundelay members` on a machine.
    fn members(&self, machine: usize) -> Value {
        let args = ["members", "--output", "json", "--agent", &self.agent(machine)];
        serde_json::from_str(&run(&self.dir, &args, "").stdout).unwrap()
    }
}

/// Waits for a view with exactly these members.
fn wait_view(agent: &mut Process, members: &[&str]) {
    agent.read_until(&format!("a view of {members:?}"), |agent| {
        let views = agent.all("view");
        views.last().is_some_and(|view| {
            let names = view["members"].as_array().unwrap();
            let mut names: Vec<&str> = names.iter().map(|name| name.as_str().unwrap()).collect();
            names.sort_unstable();
            names == members
        })
    });
}

/// Waits until all agents have such a view.
fn wait_views(agents: &mut [Process], members: &[&str]) {
    for agent in agents {
        wait_view(agent, members);
    }
}

fn signal_all(agents: &[Process], name: &str) {
    for agent in agents {
        agent.signal(name);
    }
}

const ALL: [&str; 3] = ["web1", "web2", "web3"];

/// Runs the quick start of the README with all agents on one machine.
#[test]
fn three_machines_form_a_group() {
    let readme = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../README.md");
    let readme = fs::read_to_string(readme).unwrap();
    let lines = |start| readme.lines().filter(move |line| line.starts_with(start));
    let settings = "export ROUNDELAY_GROUP_KEY=group.key ROUNDELAY_DATA_DIR=state ";
    assert_eq!(lines(settings).count(), 1);
    // Here the machines share a directory.
    let walk = lines("roundelay agent --name web").filter(|line| line.contains("--listen 10."));
    let typed = walk.zip(ALL).map(|(line, name)| {
        let line = line.split('#').next().unwrap();
        format!("{line} --group-key group.key --data-dir {name}")
    });
    let typed: Vec<String> = typed.collect();
    assert_eq!(typed.len(), 3, "{typed:?}");
    let lock = lines("roundelay lock nightly -- ").next().unwrap();

    let machines = Machines::new();
    assert!(readme.lines().any(|line| line.starts_with("roundelay key generate ")));
    assert_eq!(run(&machines.dir, &["key", "generate"], "").code, Some(0));
    let begun = Instant::now();
    let mut agents: Vec<Process> = typed.iter().map(|line| machines.start(line)).collect();
    wait_views(&mut agents, &ALL);
    println!("{:?} from nothing to a group of three", begun.elapsed());

    let script = machines.dir.write("backup.sh", "#!/bin/sh\necho $ROUNDELAY_FENCE >> backups\n");
    assert!(Command::new("chmod").arg("+x").arg(script).status().unwrap().success());
    let program = Path::new(env!("CARGO_BIN_EXE_roundelay")).parent().unwrap().display();
    let path = format!("{program}:{}", env::var("PATH").unwrap());
    for machine in 0..3 {
        let mut shell = Command::new("sh");
        shell.args(["-c", lock]).current_dir(machines.dir.path());
        shell.env("PATH", &path).env("ROUNDELAY_AGENT", machines.agent(machine));
        assert!(shell.status().unwrap().success(), "at {machine}");
    }
    let backups = fs::read_to_string(machines.dir.path().join("backups")).unwrap();
    let fences: Vec<u64> = backups.lines().map(|fence| fence.parse().unwrap()).collect();
    assert!(fences.len() == 3 && fences.is_sorted(), "{fences:?}");

    // Each agent knows the names and addresses of all others.
    let peers = agents.iter().flat_map(|agent| agent.all("peer"));
    assert!(peers.clone().all(|peer| ALL.contains(&peer["name"].as_str().unwrap())));
    let members = machines.members(2);
    for (machine, name) in ALL.iter().enumerate() {
        let member = &members["members"][machine];
        assert_eq!(member["name"], *name, "{members}");
        assert_eq!(member["address"], machines.address(machine), "{members}");
        assert_eq!((&member["role"], &member["state"]), (&"member".into(), &"up".into()));
    }

    // The member that all others joined through dies and is restarted with the same command.
    agents[0].signal("KILL");
    wait_views(&mut agents[1..], &ALL[1..]);
    agents[0] = machines.start(&typed[0]);
    wait_views(&mut agents, &ALL);

    // A member that leaves makes room for another one.
    let left = run(&machines.dir, &["leave", "--agent", &machines.agent(1)], "");
    assert_eq!(left.code, Some(0), "{}", left.stderr);
    wait_view(&mut agents[0], &["web1", "web3"]);
    agents[0].signal("TERM");
    agents[2].signal("TERM");
    all_leave(&mut agents);
}

#[test]
fn killed_group_reassembles() {
    let machines = Machines::new();
    let line = |machine: usize, more: &str| {
        let (name, address) = (ALL[machine], MACHINES[machine]);
        format!("roundelay agent --name {name} --listen {address} --data-dir {name} {more}")
    };
    let joins = ["", "--join 10.0.0.4", "--join 10.0.0.5"];
    let mut agents = Vec::new();
    for (machine, join) in joins.iter().enumerate() {
        agents.push(machines.start(&line(machine, join)));
    }
    wait_views(&mut agents, &ALL);
    signal_all(&agents, "KILL");
    for agent in &mut agents {
        agent.wait_end(SOON);
    }
    // No agent is told the address of another one, and the first member starts last.
    let mut agents: Vec<Process> =
        [2, 1, 0].iter().map(|machine| machines.start(&line(*machine, ""))).collect();
    for agent in &mut agents {
        wait_view(agent, &ALL);
        let view = agent.all("view").last().unwrap()["number"].as_u64().unwrap();
        assert!(view > 3, "it is another group: view {view}");
    }
    signal_all(&agents, "TERM");
    all_leave(&mut agents);
}

/// Without a data directory, the agent cannot know that a group exists and creates another one.
/// That group must not grant locks that are held in the first one.
#[test]
fn first_member_rejoins_without_disk() {
    forget_and_find("KILL");
}

#[test]
fn former_member_rejoins() {
    forget_and_find("TERM");
}

fn forget_and_find(signal: &str) {
    let machines = Machines::new();
    let lines = [
        "roundelay agent --name web1 --listen 10.0.0.4",
        "roundelay agent --name web2 --listen 10.0.0.5 --join 10.0.0.4",
        "roundelay agent --name web3 --listen 10.0.0.6 --join 10.0.0.4",
    ];
    let mut agents = lines.map(|line| machines.start(line));
    wait_views(&mut agents, &ALL);
    let lock = |machine: usize, then: &str| {
        let mut lock = Command::new(env!("CARGO_BIN_EXE_roundelay"));
        lock.args(["lock", "nightly", "--agent", &machines.agent(machine), "--", "sh", "-c", then]);
        lock.current_dir(machines.dir.path()).spawn().unwrap()
    };
    let mut holder = lock(1, "touch held; sleep 6; echo first >> done");
    let begun = Instant::now();
    while !machines.dir.path().join("held").exists() {
        assert!(begun.elapsed() < SOON, "nobody gets the lock");
        std::thread::sleep(Duration::from_millis(10));
    }
    agents[0].signal(signal);
    wait_views(&mut agents[1..], &ALL[1..]);
    agents[0].wait_end(SOON);
    // A new data directory changes nothing: the second group must not be stored there.
    agents[0] = machines.start(&format!("{} --data-dir new", lines[0]));
    let mut next = lock(0, "echo second >> done");
    agents[0].wait_for("ready");
    wait_views(&mut agents, &ALL);
    let mut again = lock(0, "echo second >> done");
    for child in [&mut holder, &mut again] {
        assert!(child.wait().unwrap().success());
    }
    // Its agent has exited meanwhile, or it has reached the new one.
    next.wait().unwrap();
    let done = fs::read_to_string(machines.dir.path().join("done")).unwrap();
    assert!(done.starts_with("first\nsecond\n"), "{done}");
    signal_all(&agents, "TERM");
    all_leave(&mut agents);
}

#[test]
fn failed_join_is_explained() {
    let machines = Machines::new();
    // Without any member in reach, the agent does not create a group of its own.
    let mut second =
        machines.start("roundelay agent --name web2 --listen 10.0.0.5 --join 10.0.0.4");
    second.listen(Duration::from_millis(1500));
    assert!(second.all("view").is_empty());
    let mut first = machines.start("roundelay agent --name web1 --listen 10.0.0.4");
    wait_view(&mut second, &ALL[..2]);

    // The name is taken.
    let mut other = machines.start("roundelay agent --name web2 --listen 10.0.0.6 --join 10.0.0.4");
    other.listen(Duration::from_millis(1500));
    assert!(other.all("view").is_empty());
    other.signal("TERM");
    all_leave([&mut other]);
    let told = other.rest();
    assert!(told.contains("the name web2 is already used by the node at 127.0.0.2:"), "{told}");
    first.drain();
    wait_view(&mut first, &ALL[..2]);

    // Members of another group are refused, whichever side connects.
    let data = "--data-dir third";
    let founds = format!("roundelay agent --name web3 --listen 10.0.0.6 {data}");
    let mut third = machines.start(&founds);
    wait_view(&mut third, &ALL[2..]);
    third.signal("KILL");
    third.wait_end(SOON);
    let mut third = machines.start(&format!("{founds} --join 10.0.0.4"));
    third.listen(Duration::from_millis(1500));
    third.signal("TERM");
    all_leave([&mut third]);
    let told = third.rest();
    assert!(told.contains("belongs to a different group"), "{told}");
    first.drain();
    wait_view(&mut first, &ALL[..2]);
    first.signal("TERM");
    second.signal("TERM");
    all_leave([&mut first, &mut second]);
}

/// For example a member behind a router: nothing listens at its apparent address.
#[test]
fn unreachable_address_can_join() {
    let machines = Machines::new();
    let begin = "roundelay agent --name web1 --listen 10.0.0.4";
    let mut agents = vec![machines.start(begin)];
    for (name, more) in [("web2", ""), ("web3", "--advertise 127.0.0.1:1")] {
        let listen = MACHINES[agents.len()];
        agents.push(machines.start(&format!(
            "roundelay agent --name {name} --listen {listen} --join 10.0.0.4 {more}"
        )));
    }
    wait_views(&mut agents, &ALL);
    for machine in [2, 0, 1] {
        let args = ["lock", "nightly", "--agent", &machines.agent(machine), "--", "true"];
        assert_eq!(run(&machines.dir, &args, "").code, Some(0));
    }
    signal_all(&agents, "TERM");
    all_leave(&mut agents);
}
