//! The HTTP interface of an agent, for probes, Prometheus and browsers, and the dashboard in a real
//! browser.

mod access;
mod chat;
mod conversation;
mod cost;
mod delivery;
mod health;
mod pictures;
mod tour;
mod truth;

use crate::harness::{
    Group, Process, assert_contains, ms, secs, wait_until,
    web::{Browser, JSON, get, request},
};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    thread,
    time::Instant,
};

/// Requests the lock `nightly`, and holds it until [`Process::release`].
fn request_lock(group: &Group, index: usize) -> Process {
    group.spawn(index, "lock nightly -- sh -c read line")
}

/// Checks that no machine is drawn in red, amber or green.
fn expect_neutral_machines(browser: &Browser, page: &str) {
    let script = concat!(include_str!("dashboard/hues.js"), "return colorsOfStates()");
    assert_eq!(browser.run(script), json!([]), "{page}");
}

#[test]
fn probes_and_metrics_work() {
    let mut group = Group::new(2);
    let port = group.ports[0];
    group.list(2);
    group.start_listed(0, "--data-dir $NAME").wait_for("ready");
    let get = |path: &str| {
        // A probe may use any name for the machine.
        let response = request(port, &format!("GET {path}"), &["Host: web1.example:7464"], "");
        (response.status, response.text())
    };
    assert_eq!(get("/livez"), (200, "alive\n".into()));
    let missing = "the group starts when these members are running: web2\n";
    assert_eq!(get("/readyz"), (503, missing.into()));
    assert!(get("/metrics").1.contains("\nroundelay_view_number 0\n"));

    group.start_listed(1, "--data-dir $NAME");
    group.wait_view();
    wait_until("readiness", || get("/readyz") == (200, "ready\n".into()));
    group.ok(0, "send hello");
    group.ok(0, "lock nightly -- true");

    // A heartbeat may be in the queue, and a command may exit before the agent has counted it.
    for line in [
        "roundelay_view_number 1",
        "roundelay_members 2",
        "roundelay_quorum 1",
        "roundelay_link_up{peer=\"web2\"} 1",
        "roundelay_lock_wait_seconds_count 1",
        "roundelay_lock_hold_seconds_count 1",
        "roundelay_lock_release_seconds_count 1",
        "roundelay_link_queue_bytes{peer=\"web2\"} 0",
        "roundelay_order_delivered_messages_total 1",
        "roundelay_order_position 1",
        "roundelay_watchers 0",
    ] {
        wait_until(line, || get("/metrics").1.contains(&format!("\n{line}\n")));
    }
    let (status, metrics) = get("/metrics");
    assert_eq!(status, 200);
    assert!(metrics.contains("\nroundelay_agent_info{node=\"web1\","));
    group.stop();
}

#[test]
fn files_are_compressed_and_cached() {
    let mut group = Group::listed(1, "");
    let get = |header: &str| request(group.ports[0], "GET /style.css", &[header], "");

    let first = get("Accept-Encoding: gzip, br");
    assert_contains(&first.headers, "content-encoding: gzip");
    let tag = first.headers.lines().find_map(|line| line.strip_prefix("etag: w/")).unwrap();

    assert_eq!(get(&format!("If-None-Match: W/{tag}")).status, 304);
    assert_contains(&get("If-None-Match: W/\"0\"").text(), ":root");
    group.stop();
}

#[test]
fn cross_site_requests_are_refused() {
    let mut group = Group::listed(1, "");
    let port = group.ports[0];
    let page = get(port, "/");
    assert_eq!(page.status, 200);
    assert_contains(&page.headers, "content-security-policy: default-src 'none'; ");
    assert_contains(&page.headers, "x-content-type-options: nosniff");
    assert!(page.text().contains("<title>Roundelay</title>"));

    let post =
        |headers: &[&str]| request(port, "POST /api/send", headers, r#"{"text":"hello"}"#).status;
    assert_eq!(post(&[JSON, "Origin: http://evil.example"]), 403);
    assert_eq!(post(&[JSON, "Host: evil.example"]), 403);
    // A form of another site can send this type.
    assert_eq!(post(&["Content-Type: text/plain"]), 415);
    assert_eq!(request(port, "GET /", &["Host: evil.example"], "").status, 403);
    assert_eq!(get(port, "/no-such-page").status, 404);
    assert_eq!(request(port, "POST /api/next", &[JSON], "1").status, 409);
    // Browsers must not make gRPC calls.
    let leave = "POST /roundelay.client.v1.Agent/Leave";
    assert_eq!(request(port, leave, &["Content-Type: application/grpc"], "").status, 405);
    let for_another_agent = r#"{"text":"hello","node":"db1"}"#;
    assert_eq!(request(port, "POST /api/send", &[JSON], for_another_agent).status, 503);
    assert_eq!(post(&[JSON, &format!("Origin: http://localhost:{port}")]), 200);
    assert_eq!(group.json(0, "status")["position"], 1);
    group.stop();
}

#[test]
fn one_feed_covers_the_group() {
    let mut group = Group::listed(3, "--data-dir $NAME");
    let mut feed = get(group.ports[0], "/api/group");
    assert_eq!(feed.next_event()["self"], "web1");

    // A member reports only the rumors that it receives after its feed has started.
    let mut reporting = BTreeSet::new();
    while reporting.len() < 3 {
        let update = feed.next_event();
        if update["state"].is_object() {
            reporting.insert(update["node"].to_string());
        }
    }

    let mut holder = request_lock(&group, 1);
    group.ok(2, "send '<b>to all</b>'");
    group.ok(2, "publish news 'a rumor'");

    let (mut delivered, mut received, mut is_held) = (BTreeSet::new(), BTreeMap::new(), false);
    while delivered.len() < 3 || received.len() < 3 || !is_held {
        let update = feed.next_event();
        let node = update["node"].as_str().unwrap().to_owned();
        for message in update["delivered"].as_array().into_iter().flatten() {
            assert_eq!([&message["position"], &message["text"]], ["1", "<b>to all</b>"]);
            delivered.insert(node.clone());
        }
        for rumor in update["rumors"].as_array().into_iter().flatten() {
            assert_eq!(
                [&rumor["origin"], &rumor["topic"], &rumor["text"]],
                ["web3", "news", "a rumor"]
            );
            received.insert(node.clone(), (rumor["hops"].as_u64().unwrap(), rumor["from"].clone()));
        }
        let locks = update["state"]["locks"].as_array().into_iter().flatten();
        for lock in locks.filter(|lock| lock["lock"] == "nightly" && lock["fence"] == "1") {
            // Every member reports a hold, and names its machine.
            assert_eq!(lock["machine"].as_str().unwrap_or(&node), "web2", "{update}");
            is_held = true;
        }
    }
    assert_eq!(received["web3"], (0, Value::Null));
    for (hops, from) in received.values().filter(|(hops, _)| *hops > 0) {
        assert_eq!(received[from.as_str().unwrap()].0, hops - 1, "{received:?}");
    }

    // After the feed was closed, nothing of it remains, here or at the other agents.
    drop(feed);
    for index in 0..3 {
        let is_unwatched = || group.get(index, "/metrics").contains("\nroundelay_watchers 0\n");
        wait_until("the end of the feed", is_unwatched);
    }
    holder.release();
    group.stop();
}

#[test]
fn browser_shows_events() {
    let Some(browser) = Browser::start() else { return };
    let mut group = Group::listed(3, "--data-dir $NAME");
    browser.open(&format!("http://{}/", group.address(0)));
    browser.wait_health("All 3 members are online");
    browser.wait_feeds(&["web1", "web2", "web3"]);
    let see = |view: &str, text: &str| {
        browser.show(view);
        browser.wait_text("main", text);
        browser.save_screenshot(&format!("dashboard-{view}"));
    };
    let mut holder = request_lock(&group, 1);
    see("overview", "web2 has the lock nightly.");
    see("ring", "web2 has the lock nightly.");
    holder.release();
    see("ring", "Nobody has the lock nightly.");
    let hostile = "<img src=x onerror=\"window.hacked=1\"><script>window.hacked=1</script>";
    group.ok(2, &format!("publish <i>news '{hostile}'"));
    group.ok(2, &format!("send '{hostile}'"));
    see("gossip", &format!("<i>news: {hostile}"));
    check_rumor_tree(&browser);
    // The chat comes last, because its input line has the focus then.
    for view in ["order", "messages", "chat"] {
        see(view, hostile);
    }

    // A message from the browser has the same position everywhere.
    browser.type_keys("hello from the browser\u{e007}");
    see("chat", "hello from the browser");
    browser.wait_text(".talk li:last-child .place", "#2");
    browser.wait_text(".talk li:last-child .receipt", "✓✓");
    for index in 0..3 {
        let message = group.spawn(index, "deliveries --from 2 --output json").wait_for("delivered");
        assert_eq!([&message["sender"], &message["text"]], ["web1", "hello from the browser"]);
        assert_eq!(message["position"], 2);
    }
    check_causes(&browser, &group);
    assert_eq!(browser.run("return window.hacked"), Value::Null);
    browser.wait_count("main img, main script", 0);
    browser.expect_no_errors();

    // After the holder dies, the page shows that, and the next holder. Only an ordinary lock keeps its token.
    let _lost = group.hold_ordinary(2, "nightly");
    see("ring", "web3 has the lock nightly.");
    let mut next = request_lock(&group, 1);
    see("ring", "web3 has the lock nightly; web2 is waiting.");
    group.kill(&[2]);
    see("ring", "web2 has the lock nightly.");
    see("events", "web3 is offline");
    browser.wait_count("figure path[d^=M]", 6);
    browser.save_screenshot("dashboard-events");
    next.release();
    browser.wait_health("web3 is gone; 2 members are online");
    see("overview", "web3\toffline\t");
    group.stop();
}

/// Two members have received a message of the third one and know its path.
fn check_rumor_tree(browser: &Browser) {
    browser.wait_count(".trees svg path:not(.unsaid)", 2);
    let label =
        browser.run("return document.querySelector('.trees svg').getAttribute('aria-label')");
    assert!(label.as_str().unwrap().starts_with("web3 sent it to web"), "{label}");
}

/// Selecting a message marks those that happened before and after it.
fn check_causes(browser: &Browser, group: &Group) {
    let time_of = |position| {
        let mut reader = group.spawn(0, &format!("deliveries --from {position} --output json"));
        reader.wait_for("delivered")["time"].as_u64().unwrap()
    };
    // On a busy machine, a member can be late. The time then jumps, and proves no cause.
    let marked = if time_of(2) == time_of(1) + 1 { 2 } else { 1 };

    browser.show("order");
    browser.wait_count(".message", 2);
    browser.run(
        "document.querySelectorAll('.message')[1].dispatchEvent(new PointerEvent('pointerenter'))",
    );
    browser.wait_count(".message.before, .message.this", marked);
    browser.save_screenshot("dashboard-causes");
}

#[test]
fn page_keeps_drawing_for_large_groups() {
    let Some(browser) = Browser::start() else { return };
    let mut group = Group::listed(1, "");
    browser.prepare(include_str!("dashboard/crowd.js"));
    browser.devtools("Performance.enable", &json!({ "timeDomain": "threadTicks" }));
    browser.open(&format!("http://{}/", group.address(0)));
    browser.wait_health("All 50 members are online");
    // The processor time of the page, in seconds.
    let cpu_time = || {
        let all = browser.devtools("Performance.getMetrics", &json!({}))["metrics"].take();
        let task = all.as_array().unwrap().iter().find(|one| one["name"] == "TaskDuration");
        task.unwrap()["value"].as_f64().unwrap()
    };
    let views = ["overview", "machines", "ring", "order", "gossip", "chat", "events"];
    let views = views.map(|view| (view, false));
    // The last round scrolls back through all ten thousand messages.
    for (view, goes_back) in views.into_iter().chain([("order", true)]) {
        browser.show(view);
        thread::sleep(ms(500));
        browser.run(&format!(
            "const seen = window.seen = [];
             const frame = {goes_back} && document.querySelector('main.order .frame');
             requestAnimationFrame(function next(now) {{
               seen.push(now);
               if (frame) frame.scrollLeft -= 500;
               if (window.seen === seen) requestAnimationFrame(next);
             }})"
        ));
        let (since, before) = (Instant::now(), cpu_time());
        thread::sleep(secs(2));
        let share = (cpu_time() - before) / since.elapsed().as_secs_f64();
        let frames = browser.run("return seen.length").as_f64().unwrap();
        let rate = frames / since.elapsed().as_secs_f64();
        println!("{view} (back: {goes_back}): {rate:.0} frames/s, {share:.2} of a core");
        browser.save_screenshot(&format!("crowd-{view}"));
        // The figures depend on the machine, so the test only requires that the page keeps drawing.
        browser.wait("return seen.length > 4");
        expect_neutral_machines(&browser, view);
    }
    browser.expect_no_errors();
    group.stop();
}
