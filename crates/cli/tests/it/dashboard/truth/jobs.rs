//! The page shows each job as `roundelay jobs` prints it.

use super::{Page, hold_with};
use crate::harness::{
    Group,
    calls::{call_job, v1},
    wait_until,
};
use serde_json::Value;
use std::time::UNIX_EPOCH;

const DAY: u64 = 86_400_000;
/// Its next time does not come during a test.
const RARE: &str = "--schedule '0 0 29 2 *' --timezone Asia/Tokyo";

/// Returns the rows of the command's tables for the job `name`, without the titles of the first one.
const SHOWN_JOB: &str = "
    const job = [...document.querySelectorAll('.job')].find((it) => it.querySelector('h2').textContent === name);
    if (!job) return [];

    const fact = (title) => [...job.querySelectorAll('dt')].find((it) => it.textContent === title)?.nextSibling;
    const [when, , machine, result] = [...fact('Last run').childNodes].map((it) => it.textContent);
    const schedule = fact('Schedule').textContent.replace(/^none$/, '');
    const summary = [schedule, when, machine, result?.slice(2), fact('Due')?.textContent];

    const cell = (it) => (it.tagName === 'TH' ? it.textContent.toUpperCase() : it.textContent);
    const history = [...job.querySelectorAll('table:not([hidden]) tr')].map((row) => [...row.children].map(cell));
    return [summary, ...history].map((row) => row.map((text) => text || '-'))";

/// The page and the command are read at different moments, so ages of seconds differ.
fn steady(cell: &str) -> String {
    let is_recent = cell == "just now" || cell.ends_with(" s ago");
    if is_recent { "recently" } else { cell }.into()
}

/// Splits a line of a table. An empty last cell becomes a dash.
fn cells(line: &str, count: usize) -> Vec<String> {
    let cells = line.split("  ").map(str::trim).filter(|cell| !cell.is_empty());
    cells.chain(["-"]).take(count).map(steady).collect()
}

fn rows(shown: Value) -> Vec<Vec<String>> {
    let rows: Vec<Vec<String>> = serde_json::from_value(shown).unwrap();
    rows.iter().map(|row| row.iter().map(|cell| steady(cell)).collect()).collect()
}

/// Returns the schedule, the last run and the column DUE, followed by the history.
fn printed_job(group: &Group, index: usize, name: &str) -> Vec<Vec<String>> {
    let printed = group.ok(index, &format!("jobs {name}"));
    let lines: Vec<&str> = printed.lines().collect();

    let summary = cells(lines[1], 7);
    let summary = [1, 2, 3, 5, 6].map(|column| summary[column].clone()).into();
    let history = lines.iter().skip_while(|line| !line.starts_with("CALLED"));
    let history = history.take_while(|line| !line.is_empty()).map(|line| cells(line, 5));
    [summary].into_iter().chain(history).collect()
}

impl Page {
    /// Waits until the page has the same cells as the command, including these.
    fn matches_job(&self, group: &Group, name: &str, expected: &[&str]) {
        self.browser.show("jobs");
        let mut last = String::new();

        wait_until(&format!("the job {name} on the page"), || {
            let printed = printed_job(group, self.index, name);
            let shown = rows(self.browser.run(&format!("const name = {name:?}; {SHOWN_JOB}")));
            let has = |cell: &&str| printed.iter().flatten().any(|it| it == cell);
            let is_done = shown == printed && expected.iter().all(has);

            let both = format!("command: {printed:?}\npage:    {shown:?}");
            if last != both {
                println!("{both}");
                last = both;
            }
            is_done
        });
    }

    /// Waits until the overview has the column DUE of the command.
    fn matches_due_times(&self, group: &Group) {
        let shown = "return [...document.querySelectorAll('[data-part=jobs] tbody tr')]
            .map(({ cells }) => [cells[0].textContent, cells[2].textContent || '-']).sort()";

        self.browser.show("overview");
        wait_until("the due times in the overview", || {
            let printed = group.ok(self.index, "jobs");
            let table = printed.lines().skip(1).take_while(|line| !line.is_empty());
            let due = table.map(|line| cells(line, 7)).map(|it| vec![it[0].clone(), it[6].clone()]);
            rows(self.browser.run(shown)) == due.collect::<Vec<_>>()
        });
    }
}

#[test]
fn jobs_are_shown_as_the_command_prints_them() {
    let Some(mut page) = Page::start() else { return };
    let mut group = Group::joined(2, "");
    group.observe(2);

    let now_ms = UNIX_EPOCH.elapsed().unwrap().as_millis() as u64;
    let daily = v1::Job { schedule: "@daily".into(), timezone: "UTC".into(), ..<_>::default() };
    for (days, exit_code) in [(5, 0), (3, 7)] {
        assert!(call_job(group.ports[0], &daily, now_ms - days * DAY, exit_code));
    }

    group.run(0, &format!("lock late {RARE} --max-delay 1s -- true")).reports(75, "--max-delay");
    group.run(1, "lock failed --every 1h -- false").reports(1, "");
    group.ok(0, "lock distant --every 60h -- true");
    let _running = hold_with(&group, 1, "running --every 1h");

    group.run(0, &format!("lock paused {RARE} -- false")).reports(1, "");
    group.ok(1, &format!("lock paused {RARE} -- true"));
    group.ok(0, "jobs paused --pause");
    for _ in 0..3 {
        group.ok(0, "lock by-hand --now -- true");
    }

    for index in [0, 2] {
        page.open(&group, index);
        let overdue = "overdue: last success 5 days ago";
        page.matches_job(&group, "nightly", &[overdue, "dropped: missed", "exit code 7", "CALLED"]);
        page.matches_job(&group, "late", &["never", "overdue", "dropped: too late"]);
        page.matches_job(&group, "failed", &["now"]);
        page.matches_job(&group, "distant", &["in 53 h"]);
        page.matches_job(&group, "running", &["running", "-"]);
        page.matches_job(&group, "paused", &["paused"]);
        page.matches_job(&group, "by-hand", &["--now"]);

        page.browser.wait_text("main", "failed and overdue");
        page.matches_due_times(&group);
        page.matches_doctor(&group);
    }

    page.browser.show("jobs");
    page.browser
        .run("for (const it of document.querySelectorAll('.job > details')) it.open = true");
    page.browser.save_screenshot("dashboard-histories");
    page.inspect("jobs");
}
