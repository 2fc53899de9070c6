//! Follows the tour with its Next button, and compares each picture with the facts that the demo has checked.
//!
//! With `SCREENSHOTS=1`, the test saves each chapter in `target/tmp`: light, dark and narrow.

use crate::harness::{Dir, PROGRAM, Process, ms, terminal::has_terminal, wait_until, web::Browser};
use serde_json::{Value, json};
use std::{collections::BTreeSet, env, thread};

const LAPTOP: (u32, u32) = (1366, 768);
const PHONE: (u32, u32) = (390, 1300);
const SURVIVORS: [&str; 4] = ["n1", "n2", "n4", "n5"];

struct Tour {
    browser: Browser,
    demo: Process,
}

#[test]
fn pictures_agree_with_the_checker() {
    let Some(browser) = Browser::start().filter(|_| has_terminal()) else { return };
    let dir = Dir::new();
    let mut tour = Tour::start(browser, &dir);

    tour.begin("The token passes", "ring");
    tour.browser.wait("return new Set(recorded()[0].map((it) => it.split(' ')[0])).size >= 3");
    tour.shows_online(&["n1", "n2", "n3", "n4", "n5"]);
    tour.next();

    tour.begin("The holder dies", "ring");
    tour.shows_lost_holder("n3", "killed");
    tour.shows_online(&SURVIVORS);
    tour.next();

    tour.begin("The network is cut", "ring");
    tour.shows_lost_holder("n5", "cut off");
    tour.browser.wait_count(".wall[d^=M]", 1);
    tour.shows_online(&["n1", "n2", "n4"]);
    tour.next();

    tour.begin("The network is whole again", "ring");
    tour.browser.wait_count(".wall[d^=M]", 0);
    tour.shows_online(&SURVIVORS);
    tour.browser.wait_feeds(&SURVIVORS);
    tour.browser.show("ring");
    tour.next();

    tour.begin("A published message spreads", "gossip");
    tour.shows_the_rumor();
    tour.next();

    tour.begin("The order is the same everywhere", "order");
    tour.shows_the_order();
    tour.inspect();
    tour.turns_back();

    // The group keeps running after the tour.
    tour.demo.wait_for("progress");
    assert!(tour.demo.all("seen").len() >= 10, "{:?}", tour.demo.all("seen"));

    let recorded = tour.browser.run("return recorded()");
    tour.demo.say("\u{3}");
    tour.demo.expect_exit(0);
    tour.showed_only_real_grants(recorded);
    tour.browser.expect_no_errors();
}

impl Tour {
    /// Starts the demo on a terminal, where it waits for the user, and opens the page that it asks for.
    fn start(browser: Browser, dir: &Dir) -> Self {
        dir.write("xdg-open", "#!/bin/sh\necho \"$1\" >page\n");
        dir.shell("chmod +x xdg-open");
        let line =
            format!("stty -echo; PATH=$PWD:$PATH exec {PROGRAM} demo --tour --open --output json");
        let mut script = dir.command("script", "--quiet --return --flush --command");
        let demo = Process::spawn(script.args([&line, "/dev/null"]).env("SHELL", "/bin/sh"));

        wait_until("the address of the page", || dir.read("page").ends_with("/#ring\n"));
        browser.resize(LAPTOP);
        browser.prepare(include_str!("tour.js"));
        browser.open(dir.read("page").trim());
        Self { browser, demo }
    }

    fn begin(&mut self, title: &str, page: &str) {
        self.demo.find(title, |event| event["title"] == title);
        self.browser.wait_text(".story h2", title);
        self.browser.wait_count(&format!("main.{page}"), 1);
    }

    fn next(&self) {
        self.browser.wait_count(".forward[aria-disabled=false]", 1);
        self.inspect();
        // A double click must not skip a chapter.
        self.browser
            .run("const next = document.querySelector('.forward'); next.click(); next.click()");
    }

    /// Checks that the chapter needs no scrolling.
    fn inspect(&self) {
        let browser = &self.browser;
        if env::var_os("SCREENSHOTS").is_some() {
            let chapter = self.demo.all("chapter").len();
            for (scheme, size) in
                [("dark", PHONE), ("light", PHONE), ("dark", LAPTOP), ("light", LAPTOP)]
            {
                browser.resize(size);
                browser.prefer("prefers-color-scheme", scheme);
                thread::sleep(ms(500));
                browser.save_screenshot(&format!("tour-{chapter}-{scheme}-{}", size.0));
            }
        }

        // While a reading is late, each card has an additional line that says so.
        let (width, height) = LAPTOP;
        browser.wait(&format!(
            "const page = document.documentElement;
             return page.scrollWidth <= {width} && page.scrollHeight <= {height}"
        ));
    }

    /// Waits until the elements that match a selector have these texts.
    fn shows(&self, selector: &str, texts: &Value) {
        let shown =
            format!("[...document.querySelectorAll({selector:?})].map((it) => it.textContent)");
        self.browser.wait(&format!("return JSON.stringify({shown}) === JSON.stringify({texts})"));
    }

    fn shows_online(&self, names: &[&str]) {
        self.shows(".member.up title", &json!(names));
    }

    /// The ring marks the node, and has shown it with the last grant before this chapter.
    fn shows_lost_holder(&self, name: &str, fault: &str) {
        let grant = *self.demo.all("granted").last().unwrap();
        assert_eq!(grant["node"], name);

        self.browser.wait(&format!("return recorded()[1].includes('{name} {}')", grant["fence"]));
        self.shows(&format!(".member:nth-child({}) .fault", &name[1..]), &json!([fault]));
    }

    /// The page has one picture, with the hops that the demo has seen.
    fn shows_the_rumor(&mut self) {
        let mut hops = Vec::new();
        for node in (1..=15).map(|number| format!("g{number}")) {
            hops.push(
                self.demo.find("the rumor", |it| it["node"] == node)["hops"].as_u64().unwrap(),
            );
        }
        assert!(hops.iter().max() >= Some(&3), "{hops:?}");

        let label = |hops| if hops == 0 { "origin".into() } else { format!("hop {hops}") };
        self.shows(".hearer.reached :last-child", &hops.into_iter().map(label).collect());
        self.browser.wait_count(".hop.reached", 14);
        self.browser.wait_count("main .card", 1);
    }

    /// Earlier chapters have their pictures of that time.
    fn turns_back(&self) {
        let press = |button: &str, chapter: usize| {
            self.browser.run(&format!("document.querySelector('.story .{button}').click()"));
            self.browser.wait_text(".story", &format!("{chapter} of 6"));
        };

        press("back", 5);
        self.browser.wait_text("main", "pass it on!");
        press("back", 4);
        press("back", 3);
        self.browser.wait_count(".wall[d^=M]", 1);
        self.shows_online(&["n1", "n2", "n4"]);
        self.browser.save_screenshot("tour-back");

        for chapter in 4..=6 {
            press("forward", chapter);
        }
        self.browser.wait_text("main.order", "me first!");
    }

    fn shows_the_order(&mut self) {
        self.demo.wait_for("seen");
        self.browser.wait_text(".story", "End of the tour");

        for node in SURVIVORS {
            let mut delivered = self.demo.all("ordered");
            delivered.retain(|it| it["node"] == node);
            let row = |it: &&Value| {
                [it["position"].to_string().into(), it["sender"].clone(), it["text"].clone()]
            };
            let cells = delivered.iter().rev().take(SURVIVORS.len()).flat_map(row);
            self.shows("tbody tr:nth-child(-n + 4) td:not(:nth-child(2))", &cells.collect());
        }

        // Exactly the messages with the same Lamport time start one above the other.
        self.browser.wait(
            "const starts = [...document.querySelectorAll('.message')].map((it) =>
               [it.querySelector('.time').textContent, Math.round(it.querySelector('circle').getBoundingClientRect().x)]);
             return starts.every(([time, x]) => starts.every((other) => (other[0] === time) === (other[1] === x)))",
        );

        // The last message has an arrow to each of them.
        let arrows =
            "document.querySelector('.message:last-child .heads').getAttribute('d').match(/M/g)";
        self.browser.wait(&format!("return {arrows}.length === {}", SURVIVORS.len()));
    }

    fn showed_only_real_grants(&self, recorded: Value) {
        let [holders, grants, faults]: [BTreeSet<String>; 3] =
            serde_json::from_value(recorded).unwrap();
        assert_eq!(faults, BTreeSet::new());

        let grant = |it: &Value| format!("{} {}", it["node"].as_str().unwrap(), it["fence"]);
        let checked: BTreeSet<_> = self.demo.all("granted").into_iter().map(grant).collect();
        assert_eq!(&(&holders | &grants) - &checked, BTreeSet::new(), "{checked:?}");
    }
}
