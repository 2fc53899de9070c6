//! The jobs of a file with their calendars on this machine.

use super::table::{Job, Remark, Table};
use roundelay::{
    calendar::{Calendar, Zone},
    host::clock::wall_ms,
};
use roundelay_client::api::{jobs::default_zone, v1::job::Origin};
use roundelay_program::output::escape;
use std::{iter, path::Path};

/// The number of times that `--check` prints for each job.
const SHOWN_TIMES: usize = 3;

/// A file without errors.
pub(super) struct Crontab {
    pub(super) entries: Vec<Entry>,
    pub(super) notices: Vec<Remark>,
}

pub(super) struct Entry {
    /// The number of its line.
    pub(super) number: usize,
    pub(super) job: Job,
    /// The schedule in the zone of the file or the machine. The job may have another one.
    pub(super) calendar: Calendar,
    pub(super) origin: Origin,
}

impl Crontab {
    /// Reads a file, and returns its jobs or all its errors.
    pub(super) fn read(path: &Path) -> Result<Self, Vec<Remark>> {
        let Table { jobs, mut notices } = Table::read(path)?;
        let default = default_zone();
        let now_ms = wall_ms();

        let mut entries = Vec::with_capacity(jobs.len());
        for (number, job) in jobs {
            let entry = Entry::new(number, job, &default);
            let entry = entry.map_err(|error| vec![Remark::at(number, error)])?;

            let warning = entry.calendar.crontab_warning(now_ms);
            notices.extend(warning.map(|warning| Remark::at(number, warning)));
            entries.push(entry);
        }

        notices.sort_by_key(|notice| notice.line);
        Ok(Self { entries, notices })
    }

    /// Lists each job with its next times.
    pub(super) fn describe(&self, now_ms: u64) -> String {
        let lines = self.entries.iter().flat_map(|entry| entry.describe(now_ms));
        lines.map(|line| escape(&line) + "\n").collect()
    }
}

impl Entry {
    /// `default` is the zone for a line that names none.
    pub(super) fn new(
        number: usize,
        job: Job,
        default: &Result<(Zone, Origin), String>,
    ) -> Result<Self, String> {
        let (zone, origin) = match &job.timezone {
            Some(name) => (Zone::named(name).map_err(|error| error.to_string())?, Origin::Caller),
            None => default.clone()?,
        };

        let calendar = Calendar::new(&job.schedule, zone).map_err(|error| error.to_string())?;
        Ok(Self { number, job, calendar, origin })
    }

    fn describe(&self, now_ms: u64) -> Vec<String> {
        let Self { number, job, calendar, .. } = self;
        let mut lines = vec![format!("{} (line {number}): {}", job.name, job.command)];

        let times = iter::successors(calendar.next_after(now_ms), |it| calendar.next_after(*it));
        for time_ms in times.take(SHOWN_TIMES) {
            lines.push(format!("  {}", calendar.zone().format(time_ms)));
        }
        lines
    }
}
