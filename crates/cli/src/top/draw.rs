//! Draws the screen of `roundelay top`.

use super::snapshot::{Rates, Snapshot};
use crate::{
    output::{LockLine, PeerState, Role, grouped},
    screen::{list, sanitize},
};
use ratatui::{
    Frame,
    layout::{
        Constraint::{Fill, Length, Min},
        Layout, Rect,
    },
    style::{Style, Stylize},
    text::Line,
    widgets::{Cell, Row, Table},
};

pub(super) struct Page {
    snapshot: Snapshot,
    rates: Rates,
    /// The reason if the last request failed.
    error: Option<String>,
}

impl Page {
    pub(super) fn new(snapshot: Snapshot) -> Self {
        let mut rates = Rates::default();
        rates.add(&snapshot);
        Self { snapshot, rates, error: None }
    }

    /// Shows a new snapshot. After an error, the previous one stays visible.
    pub(super) fn update(&mut self, snapshot: anyhow::Result<Snapshot>) {
        self.error = snapshot.as_ref().err().map(|error| format!("{error:#}"));
        if let Ok(snapshot) = snapshot {
            self.rates.add(&snapshot);
            self.snapshot = snapshot;
        }
    }
}

pub(super) fn draw(page: &Page, frame: &mut Frame) {
    let snapshot = &page.snapshot;
    let [members, locks] = heights(snapshot, frame.area().height.saturating_sub(4));
    let heights = [1, 2, members, locks].map(Length);
    let [top, order, members, locks, _, last] =
        Layout::vertical(heights.into_iter().chain([Fill(1), Length(1)])).areas(frame.area());
    frame.render_widget(Line::from(title(snapshot)).style(Style::new().reversed()), top);
    let position = grouped(snapshot.status.position);
    let rate = rate(page.rates.deliveries.per_second);
    frame.render_widget(Line::from(format!("ordered messages: {position}, {rate}/s")), order);
    draw_members(snapshot, frame, members);
    draw_locks(&snapshot.locks, &page.rates, frame, locks);
    let last_line = match &page.error {
        Some(reason) => Line::from(format!("reconnecting: {}", sanitize(reason))).bold(),
        None => Line::from("press q to exit").dim(),
    };
    frame.render_widget(last_line, last);
}

/// Divides the height between members and locks. If both lists are long, each gets half.
fn heights(snapshot: &Snapshot, all: u16) -> [u16; 2] {
    // Includes the header and an empty line below the table.
    let members = (snapshot.members.len() as u16).saturating_add(2);
    let locks = (snapshot.locks.len() as u16).saturating_add(1);
    let locks = locks.min((all / 2).max(all.saturating_sub(members)));
    [members.min(all - locks), locks]
}

fn title(snapshot: &Snapshot) -> String {
    let status = &snapshot.status;
    let node = sanitize(&status.node);
    let listen = sanitize(&status.listen);
    let group = match status.view {
        None if status.waiting_for.is_empty() => "not in a group".into(),
        None => format!(
            "the group starts when these members are running: {}",
            list(&status.waiting_for)
        ),
        Some(view) if status.quorum && status.missing.is_empty() => format!("view {view}"),
        Some(view) if status.quorum => {
            format!("view {view}, missing: {}", list(status.missing.iter().map(|it| &it.name)))
        }
        Some(view) => format!(
            "view {view}, NO MAJORITY: locks and messages wait until enough members respond"
        ),
    };
    format!("{node} at {listen} · {group}")
}

/// The members in ring order, each with the locks that it holds or held last.
fn draw_members(snapshot: &Snapshot, frame: &mut Frame, area: Rect) {
    let rows = snapshot.members.iter().map(|line| {
        let held = snapshot.locks.iter().filter(|lock| lock.at.as_ref() == Some(&line.name));
        let locks = list(held.map(|lock| &lock.lock));
        let state = match line.state {
            PeerState::Up => Cell::from("up").green(),
            PeerState::Suspect => Cell::from("no reply").yellow(),
            PeerState::Down => Cell::from("down").red(),
            PeerState::Left => Cell::from("left").dim(),
        };
        let role = match line.role {
            Role::Member => "member",
            Role::Observer => "observer",
            Role::Outside => "outside",
        };
        let address = line.address.as_deref().map(sanitize).unwrap_or_default();
        Row::new([sanitize(&line.name).into(), state, role.into(), address.into(), locks.into()])
    });
    let widths = [Fill(2), Length(8), Length(10), Fill(3), Fill(2)];
    let header = Row::new(["MEMBER", "STATE", "ROLE", "ADDRESS", "LOCKS"]).bold();
    frame.render_widget(Table::new(rows, widths).header(header), area);
}

fn draw_locks(locks: &[LockLine], rates: &Rates, frame: &mut Frame, area: Rect) {
    let rows = locks.iter().map(|line| {
        let at = line.at.as_deref().map(sanitize).unwrap_or_default();
        let fence = line.fence.map_or("-".into(), |fence| fence.to_string());
        let grants = rate(rates.grants.get(&line.lock).and_then(|rate| rate.per_second));
        Row::new([sanitize(&line.lock), at, fence, grants, waiters(line)])
    });
    let longest = locks.iter().map(|line| sanitize(&line.lock).chars().count()).max();
    // The name of a lock takes precedence if there is little space.
    let name_width = longest.unwrap_or_default().clamp(8, 40) as u16;
    let widths = [Min(name_width), Fill(2), Length(16), Length(9), Fill(3)];
    let header = Row::new(["LOCK", "MEMBER", "FENCE", "GRANTS/S", "WAITING"]).bold();
    frame.render_widget(Table::new(rows, widths).header(header), area);
}

/// The waiting members, the next one first.
fn waiters(lock: &LockLine) -> String {
    let lease = lock.lease_ms.map(|ms| format!("lease ends in {} s", ms.div_ceil(1000)));
    let here = (lock.waiting > 0).then(|| format!("{} here", lock.waiting));
    let others = (!lock.wanted_by.is_empty()).then(|| list(&lock.wanted_by));
    lease.into_iter().chain(here).chain(others).collect::<Vec<_>>().join(", ")
}

fn rate(rate: Option<f64>) -> String {
    rate.map_or("-".into(), |rate| format!("{rate:.1}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{api::v1, output::MemberLine};
    use std::time::{Duration, Instant};

    fn snapshot(at: Instant, position: u64, fence: u64) -> Snapshot {
        let (node, listen) = ("web1".into(), "10.0.0.4:7464".into());
        let status =
            v1::StatusResponse { node, listen, view: 3, quorum: true, position, ..<_>::default() };
        let known = [("web1", PeerState::Up), ("web2\u{1b}", PeerState::Suspect)];
        let members = known.map(|(name, state)| MemberLine {
            name: name.into(),
            address: None,
            role: Role::Member,
            state,
        });
        let lock = LockLine {
            at: Some("web1".into()),
            fence: Some(fence),
            waiting: 2,
            wanted_by: vec!["web2".into()],
            ..v1::LockInfo { lock: "nightly".into(), ..<_>::default() }.into()
        };
        Snapshot { at, status: status.into(), members: members.into(), locks: vec![lock] }
    }

    /// The words of each row.
    fn drawn(page: &Page, width: u16, height: u16) -> Vec<String> {
        let (rows, _) = crate::screen::render(width, height, |frame| draw(page, frame));
        rows.iter().map(|row| row.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
    }

    #[test]
    fn members_locks_and_rates_are_drawn() {
        let begin = Instant::now();
        let mut page = Page::new(snapshot(begin, 1000, 5));
        page.update(Ok(snapshot(begin + Duration::from_secs(2), 1050, 25)));
        let rows = drawn(&page, 80, 24);
        assert_eq!(rows[0], "web1 at 10.0.0.4:7464 · view 3");
        assert_eq!(rows[1], "ordered messages: 1,050, 25.0/s");
        assert_eq!(rows[3], "MEMBER STATE ROLE ADDRESS LOCKS");
        assert_eq!(rows[4..6], ["web1 up member nightly", "web2\\u{1b} no reply member"]);
        assert_eq!(rows[8], "nightly web1 25 10.0 2 here, web2");
        assert_eq!(rows[23], "press q to exit");
        // Fences start again in a new view. After a failed request, the old values stay visible.
        page.update(Ok(snapshot(begin + Duration::from_secs(3), 1050, 3 << 40)));
        page.update(Err(anyhow::anyhow!("it has ended")));
        let rows = drawn(&page, 80, 24);
        assert_eq!(rows[8], format!("nightly web1 {} - 2 here, web2", 3_u64 << 40));
        assert_eq!(rows[23], "reconnecting: it has ended");
        for (width, height) in [(1, 1), (3, 2), (10, 5), (200, 60)] {
            drawn(&page, width, height);
        }
    }
}
