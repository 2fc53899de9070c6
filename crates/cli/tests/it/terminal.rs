//! The programs on a terminal, which `script` (util-linux) provides.

use crate::harness::{
    Dir, Group, PROGRAM, assert_contains, free_ports,
    terminal::{Terminal, has_terminal},
};

/// Presses each of `keys` when the text before it has appeared. Expects this exit code, and returns
/// the whole output.
fn converse(dir: &Dir, args: &str, keys: &[(&str, &str)], code: i32) -> String {
    // Without `exec`, Ctrl-C may end the shell as well. `env` is needed because the environment of
    // the tests may ignore Ctrl-C, which children inherit.
    let command = format!("exec env --default-signal=INT,QUIT {PROGRAM} {args}");
    let mut terminal = Terminal::spawn(dir, &command);
    for (prompt, keys) in keys {
        terminal.answer(prompt, keys);
    }
    terminal.finish(code)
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
        ("you have the lock (fencing token 1", "lock\runlock\runlock\r"),
        ("you do not have the lock", "quit\r"),
    ];
    let shown = converse(&dir, "tokenring", &keys, 0);
    for text in [
        "is not in machines.txt, which lists p1",
        "(fencing token 1); unlock releases it",
        "you released the lock",
    ] {
        assert_contains(&shown, text);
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
            vec![("peer name: ", key)],
            vec![("peer name: ", "p1\r"), ("neighbors: ", "0\r"), ("> ", key)],
        ] {
            converse(&dir, "gossip", &keys, 0);
        }
    }
}

#[test]
fn typed_text_survives_ctrl_z() {
    if !has_terminal() {
        return;
    }
    for (line, answer) in [
        ("multicast p1 --no-generate", "p1: help me"),
        ("gossip p1 --neighbors ''", "p1 (here): help me"),
        ("tokenring p1 --next p1", "help takes no arguments"),
    ] {
        let (dir, _) = Dir::listing(["p1"]);
        let mut terminal = Terminal::in_shell(&dir, line);
        terminal.answer("> ", "he me");
        terminal.wait_text("> he me");

        // Whether the editor sets its mode too early depends on the order of two threads.
        for _ in 0..5 {
            terminal.suspend_and_resume();
            terminal.wait_text("> he me");
        }
        terminal.press("\u{1b}[D\u{1b}[D\u{1b}[Dlp");
        terminal.wait_text("> help me");
        terminal.press("\r");
        terminal.wait_text(answer);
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
    converse(&dir, "multicast p1 --output json", &keys, 0);
}

#[test]
fn locked_command_owns_the_terminal() {
    if !has_terminal() {
        return;
    }
    let group = Group::joined(1, "");
    let script = "trap \"echo interrupted once; exit 3\" INT; test -t 0 && echo name?; read name; \
                  echo hello $name; while :; do sleep 0.01; done";
    let lock = format!("lock a --agent {} -- sh -c '{script}'", group.address(0));
    let keys = [("name?", "me\r"), ("hello me", "\u{3}")];
    let shown = converse(&group.dir, &lock, &keys, 3);
    assert_eq!(shown.matches("interrupted once").count(), 1, "{shown}");
}

/// Uses the files, answers and commands of the original Python programs.
#[test]
fn python_sessions_work_unchanged() {
    if !has_terminal() {
        return;
    }
    let dir = Dir::new();
    let start = |line: &str| {
        let [one, two] = free_ports();
        let file =
            format!("{{\n    \"n1\": \"localhost:{one}\",\n    \"n2\": \"localhost:{two}\"\n}}\n");
        dir.write("machines.txt", file);
        dir.start_node(line)
    };

    let mut other = start("tokenring --name n2 --next n1");
    let keys = [
        ("peer name: ", "n1\r"),
        ("next peer name: ", "n1\r"),
        ("next peer name: ", "n2\r"),
        ("type start at one peer", "start\r"),
        ("the ring is n1", "lock\r"),
        ("you have the lock (fencing token 1", "unlock\r"),
        ("you released the lock", "?\r"),
        ("fencing token: the number of a grant", "exit\r"),
    ];
    let shown = converse(&dir, "tokenring", &keys, 0);
    assert_contains(&shown, "machines.txt lists n1, n2");
    assert_contains(&shown, "n1 is this peer itself");
    other.wait_peer("n1", "left");

    dir.write("words.txt", "1\nalpha\n");
    let mut other = start("gossip n2 --neighbors ''");
    let keys = [
        ("peer name: ", "n1\r"),
        ("number of neighbors: ", "1\r"),
        ("name of neighbor 1: ", "n2\r"),
        ("take random texts from words.txt? (y, n): ", "y\r"),
        ("sending a random text about every 30 seconds", ""),
        ("n2 is up", "hello\r"),
        ("hello", "/generate 20\r"),
        ("generating 20 per second", ""),
        ("alpha", "help\r"),
        ("/generate RATE", "quit\r"),
    ];
    converse(&dir, "gossip", &keys, 0);
    other.find_message("hello");
    other.find_message("alpha");

    let mut other = start("multicast n2 --no-generate --peers machines.txt");
    let keys = [
        ("name: ", "n1\r"),
        ("generate messages? (y, n, or how many per second): ", "1/30\r"),
        ("take random texts from words.txt? (y, n): ", "n\r"),
        ("all peers are connected: n1, n2", "hello\r"),
        (": hello", "quit\r"),
    ];
    converse(&dir, "multicast --peers machines.txt", &keys, 0);
    other.wait("the message", |event| event["event"] == "delivered" && event["text"] == "hello");
}

#[test]
fn programs_accept_the_flags_of_each_other() {
    if !has_terminal() {
        return;
    }
    let (dir, _) = Dir::listing(["n1"]);
    dir.write("words.txt", "1\nalpha\n");

    let keys = [("generate messages?", "n\r"), ("all peers are connected", "quit\r")];
    let shown = converse(&dir, "multicast --name n1 --machines machines.txt", &keys, 0);
    assert!(!shown.contains("words.txt"), "{shown}");

    dir.start("gossip n1 --peers machines.txt --neighbors ''").pipe("quit\n").ok();
    dir.start("tokenring n1 --peers machines.txt --next n1").pipe("quit\n").ok();
}
