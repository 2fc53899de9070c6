//! Serves the lecture, and uses its page as a student does.

use crate::harness::{Dir, Process, skip, web::Browser};
use serde_json::{Value, json};
use std::{
    env, fs,
    io::{BufRead as _, BufReader, Write as _},
    net::{TcpListener, TcpStream},
    path::{Path, PathBuf},
    thread,
};

pub(super) const DESKTOP: (u32, u32) = (1280, 800);
pub(super) const PHONE: (u32, u32) = (390, 740);

/// Starts `sim play`, and returns the address of its page.
pub(crate) fn serve_by_program(dir: &Dir, args: &str) -> (Process, String) {
    let mut play = dir.start(&format!("sim play --port 0 {args}"));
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
    pub(super) address: String,
    /// The program that serves the page, if the reader has started it.
    _program: Option<(Process, Dir)>,
}

impl Reader {
    pub(crate) fn new(browser: Browser, address: String) -> Self {
        browser.prefer("prefers-reduced-motion", "reduce");
        browser.resize(DESKTOP);
        Self { browser, address, _program: None }
    }

    pub(super) fn of_folder() -> Option<Self> {
        let address = serve_folder()?;
        Some(Self::new(Browser::start()?, address))
    }

    pub(super) fn of_program() -> Option<Self> {
        let browser = Browser::start()?;
        let dir = Dir::new();
        let (play, address) = serve_by_program(&dir, "");
        Some(Self { _program: Some((play, dir)), ..Self::new(browser, address) })
    }

    pub(crate) fn open(&self, link: &str) {
        self.browser.open("about:blank");
        self.browser.open(&format!("{}{link}", self.address));
        self.browser
            .wait("return !!document.querySelector('#picture svg, #problem:not([hidden])')");
    }

    pub(super) fn text(&self, selector: &str) -> String {
        let text =
            self.browser.run(&format!("return document.querySelector({selector:?}).textContent"));
        text.as_str().unwrap().to_owned()
    }

    pub(super) fn count(&self, selector: &str) -> u64 {
        self.browser
            .run(&format!("return document.querySelectorAll({selector:?}).length"))
            .as_u64()
            .unwrap()
    }

    pub(super) fn click(&self, selector: &str) {
        self.browser.run(&format!("document.querySelector({selector:?}).click()"));
    }

    /// Presses and releases the mouse button on a point. The second click of a double click has the number 2.
    pub(super) fn press(&self, point: &Value, number: u32) {
        for kind in ["mousePressed", "mouseReleased"] {
            let event = json!({ "type": kind, "x": point["x"], "y": point["y"], "button": "left", "clickCount": number });
            self.browser.devtools("Input.dispatchMouseEvent", &event);
        }
    }

    pub(super) fn tap(&self, point: &Value) {
        for (kind, points) in [("touchStart", json!([point])), ("touchEnd", json!([]))] {
            let event = json!({ "type": kind, "touchPoints": points });
            self.browser.devtools("Input.dispatchTouchEvent", &event);
        }
    }

    pub(super) fn middle_of(&self, selector: &str) -> Value {
        self.browser.run(&format!(
            "const box = document.querySelector({selector:?}).getBoundingClientRect();
             return {{ x: box.x + box.width / 2, y: box.y + box.height / 2 }}"
        ))
    }

    /// Selects an option of a list.
    pub(super) fn choose(&self, selector: &str, value: &str) {
        self.browser.run(&format!(
            "Object.assign(document.querySelector({selector:?}), {{ value: {value:?} }}).dispatchEvent(new Event('change'))"
        ));
    }

    pub(super) fn slide_to(&self, time: f64) {
        self.browser
            .run(&format!("slider.value = {time}; slider.dispatchEvent(new Event('input'))"));
    }

    /// Returns the time on the screen, in milliseconds.
    pub(super) fn time(&self) -> f64 {
        self.browser.run("return slider.valueAsNumber").as_f64().unwrap()
    }

    /// Returns the picture, the panel, the sentence and the place. A link does not select a member.
    pub(super) fn screen(&self) -> Value {
        self.browser.run("return [stage.innerHTML.replace(' selected', ''), caption.textContent, place.textContent]")
    }

    /// Waits until the link in the address bar contains this text, and returns it.
    pub(super) fn link_with(&self, text: &str) -> String {
        let link =
            self.browser.wait(&format!("return location.hash.includes({text:?}) && location.hash"));
        link.as_str().unwrap().to_owned()
    }

    /// Lets a member act, and waits for the sentence about it.
    pub(super) fn act(&self, member: usize, button: &str, caption: &str) {
        self.click(&format!("#member-{member}"));
        self.click(button);
        self.browser.wait_text("#caption", caption);
    }

    /// Steps on until a sentence contains this text.
    pub(super) fn step_to(&self, caption: &str) {
        let found = self.browser.run(&format!(
            "const has = () => document.querySelector('#caption').textContent.includes({caption:?});
             for (let steps = 0; steps < 500 && !has(); steps++) document.querySelector('#next').click();
             return has()"
        ));
        assert_eq!(found, true, "no step says {caption:?}");
    }

    /// Sends a request to the page's simulator.
    pub(super) fn ask(&self, request: &Value) -> Value {
        let request = Value::from(request.to_string());
        self.browser.run(&format!(
            "return import('./engine.js').then((engine) => engine.exchange({request})).then(JSON.parse)"
        ))
    }

    /// Checks that the picture, the panel, the sentence and the controls need no scrolling.
    pub(super) fn expect_one_screen(&self) {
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
    pub(super) fn expect_no_overlap(&self) {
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
}
