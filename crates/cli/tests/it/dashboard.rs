//! The HTTP interface of an agent, for probes, Prometheus and browsers, and the dashboard in a real
//! browser.

mod access;
mod conversation;
mod cost;
mod health;
mod pictures;
mod playground;

use crate::process::{
    Dir, Process, SOON, all_join, all_leave, free_ports, owned, run, start_all, stop_all,
    wait_until,
    web::{Browser, ask},
};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    thread,
    time::{Duration, Instant},
};

const NAMES: [&str; 3] = ["web1", "web2", "web3"];

/// Three agents in one group.
fn group() -> (Dir, [u16; 3], [Process; 3]) {
    let (dir, ports) = Dir::listing(NAMES);
    let args = |name: &str| {
        let args = ["agent", "--machines", "machines.txt", "--output", "json", "--lease", "2s"];
        owned(&[&args[..], &["--name", name]].concat())
    };
    let mut agents = start_all(&dir, NAMES, args);
    all_join(&mut agents);
    (dir, ports, agents)
}

/// Requests the lock `nightly` at the agent with this port, and holds it until a line is typed.
fn hold(dir: &Dir, port: u16) -> Process {
    let agent = format!("127.0.0.1:{port}");
    Process::start(dir, &["lock", "nightly", "--agent", &agent, "--", "sh", "-c", "read line"])
}

/// Runs a command at the agent with this port.
fn command(dir: &Dir, port: u16, args: &[&str]) -> String {
    let (name, rest) = args.split_first().unwrap();
    let agent = format!("127.0.0.1:{port}");
    let ended = run(dir, &[&[*name, "--agent", &agent], rest].concat(), "");
    assert_eq!(ended.code, Some(0), "{args:?}: {}", ended.stderr);
    ended.stdout
}

#[test]
fn probes_and_metrics_work() {
    let (dir, [port, _]) = Dir::listing(["web1", "web2"]);
    let mut first = Process::agent(&dir, "web1");
    let get = |path: &str| {
        // A probe may use any name for the machine.
        let answer = ask(port, &format!("GET {path}"), &["Host: web1.example:7464"], "");
        (answer.status, answer.text())
    };
    assert_eq!(get("/livez"), (200, "alive\n".into()));
    assert_eq!(
        get("/readyz"),
        (503, "the group starts when these members are running: web2\n".into())
    );
    assert!(get("/metrics").1.contains("\nroundelay_view_number 0\n"));

    let mut second = Process::agent(&dir, "web2");
    first.first("view");
    second.first("view");
    wait_until("readiness", || get("/readyz") == (200, "ready\n".into()));
    command(&dir, port, &["send", "a message"]);
    command(&dir, port, &["lock", "nightly", "--", "true"]);
    let (status, metrics) = get("/metrics");
    assert_eq!(status, 200);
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
        assert!(metrics.lines().any(|one| one == line), "{line} is not in {metrics}");
    }
    assert!(metrics.ends_with("# EOF\n"));
    first.signal("TERM");
    second.signal("TERM");
    all_leave([&mut first, &mut second]);
}

#[test]
fn cross_site_requests_are_refused() {
    let (dir, [port]) = Dir::listing(["web1"]);
    let mut agent = Process::agent(&dir, "web1");
    agent.first("view");
    let page = ask(port, "GET /", &[], "");
    assert_eq!(page.status, 200);
    for header in
        ["content-security-policy: default-src 'none'; ", "x-content-type-options: nosniff"]
    {
        assert!(page.headers.contains(header), "{}", page.headers);
    }
    assert!(page.text().contains("<title>Roundelay</title>"));

    let json = "Content-Type: application/json";
    let say = |headers: &[&str]| ask(port, "POST /api/send", headers, r#"{"text":"hello"}"#).status;
    assert_eq!(say(&[json, "Origin: http://evil.example"]), 403);
    assert_eq!(say(&[json, "Host: evil.example"]), 403);
    assert_eq!(say(&["Content-Type: text/plain"]), 415, "a form of another site can say that");
    assert_eq!(ask(port, "GET /", &["Host: evil.example"], "").status, 403);
    assert_eq!(ask(port, "GET /no-such-page", &[], "").status, 404);
    // Browsers must not make gRPC calls.
    let leave = "POST /roundelay.client.v1.Agent/Leave";
    assert_eq!(ask(port, leave, &["Content-Type: application/grpc"], "").status, 405);
    assert_eq!(say(&[json, &format!("Origin: http://localhost:{port}")]), 200);
    let order = command(&dir, port, &["status", "--output", "json"]);
    assert_eq!(serde_json::from_str::<Value>(&order).unwrap()["position"], 1, "{order}");
    agent.signal("TERM");
    all_leave([&mut agent]);
}

#[test]
fn one_feed_covers_the_group() {
    let (dir, ports, mut agents) = group();
    let mut feed = ask(ports[0], "GET /api/group", &[], "");
    assert_eq!(feed.piece()["self"], "web1");
    let mut holder = hold(&dir, ports[1]);
    command(&dir, ports[2], &["send", "<b>to all</b>"]);
    command(&dir, ports[2], &["publish", "news", "a rumor"]);

    let (mut delivered, mut heard, mut held) = (BTreeMap::new(), BTreeMap::new(), None);
    while delivered.len() < 3 || heard.len() < 3 || held.is_none() {
        let piece = feed.piece();
        let node = piece["node"].as_str().unwrap().to_owned();
        for message in piece["delivered"].as_array().into_iter().flatten() {
            delivered.insert(node.clone(), (message["position"].clone(), message["text"].clone()));
        }
        for rumor in piece["rumors"].as_array().into_iter().flatten() {
            assert_eq!((&rumor["origin"], &rumor["text"]), (&"web3".into(), &"a rumor".into()));
            assert_eq!(rumor["topic"], "news");
            heard.insert(node.clone(), (rumor["hops"].as_u64().unwrap(), rumor["from"].clone()));
        }
        let locks = piece["state"]["locks"].as_array().into_iter().flatten();
        for lock in locks.filter(|lock| lock["lock"] == "nightly" && lock["fence"] == "1") {
            assert_eq!((&*node, &lock["token"]), ("web2", &true.into()), "{piece}");
            held = Some(node.clone());
        }
    }
    assert!(
        delivered.values().all(|one| *one == ("1".into(), "<b>to all</b>".into())),
        "{delivered:?}"
    );
    assert_eq!(heard["web3"], (0, Value::Null));
    for (hops, from) in heard.values().filter(|(hops, _)| *hops > 0) {
        assert_eq!(heard[from.as_str().unwrap()].0, hops - 1, "{heard:?}");
    }

    // After the feed was closed, nothing of it remains, here or at the other agents.
    drop(feed);
    for port in ports {
        let metrics = || ask(port, "GET /metrics", &[], "").text();
        wait_until("the end of the feed", || metrics().contains("\nroundelay_watchers 0\n"));
    }
    holder.say("go on");
    assert_eq!(holder.wait_end(SOON).0, Some(0));
    stop_all(&mut agents, "TERM");
}

#[test]
fn browser_shows_events() {
    let browser_dir = Dir::new();
    let Some(browser) = Browser::start(&browser_dir) else { return };
    let (dir, ports, agents) = group();
    let see = |view: &str, text: &str| {
        browser.run(&format!("location.hash = {view:?}"));
        let text = serde_json::to_string(text).unwrap();
        browser.wait(&format!(
            "return document.querySelector('main.{view}')?.innerText.includes({text})"
        ));
        browser.picture(&format!("dashboard-{view}"));
    };
    browser.open(&format!("http://127.0.0.1:{}/", ports[0]));
    browser.run("window.failed = []; onerror = (what) => failed.push(what)");
    browser.wait_health("All 3 members are online");

    let mut holder = hold(&dir, ports[1]);
    see("overview", "web2 has the lock nightly.");
    see("ring", "web2 has the lock nightly.");
    holder.say("go on");
    assert_eq!(holder.wait_end(SOON).0, Some(0));
    see("ring", "Nobody has the lock nightly.");
    let hostile = "<img src=x onerror=\"window.hacked=1\"><script>window.hacked=1</script>";
    command(&dir, ports[2], &["publish", "<i>news", hostile]);
    command(&dir, ports[2], &["send", hostile]);
    see("gossip", &format!("<i>news: {hostile}"));
    read_the_tree(&browser);
    // The chat comes last, because its input line has the focus then.
    for view in ["order", "overview", "chat"] {
        see(view, hostile);
    }

    // A message from the browser has the same position everywhere.
    browser.type_keys("hello from the browser\u{e007}");
    see("chat", "hello from the browser");
    browser
        .wait("return document.querySelector('.talk li:last-child .note').textContent === '2 ✓✓'");
    for port in ports {
        expect_at(&dir, port, "hello from the browser");
    }
    point_at_the_second_message(&browser);
    let harm = browser.run("return [window.hacked ?? 0, document.querySelectorAll('main img, main script').length, failed]");
    assert_eq!(harm, json!([0, 0, []]));

    // After the holder dies, the page shows that, and the next holder.
    let [first, second, mut third] = agents;
    let _lost = hold(&dir, ports[2]);
    see("ring", "web3 has the lock nightly.");
    let mut next = hold(&dir, ports[1]);
    see("ring", "web3 has the lock nightly; web2 is waiting.");
    third.signal("KILL");
    third.wait_end(SOON);
    see("ring", "web2 has the lock nightly.");
    see("events", "The token of nightly was lost with its member");
    browser.wait("return document.querySelectorAll('figure path[d^=M]').length === 6");
    browser.picture("dashboard-events");
    next.say("go on");
    assert_eq!(next.wait_end(SOON).0, Some(0));
    browser.wait_health("All 2 members are online; gone: web3");
    see("overview", "not in the group");
    stop_all(&mut [first, second], "TERM");
}

/// Expects this text as the second message of web1 at the agent with this port.
fn expect_at(dir: &Dir, port: u16, text: &str) {
    let agent = format!("127.0.0.1:{port}");
    let args = ["deliveries", "--from", "2", "--agent", &agent, "--output", "json"];
    let message = Process::start(dir, &args).wait_for("delivered");
    let said = (&message["position"], &message["sender"], &message["text"]);
    assert_eq!(said, (&2.into(), &"web1".into(), &text.into()));
}

/// Two members have received a message of the third one and know its path.
fn read_the_tree(browser: &Browser) {
    browser.wait("return document.querySelectorAll('.trees svg path:not(.unsaid)').length === 2");
    let told =
        browser.run("return document.querySelector('.trees svg').getAttribute('aria-label')");
    assert!(told.as_str().unwrap().starts_with("web3 sent it to web"), "{told}");
}

/// Selecting a message marks those that happened before and after it.
fn point_at_the_second_message(browser: &Browser) {
    browser.run("location.hash = 'order'");
    browser.wait("return document.querySelectorAll('.message').length === 2");
    browser.run(
        "document.querySelectorAll('.message')[1].dispatchEvent(new PointerEvent('pointerenter'))",
    );
    browser.wait("return document.querySelectorAll('.message.before, .message.this').length === 2");
    browser.picture("dashboard-causes");
}

#[test]
fn page_is_smooth_for_large_groups() {
    let dir = Dir::new();
    let Some(browser) = Browser::start(&dir) else { return };
    let [port] = free_ports();
    dir.machines(&[("web1", port)]);
    let mut agent = Process::agent(&dir, "web1");
    agent.first("view");
    browser.prepare(include_str!("dashboard/crowd.js"));
    browser.ask("Performance.enable", &json!({ "timeDomain": "threadTicks" }));
    browser.open(&format!("http://127.0.0.1:{port}/"));
    browser.wait_health("All 50 members are online");
    browser.run("window.failed = []; onerror = (what) => failed.push(what)");
    // The processor time of the page, in seconds.
    let worked = || {
        let all = browser.ask("Performance.getMetrics", &json!({}))["metrics"].take();
        let task = all.as_array().unwrap().iter().find(|one| one["name"] == "TaskDuration");
        task.unwrap()["value"].as_f64().unwrap()
    };
    for view in ["overview", "ring", "order", "order back", "gossip", "chat", "events"] {
        // Scrolls through all ten thousand messages.
        let (view, goes_back) =
            view.split_once(' ').map_or((view, false), |(view, _)| (view, true));
        browser.show(view);
        thread::sleep(Duration::from_secs(1));
        browser.run(&format!(
            "const seen = window.seen = [];
             const frame = {goes_back} && document.querySelector('main.order .frame');
             requestAnimationFrame(function next(now) {{
               seen.push(now);
               if (frame) frame.scrollLeft -= 500;
               if (window.seen === seen) requestAnimationFrame(next);
             }})"
        ));
        let (since, before) = (Instant::now(), worked());
        thread::sleep(Duration::from_secs(2));
        let share = (worked() - before) / since.elapsed().as_secs_f64();
        let pictures = browser.run("return seen.length").as_f64().unwrap();
        let rate = pictures / since.elapsed().as_secs_f64();
        println!(
            "{view} (back: {goes_back}): {rate:.0} pictures a second, {:.0} % of a core",
            100.0 * share
        );
        browser.picture(&format!("crowd-{view}"));
        // An idle machine reaches sixty frames per second, but other tests run at the same time.
        assert!(rate > 2.0 && share < 0.9, "{view}: {rate} pictures a second, {share} of a core");
    }
    assert_eq!(browser.run("return failed"), json!([]));
    agent.signal("TERM");
    all_leave([&mut agent]);
}
