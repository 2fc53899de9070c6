//! Reads the current values, or those of the local agent with the reason why they may be old.

use crate::{
    api::{
        Failure,
        v1::{self, CatchUp, Reason},
    },
    calls::{self, POLL},
    doubt::{doubt_in, expect_restart, settle},
    explanation::Explanation,
    fault::{CallResult, Fault},
    link::{Link, Policy},
    waits::Awaited,
};
use tokio::time::{Instant, sleep};

/// Some values, and the reason why they may be out of date.
pub type Found = (Vec<v1::Value>, Option<Reason>);

/// Reads values. A local read fails if the agent has none, but cannot know that its group has none.
pub async fn read(link: &mut Link, request: &v1::ValuesRequest) -> CallResult<Found> {
    if request.local {
        link.repeat(Policy::Prompt, async |link| read_local(link, request).await).await
    } else {
        link.repeat_for_members(async |link| read_pages(link, request).await).await
    }
}

async fn read_local(link: &mut Link, request: &v1::ValuesRequest) -> CallResult<Found> {
    let (mut values, mut doubt) = read_pages(link, request).await?;
    if values.is_empty() && doubt.is_some() {
        settle(link, link.patience()).await?;
        (values, doubt) = read_pages(link, request).await?;
    }

    match doubt {
        Some(doubt) if values.is_empty() => Err(doubt.into()),
        _ => Ok((values, doubt)),
    }
}

async fn read_pages(link: &mut Link, request: &v1::ValuesRequest) -> CallResult<Found> {
    let mut page = first_page(link, request).await?;
    let doubt = doubt_in(&page);
    let mut values = page.values;

    while page.more {
        let last = values.last().and_then(|value| value.message.as_ref());
        let after = last.map_or_default(|message| message.topic.clone());
        page = ask(link, v1::ValuesRequest { after, ..request.clone() }).await?;
        values.append(&mut page.values);
    }

    Ok((values, doubt))
}

/// Waits while the agent catches up. If that is overdue, it still waits for half of a time limit.
async fn first_page(
    link: &mut Link,
    request: &v1::ValuesRequest,
) -> CallResult<v1::ValuesResponse> {
    let now = Instant::now();
    let patient_until = link.patience().deadline().map_or(now, |limit| now + (limit - now) / 2);
    // The rest of the time is for the answer, or for the reason why there is none.
    let running_until = link.patience().deadline().map(|limit| now + (limit - now) * 3 / 4);

    let mut page = ask(link, request.clone()).await?;
    loop {
        let is_running = page.catch_up() == CatchUp::Running
            || page.doubt.is_some_and(|it| it.wait_ms.is_some());
        let is_overdue = page.catch_up() == CatchUp::Overdue
            || page.doubt.is_some_and(|it| it.reason() == Reason::Behind);
        let has_time = running_until.is_none_or(|until| Instant::now() < until);
        let waits = (is_running && has_time) || (is_overdue && Instant::now() < patient_until);
        if !waits {
            return Ok(page);
        }

        sleep(POLL / 4).await;
        page = ask(link, request.clone()).await.map_err(expect_restart)?;
    }
}

async fn ask(link: &mut Link, request: v1::ValuesRequest) -> CallResult<v1::ValuesResponse> {
    if !request.local {
        return ask_members(link, request).await;
    }

    let mut calls = link.agent.calls.clone();
    let answer = link.agent.promptly(calls.values(request)).await?;
    Ok(link.check(answer)?.into_inner())
}

async fn ask_members(
    link: &mut Link,
    request: v1::ValuesRequest,
) -> CallResult<v1::ValuesResponse> {
    let agent = link.agent.clone();
    let mut calls = agent.calls.clone();

    // The members may take seconds, so only a second question shows that the agent itself is frozen.
    let check_agent = async {
        sleep(POLL).await;
        Box::pin(link.local_status()).await
    };
    let answer = tokio::select! {
        biased;
        answer = calls::long_call(&agent, calls.values(request)) => answer?,
        Err(error) = check_agent => return Err(error),
    };

    match answer {
        Err(status) if Failure::of(&status) == Failure::RefusedForNow => {
            let reason = Explanation::from(&status).with_remedy(Awaited::Current.local_way());
            Err(Fault::Postponed.because(reason))
        }
        Err(status) if Failure::of(&status).is_temporary() => Err(link.postpone(&status)),
        answer => Ok(link.check(answer)?.into_inner()),
    }
}
