//! What people get wrong: each mistake is one clear error and exit code 2, and never a panic.

use crate::process::{Dir, Ended, run};
use std::{fmt::Write as _, net::TcpListener};

/// Runs the program, and checks that it ends with one error that says `reason`.
fn refused(dir: &Dir, args: &[&str], input: &str, reason: &str) {
    let Ended { code, stdout, stderr } = run(dir, args, input);
    let context = format!("{args:?}\nstdout: {stdout}\nstderr: {stderr}");
    assert_eq!(code, Some(2), "{context}");
    assert_eq!(stdout, "", "{context}");
    assert_eq!(stderr.matches("error: ").count(), 1, "{context}");
    assert!(stderr.contains(reason), "{reason:?} is missing: {context}");
    assert!(!stderr.contains("panicked"), "{context}");
}

#[test]
fn malformed_machines_files_are_explained() {
    let dir = Dir::new();
    let long = format!("{} h", "n".repeat(65));
    let mut many = String::new();
    for n in 1..=65 {
        writeln!(many, "p{n} 127.0.0.1 {n}").unwrap();
    }
    for (text, reason) in [
        ("", "machines.txt:1:1: the file lists no nodes"),
        ("# nobody\n", "machines.txt:1:1: the file lists no nodes"),
        ("p1\n", "machines.txt:1:3: the host of p1 is missing"),
        ("p1 h 1\np2 h 2 3\n", "machines.txt:2:8: unexpected \"3\""),
        ("p1 h port\n", "machines.txt:1:6: \"port\" is not a port"),
        ("p1 h 0\n", "machines.txt:1:6: \"0\" is not a port"),
        ("p1 h 65536\n", "machines.txt:1:6: \"65536\" is not a port"),
        ("p1 h:1 2\n", "machines.txt:1:8: \"h:1\" already has a port"),
        ("p1 ::1\n", "machines.txt:1:4: "),
        ("p1 300.0.0.1\n", "machines.txt:1:4: \"300.0.0.1\" is not an IPv4 address"),
        ("Ana Silva 127.0.0.1 7001\n", "write Ana-Silva 127.0.0.1 7001"),
        (long.as_str(), "machines.txt:1:1: a name can have at most 64 bytes"),
        ("p1 h 1\np1 h 2\n", "machines.txt:2:1: the name p1 is used twice"),
        ("p1 h 1\np2 h 1\n", "machines.txt:2:4: h:1 is already the address of p1"),
    ] {
        dir.write("machines.txt", text);
        refused(&dir, &["tokenring", "--name", "p1", "--next", "p1"], "", reason);
        refused(&dir, &["gossip", "--name", "p1", "--neighbors", ""], "", reason);
    }
    dir.write("machines.txt", many);
    refused(&dir, &["tokenring"], "", "lists 65 nodes, but a group can have at most 64");
    dir.write("machines.txt", b"p1 h 1\np2 \xff 2\n");
    refused(&dir, &["tokenring"], "", "machines.txt:2:4: this is not UTF-8");
    dir.write("machines.txt", b"\xff\xfep\x001\x00");
    refused(&dir, &["gossiping"], "", "machines.txt:1:3: the host of p1 is missing");
}

#[test]
fn malformed_peers_files_are_explained() {
    let dir = Dir::new();
    for (text, reason) in [
        ("", "peers.json:1:1: the file lists no nodes"),
        ("{\n\"p1\": \"h:1\",\n", "peers.json:3:1: this is not JSON"),
        ("7", "peers.json:1:2: the host of 7 is missing"),
        ("[]", "peers.json:1:1: the file lists no nodes"),
        ("[{\"name\":\"p1\",\"host\":\"h\"}]", "peers.json:1:2: \"port\" is missing"),
        (
            "[{\"name\":\"p1\",\"host\":\"h\",\"port\":\"x\"}]",
            "peers.json:1:33: \"x\" is not a port",
        ),
        ("{\"p1\": 7}", "peers.json:1:8: the address of p1 must be"),
        ("{\"p1\": \"h\"}", "peers.json:1:8: \"h\" has no port"),
        ("{\"p1\": \"h:1\", \"p1\": \"h:2\"}", "peers.json:1:15: the name p1 is used twice"),
        ("{\"p1\": \"h:1\", \"p2\": \"h:1\"}", "peers.json:1:21: h:1 is already the address of p1"),
    ] {
        dir.write("peers.json", text);
        refused(&dir, &["multicast", "p1", "--no-generate"], "", reason);
    }
}

/// The error for an unknown name lists those of the file: so nothing has to be started.
#[test]
fn all_programs_read_all_formats() {
    let dir = Dir::new();
    let json = r#"{
    "n1": "localhost:7101",
    "n2": "localhost:7102"
}"#;
    for (text, names) in [
        (json, "n1, n2"),
        ("n1,127.0.0.1,7101\nn2,127.0.0.1,7102\n", "n1, n2"),
        ("n1;127.0.0.1;7101\r\nn2;127.0.0.1;7102\r\n", "n1, n2"),
        ("name\thost\nn1\t127.0.0.1:7101\nn2\t127.0.0.1:7102\n", "n1, n2"),
        ("name host port\nn1 127.0.0.1 7101\nn2 127.0.0.1 7102\n", "n1, n2"),
        ("10.0.0.1 n1\n10.0.0.2 n2\n", "n1, n2"),
        ("n1 http://127.0.0.1:7101\nn2 http://127.0.0.1:7102\n", "n1, n2"),
        ("n1: 127.0.0.1:7101\nn2: 127.0.0.1:7102\n", "n1, n2"),
        ("127.0.0.1:7101\n127.0.0.1:7102\n", "127.0.0.1:7101, 127.0.0.1:7102"),
        (r#"[{"id": "n1", "addr": "h:1"}, {"id": "n2", "addr": "h:2"}]"#, "n1, n2"),
        (r#"{"peers": [{"Name": "n1", "ip": "::1", "port": "1", "role": "x"}]}"#, "n1"),
        ("{“n1”: “127.0.0.1:7101”,\n “n2”: “127.0.0.1:7102”,}", "n1, n2"),
    ] {
        for file in ["machines.txt", "peers.json"] {
            dir.write(file, text);
            let reason = format!("\"p9\" is not in {file}, which lists {names}\n");
            refused(&dir, &["tokenring", "--machines", file, "--name", "p9"], "", &reason);
            refused(&dir, &["gossip", "--machines", file, "--name", "p9"], "", &reason);
            refused(&dir, &["multicast", "--peers", file, "p9"], "", &reason);
            refused(&dir, &["agent", "--join", file, "--name", "p9"], "", &reason);
            std::fs::remove_file(dir.path().join(file)).unwrap();
        }
    }
    // A missing file is not replaced by another one.
    dir.write("machines.txt", json);
    refused(&dir, &["multicast", "p9"], "", "peers.json does not exist");
}

#[test]
fn unreadable_files_are_named() {
    let dir = Dir::new();
    refused(
        &dir,
        &["tokenring"],
        "",
        "machines.txt does not exist; create it, with one line per node",
    );
    refused(&dir, &["gossip", "--machines", "x/y.txt"], "", "x/y.txt does not exist; ");
    refused(&dir, &["multicast", "--peers", "."], "", "cannot read .: ");
}

#[test]
fn unknown_and_duplicate_names_are_refused() {
    let (dir, _) = Dir::listing(["p1", "p2", "p3"]);
    let unknown = "\"p9\" is not in machines.txt, which lists p1, p2, p3";
    refused(&dir, &["tokenring", "--name", "p9"], "", unknown);
    refused(&dir, &["tokenring", "--name", "p1", "--next", "p9"], "", unknown);
    refused(&dir, &["tokenring"], "p9\n", unknown);
    refused(&dir, &["tokenring", "--name", "p1"], "p9\n", unknown);
    let itself = "p1 is this node itself; name the node that gets the token after it";
    refused(&dir, &["tokenring"], "p1\np1\n", itself);
    refused(&dir, &["gossip", "p9"], "", unknown);
    refused(&dir, &["gossip", "--name", "p9"], "", unknown);
    refused(&dir, &["gossip", "--name", "p1", "--neighbors", "p2,p9"], "", unknown);
    refused(&dir, &["gossip", "--name", "p1", "--neighbors", "p2,p2"], "", "p2 is listed twice");
    refused(&dir, &["gossip", "--name", "p1", "--neighbors", "p1"], "", "p1 is this node itself");
    refused(&dir, &["gossip"], "p1\n2\np2\np9\n", unknown);
    refused(&dir, &["gossip"], "p1\n2\np2\np2\n", "p2 is listed twice");
    refused(&dir, &["gossip"], "p1\n3\n", "\"3\" is not a number from 0 to 2");
    refused(&dir, &["gossip"], "p1\nmany\n", "\"many\" is not a number from 0 to 2");
    let unknown = "\"p9\" is not in peers.json, which lists p1, p2, p3";
    refused(&dir, &["multicast", "p9"], "", unknown);
    refused(&dir, &["multicast"], "p9\n", unknown);
    refused(&dir, &["multicast", "p1"], "perhaps\n", "\"perhaps\" is not an answer");
}

#[test]
fn incomplete_answers_are_refused() {
    let (dir, _) = Dir::listing(["p1", "p2", "p3"]);
    refused(&dir, &["tokenring"], "", "no answer to \"peer name\"");
    refused(&dir, &["tokenring"], "p1\n", "no answer to \"next peer name\"");
    refused(&dir, &["gossip"], "p1\n1\n", "no answer to \"name of neighbour 1\"");
    refused(&dir, &["multicast"], "p1\n", "no answer to \"generate messages?");
}

#[test]
fn invalid_flags_are_refused() {
    let (dir, _) = Dir::listing(["p1", "p2", "p3"]);
    for (args, reason) in [
        (&["tokenring", "--mode", "fast"][..], "invalid value 'fast'"),
        (&["tokenring", "--hold", "soon"], "is not a time"),
        (&["tokenring", "--hold", "0s"], "longer than 0"),
        (&["tokenring", "--nmae", "p1"], "unexpected argument '--nmae'"),
        (&["gossip", "--k", "0"], "is not a number from 1 to 1000"),
        (&["gossip", "--strategy", "tree", "--k", "2"], "--k belongs to --strategy rumor"),
        (&["gossip", "--generate", "fast"], "is not a rate"),
        (&["gossip", "--generate", "1,000"], "is not a rate"),
        (&["gossip", "p1", "--neighbors", "", "--words", "x.txt"], "cannot read x.txt"),
        (&["multicast", "p1", "--generate", "0,5", "--words", "x.txt"], "cannot read x.txt"),
        (&["tokenring", "--join", "p1"], "unexpected argument '--join'"),
        (&["gossip", "--join", "p1", "--neighbors", "p2"], "cannot be used with"),
        (&["multicast", "--generate", "1", "--no-generate"], "cannot be used with"),
        (&["multicast", "--output", "xml"], "invalid value 'xml'"),
        (&["multicast", "--listen", "127.0.0.1:x", "p1", "--no-generate"], "--listen: "),
        (&["demo", "--nodes", "1"], "1 is not in 2..=33"),
        (&["tokenring", "--group-key", "a", "--insecure"], "cannot be used with"),
        (&["tokenring", "--ca", "a", "--cert", "b"], "--cert-key"),
        (&["dance"], "unrecognized subcommand"),
    ] {
        refused(&dir, args, "", reason);
    }
    for program in ["tokenring", "gossip", "multicast"] {
        let name =
            if program == "multicast" { &["p1", "--no-generate"][..] } else { &["--name", "p1"] };
        let more = match program {
            "tokenring" => &["--next", "p2"][..],
            "gossip" => &["--neighbors", ""],
            _ => &[],
        };
        let args = [&[program], name, more, &["--group-key", "none.key"]].concat();
        refused(&dir, &args, "", "cannot read none.key");
    }
}

#[test]
fn port_in_use_is_refused() {
    let dir = Dir::new();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let peers = [("p1", listener.local_addr().unwrap().port())];
    dir.machines(&peers);
    dir.peers(&peers);
    let reason = "the port is in use; stop the program that uses it (is p1 running already?)";
    refused(&dir, &["tokenring", "--name", "p1", "--next", "p1"], "", reason);
    refused(&dir, &["gossip", "--name", "p1", "--neighbors", ""], "", reason);
    refused(&dir, &["multicast", "p1", "--no-generate"], "", reason);
}

#[test]
fn network_requires_key_or_insecure() {
    let dir = Dir::new();
    dir.write("machines.txt", "p1 0.0.0.0 7001\n");
    refused(&dir, &["tokenring", "--name", "p1", "--next", "p1"], "", "add --group-key FILE");
    // The refusal comes before the questions.
    let reason = "machines.txt lists addresses on a network";
    refused(&dir, &["tokenring"], "", reason);
    refused(&dir, &["gossip"], "", reason);
    refused(&dir, &["multicast", "--peers", "machines.txt"], "", reason);
    // An address for documentation (RFC 5737), which is no machine's.
    dir.write("machines.txt", "p1 192.0.2.1 7001\n");
    let args = ["tokenring", "--name", "p1", "--next", "p1", "--insecure"];
    refused(&dir, &args, "", "this machine does not have that address");
}

#[test]
fn errors_are_json_events() {
    let (dir, _) = Dir::listing(["p1", "p2", "p3"]);
    let Ended { code, stdout, .. } =
        run(&dir, &["tokenring", "--name", "p9", "--output", "json"], "");
    assert_eq!(code, Some(2));
    let event: serde_json::Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!(event["event"], "error");
    assert!(event["message"].as_str().unwrap().starts_with("\"p9\" is not in machines.txt"));
}

#[test]
fn help_has_examples() {
    let dir = Dir::new();
    for command in ["tokenring", "gossip", "gossiping", "multicast", "demo"] {
        let Ended { code, stdout, stderr } = run(&dir, &[command, "--help"], "");
        assert_eq!((code, stderr.as_str()), (Some(0), ""), "{command}");
        assert!(stdout.contains("Examples:"), "{command}: {stdout}");
    }
    let Ended { code, stdout, .. } = run(&dir, &["--help"], "");
    assert_eq!(code, Some(0));
    assert!(!stdout.contains("demo-node"), "{stdout}");
}
