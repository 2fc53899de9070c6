//! A job is retired when no crontab has its line any more, and for no other reason.

use super::{OBSERVER, local_agent, observed, on_fleet};
use crate::{
    fleet::{Fleet, Setup},
    secs,
};
use roundelay::host::clock::wall_ms;
use roundelay_client::{
    api::v1,
    calls::offer_jobs,
    link::{Link, Patience},
};

impl Fleet {
    /// Starts a crontab with a line for every minute for each of these jobs. Returns which of them are due.
    fn offer(&mut self, at: usize, names: &[&str]) -> Vec<bool> {
        let line = |name: &&str| {
            let schedule = "* * * * *".into();
            let job =
                v1::Job { schedule, timezone: "UTC".into(), catch_up: true, ..<_>::default() };
            v1::OfferedJob { lock: (*name).into(), job: Some(job) }
        };
        let jobs = names.iter().map(line).collect();

        let results = self.run(at, async move {
            let patience = Patience::within(Some(secs(60)));
            let mut link = Link::open(local_agent(), patience, |_| {}).await.unwrap();
            offer_jobs(&mut link, "/etc/jobs", jobs).await.unwrap()
        });
        assert!(
            results.iter().all(|it| it.refusal.is_empty() && it.timezone == "UTC"),
            "{results:?}"
        );
        results.iter().map(|result| result.is_due).collect()
    }

    fn job_names(&mut self, at: usize) -> Vec<String> {
        let jobs = self.call(at, async |client| client.jobs().await.unwrap());
        jobs.into_iter().map(|job| job.name).collect()
    }

    fn overdue_jobs(&mut self, at: usize) -> Vec<String> {
        let mut findings = self.doctor(at).unwrap();
        findings.retain(|finding| finding.contains("overdue"));
        findings
    }
}

#[test]
fn rolling_edit_retires_a_job_at_the_last_machine() {
    on_fleet(observed(), |fleet| {
        // A machine that a member has not heard of yet would count as gone.
        fleet.wait(secs(5));
        for at in [0, 1, OBSERVER] {
            fleet.offer(at, &["kept", "old"]);
        }

        // This crontab has never had the lines.
        fleet.offer(2, &[]);
        for at in [0, 1] {
            fleet.offer(at, &["kept", "new"]);
            assert_eq!(fleet.job_names(2), ["kept", "new", "old"]);
        }

        fleet.offer(OBSERVER, &["kept", "new"]);
        assert_eq!(fleet.job_names(2), ["kept", "new"]);
    });
}

#[test]
fn outage_keeps_the_alert_and_only_an_edit_ends_it() {
    on_fleet(Setup::of(3), |fleet| {
        assert_eq!(fleet.offer(0, &["report"]), [false], "a new line waits for its next time");
        fleet.offer(1, &["report"]);

        fleet.cut_power(1);
        fleet.wait(secs(130));
        assert_eq!(fleet.offer(0, &["report"]), [true], "a restart makes up for a missed time");

        fleet.offer(0, &[]);
        let overdue = fleet.overdue_jobs(0);
        let remedy = format!("A crontab on {} has its line", fleet.name(1));
        assert!(overdue.len() == 1 && overdue[0].contains(&remedy), "{overdue:?}");

        // The line was removed while that machine was off.
        fleet.start_all(&[1]);
        fleet.offer(1, &[]);
        assert_eq!(fleet.overdue_jobs(0), Vec::<String>::new());
        assert_eq!(fleet.offer(0, &["report"]), [false], "a line that returns has missed nothing");
    });
}

#[test]
fn new_job_needs_the_time_that_has_come_before_its_first_offer() {
    on_fleet(Setup::of(3), |fleet| {
        let read_ms = fleet.run(0, async { wall_ms() });
        fleet.wait(secs(70));

        let job = v1::Job {
            schedule: "* * * * *".into(),
            timezone: "UTC".into(),
            catch_up: true,
            called_ms: Some(read_ms),
            ..<_>::default()
        };
        let jobs = vec![v1::OfferedJob { lock: "report".into(), job: Some(job) }];
        fleet.run(0, async move {
            let patience = Patience::within(Some(secs(60)));
            let mut link = Link::open(local_agent(), patience, |_| {}).await.unwrap();
            offer_jobs(&mut link, "/etc/jobs", jobs).await.unwrap();
        });

        assert_eq!(fleet.offer(0, &["report"]), [true]);
    });
}

#[test]
fn job_that_has_moved_outlasts_its_machine() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.offer(0, &["report"]);
        fleet.offer(0, &[]);

        // The group does not list this machine, as if it had died long ago.
        let job = v1::Job { schedule: "@daily".into(), timezone: "UTC".into(), ..<_>::default() };
        let request = v1::OfferJobsRequest {
            crontab: "/etc/jobs".into(),
            jobs: vec![v1::OfferedJob { lock: "report".into(), job: Some(job) }],
            machine: "dead".into(),
        };
        fleet.run(0, async move {
            let patience = Patience::within(Some(secs(60)));
            let mut link = Link::open(local_agent(), patience, |_| {}).await.unwrap();
            link.agent.calls.offer_jobs(request).await.unwrap();
        });

        fleet.offer(0, &[]);
        assert_eq!(fleet.job_names(0), ["report"]);
    });
}
