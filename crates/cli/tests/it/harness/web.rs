//! A minimal HTTP client for agents and for browsers, which are controlled by JSON requests.

use super::{Dir, SOON, free_ports, is_available, ms, secs, wait_until};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    process::{Child, Command, Stdio},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Instant,
};

pub(crate) const JSON: &str = "Content-Type: application/json";

pub(crate) struct Response {
    pub(crate) status: u16,
    /// The status line and the headers, in lower case.
    pub(crate) headers: String,
    body: BufReader<TcpStream>,
}

impl Response {
    /// The whole body.
    pub(crate) fn text(mut self) -> String {
        let length = self.headers.lines().find_map(|line| line.strip_prefix("content-length:"));
        let mut text = vec![0; length.expect("a Content-Length").trim().parse().unwrap()];
        self.body.read_exact(&mut text).unwrap();
        String::from_utf8(text).unwrap()
    }

    /// The next event of a feed.
    pub(crate) fn next_event(&mut self) -> Value {
        let mut line = String::new();
        loop {
            line.clear();
            assert_ne!(self.body.read_line(&mut line).unwrap(), 0, "the feed has ended");
            if let Some(data) = line.strip_prefix("data: ") {
                return serde_json::from_str(data).unwrap();
            }
        }
    }
}

pub(crate) fn get(port: u16, path: &str) -> Response {
    request(port, &format!("GET {path}"), &[], "")
}

/// The port in a text that ends with a URL such as `http://127.0.0.1:7464/`.
pub(crate) fn port_of(url: &str) -> u16 {
    url.trim_end_matches('/').rsplit(':').next().unwrap().parse().unwrap()
}

/// Sends a request to a local port. Headers are whole lines.
pub(crate) fn request(port: u16, request: &str, headers: &[&str], body: &str) -> Response {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    // A browser takes long to start on a busy machine.
    stream.set_read_timeout(Some(3 * SOON)).unwrap();
    let (host, length) = (format!("Host: localhost:{port}"), body.len());
    let named = headers.iter().any(|header| header.starts_with("Host: "));
    let host = [host.as_str()].into_iter().filter(|_| !named);
    let lines: Vec<&str> = host.chain(headers.iter().copied()).collect();
    let text = format!(
        "{request} HTTP/1.1\r\nConnection: close\r\nContent-Length: {length}\r\n{}\r\n\r\n{body}",
        lines.join("\r\n")
    );
    stream.write_all(text.as_bytes()).unwrap();
    let mut body = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert_ne!(body.read_line(&mut head).unwrap(), 0, "{request}: {head:?}");
    }
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    Response { status, headers: head.to_lowercase(), body }
}

/// A real browser without a window.
pub(crate) struct Browser {
    driver: Child,
    port: u16,
    session: String,
    profile: Dir,
    _turn: MutexGuard<'static, ()>,
}

/// One browser keeps a small machine busy, so only one runs at a time.
static TURN: Mutex<()> = Mutex::new(());

/// The last flag keeps the browser on this machine: it can resolve no other name.
const FLAGS: [&str; 5] = [
    "--headless=new",
    "--window-size=1280,1000",
    "--disable-dev-shm-usage",
    "--disable-component-update",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
];

impl Browser {
    /// Starts a browser. Returns `None` if there is none, which fails in CI.
    pub(crate) fn start() -> Option<Self> {
        if !is_available("chromedriver (Debian: chromium-driver)", "chromedriver --version") {
            return None;
        }
        let turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
        let [port] = free_ports();
        let mut command = Command::new("chromedriver");
        command.arg(format!("--port={port}")).stdout(Stdio::null()).stderr(Stdio::null());
        let driver = command.spawn().unwrap();
        let mut browser =
            Self { driver, port, session: String::new(), profile: Dir::new(), _turn: turn };
        wait_until("chromedriver", || TcpStream::connect(("127.0.0.1", port)).is_ok());
        let profile = format!("--user-data-dir={}", browser.profile.path().display());
        let mut args = [&FLAGS[..], &[&profile]].concat();
        // Tests in containers run as root, and Chromium's sandbox does not support that.
        args.extend(rustix::process::geteuid().is_root().then_some("--no-sandbox"));
        let options = json!({ "args": args });
        let wanted =
            json!({ "capabilities": { "alwaysMatch": { "goog:chromeOptions": options } } });
        let session = browser.call("POST", "/session", &wanted);
        browser.session = format!("/session/{}", session["sessionId"].as_str().unwrap());
        browser.prepare("window.failed = []; onerror = (what) => failed.push(what)");
        Some(browser)
    }

    fn call(&self, method: &str, path: &str, body: &Value) -> Value {
        let line = format!("{method} {path}");
        let body = if method == "GET" { String::new() } else { body.to_string() };
        let response = request(self.port, &line, &[JSON], &body);
        let status = response.status;
        let value: Value = serde_json::from_str(&response.text()).unwrap();
        assert_eq!(status, 200, "{line}: {value}");
        value["value"].clone()
    }

    /// Opens a page.
    pub(crate) fn open(&self, address: &str) {
        self.call("POST", &format!("{}/url", self.session), &json!({ "url": address }));
    }

    /// Opens a page in a further window, and switches to it. The other windows stay visible.
    pub(crate) fn open_window(&self, address: &str) -> String {
        let path = format!("{}/window/new", self.session);
        let window = self.call("POST", &path, &json!({ "type": "window" }));
        let window = window["handle"].as_str().unwrap();

        self.switch_to(window);
        self.open(address);
        window.into()
    }

    pub(crate) fn switch_to(&self, window: &str) {
        self.call("POST", &format!("{}/window", self.session), &json!({ "handle": window }));
    }

    /// Closes the current window. The next step has to switch to another one.
    pub(crate) fn close_window(&self) {
        self.call("DELETE", &format!("{}/window", self.session), &json!({}));
    }

    /// Loads the page again, and waits for the new document.
    pub(crate) fn reload(&self) {
        self.call("POST", &format!("{}/refresh", self.session), &json!({}));
    }

    /// Sends a command of the developer tools.
    pub(crate) fn devtools(&self, command: &str, params: &Value) -> Value {
        let path = format!("{}/goog/cdp/execute", self.session);
        self.call("POST", &path, &json!({ "cmd": command, "params": params }))
    }

    /// Runs a script on each page before its own scripts.
    pub(crate) fn prepare(&self, script: &str) {
        self.devtools("Page.addScriptToEvaluateOnNewDocument", &json!({ "source": script }));
    }

    /// Runs JavaScript on the page and returns the result.
    pub(crate) fn run(&self, script: &str) -> Value {
        let path = format!("{}/execute/sync", self.session);
        self.call("POST", &path, &json!({ "script": script, "args": [] }))
    }

    /// Waits until a script returns a true value.
    pub(crate) fn wait(&self, script: &str) -> Value {
        let deadline = Instant::now() + SOON;
        loop {
            let value = self.run(script);
            if !matches!(value, Value::Null | Value::Bool(false)) && value != "" {
                return value;
            }
            let page = || self.run("return document.body.innerText");
            assert!(
                Instant::now() < deadline,
                "{script} never became true on this page: {}",
                page()
            );
            std::thread::sleep(ms(50));
        }
    }

    /// Waits until the element that a CSS selector matches contains this text.
    pub(crate) fn wait_text(&self, selector: &str, text: &str) {
        let text = Value::from(text);
        self.wait(&format!(
            "return document.querySelector({selector:?})?.innerText.includes({text})"
        ));
    }

    /// Waits until a CSS selector matches this number of elements.
    pub(crate) fn wait_count(&self, selector: &str, count: usize) {
        self.wait(&format!("return document.querySelectorAll({selector:?}).length === {count}"));
    }

    /// Checks that no script of the current page has thrown an error.
    #[track_caller]
    pub(crate) fn expect_no_errors(&self) {
        assert_eq!(self.run("return failed"), json!([]));
    }

    /// Checks that no text or tooltip has a character that could reverse the words after it.
    #[track_caller]
    pub(crate) fn expect_no_direction_controls(&self) {
        let found = self.run(
            r"const titles = [...document.querySelectorAll('[title]')].map((it) => it.title);
              return [document.body.textContent, ...titles].join().match(/.{0,30}[\u202a-\u202e\u2066-\u2069]/g)",
        );
        assert_eq!(found, Value::Null);
    }

    /// Waits until the dashboard describes its group with this text.
    pub(crate) fn wait_health(&self, text: &str) {
        self.wait(&format!("return document.querySelector('#health').textContent === {text:?}"));
    }

    /// Switches to a view of the dashboard, and waits until it is drawn.
    pub(crate) fn show(&self, view: &str) {
        // The page draws the view in its own listener, which runs before this one.
        self.run(&format!(
            "if (location.hash === '#{view}') return;
             return new Promise((resolve) => {{
               addEventListener('hashchange', () => resolve(), {{ once: true }});
               location.hash = '{view}';
             }})"
        ));
        self.wait_count(&format!("main.{view}"), 1);
    }

    /// Switches to the Order view, and waits until the dashboard has updates from these members.
    /// A member reports only the rumors that it receives after its feed has started.
    pub(crate) fn wait_feeds(&self, names: &[&str]) {
        self.show("order");
        self.wait(&format!(
            "const clocks = [...document.querySelectorAll('.lanes .clock:not(:empty)')];
             return {names:?}.every((name) => clocks.some((it) => it.previousSibling.textContent === name))"
        ));
    }

    /// Postpones the drawing of updates during a check, so that all its steps see the same elements.
    pub(crate) fn without_redraws(&self, check: impl FnOnce()) {
        // The callbacks that are already scheduled run before the promise resolves.
        self.run(
            "window.postponed = [];
             window.requestFrame = requestAnimationFrame;
             window.requestAnimationFrame = (callback) => postponed.push(callback);
             return new Promise((resolve) => requestFrame(resolve))",
        );
        check();
        self.run(
            "window.requestAnimationFrame = requestFrame;
             for (const callback of postponed) requestAnimationFrame(callback)",
        );
    }

    /// Emulates a preference of the operating system.
    pub(crate) fn prefer(&self, name: &str, value: &str) {
        let features = json!([{ "name": name, "value": value }]);
        self.devtools("Emulation.setEmulatedMedia", &json!({ "features": features }));
    }

    /// Sets the size of the page, without scroll bars.
    pub(crate) fn resize(&self, (width, height): (u32, u32)) {
        let size =
            json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.devtools("Emulation.setDeviceMetricsOverride", &size);
        self.devtools("Emulation.setScrollbarsHidden", &json!({ "hidden": true }));
    }

    /// Types into the focused field. `\u{e007}` is the return key.
    pub(crate) fn type_keys(&self, text: &str) {
        let active = self.call("GET", &format!("{}/element/active", self.session), &Value::Null);
        let element = active.as_object().unwrap().values().next().unwrap().as_str().unwrap();
        let path = format!("{}/element/{element}/value", self.session);
        self.call("POST", &path, &json!({ "text": text }));
    }

    /// A screenshot as PNG.
    pub(crate) fn screenshot(&self) -> Vec<u8> {
        let text = self.call("GET", &format!("{}/screenshot", self.session), &Value::Null);
        BASE64_STANDARD.decode(text.as_str().unwrap()).unwrap()
    }

    /// Saves a screenshot to `target/tmp/NAME.png`.
    pub(crate) fn save_screenshot(&self, name: &str) {
        let path = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}.png"));
        fs::write(path, self.screenshot()).unwrap();
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // The driver stops its browser only on request, also after a failed test.
        if let Ok(mut stream) = TcpStream::connect(("127.0.0.1", self.port)) {
            let (session, port) = (&self.session, self.port);
            let _ = stream.set_read_timeout(Some(secs(10)));
            let _ = write!(
                stream,
                "DELETE {session} HTTP/1.1\r\nHost: localhost:{port}\r\nConnection: close\r\n\r\n"
            );
            // The driver answers when the browser has ended, but it keeps the connection open.
            let _ = stream.read(&mut [0]);
        }
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}
