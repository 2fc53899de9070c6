//! The chat and `top`, on a real terminal (`script` of util-linux) and in pipes.

use crate::process::{
    Dir, Process, SOON, free_ports, has_terminal, run,
    seat::{Seat, shown},
};
use std::time::{Duration, Instant};

fn agent(dir: &Dir, name: &str) -> Process {
    let args = ["agent", "--name", name, "--machines", "machines.txt", "--output", "json"];
    let mut agent = Process::start(dir, &args);
    agent.wait_for("ready");
    agent
}

fn at(port: u16) -> String {
    format!("--agent=127.0.0.1:{port}")
}

#[test]
fn two_machines_chat() {
    if !has_terminal() {
        return;
    }
    let dir = Dir::new();
    let [one, two] = free_ports();
    dir.machines(&[("web1", one), ("web2", two)]);
    let mut agents = ["web1", "web2"].map(|name| agent(&dir, name));
    for agent in &mut agents {
        agent.first("view");
    }
    // Plain text from the other machine.
    let before: Vec<String> = (1..=40).map(|n| format!("number {n}")).collect();
    let piped = run(&dir, &["chat", &at(two)], &before.join("\n"));
    assert_eq!(piped.code, Some(0), "{}", piped.stderr);
    assert!(piped.stdout.contains("   40  web2: number 40"), "{}", piped.stdout);

    let mut seat = Seat::take(&dir, &format!("chat {}", at(one)));
    seat.wait_text("   40   web2: number 40\n── you joined here ─");
    seat.wait_text("web1 · online: web1, web2");
    seat.press("hello\r");
    seat.wait_text("   41✓✓ web1: hello");
    assert!(agents[0].is_running() && agents[1].is_running());
    let hostile = run(&dir, &["send", &at(two), "\u{1b}[2J\u{1b}]0;x\u{7}\u{202e}gotcha"], "");
    assert_eq!((hostile.code, hostile.stdout.as_str()), (Some(0), "42\n"), "{}", hostile.stderr);
    seat.wait_text("   42   web2: \\u{1b}[2J\\u{1b}]0;x\\u{7}\\u{202e}gotcha");
    assert!(seat.terminal.screen().contents().contains("   41✓✓ web1: hello"));

    // PageUp to the first message, and back to the end.
    seat.press("\u{1b}[5~\u{1b}[5~\u{1b}[5~");
    seat.wait_text("    1   web2: number 1\n");
    seat.press("\u{1b}[6~");
    seat.wait("what follows", |screen| !shown(screen).contains("    1   web2: number 1\n"));
    seat.press("/search number 7\r");
    seat.wait_text("found at 7");
    seat.press("\u{1b}");
    seat.wait_text("gotcha");

    seat.resize(30, 100);
    seat.wait("the line at the new end", |screen| {
        let rows: Vec<String> = screen.rows(0, 100).collect();
        rows[29].starts_with('>') && rows[1..28].concat().contains("number 17")
    });
    // Pasted lines need a confirmation.
    seat.press("\u{1b}[200~a\rb\u{1b}[201~");
    seat.wait_text("send 2 lines as 2 messages (a…)? y or n");
    seat.press("y");
    seat.wait_text("   44✓✓ web1: b");
    seat.press("\u{3}");
    seat.expect_given_back();
}

#[test]
fn chat_survives_agent_restart() {
    if !has_terminal() {
        return;
    }
    let dir = Dir::new();
    let [port] = free_ports();
    dir.machines(&[("web1", port)]);
    let mut first = agent(&dir, "web1");
    first.first("view");
    let mut seat = Seat::take(&dir, &format!("chat {}", at(port)));
    seat.press("one\r");
    seat.wait_text("    1✓✓ web1: one");
    first.signal("KILL");
    seat.wait_text("reconnecting: no agent at");
    seat.press("two\r");
    seat.wait_text("…   two");
    // Without a data directory, the restarted agent creates another group whose positions start at
    // 1.
    let _second = agent(&dir, "web1");
    seat.wait_text("numbering starts again\n    1✓✓ web1: two");
    seat.press("/quit\r");
    seat.expect_given_back();

    let alone = run(&dir, &["chat", "--agent=127.0.0.1:1"], "x\n");
    assert_eq!(alone.code, Some(3), "{}", alone.stderr);
}

#[test]
fn top_shows_locks_and_members() {
    if !has_terminal() {
        return;
    }
    let dir = Dir::new();
    let [port] = free_ports();
    dir.machines(&[("web1", port)]);
    let mut agent = agent(&dir, "web1");
    agent.first("view");
    let mut seat = Seat::take(&dir, &format!("top {}", at(port)));
    seat.wait("the member", |screen| {
        screen.rows(0, 80).any(|row| words(&row).starts_with(&["web1", "up", "member"]))
    });
    let lock = ["lock", &at(port), "nightly", "--", "sh", "-c", "echo $ROUNDELAY_FENCE; read x"];
    let mut holder = Process::start(&dir, &lock);
    let (_, fence) = holder.line(Instant::now() + SOON).unwrap();
    let mut waiter = Process::start(&dir, &["lock", &at(port), "nightly", "--", "true"]);
    seat.wait("the lock", |screen| {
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
    seat.press("q");
    seat.expect_given_back();
    agent.signal("TERM");
    assert_eq!(agent.wait_end(Duration::from_secs(5)).0, Some(0));
}

fn words(row: &str) -> Vec<&str> {
    row.split_whitespace().collect()
}
