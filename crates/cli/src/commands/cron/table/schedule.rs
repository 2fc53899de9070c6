//! Finds the schedule at the start of a line.
//!
//! A line with seconds has seven fields: the second, the usual five, and a `*` for the year. Six fields are refused,
//! because their meaning is in dispute: `0 2 * * * *` runs every hour with `lock`, and every night with supercronic.

use super::line::{is_invisible, split_word};
use roundelay::calendar::{Calendar, CalendarError, Zone};
use std::sync::LazyLock;

pub(super) const EXTRA_FIELD: &str = "the schedule has more than five fields; remove one, or for seconds write \
    seven fields without names of days, the last one a *, as in \"*/10 * * * * * * COMMAND\"";
const MALFORMED: &str = "this line is neither a variable such as \"NAME=VALUE\", nor five fields and a \
    command such as \"0 2 * * * ./backup.sh\"; correct it, or begin it with #";
const REBOOT: &str = "this line never runs, because a group has no time for @reboot; start its command \
    from a service";
const NO_DAY: &str =
    "this line never runs, because no such day exists; check the day and the month";

/// The error for a day such as 30 February. Cron accepts such a day, and people use it to turn a line off.
static NO_DAY_ERROR: LazyLock<Option<CalendarError>> = LazyLock::new(|| parse("0 0 30 2 *").err());

pub(super) enum Timing<'a> {
    /// The schedule has the form of `lock --schedule`, and the rest of the line follows it.
    Runs { schedule: String, rest: &'a str },
    /// The notice for a valid line that cannot run.
    Never(&'static str),
}

pub(super) fn split(line: &str) -> Result<Timing<'_>, String> {
    let (fields, rest) = split_fields(line)?;
    if fields == ["@reboot"] {
        return Ok(Timing::Never(REBOOT));
    }

    let schedule = fields.join(" ");
    match parse(&schedule) {
        Ok(_) => Ok(Timing::Runs { schedule, rest }),
        Err(error) if Some(&error) == NO_DAY_ERROR.as_ref() => Ok(Timing::Never(NO_DAY)),
        Err(error) if schedule.starts_with('@') => Err(format!(
            "{schedule:?} is not a schedule: {error}; use one of them, or five fields such as \"*/5 * * * *\" for \
             every five minutes"
        )),
        Err(error) => Err(error.to_string()),
    }
}

/// Returns whether a word such as `mon-fri` could be the last field of a schedule.
pub(super) fn is_weekday(word: &str) -> bool {
    parse(&format!("* * * * {word}")).is_ok()
}

fn split_fields(line: &str) -> Result<(Vec<&str>, &str), &'static str> {
    let is_name = line.starts_with('@');
    let mut fields = Vec::new();
    let mut rest = line;
    for _ in 0..if is_name { 1 } else { 5 } {
        let (field, after) = split_word(rest);
        fields.push(field);
        rest = after;
    }

    let (sixth, after_sixth) = split_word(rest);
    if !is_name && is_numeric_field(sixth) {
        let ("*", command) = split_word(after_sixth) else { return Err(EXTRA_FIELD) };
        fields.push(sixth);
        rest = command;
    }

    // The calendar would split a field at a no-break space, and then count six fields.
    let is_garbled = fields.iter().any(|field| field.contains(is_invisible));
    if rest.is_empty() || is_garbled || line.starts_with(char::is_alphabetic) {
        return Err(MALFORMED);
    }
    Ok((fields, rest))
}

/// Returns whether a word is a field and no program. The names of days do not count, because `mon` can be both.
fn is_numeric_field(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_digit() || "*?".contains(c))
        && word.chars().all(|c| c.is_ascii_digit() || "*?,-/#L".contains(c))
}

fn parse(schedule: &str) -> Result<Calendar, CalendarError> {
    Calendar::new(schedule, Zone::utc())
}
