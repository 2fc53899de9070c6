//! `roundelay jobs`: lists, pauses and forgets jobs.

use super::{
    calls::{ask, long_call, with_link},
    show::{Scope, show},
};
use crate::{
    args::client::Jobs,
    report::{Answer, JobLine},
};
use anyhow::Context as _;
use roundelay_client::{
    api::v1,
    calls::Pause,
    connection::Agent,
    link::{Link, Patience, Policy, Retry},
    waits::Awaited,
};
use roundelay_program::output::escape;
use std::process::ExitCode;

pub(super) async fn run(
    Jobs { name, pause, resume, forget, display }: Jobs,
) -> anyhow::Result<ExitCode> {
    let name = name.as_ref().map_or_default(ToString::to_string);

    if pause || resume || forget {
        let patience = Patience::only_within(display.call.timeout);
        return with_link(&display.call, Awaited::Change, patience, async |link, output| {
            let effect = if forget {
                link.repeat(Policy::Change, async |link| forget_job(link, &name).await).await?
            } else {
                pause_job(link, &name, pause).await?
            };
            output.note(format!("{} {effect}", escape(&name))).await;
            Ok(())
        })
        .await;
    }

    show(&display, Scope::Jobs, async |agent| {
        let jobs = list(agent, &name).await?;
        let is_found = name.is_empty() || display.watch || !jobs.is_empty();
        anyhow::ensure!(is_found, "there is no job {name}; `roundelay jobs` lists them");
        Ok(Answer::Jobs { jobs })
    })
    .await
}

/// Returns the job with this name, or with an empty name all jobs.
pub(crate) async fn list(agent: &Agent, name: &str) -> anyhow::Result<Vec<JobLine>> {
    let request = v1::JobsRequest { name: name.into(), call: None };
    let jobs = ask(agent, agent.calls.clone().jobs(request)).await?.jobs;
    Ok(jobs.into_iter().map(JobLine::from).collect())
}

/// Pauses or resumes a job, and returns the effect in words.
async fn pause_job(link: &mut Link, name: &str, paused: bool) -> anyhow::Result<&'static str> {
    let verb = if paused { "pause" } else { "resume" };
    Pause::new(name.into(), paused)
        .run(link)
        .await
        .with_context(|| format!("cannot {verb} {name}"))?;
    Ok(if paused {
        "is paused: all machines skip it until --resume, and a run that has begun goes on"
    } else {
        "is resumed: it runs again when it is due"
    })
}

/// Forgets a job, and returns the effect in words. A repetition could forget a later run, so only a refusal allows one.
async fn forget_job(link: &Link, name: &str) -> anyhow::Result<&'static str> {
    let mut calls = link.agent.calls.clone();
    let reply =
        long_call(&link.agent, calls.forget_job(v1::ForgetJobRequest { lock: name.into() }));
    let reply = reply.await.map_err(|silent| silent.with_retry(Retry::Never))?;

    link.check_write(reply).with_context(|| format!("cannot forget {name}"))?;
    Ok(
        "is forgotten; a crontab with its line creates it again, and so does its `roundelay lock` command. With \
        --every, the next run starts a new period",
    )
}
