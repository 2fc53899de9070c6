//! A browser, a terminal and a classic peer take part in one chat.

use crate::process::{
    Dir, all_join, has_terminal, owned, quit_all, start_all, terminal::Terminal, web::Browser,
};
use serde_json::json;

#[test]
fn browser_terminal_and_peer_chat() {
    let browser_dir = Dir::new();
    let Some(browser) = Browser::start(&browser_dir).filter(|_| has_terminal()) else { return };
    let names = ["p1", "p2", "p3"];
    let (dir, ports) = Dir::listing(names);
    let args = |name: &str| owned(&["multicast", name, "--no-generate", "--output", "json"]);
    let mut peers = start_all(&dir, names, args);
    all_join(&mut peers);
    browser.open(&format!("http://127.0.0.1:{}/#chat", ports[0]));
    browser.wait_health("All 3 members are online");
    let mut terminal = Terminal::open(&dir, &format!("chat --agent=127.0.0.1:{}", ports[1]));
    terminal.wait_text("p2 · online: p1, p2, p3");
    let shows = |text: &str| {
        browser
            .wait(&format!("return document.querySelector('main').innerText.includes({text:?})"));
    };

    browser.type_keys("from the browser\u{e007}");
    terminal.wait_text("    1   p1: from the browser");
    terminal.press("from the terminal\r");
    terminal.wait_text("    2✓✓ p2: from the terminal");
    shows("from the terminal");
    peers[2].say("from a peer");
    terminal.wait_text("    3   p3: from a peer");
    shows("from a peer");
    let at = "return [...document.querySelectorAll('.talk .note')].map((note) => parseInt(note.textContent))";
    assert_eq!(browser.run(at), json!([1, 2, 3]));
    for peer in &mut peers {
        peer.wait("all", |line| line["text"] == "from a peer");
        let said = peer.all("delivered");
        let said: Vec<_> = said.iter().map(|one| (&one["position"], &one["text"])).collect();
        let texts =
            ["from the browser", "from the terminal", "from a peer"].map(|text| json!(text));
        assert_eq!(said, [(&json!(1), &texts[0]), (&json!(2), &texts[1]), (&json!(3), &texts[2])]);
    }

    // The last message stays visible, however many there are.
    for line in 1..=60 {
        peers[2].say(&format!("line {line}"));
    }
    shows("line 60");
    browser.wait(
        "const talk = document.querySelector('.talk'), last = talk.lastChild.getBoundingClientRect(); \
         return talk.scrollHeight > 2 * talk.clientHeight && last.bottom <= talk.getBoundingClientRect().bottom + 1",
    );
    terminal.press("/quit\r");
    terminal.expect_restored();
    quit_all(&mut peers, "/quit");
}
