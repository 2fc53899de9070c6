//! An agent that gets no flags for its storage, and `--dev`.

use crate::harness::{
    Dir, Group, IN_MEMORY, PROGRAM, Process, assert_contains, most_rounds, secs, unprivileged,
    wait_until, web,
};
use std::{fs, os::unix::fs::symlink, time::Instant};

/// Starts an agent with its default storage.
fn start(dir: &Dir, line: &str) -> Process {
    dir.start_with(&format!("{line} --output json"), &[(IN_MEMORY, "")])
}

fn is_ready(group: &Group, index: usize) -> bool {
    web::get(group.ports[index], "/readyz").status == 200
}

#[test]
fn power_failure_loses_nothing() {
    let mut group = Group::new(3);
    group.list(3);
    let start_all = |group: &mut Group| {
        for index in 0..3 {
            let line = format!("agent --name {} --join machines.txt", Group::name(index));
            group.nodes.insert(index, start(&group.dir, &line));
        }
        group.wait_view();
    };

    start_all(&mut group);
    group[1].wait_stderr("xdg/roundelay/agents/web2");
    let fence = group.fence(0, "storage");
    group.ok(0, "set workers 8 --wait all");
    group.ok(1, "send 'pay 100'");

    group.kill(&[0, 1, 2]);
    start_all(&mut group);
    assert!(group.fence(0, "storage") > fence);
    assert_eq!(group.ok(2, "get workers").trim(), "8");
    assert_contains(&group.ok(2, "deliveries --once"), "pay 100");
    group.stop();
}

#[test]
fn agents_without_names_have_a_directory_for_each_port() {
    let mut group = Group::new(2);
    for index in 0..2 {
        let line = format!("agent --listen {}", group.address(index));
        group.nodes.insert(index, start(&group.dir, &line));
        group[index].wait_for("view");
        assert!(
            group.dir.join(&format!("xdg/roundelay/agents/port-{}", group.ports[index])).is_dir()
        );
    }
    group.stop();
}

#[test]
fn agent_keeps_its_data_when_it_gets_its_host_name_as_a_flag() {
    let mut group = Group::new(1);
    let line = format!("agent --listen {}", group.address(0));
    group.nodes.insert(0, start(&group.dir, &line));
    let name = group[0].wait_for("ready")["node"].as_str().unwrap().to_owned();
    group.ok(0, "set workers 8");
    group.stop();

    group.nodes.insert(0, start(&group.dir, &format!("{line} --name {name}")));
    group[0].wait_for("view");
    assert_eq!(group.ok(0, "get workers").trim(), "8");
    group.stop();
}

#[test]
fn first_try_does_not_become_a_second_group_on_the_network() {
    let mut group = Group::new(1);
    group.nodes.insert(0, start(&group.dir, &group.agent_line(0, "")));
    group.wait_ok(0, "set workers 8");
    group.stop();

    // The address for the others makes it an agent on a network. Nobody calls it.
    let line = group.agent_line(0, "--insecure --advertise 192.0.2.1");
    start(&group.dir, &line).finish().reports(2, "perhaps from a first try");

    group
        .nodes
        .insert(0, start(&group.dir, &format!("{line} --data-dir xdg/roundelay/agents/web1")));
    group[0].wait_for("view");
    assert_eq!(group.ok(0, "get workers").trim(), "8");
    group.stop();
}

#[test]
fn agent_never_falls_back_to_memory() {
    let dir = Dir::new();
    let expect_refusal = |prefix: &str| {
        let line = format!("{prefix} {PROGRAM} agent --name web1");
        let ended = Process::spawn(dir.command("env", &line).env(IN_MEMORY, "")).pipe("");
        assert_contains(&ended.reports(2, "add --data-dir DIR").stderr, "or --in-memory");
    };

    dir.write("xdg", "a file");
    expect_refusal("");

    let Some(prefix) = unprivileged() else { return };
    dir.shell("rm xdg; mkdir -p xdg/roundelay/agents/web1; chmod 500 xdg/roundelay/agents/web1");
    expect_refusal(prefix);
}

#[test]
fn durable_can_be_turned_off_in_each_way() {
    let mut group = Group::new(1);
    group.dir.write("off.toml", "durable = false");

    for (flags, variable, is_kept) in [
        ("--durable=false", "", false),
        ("--config off.toml", "", false),
        ("", "0", false),
        ("--durable", "0", true),
    ] {
        let line = group.agent_line(0, &format!("--data-dir data {flags} --output json"));
        let restart = |group: &mut Group| {
            group.nodes.insert(0, group.dir.start_with(&line, &[("ROUNDELAY_DURABLE", variable)]));
            group[0].wait_for("view");
        };

        restart(&mut group);
        group.ok(0, "send before");
        group.kill(&[0]);
        restart(&mut group);
        group.ok(0, "send after");

        let messages = group.run(0, "deliveries --once").stdout;
        assert_contains(&messages, "after");
        assert_eq!(messages.contains("before"), is_kept, "{flags} {variable}");
        group.kill(&[0]);
        fs::remove_dir_all(group.dir.join("data")).unwrap();
    }
}

#[test]
fn misspelt_variable_is_named() {
    let mut group = Group::new(1);
    let guess =
        "ROUNDELAY_DATADIR is not a setting, and has no effect; did you mean ROUNDELAY_DATA_DIR?";
    let variables = [("ROUNDELAY_DATADIR", "data"), ("ROUNDELAY_AGNET", "web9")];

    group.dir.start_with("config show", &variables).pipe("").reports(0, guess);
    group.nodes.insert(0, group.dir.start_with(&group.agent_line(0, "--output json"), &variables));
    group[0].wait_stderr(guess);
    group[0].wait_for("view");

    let status = Process::spawn(group.command(0, "status").envs(variables)).pipe("");
    assert!(!status.reports(0, "did you mean ROUNDELAY_AGENT?").stderr.contains("DATADIR"));
    group.stop();
}

#[test]
fn link_to_missing_settings_is_refused() {
    let dir = Dir::new();
    symlink("volume/roundelay.toml", dir.join("roundelay.toml")).unwrap();
    dir.run("agent").reports(2, "roundelay.toml is a link to volume/roundelay.toml");
}

#[test]
fn ready_agent_grants_a_lock_at_once() {
    let mut group = Group::new(1);

    // A new group, one that has forgotten its holders, and a lone agent after its restart.
    for flags in ["--data-dir data", "--lease 2s", "--data-dir data"] {
        group.start(0, flags).wait_for("ready");
        wait_until("readiness", || is_ready(&group, 0));

        group.ok(0, "lock free --timeout 2500ms -- true");
        group.stop();
    }
}

#[test]
fn latecomers_are_ready_when_their_group_grants_locks() {
    let mut group = Group::joined(3, "");
    group.kill(&[0, 1, 2]);
    (0..2).for_each(|index| _ = group.start(index, "--data-dir $NAME"));
    group.wait_view();

    group.start(2, "--data-dir $NAME").wait_for("ready");
    group.observe(3);
    wait_until("a ready latecomer", || (2..4).any(|index| is_ready(&group, index)));
    group.ok(2, "lock free --timeout 2500ms -- true");
    group.stop();
}

#[test]
fn dev_agent_ignores_its_surroundings() {
    let group = Group::joined(1, "");
    group.ok(0, "lock deploy --detach --ttl 10m");
    let dir = Dir::new();
    dir.write("roundelay.toml", format!("join = \"{}\"", group.address(0)));

    let variables =
        [("ROUNDELAY_DATA_DIR", "data"), ("ROUNDELAY_LOG_FORMAT", "xml"), (IN_MEMORY, "")];
    let mut agent = dir.start_with("agent --dev --output json", &variables);
    let address = agent.wait_for("ready")["listen"].as_str().unwrap().to_owned();

    for line in ["lock deploy --detach --ttl 10m", "set workers 8", "send hello"] {
        dir.run(&format!("{line} --agent {address}")).ok();
    }
    assert_eq!(group.ok(0, "members").lines().filter(|it| it.contains(" is up")).count(), 1);
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
}

#[test]
fn dev_agent_does_not_wait_for_earlier_holders() {
    let dir = Dir::new();

    most_rounds("a lock before the shortest wait of a start", || {
        let began = Instant::now();
        let mut agent = dir.start("agent --dev --output json");
        let address = agent.wait_for("ready")["listen"].as_str().unwrap().to_owned();

        dir.run(&format!("lock test --agent {address} -- true")).ok();
        began.elapsed() < secs(3)
    });
}
