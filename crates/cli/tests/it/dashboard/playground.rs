//! The playground: the dashboard with simulated members, and controls for time and faults.

use crate::process::{
    Dir, Process, SOON,
    web::{Browser, ask},
};
use serde_json::{Value, json};
use std::time::Instant;

/// Starts a playground and returns its address.
pub(crate) fn playground(dir: &Dir, args: &[&str]) -> (Process, String) {
    let mut play = Process::start(dir, &[&["sim", "play"], args].concat());
    let (_, line) = play.line(Instant::now() + SOON).unwrap();
    let address = line.split(' ').find(|word| word.starts_with("http://")).unwrap();
    (play, address.to_owned())
}

/// A browser that shows a playground.
struct Player {
    browser: Browser,
    play: Process,
    address: String,
    _dir: Dir,
}

impl Player {
    /// Returns `None` where there is no browser.
    fn start(args: &[&str]) -> Option<Self> {
        let dir = Dir::new();
        let browser = Browser::start(&dir)?;
        let (play, address) = playground(&dir, args);
        let player = Self { browser, play, address, _dir: dir };
        player.browser.open(&player.address);
        player.browser.run("window.failed = []; onerror = (what) => failed.push(what)");
        player.wait_verdict();
        Some(player)
    }

    /// Waits for a run without violated guarantees.
    fn wait_verdict(&self) {
        let verdict = "document.querySelector('.verdict')?.textContent";
        self.browser.wait(&format!("return {verdict}.endsWith('steps')"));
    }

    /// Presses the button with this title as soon as it exists.
    fn press(&self, title: &str) {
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

    fn go_to(&self, time: u32) {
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

    fn end(mut self) {
        assert_eq!(self.browser.run("return failed"), json!([]));
        self.play.signal("TERM");
        assert_eq!(self.play.wait_end(SOON).0, Some(0));
    }
}

#[test]
fn playground_serves_local_pages_only() {
    let dir = Dir::new();
    let (mut play, address) = playground(&dir, &["lost-holder"]);
    let port = address.trim_end_matches('/').rsplit(':').next().unwrap().parse().unwrap();
    let stories: Value =
        serde_json::from_str(&ask(port, "GET /api/stories", &[], "").text()).unwrap();
    let first = stories["first"].as_str().unwrap();
    assert!(first.contains("at 1200ms split p1 p2 | p3 for 5s"), "{first}");
    let run = |headers: &[&str], script: &str| ask(port, "POST /api/run", headers, script);
    let answer = run(&[], first);
    assert_eq!(answer.status, 200);
    let told: Value = serde_json::from_str(&answer.text()).unwrap();
    assert_eq!(told["nodes"], json!(["p1", "p2", "p3"]));
    assert!(told["broken"].is_null() && told["frames"].as_array().unwrap().len() > 20, "{told}");
    let wrong = run(&[], "# A dance.\nnodes p1\nat 1s p1: dance\nuntil 2s");
    assert_eq!(wrong.status, 400);
    assert!(wrong.text().starts_with("line 3: at 1s p1: dance"));
    assert_eq!(run(&["Origin: http://evil.example"], first).status, 403);
    play.signal("TERM");
    assert_eq!(play.wait_end(SOON).0, Some(0));
}

#[test]
fn killed_member_returns_on_rewind() {
    let Some(player) = Player::start(&["--seed", "3"]) else { return };
    let browser = &player.browser;
    browser.wait("return document.querySelector('.transport output').textContent > '1.5'");
    player.go_to(9000);
    player.wait_health("All 5 members are online");
    browser.picture("playground");

    // A click kills a member. The others continue without violations.
    browser.run("[...document.querySelectorAll('.member')].find((one) => one.querySelector('title').textContent === 'p2').dispatchEvent(new MouseEvent('click', { bubbles: true }))");
    browser
        .wait("return document.querySelector('.picker [aria-pressed=true]').textContent === 'p2'");
    player.press("Kill or restart this member");
    browser.wait("return document.querySelector('.picker .gone')?.textContent === 'p2'");
    player.go_to(15_000);
    player.wait_health("All 4 members are online; gone: p2");
    player.wait_verdict();
    browser.picture("playground-killed");

    // The script and the address contain the fault, so the link reproduces it.
    browser.run("location.hash = 'script'");
    browser
        .wait("return document.querySelector('textarea')?.value.includes('at 9000ms p2 crashes')");
    player.press("One step back");
    browser.picture("playground-script");
    let link = browser.run("return location.href");
    let now = "return document.querySelector('.transport .now')?.textContent";
    let shown = browser.wait(now);
    browser.open("about:blank");
    browser.open(link.as_str().unwrap());
    assert_eq!(browser.wait(now), shown);
    browser
        .run("window.failed = []; onerror = (what) => failed.push(what); location.hash = 'ring'");
    player.go_to(8000);
    player.wait_health("All 5 members are online");
    for view in ["order", "gossip", "ring"] {
        browser.run(&format!("location.hash = {view:?}"));
        browser.wait(&format!("return document.querySelector('main.{view} svg') !== null"));
        browser.picture(&format!("playground-{view}"));
    }
    player.end();
}

#[test]
fn playback_can_pause_and_step_back() {
    let Some(player) = Player::start(&["--seed", "3"]) else { return };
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
    let Some(player) = Player::start(&[]) else { return };
    let browser = &player.browser;
    // Only some builds can leave out rules.
    if browser.run("return document.querySelector('select[aria-label^=Leave]') === null") == true {
        assert!(std::env::var_os("CI").is_none(), "no rule can be left out");
        return;
    }
    let story = "return [...document.querySelectorAll('select[aria-label=Story] option')].find((one) => one.text === 'overtaken').value";
    let story = browser.run(story);
    player.choose("Story", story.as_str().unwrap());
    let verdict = "document.querySelector('.verdict').textContent";
    let tells = |text: &str| {
        browser.wait(&format!("return {verdict}.includes({text:?})"));
    };
    browser.wait(
        "return new URLSearchParams(location.search).get('script').startsWith('# p1 and p3 send')",
    );
    // p1 has delivered its own message and does not know yet whether all others have it.
    browser.run("location.hash = 'order'");
    player.go_to(1005);
    browser.wait("return document.querySelector('main.order').innerText.includes('message 1 of this member')");
    player.go_to(1_000_000);
    let arrows = "[...document.querySelectorAll('.message .arrows path:first-child')]";
    // An arrow leads from each sender to all three members.
    browser.wait(&format!(
        "return {arrows}.map((path) => path.getAttribute('d').split('M').length).join() === '4,4'"
    ));
    player.go_to(1000);
    player.choose("Leave out", "NoClocks");
    tells("A guarantee will be violated at");
    player.go_to(1_000_000);
    tells("Guarantee violated: one_order");
    browser.picture("playground-broken");
    player.choose("Leave out", "");
    player.wait_verdict();
    player.end();
}

#[test]
fn links_can_be_cut_and_restored() {
    let Some(player) = Player::start(&["--seed", "3"]) else { return };
    let script = |text: &str| {
        player.browser.run("location.hash = 'script'");
        let text = serde_json::to_string(text).unwrap();
        player
            .browser
            .wait(&format!("return document.querySelector('textarea')?.value.includes({text})"));
    };
    // p3 is selected.
    player.go_to(9000);
    player.press("Disconnect this member from all others");
    script("at 9000ms split p3 | p1 p2 p4 p5 for 5s");
    player.go_to(13_500);
    player.wait_health("All 4 members are online");
    player.go_to(19_000);
    player.wait_health("All 5 members are online");
    player.press("Pause the process of this member");
    script("at 19000ms p3 pauses 5s");
    player.go_to(26_000);
    player.wait_health("All 5 members are online");
    // If two members cannot hear each other, one of them has to leave the view.
    player.choose("Disconnect this member from one", "p1");
    script("at 26000ms cut p3 -> p1 for 5s\nat 26000ms cut p1 -> p3 for 5s");
    player.go_to(30_000);
    player.wait_health("All 4 members are online");
    player.browser.run("location.hash = 'events'");
    player.browser.wait(
        "return document.querySelector('.news')?.innerText.includes('p1 got no answer from p3')",
    );
    player.go_to(33_000);
    player.wait_health("All 5 members are online");
    player.wait_verdict();
    player.end();
}

#[test]
fn links_reproduce_stories() {
    let Some(player) = Player::start(&["--seed", "3"]) else { return };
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
    browser.run("window.failed = []");
    player.end();
}
