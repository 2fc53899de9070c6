//! The chat and `top`, on a real terminal (`script` of util-linux) and in pipes.

use crate::harness::{
    Group,
    terminal::{Terminal, has_terminal, shown},
};

/// Runs a command on a terminal at the first agent.
fn open(group: &Group, command: &str) -> Terminal {
    Terminal::open(&group.dir, &format!("{command} --agent {}", group.address(0)))
}

/// Waits for a message with this position and these ticks. Its Lamport time is open, because that of a late member jumps.
#[track_caller]
fn wait_row(terminal: &mut Terminal, place: &str, message: &str) {
    let is_wanted = |row: &str| {
        let Some((before, _)) = row.split_once(message) else { return false };
        before.trim_end().trim_end_matches(|c: char| c.is_ascii_digit()).trim() == place
    };
    terminal.wait(message, |screen| shown(screen).lines().any(is_wanted));
}

#[test]
fn two_machines_chat() {
    if !has_terminal() {
        return;
    }
    let group = Group::listed(2, "");
    // Plain text from the other machine.
    let before: Vec<String> = (1..=40).map(|n| format!("number {n}")).collect();
    group.spawn(1, "chat").pipe(&before.join("\n")).prints(0, "   40  web2: number 40");

    let mut terminal = open(&group, "chat");
    terminal.wait_text("web2 │ number 40\n── you joined here ─");
    terminal.wait_text("web1 · 2 online");
    terminal.press("hello\r");
    wait_row(&mut terminal, "41 ✓✓", "web1 │ hello");
    assert_eq!(group.ok(1, "send \u{1b}[2J\u{1b}]0;x\u{7}\u{202e}gotcha"), "42\n");
    wait_row(&mut terminal, "42", "web2 │ \\u{1b}[2J\\u{1b}]0;x\\u{7}\\u{202e}gotcha");
    wait_row(&mut terminal, "41 ✓✓", "web1 │ hello");

    // PageUp to the first message, and back to the end.
    terminal.press("\u{1b}[5~\u{1b}[5~\u{1b}[5~");
    wait_row(&mut terminal, "1", "web2 │ number 1 ");
    terminal.press("\u{1b}[6~");
    terminal.wait("what follows", |screen| !shown(screen).contains("│ number 1 "));
    terminal.press("/search number 7\r");
    terminal.wait_text("found at 7");
    terminal.press("\u{1b}");
    terminal.wait_text("gotcha");

    terminal.resize(30, 100);
    terminal.wait("the line at the new end", |screen| {
        let rows: Vec<String> = screen.rows(0, 100).collect();
        rows[29].starts_with('>') && rows[1..28].concat().contains("number 18")
    });
    // Pasted lines need a confirmation.
    terminal.press("\u{1b}[200~a\rb\u{1b}[201~");
    terminal.wait_text("send 2 lines as 2 messages (a…)? y or n");
    terminal.press("y");
    wait_row(&mut terminal, "44 ✓✓", "web1 │ b");
    terminal.press("\u{3}");
    terminal.expect_restored();
}

#[test]
fn chat_survives_agent_restart() {
    if !has_terminal() {
        return;
    }
    let mut group = Group::listed(1, "");
    let mut terminal = open(&group, "chat");
    terminal.press("one\r");
    wait_row(&mut terminal, "1 ✓✓", "web1 │ one");
    group.kill(&[0]);
    terminal.wait_text("reconnecting: no agent at");
    terminal.press("two\r");
    terminal.wait_text("…         web1 │ two");
    // Without a data directory, the restarted agent creates another group whose positions start at
    // 1.
    group.start_listed(0, "");
    terminal.wait_text("numbering starts again\n  1 ✓✓");
    wait_row(&mut terminal, "1 ✓✓", "web1 │ two");
    terminal.press("/quit\r");
    terminal.expect_restored();

    // Nothing listens at the spare port.
    group.spawn(1, "chat").pipe("x\n").reports(3, "");
}

#[test]
fn plain_chat_sends_no_command_and_no_cut_line() {
    if !has_terminal() {
        return;
    }
    let group = Group::listed(1, "");
    let mut terminal = open(&group, "chat --plain");

    terminal.press("/help\r/etc/hosts\r");
    terminal.wait_text("/send TEXT ");
    terminal.wait_text("unknown command \"/etc/hosts\"; put /send before it");
    terminal.press(&format!("{}\r", "x".repeat(5000)));
    terminal.wait_text("not sent: the terminal cuts a line off");
    terminal.press("/send /etc/hosts\r");
    terminal.wait_text("    1  web1: /etc/hosts");
}

#[test]
fn plain_chat_sends_an_indented_path_but_no_indented_help() {
    let group = Group::listed(1, "");
    let chat = group.spawn(0, "chat").pipe(" /help\n /etc/hosts\n");

    chat.prints(0, "/send TEXT ").prints(0, "    1  web1:  /etc/hosts");
}

#[test]
fn piped_chat_sends_nothing_after_quit() {
    let group = Group::listed(1, "");
    group.spawn(0, "chat").pipe("one\n/quit\ntwo\n").prints(0, "web1: one");

    assert_eq!(group.ok(0, "deliveries --once --raw"), "one\n");
}

#[test]
fn piped_chat_continues_after_a_restart_of_its_agent() {
    let mut group = Group::listed(1, "--data-dir $NAME");
    let mut chat = group.spawn(0, "chat");
    chat.say("one");
    chat.wait_text("web1: one");

    group.kill(&[0]);
    chat.wait_stderr("waiting for the agent");
    chat.say("two\nthree");
    group.start_listed(0, "--data-dir $NAME");

    chat.pipe("").prints(0, "web1: two").prints(0, "web1: three");
}

#[test]
fn piped_chat_fails_if_it_ends_with_a_line_for_an_absent_agent() {
    let mut group = Group::listed(1, "");
    let mut chat = group.spawn(0, "chat");
    chat.say("one");
    chat.wait_text("web1: one");

    group.kill(&[0]);
    chat.wait_stderr("waiting for the agent");
    chat.say("two");
    chat.say_until_exit("/quit");

    chat.finish().reports(3, "1 of your messages were not delivered");
}

#[test]
fn screens_come_back_after_ctrl_z() {
    if !has_terminal() {
        return;
    }
    let group = Group::listed(1, "");
    let open =
        |name| Terminal::in_shell(&group.dir, &format!("{name} --agent {}", group.address(0)));

    let mut chat = open("chat");
    chat.wait_text("web1 · 1 online");
    chat.press("half");
    chat.wait_text("> half");
    chat.suspend_and_resume();
    chat.wait_text("web1 · 1 online");
    chat.press(" a sentence\r");
    chat.wait_text("web1 │ half a sentence");

    let mut top = open("top");
    top.wait_text("press q to exit");
    top.suspend_and_resume();
    top.wait_text("press q to exit");
    top.press("q");
    top.wait("the shell", |screen| !screen.alternate_screen());

    chat.press("\u{1a}");
    chat.answer("Stopped", "");
    chat.answer(
        "shell$ ",
        "id=$(jobs -p); kill %1; while kill -0 $id; do sleep 0.1; done; echo gone$?\r",
    );
    chat.wait_text("gone0");
}

#[test]
fn chat_without_colors_keeps_other_styles() {
    if !has_terminal() {
        return;
    }
    let group = Group::listed(1, "");
    let command = format!("chat --agent {}", group.address(0));
    let mut terminal = Terminal::open_with(&group.dir, "NO_COLOR=1", &command);
    terminal.press("needle\r");
    terminal.wait_text("── you joined here ─");
    wait_row(&mut terminal, "1 ✓✓", "web1 │ needle");

    terminal.press("/search needle\r");
    terminal.wait("a highlighted message with a bold name", |screen| {
        // The message is below the title, the heading and the line "you joined here".
        let cell = |column| screen.cell(3, column).unwrap();
        (0..20).all(|column| cell(column).inverse()) && (12..16).all(|column| cell(column).bold())
    });

    terminal.press("\u{3}");
    terminal.expect_restored();
}

#[test]
fn top_shows_locks_and_members() {
    if !has_terminal() {
        return;
    }
    let mut group = Group::joined(1, "");
    let mut terminal = open(&group, "top");
    terminal.wait("the member", |screen| {
        screen.rows(0, 80).any(|row| words(&row).starts_with(&["web1", "up", "member"]))
    });
    let mut holder = group.spawn(0, "lock nightly -- sh -c echo $ROUNDELAY_FENCE; read line");
    let fence = holder.line();
    let mut waiter = group.spawn(0, "lock nightly -- true");
    terminal.wait("the lock", |screen| {
        // The rate is unknown at first, and then zero.
        let expected = |rate| ["nightly", "web1", fence.as_str(), rate, "web1"];
        screen.rows(0, 80).any(|row| ["-", "0.0"].iter().any(|rate| words(&row) == expected(rate)))
    });
    let held = format!("nightly: held by web1 (fencing token {fence}, for ");
    group.run(0, "top").prints(0, "web1 is up, member").prints(0, &held);
    holder.release();
    waiter.expect_exit(0);
    terminal.press("q");
    terminal.expect_restored();
    group.stop();
}

fn words(row: &str) -> Vec<&str> {
    row.split_whitespace().collect()
}
