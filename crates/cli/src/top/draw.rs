//! Draws the screen of `roundelay top`.

use super::look::{Look, Rates};
use crate::{
    output::{LockLine, PeerState, Role, grouped},
    screen::harmless,
};
use ratatui::{
    Frame,
    layout::{Constraint, Layout, Rect},
    style::{Style, Stylize},
    text::Line,
    widgets::{Cell, Row, Table},
};

/// The displayed data.
#[derive(Debug, Default)]
pub(super) struct Page {
    pub(super) look: Option<Look>,
    pub(super) rates: Rates,
    /// The reason if the last request failed.
    pub(super) gone: Option<String>,
}

impl Page {
    /// Adds the result of a request.
    pub(super) fn add(&mut self, look: anyhow::Result<Look>) {
        match look {
            Ok(look) => {
                self.rates.add(&look);
                self.look = Some(look);
                self.gone = None;
            }
            Err(reason) => self.gone = Some(format!("{reason:#}")),
        }
    }
}

/// Draws the screen.
pub(super) fn draw(page: &Page, frame: &mut Frame) {
    let Some(look) = &page.look else { return };
    let [members, locks] = heights(look, frame.area().height.saturating_sub(4));
    let heights = [1, 2, members, locks].map(Constraint::Length);
    let [top, order, members, locks, _, last] =
        Layout::vertical(heights.into_iter().chain([Constraint::Fill(1), Constraint::Length(1)]))
            .areas(frame.area());
    frame.render_widget(Line::from(title(look)).style(Style::new().reversed()), top);
    frame.render_widget(Line::from(progress(page, look)), order);
    draw_members(look, frame, members);
    draw_locks(&look.locks, &page.rates, frame, locks);
    let last_line = match &page.gone {
        Some(reason) => Line::from(format!("reconnecting: {}", harmless(reason))).bold(),
        None => Line::from("press q to exit").dim(),
    };
    frame.render_widget(last_line, last);
}

/// Divides the height between members and locks. If both lists are long, each gets half.
fn heights(look: &Look, all: u16) -> [u16; 2] {
    // Includes the header and an empty line below the table.
    let members = (look.members.len() as u16).saturating_add(2);
    let locks = (look.locks.len() as u16).saturating_add(1);
    let locks = locks.min((all / 2).max(all.saturating_sub(members)));
    [members.min(all - locks), locks]
}

fn title(look: &Look) -> String {
    let status = &look.status;
    let node = harmless(&status.node);
    let listen = harmless(&status.listen);
    let group = match status.view {
        None if status.waiting_for.is_empty() => "not in a group".into(),
        None => format!(
            "the group starts when these members are running: {}",
            names(&status.waiting_for)
        ),
        Some(view) if status.quorum && status.missing.is_empty() => format!("view {view}"),
        Some(view) if status.quorum => {
            let missing: Vec<String> = status.missing.iter().map(|it| it.name.clone()).collect();
            format!("view {view}, missing: {}", names(&missing))
        }
        Some(view) => format!(
            "view {view}, NO MAJORITY: locks and messages wait until enough members respond"
        ),
    };
    format!("{node} at {listen} · {group}")
}

fn progress(page: &Page, look: &Look) -> String {
    let position = grouped(look.status.position);
    format!("ordered messages: {position}, {}/s", rate(page.rates.deliveries))
}

/// The members in ring order, each with the locks that it holds or held last.
fn draw_members(look: &Look, frame: &mut Frame, area: Rect) {
    let rows = look.members.iter().map(|line| {
        let held = look.locks.iter().filter(|lock| lock.at.as_ref() == Some(&line.name));
        let locks = held.map(|lock| harmless(&lock.lock)).collect::<Vec<_>>().join(", ");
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
        let address = line.address.as_deref().map(harmless).unwrap_or_default();
        Row::new([
            Cell::from(harmless(&line.name)),
            state,
            role.into(),
            address.into(),
            locks.into(),
        ])
    });
    let widths = [
        Constraint::Fill(2),
        Constraint::Length(8),
        Constraint::Length(10),
        Constraint::Fill(3),
        Constraint::Fill(2),
    ];
    let header = Row::new(["MEMBER", "STATE", "ROLE", "ADDRESS", "LOCKS"]).bold();
    frame.render_widget(Table::new(rows, widths).header(header), area);
}

fn draw_locks(locks: &[LockLine], rates: &Rates, frame: &mut Frame, area: Rect) {
    let rows = locks.iter().map(|line| {
        let at = line.at.as_deref().map(harmless).unwrap_or_default();
        let fence = line.fence.map_or("-".into(), |fence| fence.to_string());
        let grants = rate(rates.grants.get(&line.lock).copied());
        Row::new([harmless(&line.lock), at, fence, grants, waiters(line)])
    });
    let longest = locks.iter().map(|line| harmless(&line.lock).chars().count()).max();
    // The name of a lock takes precedence if there is little space.
    let widths = [
        Constraint::Min(longest.unwrap_or_default().clamp(8, 40) as u16),
        Constraint::Fill(2),
        Constraint::Length(16),
        Constraint::Length(9),
        Constraint::Fill(3),
    ];
    let header = Row::new(["LOCK", "MEMBER", "FENCE", "GRANTS/S", "WAITING"]).bold();
    frame.render_widget(Table::new(rows, widths).header(header), area);
}

/// The waiting members, the next one first.
fn waiters(lock: &LockLine) -> String {
    let lease = lock.lease_ms.map(|ms| format!("lease ends in {} s", ms.div_ceil(1000)));
    let here = (lock.waiting > 0).then(|| format!("{} here", lock.waiting));
    let others = (!lock.wanted_by.is_empty()).then(|| names(&lock.wanted_by));
    lease.into_iter().chain(here).chain(others).collect::<Vec<_>>().join(", ")
}

fn names(names: &[String]) -> String {
    names.iter().map(|name| harmless(name)).collect::<Vec<_>>().join(", ")
}

fn rate(rate: Option<f64>) -> String {
    rate.map_or("-".into(), |rate| format!("{rate:.1}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{AgentStatus, MemberLine};
    use ratatui::{Terminal, backend::TestBackend};
    use std::time::{Duration, Instant};

    fn look(at: Instant, position: u64, fence: u64) -> Look {
        let status = AgentStatus {
            draining: None,
            node: "web1".into(),
            listen: "10.0.0.4:7464".into(),
            version: "1".into(),
            view: Some(3),
            quorum: true,
            waiting_for: Vec::new(),
            missing: Vec::new(),
            position,
            order_wait: None,
            through: None,
        };
        let known = [("web1", PeerState::Up), ("web2\u{1b}", PeerState::Suspect)];
        let members = known.map(|(name, state)| MemberLine {
            name: name.into(),
            address: None,
            role: Role::Member,
            state,
        });
        let lock = LockLine {
            lock: "nightly".into(),
            at: Some("web1".into()),
            fence: Some(fence),
            waiting: 2,
            wanted_by: vec!["web2".into()],
            shared: false,
            permits: None,
            holders: Vec::new(),
            lease_ms: None,
        };
        Look { at, status, members: members.into(), locks: vec![lock] }
    }

    /// The words of each row.
    fn drawn(page: &Page, width: u16, height: u16) -> Vec<String> {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        terminal.draw(|frame| draw(page, frame)).unwrap();
        let buffer = terminal.backend().buffer();
        let row = |y| (0..width).map(|x| buffer[(x, y)].symbol()).collect::<String>();
        let words = |row: String| row.split_whitespace().collect::<Vec<_>>().join(" ");
        (0..height).map(|y| words(row(y))).collect()
    }

    #[test]
    fn members_locks_and_rates_are_drawn() {
        let mut page = Page::default();
        let begin = Instant::now();
        page.add(Ok(look(begin, 1000, 5)));
        page.add(Ok(look(begin + Duration::from_secs(2), 1050, 25)));
        let rows = drawn(&page, 80, 24);
        assert_eq!(rows[0], "web1 at 10.0.0.4:7464 · view 3");
        assert_eq!(rows[1], "ordered messages: 1,050, 25.0/s");
        assert_eq!(
            rows[3..6],
            [
                "MEMBER STATE ROLE ADDRESS LOCKS",
                "web1 up member nightly",
                "web2\\u{1b} no reply member"
            ]
        );
        assert_eq!(rows[8], "nightly web1 25 10.0 2 here, web2");
        assert_eq!(rows[23], "press q to exit");
        // Fences start again in a new view. After a failed request, the old values stay visible.
        page.add(Ok(look(begin + Duration::from_secs(3), 1050, 3 << 40)));
        page.add(Err(anyhow::anyhow!("it has ended")));
        let rows = drawn(&page, 80, 24);
        assert_eq!(rows[8], format!("nightly web1 {} - 2 here, web2", 3_u64 << 40));
        assert_eq!(rows[23], "reconnecting: it has ended");
        for (width, height) in [(1, 1), (3, 2), (10, 5), (200, 60)] {
            drawn(&page, width, height);
        }
    }
}
