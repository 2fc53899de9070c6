//! A machine that runs gets the remedy for its fault, on the page as from `doctor`, and never the advice to start it.

use super::Page;
use crate::harness::{Group, retry};

const SAME_KEY: &str = "Give all machines the same key file";
const OTHER_KEY: &str = "--data-dir $NAME --group-key other.key";

fn group_with_key() -> Group {
    let mut group = Group::new(3);
    for file in ["group.key", "other.key"] {
        group.dir.run(&format!("key generate {file}")).ok();
    }

    (0..3).for_each(|index| group.join(index, "--data-dir $NAME --group-key group.key"));
    group
}

impl Page {
    /// Waits until `doctor` gives this remedy for a machine, and the page has the same finding.
    fn advises(&self, group: &Group, name: &str, remedy: &str) {
        let finding = retry(remedy, || {
            let printed = group.run(self.index, "doctor").stdout;
            let findings = printed.lines().filter_map(|line| line.get("WRONG  ".len()..));
            let mut own = findings.filter(|it| it.starts_with(&format!("{name}: ")));
            let finding = own.find(|it| it.contains(remedy))?.replace('`', "");

            let shown =
                "return [...document.querySelectorAll('.remedy p')].map((it) => it.textContent)";
            let is_shown = self.browser.run(shown).as_array()?.contains(&finding.as_str().into());
            is_shown.then_some(finding)
        });
        assert_eq!(finding.contains("Start"), remedy.starts_with("Start"), "{finding}");
    }
}

/// The cases share a browser, because its start takes longer than most of them.
#[test]
fn remedy_fits_the_fault() {
    let Some(mut page) = Page::start() else { return };

    for case in [stopped_member, dead_member, lost_majority, frozen_member] {
        let mut group = group_with_key();
        page.open(&group, 0);
        page.browser.wait_health("All 3 members are online");
        case(&page, &mut group);
    }
}

fn stopped_member(page: &Page, group: &mut Group) {
    group.remove(2).stop();
    page.advises(group, "web3", "Start it.");

    group.start(2, OTHER_KEY);
    page.advises(group, "web3", SAME_KEY);
}

fn dead_member(page: &Page, group: &mut Group) {
    group.kill(&[2]);
    page.advises(group, "web3", "Start it, or check the network");

    group.start(2, OTHER_KEY);
    page.advises(group, "web3", SAME_KEY);
    page.matches_doctor(group);
    page.browser.run("document.querySelector('.findings summary').click()");
    page.browser.save_screenshot("dashboard-wrong-key");

    group.kill(&[2]);
    group.start(2, "--data-dir $NAME");
    page.advises(group, "web3", "Run `roundelay doctor` there");
}

fn lost_majority(page: &Page, group: &mut Group) {
    group.kill(&[1, 2]);
    page.browser.wait_text("h1", "No majority: start web2 and web3");

    group.start(1, OTHER_KEY);
    group.start(2, OTHER_KEY);
    page.advises(group, "web1", &format!("the keys differ: web2, web3. {SAME_KEY}"));
    page.advises(group, "web2", SAME_KEY);
    page.browser.wait_text("h1", "No majority: locks and ordered messages are waiting");
    page.browser.wait_text("details[open] .remedy", SAME_KEY);
    page.browser.save_screenshot("dashboard-wrong-keys");
}

fn frozen_member(page: &Page, group: &mut Group) {
    group[2].signal("STOP");
    page.advises(group, "web3", "Resume or restart its agent");
}
