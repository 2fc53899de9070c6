//! The page of a `multicast` peer.

use crate::harness::{Dir, Process, all_join, web::Browser};
use serde_json::json;

const NAMES: [&str; 5] = [
    "ip-10-9-0-17.eu-west-1.compute.internal",
    "ip-10-9-1-203.eu-west-1.compute.internal",
    "ip-10-9-2-44.eu-west-1.compute.internal",
    "ip-10-9-0-171.eu-west-1.compute.internal",
    "ip-10-9-2-8.eu-west-1.compute.internal",
];

#[test]
fn address_of_a_peer_opens_the_conversation() {
    let Some(browser) = Browser::start() else { return };
    let (dir, ports) = Dir::listing(NAMES);
    let line = |name: &str| format!("multicast {name} --no-generate");
    let first = dir.start_node(&line(NAMES[0]));

    browser.open(&format!("http://127.0.0.1:{}/", ports[0]));
    browser.wait_text("#health", "Waiting for ip-10-9-");
    browser.wait_text(".stall", "see the terminal of this peer");
    browser.wait_text(".people", "1 of 5 online");
    let views = "return [...document.querySelectorAll('nav a')].map((it) => it.textContent)";
    assert_eq!(browser.run(views), json!(["Chat", "Order"]));

    let mut peers = vec![first];
    peers.extend(NAMES[1..].iter().map(|name| dir.start_node(&line(name))));
    all_join(&mut peers);
    browser.wait_health("All 5 peers are online");
    browser.wait_text(".notice", "joined");

    messages_have_numbers_and_colors(&browser, &mut peers);
    reader_keeps_the_place(&browser, &mut peers[1]);

    peers[4].say("/quit");
    browser.wait_text(".talk", "ip-10-9-2-8 left");
    peers[3].signal("KILL");
    browser.wait_text(".talk", "ip-10-9-0-171 went offline");
    browser.wait_text("#health", "2 peers are absent");

    message_waits_for_silent_peers(&browser, &peers[1..3]);
    for view in ["order", "chat"] {
        browser.show(view);
        let foreign = browser.run(r"return document.body.innerText.match(/agent|member|\block/gi)");
        assert!(foreign.is_null(), "{view}: {foreign}");
    }
    browser.expect_no_errors();
}

#[test]
fn open_page_does_not_disturb_another_program() {
    let Some(browser) = Browser::start() else { return };
    let (dir, ports) = Dir::listing([NAMES[0], NAMES[1]]);
    let mut peer = dir.start_node(&format!("multicast {} --no-generate", NAMES[0]));
    let mut mistaken = dir.start(&format!("gossip {} --neighbors {}", NAMES[1], NAMES[0]));
    mistaken.wait_stderr("runs multicast");

    browser.open(&format!("http://127.0.0.1:{}/", ports[0]));
    browser.wait_text("#health", "Waiting for ip-10-9-1-203");
    peer.kill();
    browser.wait_text("#health", "No answer from ip-10-9-0-17 since");

    mistaken.stop();
    let ended = mistaken.finish();
    let printed = [ended.stdout, ended.stderr].concat();
    assert!(!printed.contains("does not speak"), "{printed}");
}

fn messages_have_numbers_and_colors(browser: &Browser, peers: &mut [Process]) {
    for (index, peer) in peers.iter_mut().enumerate() {
        let text = format!("hello {index}");
        peer.say(&text);

        let message = peer.find_message(&text);
        browser.wait_text(".said:last-child .place", &format!("#{}", message["position"]));
        browser.wait_text(".said:last-child .lamport", &format!("Lamport {}", message["time"]));
    }

    // A new page has the times of arrival, too.
    browser.reload();
    browser.wait_count(".said time", 5);
    browser.wait_text(".own .receipt", "✓✓");
    browser.wait_text(".people", "5 of 5 online");
    browser.wait(
        "const names = [...document.querySelectorAll('.said .chip')];
         return new Set(names.map((it) => getComputedStyle(it).color)).size === 5",
    );
}

fn reader_keeps_the_place(browser: &Browser, peer: &mut Process) {
    for line in 1..=30 {
        peer.say(&format!("line {line}"));
    }
    browser.wait_count(".said:not(.pending)", 35);

    browser.run("document.querySelector('.talk').scrollTop = 0");
    peer.say("one more");
    browser.wait_text(".unread:not([hidden])", "1 new message");
    assert_eq!(browser.run("return document.querySelector('.talk').scrollTop"), 0);

    browser.run("document.querySelector('.unread').click()");
    browser.wait_count(".unread[hidden]", 1);
}

/// The silent peers are the majority, so the message waits for as long as the test needs.
fn message_waits_for_silent_peers(browser: &Browser, silent: &[Process]) {
    for peer in silent {
        peer.signal("STOP");
    }
    browser.type_keys("anybody there?\u{e007}");
    for text in ["anybody there?", "waits for", "ip-10-9-1-203", "ip-10-9-2-44"] {
        browser.wait_text(".pending", text);
    }
    browser.wait_count(".pending", 1);
    browser.save_screenshot("chat-waiting");

    for peer in silent {
        peer.signal("CONT");
    }
    browser.wait_count(".pending", 0);
    browser.wait_text(".talk", "anybody there?");
}
