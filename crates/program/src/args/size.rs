//! The parser of sizes.

use super::decimal;

/// Parses a size like `500MB` or `1.5GiB`. It needs a unit, because `10` is more likely a mistake than ten bytes.
///
/// A single letter is a binary unit, as for systemd and Docker.
#[expect(clippy::cast_sign_loss, reason = "the number has no sign")]
pub fn size(text: &str) -> Result<u64, String> {
    let wrong = || format!("{text:?} is not a size; write it with a unit, like 500MB or 20GiB");
    let trimmed = text.trim();
    let is_numeric = |c: char| c.is_ascii_digit() || matches!(c, '.' | ',' | '_');

    let (number, unit) =
        trimmed.split_at(trimmed.find(|c| !is_numeric(c)).unwrap_or(trimmed.len()));
    let number = decimal(number).ok_or_else(wrong)?;
    if number == 0.0 && unit.is_empty() {
        return Ok(0);
    }

    let bytes = number * unit_bytes(&unit.trim().to_ascii_lowercase()).ok_or_else(wrong)?;
    Ok(bytes as u64)
}

fn unit_bytes(unit: &str) -> Option<f64> {
    if unit == "b" {
        return Some(1.0);
    }

    let (prefix, rest) = unit.split_at_checked(1)?;
    let (power, _) = (1..).zip(["k", "m", "g", "t"]).find(|(_, known)| *known == prefix)?;
    match rest {
        "" | "i" | "ib" => Some(1024_f64.powi(power)),
        "b" => Some(1000_f64.powi(power)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_need_a_unit() {
        for text in ["1GiB", "1 gib", "1G", "1Gi", "1024MiB", " 1073741824B\n"] {
            assert_eq!(size(text), Ok(1 << 30), "{text:?}");
        }
        assert_eq!(["0", "500MB", "1.5kB"].map(size), [Ok(0), Ok(500_000_000), Ok(1500)]);

        for text in ["", "10", "GiB", "-1G", "1Gbit", "1,000MB", "1G1M", "1é", "50%"] {
            assert!(size(text).unwrap_err().contains("is not a size"), "{text:?}");
        }
    }
}
