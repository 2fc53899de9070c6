//! The screenshots of the documentation. With `UPDATE_DOCS=1`, the test writes them. Otherwise it checks that they
//! can still be made.

use crate::{
    harness::{Dir, Group, ms, web::Browser},
    lecture::{Reader, serve_by_program},
};
use std::{collections::VecDeque, env, fs, path::Path, thread};

/// Takes a screenshot, or compares its size with the existing one.
fn picture(browser: &Browser, name: &str, size: (u32, u32)) {
    browser.resize(size);
    // Stops animations at their start, and draws everything for this size.
    browser.run(
        "window.still = false;
         document.documentElement.style.scrollbarGutter = 'auto';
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
fn picture_of_the_dashboard() {
    let Some(browser) = Browser::start() else { return };
    let mut group = Group::joined(5, "");
    browser.open(&format!("http://{}/#ring", group.address(0)));
    browser.wait_health("All 5 members are online");

    // Three members at a time want the lock. The chart of the holders covers 30 seconds.
    let turns = if env::var_os("UPDATE_DOCS").is_some() { 32 } else { 3 };
    let mut queue = VecDeque::from([group.hold(0, "backup")]);
    for turn in 1..=turns {
        queue.push_back(group.spawn(turn % 5, "lock backup -- sh -c read line"));
        thread::sleep(ms(600 + 150 * (turn as u64 % 4)));
        if queue.len() > 3 {
            queue.pop_front().unwrap().release();
        }
    }
    browser.wait_text("main", "has the lock backup;");
    thread::sleep(ms(600));

    for scheme in ["light", "dark"] {
        browser.prefer("prefers-color-scheme", scheme);
        picture(&browser, &format!("dashboard-{scheme}"), (1180, 905));
    }
    drop(queue);
    group.stop();
}

#[test]
fn pictures_of_the_guide() {
    let Some(browser) = Browser::start() else { return };
    let dir = Dir::new();
    let (mut play, address) = serve_by_program(&dir, "");
    let reader = Reader::new(browser, address);

    reader.open("#lesson=cut-off&step=9");
    picture(&reader.browser, "lecture", (1280, 800));
    play.stop();

    dir.run("sim story lost-holder --html story.html").ok();
    reader.browser.open(&format!("file://{}", dir.join("story.html").display()));
    picture(&reader.browser, "story", (1185, 660));
}
