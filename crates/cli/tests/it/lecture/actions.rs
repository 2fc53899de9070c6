//! The reader takes over. Each action happens at the moment on the screen.

use super::{DESKTOP, PHONE, Reader};
use crate::harness::assert_contains;
use serde_json::{Value, json};

const LEFT: &str = "\u{e012}";
const ENTER: &str = "\u{e007}";

impl Reader {
    /// Returns the actions in the address, without their times.
    fn actions(&self) -> Value {
        self.browser.run(
            "return new URLSearchParams(location.hash).getAll('do').map((line) => line.split(' ').slice(2).join(' '))",
        )
    }

    /// Starts the animation to the next step, and holds the page's clock in the middle of it. Returns that time.
    fn animate_halfway(&self, button: &str) -> f64 {
        let start = self.time();
        self.browser.prefer("prefers-reduced-motion", "no-preference");
        self.browser.run("window.now = 0; performance.now = () => now");

        self.click(button);
        self.browser.run("now = 300");
        self.browser.wait(&format!("return slider.valueAsNumber > {start} + 5"));
        self.time()
    }

    #[track_caller]
    fn expect_time(&self, expected: f64) {
        let time = self.time();
        assert!((time - expected).abs() < 2.0, "the screen is at {time} ms, not at {expected} ms");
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

    let shown = reader.screen();
    reader.open(&reader.link_with("pauses"));
    assert_eq!(reader.screen(), shown);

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

    reader.press(&reader.middle_of(to_p1), 1);
    reader.browser.wait_text("#caption", "“lunch?” is dropped on the way to p1.");
    reader.tap(&reader.middle_of(to_p2));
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
fn action_during_an_animation_happens_at_that_moment() {
    let Some(reader) = Reader::of_program() else { return };

    for (button, caption) in [("#kill", "p1 is killed."), ("#cut", "A cut separates p1")] {
        reader.open("#lesson=ring&step=5");
        let moment = reader.animate_halfway("#next");

        reader.press(&reader.middle_of(button), 1);
        reader.browser.wait_text("#caption", caption);
        reader.expect_time(moment);

        reader.click("#undo");
        reader.browser.wait_count("#undo", 0);
        reader.expect_time(moment);
    }

    reader.open("#lesson=ring&step=5");
    let moment = reader.animate_halfway("#play");
    reader.click("#play");
    reader.expect_time(moment);
    reader.browser.expect_no_errors();
}

#[test]
fn action_comes_before_the_rest_of_its_instant() {
    let Some(reader) = Reader::of_program() else { return };

    // “lunch?” reaches p1 and p2 at the same time, and each answers with its clock.
    for (button, caption) in [
        ("#kill", "p2 is killed."),
        ("#pause", "p2 freezes"),
        ("#command", "p2 sends “apple” with time 1."),
    ] {
        reader.open("#lesson=clocks&without=none");
        reader.step_to("p1 receives “lunch?”");
        reader.act(1, button, caption);
        assert_eq!(reader.count("[aria-label^='Drop “clock” from p2']"), 0, "{button}");

        reader.click("#back");
        assert_contains(&reader.text("#caption"), "p1 receives “lunch?”");
    }
}

#[test]
fn action_after_going_back_replaces_the_later_ones() {
    let Some(reader) = Reader::of_program() else { return };
    reader.open("#lesson=ring&step=9");

    let repeat = |caption| {
        reader.act(2, "#kill", caption);
        let moment = reader.time();
        reader.click("#back");
        reader.act(2, "#kill", caption);
        reader.expect_time(moment);
    };
    repeat("p3 is killed.");
    assert_eq!(reader.actions(), json!(["p3 crashes"]));

    reader.step_to("The lease of p3 runs out");
    repeat("p3 restarts.");
    assert_eq!(reader.actions(), json!(["p3 crashes", "p3 restarts"]));

    reader.slide_to(1100.0);
    reader.act(0, "#pause", "p1 freezes");
    assert_eq!(reader.actions(), json!(["p1 pauses 5s"]));
    assert_eq!(reader.count("#problem:not([hidden])"), 0);
}

#[test]
fn actions_and_the_editor_keep_each_other() {
    let Some(reader) = Reader::of_program() else { return };
    reader.open("#lesson=ring&step=9");
    reader.act(2, "#kill", "p3 is killed.");

    reader.click("#editor button");
    reader.link_with("script=");
    reader.browser.run("script.value = '# My story.\\n' + script.value");

    reader.slide_to(1100.0);
    reader.act(0, "#pause", "p1 freezes");
    assert!(!reader.text("#transcript").contains("p3 crashes"));

    let script = reader.browser.run("return script.value");
    let script = script.as_str().unwrap();
    assert!(script.starts_with("# My story.") && script.ends_with("p1 pauses 5s"), "{script}");
    assert!(!script.contains("p3 crashes"), "{script}");
}

#[test]
fn double_click_is_one_action() {
    let Some(reader) = Reader::of_program() else { return };

    for size in [DESKTOP, PHONE] {
        reader.browser.resize(size);
        reader.open("#lesson=ring&step=9");
        let point = reader.middle_of("#kill");
        reader.press(&point, 1);
        reader.browser.wait_text("#caption", "p1 is killed.");

        reader.browser.run(
            "const send = fetch;
             window.requests = 0;
             window.fetch = (...args) => (requests++, send(...args))",
        );
        reader.press(&point, 2);
        assert_eq!(reader.browser.run("return requests"), 0);

        // The button has not moved, and takes the next single click.
        reader.press(&point, 1);
        reader.browser.wait_text("#caption", "p1 restarts.");
    }
}

#[test]
fn restarted_member_needs_a_lease() {
    let Some(reader) = Reader::of_program() else { return };
    let notes = || reader.text(".member[data-member='1'] .notes");

    // The program of p2 outlives its member, and relies on the old lease.
    reader.open("#lesson=dead-holder&step=3");
    let killed = notes();
    reader.act(1, "#kill", "p2 restarts.");
    assert_eq!(notes(), killed.replace("crashed", "in no group"));
    reader.act(1, "#command", "p2 wants the lock");

    reader.open("#lesson=ring&step=9");
    reader.act(1, "#kill", "p2 is killed.");
    reader.act(1, "#kill", "p2 restarts.");
    assert_eq!(notes(), "in no groupno lease");
}

#[test]
fn harm_shows_a_delivery_from_before_a_restart() {
    let Some(reader) = Reader::of_program() else { return };
    reader.open("#lesson=lost-message&step=5");
    reader.act(0, "#kill", "p1 restarts.");

    reader.step_to("In position 1");
    reader.browser.save_screenshot("lecture-harm-after-restart");
    assert_contains(&reader.text("#caption"), "p1 had “sell” before its restart, but ");
    assert_contains(&reader.text(".differs td"), "sell1before its restart");
    assert_eq!(reader.count(".differs .message.harmed"), 2);
}
