//! The playground: the dashboard with simulated members, and controls for time and faults.

use crate::harness::{
    Dir, Process, assert_contains,
    web::{Browser, get, port_of, request},
};
use serde_json::{Value, json};

/// Starts a playground and returns its address.
fn playground(dir: &Dir, args: &str) -> (Process, String) {
    let mut play = dir.start(&format!("sim play {args}"));
    let line = play.line();
    let address = line.split(' ').find(|word| word.starts_with("http://")).unwrap();
    (play, address.to_owned())
}

/// A browser that shows a playground.
pub(super) struct Player {
    pub(super) browser: Browser,
    pub(super) address: String,
    play: Process,
    _dir: Dir,
}

impl Player {
    /// Returns `None` where there is no browser.
    pub(super) fn start(args: &str) -> Option<Self> {
        let (browser, dir) = (Browser::start()?, Dir::new());
        let (play, address) = playground(&dir, args);
        let player = Self { browser, address, play, _dir: dir };
        player.browser.open(&player.address);
        player.wait_verdict();
        Some(player)
    }

    /// Waits for a run without violated guarantees.
    pub(super) fn wait_verdict(&self) {
        let verdict = "document.querySelector('.verdict')?.textContent";
        self.browser.wait(&format!("return {verdict}.endsWith('steps')"));
    }

    /// Presses the button with this title as soon as it exists.
    pub(super) fn press(&self, title: &str) {
        let button = format!("document.querySelector('button[title={title:?}]')");
        self.browser
            .wait(&format!("const button = {button}; button?.click(); return button !== null"));
    }

    /// Selects a value in the list with this label.
    fn choose(&self, label: &str, value: &str) {
        self.browser.run(&format!(
            "const list = document.querySelector('select[aria-label^={label:?}]');
             list.value = {value:?}; list.dispatchEvent(new Event('change'))"
        ));
    }

    pub(super) fn go_to(&self, time: u32) {
        self.browser.run(&format!(
            "const slider = document.querySelector('.transport input');
             slider.value = {time}; slider.dispatchEvent(new Event('input'));"
        ));
    }

    fn wait_health(&self, text: &str) {
        let health = "document.querySelector('#health').textContent";
        // The text may continue with members that were removed and do not respond.
        self.browser.wait(&format!("return {health}.startsWith({text:?})"));
    }

    /// Shows the script, and waits until it contains this text.
    fn wait_script(&self, text: &str) {
        self.browser.show("script");
        self.browser
            .wait(&format!("return document.querySelector('textarea')?.value.includes({text:?})"));
    }

    /// Records the displayed time and the time of the browser in milliseconds for `count` frames.
    fn watch(&self, count: usize) -> Vec<(f64, f64)> {
        self.browser.run(
            "const seen = window.seen = [];
             requestAnimationFrame(function next(now) {
               seen.push([Number(document.querySelector('.transport input').value), now]);
               requestAnimationFrame(next);
             })",
        );
        let seen = self.browser.wait(&format!("return seen.length >= {count} && seen"));
        serde_json::from_value(seen).unwrap()
    }

    pub(super) fn end(mut self) {
        self.browser.expect_no_errors();
        self.play.signal("TERM");
        self.play.expect_exit(0);
    }
}

#[test]
fn playground_serves_local_pages_only() {
    let dir = Dir::new();
    let (mut play, address) = playground(&dir, "lost-holder");
    let port = port_of(&address);
    let stories: Value = serde_json::from_str(&get(port, "/api/stories").text()).unwrap();
    let first = stories["first"].as_str().unwrap();
    assert_contains(first, "at 1200ms split p1 p2 | p3 for 5s");
    let run = |headers: &[&str], script: &str| request(port, "POST /api/run", headers, script);
    let response = run(&[], first);
    assert_eq!(response.status, 200);
    let result: Value = serde_json::from_str(&response.text()).unwrap();
    assert_eq!(result["nodes"], json!(["p1", "p2", "p3"]));
    assert!(
        result["broken"].is_null() && result["frames"].as_array().unwrap().len() > 20,
        "{result}"
    );
    let wrong = run(&[], "# A dance.\nnodes p1\nat 1s p1: dance\nuntil 2s");
    assert_eq!(wrong.status, 400);
    assert!(wrong.text().starts_with("line 3: at 1s p1: dance"));
    assert_eq!(run(&["Origin: http://evil.example"], first).status, 403);
    play.stop();
}

#[test]
fn killed_member_returns_on_rewind() {
    let Some(player) = Player::start("--seed 3") else { return };
    let browser = &player.browser;
    browser.wait("return document.querySelector('.transport output').textContent > '1.5'");
    player.go_to(9000);
    player.wait_health("All 5 members are online");
    browser.save_screenshot("playground");

    // A click kills a member. The others continue without violations.
    browser.run("[...document.querySelectorAll('.member')].find((one) => one.querySelector('title').textContent === 'p2').dispatchEvent(new MouseEvent('click', { bubbles: true }))");
    browser
        .wait("return document.querySelector('.picker [aria-pressed=true]').textContent === 'p2'");
    player.press("Kill or restart this member");
    browser.wait("return document.querySelector('.picker .gone')?.textContent === 'p2'");
    player.go_to(15_000);
    player.wait_health("All 4 members are online; gone: p2");
    player.wait_verdict();
    browser.save_screenshot("playground-killed");

    // The script and the address contain the fault, so the link reproduces it.
    player.wait_script("at 9000ms p2 crashes");
    player.press("One step back");
    browser.save_screenshot("playground-script");
    let link = browser.run("return location.href");
    let now = "return document.querySelector('.transport .now')?.textContent";
    let shown = browser.wait(now);
    browser.open("about:blank");
    browser.open(link.as_str().unwrap());
    assert_eq!(browser.wait(now), shown);
    browser.show("ring");
    player.go_to(8000);
    player.wait_health("All 5 members are online");
    for view in ["order", "gossip", "ring"] {
        browser.show(view);
        browser.wait(&format!("return document.querySelector('main.{view} svg') !== null"));
        browser.save_screenshot(&format!("playground-{view}"));
    }
    player.end();
}

#[test]
fn playback_can_pause_and_step_back() {
    let Some(player) = Player::start("--seed 3") else { return };
    for speed in ["1", "5"] {
        player.go_to(2000);
        player.choose("Speed", speed);
        player.press("Play");
        // Only a few frames, so that a slow machine does not reach the end of the story first.
        let seen = player.watch(12);
        let ((first, since), (last, now)) = (seen[3], seen[11]);
        let (found, wanted) = ((last - first) / (now - since), speed.parse::<f64>().unwrap());
        assert!((found / wanted - 1.0).abs() < 0.2, "{found} times as fast, not {wanted}");
        player.press("Pause");
        let seen = player.watch(10);
        assert!(
            seen[2..].iter().all(|(time, _)| (time - seen[2].0).abs() < 1.0),
            "it runs: {seen:?}"
        );
    }
    // Each step back leads to the previous line of the transcript, and each step forward returns.
    let line =
        || player.browser.run("return document.querySelector('.transport .now').textContent");
    // In milliseconds: each line begins like "9.012s".
    let time = || {
        let line = line();
        let (seconds, _) = line.as_str().unwrap().split_once('s').unwrap();
        seconds.replace('.', "").parse::<u32>().unwrap()
    };
    player.go_to(9000);
    player.press("One step back");
    player.watch(2);
    let mut times = vec![time()];
    for (title, is_back) in [("One step back", true), ("One step forward", false)] {
        for _ in 0..3 {
            player.press(title);
            player.watch(2);
            times.push(time());
            let [before, now] = times[times.len() - 2..] else { unreachable!() };
            assert!(if is_back { now < before } else { now > before }, "{title}: {times:?}");
        }
    }
    assert!(times.iter().eq(times.iter().rev()), "{times:?}");
    player.end();
}

#[test]
fn omitted_rule_breaks_guarantee() {
    let Some(player) = Player::start("") else { return };
    let browser = &player.browser;
    let story = "return [...document.querySelectorAll('select[aria-label=Story] option')].find((one) => one.text === 'overtaken').value";
    let story = browser.run(story);
    player.choose("Story", story.as_str().unwrap());
    browser.wait(
        "return new URLSearchParams(location.search).get('script').startsWith('# p1 and p3 send')",
    );
    // p1 has delivered its own message and does not know yet whether all others have it.
    browser.show("order");
    player.go_to(1005);
    browser.wait_text("main.order", "message 1 of this member");
    player.go_to(1_000_000);
    let arrows = "[...document.querySelectorAll('.message .arrows path:first-child')]";
    // An arrow leads from each sender to all three members.
    browser.wait(&format!(
        "return {arrows}.map((path) => path.getAttribute('d').split('M').length).join() === '4,4'"
    ));
    player.go_to(1000);
    player.choose("Leave out", "NoClocks");
    browser.wait_text(".verdict", "A guarantee will be violated at");
    player.go_to(1_000_000);
    browser.wait_text(".verdict", "Guarantee violated: one_order");
    browser.save_screenshot("playground-broken");
    player.choose("Leave out", "");
    player.wait_verdict();
    player.end();
}

#[test]
fn links_can_be_cut_and_restored() {
    let Some(player) = Player::start("--seed 3") else { return };
    // p3 is selected.
    player.go_to(9000);
    player.press("Disconnect this member from all others");
    player.wait_script("at 9000ms split p3 | p1 p2 p4 p5 for 5s");
    player.go_to(13_500);
    player.wait_health("All 4 members are online");
    player.go_to(19_000);
    player.wait_health("All 5 members are online");
    player.press("Pause the process of this member");
    player.wait_script("at 19000ms p3 pauses 5s");
    player.go_to(26_000);
    player.wait_health("All 5 members are online");
    // If two members cannot hear each other, one of them has to leave the view.
    player.choose("Disconnect this member from one", "p1");
    player.wait_script("at 26000ms cut p3 -> p1 for 5s\nat 26000ms cut p1 -> p3 for 5s");
    player.go_to(30_000);
    player.wait_health("All 4 members are online");
    player.browser.show("events");
    player.browser.wait_text(".news", "p1 got no answer from p3");
    player.go_to(33_000);
    player.wait_health("All 5 members are online");
    player.wait_verdict();
    player.end();
}

#[test]
fn links_reproduce_stories() {
    let Some(player) = Player::start("--seed 3") else { return };
    let browser = &player.browser;
    let wait_seed = |seed: &str| {
        browser.wait(&format!("return document.querySelector('.seeds input')?.value === '{seed}'"));
    };
    let link = || browser.run("return new URLSearchParams(location.search).get('script')");
    wait_seed("3");
    player.press("Next seed");
    wait_seed("4");
    let fourth = link();
    browser.run("const seed = document.querySelector('.seeds input'); seed.focus(); seed.select()");
    browser.type_keys("17\u{e007}");
    browser
        .wait("return new URLSearchParams(location.search).get('script').startsWith('# Seed 17')");
    player.press("Previous seed");
    wait_seed("16");
    let address = browser.run("return location.href");
    let sixteenth = link();
    player.press("Random seed");
    browser.wait("return document.querySelector('.seeds input').value !== '16'");
    assert!(link() != sixteenth && link() != fourth);
    browser.open("about:blank");
    browser.open(address.as_str().unwrap());
    wait_seed("16");
    assert_eq!(link(), sixteenth);
    player.end();
}
