//! The dashboard agrees with `status`, `doctor` and `locks`.

use super::{command, group};
use crate::process::{Dir, Process, SOON, free_ports, run, stop_all, web::Browser};
use serde_json::{Value, json};
use std::time::Instant;

#[test]
fn dead_member_is_shown() {
    let browser_dir = Dir::new();
    let browser = Browser::start(&browser_dir);
    let (dir, ports, [web1, web2, mut web3]) = group();
    let at = ports.map(|port| format!("127.0.0.1:{port}"));
    if let Some(browser) = &browser {
        browser.open(&format!("http://{}/", at[0]));
    }
    let hold = ["lock", "nightly", "--agent", &at[2], "--", "sh", "-c", "echo; sleep 60"];
    let mut holder = Process::start(&dir, &hold);
    holder.line(Instant::now() + SOON).unwrap();
    web3.signal("KILL");
    web3.wait_end(SOON);

    let mut next = Process::start(&dir, &["lock", "nightly", "--agent", &at[0], "--", "true"]);
    let mut announced = false;
    while next.is_running() {
        let locks = command(&dir, ports[0], &["locks", "--output", "json"]);
        let locks: Value = serde_json::from_str(&locks).unwrap();
        let left = locks["locks"][0]["lease_ms"].as_u64();
        announced |= left.is_some_and(|left| left <= 2200);
    }
    assert!(announced, "nothing says that the lock waits for a lease");

    let status = command(&dir, ports[0], &["status", "--output", "json"]);
    let status: Value = serde_json::from_str(&status).unwrap();
    assert_eq!(status["missing"][0]["name"], "web3");
    let doctor = run(&dir, &["doctor", "--agent", &at[0]], "").stdout;
    assert!(doctor.contains("web3: gone"), "{doctor}");
    if let Some(browser) = &browser {
        browser.wait_health("All 2 members are online; gone: web3");
    }
    stop_all(&mut [web1, web2], "TERM");
}

#[test]
fn next_lock_holder_is_shown() {
    let dir = Dir::new();
    let Some(browser) = Browser::start(&dir) else { return };
    let [port] = free_ports();
    let listen = format!("127.0.0.1:{port}");
    let args = ["agent", "--name", "web1", "--listen", &listen, "--output", "json"];
    let mut agent = Process::start(&dir, &args);
    agent.wait_for("view");
    browser.open(&format!("http://{listen}/"));
    browser.run("import('/group.js').then((module) => { window.Group = module.Group; })");
    browser.wait("return window.Group !== undefined");
    // The token is idle at web1. The members web3 and web4 wait, but web4 was removed from the
    // group.
    let queue = "
        const group = new window.Group();
        const members = ['web1', 'web2', 'web3'];
        const say = (node, view, lock) => group.take({ node, state: {
          view, members, quorum: true, waiting_for: [], missing: [], peers: [],
          locks: [{ lock: 'nightly', token: false, fence: null, together: false, waiting: 1, wanted_by: [], ...lock }],
        } });
        say('web4', '6', {});
        say('web3', '7', {});
        say('web1', '7', { token: true, wanted_by: ['web3'] });
        return group.locks()[0].queue";
    assert_eq!(browser.run(queue), json!(["web1", "web3", "web4"]));
    agent.signal("TERM");
    assert_eq!(agent.wait_end(SOON).0, Some(0));
}
