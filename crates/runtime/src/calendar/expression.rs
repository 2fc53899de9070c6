//! Parses cron expressions as crontab(5) reads them, and says which field is wrong.

use croner::{
    Cron,
    parser::{CronParser, FixedTimeRule, Year},
};
use roundelay_core::holds::{NOTE_BYTES_MAX, Note};

/// The fields with their values. The first one is optional.
const FIELDS: [(&str, &str); 6] = [
    ("second", "0 to 59"),
    ("minute", "0 to 59"),
    ("hour", "0 to 23"),
    ("day of the month", "1 to 31"),
    ("month", "1 to 12 or jan to dec"),
    ("day of the week", "0 to 7 or sun to sat"),
];

const DAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

/// The steps of each field start again in the next larger unit. This lists that unit, its length, and the largest harmless step.
const CYCLES: [(&str, u32, u32); 6] = [
    ("minute", 60, 30),
    ("hour", 60, 30),
    ("day", 24, 12),
    ("month", 31, 6),
    ("year", 12, 6),
    ("week", 7, 3),
];

/// Returns the expression with single spaces, and its meaning.
pub(super) fn parse(expression: &str) -> Result<(Note, Cron), String> {
    let fields: Vec<&str> = expression.split_whitespace().collect();
    let is_name = matches!(fields[..], [name] if name.starts_with('@'));
    if !is_name && !(5..=6).contains(&fields.len()) {
        return Err(format!(
            "a schedule has 5 fields (minute, hour, day of the month, month, day of the week), but this one has {}; \
             quote it, as in '0 2 * * 1-5'",
            fields.len()
        ));
    }

    let text = fields.join(" ").parse().map_err(|_| {
        format!("a schedule has at most {NOTE_BYTES_MAX} bytes, and no control characters")
    })?;
    match to_cron(&fields) {
        Some(cron) => Ok((text, cron)),
        None if is_name => {
            Err("the names are @hourly, @daily, @weekly, @monthly and @yearly".into())
        }
        None => Err(explain(&fields)),
    }
}

/// Whether the author of an expression has a use for a field of seconds.
#[derive(Clone, Copy)]
pub(super) enum Seconds {
    Unlikely,
    Possible,
    Meant,
}

/// Says how a valid expression differs from what it seems to mean.
pub(super) fn pitfall(expression: &str, seconds: Seconds) -> Option<String> {
    let fields: Vec<&str> = expression.split(' ').collect();
    let is_number = |field: &str| field.parse::<u32>().is_ok();
    let is_doubtful = |second: &str| match seconds {
        Seconds::Unlikely => true,
        Seconds::Possible => is_number(second),
        Seconds::Meant => false,
    };

    for (field, (unit, whole, harmless)) in fields.iter().rev().zip(CYCLES.into_iter().rev()) {
        let step = field.split_once('/').and_then(|(_, step)| step.parse::<u32>().ok());
        if step.is_some_and(|step| step > harmless && step != whole) {
            return Some(format!(
                "starts counting {field} again in each {unit}; list the values, or use a period"
            ));
        }
    }

    match fields[..] {
        [second, _, _, _, _, _] if is_doubtful(second) && to_cron(&fields[..5]).is_some() => {
            Some("has six fields, so the first one is the second; a crontab line has five".into())
        }
        ["*", hour, _, _, _] if is_number(hour) || hour.starts_with("*/") && hour != "*/1" => {
            Some("has every minute of its hours; write 0 for one run, or 0-59 for all".into())
        }
        _ => None,
    }
}

fn to_cron(fields: &[&str]) -> Option<Cron> {
    let shorten = |text: String, name: &str| text.replace(name, &name[..3]);
    let text = DAYS.into_iter().chain(MONTHS).fold(fields.join(" ").to_lowercase(), shorten);

    // Cron looks only at the first character of a field. A day matches either of its fields, unless one has a star.
    let has_star = |pair: [&str; 2]| pair.iter().any(|field| field.starts_with('*'));
    let (follows_clock, needs_both_days) = match *fields {
        [.., minute, hour, day, _, weekday] => (has_star([minute, hour]), has_star([day, weekday])),
        _ => (text == "@hourly", false),
    };

    // With `SingleValue`, no expression that has such a star counts as a fixed time.
    let summer_time = if follows_clock { FixedTimeRule::SingleValue } else { FixedTimeRule::All };
    let parser = CronParser::builder()
        .year(Year::Disallowed)
        .sloppy_ranges(true)
        .dom_and_dow(needs_both_days)
        .fixed_time_rule(summer_time);
    parser.build().parse(&text).ok()
}

/// Finds the field that is invalid on its own.
fn explain(fields: &[&str]) -> String {
    let is_invalid = |at: &usize| {
        let mut alone = vec!["*"; fields.len()];
        alone[*at] = fields[*at];
        to_cron(&alone).is_none()
    };
    let Some(at) = (0..fields.len()).find(is_invalid) else {
        return "the fields do not fit together; see `man 5 crontab`".into();
    };

    let (name, values) = FIELDS[at + FIELDS.len() - fields.len()];
    let field = fields[at];
    format!("{field:?} is not a valid {name}; use {values}, or a form such as *, 1-5, 1,3 or */2")
}
