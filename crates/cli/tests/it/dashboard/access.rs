//! Accessibility of the pages: keyboard, light and dark mode, and reduced motion.

use super::playground::Player;
use crate::harness::web::Browser;
use serde_json::{Value, json};

const TAB: &str = "\u{e004}";
const ENTER: &str = "\u{e007}";
const VIEWS: [&str; 9] =
    ["overview", "machines", "locks", "ring", "order", "gossip", "chat", "events", "script"];
/// All visible controls of the page.
const CONTROLS: &str =
    "[...document.querySelectorAll('a[href], button, input, select, textarea, summary, [tabindex=\"0\"]')]
    .filter((one) => one.checkVisibility())";

/// The playground has most pages of the dashboard, with further controls. The checks share a
/// browser, because its start takes longer than they do.
#[test]
fn pages_are_accessible() {
    let Some(player) = Player::start("--nodes 9") else { return };
    let browser = &player.browser;
    for check in [
        controls_are_focusable,
        controls_have_accessible_names,
        keys_activate_focused_control,
        reduced_motion_is_respected,
        text_contrast_is_sufficient,
    ] {
        browser.prefer("prefers-reduced-motion", "reduce");
        browser.open("about:blank");
        browser.open(&player.address);
        player.wait_verdict();
        // By this time, the story has a message, a lock holder and a waiting member.
        player.go_to(20_000);
        check(browser);
        browser.expect_no_errors();
    }
    player.end();
}

fn controls_are_focusable(browser: &Browser) {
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
        // The focus moves in the order of the page.
        let order = reached.iter().map(|one| one.0);
        assert!(order.eq(1..count), "{view}: {reached:?}");
    }
}

fn controls_have_accessible_names(browser: &Browser) {
    let kinds =
        ["button", "link", "textbox", "searchbox", "combobox", "listbox", "slider", "spinbutton"];
    for view in VIEWS {
        browser.show(view);
        let tree = browser.devtools("Accessibility.getFullAXTree", &json!({}));
        let is_control =
            |node: &&Value| kinds.contains(&node["role"]["value"].as_str().unwrap_or(""));
        let controls: Vec<&Value> =
            tree["nodes"].as_array().unwrap().iter().filter(is_control).collect();
        assert!(controls.len() > 15, "{view}: {} controls", controls.len());
        for control in controls {
            let name = control["name"]["value"].as_str().unwrap_or_default();
            assert!(!name.trim().is_empty(), "{view}: {control}");
        }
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
}

fn text_contrast_is_sufficient(browser: &Browser) {
    let background = "return getComputedStyle(document.documentElement).backgroundColor";
    let mut backgrounds = Vec::new();
    for scheme in ["light", "dark"] {
        browser.prefer("prefers-color-scheme", scheme);
        backgrounds.push(browser.run(background));
        for view in VIEWS {
            browser.show(view);
            let bad = browser.run(include_str!("contrast.js"));
            assert_eq!(bad, json!([]), "{scheme} {view}");
        }
    }
    assert_ne!(backgrounds[0], backgrounds[1]);
    // The choice overrides the system's preference and is remembered.
    browser.run("document.querySelector('#theme').click()");
    assert_eq!(browser.run(background), backgrounds[0]);
    browser.run("location.reload()");
    browser.wait("return document.querySelector('.verdict')?.textContent.endsWith('steps')");
    assert_eq!(browser.run(background), backgrounds[0]);
}

fn reduced_motion_is_respected(browser: &Browser) {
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
}
