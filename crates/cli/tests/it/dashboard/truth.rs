//! When something breaks, the page tells the same as `doctor`, `locks` and `jobs`.
//!
//! With `SCREENSHOTS=1`, the tests save each page in `target/tmp`: light, dark and narrow.

mod jobs;
mod remedies;

use crate::harness::{
    Group, Process, assert_contains, free_ports, ms,
    terminal::{Terminal, has_terminal},
    wait_until,
    web::Browser,
};
use serde_json::{Value, json};
use std::{env, fs, thread, time::Instant};

const PAGES: [&str; 10] = [
    "overview", "machines", "locks", "jobs", "messages", "events", "ring", "order", "gossip",
    "chat",
];

/// The page of one agent, and the commands at the same agent.
struct Page {
    browser: Browser,
    index: usize,
}

impl Page {
    fn start() -> Option<Self> {
        Some(Self { browser: Browser::start()?, index: 0 })
    }

    fn open(&mut self, group: &Group, index: usize) {
        self.index = index;
        self.browser.open(&format!("http://{}/", group.address(index)));
    }

    /// Waits until the page lists the problems of `doctor`, and is green only without any. Times may differ.
    fn matches_doctor(&self, group: &Group) {
        let problems = || {
            let findings = group.run(self.index, "doctor").stdout;
            let problems = findings.lines().filter_map(|line| line.strip_prefix("WRONG  "));
            let mut problems: Vec<_> = problems.map(|line| line.replace('`', "")).collect();
            problems.sort();
            problems
        };
        let without_digits = |text: &str| text.replace(|it: char| it.is_ascii_digit(), "");
        let shown = "return [...document.querySelectorAll('.findings .bad .remedy p')]
            .map((item) => item.textContent).sort().join('|')";

        self.browser.show("overview");
        wait_until("the findings of doctor on the page", || {
            let expected = problems().join("|");
            let level = self.browser.run("return document.querySelector('#health').className");
            let shown = self.browser.run(shown);

            let is_same = without_digits(shown.as_str().unwrap()) == without_digits(&expected);
            is_same
                && if expected.is_empty() {
                    level == "good" || level == "wait"
                } else {
                    level == "bad"
                }
        });
    }

    /// Waits until both `locks` and the first row have these holders and waiters for this lock.
    fn matches_locks(&self, group: &Group, name: &str, holders: &[&str], waiters: &[&str]) {
        let names = |list: &Value, key: &str| -> Vec<String> {
            let items = list.as_array().into_iter().flatten();
            items.map(|item| item[key].as_str().unwrap().to_owned()).collect()
        };
        let shown = "const row = document.querySelector('.grid tbody tr');
            const names = (list) => [...row.querySelectorAll(`${list} .chip`)].map((chip) => chip.title);
            return row && [row.firstChild.textContent, names('.holders'), names('.waiters')]";

        self.browser.show("locks");
        wait_until("the clients of the lock on the page", || {
            let answer = group.run(self.index, "locks --output json").stdout;
            let answer: Value = serde_json::from_str(answer.lines().next().unwrap_or("0")).unwrap();
            let locks = answer["locks"].as_array().into_iter().flatten();
            let Some(lock) = locks.into_iter().find(|lock| lock["lock"] == name) else {
                return false;
            };

            names(&lock["holders"], "member") == holders
                && names(&lock["waiters"], "machine") == waiters
                && self.browser.run(shown) == json!([name, holders, waiters])
        });
    }

    fn see(&self, view: &str, text: &str) {
        self.browser.show(view);
        self.browser.wait_text("main", text);
    }

    fn says_once(&self, view: &str, text: &str) {
        self.browser.show(view);
        self.browser.wait(&format!("return document.body.innerText.split({text:?}).length === 2"));
    }

    /// Checks that each page works, fits a phone, and is readable.
    fn inspect(&self, situation: &str) {
        let browser = &self.browser;
        let saves = env::var_os("SCREENSHOTS").is_some();
        let looks = [("light", 1280), ("dark", 1280), ("light", 390), ("dark", 390)];

        for (scheme, width) in looks.into_iter().filter(|look| saves || *look == ("light", 390)) {
            let size =
                json!({ "width": width, "height": 1000, "deviceScaleFactor": 1, "mobile": false });
            browser.devtools("Emulation.setDeviceMetricsOverride", &size);
            browser.prefer("prefers-color-scheme", scheme);

            for view in PAGES {
                browser.show(view);
                thread::sleep(ms(if saves { 700 } else { 100 }));
                let excess = "return document.documentElement.scrollWidth - innerWidth";
                assert!(browser.run(excess).as_i64().unwrap() <= 0, "{view} is too wide");
                if saves {
                    browser.save_screenshot(&format!("{situation}-{view}-{scheme}-{width}"));
                }
            }
        }
        browser.devtools("Emulation.clearDeviceMetricsOverride", &json!({}));
        browser.expect_no_errors();
    }
}

/// The cases share a browser, because its start takes longer than most of them.
#[test]
fn page_agrees_with_the_commands() {
    let Some(mut page) = Page::start() else { return };

    for case in [
        holders_and_waiters,
        failed_jobs_and_drain,
        suspended_holder,
        lease_and_lost_majority,
        frozen_agent,
        fleet_of_observers,
        subscribers_and_values,
        texts_with_direction_controls,
    ] {
        case(&mut page);
        page.browser.expect_no_errors();
    }
}

fn hold_with(group: &Group, index: usize, flags: &str) -> Process {
    let mut holder = group.spawn(index, &format!("lock {flags} -- sh -c echo held; read line"));
    holder.wait_text("held");
    holder
}

fn holders_and_waiters(page: &mut Page) {
    let mut group = Group::joined(3, "");
    group.observe(3);
    page.open(&group, 0);
    for number in 0..20 {
        group.ok(0, &format!("lock idle{number} -- true"));
    }

    let readers = [0, 1, 2].map(|index| hold_with(&group, index, "report --shared"));
    let mut writer = group.spawn(3, "lock report -- true");
    page.see("ring", "web1, web2 and web3 have the lock report; web4 is waiting.");
    page.browser.wait_count(".token.held", 3);
    page.matches_locks(&group, "report", &["web1", "web2", "web3"], &["web4"]);
    page.matches_doctor(&group);
    page.inspect("healthy");

    for mut reader in readers {
        reader.release();
    }
    writer.expect_exit(0);
    let _holders = [1, 3].map(|index| hold_with(&group, index, "slots --permits 2"));
    page.see("locks", "2 of 2 permits");
    page.matches_locks(&group, "slots", &["web2", "web4"], &[]);
}

fn failed_jobs_and_drain(page: &mut Page) {
    let group = Group::joined(2, "");
    page.open(&group, 0);
    group.ok(0, "lock backup --schedule @yearly -- true");
    // On a busy machine, a call can be too late for so short a period.
    wait_until("a run", || group.run(0, "lock sync --every 1s -- echo done").stdout == "done\n");
    group.run(1, "lock report --every 1h --keep-output -- sh -c echo '<b>disk</b> full'; false");

    page.see("jobs", "overdue");
    page.see("jobs", "the run on web2 failed with exit code 1");
    page.browser.wait(
        "const heads = [...document.querySelectorAll('.job .head')].map((it) => it.textContent);
         return heads.join() === 'reportfailed,syncoverdue,backupsucceeded'",
    );
    page.browser
        .wait("return document.querySelector('.job pre')?.textContent === '<b>disk</b> full'");
    assert_contains(&group.ok(0, "jobs"), "on web2 failed with exit code 1");

    let _holder = group.hold(1, "leader");
    let _drain = group.spawn(1, "leave --drain 1h");
    page.see("locks", "web2 is draining");
    page.see("overview", "draining: it exits");
    page.matches_doctor(&group);
    page.inspect("broken");
}

fn suspended_holder(page: &mut Page) {
    let group = Group::joined(3, "");
    page.open(&group, 0);
    let mut holder = group.hold(1, "backup");
    page.see("ring", "web2 has the lock backup.");

    group[1].signal("STOP");
    // The page misses its answer only until the group removes it, which can happen between two readings.
    page.browser.wait("return /no answer from web2|web2 is gone/.test(document.body.innerText)");
    assert_ne!(holder.exit_code(), Some(0));
    wait_until("the end of the hold", || !group.run(0, "locks").stdout.contains("held by"));

    page.browser
        .wait("return !document.querySelector('main').innerText.includes('web2 has the lock')");
    page.browser.wait_count(".token.held", 0);
    page.matches_doctor(&group);
}

fn lease_and_lost_majority(page: &mut Page) {
    let mut group = Group::listed(4, "--data-dir $NAME --lease 10s");
    page.open(&group, 0);
    let _holder = group.hold_ordinary(3, "nightly");
    let mut next = group.spawn(0, "lock nightly -- true");
    page.see("locks", "web1");

    group.kill(&[3]);
    page.see("locks", "any earlier lock has to expire first, in at most");
    next.expect_exit(0);

    let mut stopped = group.hold(0, "own");
    // The agent lists a hold before the other members have confirmed it, but records it only after that.
    let file = group.dir.join("web1/local-holds.json");
    wait_until("the record", || fs::read_to_string(&file).is_ok_and(|it| it.contains("own")));

    // The history of grants takes only the readings that the agent makes with a majority.
    page.browser.wait(
        "const rows = [...document.querySelectorAll('.card:not(.old) tr:has(.holders)')];
         return rows.some((row) => row.firstChild.textContent === 'own')",
    );

    group.kill(&[1, 2]);
    page.browser.wait_health(
        "No majority: locks and ordered messages are waiting for web2 and web3 (one may be enough)",
    );
    let waiter = group.spawn(0, "lock other -- true");
    page.see("locks", "nobody gets it until the group has a majority again");
    page.matches_locks(&group, "other", &[], &["web1"]);
    page.says_once("locks", "out of date");
    page.says_once("locks", "No majority");
    assert_eq!(
        page.browser.run("return document.querySelector('main').innerText.includes('free')"),
        false
    );

    stopped.say_until_exit("");
    page.see("locks", "its command on web1 has ended");
    page.browser.wait_count(".holders", 0);
    assert_contains(&group.run(0, "locks").stdout, "own: blocked");

    waiter.wait_stderr("no answer from web2, web3");
    page.matches_doctor(&group);
    for view in ["overview", "jobs", "messages", "ring"] {
        page.says_once(view, "out of date");
        page.says_once(view, "No majority");
    }
    page.inspect("cut-off");
}

fn frozen_agent(page: &mut Page) {
    let group = Group::joined(2, "");
    page.open(&group, 0);
    page.browser.wait_health("All 2 members are online");

    group[0].signal("STOP");
    let since = Instant::now();
    page.says_once("overview", "No answer from web1 since");
    println!("the page noticed the silence after {:?}", since.elapsed());
    page.browser.wait_count(".card:not(.old)", 0);
    assert_eq!(page.browser.run("return document.body.innerText.match(/answer/g).length"), 1);
    page.inspect("frozen");

    group[0].signal("CONT");
    page.browser.wait_health("All 2 members are online");
    page.matches_doctor(&group);
}

fn fleet_of_observers(page: &mut Page) {
    let mut group = Group::in_cloud(3, "");
    for index in 3..40 {
        group.ports.extend(free_ports::<1>());
        group.observe(index);
    }
    page.open(&group, 39);
    page.see("machines", "3 members, 37 observers");
    page.browser.wait_count(".badge.good", 40);
    let labels =
        "return new Set([...document.querySelectorAll('.chip')].map((it) => it.innerText)).size";
    assert_eq!(page.browser.run(labels), 40);
    page.matches_doctor(&group);

    group.kill(&[20]);
    page.see("machines", "3 members, 36 observers, 1 machine offline");
    let row = "ip-10-9-0-21 ip-10-9-0-21.eu-west-1.compute.internal\toffline";
    page.browser.wait_text(".grid tbody tr:nth-child(4)", row);
    page.browser.run("document.querySelector('.search').focus()");
    page.browser.type_keys("0-3");
    page.browser.wait_count(".grid tbody tr", 11);
    page.matches_doctor(&group);

    // The events come from the agent, so a new page has them.
    page.open(&group, 0);
    page.see("events", "ip-10-9-0-21 is offline");
    long_texts_are_readable(page, &group);
}

fn long_texts_are_readable(page: &Page, group: &Group) {
    let note = "0123456789".repeat(20);
    let _holder = hold_with(group, 16, &format!("migrate --note {note}"));
    let _waiter = group.spawn(1, "lock migrate -- true");
    group.ok(2, "lock backup --schedule @yearly -- true");
    group.dir.write("logo", b"\x89PNG\0\xff".repeat(100));
    for line in ["set logo", "publish logos", "send"] {
        group.ok(2, &format!("{line} --file logo"));
    }

    page.see("ring", "ip-10-9-0-17 has the lock migrate; ip-10-9-0-2 is waiting.");
    page.see("locks", &note);
    page.see("messages", "logo\t(binary, 600 bytes)\tip-10-9-0-3");
    page.see("order", "ip-10-9-0-3\t(binary, 600 bytes)");
    page.inspect("fleet");

    if has_terminal() {
        let mut top = Terminal::open(&group.dir, &format!("top --agent {}", group.address(0)));
        for text in ["ip-10-9-0-1 at ", "migrate  ip-10-9-0-17 ", "ip-10-9-0-21 down"] {
            top.wait_text(text);
        }
        top.press("q");
        top.expect_restored();
    }
}

fn subscribers_and_values(page: &mut Page) {
    let group = Group::joined(1, "");
    page.open(&group, 0);
    group.ok(0, "publish config v7 --retain");
    let stuck =
        group.spawn(0, "subscribe deploy --as deployer --state-dir state --exec sleep --arg 60");
    stuck.wait_stderr("new subscription");
    page.see("messages", "deployer\tdeploy\trunning\tnone");

    for topic in ["deploy", "other", "deploy", "deploy"] {
        group.ok(0, &format!("publish {topic} now"));
    }
    page.see("messages", "deployer\tdeploy\trunning\t3 messages");
    page.see("messages", "config\tv7\tweb1");

    page.inspect("messages");
}

fn texts_with_direction_controls(page: &mut Page) {
    let group = Group::joined(1, "");
    page.open(&group, 0);
    page.browser.wait_feeds(&["web1"]);
    let text = "שלום\u{2069}\u{202e}\u{2067}";
    let shown = r"שלום\u{2069}\u{202e}\u{2067}";

    group.run(0, &format!("lock {text} --every 1h -- false"));
    let _holder = hold_with(&group, 0, &format!("{text} --note {text}"));
    group.ok(0, &format!("publish {text} {text} --retain"));
    group.ok(0, &format!("send {text}"));

    for view in PAGES.into_iter().filter(|view| *view != "machines") {
        page.see(view, shown);
        page.browser.expect_no_direction_controls();
    }
    let direction = "return getComputedStyle(document.querySelector('.said p')).direction";
    assert_eq!(page.browser.run(direction), "rtl");
}
