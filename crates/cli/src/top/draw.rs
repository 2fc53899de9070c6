//! Draws the screen of `roundelay top`.

use super::snapshot::{Rates, Snapshot};
use crate::{
    report::{LockLine, MemberLine, Role},
    screen::{
        line::{self, fit},
        list, sanitize,
    },
};
use ratatui::{
    Frame,
    style::Stylize as _,
    text::{Line, Span},
    widgets::Paragraph,
};
use roundelay_program::output::{Columns, PeerState, grouped};

/// The headers of the tables. They are wide enough that usual changes move no column.
const MEMBERS: [&str; 5] = ["MEMBER  ", "STATE   ", "ROLE    ", "ADDRESS ", "LOCKS"];
const LOCKS: [&str; 5] = ["LOCK    ", "MEMBER  ", "FENCE           ", "GRANTS/S", "WAITING"];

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

pub(super) fn draw(page: &Page, frame: &mut Frame<'_>) {
    let snapshot = &page.snapshot;
    let width = usize::from(frame.area().width);
    let height = usize::from(frame.area().height);

    let position = grouped(snapshot.status.position);
    let rate = rate(page.rates.deliveries.per_second);
    let order = Line::from(format!("ordered messages: {position}, {rate}/s"));
    let mut rows = vec![line::title(&title(snapshot), width), order, Line::default()];

    let [members, locks] = heights(snapshot, height.saturating_sub(4));
    rows.extend(table(MEMBERS, member_cells(snapshot), width, members));
    rows.extend(table(LOCKS, lock_cells(&snapshot.locks, &page.rates), width, locks));

    rows.resize(height.saturating_sub(1), Line::default());
    rows.push(match &page.error {
        Some(reason) => Line::from(format!("reconnecting: {}", sanitize(reason))).bold(),
        None => Line::from("press q to exit").dim(),
    });
    frame.render_widget(Paragraph::new(rows), frame.area());
}

/// Divides the height between members and locks. If both lists are long, each gets half.
fn heights(snapshot: &Snapshot, all: usize) -> [usize; 2] {
    // Includes the header and an empty line below the table.
    let members = snapshot.list.members.len() + 2;
    let locks = (snapshot.locks.len() + 1).min((all / 2).max(all.saturating_sub(members)));
    [members.min(all - locks), locks]
}

/// Returns exactly `height` rows: the header, the first entries, and the number of the others.
fn table(
    header: [&'static str; 5],
    entries: impl ExactSizeIterator<Item = [Span<'static>; 5]>,
    width: usize,
    height: usize,
) -> Vec<Line<'static>> {
    let count = entries.len();
    let shown = if count < height { count } else { height.saturating_sub(2) };
    let header = header.map(|name| Span::from(name).bold());
    let cells: Vec<_> = [header].into_iter().chain(entries.take(shown)).collect();

    // One space separates the columns.
    let mut columns = Columns::measure(&cells, Span::width);
    columns.shrink_to(width.saturating_sub(columns.widths().len() - 1));

    let mut rows: Vec<_> = cells.iter().map(|cells| table_row(cells, &columns)).collect();
    if shown < count {
        let hidden = grouped((count - shown) as u64);
        let text = format!("… and {hidden} more; `roundelay top --once` lists all");
        rows.push(Line::from(text).dim());
    }
    rows.resize(height, Line::default());
    rows
}

fn table_row(cells: &[Span<'_>], columns: &Columns) -> Line<'static> {
    let fitted = cells.iter().zip(columns.widths());
    fitted.map(|(cell, width)| Span::styled(fit(&cell.content, *width) + " ", cell.style)).collect()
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
            format!("view {view}, missing: {}", list(status.missing.iter().map(|node| &node.name)))
        }
        Some(view) => format!(
            "view {view}, NO MAJORITY: locks and messages wait until enough members respond"
        ),
    };
    format!("{node} at {listen} · {group}")
}

/// The nodes, each with the locks that it holds or held last.
fn member_cells(snapshot: &Snapshot) -> impl ExactSizeIterator<Item = [Span<'static>; 5]> {
    // A screen shows few machines of a fleet, so members and failures come first.
    let mut nodes: Vec<&MemberLine> = snapshot.list.members.iter().collect();
    nodes.sort_by_key(|node| match (node.role, node.state) {
        (Role::Member, _) => 0,
        (_, PeerState::Down | PeerState::Suspect) => 1,
        (_, PeerState::Up) => 2,
        (_, PeerState::Left) => 3,
    });

    nodes.into_iter().map(|line| {
        let held = snapshot.locks.iter().filter(|lock| lock.at.as_ref() == Some(&line.name));
        let locks = list(held.map(|lock| &lock.lock));
        let state = match line.state {
            PeerState::Up => "up".green(),
            PeerState::Suspect => "no reply".yellow(),
            PeerState::Down => "down".red(),
            PeerState::Left => "left".dim(),
        };
        let role = match line.role {
            Role::Member => "member",
            Role::Observer => "observer",
            Role::Outside => "outside",
        };

        let address = line.address.as_deref().map(sanitize).unwrap_or_default();
        let name = sanitize(&line.name);
        [name.into(), state, role.into(), address.into(), locks.into()]
    })
}

fn lock_cells(
    locks: &[LockLine],
    rates: &Rates,
) -> impl ExactSizeIterator<Item = [Span<'static>; 5]> {
    locks.iter().map(|line| {
        let at = line.at.as_deref().map(sanitize).unwrap_or_default();
        let fence = line.fence.map_or("-".into(), |fence| fence.to_string());
        let grants = rate(rates.grants.get(&line.lock).and_then(|rate| rate.per_second));
        [sanitize(&line.lock), at, fence, grants, waiters(line)].map(Span::from)
    })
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
    use crate::report::{Detail, MemberList};
    use roundelay_client::api::v1;
    use std::time::{Duration, Instant};

    fn snapshot(at: Instant, position: u64, fence: u64) -> Snapshot {
        let node = "web1".into();
        let listen = "10.0.0.4:7464".into();
        let status =
            v1::StatusResponse { node, listen, view: 3, quorum: true, position, ..<_>::default() };
        let known = [("web1", PeerState::Up), ("web2\u{1b}", PeerState::Suspect)];
        let mut list = MemberList::new(v1::MembersResponse::default(), Detail::All);
        list.members.extend(known.map(|(name, state)| MemberLine::member(name, state)));
        let lock = LockLine {
            at: Some("web1".into()),
            fence: Some(fence),
            waiting: 2,
            wanted_by: vec!["web2".into()],
            ..v1::LockInfo { lock: "nightly".into(), ..<_>::default() }.into()
        };
        Snapshot { at, status: status.into(), list, locks: vec![lock] }
    }

    /// The words of each row.
    fn drawn(page: &Page, width: u16, height: u16) -> Vec<String> {
        let (rows, _) = crate::screen::drawn(width, height, |frame| draw(page, frame));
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

        page.snapshot.locks[0].lock = "long".repeat(30);
        assert!(drawn(&page, 80, 24)[8].ends_with(" - 2 here, web2"));
        for (width, height) in [(0, 0), (80, 0), (0, 24), (1, 1), (3, 2), (10, 5), (200, 60)] {
            assert_eq!(drawn(&page, width, height).len(), usize::from(height));
        }
    }

    #[test]
    fn hidden_locks_are_counted() {
        let last_row = |count: usize| {
            let mut snapshot = snapshot(Instant::now(), 0, 5);
            let lock = |n| v1::LockInfo { lock: format!("l{n}"), ..<_>::default() }.into();
            snapshot.locks = (1..=count).map(lock).collect();
            drawn(&Page::new(snapshot), 80, 24).swap_remove(22)
        };
        assert!(last_row(15).starts_with("l15 "));
        assert_eq!(last_row(16), "… and 2 more; `roundelay top --once` lists all");
    }
}
