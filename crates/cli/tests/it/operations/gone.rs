//! Agents that never return, that are refused, or that return with their history.

use super::Pair;
use crate::process::{Dir, Ended, Process, SOON, all_leave, free_ports, run, web};

pub(super) fn start(dir: &Dir, name: &str, port: u16, more: &[&str]) -> Process {
    start_forgetful(dir, name, port, &[&["--data-dir", name], more].concat())
}

pub(super) fn start_forgetful(dir: &Dir, name: &str, port: u16, more: &[&str]) -> Process {
    let listen = format!("127.0.0.1:{port}");
    let args = ["agent", "--output", "json", "--name", name, "--listen", &listen];
    Process::start(dir, &[&args[..], more].concat())
}

pub(super) fn ask(dir: &Dir, port: u16, words: &[&str]) -> Ended {
    run(dir, &[words, &["--agent", &format!("127.0.0.1:{port}")]].concat(), "")
}

/// Waits for a view with this number of members.
pub(super) fn wait_view(agent: &mut Process, members: usize) {
    agent.wait("a view of so many", |event| {
        event["event"] == "view" && event["members"].as_array().unwrap().len() == members
    });
}

#[test]
fn dead_machine_is_listed_until_forgotten() {
    let mut pair = Pair::start();
    let ([first, second], [port]) = (pair.ports, free_ports());
    let join = ["--join", &pair.at(0)];
    let mut third = start(&pair.dir, "web3", port, &join);
    pair.agents.iter_mut().for_each(|agent| wait_view(agent, 3));
    let alive = ask(&pair.dir, first, &["forget", "web3"]);
    assert!(
        alive.code == Some(1) && alive.stderr.contains("the member is running"),
        "{}",
        alive.stderr
    );

    third.signal("KILL");
    third.wait_end(SOON);
    pair.agents.iter_mut().for_each(|agent| wait_view(agent, 2));
    let missed = ask(&pair.dir, first, &["doctor"]);
    let advice = "roundelay forget web3";
    assert!(missed.code == Some(1) && missed.stdout.contains(advice), "{}", missed.stdout);
    let status = ask(&pair.dir, first, &["status"]).stdout;
    assert!(status.contains("\ndown: web3 (for "), "{status}");
    let forgotten = ask(&pair.dir, second, &["forget", "web3"]);
    assert_eq!(forgotten.code, Some(0), "{}", forgotten.stderr);
    for port in [first, second] {
        let well = ask(&pair.dir, port, &["doctor"]);
        assert_eq!(well.code, Some(0), "{}", well.stdout);
        let status = ask(&pair.dir, port, &["status"]).stdout;
        assert!(!status.contains("web3"), "{status}");
    }
    let unknown = ask(&pair.dir, first, &["forget", "web9"]);
    assert!(unknown.stderr.contains("no member of that name is known"), "{}", unknown.stderr);

    let third = start(&pair.dir, "web3", port, &join);
    pair.agents.iter_mut().for_each(|agent| wait_view(agent, 3));
    third.signal("TERM");
    all_leave(&mut [third]);
    pair.leave();
}

#[test]
fn rejected_agent_reports_the_reason() {
    let (dir, ports) = (Dir::new(), free_ports::<2>());
    let mut agents = [start(&dir, "web1", ports[0], &[]), start(&dir, "web2", ports[1], &[])];
    for agent in &mut agents {
        wait_view(agent, 1);
    }
    agents[1].signal("TERM");
    agents[1].wait_end(SOON);
    let group = format!("127.0.0.1:{}", ports[0]);
    agents[1] = start(&dir, "web2", ports[1], &["--join", &group]);
    wait_view(&mut agents[1], 1);
    let well = ask(&dir, ports[0], &["doctor"]);
    assert_eq!(well.code, Some(0), "{}", well.stdout);

    let ready = web::ask(ports[1], "GET /readyz", &[], "");
    assert_eq!(ready.status, 503);
    let why = ready.text();
    assert!(why.contains("different group"), "{why}");
    let outside = ask(&dir, ports[1], &["doctor"]);
    let wrong = format!("WRONG  {group}: web2 cannot join a group through this address");
    assert!(outside.code == Some(1) && outside.stdout.contains(&wrong), "{}", outside.stdout);
    for agent in &agents {
        agent.signal("TERM");
    }
    all_leave(&mut agents);
}

#[test]
fn durable_agent_keeps_its_history() {
    let (dir, [port]) = (Dir::new(), free_ports());
    let mut agent = start(&dir, "web1", port, &["--durable"]);
    wait_view(&mut agent, 1);
    for text in ["one", "two"] {
        assert_eq!(ask(&dir, port, &["send", text]).code, Some(0));
    }
    agent.signal("KILL");
    agent.wait_end(SOON);
    let mut agent = start(&dir, "web1", port, &["--durable"]);
    wait_view(&mut agent, 1);
    assert_eq!(ask(&dir, port, &["send", "three"]).stdout, "3\n");
    let order = ask(&dir, port, &["deliveries", "--from", "1", "--timeout", "500ms"]);
    let said: Vec<&str> = order.stdout.lines().collect();
    assert!(said.len() == 3 && said[0].contains("one") && said[2].contains("three"), "{said:?}");
    agent.signal("TERM");
    all_leave(&mut [agent]);
}

#[test]
fn new_group_starts_new_order() {
    let (dir, ports) = (Dir::new(), free_ports::<3>());
    let names = ["web1", "web2", "web3"];
    let places = [0, 1, 2].map(|i| (names[i], ports[i]));
    dir.machines(&places);
    let start = |index: usize| {
        start_forgetful(&dir, names[index], ports[index], &["--join", "machines.txt"])
    };
    let mut agents = [0, 1, 2].map(start);
    for agent in &mut agents {
        wait_view(agent, 3);
    }
    assert_eq!(ask(&dir, ports[1], &["send", "old"]).stdout, "1\n");

    // Two members return without data and receive the history from the third one. They do not count
    // as a majority.
    for index in [1, 2] {
        agents[index].signal("KILL");
        agents[index].wait_end(SOON);
    }
    (agents[1], agents[2]) = (start(1), start(2));
    agents[1].wait_for("ready");
    let at = format!("127.0.0.1:{}", ports[1]);
    let read = ["deliveries", "--output", "json", "--from", "1", "--agent", &at];
    let mut reader = Process::start(&dir, &read);
    assert_eq!(reader.wait_for("delivered")["text"], "old");

    // Without any remaining member, all three create another group.
    agents[0].signal("KILL");
    agents[0].wait_end(SOON);
    agents[0] = start(0);
    for agent in &mut agents {
        wait_view(agent, 3);
    }
    let (code, _) = reader.wait_end(SOON);
    let why = reader.rest();
    assert!(
        code == Some(1) && why.contains("a new group has replaced the old one"),
        "{code:?}: {why}"
    );
    assert_eq!(ask(&dir, ports[0], &["send", "new"]).stdout, "1\n");
    assert_eq!(Process::start(&dir, &read).wait_for("delivered")["text"], "new");
    for agent in &agents {
        agent.signal("TERM");
    }
    all_leave(&mut agents);
}
