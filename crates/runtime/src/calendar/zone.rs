//! Time zones, with names that mean the same on every machine.

use super::CalendarError;
use crate::host::clock::wall_ms;
use jiff::{
    Timestamp, ZonedDateTime,
    tz::{TimeZone, TimeZoneDatabase},
};
use roundelay_core::{holds::Note, scheduler::ClockChange};
use std::{env, fs, path::Path};

/// The rules of the local time zone.
const LOCAL_FILE: &str = "/etc/localtime";
/// The files that `$TZ` can name.
const ZONES_DIR: &str = "/usr/share/zoneinfo";
const MONTH_MS: u64 = 30 * 86_400_000;

/// A time zone.
#[derive(Clone, Debug)]
pub struct Zone {
    name: Note,
    rules: TimeZone,
}

impl Zone {
    /// Finds a zone by its name, such as `Europe/Berlin` or `UTC`.
    ///
    /// # Errors
    ///
    /// If there is no such zone.
    pub fn named(name: &str) -> Result<Self, CalendarError> {
        // In a container, a mount on `/etc/localtime` follows the link, and replaces the file `Etc/UTC`.
        let bundled = || TimeZoneDatabase::bundled().get(name);
        let rules = if name.starts_with("Etc/") {
            bundled()
        } else {
            TimeZone::get(name).or_else(|_| bundled())
        };
        let rules = rules.ok().filter(|rules| !rules.is_unknown()).ok_or_else(|| unknown(name))?;
        Self::with(rules.iana_name().unwrap_or(name), rules.clone())
    }

    /// Like [`Self::named`], but also accepts rules as in `$TZ`, such as `CET-1CEST,M3.5.0,M10.5.0/3`.
    ///
    /// # Errors
    ///
    /// If the text is neither.
    pub fn new(text: &str) -> Result<Self, CalendarError> {
        Self::named(text).or_else(|error| Self::with(text, TimeZone::posix(text).or(Err(error))?))
    }

    /// Returns the zone that `date` uses: that of `$TZ`, or else that of the machine, or else UTC.
    ///
    /// # Errors
    ///
    /// If the zone is set, but invalid.
    pub fn local() -> Result<Self, CalendarError> {
        let variable = env::var("TZ").ok();
        let setting = variable.as_deref().map_or(LOCAL_FILE, |text| text.trim_start_matches(':'));
        let file = fs::read(Path::new(ZONES_DIR).join(setting)).unwrap_or_default();

        let system = TimeZone::try_system().ok();
        let name = system.as_ref().and_then(TimeZone::iana_name);
        if let Some(name) = name.filter(|name| !contradicts(&file, name)) {
            return Self::named(name);
        }
        if setting.is_empty() || setting == LOCAL_FILE && !Path::new(LOCAL_FILE).exists() {
            return Ok(Self::utc());
        }

        // A copied or mounted file has no name, but ends with a line that has its current rules.
        let file = String::from_utf8_lossy(&file);
        Self::new(file.lines().next_back().unwrap_or(setting)).map_err(|_| unknown(setting))
    }

    /// Returns UTC.
    pub fn utc() -> Self {
        Self::with("UTC", TimeZone::UTC).expect("a short name")
    }

    /// Returns the name, which [`Self::new`] accepts.
    pub fn name(&self) -> &Note {
        &self.name
    }

    /// Formats a time in milliseconds since 1970, such as `Mon 2026-12-28 02:00:00 CET`.
    pub fn format(&self, time_ms: u64) -> String {
        match self.at(time_ms) {
            Some(time) => time.strftime("%a %Y-%m-%d %H:%M:%S %Z").to_string(),
            None => format!("{time_ms} ms after 1970"),
        }
    }

    /// Formats a time for programs, such as `2026-12-28T02:00:00+01:00`. Returns None for an absurd time.
    pub fn rfc3339(&self, time_ms: u64) -> Option<String> {
        Some(self.at(time_ms)?.strftime("%Y-%m-%dT%H:%M:%S%:z").to_string())
    }

    /// Returns the last change of the clocks up to this time, if they have jumped forward.
    pub fn last_jump(&self, time_ms: u64) -> Option<ClockChange> {
        let change = self.rules.preceding(timestamp(time_ms.checked_add(1)?)?).next()?;
        let change_ms = u64::try_from(change.timestamp().as_millisecond()).ok()?;

        let before = self.rules.to_offset(timestamp(change_ms.checked_sub(1)?)?);
        let skipped = u64::try_from(change.offset().seconds() - before.seconds()).ok()?;
        Some(ClockChange::new(change_ms, skipped * 1000))
    }

    /// Returns whether the clocks of both zones show the same time in each of the next twelve months.
    pub fn agrees_with(&self, other: &Self, now_ms: u64) -> bool {
        agree(&self.rules, &other.rules, now_ms)
    }

    /// Returns the second that contains a time.
    pub(super) fn at(&self, time_ms: u64) -> Option<ZonedDateTime> {
        Some(timestamp(time_ms - time_ms % 1000)?.to_zoned_datetime(self.rules.clone()))
    }

    fn with(name: &str, rules: TimeZone) -> Result<Self, CalendarError> {
        Ok(Self { name: name.parse().map_err(|_| unknown(name))?, rules })
    }
}

/// Returns whether the file of a zone has other rules than its name stands for on other machines.
fn contradicts(file: &[u8], name: &str) -> bool {
    let zones = TimeZone::tzif(name, file).ok().zip(TimeZoneDatabase::bundled().get(name).ok());
    zones.is_some_and(|(own, usual)| !agree(&own, &usual, wall_ms()))
}

fn agree(one: &TimeZone, other: &TimeZone, now_ms: u64) -> bool {
    let mut times = (0..12).filter_map(|month| timestamp(now_ms.checked_add(month * MONTH_MS)?));
    times.all(|time| one.to_offset(time) == other.to_offset(time))
}

fn timestamp(time_ms: u64) -> Option<Timestamp> {
    Timestamp::from_millisecond(time_ms.try_into().ok()?).ok()
}

fn unknown(name: &str) -> CalendarError {
    CalendarError(format!("{name:?} is not a time zone; use a name such as Europe/Berlin or UTC"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_of_another_zone_contradicts_its_name() {
        // A TZif file without transitions: its header, one offset, and four bytes for its abbreviation.
        let numbers = [0, 0, 0, 0, 1, 4, 9 * 3600].map(u32::to_be_bytes).concat();
        let tokyo = [&b"TZif"[..], &[0; 16], &numbers, b"\0\0JST\0"].concat();

        assert!(contradicts(&tokyo, "Etc/UTC"));
        assert!(!contradicts(&tokyo, "Asia/Tokyo") && !contradicts(&[], "Etc/UTC"));
    }
}
