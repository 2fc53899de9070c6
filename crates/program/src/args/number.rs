//! The parsers of numbers. Blanks and line breaks around a number do not count.

use std::{fmt::Display, ops::RangeInclusive, str::FromStr};

/// Returns a parser of the whole numbers in a range.
pub fn number<T>(range: RangeInclusive<T>) -> impl Fn(&str) -> Result<T, String> + Clone
where
    T: FromStr + PartialOrd + Display + Clone,
{
    move |text| {
        let (first, last) = (range.start(), range.end());
        match whole(text) {
            Some(number) if range.contains(&number) => Ok(number),
            Some(number) => Err(format!("{number} is not in {first}..={last}")),
            None => Err(format!("use a whole number from {first} to {last}")),
        }
    }
}

/// Parses a whole number: `1000`, `1_000` or `1,000`.
pub fn whole<T: FromStr>(text: &str) -> Option<T> {
    let text = text.trim();

    // 1,5 and 0,500 are fractions, and 1,2,3 is a list.
    let is_grouped =
        !text.starts_with(['0', ',']) && text.split(',').skip(1).all(|it| it.len() == 3);
    let separators: &[char] = if is_grouped { &['_', ','] } else { &['_'] };
    text.replace(separators, "").parse().ok()
}

/// Parses a number with a decimal point or a decimal comma.
pub fn decimal(text: &str) -> Option<f64> {
    let text = text.trim().replace('_', "");
    match text.split_once(',') {
        // 1,000 is a thousand to some people, and one to others.
        Some((whole, part)) if part.len() != 3 || whole == "0" => {
            format!("{whole}.{part}").parse().ok()
        }
        _ => text.parse().ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_numbers_are_parsed() {
        let parse = number::<u16>(1..=2000);

        for text in ["1000", "+1000", "01000", "1_000", "1,000", " 1000\r\n"] {
            assert_eq!(parse(text), Ok(1000), "{text:?}");
        }
        assert_eq!(parse("2,001").unwrap_err(), "2001 is not in 1..=2000");
        for text in
            ["", "_", "-1", "99999", "1,5", "0,500", ",500", "1,2,3", "1.000", "1 000", "1e3", "1k"]
        {
            assert_eq!(parse(text).unwrap_err(), "use a whole number from 1 to 2000", "{text:?}");
        }
    }
}
