//! Draws the screen of `roundelay top`.

use super::{
    findings::{Findings, colored},
    snapshot::{Rates, Snapshot},
    table::{self, Row, Table},
};
use crate::{
    report::{JobLine, LockLine, MemberLine, Role, job_row},
    screen::{line, list, sanitize},
};
use crossterm::event::KeyCode;
use ratatui::{Frame, style::Stylize as _, text::Line, widgets::Paragraph};
use roundelay_agent::Labels;
use roundelay_program::output::{PeerState, first_names, grouped, lasting};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// An older snapshot is dimmed and dated.
const AGE_MAX: Duration = Duration::from_millis(2500);

pub(super) struct Page {
    snapshot: Snapshot,
    labels: Labels,
    rates: Rates,
    findings: Findings,
    /// The page of each table that does not fit.
    turns: usize,
    /// The reason if the last request failed.
    error: Option<String>,
}

impl Page {
    pub(super) fn new(snapshot: Snapshot) -> Self {
        let mut rates = Rates::default();
        rates.add(&snapshot);

        let labels = snapshot.labels();
        let mut findings = Findings::default();
        findings.update(&snapshot, &labels);
        Self { snapshot, labels, rates, findings, turns: 0, error: None }
    }

    pub(super) fn on_key(&mut self, key: KeyCode) {
        match key {
            KeyCode::PageDown => self.turns += 1,
            KeyCode::PageUp => self.turns = self.turns.saturating_sub(1),
            key => self.findings.on_key(key),
        }
    }

    /// Shows a new snapshot. After an error, the previous one stays visible.
    pub(super) fn update(&mut self, snapshot: anyhow::Result<Snapshot>) {
        self.error = snapshot.as_ref().err().map(|error| format!("{error:#}"));
        if let Ok(snapshot) = snapshot {
            self.rates.add(&snapshot);
            self.labels = snapshot.labels();
            self.findings.update(&snapshot, &self.labels);
            self.snapshot = snapshot;
        }
    }
}

pub(super) fn draw(page: &Page, frame: &mut Frame<'_>) {
    let Page { snapshot, labels, .. } = page;
    let width = usize::from(frame.area().width);
    let height = usize::from(frame.area().height);

    let is_old = page.error.is_some() || snapshot.at.elapsed() > AGE_MAX;
    let mut rows = vec![line::title(&title(page), width)];
    rows.extend(if is_old { silence(page, width) } else { summary(page, width) });

    let room = height.saturating_sub(rows.len() + 1);
    let mut body = page.findings.draw(width, room);
    // The summary has the cause.
    if snapshot.doubt.is_some() && snapshot.work.is_some() && !is_old {
        body.push(Line::from("The locks and jobs below may be out of date").bold());
    }
    let tables = vec![locks(page), jobs(snapshot.jobs(), labels), machines(page)];
    body.extend(table::stack(tables, page.turns, width, room.saturating_sub(body.len())));

    rows.extend(body.into_iter().map(|line| if is_old { line.dim() } else { line }));
    rows.resize(height.saturating_sub(1), Line::default());
    rows.push(Line::from(format!("press q to exit{}", page.findings.keys())).dim());
    frame.render_widget(Paragraph::new(rows), frame.area());
}

fn summary(Page { snapshot, labels, .. }: &Page, width: usize) -> Vec<Line<'static>> {
    let shown = |text: &str| sanitize(&labels.in_text(text));
    let Snapshot { diagnosis, status, .. } = snapshot;
    let summary = line::fit(&shown(&diagnosis.summary), width);
    let mut rows = vec![colored(summary, diagnosis.severity()).bold().into()];

    // Without a majority, the summary already names the machines to start.
    if let Some(standing) = status.standing.as_deref().filter(|_| status.quorum).map(shown) {
        let wrapped = textwrap::wrap(&standing, width.max(1));
        rows.extend(wrapped.into_iter().map(|row| Line::from(row.into_owned()).dim()));
    }
    rows
}

/// Says how old the screen is, and why.
fn silence(page: &Page, width: usize) -> Vec<Line<'static>> {
    let age = lasting(page.snapshot.at.elapsed().as_millis() as u64);
    let reason = page.error.as_deref().unwrap_or("the agent does not answer");
    let text = sanitize(&format!("This is the state of {age} ago: {reason}"));

    let rows = textwrap::wrap(&text, width.max(1));
    rows.into_iter().map(|row| Line::from(row.into_owned()).red().bold()).collect()
}

fn title(page: &Page) -> String {
    let status = &page.snapshot.status;
    let view = status.view.map_or_else(|| "no view".into(), |view| format!("view {view}"));
    let messages = format!(
        "position {}, {} messages/s",
        grouped(status.position),
        rate(page.rates.deliveries.per_second)
    );

    format!(
        "{} at {} · {view} · {messages}",
        sanitize(page.labels.of(&status.node)),
        sanitize(&status.listen)
    )
}

fn locks(Page { snapshot, labels, rates, .. }: &Page) -> Table {
    let mut locks: Vec<&LockLine> = snapshot.locks().iter().collect();
    locks.sort_by_key(|lock| (lock.obstacle.is_empty(), lock.is_idle()));
    let is_certain =
        snapshot.doubt.is_none() && snapshot.work.as_ref().is_some_and(|it| it.silent.is_empty());

    let row = |lock: &&LockLine| -> Row {
        let holders: Vec<&str> =
            lock.holders.iter().map(|holder| labels.of(holder.machine())).collect();
        let holders = match holders[..] {
            [] if !lock.obstacle.is_empty() => "blocked".red(),
            [] if is_certain => "free".dim(),
            [] => "unknown".yellow(),
            _ if lock.obstacle.is_empty() => sanitize(&first_names(&holders)).into(),
            _ => sanitize(&first_names(&holders)).red(),
        };
        let fence = lock.fence.map_or("-".into(), |fence| fence.to_string());
        let grants = rate(rates.grants.get(&lock.lock).and_then(|rate| rate.per_second));

        [
            sanitize(&lock.lock).into(),
            holders,
            fence.into(),
            grants.into(),
            waiters(lock, labels).into(),
        ]
    };

    Table {
        header: ["LOCK    ", "HELD BY ", "FENCING TOKEN   ", "GRANTS/S", "WAITING"],
        urgent: locks.iter().filter(|lock| !lock.is_idle()).count(),
        rows: locks.iter().map(row).collect(),
    }
}

/// The waiting machines, the next one first.
fn waiters(lock: &LockLine, labels: &Labels) -> String {
    let machines: Vec<_> = lock.waiting_machines().into_iter().map(|it| labels.of(it)).collect();
    let count =
        (lock.waiting > machines.len() as u64).then(|| format!("({} clients)", lock.waiting));
    let lease = lock.lease_ms.map(|ms| format!("(expires in {} s)", ms.div_ceil(1000)));

    let names = (!machines.is_empty()).then(|| sanitize(&first_names(&machines)));
    [names, count, lease].into_iter().flatten().collect::<Vec<_>>().join(" ")
}

fn jobs(jobs: &[JobLine], labels: &Labels) -> Table {
    let mut jobs: Vec<&JobLine> = jobs.iter().collect();
    jobs.sort_by_key(|job| (job.findings.is_empty(), !job.running));

    let row = |job: &&JobLine| -> Row {
        let [name, _, when, machine, _, result, due] = job_row(job);
        let name = if job.findings.is_empty() { name.into() } else { name.red() };
        [name, when.into(), labels.in_text(&machine).into(), result.into(), due.into()]
    };

    Table {
        header: ["JOB     ", "LAST RUN  ", "MACHINE ", "RESULT     ", "DUE"],
        urgent: jobs.iter().filter(|job| job.running || !job.findings.is_empty()).count(),
        rows: jobs.iter().map(row).collect(),
    }
}

/// The nodes, each with the locks that it holds.
fn machines(Page { snapshot, labels, .. }: &Page) -> Table {
    // A screen shows few machines of a fleet, so failures and members come first.
    let has_failed = |node: &MemberLine| matches!(node.state, PeerState::Down | PeerState::Suspect);
    let mut nodes: Vec<&MemberLine> = snapshot.list.members.iter().collect();
    nodes.sort_by_key(|node| {
        (!has_failed(node), node.role != Role::Member, node.state == PeerState::Left)
    });

    let mut held = BTreeMap::<&str, BTreeSet<&String>>::new();
    for lock in snapshot.locks() {
        for holder in &lock.holders {
            held.entry(holder.machine()).or_default().insert(&lock.lock);
        }
    }

    let row = |node: &&MemberLine| -> Row {
        let state = match node.state {
            PeerState::Up => "up".green(),
            PeerState::Suspect => "no reply".yellow(),
            PeerState::Down => "down".red(),
            PeerState::Left => "left".dim(),
        };
        let role = match node.role {
            _ if node.witness => "witness",
            Role::Member => "member",
            Role::Observer => "observer",
            Role::Outside => "not a member",
        };
        let address = node.address.as_deref().map_or_default(sanitize);
        let locks = list(held.get(node.name.as_str()).into_iter().flatten().copied());

        [sanitize(labels.of(&node.name)).into(), state, role.into(), address.into(), locks.into()]
    };

    Table {
        header: ["MACHINE ", "STATE   ", "ROLE    ", "ADDRESS ", "LOCKS"],
        urgent: nodes.iter().filter(|node| has_failed(node)).count(),
        rows: nodes.iter().map(row).collect(),
    }
}

fn rate(rate: Option<f64>) -> String {
    rate.map_or("-".into(), |rate| format!("{rate:.1}"))
}

#[cfg(test)]
mod tests {
    use super::{super::snapshot::Work, *};
    use crate::report::{Detail, MemberList};
    use roundelay_client::api::v1::{self, Severity};
    use std::time::Instant;

    fn snapshot(at: Instant, position: u64, fence: u64) -> Snapshot {
        let node = "web1".into();
        let listen = "10.0.0.4:7464".into();
        let status =
            v1::StatusResponse { node, listen, view: 3, quorum: true, position, ..<_>::default() };
        let known = [("web1", PeerState::Up), ("web2\u{1b}", PeerState::Suspect)];
        let mut list = MemberList::new(v1::MembersResponse::default(), Detail::All);
        list.members.extend(known.map(|(name, state)| MemberLine::member(name, state)));

        let lock = v1::LockInfo {
            lock: "nightly".into(),
            fence: Some(fence),
            holders: vec![v1::LockHolder { member: "web1".into(), fence, ..<_>::default() }],
            waiting: 2,
            waiters: vec![v1::LockWaiter { machine: "web2".into(), count: 2 }],
            ..<_>::default()
        };
        let diagnosis = v1::Diagnosis { summary: "Not responding: web2".into(), ..<_>::default() };
        let work = Some(Work { locks: vec![lock.into()], ..Work::default() });
        Snapshot { at, status: status.into(), list, diagnosis, doubt: None, embargo: None, work }
    }

    /// The words of each row.
    fn drawn(page: &Page, width: u16, height: u16) -> Vec<String> {
        let (rows, _) = crate::screen::drawn(width, height, |frame| draw(page, frame));
        rows.iter().map(|row| row.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
    }

    #[test]
    fn machines_locks_and_rates_are_drawn() {
        let begin = Instant::now();
        let mut page = Page::new(snapshot(begin, 1000, 5));
        page.update(Ok(snapshot(begin + Duration::from_secs(2), 1050, 25)));
        let rows = drawn(&page, 80, 24);
        assert_eq!(rows[0], "web1 at 10.0.0.4:7464 · view 3 · position 1,050, 25.0 messages/s");
        assert_eq!(rows[1], "Not responding: web2");
        assert_eq!(rows[4], "nightly web1 25 10.0 web2 (2 clients)");
        assert_eq!(rows[7..9], ["web2\\u{1b} no reply member", "web1 up member nightly"]);
        assert_eq!(rows[23], "press q to exit");

        // Fences start again in a new view. After a failed request, the old values stay visible.
        page.update(Ok(snapshot(begin + Duration::from_secs(3), 1050, 3 << 40)));
        page.update(Err(anyhow::anyhow!("it has ended")));
        let rows = drawn(&page, 80, 24);
        assert!(rows[1].starts_with("This is the state of") && rows[1].ends_with(": it has ended"));
        assert_eq!(rows[4], format!("nightly web1 {} - web2 (2 clients)", 3_u64 << 40));
        assert_eq!(rows[23], "press q to exit");

        for (width, height) in [(0, 0), (80, 0), (0, 24), (1, 1), (3, 2), (10, 5), (200, 60)] {
            assert_eq!(drawn(&page, width, height).len(), usize::from(height));
        }
    }

    #[test]
    fn further_failures_follow_the_summary() {
        let mut snapshot = snapshot(Instant::now() + Duration::from_hours(1), 0, 5);
        snapshot.status.standing = Some("1 of its 3 members may still fail".into());

        let rows = drawn(&Page::new(snapshot), 80, 24);
        assert_eq!(rows[1..3], ["Not responding: web2", "1 of its 3 members may still fail"]);
    }

    #[test]
    fn doubt_is_stated_once() {
        // The snapshot stays fresh on a slow machine.
        let mut snapshot = snapshot(Instant::now() + Duration::from_hours(1), 0, 5);
        snapshot.status.quorum = false;
        snapshot.diagnosis.summary = "No majority".into();
        snapshot.doubt = Some("no majority".into());
        snapshot.work.as_mut().unwrap().locks[0].obstacle = "it waits for a majority".into();

        let mut page = Page::new(snapshot);
        let screen = drawn(&page, 80, 24).concat();
        assert_eq!(["majority", "out of date"].map(|it| screen.matches(it).count()), [1, 1]);

        page.update(Err(anyhow::anyhow!("it has ended")));
        assert!(!drawn(&page, 80, 24).concat().contains("out of date"));
    }

    #[test]
    fn problems_and_held_locks_come_first() {
        let mut snapshot = snapshot(Instant::now(), 0, 5);
        let idle = |n| v1::LockInfo { lock: format!("idle{n}"), ..<_>::default() }.into();
        snapshot.work.as_mut().unwrap().locks.splice(0..0, (1..=20).map(idle));
        let problem = |headline: &str, remedy: &str| v1::Finding {
            subject: "disk".into(),
            severity: Severity::Problem.into(),
            headline: headline.into(),
            text: format!("{headline}; {remedy}"),
            ..<_>::default()
        };
        let long = "very long ".repeat(200);
        snapshot.diagnosis.findings =
            vec![problem("is full", "make room"), problem("slow disk", &long)];

        let mut page = Page::new(snapshot);
        let rows = drawn(&page, 80, 24);
        assert_eq!(rows[2..4], ["▸ disk is full", "disk slow disk"]);
        assert!(rows[6].starts_with("nightly web1"), "{rows:#?}");
        assert_eq!(rows[18], "… and 9 more; press PageDown to see them");
        assert!(rows[22].starts_with("web1 up"), "{rows:#?}");

        page.on_key(KeyCode::PageDown);
        let screens = [rows, drawn(&page, 80, 24)].concat();
        assert_eq!(screens.iter().filter(|row| row.starts_with("idle")).count(), 20);

        page.on_key(KeyCode::Enter);
        assert_eq!(drawn(&page, 80, 24)[2..4], ["▾ disk is full", "disk: is full; make room"]);
        page.on_key(KeyCode::Down);
        assert_eq!(drawn(&page, 80, 24)[4], "… `roundelay top --once` explains all");

        for size in 0..10 {
            assert_eq!(drawn(&page, size, size).len(), usize::from(size));
        }
    }
}
