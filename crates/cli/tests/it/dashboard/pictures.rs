//! The screenshots of the documentation. `make pictures` writes them. Other runs check that those of the guide can still be made.

use crate::{
    harness::{Dir, Group, PROGRAM, Process, all_join, secs, web::Browser},
    lecture::{Reader, serve_by_program},
};
use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
    thread,
};

/// The time of a frame of the film, and the most frames.
const FRAME_MS: u32 = 50;
const FRAMES_MAX: usize = 300;
/// The token takes this many frames to its next holder.
const TRIP_FRAMES: usize = 11;

fn image(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/images").join(file)
}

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
    let path = image(&format!("{name}.png"));
    if env::var_os("UPDATE_DOCS").is_some() {
        fs::write(&path, fresh).unwrap();
        return;
    }
    // The size follows the signature of the format and the name of the first chunk.
    let size = |png: &[u8]| png[16..24].to_vec();
    let kept = fs::read(&path).unwrap();
    assert!(size(&kept) == size(&fresh), "{name}.png has another size: run `make pictures`");
}

/// Plays frames until the token has come to web1 from another holder.
fn play_lap(browser: &Browser, on_frame: impl Fn(usize)) {
    let mut last_away = None;
    for frame in 0..FRAMES_MAX {
        on_frame(frame);
        browser.wait(&format!("return advance({FRAME_MS})"));

        if browser.run("return document.querySelector('.centre .of')?.textContent") != "web1" {
            last_away = Some(frame);
        } else if last_away.is_some_and(|away| frame == away + TRIP_FRAMES) {
            return;
        }
    }
    panic!("the token has not come to web1");
}

/// Saves the current frame in both color schemes.
fn save_frame(browser: &Browser, path: impl Fn(&str) -> PathBuf) {
    for scheme in ["light", "dark"] {
        browser.prefer("prefers-color-scheme", scheme);
        browser.run("document.getAnimations().forEach((one) => one.cancel())");
        fs::write(path(scheme), browser.screenshot()).unwrap();
    }
}

fn film(browser: &Browser) {
    let dir = Dir::new();
    play_lap(browser, |frame| {
        save_frame(browser, |scheme| dir.join(&format!("{scheme}-{frame:03}.png")));
    });

    for scheme in ["light", "dark"] {
        dir.shell(&format!("img2webp -kmax 0 -d {FRAME_MS} {scheme}-*.png -o film.webp"));
        fs::copy(dir.join("film.webp"), image(&format!("ring-{scheme}.webp"))).unwrap();
    }
}

#[test]
#[ignore = "writes the pictures of the README; run `make pictures`"]
fn pictures_of_the_readme() {
    let browser = Browser::start().expect("a browser");
    let group = Group::joined(5, "");
    browser.resize((1180, 935));
    browser.prepare(include_str!("film.js"));
    browser.open(&format!("http://{}/#ring", group.address(0)));
    browser.wait_health("All 5 members are online");
    browser.run("document.documentElement.style.scrollbarGutter = 'auto'; advance(0)");

    let take_turns = |index: usize| {
        thread::sleep(secs(1));
        let turn = format!("{PROGRAM} lock backup --agent {} -- sleep 1", group.address(index));
        Process::spawn(
            Command::new("sh").args(["-c", &format!("while {turn}; do sleep 1.6; done")]),
        )
    };
    let _users = [0, 1, 2, 3, 4].map(take_turns);
    // The chart covers 30 seconds, and the film follows. The page stands still meanwhile, and leaves the cores to the agents.
    thread::sleep(secs(42));
    browser.run("advance(33_000)");
    play_lap(&browser, |_| {});
    save_frame(&browser, |scheme| image(&format!("dashboard-{scheme}.png")));

    browser.resize((540, 500));
    browser.run(
        "for (const one of document.querySelectorAll('header, .head, .side, .wide')) one.hidden = true;
         document.querySelector('main').style.padding = '8px';
         document.querySelector('svg.ring').style.maxHeight = '410px'",
    );
    film(&browser);
}

#[test]
#[ignore = "has only the seconds until the peers go on without the silent one; run `make pictures`"]
fn picture_of_the_chat() {
    const SIZE: (u32, u32) = (1080, 610);

    let browser = Browser::start().expect("a browser");
    let names = ["p1", "p2", "p3", "p4", "p5"];
    let (dir, ports) = Dir::listing(names);
    let mut peers = dir.start_nodes(names, |name| format!("multicast {name} --no-generate"));
    all_join(&mut peers);
    browser.resize(SIZE);
    browser.open(&format!("http://127.0.0.1:{}/", ports[0]));
    browser.wait_health("All 5 peers are online");

    for (index, text) in [
        (1, "Does everybody see the same order?"),
        (2, "Your question is number 1 here."),
        (0, "Here too."),
        (0, "And each answer has a larger Lamport time than the question."),
        (4, "I have to go. Try Ctrl-Z on one of the peers!"),
    ] {
        peers[index].say(text);
        browser.wait_text(".said:last-child:not(.pending)", text);
    }
    peers[4].say("/quit");
    browser.wait_text(".talk", "p5 left");
    browser.wait_health("p5 is absent");

    peers[3].signal("STOP");
    peers[1].say("p4, are you still there?");
    browser.wait_text(".pending", "waits for p4");
    picture(&browser, "chat", SIZE);
    browser.wait_count(".pending", 1);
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
