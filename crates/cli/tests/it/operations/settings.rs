//! Settings come from the command line, the environment and a file, in this order of precedence.

use super::{Pair, read_until};
use crate::process::{Dir, Ended, Process, SOON, finish, free_ports, run};
use serde_json::Value;
use std::time::Instant;

/// Runs the program with these environment variables.
fn run_with(dir: &Dir, args: &[&str], variables: &[(&str, &str)]) -> Ended {
    let mut process = Process::start_with(dir, args, variables);
    let (code, _) = process.wait_end(SOON);
    let lines = std::iter::from_fn(|| process.line(Instant::now() + SOON));
    let stdout = lines.map(|(_, line)| line + "\n").collect();
    Ended { code, stdout, stderr: process.rest() }
}

#[test]
fn settings_show_their_origin() {
    let dir = Dir::new();
    let text =
        "name = \"web1\"\njoin = [\"10.0.0.4\", \"10.0.0.5\"]\nlease = \"7s\"\ngroup-key = \"k\"\n";
    dir.write("roundelay.toml", text);
    let args = ["config", "show", "--output", "json"];
    let shown =
        run_with(&dir, &args, &[("ROUNDELAY_LEASE", "6s"), ("ROUNDELAY_SERVICE_HOST", "x")]);
    let shown: Value = serde_json::from_str(&shown.stdout).unwrap();
    assert_eq!(shown["file"], "roundelay.toml");
    let find = |name: &str| {
        let mut settings = shown["settings"].as_array().unwrap().iter();
        let setting = settings.find(|setting| setting["name"] == name).unwrap();
        let text = |part: &str| setting[part].as_str().unwrap_or("-").to_owned();
        (text("value"), text("origin"))
    };
    let pair = |value: &str, origin: &str| (value.to_owned(), origin.to_owned());
    assert_eq!(find("name"), pair("web1", "roundelay.toml:1:1"));
    assert_eq!(find("join"), pair("10.0.0.4,10.0.0.5", "roundelay.toml:2:1"));
    assert_eq!(find("lease"), pair("6s", "ROUNDELAY_LEASE"));
    assert_eq!(find("output"), pair("human", "-"));
    assert_eq!(find("agent"), pair("127.0.0.1:7464", "-"));
    assert_eq!(find("advertise"), pair("-", "-"));
}

#[test]
fn mistakes_have_position_and_suggestion() {
    let dir = Dir::new();
    for (text, reason) in [
        (
            "name = \"a\"\ndata_dir = \"x\"\n",
            "f.toml:2:1: unknown setting data_dir; did you mean data-dir?",
        ),
        ("colour = \"red\"\n", "f.toml:1:1: unknown setting colour; valid settings are name, "),
        ("lease = \"soon\"\n", "f.toml:1:9: lease: \"soon\" is not a time"),
        ("output = \"xml\"\n", "f.toml:1:10: output: \"xml\" is invalid; use one of human, json"),
        ("insecure = 3\n", "f.toml:1:12: insecure: \"3\" is invalid; use true or false"),
        ("name = [\"a\", \"b\"]\n", "f.toml:1:8: name: this setting takes one value"),
        ("name = \"a\"\nname = \"b\"\n", "f.toml:2:1: "),
        ("ca = \"a\"\ngroup-key = \"k\"\n", "f.toml:2:1: group-key cannot be combined with ca"),
    ] {
        dir.write("f.toml", text);
        for args in
            [&["config", "show", "--config", "f.toml"][..], &["agent", "--config", "f.toml"]]
        {
            let Ended { code, stdout, stderr } = run(&dir, args, "");
            assert_eq!((code, stdout.as_str()), (Some(2), ""), "{args:?} {text}: {stderr}");
            assert!(stderr.contains(reason), "{reason:?} is missing: {stderr}");
        }
    }
    let wrong = run_with(&dir, &["agent", "--name", "a"], &[("ROUNDELAY_LEASE", "soon")]);
    assert!(wrong.stderr.contains("ROUNDELAY_LEASE: \"soon\" is not a time"), "{}", wrong.stderr);
    // Help works even with invalid settings.
    let help = run_with(&dir, &["agent", "--help"], &[("ROUNDELAY_CONFIG", "no/such/file")]);
    assert_eq!((help.code, help.stderr.as_str()), (Some(0), ""));
}

#[test]
fn invalid_setting_is_reported() {
    let dir = Dir::new();
    for (text, reason) in [
        ("name = \"web 1\"\n", "f.toml:1:8: name: a name cannot contain ' '"),
        ("name = \"a\"\nlog = \"loud\"\n", "f.toml:2:7: log: --log=loud is not a log level"),
        ("join = [\"a\", \"web 2\"]\n", "f.toml:1:8: join: \"web 2\" is neither an address"),
    ] {
        dir.write("f.toml", text);
        let agent = run(&dir, &["agent", "--config", "f.toml"], "");
        let shown = run(&dir, &["config", "show", "--config", "f.toml"], "");
        assert!(shown.stdout.contains("f.toml:1:1"), "{}", shown.stdout);
        for Ended { code, stderr, .. } in [agent, shown] {
            assert_eq!(code, Some(2), "{text}: {stderr}");
            assert!(stderr.contains(reason), "{reason:?} is missing: {stderr}");
        }
    }
    // Other commands report the invalid value as well.
    dir.write("roundelay.toml", "name = \"web 1\"\n");
    let shown = run_with(&dir, &["config", "show"], &[("ROUNDELAY_NAME", "web1")]);
    assert_eq!((shown.code, shown.stderr.as_str()), (Some(0), ""));
}

#[test]
fn agent_reloads_its_settings() {
    let dir = Dir::new();
    let [port, other] = free_ports();
    let listen = format!("127.0.0.1:{port}");
    let write = |more: &str| {
        // A flag on the command line overrides conflicting settings of the file.
        let text = format!("name = \"web1\"\nlisten = \"{listen}\"\ninsecure = true\n{more}\n");
        dir.write("etc.toml", text);
    };
    write("lease = \"5s\"");
    let elsewhere = format!("127.0.0.1:{other}");
    let variables = [("ROUNDELAY_CONFIG", "etc.toml"), ("ROUNDELAY_LISTEN", elsewhere.as_str())];
    let key = run(&dir, &["key", "generate"], "");
    assert_eq!(key.code, Some(0), "{}", key.stderr);
    let typed = ["agent", "--listen", listen.as_str(), "--group-key", "group.key"];
    let mut agent = Process::start_with(&dir, &typed, &variables);
    read_until(&mut agent, &format!("web1 listens on {listen}"));
    read_until(&mut agent, "in the group");
    // Local commands find the agent through the same file and environment.
    let asked = [("ROUNDELAY_AGENT", listen.as_str())];
    assert_eq!(run_with(&dir, &["status"], &asked).code, Some(0));

    write("lease = \"6s\"\nlog = \"info\"");
    agent.signal("HUP");
    let said = read_until(&mut agent, "settings reloaded");
    assert!(said.ends_with(": log level is now info; restart the agent to apply lease"), "{said}");
    agent.signal("HUP");
    // The log level changes at once, the lease does not.
    let said = read_until(&mut agent, "settings reloaded");
    assert!(said.ends_with(": restart the agent to apply lease"), "{said}");
    agent.signal("TERM");
    assert_eq!(agent.wait_end(SOON).0, Some(0));
}

#[test]
fn json_log_has_one_object_per_line() {
    let objects = |stderr: &str| -> Vec<Value> {
        let lines = stderr.lines().map(|line| {
            let object: Value = serde_json::from_str(line).unwrap_or_else(|_| panic!("{line}"));
            for part in ["time", "level", "target", "message"] {
                assert!(object[part].is_string(), "{part} is missing: {line}");
            }
            object
        });
        lines.collect()
    };
    let dir = Dir::new();
    let [port] = free_ports();
    let listen = format!("127.0.0.1:{port}");
    let args = ["agent", "--name", "web1", "--listen", &listen, "--output", "json"];
    let log = ["--log", "debug", "--log-format", "json"];
    let mut agent = Process::start(&dir, &[&args[..], &log].concat());
    agent.wait_for("view");
    agent.signal("HUP");
    agent.signal("TERM");
    assert_eq!(agent.wait_end(SOON).0, Some(0));
    let said = objects(&agent.rest());
    let end = said.iter().find(|line| line["message"] == "the node stops").unwrap();
    assert_eq!((&end["level"], &end["target"]), (&"debug".into(), &"roundelay::driver".into()));
    assert!(end["fields"]["dropped"].is_u64(), "{end}");

    // The classic programs have no flag for the log format. Their errors are JSON objects, too.
    dir.machines(&[("a", port)]);
    let gossip = ["gossip", "--name", "a", "--neighbors", ""];
    let variables = [("ROUNDELAY_LOG", "debug"), ("ROUNDELAY_LOG_FORMAT", "json")];
    let ended = finish(Process::start_with(&dir, &gossip, &variables), "/nonsense\n/quit\n");
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    let said = objects(&ended.stderr);
    let error = said.iter().find(|line| line["level"] == "error").unwrap();
    assert!(error["message"].as_str().unwrap().contains("/nonsense"), "{error}");

    let wrong = run_with(&dir, &gossip, &[("ROUNDELAY_LOG_FORMAT", "xml")]);
    assert_eq!(wrong.code, Some(2));
    assert!(wrong.stderr.contains("ROUNDELAY_LOG_FORMAT=xml is invalid"), "{}", wrong.stderr);
}

#[test]
fn agent_can_change_its_address() {
    let pair = Pair::start();
    let [port, other] = free_ports().map(|port: u16| format!("127.0.0.1:{port}"));
    let settings = format!("name = \"web3\"\njoin = \"{}\"\ndata-dir = \"web3\"\n", pair.at(0));
    let write = |listen| pair.dir.write("web3.toml", format!("{settings}listen = \"{listen}\"\n"));
    for (listen, next) in [(&port, &other), (&other, &port)] {
        write(listen);
        let mut agent = Process::start(&pair.dir, &["agent", "--config", "web3.toml"]);
        read_until(&mut agent, &format!("web3 listens on {listen}"));
        read_until(&mut agent, "in the group");
        let mut members =
            Process::start(&pair.dir, &["members", "--watch", "--agent", &pair.at(1)]);
        read_until(&mut members, listen);
        write(next);
        agent.signal("HUP");
        read_until(&mut agent, "restart the agent to apply listen");
        agent.signal("TERM");
        assert_eq!(agent.wait_end(SOON).0, Some(0));
    }
    pair.leave();
}
