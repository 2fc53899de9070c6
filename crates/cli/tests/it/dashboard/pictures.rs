//! The screenshots of the documentation, made from simulated members so that they are reproducible.
//! With `UPDATE_DOCS=1`, the test writes them. Otherwise it checks that they can still be made.

use super::playground::Player;
use crate::harness::{Dir, web::Browser};
use serde_json::json;
use std::{env, fmt::Write as _, fs, path::Path};

/// Five members that compete for a lock, and further events.
fn contended(more: &str) -> String {
    let mut script = String::from(
        "# Five members take turns with a lock.\n\
         nodes n1 n2 n3 n4 n5\nparts lock order gossip\nfounded by n1\n",
    );
    for turn in 0..40 {
        let (at, node, span) = (2000 + 820 * turn, 1 + 3 * turn % 5, 620 + 120 * (2 * turn % 5));
        let _ = writeln!(script, "at {at}ms n{node}: lock default for {span}ms");
    }
    script + more + "until 40s\n"
}

/// The address of a playground that shows this script at this time in milliseconds.
fn address(playground: &str, script: &str, at: u32, view: &str) -> String {
    let escaped = script.bytes().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "%{byte:02X}");
        text
    });
    format!("{playground}?script={escaped}&at={at}#{view}")
}

/// Takes a screenshot, or compares its size with the existing one.
fn picture(browser: &Browser, name: &str, (width, height): (u32, u32)) {
    let size = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
    browser.devtools("Emulation.setDeviceMetricsOverride", &size);
    browser.devtools("Emulation.setScrollbarsHidden", &json!({ "hidden": true }));
    // Stops animations at their start, and draws everything for this size.
    browser.run(
        "document.documentElement.style.scrollbarGutter = 'auto';
         requestAnimationFrame(() => requestAnimationFrame(() => {
           document.getAnimations().forEach((one) => one.cancel());
           requestAnimationFrame(() => { window.still = true; });
         }))",
    );
    browser.wait("return window.still");
    let fresh = browser.screenshot();
    let images = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/images");
    let path = images.join(format!("{name}.png"));
    if env::var_os("UPDATE_DOCS").is_some() {
        fs::write(&path, fresh).unwrap();
        return;
    }
    // The size follows the signature of the format and the name of the first chunk.
    let size = |png: &[u8]| png[16..24].to_vec();
    let kept = fs::read(&path).unwrap();
    assert!(
        size(&kept) == size(&fresh),
        "{name}.png has another size: UPDATE_DOCS=1 cargo test --workspace --test it dashboard::pictures"
    );
}

#[test]
fn documentation_pictures() {
    let Some(player) = Player::start("--seed 3") else { return };
    let (browser, playground) = (&player.browser, &player.address);
    let prefer = |scheme| browser.prefer("prefers-color-scheme", scheme);

    // The dashboard of an agent looks the same, without the playback controls.
    for scheme in ["light", "dark"] {
        prefer(scheme);
        browser.open(&address(playground, &contended(""), 32_000, "ring"));
        browser.wait_text("main", "has the lock default;");
        browser.wait("return document.querySelectorAll('.score rect[width]').length > 30");
        browser.run(
            "document.querySelectorAll('.player, .transport, nav a[href=\"#script\"]').forEach((one) => one.remove())",
        );
        picture(browser, &format!("dashboard-{scheme}"), (1180, 905));
    }

    prefer("light");
    let script = contended("at 9s n2 crashes\n");
    browser.open(&address(playground, &script, 15_000, "overview"));
    browser.wait_text("main", "not in the group");
    picture(browser, "playground", (1265, 857));

    let dir = Dir::new();
    dir.run("sim story lost-holder --html story.html").ok();
    browser.open(&format!("file://{}", dir.join("story.html").display()));
    picture(browser, "story", (1185, 660));
    player.end();
}
