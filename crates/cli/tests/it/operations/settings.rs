//! Settings come from the command line, the environment and a file, in this order of precedence.

use crate::harness::{Dir, Group, PROGRAM, assert_contains, free_ports, json_lines, unprivileged};
use serde_json::Value;

#[test]
fn settings_show_their_origin() {
    let dir = Dir::new();
    let text =
        "name = \"web1\"\njoin = [\"10.0.0.4\", \"10.0.0.5\"]\nlease = \"7s\"\ngroup-key = \"k\"\n";
    dir.write("roundelay.toml", text);
    let variables = [("ROUNDELAY_LEASE", "6s"), ("ROUNDELAY_SERVICE_HOST", "x")];
    let shown = dir.start_with("config show --output json", &variables).pipe("").json();
    assert_eq!(shown["file"], "roundelay.toml");
    let find = |name: &str| {
        let mut settings = shown["settings"].as_array().unwrap().iter();
        let setting = settings.find(|setting| setting["name"] == name).unwrap();
        ["value", "origin"].map(|part| setting[part].as_str().unwrap_or("-"))
    };
    assert_eq!(find("name"), ["web1", "roundelay.toml:1:1"]);
    assert_eq!(find("join"), ["10.0.0.4,10.0.0.5", "roundelay.toml:2:1"]);
    assert_eq!(find("lease"), ["6s", "ROUNDELAY_LEASE"]);
    assert_eq!(find("output"), ["human", "-"]);
    assert_eq!(find("agent"), ["127.0.0.1:7464", "-"]);
    assert_eq!(find("advertise"), ["-", "-"]);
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
        dir.run("config show --config f.toml").is_refused(reason);
        dir.run("agent --config f.toml").is_refused(reason);
    }
    let mut agent = dir.start_with("agent --name a", &[("ROUNDELAY_LEASE", "soon")]);
    agent.finish().reports(2, "ROUNDELAY_LEASE: \"soon\" is not a time");
    // Help works even with invalid settings.
    let mut help = dir.start_with("agent --help", &[("ROUNDELAY_CONFIG", "no/such/file")]);
    assert_eq!(help.finish().reports(0, "").stderr, "");
}

#[test]
fn closed_working_directory_is_named() {
    let Some(unprivileged) = unprivileged() else { return };

    let dir = Dir::new();
    let agent = format!("{unprivileged} '{PROGRAM}' agent");
    let script = format!("mkdir home; cd home; chmod 600 .; {agent} 2>&1; echo exit code $?");
    let printed = dir.shell(&script);

    let home = dir.join("home").canonicalize().unwrap();
    assert_contains(&printed, &format!("working directory {}: Permission denied", home.display()));
    assert_contains(&printed, "exit code 2");
}

#[test]
fn invalid_setting_is_reported() {
    let dir = Dir::new();
    for (text, reason) in [
        ("name = \"web 1\"\n", "f.toml:1:8: name: a name cannot contain ' '"),
        ("name = \"a\"\nlog = \"loud\"\n", "f.toml:2:7: log: \"loud\" is not a log level"),
        ("join = [\"a\", \"web 2\"]\n", "f.toml:1:8: join: \"web 2\" is neither an address"),
    ] {
        dir.write("f.toml", text);
        dir.run("agent --config f.toml").reports(2, reason);
        dir.run("config show --config f.toml").prints(2, "f.toml:1:1").reports(2, reason);
    }
    // An invalid value does not matter if the environment overrides it.
    dir.write("roundelay.toml", "name = \"web 1\"\n");
    let mut show = dir.start_with("config show", &[("ROUNDELAY_NAME", "web1")]);
    assert_eq!(show.finish().prints(0, "a running agent may have others").stderr, "");
}

#[test]
fn agent_reloads_its_settings() {
    let group = Group::new(1);
    let (dir, listen, elsewhere) = (&group.dir, group.address(0), group.address(1));
    let write = |more: &str| {
        let text = format!("name = \"web1\"\nlisten = \"{listen}\"\ninsecure = true\n{more}\n");
        dir.write("etc.toml", text);
    };
    write("lease = \"5s\"");
    dir.run("key generate").ok();
    // Flags override the environment, and conflicting settings of the file.
    let variables = [("ROUNDELAY_CONFIG", "etc.toml"), ("ROUNDELAY_LISTEN", &elsewhere)];
    let line = format!("agent --listen {listen} --group-key group.key");
    let mut agent = dir.start_with(&line, &variables);
    agent.wait_text(&format!("web1 listens on {listen}"));
    agent.wait_text("in the group");
    group.ok(0, "status");

    write("lease = \"6s\"\nlog = \"info\"");
    // The log level changes at once, the lease does not.
    for applied in [": log level is now info;", ":"] {
        agent.signal("HUP");
        let line = agent.wait_text("settings reloaded");
        assert!(line.ends_with(&format!("{applied} restart the agent to apply lease")), "{line}");
    }
    agent.stop();
}

/// Parses a JSON log, and checks the fields that each entry must have.
fn log_entries(stderr: &str) -> Vec<Value> {
    let entries = json_lines(stderr);
    for field in ["time", "level", "target", "message"] {
        assert!(
            entries.iter().all(|entry| entry[field].is_string()),
            "{field} is missing: {stderr}"
        );
    }
    entries
}

#[test]
fn json_log_has_one_object_per_line() {
    let mut group = Group::new(1);
    group.join(0, "--log debug --log-format json");
    group[0].signal("HUP");
    group[0].stop();
    let log = log_entries(&group[0].finish().stderr);
    let end = log.iter().find(|entry| entry["message"] == "the node stops").unwrap();
    assert_eq!([&end["level"], &end["target"]], ["debug", "roundelay::driver"]);
    assert!(end["fields"]["dropped"].is_u64(), "{end}");

    // The classic programs have no flag for the log format. Their errors are JSON objects, too.
    let (dir, _) = Dir::listing(["a"]);
    let gossip = "gossip --name a --neighbors ''";
    let variables = [("ROUNDELAY_LOG", "debug"), ("ROUNDELAY_LOG_FORMAT", "json")];
    let ended = dir.start_with(gossip, &variables).pipe("/nonsense\n/quit\n").reports(0, "");
    let log = log_entries(&ended.stderr);
    let error = log.iter().find(|entry| entry["level"] == "error").unwrap();
    assert_contains(error["message"].as_str().unwrap(), "/nonsense");

    let mut invalid = dir.start_with(gossip, &[("ROUNDELAY_LOG_FORMAT", "xml")]);
    invalid.finish().reports(2, "ROUNDELAY_LOG_FORMAT=xml is invalid");
}

#[test]
fn agent_can_change_its_address() {
    let mut group = Group::joined(2, "");
    let [one, other] = free_ports().map(|port| format!("127.0.0.1:{port}"));
    let settings =
        format!("name = \"web3\"\njoin = \"{}\"\ndata-dir = \"web3\"\n", group.address(0));
    let write = |listen| group.dir.write("web3.toml", format!("{settings}listen = \"{listen}\"\n"));
    for (listen, next) in [(&one, &other), (&other, &one)] {
        write(listen);
        let mut agent = group.dir.start("agent --config web3.toml");
        agent.wait_text(&format!("web3 listens on {listen}"));
        agent.wait_text("in the group");
        group.spawn(1, "members --watch").wait_text(listen);
        write(next);
        agent.signal("HUP");
        agent.wait_text("restart the agent to apply listen");
        agent.stop();
    }
    group.stop();
}

#[test]
fn address_is_accepted_as_the_agent_prints_it() {
    let mut group = Group::joined(1, "");
    let url = format!("http://{}/", group.address(0));
    group.dir.run(&format!("members --agent {url}")).prints(0, "web1");

    let [port] = free_ports();
    group.dir.write("web2.toml", format!("listen = \"127.0.0.1:{port}\"\njoin = \"{url}\"\n"));
    let mut second = group.dir.start("agent --name web2 --config web2.toml");
    second.wait_text("in the group");
    group[0].wait_view_size(2);
    second.stop();
    group.stop();
}

#[test]
fn settings_that_the_agent_refuses_cause_a_warning() {
    let dir = Dir::new();
    let show = |text: &str| {
        dir.write("f.toml", format!("name = \"web1\"\n{text}\n"));
        dir.run("config show --config f.toml")
    };

    for (text, reason) in [
        ("socket-mode = \"660\"", "--socket"),
        ("listen = \"0.0.0.0\"", "web1 would listen on 0.0.0.0:7464"),
        ("socket = \"s\"\nsocket-only = true", "--socket-only needs a key"),
        ("group-key = \"missing.key\"", "cannot use the credentials of web1"),
        ("join = \"missing.txt\"", "missing.txt"),
        ("join = \"dns:localhost\"", "also needs --expect"),
    ] {
        show(text).reports(0, "warning: ").reports(0, reason);
        dir.run("agent --config f.toml").reports(2, reason);
    }

    let fleet = "listen = \"0.0.0.0\"\ninsecure = true\njoin = \"dns:localhost\"\nexpect = 3";
    assert_eq!(show(&format!("{fleet}\ndata-dir = \"data\"")).reports(0, "").stderr, "");
    assert!(!dir.join("data").exists());
}
