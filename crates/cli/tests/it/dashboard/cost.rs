//! The cost of the dashboard for its users and for the agent.

use crate::harness::{Dir, Group, Process, free_ports, secs, web::Browser};
use std::{
    fs, thread,
    time::{Duration, Instant},
};

/// The most bytes that may be transferred until the first page is usable.
const BYTES_MAX: f64 = 100_000.0;

#[test]
fn first_page_is_small() {
    let Some(browser) = Browser::start() else { return };
    let mut group = Group::listed(3, "");
    // Measures until the page shows the state of the group, which it has to receive first.
    browser.prepare(
        "new MutationObserver(() => {
           if (document.querySelector('#health')?.textContent === 'All 3 members are online') window.usable ??= performance.now();
         }).observe(document, { childList: true, subtree: true, attributes: true });",
    );

    // The second load uses the cache.
    for limit in [BYTES_MAX, BYTES_MAX / 5.0] {
        browser.open("about:blank");
        browser.open(&format!("http://{}/", group.address(0)));
        let time = browser.wait("return window.usable").as_f64().unwrap();
        let bytes = browser.run(
            "const all = [...performance.getEntriesByType('navigation'), ...performance.getEntriesByType('resource')];
             return all.reduce((sum, one) => sum + one.transferSize, 0)",
        );
        let bytes = bytes.as_f64().unwrap();
        println!("{bytes} bytes, usable {time:.0} ms after the request");
        assert!(bytes > 0.0 && bytes <= limit, "{bytes} bytes");
    }
    group.stop();
}

#[test]
#[ignore = "measures for a minute; see docs/internals/testing.md"]
fn dashboard_costs_a_fleet_little() {
    let browser = Browser::start().expect("a browser");
    let keys = Dir::new();
    keys.run("key generate").ok();
    let key = format!("--group-key {}", keys.join("group.key").display());

    let mut group = Group::in_cloud(7, &key);
    for index in 7..100 {
        group.ports.extend(free_ports::<1>());
        group.start(index, &format!("{key} --join {}", group.address(0))).wait_for("ready");
    }
    let _holder = group.hold(50, "backup");
    thread::sleep(secs(10));

    let percent = |agent: &Process| {
        let since = Instant::now();
        let before = cpu_time(agent);
        thread::sleep(secs(12));
        100.0 * (cpu_time(agent) - before) / since.elapsed().as_secs_f64()
    };
    let costs = [("member", 1), ("observer", 99)].map(|(role, index)| {
        browser.open("about:blank");
        let alone = percent(&group[index]);
        browser.open(&format!("http://{}/", group.address(index)));
        browser.wait_text("main", "7 members, 93 observers");

        let watched = percent(&group[index]);
        println!("{role}: {alone:.2} % of a core, and {watched:.2} % while watched");
        watched - alone
    });

    // Unoptimized code takes several times as long.
    let limit = if cfg!(debug_assertions) { 10.0 } else { 2.0 };
    assert!(costs.iter().all(|cost| *cost <= limit), "{costs:?}");
}

/// The processor time of all threads of this process, in seconds.
fn cpu_time(process: &Process) -> f64 {
    let threads = fs::read_dir(format!("/proc/{}/task", process.id())).unwrap();
    let nanos = threads.map(|thread| {
        // A thread that has just exited has no statistics.
        let text = fs::read_to_string(thread.unwrap().path().join("schedstat")).unwrap_or_default();
        text.split(' ').next().and_then(|nanos| nanos.parse::<u64>().ok()).unwrap_or(0)
    });
    Duration::from_nanos(nanos.sum()).as_secs_f64()
}
