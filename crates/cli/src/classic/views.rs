//! Describes views to the users of the classic programs.

use roundelay::{View, core::view::EPOCH_VIEWS};
use roundelay_program::{
    node::{Monitor, member_names},
    output::Output,
};

/// A line about a larger view only counts its peers.
const LISTED_MAX: usize = 6;

/// Names a view. Its number jumps to the next epoch with `start without` and `force`, so people read 1, 2, … B1, B2, … C1.
pub(crate) fn view_name(number: u64) -> String {
    match ('A'..='Z').nth((number / EPOCH_VIEWS) as usize) {
        Some('A') | None => format!("view {number}"),
        Some(letter) => format!("view {letter}{}", number % EPOCH_VIEWS + 1),
    }
}

/// Names a view and its peers.
pub(crate) fn describe_view(view: &View, output: &Output) -> String {
    let name = view_name(view.number);
    match view.len() {
        ..=LISTED_MAX => format!("{name}: {}", output.labels(member_names(view)).join(" ")),
        count => format!("{name}: {count} peers"),
    }
}

/// Says who has come or gone since the last view. Returns `None` for the first one.
pub(crate) fn describe_change(monitor: &Monitor, view: &View) -> Option<String> {
    let output = monitor.output();
    let before = monitor.view.as_ref()?;

    let mut parts = monitor.book.changes(before, view, "is no longer in the group", output);
    parts.push(describe_view(view, output));
    Some(parts.join("; "))
}

#[test]
fn views_of_later_epochs_have_letters() {
    let names = [2, EPOCH_VIEWS, EPOCH_VIEWS + 1, 2 * EPOCH_VIEWS].map(view_name);
    assert_eq!(names, ["view 2", "view B1", "view B2", "view C1"]);
}
