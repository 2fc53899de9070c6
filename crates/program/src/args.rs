//! The flags that several programs share, and the parsers of their values.

#[cfg(test)]
mod fuzz;
mod number;
mod path;
mod security;
mod size;

pub use number::{decimal, number, whole};
pub use path::{QUOTED, check_path, path, state_dir_variable};
pub use security::{Keys, Security};
pub use size::size;

use clap::{Arg, Args, ValueEnum};
use roundelay_client::api::PERIODS;
use std::{env, time::Duration};

/// The longest duration that a flag accepts; anything longer is a mistake.
const DURATION_MAX: Duration = Duration::from_hours(30 * 24);

const AGE_MAX: Duration = Duration::from_hours(36_500 * 24);
const LEASE_MIN: Duration = Duration::from_secs(1);

/// How to print.
#[derive(Clone, Copy, Debug, Args)]
pub struct OutputArgs {
    /// Print text for people, or only JSON on stdout, one object per line
    #[arg(long = "output", value_enum, default_value_t = Format::Human)]
    pub format: Format,
}

/// The format of the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    // Lines for people.
    Human,
    // One object per line.
    Json,
}

/// Applies the rules that all arguments share, and that clap has no global setting for.
pub fn lenient(mut arg: Arg) -> Arg {
    if !arg.get_action().takes_values() {
        return arg;
    }

    // An empty variable counts as not set.
    if arg.get_env().and_then(env::var_os).is_some_and(|value| value.is_empty()) {
        arg = arg.env(None);
    }
    // The parser of the flag then explains `--timeout -1`. But `subscribe -1` hardly names a topic.
    if !arg.is_positional() {
        arg = arg.allow_negative_numbers(true);
    }
    arg.ignore_case(true)
}

/// Parses a time like `500ms`, `1.5s` or `1h30m`. The default unit is seconds, as for sleep(1).
pub fn duration(text: &str) -> Result<Duration, String> {
    match time(text)? {
        Duration::ZERO => Err("the time must be longer than 0".into()),
        duration => Ok(duration),
    }
}

/// Like [`duration`], but zero is valid, too.
pub fn time(text: &str) -> Result<Duration, String> {
    match Duration::try_from_secs_f64(seconds(text)?) {
        Ok(time) if time <= DURATION_MAX => Ok(time),
        _ => Err(format!("{text} is too long; the maximum is 720h (30 days)")),
    }
}

/// Parses the period of a job.
pub fn period(text: &str) -> Result<Duration, String> {
    if let Some(count) = whole::<u64>(text) {
        return Err(format!("a period needs a unit, such as {count}m, {count}h or {count}d"));
    }

    match Duration::try_from_secs_f64(seconds(text)?) {
        Ok(period) if PERIODS.contains(&period) => Ok(period),
        _ => Err("a period must be between 1s and 366d".into()),
    }
}

/// Parses the age after which something is deleted. It needs a unit, because a mistake cannot be undone.
pub fn age(text: &str) -> Result<Duration, String> {
    if decimal(text).is_some() {
        return Err("an age needs a unit, such as 12h or 7d".into());
    }

    match Duration::try_from_secs_f64(seconds(text)?) {
        Ok(age) if (Duration::from_secs(1)..=AGE_MAX).contains(&age) => Ok(age),
        _ => Err("an age must be between 1s and 36500d".into()),
    }
}

/// Adds up the parts of a time. Units must decrease, so `1h30` and `1m30m` are invalid.
fn seconds(text: &str) -> Result<f64, String> {
    let wrong = || format!("{text:?} is not a time; write it like 500ms, 1.5s, 2m, 1h30m or 7d");
    let is_numeric = |c: char| c.is_ascii_digit() || matches!(c, '.' | ',' | '_');

    let mut rest = text.trim().trim_start_matches('+');
    let mut sum_ms = 0.0;
    let mut previous_unit_ms = f64::INFINITY;
    loop {
        let (number, tail) = rest.split_at(rest.find(|c| !is_numeric(c)).unwrap_or(rest.len()));
        let (unit, tail) = tail.split_at(tail.find(is_numeric).unwrap_or(tail.len()));
        let unit_ms = match unit.trim() {
            "" if previous_unit_ms.is_infinite() && tail.is_empty() => 1e3,
            unit => unit_ms(unit).ok_or_else(wrong)?,
        };
        if unit_ms >= previous_unit_ms || tail.starts_with(',') {
            return Err(wrong());
        }

        sum_ms += decimal(number).ok_or_else(wrong)? * unit_ms;
        if tail.is_empty() {
            return Ok(sum_ms / 1000.0);
        }
        rest = tail;
        previous_unit_ms = unit_ms;
    }
}

/// The length of a unit of time in milliseconds.
fn unit_ms(unit: &str) -> Option<f64> {
    Some(match unit.to_ascii_lowercase().as_str() {
        // This is a month to systemd.
        _ if unit == "M" => return None,
        "ms" | "msec" | "millisecond" | "milliseconds" => 1.0,
        "s" | "sec" | "secs" | "second" | "seconds" => 1e3,
        "m" | "min" | "mins" | "minute" | "minutes" => 60e3,
        "h" | "hr" | "hrs" | "hour" | "hours" => 3600e3,
        "d" | "day" | "days" => 86_400e3,
        "w" | "week" | "weeks" => 604_800e3,
        _ => return None,
    })
}

/// Parses one item of a list whose items are separated by commas.
pub fn item(text: &str) -> Result<String, String> {
    match text.trim() {
        // It usually comes from a variable that is not set, so the list is incomplete.
        "" => Err("an item of the list is empty; add it, or remove the extra comma".into()),
        item => Ok(item.into()),
    }
}

/// Parses the lease of a group.
pub fn lease(text: &str) -> Result<Duration, String> {
    let lease = duration(text)?;
    if lease < LEASE_MIN {
        return Err(
            "a lease must be at least 1s, so that a short pause does not cost the holder its lock"
                .into(),
        );
    }
    Ok(lease)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_needs_a_unit_and_can_be_long() {
        assert_eq!(age("400d"), Ok(Duration::from_hours(400 * 24)));
        assert!(["7", "0s", "1M", "-1d", "", "99999d"].iter().all(|text| age(text).is_err()));
    }

    #[test]
    fn times_are_parsed() {
        assert_eq!(duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(duration("1.5s"), Ok(Duration::from_millis(1500)));
        assert_eq!(duration("1.5"), Ok(Duration::from_millis(1500)));
        assert_eq!(duration("2m"), Ok(Duration::from_mins(2)));
        assert_eq!(duration("1h"), Ok(Duration::from_hours(1)));
        for text in ["1h30m", "1h 30m", "1 h 30 min", "1.5h", "89m59s1000ms"] {
            assert_eq!(duration(text), Ok(Duration::from_mins(90)), "{text}");
        }
        for text in ["1,5h", "1.5H", "+90m", "5_400", "1 hour 30 Minutes", " 5400sec\r"] {
            assert_eq!(duration(text), Ok(Duration::from_mins(90)), "{text}");
        }

        assert_eq!(period("52w1d"), Ok(Duration::from_hours(365 * 24)));
        assert!(period("24").is_err() && period("24\r").is_err());

        for text in ["1h30", "1m30m", "30m1h", "1 5ms", "31d", "1M", "1,000ms", "1m,30s"] {
            assert!(duration(text).is_err(), "{text}");
        }
        for text in ["", ".", "s", "1x", "-1s", "1..2s", "0s", "1e9h", "99999999999h", "NaNs"] {
            assert!(duration(text).is_err(), "{text}");
        }
    }

    #[test]
    fn short_leases_are_refused() {
        assert_eq!(lease("1s"), Ok(Duration::from_secs(1)));
        for text in ["999ms", "0s", "soon", "1000h"] {
            assert!(lease(text).is_err(), "{text}");
        }
    }
}
