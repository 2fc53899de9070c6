//! The lecture in a real browser: as the folder of `make lecture`, and as the page of `sim play`.
//!
//! `make test-lecture` builds the folder and names it in `LECTURE`. The key moments of the lessons are saved in
//! `target/tmp`.

use crate::harness::{
    Dir, Process, assert_contains, skip,
    web::{Browser, JSON, get, port_of, request},
};
use serde_json::{Value, json};
use std::{
    env, fs,
    io::{BufRead as _, BufReader, Write as _},
    net::{TcpListener, TcpStream},
    path::{Path, PathBuf},
    thread,
};

const RIGHT: &str = "\u{e014}";
const LEFT: &str = "\u{e012}";
const ENTER: &str = "\u{e007}";
const DESKTOP: (u32, u32) = (1280, 800);
const PHONE: (u32, u32) = (390, 740);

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

/// Starts `sim play`, and returns the address of its page.
pub(crate) fn serve_by_program(dir: &Dir, args: &str) -> (Process, String) {
    let mut play = dir.start(&format!("sim play {args}"));
    let line = play.line();
    let address = line.split(' ').find(|word| word.starts_with("http://")).unwrap();
    (play, address.to_owned())
}

/// Serves the folder below a path, as the simplest web server would, and returns its address.
fn serve_folder() -> Option<String> {
    let folder = env::var_os("LECTURE").map(PathBuf::from).filter(|folder| folder.is_dir());
    let Some(folder) = folder else {
        skip(
            "the folder of the lecture is missing; `make test-lecture` builds it after `rustup target add wasm32-unknown-unknown`",
        );
        return None;
    };

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}/course/", listener.local_addr().unwrap());
    thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            let folder = folder.clone();
            thread::spawn(move || send_file(&folder, &stream));
        }
    });
    Some(address)
}

fn send_file(folder: &Path, mut stream: &TcpStream) -> Option<()> {
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let name = head.first()?.split([' ', '?']).nth(1)?.strip_prefix("/course/")?;
    let name = if name.is_empty() { "index.html" } else { name };

    let kind = match name.rsplit_once('.')?.1 {
        "html" => "text/html",
        "css" => "text/css",
        "js" => "text/javascript",
        "svg" => "image/svg+xml",
        _ => "application/octet-stream",
    };
    let body = fs::read(folder.join(name)).ok()?;
    write!(stream, "HTTP/1.0 200 OK\r\ncontent-type: {kind}\r\n\r\n").ok()?;
    stream.write_all(&body).ok()
}

/// A browser that shows the lecture without animations.
pub(crate) struct Reader {
    pub(crate) browser: Browser,
    address: String,
}

impl Reader {
    pub(crate) fn new(browser: Browser, address: String) -> Self {
        browser.prefer("prefers-reduced-motion", "reduce");
        browser.resize(DESKTOP);
        Self { browser, address }
    }

    fn of_folder() -> Option<Self> {
        let address = serve_folder()?;
        Some(Self::new(Browser::start()?, address))
    }

    pub(crate) fn open(&self, link: &str) {
        self.browser.open("about:blank");
        self.browser.open(&format!("{}{link}", self.address));
        self.browser
            .wait("return !!document.querySelector('#picture svg, #problem:not([hidden])')");
    }

    fn text(&self, selector: &str) -> String {
        let text =
            self.browser.run(&format!("return document.querySelector({selector:?}).textContent"));
        text.as_str().unwrap().to_owned()
    }

    fn count(&self, selector: &str) -> u64 {
        self.browser
            .run(&format!("return document.querySelectorAll({selector:?}).length"))
            .as_u64()
            .unwrap()
    }

    fn click(&self, selector: &str) {
        self.browser.run(&format!("document.querySelector({selector:?}).click()"));
    }

    /// Presses and releases the mouse button, or a finger, on the middle of an element.
    fn press(&self, selector: &str, is_finger: bool) {
        let point = self.browser.run(&format!(
            "const box = document.querySelector({selector:?}).getBoundingClientRect();
             return {{ x: box.x + box.width / 2, y: box.y + box.height / 2 }}"
        ));

        if is_finger {
            for (kind, points) in [("touchStart", json!([point])), ("touchEnd", json!([]))] {
                let event = json!({ "type": kind, "touchPoints": points });
                self.browser.devtools("Input.dispatchTouchEvent", &event);
            }
        } else {
            for kind in ["mousePressed", "mouseReleased"] {
                let event = json!({ "type": kind, "x": point["x"], "y": point["y"], "button": "left", "clickCount": 1 });
                self.browser.devtools("Input.dispatchMouseEvent", &event);
            }
        }
    }

    /// Lets a member act, and waits for the sentence about it.
    fn act(&self, member: usize, button: &str, caption: &str) {
        self.click(&format!("#member-{member}"));
        self.click(button);
        self.browser.wait_text("#caption", caption);
    }

    /// Steps on until a sentence contains this text.
    fn step_to(&self, caption: &str) {
        let found = self.browser.run(&format!(
            "const has = () => document.querySelector('#caption').textContent.includes({caption:?});
             for (let steps = 0; steps < 500 && !has(); steps++) document.querySelector('#next').click();
             return has()"
        ));
        assert_eq!(found, true, "no step says {caption:?}");
    }

    /// Sends a request to the page's simulator.
    fn ask(&self, request: &Value) -> Value {
        let request = Value::from(request.to_string());
        self.browser.run(&format!(
            "return import('./engine.js').then((engine) => engine.exchange({request})).then(JSON.parse)"
        ))
    }

    /// Checks that the picture, the panel, the sentence and the controls need no scrolling.
    fn expect_one_screen(&self) {
        let outside = self.browser.run(
            "const aside = document.querySelector('aside');
             const parts = [...document.querySelectorAll('#picture .member, #picture .flight, #caption, #next, #actions')];
             const outside = parts.filter((part) => {
               const { left, right, top, bottom } = part.getBoundingClientRect();
               return left < 0 || top < 0 || right > innerWidth || bottom > innerHeight;
             });
             if (aside.scrollHeight > aside.clientHeight + 1) outside.push(aside);
             return outside.map((part) => part.textContent)",
        );
        assert_eq!(outside, json!([]), "{}", self.text("#caption"));
    }

    /// Checks that no message covers another one, a member, or the label of a link.
    fn expect_no_overlap(&self) {
        let covering = self.browser.run(
            "const boxes = (selector) => [...document.querySelectorAll(selector)].map((it) => [it, it.getBoundingClientRect()]);
             const others = boxes('#picture :is(.envelope, .name, .obstacle)');
             const overlap = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
             return boxes('#picture .envelope')
               .filter(([one, a]) => others.some(([other, b]) => one !== other && overlap(a, b)))
               .map(([one]) => one.parentNode.textContent)",
        );
        assert_eq!(covering, json!([]), "{}", self.text("#caption"));
    }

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
fn reader_takes_over_and_shares_the_link() {
    let Some(reader) = Reader::of_folder() else { return };
    reader.open("#lesson=ring&step=9");

    reader.act(2, "#kill", "p3 is killed.");
    reader.step_to("The lease of p3 runs out");
    reader.act(2, "#kill", "p3 restarts.");
    reader.act(3, "#cut", "A cut separates p4 from p1, p2 and p3.");
    assert_eq!(reader.count(".wall"), 1);
    reader.act(1, "#command", "p2 wants the lock");
    reader.act(0, "#pause", "p1 freezes for 5 s.");

    let picture = "return document.querySelector('#stage').innerHTML.replace(' selected', '') + document.querySelector('#caption').textContent";
    let shown = reader.browser.run(picture);
    let link = reader.browser.wait("return location.hash.includes('pauses') && location.hash.match(/at=[0-9]+[.]/) && location.hash");
    reader.open(link.as_str().unwrap());
    assert_eq!(reader.browser.run(picture), shown);

    reader.click("#undo");
    reader.browser.wait_count(".member.paused", 0);
    reader.step_to("The run ends without a wrong result");
    reader.click("#resume");
    reader.browser.wait_text("#place", "9 of");
    reader.browser.type_keys(LEFT);
    assert_contains(&reader.text("#place"), "8 of");

    drops_messages(&reader);

    reader.open("#lesson=clocks");
    reader.act(1, "#command", "p2 sends “apple” with time 1.");
    reader.open("#lesson=gossip");
    reader.act(4, "#command", "p5 starts the rumor “apple” and tells p4 and p6.");
    reader.browser.expect_no_errors();
}

fn drops_messages(reader: &Reader) {
    let to_p1 = "[aria-label='Drop “lunch?” from p3 to p1']";
    let to_p2 = "[aria-label='Drop “lunch?” from p3 to p2']";
    reader.open("#lesson=clocks&step=3");

    reader.press(to_p1, false);
    reader.browser.wait_text("#caption", "“lunch?” is dropped on the way to p1.");
    reader.press(to_p2, true);
    reader.browser.wait_text("#caption", "“lunch?” is dropped on the way to p2.");
    assert_eq!((reader.count(".flight.lost"), reader.count("[data-drop]")), (2, 0));

    reader.click("#undo");
    reader.browser.wait_count(to_p2, 1);
    reader.browser.run(&format!("document.querySelector({to_p2:?}).focus()"));
    reader.browser.type_keys(ENTER);
    reader.browser.wait_count(".flight.lost", 2);
    reader.step_to("delivers “lunch?”");

    reader.open("#lesson=clocks&step=3");
    reader.act(0, "#cut", "A cut separates p1");
    reader.step_to("“lunch?” is lost on the way to p1.");
    assert_eq!(reader.count(".flight.lost"), 1);
    reader.step_to("The members repeat themselves");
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
