//! Assertions about the result of a benchmark, as given by a flag.

use serde_json::{Map, Value};
use std::str::FromStr;

/// A bound on one field of a result, like `p50<40us`.
#[derive(Clone, Debug)]
pub struct Assertion {
    text: String,
    field: String,
    below: bool,
    bound: f64,
}

impl FromStr for Assertion {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid =
            || format!("{text:?} is not an assertion; write it like p50<40us or rate>100000");
        let at = text.find(['<', '>']).ok_or_else(invalid)?;
        let field = text[..at].trim();
        let bound = text[at + 1..].trim();
        let mut units = [("us", 1.0), ("ms", 1e3), ("s", 1e6)].into_iter();
        let scaled = units.find_map(|(unit, scale)| Some((bound.strip_suffix(unit)?, scale)));
        let (number, scale) = scaled.unwrap_or((bound, 1.0));
        let bound = number.parse::<f64>().map_err(|_| invalid())? * scale;
        if field.is_empty() || !bound.is_finite() {
            return Err(invalid());
        }
        let below = text.as_bytes()[at] == b'<';
        Ok(Self { text: text.into(), field: field.into(), below, bound })
    }
}

impl Assertion {
    /// Checks the assertion. Times are in microseconds. The suffix `us` of a field may be left out,
    /// and so may the `_min` of the slowest member.
    pub(super) fn check(&self, result: &Map<String, Value>) -> Result<(), String> {
        let named = ["", "us", "_us", "_min"].map(|suffix| format!("{}{suffix}", self.field));
        let value = named.iter().find_map(|name| result.get(name)?.as_f64());
        match value {
            None => Err(format!("{}: the result has no field {}", self.text, self.field)),
            Some(value) if self.below && value < self.bound => Ok(()),
            Some(value) if !self.below && value > self.bound => Ok(()),
            Some(value) => Err(format!("{} does not hold: the value is {value}", self.text)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assertions_are_parsed() {
        let result = serde_json::from_str(r#"{"p50us": 35.5, "rate": 1000.0}"#).unwrap();
        let check = |text: &str| text.parse::<Assertion>().unwrap().check(&result);
        assert_eq!(check("p50<40us"), Ok(()));
        assert_eq!(check("p50 < 0.04ms"), Ok(()));
        assert_eq!(check("rate>999"), Ok(()));
        assert!(check("p50<35us").unwrap_err().contains("35.5"));
        assert!(check("rate>1000").is_err() && check("rate<1000").is_err());
        assert!(check("p51<1us").unwrap_err().contains("no field"));
        for text in ["", "p50", "p50<", "<4", "p50<x", "p50<inf"] {
            assert!(text.parse::<Assertion>().is_err(), "{text}");
        }
    }
}
