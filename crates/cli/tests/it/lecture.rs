//! The lecture in a real browser: as the folder of `make lecture`, and as the page of `sim play`.
//!
//! `make test-lecture` builds the folder and names it in `LECTURE`. The key moments of the lessons are saved in
//! `target/tmp`.

mod actions;
mod reader;

use crate::harness::{
    Dir, assert_contains,
    machines::Machines,
    web::{Browser, JSON, get, port_of, request},
};
use reader::{DESKTOP, PHONE};
pub(crate) use reader::{Reader, serve_by_program};
use serde_json::{Value, json};

const RIGHT: &str = "\u{e014}";

/// What the page says at the end of each lesson's run without its rule.
const HARMS: [(&str, &str); 9] = [
    ("two-holders", "p2 and p3 both hold the lock."),
    ("two-tokens", "p1 and p3 both hold the lock."),
    ("cut-off", "p1 and p2 both hold the lock."),
    ("dead-holder", "p2 and p3 both hold the lock."),
    ("echo", "p3 treats “pay 10” as new for the second time."),
    ("missed-rumor", "p4 still has not heard “no exam”."),
    ("early-answer", "p2 delivers two messages in the opposite order of cause and effect."),
    ("overtaking", "In position 1, p3 has “add 10”, but p2 has “double”."),
    ("lost-message", "In position 1, p1 has “sell”, but p3 has “buy”."),
];

impl Reader {
    /// Presses a key for each step of the current lesson. Returns the sentence at which something has gone wrong.
    fn read_lesson(&self, name: &str) -> Option<String> {
        let steps: usize = self.text("#place").strip_prefix("1 of ").unwrap().parse().unwrap();
        let mut harm = None;

        for step in 1..=steps {
            assert_eq!(self.text("#place"), format!("{step} of {steps}"));
            self.expect_one_screen();
            self.expect_no_overlap();

            if self.count("body.harm") > 0 {
                assert_eq!(self.count("#rule.missing"), 1, "{name} fails although it has its rule");
                harm = harm.or_else(|| Some(self.expect_visible_harm(name)));
            }
            if step == steps {
                assert_eq!(self.count("body.harm, #rule.missing, .harmed"), 0, "{name} ends badly");
            }
            self.browser.type_keys(if step % 2 == 0 { RIGHT } else { " " });
        }
        harm
    }

    /// Checks that the members in the sentence are red, and returns the sentence.
    fn expect_visible_harm(&self, name: &str) -> String {
        let caption = self.text("#caption");
        let red = "return [...document.querySelectorAll('.member.harmed .name')].map((name) => name.textContent)";
        let mut named: Vec<&str> = caption
            .split([' ', ',', '.'])
            .filter(|word| word.len() == 2 && word.starts_with('p'))
            .collect();
        named.sort_unstable();

        assert_eq!(self.browser.run(red), json!(named), "{caption}");
        assert_eq!(self.count(".differs"), self.count(".histories"), "{caption}");
        self.browser
            .save_screenshot(&format!("lecture-{name}-{}", self.browser.run("return innerWidth")));
        caption
    }
}

#[test]
fn each_lesson_fails_without_its_rule_only() {
    let Some(reader) = Reader::of_folder() else { return };

    for size in [DESKTOP, PHONE] {
        reader.browser.resize(size);
        reader.open("");
        let catalog = reader.ask(&json!({ "ask": "catalog" }));

        let mut harms = Vec::new();
        for lesson in catalog["ok"]["lessons"].as_array().unwrap() {
            let name = lesson["name"].as_str().unwrap();
            reader.browser.wait(&format!("return document.title.startsWith({})", lesson["title"]));
            harms.extend(reader.read_lesson(name).map(|harm| (name, harm)));
        }

        assert_eq!(harms, HARMS.map(|(name, harm)| (name, harm.to_owned())));
        reader.browser.wait_text("#chapters [aria-current]", "Free play");
        reader.browser.expect_no_errors();
    }
}

#[test]
fn browser_computes_the_same_runs() {
    let Some(reader) = Reader::of_folder() else { return };
    reader.open("");
    let dir = Dir::new();

    for seed in 0..60 {
        let native = dir.run(&format!("sim run --seed {seed} --quiet --output json")).json();
        let answer = reader.ask(&json!({ "ask": "hash", "seed": seed.to_string() }));
        assert_eq!(answer["ok"], native["hash"], "seed {seed}");
    }

    let (_play, address) = serve_by_program(&dir, "");
    for seed in [1, 2, u64::MAX] {
        let script = reader
            .ask(&json!({ "ask": "draw", "seed": seed.to_string(), "nodes": 4, "trouble": true }));
        let play =
            json!({ "ask": "play", "script": script["ok"], "actions": [], "cautious": false });
        let native =
            request(port_of(&address), "POST /api/lecture", &[JSON], &play.to_string()).text();
        let native: Value = serde_json::from_str(&native).unwrap();

        let transcript = &reader.ask(&play)["ok"]["transcript"];
        assert_contains(transcript.as_str().unwrap(), "granted default");
        assert!(*transcript == native["ok"]["transcript"], "seed {seed}");
    }
}

#[test]
fn animation_shows_the_token_on_its_way() {
    let Some(reader) = Reader::of_folder() else { return };
    reader.browser.prefer("prefers-reduced-motion", "no-preference");
    reader.open("#lesson=ring&step=5");

    reader.browser.run(
        "window.places = new Set();
         new MutationObserver(() => places.add(document.querySelector('.flight')?.getAttribute('transform')))
           .observe(document.querySelector('#picture'), { childList: true })",
    );
    reader.click("#play");
    reader.browser.wait("return parseInt(document.querySelector('#place').textContent) >= 7");
    reader.browser.wait("return places.size > 3");
}

#[test]
fn links_name_stories_and_explain_mistakes() {
    let Some(reader) = Reader::of_folder() else { return };

    // A story opens on its own subject, and the former name of a rule works.
    reader.open("#story=rumor-tree&at=1400");
    assert_eq!((reader.count(".member.filled"), reader.count(".member.stopped")), (4, 0));
    reader.open("#story=overtaken&without=NoClocks&at=9999");
    assert_eq!(reader.text("#caption"), "In position 1, p3 has “from p1”, but p2 has “from p3”.");

    let untitled = "return [...document.querySelectorAll('#story option')]
        .filter((it) => it.text === it.value).map((it) => it.value)";
    assert_eq!(reader.browser.run(untitled), json!([]));
    reader.browser.wait_text("aside", "The lecture uses the tie rule");

    let earlier = "?script=%23+Hi%0Anodes+a+b%0Aparts+lock+order%0Afounded+by+a%0Aat+1s+a:+send+<b>%0Auntil+2s&at=1500#order";
    reader.open(earlier);
    assert_eq!(reader.text(".histories .message span"), "<b>");

    for (link, problem) in [
        ("#lesson=latin", "there is no lesson latin"),
        ("#seed=many", "the seed many is not a whole number"),
        ("#story=overtaken&without=waiting", "there is no rule waiting"),
        ("#story=overtaken&do=at+1s+p9+crashes", "there is no node p9"),
        ("#script=%23+Hi%0Anodes+a%0Adance", "line 3: dance: unknown instruction"),
    ] {
        reader.open(link);
        assert_contains(&reader.text("#problem"), problem);
        reader.click("#chapters a");
        reader.browser.wait_text("#place", "1 of");
    }
    reader.browser.expect_no_errors();
}

#[test]
fn link_keeps_the_moment_of_the_slider() {
    let Some(reader) = Reader::of_program() else { return };

    // The second act of this lesson has the same times as the first.
    for link in ["#lesson=cut-off&step=2", "#lesson=cut-off&step=12", "#seed=1&nodes=3"] {
        reader.open(link);
        reader.slide_to(2345.5);
        let shown = reader.screen();

        reader.open(&reader.link_with("at=2345.5"));
        assert_eq!(reader.screen(), shown, "{link}");
    }

    reader.slide_to(4000.0);
    reader.choose("#topic", "order");
    reader.browser.wait_count(".histories", 1);
    assert_eq!(reader.text("#place"), "4.00 s");
}

#[test]
fn program_keeps_its_address_after_a_restart() {
    let Some(machines) = Machines::new(1) else { return };

    for _ in 0..2 {
        let mut play = machines.spawn(1, "sim play");
        assert_contains(&play.line(), " http://127.0.0.1:7463/ ");
        play.stop();
    }
}

#[test]
fn editor_has_the_script_of_the_run_on_the_screen() {
    let Some(reader) = Reader::of_program() else { return };
    let run_script = || {
        reader.click("#editor button");
        reader.link_with("script=");
    };

    reader.open("#lesson=two-holders&step=3");
    reader.act(0, "#pause", "p1 freezes");
    let transcript = reader.text("#transcript");
    run_script();
    assert_eq!(reader.text("#transcript"), transcript);
    reader.step_to("p2 and p3 both hold the lock.");

    reader.choose("#without", "none");
    reader.browser.wait_count("#rule.missing", 0);
    assert_eq!(reader.browser.run("return script.value.includes('without')"), false);

    // The second act has the rule.
    for (steps, missing_rules) in [(0, 1), (8, 0)] {
        reader.open("#lesson=two-holders");
        for _ in 0..steps {
            reader.click("#next");
        }
        run_script();
        assert_eq!(reader.count("#rule.missing"), missing_rules);
    }
}

#[test]
fn phone_shows_every_control() {
    let Some(reader) = Reader::of_program() else { return };

    for (width, height) in [PHONE, (320, 568), (740, 340)] {
        reader.browser.resize((width, height));

        for (name, link) in [
            ("lesson", "#lesson=gossip&step=5"),
            ("action", "#lesson=cut-off&step=3&do=at+2100ms+p1+crashes&at=2101"),
            ("seed", "#seed=3&nodes=9&do=at+2100ms+p1+crashes&at=2101"),
        ] {
            reader.open(link);
            reader.browser.save_screenshot(&format!("lecture-phone-{name}-{width}"));

            let hidden = reader.browser.run(
                "const controls = [...document.querySelectorAll('.screen :is(a, button, input, select)')];
                 return controls.filter((control) => {
                   const { left, right, top, bottom, width } = control.getBoundingClientRect();
                   const isOnTop = control.contains(document.elementFromPoint((left + right) / 2, (top + bottom) / 2));
                   return width > 0 && (!isOnTop || left < 0 || top < 0 || right > innerWidth || bottom > innerHeight);
                 }).map((control) => control.id || control.textContent)",
            );
            assert_eq!(hidden, json!([]), "{link} at {width} x {height}");
        }
    }
}

#[test]
fn program_serves_the_same_page() {
    let Some(browser) = Browser::start() else { return };
    let dir = Dir::new();
    dir.write("own.txt", "# Mine.\nnodes ana bo\nparts gossip\nat 1s bo: publish hi\nuntil 2s");
    let mut reader = Reader::new(browser, String::new());

    for (args, sentence) in [
        ("", "There is only one token"),
        ("--seed 1 --nodes 3", "p3 receives the token"),
        ("lost-holder", "A cut separates p1 and p2 from p3."),
        ("own.txt", "ana hears “hi”."),
    ] {
        let (mut play, address) = serve_by_program(&dir, args);
        reader.address = address;
        reader.open("");
        reader.step_to(sentence);
        reader.browser.expect_no_errors();
        play.stop();
    }
}

#[test]
fn script_cannot_reverse_a_sentence() {
    let Some(browser) = Browser::start() else { return };
    let dir = Dir::new();
    let script = "# Hi\u{202e}.\nnodes a b\nparts gossip\nat 1s b: publish שלום\u{2067}\nuntil 2s";
    dir.write("own.txt", script);
    let (_play, address) = serve_by_program(&dir, "own.txt");
    let reader = Reader::new(browser, address);

    reader.open("");
    reader.browser.expect_no_direction_controls();
    reader.step_to(r"a hears “שלום\u{2067}”.");
    reader.browser.expect_no_direction_controls();

    reader.open("#lesson=%E2%80%AE");
    assert_contains(&reader.text("#problem"), r"there is no lesson \u{202e};");
}

#[test]
fn program_serves_local_pages_only() {
    let dir = Dir::new();
    let (mut play, address) = serve_by_program(&dir, "lost-holder");
    let port = port_of(&address);

    let link: Value = serde_json::from_str(&get(port, "/api/lecture").text()).unwrap();
    assert_eq!(link, json!({ "story": "lost-holder" }));

    let question = json!({ "ask": "hash", "seed": "1" }).to_string();
    let ask = |headers: &[&str]| request(port, "POST /api/lecture", headers, &question).status;
    assert_eq!(ask(&[]), 200);
    assert_eq!(ask(&["Origin: http://evil.example"]), 403);
    play.stop();
}
