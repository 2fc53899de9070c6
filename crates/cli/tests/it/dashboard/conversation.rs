//! A browser, a terminal and a classic peer take part in one chat.

use crate::harness::{
    Dir, Process, all_join, end_all,
    terminal::{Terminal, has_terminal},
    web::Browser,
};
use serde_json::json;

const INPUT: &str = "document.querySelector('.composer input')";

#[test]
fn browser_terminal_and_peer_chat() {
    let Some(browser) = Browser::start().filter(|_| has_terminal()) else { return };
    let names = ["p1", "p2", "p3"];
    let (dir, ports) = Dir::listing(names);
    let mut peers = dir.start_nodes(names, |name| format!("multicast {name} --no-generate"));
    all_join(&mut peers);
    browser.open(&format!("http://127.0.0.1:{}/#chat", ports[0]));
    browser.wait_health("All 3 peers are online");
    let mut terminal = Terminal::open(&dir, &format!("chat --agent=127.0.0.1:{}", ports[1]));
    terminal.wait_text("p2 · 3 online");

    browser.type_keys("from the browser\u{e007}");
    terminal.wait_text("  1       1 p1 │ from the browser");
    terminal.press("from the terminal\r");
    terminal.wait_text("  2 ✓✓    2 p2 │ from the terminal");
    browser.wait_text("main", "from the terminal");
    peers[2].say("from a peer");
    terminal.wait_text("  3       3 p3 │ from a peer");
    browser.wait_text("main", "from a peer");
    // The page lists its own message as pending until the agent has answered the request.
    let at = "[...document.querySelectorAll('.talk .place')].map((it) => it.textContent.slice(1))";
    browser.wait(&format!("return {at}.join() === '1,2,3'"));
    for peer in &mut peers {
        for (position, text) in (1..).zip(["from the browser", "from the terminal", "from a peer"])
        {
            assert_eq!(peer.find_message(text)["position"], position);
        }
    }

    // The last message stays visible, however many there are.
    for line in 1..=60 {
        peers[2].say(&format!("line {line}"));
    }
    browser.wait_text("main", "line 60");
    browser.wait(
        "const talk = document.querySelector('.talk'), last = talk.lastChild.getBoundingClientRect(); \
         return talk.scrollHeight > 2 * talk.clientHeight && last.bottom <= talk.getBoundingClientRect().bottom + 1",
    );

    peers[2].signal("STOP");
    peers[0].say("released");
    terminal.wait_text("← │ p3 was removed from the group");
    browser.wait_text(".talk", "p3 was removed from the group");
    browser.wait_text(".talk > .said:last-child:not(.pending)", "released");
    peers[2].signal("CONT");
    terminal.wait_text("→ │ p3 is back");
    browser.wait_text(".talk", "p3 is back");

    terminal.press("/quit\r");
    terminal.expect_restored();
    end_all(&mut peers, "/quit");
}

/// The tests in `chat/draw.rs` check the same rules for the terminal.
#[test]
fn browser_sends_no_command_and_no_cut_text() {
    let Some(browser) = Browser::start() else { return };
    let (_dir, mut peer) = open_chat_of_one(&browser);
    let insert = |text: &str| {
        browser.run(&format!("{INPUT}.select()"));
        browser.devtools("Input.insertText", &json!({ "text": text }));
        browser.type_keys("\u{e007}");
    };

    insert("/help");
    browser.wait_text(".composer", "/send TEXT");
    insert("/etc/hosts");
    browser.wait_text(".composer", "unknown command “/etc/hosts”; put /send before it");
    insert("/send /etc/hosts");
    assert_eq!(peer.find_message("/etc/hosts")["position"], 1);

    let longest = "ä".repeat(8 << 10);
    insert(&format!("{longest}!"));
    browser.wait_text(".composer", "not sent: a line can have at most 16 KiB");
    browser.type_keys("\u{e003}\u{e007}");
    assert_eq!(peer.find_message(&longest)["position"], 2);

    let question = browser.run(&format!("{} return question", paste("a\r\n\r\n/quit\n")));
    assert_eq!(question, "Send 2 lines as 2 messages?");
    assert_eq!(peer.find_message("a")["position"], 3);
    assert_eq!(peer.find_message("/quit")["position"], 4);
    browser.expect_no_errors();
}

#[test]
fn typed_text_waits_for_pasted_lines() {
    let Some(browser) = Browser::start() else { return };
    let (_dir, mut peer) = open_chat_of_one(&browser);
    let may_close = "return dispatchEvent(new Event('beforeunload', { cancelable: true }))";

    // In one script, so that the pasted lines are still waiting.
    let paste_lines = paste("first\nsecond\nthird");
    let type_text = format!("{INPUT}.value = 'typed'; {INPUT}.form.requestSubmit();");
    let may_close_at_once = browser.run(&format!("{paste_lines} {type_text} {may_close}"));
    assert_eq!(may_close_at_once, false);

    for (position, text) in (1..).zip(["first", "second", "third", "typed"]) {
        assert_eq!(peer.find_message(text)["position"], position);
    }
    browser.wait(may_close);
}

/// Starts a peer that is alone in its group, and opens its chat.
fn open_chat_of_one(browser: &Browser) -> (Dir, Process) {
    let (dir, ports) = Dir::listing(["p1"]);
    let peer = dir.start_node("multicast p1 --no-generate");

    browser.open(&format!("http://127.0.0.1:{}/#chat", ports[0]));
    browser.wait_health("The only peer is online");
    (dir, peer)
}

/// Returns a script that pastes the text and confirms the page's question, which it keeps in `question`.
fn paste(text: &str) -> String {
    let literal = json!(text);
    format!(
        "const clipboardData = new DataTransfer();
         clipboardData.setData('text/plain', {literal});
         window.confirm = (text) => (window.question = text);
         {INPUT}.dispatchEvent(new ClipboardEvent('paste', {{ clipboardData }}));"
    )
}
