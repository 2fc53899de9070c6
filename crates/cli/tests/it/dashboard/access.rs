//! Accessibility of the pages: keyboard, light and dark mode, and reduced motion.

use super::playground::playground;
use crate::process::{Dir, SOON, web::Browser};
use serde_json::{Value, json};

const TAB: &str = "\u{e004}";
const ENTER: &str = "\u{e007}";
const VIEWS: [&str; 7] = ["overview", "ring", "order", "gossip", "chat", "events", "script"];
/// All visible controls of the page.
const CONTROLS: &str =
    "[...document.querySelectorAll('a[href], button, input, select, textarea, [tabindex=\"0\"]')]
    .filter((one) => one.checkVisibility())";

/// The playground has all pages of the dashboard, with further controls.
fn with_pages(look: impl FnOnce(&Browser)) {
    let dir = Dir::new();
    let Some(browser) = Browser::start(&dir) else { return };
    let (mut play, address) = playground(&dir, &["--nodes", "9"]);
    browser.prepare("window.failed = []; onerror = (what) => failed.push(what)");
    browser.prefer("prefers-reduced-motion", "reduce");
    browser.open(&address);
    browser.wait("return document.querySelector('.verdict')?.textContent.endsWith('steps')");
    // Creates a message, a lock holder and a waiting member.
    browser.run(
        "const slider = document.querySelector('.transport input');
         slider.value = 20000; slider.dispatchEvent(new Event('input'));",
    );
    look(&browser);
    assert_eq!(browser.run("return failed"), json!([]));
    play.signal("TERM");
    assert_eq!(play.wait_end(SOON).0, Some(0));
}

#[test]
fn controls_are_focusable() {
    with_pages(|browser| {
        browser.run(
            "window.reached = [];
             addEventListener('focusin', ({ target }) => {
               const { outlineStyle, outlineWidth } = getComputedStyle(target);
               reached.push([controls.indexOf(target), outlineStyle, parseFloat(outlineWidth)]);
             })",
        );
        for view in VIEWS {
            browser.show(view);
            let count = browser.run(&format!(
                "window.controls = {CONTROLS}; controls[0].focus();
                 window.reached = []; return controls.length"
            ));
            let count = count.as_u64().unwrap() as usize;
            browser.type_keys(&TAB.repeat(count - 1));
            let reached = browser.run("return reached");
            let reached: Vec<(usize, String, f64)> = serde_json::from_value(reached).unwrap();
            for (index, style, width) in &reached {
                assert!(style != "none" && *width > 1.0, "{view}: {index} does not show its focus");
            }
            // In the order of the page.
            let order = reached.iter().map(|one| one.0);
            assert!(order.eq(1..count), "{view}: {reached:?}");
        }
    });
}

#[test]
fn controls_have_accessible_names() {
    let kinds = ["button", "link", "textbox", "combobox", "listbox", "slider", "spinbutton"];
    with_pages(|browser| {
        for view in VIEWS {
            browser.show(view);
            let tree = browser.ask("Accessibility.getFullAXTree", &json!({}));
            let told =
                |node: &&Value| kinds.contains(&node["role"]["value"].as_str().unwrap_or(""));
            let controls: Vec<&Value> =
                tree["nodes"].as_array().unwrap().iter().filter(told).collect();
            assert!(controls.len() > 15, "{view}: {} controls", controls.len());
            for control in controls {
                let name = control["name"]["value"].as_str().unwrap_or_default();
                assert!(!name.trim().is_empty(), "{view}: {control}");
            }
        }
    });
}

#[test]
fn keys_activate_focused_control() {
    with_pages(|browser| {
        browser.show("ring");
        let focus = |what: &str| browser.run(&format!("document.querySelector({what:?}).focus()"));
        // Skips the controls that all pages share.
        focus(".skip");
        browser.type_keys(ENTER);
        let there = "return [document.activeElement.id, document.activeElement.className]";
        assert_eq!(browser.run(there), json!(["main", "ring"]));
        focus("nav a[href='#gossip']");
        browser.type_keys(ENTER);
        browser.wait("return document.querySelector('main.gossip') !== null");
        focus("button[title='Play']");
        browser.type_keys(" ");
        browser.wait("return document.querySelector('button[title=Pause]') !== null");
        browser.type_keys(ENTER);
        browser.wait("return document.querySelector('button[title=Play]') !== null");
        // The arrow keys move between messages.
        browser.show("order");
        focus("main [tabindex='0']");
        browser.type_keys("\u{e012}");
        browser.wait("return document.querySelectorAll('.message.this').length === 1");
    });
}

#[test]
fn text_contrast_is_sufficient() {
    with_pages(|browser| {
        let ground = "return getComputedStyle(document.documentElement).backgroundColor";
        let mut grounds = Vec::new();
        for scheme in ["light", "dark"] {
            browser.prefer("prefers-color-scheme", scheme);
            grounds.push(browser.run(ground));
            for view in VIEWS {
                browser.show(view);
                let bad = browser.run(include_str!("contrast.js"));
                assert_eq!(bad, json!([]), "{scheme} {view}");
            }
        }
        assert_ne!(grounds[0], grounds[1]);
        // The choice overrides the system's preference and is remembered.
        browser.run("document.querySelector('#theme').click()");
        assert_eq!(browser.run(ground), grounds[0]);
        browser.run("location.reload()");
        browser.wait("return document.querySelector('.verdict')?.textContent.endsWith('steps')");
        assert_eq!(browser.run(ground), grounds[0]);
    });
}

#[test]
fn reduced_motion_is_respected() {
    with_pages(|browser| {
        let moving = "return document.getAnimations().length";
        // The playback is paused at first.
        let playing = "return document.querySelector('button[title=Pause]') !== null";
        browser.run("document.querySelector('button[title=\"Next seed\"]').click()");
        browser.wait("return document.querySelector('.seeds input').value === '2'");
        assert_eq!(browser.run(playing), Value::Bool(false));
        let run = "document.querySelector('button[title=Play]').click()";
        browser.run(run);
        for view in VIEWS {
            browser.show(view);
            let time = "return document.querySelector('.transport input').value";
            let before = browser.run(time);
            browser.wait(&format!("{time} - {before} > 0"));
            assert_eq!(browser.run(moving), 0, "{view}");
        }
        browser.prefer("prefers-reduced-motion", "no-preference");
        browser.show("order");
        browser.wait(&format!("{moving} > 0"));
    });
}
