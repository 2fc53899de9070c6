//! Invalid input causes one clear error and exit code 2, and never a panic.

use crate::harness::{Dir, json_lines};
use std::net::TcpListener;

#[test]
fn malformed_machines_files_are_explained() {
    let dir = Dir::new();
    let long = format!("{} h", "n".repeat(65));
    for (text, reason) in [
        ("", "machines.txt:1:1: the file lists no addresses"),
        ("# nobody\n", "machines.txt:1:1: the file lists no addresses"),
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
        dir.run("tokenring --name p1 --next p1").is_refused(reason);
        dir.run("gossip --name p1 --neighbors ''").is_refused(reason);
    }
    let many: Vec<String> = (1..=65).map(|n| format!("p{n} 127.0.0.1 {n}\n")).collect();
    dir.write("machines.txt", many.concat());
    dir.run("tokenring").is_refused("has 65 entries, but a group can have at most 64");
    dir.write("machines.txt", b"p1 h 1\np2 \xff 2\n");
    dir.run("tokenring").is_refused("machines.txt:2:4: this is not UTF-8");
    dir.write("machines.txt", b"\xff\xfep\x001\x00");
    dir.run("gossiping").is_refused("machines.txt:1:3: the host of p1 is missing");
}

#[test]
fn malformed_peers_files_are_explained() {
    let dir = Dir::new();
    for (text, reason) in [
        ("", "peers.json:1:1: the file lists no addresses"),
        ("{\n\"p1\": \"h:1\",\n", "peers.json:1:1: this is not JSON: unterminated object"),
        (
            "{\"p1\": “h:1”}",
            "peers.json:1:8: this is not JSON: unexpected token; quotes are straight",
        ),
        ("7", "peers.json:1:2: the host of 7 is missing"),
        ("[]", "peers.json:1:1: the file lists no addresses"),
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
        dir.run("multicast p1 --no-generate").is_refused(reason);
    }
}

/// The error for an unknown name lists the names in the file, so no node has to start.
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
        ("// ours\n{'n1': '127.0.0.1:7101', /* last */\n n2: '127.0.0.1:7102',}", "n1, n2"),
    ] {
        for file in ["machines.txt", "peers.json"] {
            dir.write(file, text);
            let reason = format!("\"p9\" is not in {file}, which lists {names}\n");
            for start in [
                "tokenring --name p9 --machines",
                "gossip --name p9 --machines",
                "multicast p9 --peers",
            ] {
                dir.run(&format!("{start} {file}")).is_refused(&reason);
            }
            std::fs::remove_file(dir.join(file)).unwrap();
        }
    }
    // A missing file is not replaced by another one.
    dir.write("machines.txt", json);
    dir.run("multicast p9").is_refused("peers.json does not exist");
}

#[test]
fn unreadable_files_are_named() {
    let dir = Dir::new();
    dir.run("tokenring")
        .is_refused("machines.txt does not exist; create it, with lines such as p1");
    dir.run("gossip --machines x/y.txt").is_refused("x/y.txt does not exist; ");
    dir.run("multicast --peers .").is_refused("cannot read .: ");
}

#[test]
fn unknown_and_duplicate_names_are_refused() {
    let (dir, _) = Dir::listing(["p1", "p2", "p3"]);
    let unknown = "\"p9\" is not in machines.txt, which lists p1, p2, p3";
    dir.run("tokenring --name p9").is_refused(unknown);
    dir.run("tokenring --name p1 --next p9").is_refused(unknown);
    dir.start("tokenring").pipe("p9\n").is_refused(unknown);
    dir.start("tokenring --name p1").pipe("p9\n").is_refused(unknown);
    let itself = "p1 is this peer itself; name the peer that gets the token after it";
    dir.start("tokenring").pipe("p1\np1\n").is_refused(itself);
    dir.run("gossip p9").is_refused(unknown);
    dir.run("gossip --name p9").is_refused(unknown);
    dir.run("gossip --name p1 --neighbors p2,p9").is_refused(unknown);
    dir.run("gossip --name p1 --neighbors p2,p2").is_refused("p2 is listed twice");
    dir.run("gossip --name p1 --neighbors p1").is_refused("p1 is this peer itself");
    dir.start("gossip").pipe("p1\n2\np2\np9\n").is_refused(unknown);
    dir.start("gossip").pipe("p1\n2\np2\np2\n").is_refused("p2 is listed twice");
    dir.start("gossip").pipe("p1\n3\n").is_refused("\"3\" is not a number from 0 to 2");
    dir.start("gossip").pipe("p1\nmany\n").is_refused("\"many\" is not a number from 0 to 2");
    let unknown = "\"p9\" is not in peers.json, which lists p1, p2, p3";
    dir.run("multicast p9").is_refused(unknown);
    dir.start("multicast").pipe("p9\n").is_refused(unknown);
    dir.start("multicast p1").pipe("perhaps\n").is_refused("\"perhaps\" is not an answer");
}

#[test]
fn incomplete_answers_are_refused() {
    let (dir, _) = Dir::listing(["p1", "p2", "p3"]);
    dir.run("tokenring").is_refused("no answer to \"peer name\"");
    dir.start("tokenring").pipe("p1\n").is_refused("no answer to \"next peer name\"");
    dir.start("gossip").pipe("p1\n1\n").is_refused("no answer to \"name of neighbor 1\"");
    dir.start("multicast").pipe("p1\n").is_refused("no answer to \"generate messages?");
}

#[test]
fn invalid_flags_are_refused() {
    let (dir, _) = Dir::listing(["p1", "p2", "p3"]);
    for (args, reason) in [
        ("tokenring --mode fast", "invalid value 'fast'"),
        ("tokenring --hold soon", "is not a time"),
        ("tokenring --hold 0s", "longer than 0"),
        ("tokenring --nmae p1", "unexpected argument '--nmae'"),
        ("gossip --k 0", "is not a number from 1 to 1000"),
        ("gossip --strategy tree --k 2", "--k belongs to --strategy rumor"),
        ("gossip --generate fast", "is not a rate"),
        ("gossip --generate 1,000", "is not a rate"),
        ("gossip p1 --neighbors '' --words x.txt", "cannot read x.txt"),
        ("multicast p1 --generate 0,5 --words x.txt", "cannot read x.txt"),
        ("tokenring --join p1", "unexpected argument '--join'"),
        ("gossip --join p1 --neighbors p2", "cannot be used with"),
        ("multicast --generate 1 --no-generate", "cannot be used with"),
        ("multicast --output xml", "invalid value 'xml'"),
        ("multicast --listen 127.0.0.1:x p1 --no-generate", "--listen: "),
        ("demo --nodes 1", "1 is not in 2..=33"),
        ("tokenring --group-key a --insecure", "cannot be used with"),
        ("tokenring --ca a --cert b", "--cert-key"),
        ("dance", "unrecognized subcommand"),
    ] {
        dir.run(args).is_refused(reason);
    }
    for line in [
        "tokenring --name p1 --next p2",
        "gossip --name p1 --neighbors ''",
        "multicast p1 --no-generate",
    ] {
        dir.run(&format!("{line} --group-key none.key")).is_refused("cannot read none.key");
    }
}

#[test]
fn port_in_use_is_refused() {
    let dir = Dir::new();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    dir.list(&["p1"], &[listener.local_addr().unwrap().port()]);
    let reason = "the port is in use; stop the program that uses it (is p1 running already?)";
    dir.run("tokenring --name p1 --next p1").is_refused(reason);
    dir.run("gossip --name p1 --neighbors ''").is_refused(reason);
    dir.run("multicast p1 --no-generate").is_refused(reason);
}

#[test]
fn network_requires_key_or_insecure() {
    let dir = Dir::new();
    dir.write("machines.txt", "p1 0.0.0.0 7001\n");
    dir.run("tokenring --name p1 --next p1").is_refused("add --group-key FILE");
    // The refusal comes before the questions.
    let reason = "machines.txt lists addresses on a network";
    dir.run("tokenring").is_refused(reason);
    dir.run("gossip").is_refused(reason);
    dir.run("multicast --peers machines.txt").is_refused(reason);
    // An address for documentation (RFC 5737), which no machine has.
    dir.write("machines.txt", "p1 192.0.2.1 7001\n");
    dir.run("tokenring --name p1 --next p1 --insecure")
        .is_refused("this machine does not have that address");
}

#[test]
fn different_files_are_reported() {
    for [first, second] in [
        ["gossip a --neighbors b", "gossip b --neighbors a"],
        ["multicast a --no-generate", "multicast b --no-generate"],
    ] {
        let (short, (full, ports)) = (Dir::new(), Dir::listing(["a", "b", "c"]));
        short.list(&["a", "b"], &ports);
        let (mut a, mut b) = (short.start(first), full.start(second));
        for (peer, text) in [
            (&mut a, "b has a different file: it also lists c"),
            (&mut b, "a has a different file: it does not list c"),
        ] {
            // Gossip works with different files, so they are no error there.
            if first.starts_with("gossip") {
                peer.wait_text(text);
            } else {
                peer.wait_stderr(text);
            }
        }
    }
}

#[test]
fn errors_are_json_events() {
    let (dir, _) = Dir::listing(["p1", "p2", "p3"]);
    let ended = dir.run("tokenring --name p9 --output json").reports(2, "");
    let [event] = json_lines(&ended.stdout).try_into().unwrap();
    assert_eq!(event["event"], "error");
    assert!(event["message"].as_str().unwrap().starts_with("\"p9\" is not in machines.txt"));
}

#[test]
fn help_has_examples() {
    let dir = Dir::new();
    for command in ["tokenring", "gossip", "gossiping", "multicast", "demo"] {
        assert_eq!(dir.run(&format!("{command} --help")).prints(0, "Examples:").stderr, "");
    }
    assert!(!dir.run("--help").ok().contains("demo-node"));
}
