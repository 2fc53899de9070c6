//! The chat and `top`, on a real terminal (`script` of util-linux) and in pipes.

use crate::process::{
    Dir, Process, SOON, all_join, free_ports, has_terminal, run,
    terminal::{Terminal, shown},
};
use std::time::{Duration, Instant};

fn at(port: u16) -> String {
    format!("--agent=127.0.0.1:{port}")
}

#[test]
fn two_machines_chat() {
    if !has_terminal() {
        return;
    }
    let (dir, [one, two]) = Dir::listing(["web1", "web2"]);
    let mut agents = ["web1", "web2"].map(|name| Process::agent(&dir, name));
    all_join(&mut agents);
    // Plain text from the other machine.
    let before: Vec<String> = (1..=40).map(|n| format!("number {n}")).collect();
    let piped = run(&dir, &["chat", &at(two)], &before.join("\n"));
    assert_eq!(piped.code, Some(0), "{}", piped.stderr);
    assert!(piped.stdout.contains("   40  web2: number 40"), "{}", piped.stdout);

    let mut terminal = Terminal::open(&dir, &format!("chat {}", at(one)));
    terminal.wait_text("   40   web2: number 40\n── you joined here ─");
    terminal.wait_text("web1 · online: web1, web2");
    terminal.press("hello\r");
    terminal.wait_text("   41✓✓ web1: hello");
    assert!(agents[0].is_running() && agents[1].is_running());
    let hostile = run(&dir, &["send", &at(two), "\u{1b}[2J\u{1b}]0;x\u{7}\u{202e}gotcha"], "");
    assert_eq!((hostile.code, hostile.stdout.as_str()), (Some(0), "42\n"), "{}", hostile.stderr);
    terminal.wait_text("   42   web2: \\u{1b}[2J\\u{1b}]0;x\\u{7}\\u{202e}gotcha");
    assert!(terminal.parser.screen().contents().contains("   41✓✓ web1: hello"));

    // PageUp to the first message, and back to the end.
    terminal.press("\u{1b}[5~\u{1b}[5~\u{1b}[5~");
    terminal.wait_text("    1   web2: number 1\n");
    terminal.press("\u{1b}[6~");
    terminal.wait("what follows", |screen| !shown(screen).contains("    1   web2: number 1\n"));
    terminal.press("/search number 7\r");
    terminal.wait_text("found at 7");
    terminal.press("\u{1b}");
    terminal.wait_text("gotcha");

    terminal.resize(30, 100);
    terminal.wait("the line at the new end", |screen| {
        let rows: Vec<String> = screen.rows(0, 100).collect();
        rows[29].starts_with('>') && rows[1..28].concat().contains("number 17")
    });
    // Pasted lines need a confirmation.
    terminal.press("\u{1b}[200~a\rb\u{1b}[201~");
    terminal.wait_text("send 2 lines as 2 messages (a…)? y or n");
    terminal.press("y");
    terminal.wait_text("   44✓✓ web1: b");
    terminal.press("\u{3}");
    terminal.expect_restored();
}

#[test]
fn chat_survives_agent_restart() {
    if !has_terminal() {
        return;
    }
    let (dir, [port]) = Dir::listing(["web1"]);
    let mut first = Process::agent(&dir, "web1");
    first.first("view");
    let mut terminal = Terminal::open(&dir, &format!("chat {}", at(port)));
    terminal.press("one\r");
    terminal.wait_text("    1✓✓ web1: one");
    first.signal("KILL");
    terminal.wait_text("reconnecting: no agent at");
    terminal.press("two\r");
    terminal.wait_text("…   two");
    // Without a data directory, the restarted agent creates another group whose positions start at
    // 1.
    let _second = Process::agent(&dir, "web1");
    terminal.wait_text("numbering starts again\n    1✓✓ web1: two");
    terminal.press("/quit\r");
    terminal.expect_restored();

    let [unused] = free_ports();
    let alone = run(&dir, &["chat", &at(unused)], "x\n");
    assert_eq!(alone.code, Some(3), "{}", alone.stderr);
}

#[test]
fn top_shows_locks_and_members() {
    if !has_terminal() {
        return;
    }
    let (dir, [port]) = Dir::listing(["web1"]);
    let mut agent = Process::agent(&dir, "web1");
    agent.first("view");
    let mut terminal = Terminal::open(&dir, &format!("top {}", at(port)));
    terminal.wait("the member", |screen| {
        screen.rows(0, 80).any(|row| words(&row).starts_with(&["web1", "up", "member"]))
    });
    let lock = ["lock", &at(port), "nightly", "--", "sh", "-c", "echo $ROUNDELAY_FENCE; read x"];
    let mut holder = Process::start(&dir, &lock);
    let (_, fence) = holder.line(Instant::now() + SOON).unwrap();
    let mut waiter = Process::start(&dir, &["lock", &at(port), "nightly", "--", "true"]);
    terminal.wait("the lock", |screen| {
        // The rate is unknown at first, and then zero.
        let expected = |rate| ["nightly", "web1", fence.as_str(), rate, "1", "here"];
        screen.rows(0, 80).any(|row| ["-", "0.0"].iter().any(|rate| words(&row) == expected(rate)))
    });
    let once = run(&dir, &["top", &at(port)], "");
    assert!(once.stdout.contains("web1 is up, member"), "{}", once.stdout);
    let held = format!("nightly: held by web1 (fence {fence}, for ");
    assert!(once.stdout.contains(&held), "{}", once.stdout);
    holder.say("");
    assert_eq!(waiter.wait_end(SOON).0, Some(0));
    terminal.press("q");
    terminal.expect_restored();
    agent.signal("TERM");
    assert_eq!(agent.wait_end(Duration::from_secs(5)).0, Some(0));
}

fn words(row: &str) -> Vec<&str> {
    row.split_whitespace().collect()
}
