//! Fuzz tests of the times that flags and settings accept.

use super::{duration, lease, period, time};
use roundelay_client::api::PERIODS;
use roundelay_fuzz::check;
use std::time::Duration;

/// The longest time that a flag accepts.
const DURATION_MAX: Duration = Duration::from_hours(30 * 24);

#[test]
fn fuzz_parts_of_a_time_add_up() {
    let units = [
        ("w", 604_800_000),
        ("d", 86_400_000),
        ("h", 3_600_000),
        ("min", 60_000),
        ("s", 1000),
        ("ms", 1),
    ];
    check(2_000, |random| {
        let mut text = String::new();
        let mut sum = Duration::ZERO;
        for (unit, unit_ms) in units {
            if random.below(3) == 0 {
                let count = random.below(100) as u32;
                let blank = random.pick(&["", " "]);
                text = format!("{text}{count}{blank}{unit}{blank}");
                sum += count * Duration::from_millis(unit_ms);
            }
        }

        let is_time = !text.is_empty() && sum <= DURATION_MAX;
        // The sum is a floating-point number, so a year may be off by a few nanoseconds.
        let is_sum = |parsed: Duration| parsed.abs_diff(sum) < Duration::from_micros(1);
        assert_eq!(time(&text).ok().map(is_sum), is_time.then_some(true), "{text}");
        assert_eq!(
            period(&text).ok().map(is_sum),
            PERIODS.contains(&sum).then_some(true),
            "{text}"
        );
    });
}

#[test]
fn fuzz_accepted_times_are_in_range() {
    let pieces = [
        "0",
        "1",
        "59",
        "99999999999",
        ".",
        "-",
        "+",
        "e",
        " ",
        "\u{a0}",
        "٣",
        "ms",
        "s",
        "m",
        "h",
        "d",
        "w",
        "inf",
    ];
    check(5_000, |random| {
        let text = random.text(6, &pieces);
        if let Ok(parsed) = time(&text) {
            assert!(parsed <= DURATION_MAX && !text.contains(['-', 'e', 'f']), "{text}");
            assert_eq!(duration(&text).is_ok(), !parsed.is_zero(), "{text}");
            assert_eq!(lease(&text).is_ok(), parsed.as_secs() > 0, "{text}");
        }
        if let Ok(parsed) = period(&text) {
            assert!(PERIODS.contains(&parsed) && text.parse::<u64>().is_err(), "{text:?}");
        }
    });
}
