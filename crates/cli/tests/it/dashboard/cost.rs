//! The cost of the dashboard for its users and for the agent.

use crate::harness::{Group, Process, secs, web::Browser};
use std::{
    fs, thread,
    time::{Duration, Instant},
};

/// The most bytes that may be transferred until the first page is usable.
const BYTES_MAX: f64 = 100_000.0;
/// The time until the page is usable, in milliseconds after the request. The second limit applies
/// to unoptimized builds that run beside other tests.
const USABLE_MS: f64 = 300.0;
const USABLE_MS_MAX: f64 = 1500.0;
/// The page is opened at most this often. The best time counts, because other load only adds to it.
const LOADS: usize = 10;
/// The share of a core. A release build takes a tenth of that, see `docs/dashboard.md`.
const SHARE_MAX: f64 = 0.1;

#[test]
fn first_page_loads_quickly() {
    let Some(browser) = Browser::start() else { return };
    let mut group = Group::listed(3, "");
    // Measures until the page shows the state of the group, which it has to receive first.
    browser.prepare(
        "new MutationObserver(() => {
           if (document.querySelector('#health')?.className === 'good') window.usable ??= performance.now();
         }).observe(document, { childList: true, subtree: true, attributes: true });",
    );
    let mut times = Vec::new();
    while times.len() < LOADS && times.iter().all(|time| *time > USABLE_MS) {
        browser.open("about:blank");
        browser.open(&format!("http://{}/", group.address(0)));
        times.push(browser.wait("return window.usable").as_f64().unwrap());
        let bytes = browser.run(
            "const all = [...performance.getEntriesByType('navigation'), ...performance.getEntriesByType('resource')];
             return all.reduce((sum, one) => sum + one.transferSize, 0)",
        );
        let bytes = bytes.as_f64().unwrap();
        println!("{bytes} bytes");
        // Later loads use the cache.
        let limit = if times.len() == 1 { BYTES_MAX } else { BYTES_MAX / 5.0 };
        assert!(bytes > 0.0 && bytes <= limit, "{bytes} bytes");
    }
    let best = times.iter().copied().fold(f64::INFINITY, f64::min);
    println!("usable {best:.0} ms after the request, the best of {} loads", times.len());
    assert!(best < USABLE_MS_MAX, "{times:?}");
    group.stop();
}

#[test]
fn dashboard_costs_agent_little() {
    let Some(browser) = Browser::start() else { return };
    let mut group = Group::listed(3, "");
    let share = |agent: &Process| {
        let (since, before) = (Instant::now(), cpu_time(agent));
        thread::sleep(secs(3));
        (cpu_time(agent) - before) / since.elapsed().as_secs_f64()
    };
    let alone = share(&group[0]);
    browser.open(&format!("http://{}/", group.address(0)));
    browser.wait_health("All 3 members are online");
    let watched = share(&group[0]);
    println!("{:.1} % of a core, and {:.1} % while watched", 100.0 * alone, 100.0 * watched);
    assert!(watched - alone < SHARE_MAX, "{alone} of a core alone, {watched} while watched");
    group.stop();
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
