//! The flags that several programs share, and the parsers of their values.

#[cfg(test)]
mod fuzz;
mod security;

pub use security::{Keys, Security};

use clap::{Args, ValueEnum};
use roundelay_client::api::PERIODS;
use std::time::Duration;

/// The longest duration that a flag accepts; anything longer is a mistake.
const DURATION_MAX: Duration = Duration::from_hours(30 * 24);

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
    if text.parse::<u64>().is_ok() {
        return Err(format!("a period needs a unit, such as {text}m, {text}h or {text}d"));
    }

    match Duration::try_from_secs_f64(seconds(text)?) {
        Ok(period) if PERIODS.contains(&period) => Ok(period),
        _ => Err("a period must be between 1s and 366d".into()),
    }
}

/// Adds up the parts of a time. Units must decrease, so `1h30` and `1m30m` are invalid.
fn seconds(text: &str) -> Result<f64, String> {
    let wrong = || format!("{text:?} is not a time; write it like 500ms, 1.5s, 2m, 1h30m or 7d");
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';

    let mut rest = text.trim();
    let mut sum_ms = 0.0;
    let mut previous_unit_ms = f64::INFINITY;
    loop {
        let (number, tail) = rest.split_at(rest.find(|c| !is_numeric(c)).unwrap_or(rest.len()));
        let (unit, tail) = tail.split_at(tail.find(is_numeric).unwrap_or(tail.len()));
        let unit_ms = match unit.trim() {
            "" if previous_unit_ms.is_infinite() && tail.is_empty() => 1e3,
            "ms" => 1.0,
            "s" => 1e3,
            "m" | "min" => 60e3,
            "h" => 3600e3,
            "d" => 86_400e3,
            "w" => 604_800e3,
            _ => return Err(wrong()),
        };
        if unit_ms >= previous_unit_ms {
            return Err(wrong());
        }

        sum_ms += number.parse::<f64>().map_err(|_| wrong())? * unit_ms;
        if tail.is_empty() {
            return Ok(sum_ms / 1000.0);
        }
        rest = tail;
        previous_unit_ms = unit_ms;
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
    fn times_are_parsed() {
        assert_eq!(duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(duration("1.5s"), Ok(Duration::from_millis(1500)));
        assert_eq!(duration("1.5"), Ok(Duration::from_millis(1500)));
        assert_eq!(duration("2m"), Ok(Duration::from_mins(2)));
        assert_eq!(duration("1h"), Ok(Duration::from_hours(1)));
        for text in ["1h30m", "1h 30m", "1 h 30 min", "1.5h", "89m59s1000ms"] {
            assert_eq!(duration(text), Ok(Duration::from_mins(90)), "{text}");
        }

        assert_eq!(period("52w1d"), Ok(Duration::from_hours(365 * 24)));
        assert!(period("24").is_err());

        for text in ["1h30", "1m30m", "30m1h", "1 5ms", "31d"] {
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
