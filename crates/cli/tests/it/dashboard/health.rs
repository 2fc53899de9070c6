//! The dashboard agrees with `status`, `doctor` and `locks`.

use crate::harness::{
    Group, assert_contains,
    terminal::{Terminal, has_terminal},
    wait_until,
    web::{self, Browser},
};
use serde_json::{Value, json};

/// Changes the words of all findings and remarks before the page reads them.
const REWORD: &str = "return import('/facts.js').then(({ Facts }) => {
    const take = Facts.prototype.take;
    const reword = (key, value) => (['text', 'observation', 'remark'].includes(key) ? value.toUpperCase() : value);
    const reworded = (items) => JSON.parse(JSON.stringify(items), reword);

    Facts.prototype.take = function (update) {
        const { health, machines } = update.parts;
        if (health) Object.assign(health, reworded({ findings: health.findings, lines: health.lines }));
        if (machines) machines.list = reworded(machines.list);
        take.call(this, update);
    };
})";

/// The overview takes its facts from data, so it shows them whatever words the findings have.
#[test]
fn dead_members_are_shown() {
    const MACHINES: &str = "[data-part=machines] tbody";

    let browser = Browser::start();
    let mut group = Group::joined(3, "");
    if let Some(browser) = &browser {
        browser.open(&format!("http://{}/", group.address(0)));
        browser.run(REWORD);
        browser
            .wait("return document.querySelector('.diagnosis')?.textContent.includes('REACHABLE')");
        browser.wait_text(".tolerance:not(.wait)", "1 of its 3 members may still fail");
        browser.wait_text(MACHINES, concat!("web2\tonline\tmember\t", env!("CARGO_PKG_VERSION")));
        browser.wait_text(MACHINES, " ms");
    }
    // Only an ordinary lock waits for a lease.
    let _holder = group.hold_ordinary(2, "nightly");
    group.kill(&[2]);

    group.ok(0, "lock nightly -- true");
    assert_eq!(group.json(0, "status")["missing"][0]["name"], "web3");
    assert_contains(&group.run(0, "doctor").stdout, "web3: gone");
    if let Some(browser) = &browser {
        browser.wait_health("web3 is gone; 2 members are online");
        browser.wait_text(".tolerance.wait", "stops it while its witness web3 is away");
        browser.wait_text(&format!("{MACHINES} tr:first-child"), "web3\toffline\twitness");

        group.kill(&[1]);
        browser.wait_text("h1", "No majority: start web2 and web3 (one may be enough)");
        browser.wait_text(".diagnosis", "ONLY IF");
        browser.wait_count(".tolerance[hidden]", 1);
    }
}

#[test]
fn equal_findings_are_one_line_that_unfolds() {
    const HEADLINE: &str = "2 machines are gone: ip-10-9-0-4, ip-10-9-0-5; 3 members are online";
    const REMEDY: &str = "roundelay forget ip-10-9-0-5.eu-west-1.compute.internal";

    let Some(browser) = Browser::start().filter(|_| has_terminal()) else { return };
    let mut group = Group::in_cloud(5, "");
    group.kill(&[3, 4]);

    browser.open(&format!("http://{}/", group.address(0)));
    browser.wait_health(HEADLINE);
    browser.wait_text(".findings summary", "ip-10-9-0-4, ip-10-9-0-5");
    assert_eq!(browser.run("return document.body.innerText.includes('forget')"), false);
    browser.run("document.querySelector('.findings summary').click()");
    browser.wait_text("main", REMEDY);
    browser.save_screenshot("dashboard-findings");

    let mut top = Terminal::open(&group.dir, &format!("top --agent {}", group.address(0)));
    top.wait_text(HEADLINE);
    top.wait_text("ip-10-9-0-4, ip-10-9-0-5  gone; the group works without it");
    top.press("\r");
    top.wait_text(REMEDY);
    top.press("q");
    top.expect_restored();
}

/// The lease outlasts the test, so a slow machine cannot miss it.
#[test]
fn remaining_lease_is_listed() {
    let mut group = Group::listed(3, "--data-dir $NAME --lease 60s");
    let _holder = group.hold_ordinary(2, "nightly");
    group.kill(&[2]);

    let mut next = group.spawn(0, "lock nightly -- true");
    wait_until("the remaining lease in the list of locks", || {
        group.json(0, "locks")["locks"][0]["lease_ms"].as_u64().is_some_and(|left| left <= 66_000)
    });
    assert!(next.is_running());
}

#[test]
fn hold_of_an_observer_is_shown_once() {
    let Some(browser) = Browser::start() else { return };
    let mut group = Group::joined(2, "");
    group.observe(2);
    browser.open(&format!("http://{}/", group.address(2)));
    browser.wait_health("All 2 members are online");
    browser.wait_text("[data-part=machines]", "observer");
    browser.show("ring");

    let mut holder = group.hold(2, "nightly");
    browser.wait_text("main", "web3 has the lock nightly.");
    let grants = "[...document.querySelectorAll('tbody tr')].map((row) => row.innerText.split('\\t').slice(1).join())";
    browser.wait(&format!("return {grants}.join() === 'web3,now'"));

    holder.release();
    let has_ended = format!("return /^web3,[0-9.]+ m?s$/.test({grants}.join())");
    browser.wait(&has_ended);

    // The history comes from the agent, so a new page has it.
    browser.open("about:blank");
    browser.open(&format!("http://{}/#ring", group.address(2)));
    browser.wait(&has_ended);
    browser.expect_no_errors();
}

/// To a member, the end of an observer looks like a link that gossip has closed.
#[test]
fn feed_reports_only_needed_links() {
    let mut group = Group::joined(3, "");
    group.observe(3);
    let mut feed = web::get(group.ports[0], "/api/feed");
    while feed.next_event()["state"]["observers"] != json!(["web4"]) {}

    let mut lost = Vec::new();
    let mut read_until = |is_done: &dyn Fn(&Value) -> bool| loop {
        let update = feed.next_event();
        let events = update["happened"].as_array().into_iter().flatten();
        lost.extend(events.filter(|it| it["state"] == "down").map(|it| it["name"].clone()));
        if update["state"].is_object() && is_done(&update["state"]) {
            return;
        }
    };

    group.kill(&[3]);
    read_until(&|state| state["observers"].is_null());
    group.kill(&[2]);
    read_until(&|state| state["members"] == json!(["web1", "web2"]));
    assert_eq!(lost, ["web3"]);
}
