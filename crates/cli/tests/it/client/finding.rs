//! The commands and `Client::connect` find the same agent, and refuse that of another user at the default address.

use crate::harness::{Dir, Group, PROGRAM, Process, assert_contains, machines::Machines};
use roundelay_client::{Client, Error};
use std::{env, fs, process::Command};

/// Turns a test into a program that prints the value of "who". A test cannot change its own environment or network.
const AS_PROGRAM: &str = "TEST_AS_PROGRAM";
const ORDINARY_USER: u32 = 54_321;
const REFUSAL: &str = "the agent at 127.0.0.1:7464 belongs to another user (id 54321)";

/// The words that run [`program_finds_the_agent_as_commands_do`] as that program.
fn program() -> String {
    let test = "client::finding::program_finds_the_agent_as_commands_do";
    let this = env::current_exe().unwrap();
    format!("env {AS_PROGRAM}=1 '{}' --exact {test} --nocapture", this.display())
}

#[tokio::main(flavor = "current_thread")]
async fn print_value() {
    let value: Result<_, Error> = async { Client::connect().await?.get("who").await }.await;
    match value {
        Ok(value) => println!("found {:?}", value.unwrap().payload),
        Err(error) => println!("{:?}: {error}", error.kind()),
    }
}

fn run(dir: &Dir, variables: &str, line: &str) -> String {
    let mut command: Command = dir.command("env", &format!("{variables} {line}"));
    let ended = Process::spawn(command.env_remove("ROUNDELAY_AGENT")).pipe("");
    ended.stdout + &ended.stderr
}

#[test]
fn program_finds_the_agent_as_commands_do() {
    if env::var_os(AS_PROGRAM).is_some() {
        return print_value();
    }

    let mut group = Group::new(1);
    fs::create_dir(group.dir.join("etc")).unwrap();
    group.join(0, "--data-dir $NAME --socket etc/run/agent");
    group.ok(0, "set who the-agent");

    let only = "socket = 'run/agent'\nsocket-only = true";
    let elsewhere = "socket = 'missing'\nsocket-only = true";
    let named = format!("agent = '{}'\n{elsewhere}", group.address(0));
    for (file, variables, expected) in [
        (only, "", "the-agent"),
        (&format!("\u{feff}{only}"), "", "the-agent"),
        ("agent = 'run/agent'", "", "the-agent"),
        (&named, "", "the-agent"),
        ("socket = 'run/agent'", "ROUNDELAY_SOCKET_ONLY=1", "the-agent"),
        (elsewhere, "ROUNDELAY_SOCKET=etc/run/agent", "the-agent"),
        ("agent = './missing'", "ROUNDELAY_AGENT=etc/run/agent", "the-agent"),
        (elsewhere, "", "no agent at ./etc/missing"),
        ("socket = 'run/agent'\nsocket-only = 'yes'", "", "use true or false"),
        ("socket = ['a', 'b']\nsocket-only = true", "", "takes one value"),
        ("socket = ", "", "etc/a.toml"),
        ("", "ROUNDELAY_CONFIG=missing.toml", "cannot read"),
    ] {
        group.dir.write("etc/a.toml", file);
        let variables = format!("ROUNDELAY_CONFIG=etc/a.toml {variables}");

        for line in [format!("'{PROGRAM}' get who"), program()] {
            assert_contains(&run(&group.dir, &variables, &line), expected);
        }
    }
}

/// The words that run a program as this user. It can still use the files of the test, wherever those are.
fn as_user(user: u32) -> String {
    let files = "--inh-caps +dac_override --ambient-caps +dac_override";
    format!("setpriv --reuid {user} --regid {user} --clear-groups {files}")
}

/// Starts an agent of this user at the default address, with a value for "who".
fn start_agent(machines: &Machines, user: u32) -> Process {
    let script = format!("exec {} roundelay agent --dev --listen 127.0.0.1:7464", as_user(user));
    let mut agent = machines.shell(1, &format!("{script} --output json"));
    agent.wait_for("ready");

    let set = format!("roundelay set who user-{user} --timeout 1m --agent 127.0.0.1");
    machines.shell(1, &set).pipe("").ok();
    agent
}

fn output(machines: &Machines, script: &str) -> String {
    machines.shell(1, &format!("{script} 2>&1")).pipe("").stdout
}

#[test]
fn agent_of_another_user_serves_only_those_who_name_it() {
    let Some(machines) = Machines::new(1) else { return };
    let _agent = start_agent(&machines, ORDINARY_USER);

    for line in ["get who", "lock a -- true", "subscribe who", "send a --timeout 1h", "doctor"] {
        let ended = machines.run(1, line).reports(2, REFUSAL);
        assert_contains(&ended.stderr, "add --agent 127.0.0.1:7464 if you trust that agent");
    }
    assert_contains(&output(&machines, &program()), &format!("Invalid: {REFUSAL}"));

    machines.dir.write("named.toml", "agent = '127.0.0.1:7464'");
    let named = ["ROUNDELAY_AGENT=127.0.0.1:7464", "ROUNDELAY_CONFIG=../named.toml"];
    for prefix in named.into_iter().chain([as_user(ORDINARY_USER).as_str()]) {
        for line in ["roundelay get who", &program()] {
            assert_contains(&output(&machines, &format!("{prefix} {line}")), "user-54321");
        }
    }
}

#[test]
fn agents_of_services_are_trusted() {
    let Some(machines) = Machines::new(1) else { return };

    for user in [0, 999, 7464] {
        let _agent = start_agent(&machines, user);
        assert_contains(&machines.run(1, "get who").ok(), &format!("user-{user}"));
    }
}

#[test]
fn owner_is_checked_again_after_an_outage() {
    let Some(machines) = Machines::new(1) else { return };
    let mut agent = start_agent(&machines, 0);
    let mut reader = machines.spawn(1, "subscribe who --as reader --state-dir state");
    reader.wait_text("user-0");

    agent.kill();
    let _agent = start_agent(&machines, ORDINARY_USER);
    let ended = reader.finish().reports(2, REFUSAL);
    assert!(!ended.stdout.contains("user-54321"), "{}", ended.stdout);
}
