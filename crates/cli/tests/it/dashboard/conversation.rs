//! A browser, a terminal and a classic peer take part in one chat.

use crate::harness::{
    Dir, all_join, end_all,
    terminal::{Terminal, has_terminal},
    web::Browser,
};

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
    terminal.press("/quit\r");
    terminal.expect_restored();
    end_all(&mut peers, "/quit");
}
