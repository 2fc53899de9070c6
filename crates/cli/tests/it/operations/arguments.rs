//! Values are taken as they come from a shell, a variable or a file, or refused with the remedy.

use crate::harness::{Dir, Group, PROGRAM, Process};
use std::{ffi::OsStr, fs, os::unix::ffi::OsStrExt as _};

const TILDE: &str = "begins with a ~ that no shell has expanded; write the full path";

/// The value of a setting in `config show`.
fn shown(dir: &Dir, variables: &[(&str, &str)], name: &str) -> String {
    let shown = dir.start_with("config show --output json", variables).pipe("").json();
    let mut settings = shown["settings"].as_array().unwrap().iter();
    let setting = settings.find(|setting| setting["name"] == name).unwrap();
    setting["value"].as_str().unwrap().to_owned()
}

#[test]
fn unexpanded_tilde_is_refused_in_every_source() {
    let dir = Dir::new();
    for line in [
        "agent --data-dir=~/data",
        "agent --config ~/a.toml",
        "status --agent unix:~/a.sock",
        "man --dir ~/man",
    ] {
        dir.run(line).is_refused(TILDE);
    }

    for (line, variable) in [
        ("agent", "ROUNDELAY_DATA_DIR"),
        ("status", "ROUNDELAY_CONFIG"),
        ("status", "ROUNDELAY_AGENT"),
        ("subscribe --as a", "ROUNDELAY_STATE_DIR"),
    ] {
        dir.start_with(line, &[(variable, "~/a")]).finish().is_refused(TILDE);
    }

    fs::create_dir(dir.join("etc")).unwrap();
    for setting in ["data-dir", "socket", "group-key", "join"] {
        dir.write("etc/a.toml", format!("{setting} = \"~/a\""));
        dir.run("agent --config etc/a.toml").is_refused(&format!("{setting}: \"~/a\" {TILDE}"));
    }
    assert!(!dir.join("~").exists() && !dir.join("etc/~").exists());
}

#[test]
fn directory_named_tilde_stays_in_use() {
    let mut group = Group::new(1);
    fs::create_dir_all(group.dir.join("etc/~")).unwrap();
    group.dir.write("etc/a.toml", "data-dir = \"~/data\"");

    group.join(0, "--config etc/a.toml");
    assert!(group.dir.join("etc/~/data").is_dir());
    group.stop();
}

#[test]
fn wrong_path_in_a_variable_stops_only_the_commands_that_use_it() {
    let run = |group: &Group, line, variable| {
        Process::spawn(group.command(0, line).env(variable, "~/a")).pipe("")
    };

    let mut group = Group::joined(1, "");
    run(&group, "lock a -- true", "ROUNDELAY_GROUP_KEY").ok();
    run(&group, "subscribe --once", "ROUNDELAY_STATE_DIR").ok();
    run(&group, "status --group-key=~/a", "ROUNDELAY_STATE_DIR").is_refused(TILDE);
    group.stop();

    // This agent serves its port only with the key.
    group.ok(0, "key generate");
    group.join(0, "--group-key group.key --socket a.sock --socket-only");
    run(&group, "status", "ROUNDELAY_GROUP_KEY").reports(2, TILDE);
}

#[test]
fn overridden_path_is_not_checked() {
    let dir = Dir::new();
    dir.write("roundelay.toml", "data-dir = \"~/data\"");

    assert_eq!(shown(&dir, &[("ROUNDELAY_DATA_DIR", "data")], "data-dir"), "data");
}

#[test]
fn variables_may_come_from_a_file() {
    let dir = Dir::new();
    for (variable, text, name, value) in [
        ("ROUNDELAY_NAME", "web1\r", "name", "web1"),
        ("ROUNDELAY_INSECURE", "1", "insecure", "true"),
        ("ROUNDELAY_DURABLE", "False ", "durable", "false"),
        ("ROUNDELAY_LOG_FORMAT", "JSON\r", "log-format", "JSON"),
        ("ROUNDELAY_LEASE", "\r", "lease", "5s"),
    ] {
        assert_eq!(shown(&dir, &[(variable, text)], name), value);
    }

    for (variable, text, reason) in [
        ("ROUNDELAY_DATA_DIR", "data\r", "ends with a blank or a line break"),
        ("ROUNDELAY_DATA_DIR", "\"data\"", "remove the quotes"),
        ("ROUNDELAY_LEASE", "'5s'", "remove the quotes"),
        ("ROUNDELAY_LOG", "\"info\"", "remove the quotes"),
        ("ROUNDELAY_JOIN", "127.0.0.1:1,", "remove the extra comma"),
    ] {
        dir.start_with("agent", &[(variable, text)]).finish().is_refused(reason);
    }
}

#[test]
fn setting_of_another_type_is_refused() {
    let dir = Dir::new();
    for (text, reason) in [
        ("data-dir = false", "data-dir: this setting is not a switch"),
        ("lease = 5s", "like lease = \"5s\""),
    ] {
        dir.write("f.toml", text);
        dir.run("agent --config ./f.toml").is_refused(reason);
    }

    fs::create_dir(dir.path().join("false")).unwrap();
    for text in ["data-dir = false", "data-dir = \"\""] {
        dir.write("f.toml", text);
        assert_eq!(dir.run("config show --config ./f.toml").stderr, "", "{text}");
    }
}

#[test]
fn unit_that_has_become_an_argument_gets_a_warning() {
    let group = Group::joined(1, "");

    group.run(0, "send --timeout 48 hours").reports(0, "write --timeout 48hours");
    group.run(0, "lock a --ttl=2 h -- true").reports(2, "write --ttl 2h");
    for line in ["send --timeout 60 x", "send --id 2 hours", "lock --permits 2 days -- true"] {
        let errors = group.run(0, line).reports(0, "").stderr;
        assert!(!errors.contains("warning"), "{line}: {errors}");
    }
}

#[test]
fn clients_take_values_as_typed() {
    let mut group = Group::joined(1, "");
    let address = group.address(0);

    group.ok(0, "set offset -5 --timeout '1 Minute'");
    assert_eq!(group.ok(0, "get offset").trim_end(), "-5");
    group.dir.run(&format!("members --agent {address}/ --output JSON")).prints(0, "web1");

    let misspelled = [("ROUNDELAY_AGENT", address.as_str()), ("ROUNDELAY_LOG", "debgu\r")];
    group.dir.start_with("status", &misspelled).finish().is_refused("is not a log level");

    // The argument of the handler does not ask for the help, so the variables still apply.
    let variables = [("ROUNDELAY_AGENT", address.as_str()), ("ROUNDELAY_STATE_DIR", "")];
    let line = "subscribe offset --count 1 --exec echo --arg -h";
    group.dir.start_with(line, &variables).pipe("").prints(0, "-h");
    group.stop();
}

#[test]
fn settings_apply_after_a_path_that_is_not_utf8() {
    let dir = Dir::new();
    dir.write("f.toml", "lease = \"soon\"");

    let mut agent = dir.command(PROGRAM, "agent --data-dir");
    agent.arg(OsStr::from_bytes(b"caf\xe9")).args(["--config", "f.toml"]);
    Process::spawn(&mut agent).finish().is_refused("f.toml:1:9: lease");
}

#[test]
fn experiments_refuse_mistakes_before_they_run() {
    let dir = Dir::new();
    for (line, reason) in [
        ("sim story lost-holder --html missing/a.html", "there is no directory missing"),
        ("bench lock --html .", "add a file name"),
        ("bench multicast --count 18446744073709551615", "is not in 1..="),
    ] {
        dir.run(line).is_refused(reason);
    }

    dir.run("bench multicast --in-process --count 30 --window 4294967295").ok();
}
