//! A typed message arrives exactly once, or stays in front of its writer.

use crate::harness::{
    Dir, Group, Process, all_join, all_receive, kill_all,
    terminal::{Terminal, has_terminal},
    web::Browser,
};
use serde_json::json;

const NAMES: [&str; 3] = ["p1", "p2", "p3"];
const WITH_DATA: &str = "--data-dir NAME.data";

/// Three peers of `roundelay multicast`.
struct Peers {
    all: [Process; 3],
    dir: Dir,
    ports: [u16; 3],
    flags: &'static str,
}

impl Peers {
    fn start(flags: &'static str) -> Self {
        let (dir, ports) = Dir::listing(NAMES);
        let mut all = dir.start_nodes(NAMES, |name| line(name, flags));

        all_join(&mut all);
        Self { all, dir, ports, flags }
    }

    /// Starts the peers, and opens the chat of p1.
    fn with_chat(browser: &Browser, flags: &'static str) -> Self {
        let peers = Self::start(flags);

        browser.open(&peers.page(0));
        browser.wait_health("All 3 peers are online");
        browser.wait_count("body:not(.loading) .composer", 1);
        peers
    }

    fn page(&self, index: usize) -> String {
        format!("http://127.0.0.1:{}/#chat", self.ports[index])
    }

    fn terminal(&self) -> Terminal {
        let command = format!("chat --agent 127.0.0.1:{}", self.ports[0]);
        let mut terminal = Terminal::open(&self.dir, &command);

        terminal.wait_text("p1 · 3 online");
        terminal
    }

    /// A crash of the majority causes a loss only in a group that has delivered a message.
    fn begin_conversation(&mut self) {
        self.all[0].say("before");
        all_receive(&mut self.all, "before");
    }

    /// Signals p2 and p3. They are the majority, so a message of p1 waits for as long as they are stopped.
    fn signal_others(&self, signal: &str) {
        for peer in &self.all[1..] {
            peer.signal(signal);
        }
    }

    fn restart(&mut self, which: &[usize]) {
        kill_all(which.iter().map(|index| &self.all[*index]));
        for &index in which {
            self.all[index].kill();
        }
        for &index in which {
            self.all[index] = self.dir.start_node(&line(NAMES[index], self.flags));
        }
    }

    /// Checks that each peer has printed each text once. A copy would precede the next message of p1.
    fn expect_once(&mut self, texts: &[&str]) {
        self.all[0].say("the end");

        for peer in &mut self.all {
            peer.find_message("the end");
            for text in texts {
                let copies = peer.events().filter(|event| event["text"] == *text);
                assert_eq!(copies.count(), 1, "{text}");
            }
        }
    }
}

fn line(name: &str, flags: &str) -> String {
    format!("multicast {name} --no-generate {}", flags.replace("NAME", name))
}

fn say(browser: &Browser, text: &str) {
    browser.type_keys(&format!("{text}\u{e007}"));
}

/// Waits until the page shows exactly these messages, each with a position.
fn wait_conversation(browser: &Browser, texts: &[&str]) {
    browser.wait(&format!(
        "const texts = [...document.querySelectorAll('.said p')].map((it) => it.textContent);
         return !document.querySelector('.pending, .failed') && texts.join() === {}.join()",
        json!(texts)
    ));
}

/// Waits until the page has given its only waiting message to a peer without a majority. It cannot be discarded then.
fn wait_handed_over(browser: &Browser) {
    browser.wait_text(".stall", "Messages wait for p2 and p3");
    browser.wait_count(".pending", 1);
    browser.wait_count(".pending button", 0);
}

fn click(browser: &Browser, selector: &str) {
    browser.wait(&format!("return document.querySelector({selector:?}) !== null"));
    browser.run(&format!("document.querySelector({selector:?}).click()"));
}

#[test]
fn message_outlasts_a_crash_of_the_majority() {
    let Some(browser) = Browser::start() else { return };
    let mut peers = Peers::with_chat(&browser, WITH_DATA);
    peers.begin_conversation();

    peers.signal_others("STOP");
    say(&browser, "hello");
    browser.wait_text(".pending", "waits for p2 and p3");
    browser.show("order");

    peers.restart(&[1, 2]);
    browser.wait_text("tbody", "hello");
    browser.show("chat");
    wait_conversation(&browser, &["before", "hello"]);
    peers.expect_once(&["hello"]);
    browser.expect_no_errors();
}

#[test]
fn terminal_message_outlasts_a_crash_of_the_majority() {
    if !has_terminal() {
        return;
    }
    let mut peers = Peers::start(WITH_DATA);
    peers.begin_conversation();
    let mut terminal = peers.terminal();

    peers.signal_others("STOP");
    terminal.press("hello\r");
    terminal.wait_text("no majority");
    terminal.wait_text("│ hello");

    peers.restart(&[1, 2]);
    terminal.wait_text("✓✓");
    peers.expect_once(&["hello"]);
}

#[test]
fn waiting_messages_outlast_a_reload() {
    let Some(browser) = Browser::start() else { return };
    let mut peers = Peers::with_chat(&browser, "");

    peers.signal_others("STOP");
    say(&browser, "one");
    wait_handed_over(&browser);
    say(&browser, "two");

    for _ in 0..2 {
        browser.reload();
        browser.wait_text(".pending:last-child", "two");
        browser.wait_count(".pending", 2);
    }
    browser.save_screenshot("chat-reloaded");

    peers.signal_others("CONT");
    wait_conversation(&browser, &["one", "two"]);
    peers.expect_once(&["one", "two"]);
    assert_eq!(peers.all[0].find_message("the end")["position"], 3, "no copy has a position");
    browser.expect_no_errors();
}

/// The port may have served another group when the draft was typed.
#[test]
fn old_draft_waits_for_its_writer() {
    let Some(browser) = Browser::start() else { return };
    let mut peers = Peers::with_chat(&browser, "");

    let draft = json!({ "id": "old", "node": "p1", "number": 1, "text": "yesterday" });
    browser.run(&format!("localStorage.setItem('draft old', JSON.stringify({draft}))"));
    browser.reload();
    browser.wait_text(".failed", "Not sent");

    click(&browser, ".failed button");
    wait_conversation(&browser, &["yesterday"]);
    peers.expect_once(&["yesterday"]);
}

#[test]
fn double_click_discards_one_message() {
    let Some(browser) = Browser::start() else { return };
    let mut peers = Peers::with_chat(&browser, "");

    peers.all[0].kill();
    browser.wait_text(".stall", "No connection to p1");
    say(&browser, "kept");
    say(&browser, "regretted");
    browser.wait_count(".pending button", 2);

    for (row, detail) in [("last", 1), ("first", 2)] {
        browser.run(&format!(
            "document.querySelector('.pending:{row}-child button').dispatchEvent(new MouseEvent('click', {{ detail: {detail} }}))"
        ));
    }
    assert_eq!(browser.run("return localStorage.length"), 1);
    browser.wait_text(".pending", "kept");
}

#[test]
fn message_is_sent_or_refused_however_full_the_storage_is() {
    let Some(browser) = Browser::start() else { return };
    let _peers = Peers::with_chat(&browser, "");
    let leave_free = |room: usize| {
        browser.run(&format!(
            "let size = 0;
             for (let step = 1 << 23; step > 0; step >>= 1) {{
               try {{ localStorage.setItem('filler', 'x'.repeat(size + step)); size += step; }} catch {{}}
             }}
             localStorage.setItem('filler', 'x'.repeat(size - {room}))"
        ));
    };

    leave_free(200);
    say(&browser, "hello");
    browser.wait_text(".composer .error", "the browser has no room");

    leave_free(1100);
    say(&browser, "");
    wait_conversation(&browser, &["hello"]);
}

#[test]
fn page_says_that_it_needs_site_data() {
    let Some(browser) = Browser::start() else { return };
    let peers = Peers::start("");

    browser.prepare(
        "Object.defineProperty(window, 'localStorage', { get() { throw new DOMException('', 'SecurityError'); } })",
    );
    browser.open(&peers.page(0));
    browser.wait_text("#health", "Allow cookies for this address");
}

#[test]
fn conversation_is_there_after_an_outage() {
    let Some(browser) = Browser::start() else { return };
    let mut peers = Peers::with_chat(&browser, WITH_DATA);
    peers.begin_conversation();

    peers.restart(&[1, 2]);
    all_join(&mut peers.all[1..]);
    peers.all[1].say("after");
    peers.all[0].find_message("after");

    browser.reload();
    wait_conversation(&browser, &["before", "after"]);
    browser.wait_text(".talk", "The group has recovered from an outage");
    browser.save_screenshot("chat-outage");
}

#[test]
fn chat_says_what_to_do_after_peers_have_forgotten_the_group() {
    let Some(browser) = Browser::start().filter(|_| has_terminal()) else { return };
    let mut peers = Peers::with_chat(&browser, "");
    let mut terminal = peers.terminal();

    peers.restart(&[1, 2]);
    say(&browser, "hello");
    browser.wait_text(".stall", "p2 and p3 run outside of the group");
    browser.wait_text(".stall", "type /force p2,p3 in the terminal of p1");
    browser.wait_text(".people li:last-child", "not in the group");
    browser.wait_text(".people", "1 of 3 online");
    browser.save_screenshot("chat-forgotten");

    terminal.wait_text("p1 · 2 not in the group · 1 online");
    terminal.wait_text("`roundelay doctor` says what to do");

    browser.open_window(&peers.page(1));
    browser.wait_text(".stall", "the chat of one that kept running says what to do");

    // The group continues only now.
    peers.all[0].drain();
    assert_eq!(peers.all[0].all("view").len(), 1);
    peers.all[0].say("/force p2,p3");
    wait_conversation(&browser, &["hello"]);
    peers.expect_once(&["hello"]);
}

#[test]
fn long_messages_can_be_read() {
    let Some(browser) = Browser::start() else { return };
    let peers = Peers::with_chat(&browser, "");
    let text = format!("{}the end", "word ".repeat(1000));
    let longest = "ä".repeat(8 << 10);
    let paste = |text: &str| {
        browser.devtools("Input.insertText", &json!({ "text": text }));
        say(&browser, "");
    };

    peers.signal_others("STOP");
    paste(&text);
    wait_handed_over(&browser);
    browser.wait_text(".pending p", &text);
    peers.signal_others("CONT");

    // These need several updates of the feed.
    let mut texts = vec![text.as_str()];
    for _ in 0..20 {
        paste(&longest);
        texts.push(&longest);
    }
    wait_conversation(&browser, &texts);

    browser.open(&peers.page(1));
    wait_conversation(&browser, &texts);
}

#[test]
fn any_number_of_windows_can_send() {
    let Some(browser) = Browser::start() else { return };
    let mut peers = Peers::start("");
    let texts = ["a", "b", "c", "d", "e", "f", "g"];

    // Neither the feeds nor the waiting messages may use up the six connections of the browser.
    peers.signal_others("STOP");
    let mut windows = Vec::new();
    for (count, text) in (1..).zip(texts) {
        windows.push(browser.open_window(&peers.page(0)));
        browser.wait_text(".people", "p3");
        say(&browser, text);
        browser.wait_count(".pending", count);
    }
    peers.signal_others("CONT");

    // The last window reads the feeds for all, and the first one sends. Others take over from them.
    wait_conversation(&browser, &texts);
    browser.close_window();
    browser.switch_to(&windows[0]);
    browser.close_window();

    browser.switch_to(&windows[1]);
    say(&browser, "h");
    for window in &windows[1..6] {
        browser.switch_to(window);
        assert_eq!(browser.run("return document.hidden"), false);
        wait_conversation(&browser, &[&texts[..], &["h"]].concat());
    }
    peers.expect_once(&texts);
}

#[test]
fn dashboards_of_an_observer_share_its_feeds() {
    let Some(browser) = Browser::start() else { return };
    let mut group = Group::new(2);
    group.join(0, "");
    group.observe(1);

    for view in ["overview", "locks", "gossip", "chat"] {
        browser.open_window(&format!("http://{}/#{view}", group.address(1)));
        browser.wait_count(&format!("body:not(.loading) main.{view}"), 1);
    }
    browser.run("document.querySelector('.composer input').focus()");
    say(&browser, "hello");

    wait_conversation(&browser, &["hello"]);
    assert_eq!(group.json(0, "deliveries --once")["sender"], "web2");
}

#[test]
fn messages_outlast_a_restart_of_the_own_peer() {
    let Some(browser) = Browser::start() else { return };
    let mut peers = Peers::with_chat(&browser, WITH_DATA);

    // The others may or may not get this message before p1 ends.
    peers.signal_others("STOP");
    say(&browser, "in doubt");
    wait_handed_over(&browser);
    peers.all[0].kill();
    peers.signal_others("CONT");

    browser.wait_text(".stall", "No connection to p1. Check that it runs");
    say(&browser, "kept");
    say(&browser, "regretted");
    browser.wait_text(".pending:last-child", "regretted");
    browser.wait_text(".pending:last-child", "waits for the connection");
    browser.save_screenshot("chat-disconnected");
    click(&browser, ".pending:last-child button");

    peers.all[0] = peers.dir.start_node(&line("p1", WITH_DATA));
    wait_conversation(&browser, &["in doubt", "kept"]);
    peers.expect_once(&["in doubt", "kept"]);
    browser.expect_no_errors();
}

#[test]
fn writer_decides_about_a_message_to_a_former_group() {
    let Some(browser) = Browser::start() else { return };
    let mut peers = Peers::with_chat(&browser, "");

    peers.signal_others("STOP");
    say(&browser, "hello");
    wait_handed_over(&browser);
    browser.show("order");

    peers.restart(&[0, 1, 2]);
    browser.wait_text("nav", "Chat (1 not confirmed)");
    browser.show("chat");
    browser.reload();
    browser.wait_text(".failed", "It may have arrived: the whole group was restarted meanwhile.");
    browser.save_screenshot("chat-failed");

    click(&browser, ".failed button");
    wait_conversation(&browser, &["hello"]);
    peers.expect_once(&["hello"]);
}

#[test]
fn new_group_replaces_a_long_conversation() {
    let Some(browser) = Browser::start() else { return };
    let mut peers = Peers::start("");
    for line in 1..=210 {
        peers.all[0].say(&format!("line {line}"));
    }
    all_receive(&mut peers.all, "line 210");
    browser.open(&peers.page(0));
    browser.wait_text(".talk", "line 210");

    peers.restart(&[0, 1, 2]);
    say(&browser, "hello");
    wait_conversation(&browser, &["hello"]);
}

#[test]
fn chat_of_an_agent_names_the_missing_majority() {
    let Some(browser) = Browser::start() else { return };
    let mut group = Group::listed(3, "--data-dir $NAME");
    browser.open(&format!("http://{}/#chat", group.address(0)));
    browser.wait_health("All 3 members are online");

    group.kill(&[1, 2]);
    browser.wait_text(".stall", "a majority, which lacks web2 and web3");
    say(&browser, "hello");
    browser.resize((390, 700));
    browser.wait_text(".pending", "hello");
    browser.save_screenshot("chat-phone");

    for index in [1, 2] {
        group.start_listed(index, "--data-dir $NAME");
    }
    wait_conversation(&browser, &["hello"]);
    assert_eq!(group.json(0, "deliveries --once")["text"], "hello");
}

#[test]
fn unpublished_text_stays_with_cause_and_remedy() {
    let Some(browser) = Browser::start() else { return };
    let mut group = Group::listed(1, "");
    browser.open(&format!("http://{}/#gossip", group.address(0)));
    browser.wait_count("body:not(.loading) .composer", 1);

    group.kill(&[0]);
    browser.run("document.querySelector('.composer input').focus()");
    say(&browser, "hello");

    browser.wait_text(".composer .error", "No connection to the agent. Check that it runs");
    assert_eq!(browser.run("return document.querySelector('.composer input').value"), "hello");
}
