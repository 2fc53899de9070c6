//! The request of a job's caller, and the time zone that applies to it (J25).

use roundelay::{
    LockName,
    calendar::{Calendar, Zone},
    jobs::{Job, Request, Timing},
};
use roundelay_client::api::{
    jobs,
    v1::{self, job::Origin},
};
use std::{
    mem,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// The job in a call.
pub(crate) struct JobRequest {
    /// The request as its caller has made it.
    pub(crate) own: Request,
    /// See `Job.command_hash` in `client.proto`.
    pub(super) command_hash: u64,
    origin: Origin,
    /// The request in the zone of the job, if that is another one.
    adopted: Mutex<Option<Request>>,
}

impl JobRequest {
    /// Validates a call that has its machine and time. Fills in its zone, and removes what must not leave this machine.
    pub(super) fn new(job: &mut v1::Job, lock: &LockName) -> Result<Self, String> {
        if job.timezone.is_empty() {
            job.timezone = Zone::local().map_or_default(|zone| zone.name().to_string());
            job.timezone_origin = Origin::Machine.into();
        }

        if job.timezone_origin() == Origin::Variable && !job.schedule.is_empty() {
            Zone::new(&job.timezone).map_err(|error| format!("cannot use CRON_TZ: {error}"))?;
        }

        Ok(Self {
            own: jobs::request(job, lock)?,
            command_hash: mem::take(&mut job.command_hash),
            origin: job.timezone_origin(),
            adopted: Mutex::default(),
        })
    }

    /// Returns the request in the zone that applies, as far as that is known.
    pub(crate) fn current(&self) -> Request {
        self.adopted().clone().unwrap_or_else(|| self.own.clone())
    }

    /// Returns whether the zone of the job would replace that of the caller.
    pub(super) fn follows_job(&self) -> bool {
        self.origin.yields_to_job() && self.own.schedule().is_some()
    }

    /// Adopts the zone of the job, unless the caller has chosen one. Returns a warning if that changes the time of day.
    pub(super) fn follow(&self, job: Option<&Job>) -> Option<String> {
        let name = job.filter(|_| self.follows_job())?.zone()?;
        if self.current().schedule()?.zone == name {
            return None;
        }

        let zone = Zone::new(name.as_str()).ok()?;
        let own_zone = Zone::new(self.own.schedule()?.zone.as_str()).ok()?;
        let is_alike = zone.agrees_with(&own_zone, self.own.call.time_ms);
        let adopted = in_zone(&self.own, zone)?;
        *self.adopted() = Some(adopted);

        (!is_alike).then(|| {
            format!(
                "the job {} has the time zone {name}, which this call uses instead of {}; to choose one, name it on \
                 every machine",
                self.own.job,
                own_zone.name()
            )
        })
    }

    /// Names the zone that applies, and says where it comes from. `option` is the caller's way to choose one.
    pub(super) fn describe_zone(&self, option: &str) -> String {
        let current = self.current();
        let zone = current.schedule().map_or("", |schedule| schedule.zone.as_str());
        let origin =
            if current.schedule() == self.own.schedule() { self.origin } else { Origin::Job };

        match origin {
            Origin::Caller => format!("the time zone {zone}, from {option}"),
            Origin::Variable => format!("the time zone {zone}, from CRON_TZ"),
            Origin::Machine => format!("the time zone {zone}, that of this machine"),
            Origin::Job => format!("the time zone {zone}, which the job already had"),
        }
    }

    fn adopted(&self) -> MutexGuard<'_, Option<Request>> {
        self.adopted.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the same call for the times that its schedule has in another zone.
fn in_zone(request: &Request, zone: Zone) -> Option<Request> {
    let Timing::Schedule { schedule, catches_up, .. } = &request.timing else { return None };
    let calendar = Calendar::new(schedule.expression.as_str(), zone).ok()?;
    let machine = request.call.machine.clone();
    let moved =
        calendar.request(request.job.clone(), machine, request.call.time_ms, *catches_up)?;

    let mut adopted = request.clone();
    adopted.call = moved.call;
    adopted.timing = moved.timing;
    Some(adopted)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::locks::jobs::health::tests::{FRIDAY, HOUR, job};

    /// A call of a daily job at noon in UTC.
    pub(crate) fn daily() -> v1::Job {
        v1::Job {
            schedule: "@daily".into(),
            timezone: "UTC".into(),
            machine: "web1".into(),
            called_ms: Some(FRIDAY + 12 * HOUR),
            ..<_>::default()
        }
    }

    fn from(zone: &str, origin: Origin) -> JobRequest {
        let mut call = v1::Job { timezone: zone.into(), timezone_origin: origin.into(), ..daily() };
        JobRequest::new(&mut call, &LockName::default_lock()).unwrap()
    }

    #[test]
    fn only_a_caller_without_a_zone_follows_the_job() {
        let in_utc = job("@daily", &[(0, Some(0))]);

        for (origin, time_ms, described) in [
            (Origin::Caller, FRIDAY - 9 * HOUR, "Asia/Tokyo, from --timezone"),
            (Origin::Variable, FRIDAY - 9 * HOUR, "Asia/Tokyo, from CRON_TZ"),
            (Origin::Machine, FRIDAY, "UTC, which the job already had"),
        ] {
            let request = from("Asia/Tokyo", origin);
            assert_eq!(request.follow(Some(&in_utc)).is_some(), origin == Origin::Machine);
            assert_eq!(request.follow(Some(&in_utc)), None, "one warning is enough");

            assert_eq!(request.current().scheduled_ms(), Some(time_ms));
            assert_eq!(request.describe_zone("--timezone"), format!("the time zone {described}"));
        }
    }

    #[test]
    fn another_name_for_the_same_zone_needs_no_warning() {
        let request = from("Etc/GMT", Origin::Machine);

        assert_eq!(request.follow(Some(&job("@daily", &[(0, Some(0))]))), None);
        assert_eq!(request.current().schedule().unwrap().zone.as_str(), "UTC");
    }

    #[test]
    fn wrong_zone_names_its_variable() {
        let timezone_origin = Origin::Variable.into();
        let mut call = v1::Job { timezone: "Mars".into(), timezone_origin, ..daily() };

        let error = JobRequest::new(&mut call, &LockName::default_lock()).err().unwrap();
        assert!(error.starts_with("cannot use CRON_TZ: "), "{error}");
    }

    #[test]
    fn hash_of_the_command_is_not_passed_on() {
        let mut call = v1::Job { command_hash: 7, ..daily() };
        let request = JobRequest::new(&mut call, &LockName::default_lock()).unwrap();
        assert_eq!((request.command_hash, call.command_hash), (7, 0));
    }
}
