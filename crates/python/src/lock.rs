//! The request for a lock, from its call to its release.

use crate::{
    answers::{self, Run},
    locked,
    process::{Local, Origin},
    task::News,
};
use pyo3::prelude::*;
use roundelay_client::{
    Guard,
    api::{jobs::zone_of_variable, v1},
    binding, boot,
    fault::{CallError, CallResult},
};
use std::{
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};
use tokio::sync::oneshot;

/// The options of a lock, as attributes of a Python object. Times are in seconds.
#[derive(FromPyObject)]
pub(crate) struct Options {
    name: String,
    #[pyo3(from_py_with = PyAnyMethods::is_truthy)]
    shared: bool,
    permits: Option<u32>,
    ttl: Option<f64>,
    note: Option<String>,
    grace: Option<f64>,
    every: Option<f64>,
    schedule: Option<String>,
    timezone: Option<String>,
    job: Option<String>,
    attempts: Option<u32>,
    #[pyo3(from_py_with = PyAnyMethods::is_truthy)]
    now: bool,
    max_delay: Option<f64>,
    retry_delay: Option<f64>,
}

/// Withdraws its request or releases its lock when it is dropped.
#[pyclass(frozen, module = "roundelay._native")]
pub(crate) struct Request(Local<Shared>);

struct Shared {
    grant: Arc<OnceLock<Grant>>,
    /// Takes the exit code of a job.
    end: Mutex<Option<oneshot::Sender<Option<u8>>>>,
}

type Grant = (v1::Granted, Option<v1::Due>, Arc<binding::Status>);
/// The run before this one, the time that this one counts for, and its number.
type Due = (Option<Run>, Option<u64>, u32);

/// Says whether a lock is held. A copy, as in another process, learns of no further renewal.
#[pyclass(frozen, module = "roundelay._native")]
pub(crate) struct Status {
    status: Arc<binding::Status>,
    origin: Origin,
}

impl Options {
    pub(crate) fn into_request(self) -> CallResult<v1::LockRequest> {
        let name = self.job.unwrap_or_default();
        let job = if self.now {
            Some(v1::Job { name, now: true, ..<_>::default() })
        } else if self.every.is_some() || self.schedule.is_some() {
            Some(with_zone(v1::Job {
                name,
                every_ms: self.every.map_or(0, millis),
                schedule: self.schedule.unwrap_or_default(),
                timezone: self.timezone.unwrap_or_default(),
                attempts: self.attempts.unwrap_or_default(),
                max_delay_ms: self.max_delay.map(millis),
                retry_delay_ms: self.retry_delay.map_or(0, millis),
                ..<_>::default()
            })?)
        } else {
            None
        };

        Ok(v1::LockRequest {
            lock: self.name,
            shared: self.shared,
            permits: self.permits.unwrap_or_default(),
            ttl_ms: self.ttl.map_or(0, millis),
            grace_ms: self.grace.map_or(0, millis),
            note: self.note.unwrap_or_default(),
            job,
            ..<_>::default()
        })
    }
}

impl Request {
    /// Returns the handle, and the call. That ends with the reason if the agent has not confirmed the release.
    pub(crate) fn new(
        requesting: impl Future<Output = CallResult<Guard>>,
        news: Arc<News>,
    ) -> (Self, impl Future<Output = CallResult<Option<String>>>) {
        let grant = Arc::new(OnceLock::new());
        let (end, mut ended) = oneshot::channel();
        let request =
            Self(Local::new(Shared { grant: Arc::clone(&grant), end: Mutex::new(Some(end)) }));

        let call = async move {
            let guard = tokio::select! {
                biased;
                guard = requesting => guard?,
                _ = &mut ended => return Ok(None),
            };
            let (.., status) = grant.get_or_init(|| guard.parts());
            news.announce();

            let exit_code = tokio::select! {
                biased;
                exit_code = &mut ended => exit_code,
                _ = status.lost() => {
                    news.announce();
                    ended.await
                }
            };
            let released = guard.end(exit_code.ok().flatten()).await;
            Ok(released.unwrap_or_else(|lost| Some(lost.to_string())))
        };
        (request, call)
    }
}

#[pymethods]
impl Request {
    fn is_granted(&self) -> PyResult<bool> {
        Ok(self.0.get()?.grant.get().is_some())
    }

    /// Returns the agent, the fencing token, the permit, the run of a job, and the status.
    #[expect(clippy::type_complexity, reason = "Python takes the tuple apart at once")]
    fn grant(&self) -> PyResult<Option<(u64, u64, Option<u32>, Option<Due>, Status)>> {
        Ok(self.0.get()?.grant.get().cloned().map(|(granted, due, status)| {
            let due = due.map(|it| (it.previous.map(answers::run), it.scheduled_ms, it.attempt));
            let status = Status { status, origin: Origin::this_process() };
            (granted.agent, granted.fence, granted.slot, due, status)
        }))
    }

    /// Withdraws the request, or begins the release. Only the first call counts.
    fn end(&self, exit_code: Option<u8>) {
        if let Some(end) = self.0.own().and_then(|shared| locked(&shared.end).take()) {
            let _ = end.send(exit_code);
        }
    }
}

#[pymethods]
impl Status {
    #[new]
    fn new(stop_at_ns: u64, loss: Option<String>) -> Self {
        let status = Arc::new(binding::Status::new(Duration::from_nanos(stop_at_ns), loss));
        Self { status, origin: Origin::this_process() }
    }

    fn __getnewargs__(&self) -> (u64, Option<&str>) {
        (boot::nanos(self.status.stop_at()), self.status.peek())
    }

    /// Whether the deadline has come, but the lock does not count as lost yet.
    fn is_overdue(&self) -> bool {
        self.status.is_overdue()
    }

    /// Returns the reason if the lock is lost.
    fn check(&self) -> Option<&str> {
        if self.origin.is_inherited() { self.status.peek() } else { self.status.check() }
    }

    fn begin_stop(&self) {
        if !self.origin.is_inherited() {
            self.status.begin_stop();
        }
    }
}

/// Adds the zone of `$CRON_TZ`. Without any, the agent uses that of the job, or else its own.
fn with_zone(mut job: v1::Job) -> CallResult<v1::Job> {
    match zone_of_variable() {
        _ if !job.timezone.is_empty() => {}
        Ok(Some(zone)) => {
            job.timezone = zone.name().to_string();
            job.timezone_origin = v1::job::Origin::Variable.into();
        }
        Err(reason) if !job.schedule.is_empty() => return Err(CallError::misconfigured(reason)),
        Ok(None) | Err(_) => {}
    }
    Ok(job)
}

#[expect(clippy::cast_sign_loss, reason = "Python has checked the range")]
fn millis(seconds: f64) -> u64 {
    (seconds * 1e3).ceil() as u64
}
