//! The programs on a terminal, which `script` (util-linux) provides.

use crate::process::{Dir, Process, SOON, free_ports, has_terminal, terminal};
use std::{io::Write, sync::mpsc::RecvTimeoutError, time::Instant};

/// Types each of `keys` when the text before it has appeared. Returns the whole output and the exit
/// code.
fn at_terminal(dir: &Dir, args: &str, keys: &[(&str, &str)]) -> (String, Option<i32>) {
    // `exec`: otherwise Ctrl-C may end the shell as well.
    //
    // `env`: the environment of the tests may ignore Ctrl-C, which children inherit.
    let program = env!("CARGO_BIN_EXE_roundelay");
    let command = format!("exec env --default-signal=INT,QUIT {program} {args}");
    let (mut script, mut stdin, shown) = terminal::spawn(dir, &command);
    let mut screen = Vec::new();
    let mut from = 0;
    let deadline = Instant::now() + SOON;
    for (before, key) in keys {
        loop {
            let text = String::from_utf8_lossy(&screen[from..]).into_owned();
            if text.contains(before) {
                break;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            let Ok(bytes) = shown.recv_timeout(left) else {
                let _ = script.kill();
                panic!("{before:?} did not appear in {:?}", String::from_utf8_lossy(&screen));
            };
            screen.extend(bytes);
        }
        from = screen.len();
        stdin.write_all(key.as_bytes()).unwrap();
    }
    loop {
        match shown.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            Ok(bytes) => screen.extend(bytes),
            Err(RecvTimeoutError::Disconnected) => break,
            Err(RecvTimeoutError::Timeout) => {
                let _ = script.kill();
                panic!("it did not end: {:?}", String::from_utf8_lossy(&screen));
            }
        }
    }
    let code = script.wait().unwrap().code();
    (String::from_utf8_lossy(&screen).into_owned(), code)
}

#[test]
fn typed_ahead_lines_are_kept() {
    if !has_terminal() {
        return;
    }
    let (dir, _) = Dir::listing(["p1"]);
    let keys = [
        ("peer name: ", "p9\r"),
        ("peer name: ", "p1\r"),
        ("next peer name: ", "p1\r"),
        ("> ", "start\r"),
        ("the ring is p1 → p1", "lock\r"),
        ("you have the lock (fence 1", "lock\runlock\runlock\r"),
        ("you do not have the lock", "quit\r"),
    ];
    let (shown, code) = at_terminal(&dir, "tokenring", &keys);
    assert_eq!(code, Some(0), "{shown}");
    for text in [
        "is not in machines.txt, which lists p1",
        "(fence 1); unlock releases it",
        "you released the lock",
    ] {
        assert!(shown.contains(text), "{text:?} is missing: {shown}");
    }
}

#[test]
fn ctrl_c_and_ctrl_d_leave() {
    if !has_terminal() {
        return;
    }
    let (dir, _) = Dir::listing(["p1", "p2"]);
    for key in ["\u{3}", "\u{4}"] {
        // While a question is open, and with and without a partly typed line.
        for keys in [
            vec![("node name: ", key)],
            vec![("node name: ", "p1\r"), ("neighbours: ", "0\r"), ("> ", key)],
        ] {
            let (shown, code) = at_terminal(&dir, "gossip", &keys);
            assert_eq!(code, Some(0), "{keys:?}: {shown}");
        }
    }
}

#[test]
fn json_needs_no_editor() {
    if !has_terminal() {
        return;
    }
    let (dir, _) = Dir::listing(["p1"]);
    let keys = [
        ("generate messages?", "n\n"),
        ("\"event\":\"view\"", "hello\n"),
        ("\"delivered\"", "\u{4}"),
    ];
    let (shown, code) = at_terminal(&dir, "multicast p1 --output json", &keys);
    assert_eq!(code, Some(0), "{shown}");
}

#[test]
fn locked_command_owns_the_terminal() {
    if !has_terminal() {
        return;
    }
    let (dir, [port]) = Dir::listing(["p1"]);
    let mut agent = Process::agent(&dir, "p1");
    agent.first("view");
    let script = "trap \"echo interrupted once; exit 3\" INT; test -t 0 && echo name?; read name; \
                  echo hello $name; while :; do sleep 0.01; done";
    let lock = format!("lock a --agent 127.0.0.1:{port} -- sh -c '{script}'");
    let keys = [("name?", "me\r"), ("hello me", "\u{3}")];
    let (shown, code) = at_terminal(&dir, &lock, &keys);
    assert_eq!((code, shown.matches("interrupted once").count()), (Some(3), 1), "{shown}");
}

/// Uses the files, answers and commands of the original Python programs.
#[test]
fn python_walk_works_unchanged() {
    if !has_terminal() {
        return;
    }
    let dir = Dir::new();
    let start = |program: &str, more: &[&str]| {
        let [one, two] = free_ports();
        let file =
            format!("{{\n    \"n1\": \"localhost:{one}\",\n    \"n2\": \"localhost:{two}\"\n}}\n");
        dir.write("machines.txt", file);
        let mut other = Process::start(&dir, &[&[program, "--output", "json"], more].concat());
        other.wait_for("ready");
        other
    };

    let mut other = start("tokenring", &["--name", "n2", "--next", "n1"]);
    let keys = [
        ("peer name: ", "n1\r"),
        ("next peer name: ", "n1\r"),
        ("next peer name: ", "n2\r"),
        ("type start at one node", "start\r"),
        ("the ring is n1", "lock\r"),
        ("you have the lock (fence 1", "unlock\r"),
        ("you released the lock", "?\r"),
        ("fence: the number of a grant", "exit\r"),
    ];
    let (shown, code) = at_terminal(&dir, "tokenring", &keys);
    assert_eq!(code, Some(0), "{shown}");
    assert!(shown.contains("machines.txt lists n1, n2"), "{shown}");
    assert!(shown.contains("n1 is this node itself"), "{shown}");
    other.wait_peer("n1", "left");

    dir.write("words.txt", "1\nalpha\n");
    let mut other = start("gossip", &["n2", "--neighbors", ""]);
    let keys = [
        ("node name: ", "n1\r"),
        ("number of neighbours: ", "1\r"),
        ("name of neighbour 1: ", "n2\r"),
        ("take random texts from words.txt? (y, n): ", "y\r"),
        ("n2 is up", "hello\r"),
        ("hello", "/generate 20\r"),
        ("generating 20 per second", ""),
        ("alpha", "help\r"),
        ("/generate RATE", "quit\r"),
    ];
    let (shown, code) = at_terminal(&dir, "gossip", &keys);
    assert_eq!(code, Some(0), "{shown}");
    other.wait("a typed text", |event| event["text"] == "hello");
    other.wait("a text of the file", |event| event["text"] == "alpha");

    let mut other = start("multicast", &["n2", "--no-generate", "--peers", "machines.txt"]);
    let keys = [
        ("name: ", "n1\r"),
        ("generate messages? (y, n, or how many per second): ", "1/30\r"),
        ("take random texts from words.txt? (y, n): ", "n\r"),
        ("all nodes are connected: n1, n2", "hello\r"),
        ("n1: hello", "quit\r"),
    ];
    let (shown, code) = at_terminal(&dir, "multicast --peers machines.txt", &keys);
    assert_eq!(code, Some(0), "{shown}");
    other.wait("the message", |event| event["event"] == "delivered" && event["text"] == "hello");
}
