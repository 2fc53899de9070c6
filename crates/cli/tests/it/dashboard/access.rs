//! Accessibility of the pages: keyboard, light and dark mode, and reduced motion.

use super::expect_neutral_machines;
use crate::{
    harness::{Dir, Group, web::Browser},
    lecture::{Reader, serve_by_program},
};
use serde_json::{Value, json};

const TAB: &str = "\u{e004}";
const ENTER: &str = "\u{e007}";
const VIEWS: [&str; 10] = [
    "overview", "machines", "locks", "jobs", "messages", "events", "ring", "order", "gossip",
    "chat",
];
/// All visible controls of the page.
const CONTROLS: &str =
    "[...document.querySelectorAll('a[href], button, input, select, textarea, summary, [tabindex=\"0\"]')]
    .filter((one) => one.checkVisibility() && !one.disabled)";

/// The checks share a browser, because its start takes longer than they do.
#[test]
fn dashboard_is_accessible() {
    let Some(browser) = Browser::start() else { return };
    let mut group = Group::joined(3, "");
    browser.prefer("prefers-reduced-motion", "reduce");
    browser.open(&format!("http://{}/", group.address(0)));
    browser.wait_health("All 3 members are online");
    browser.wait_text(".diagnosis", "passed");
    browser.wait_feeds(&["web1", "web2", "web3"]);

    let mut holder = group.hold(1, "nightly");
    for line in ["send hello", "publish news hello", "lock backup --every 24h -- true"] {
        group.ok(2, line);
    }
    for (view, text) in [("jobs", "backup"), ("locks", "nightly"), ("chat", "hello")] {
        browser.show(view);
        browser.wait_text("main", text);
    }

    for view in VIEWS {
        browser.show(view);
        browser.without_redraws(|| check_page(&browser, view));
    }
    keys_activate_focused_control(&browser);
    theme_is_remembered(&browser);

    browser.expect_no_errors();
    holder.release();
    group.stop();
}

#[test]
fn lecture_is_accessible() {
    let Some(browser) = Browser::start() else { return };
    let dir = Dir::new();
    let (mut play, address) = serve_by_program(&dir, "");
    let reader = Reader::new(browser, address);

    for link in [
        "#lesson=two-holders&step=5",
        "#lesson=gossip&step=4",
        "#lesson=overtaking&step=4",
        "#seed=3&nodes=9&topic=order&at=9000",
    ] {
        reader.open(link);
        reader.browser.run("document.querySelector('#source').open = true");
        check_page(&reader.browser, link);
    }
    play.stop();
}

fn check_page(browser: &Browser, page: &str) {
    assert_eq!(browser.run("return document.getAnimations().length"), 0, "{page} moves");
    controls_are_focusable(browser, page);
    controls_have_accessible_names(browser, page);

    for scheme in ["light", "dark"] {
        prefer_scheme(browser, scheme);
        assert_eq!(browser.run(include_str!("contrast.js")), json!([]), "{scheme} {page}");
        expect_neutral_machines(browser, page);
    }
}

fn prefer_scheme(browser: &Browser, scheme: &str) {
    let features = json!([
        { "name": "prefers-color-scheme", "value": scheme },
        { "name": "prefers-reduced-motion", "value": "reduce" },
    ]);
    browser.devtools("Emulation.setEmulatedMedia", &json!({ "features": features }));
}

fn controls_are_focusable(browser: &Browser, page: &str) {
    let count = browser.run(&format!(
        "window.controls = {CONTROLS}; controls[0].focus();
         window.reached = [];
         window.note ??= ({{ target }}) => {{
           const {{ outlineStyle, outlineWidth }} = getComputedStyle(target);
           reached.push([controls.indexOf(target), outlineStyle, parseFloat(outlineWidth)]);
         }};
         addEventListener('focusin', note);
         return controls.length"
    ));
    let count = count.as_u64().unwrap() as usize;

    browser.type_keys(&TAB.repeat(count - 1));
    let reached: Vec<(isize, String, f64)> =
        serde_json::from_value(browser.run("return reached")).unwrap();
    for (index, style, width) in &reached {
        assert!(style != "none" && *width > 1.0, "{page}: {index} does not show its focus");
    }

    // The focus moves in the order of the page.
    let order = reached.iter().map(|one| one.0);
    assert!(order.eq(1..count.cast_signed()), "{page}: {reached:?}");
}

fn controls_have_accessible_names(browser: &Browser, page: &str) {
    let kinds =
        ["button", "link", "textbox", "searchbox", "combobox", "listbox", "slider", "spinbutton"];
    let tree = browser.devtools("Accessibility.getFullAXTree", &json!({}));
    let is_control = |node: &&Value| kinds.contains(&node["role"]["value"].as_str().unwrap_or(""));
    let controls: Vec<&Value> =
        tree["nodes"].as_array().unwrap().iter().filter(is_control).collect();

    assert!(controls.len() > 10, "{page}: {} controls", controls.len());
    for control in controls {
        let name = control["name"]["value"].as_str().unwrap_or_default();
        assert!(!name.trim().is_empty(), "{page}: {control}");
    }
}

fn keys_activate_focused_control(browser: &Browser) {
    browser.show("ring");
    let focus = |what: &str| browser.run(&format!("document.querySelector({what:?}).focus()"));

    // Skips the controls that all pages share.
    focus(".skip");
    browser.type_keys(ENTER);
    let focused = "return [document.activeElement.id, document.activeElement.className]";
    assert_eq!(browser.run(focused), json!(["main", "ring"]));

    focus("nav a[href='#gossip']");
    browser.type_keys(ENTER);
    browser.wait("return document.querySelector('main.gossip') !== null");

    // The arrow keys move between messages.
    browser.show("order");
    browser.wait_count(".message", 1);
    focus("main [tabindex='0']");
    browser.type_keys("\u{e012}");
    browser.wait("return document.querySelectorAll('.message.this').length === 1");
}

/// The choice overrides the preference of the system.
fn theme_is_remembered(browser: &Browser) {
    let background =
        || browser.run("return getComputedStyle(document.documentElement).backgroundColor");
    prefer_scheme(browser, "light");
    let light = background();
    prefer_scheme(browser, "dark");
    assert_ne!(background(), light);

    browser.run("document.querySelector('#theme').click()");
    assert_eq!(background(), light);

    browser.reload();
    browser.wait_health("All 3 members are online");
    assert_eq!(background(), light);
}
