//! Reads values, and finds out whether they are current.

use crate::{
    api::{
        Failure,
        v1::{self, CatchUp, Reason},
    },
    calls::{self, POLL},
    doubt::{doubt_in, expect_restart, settle},
    link::{Link, Policy},
    under_lock::Exchanges,
};
use std::sync::Arc;
use tokio::time::{Instant, sleep};

/// Some values, and the reason why they may be out of date.
pub type Found = (Vec<v1::Value>, Option<Reason>);

/// Reads values. Fails if the agent has none, but cannot know that its group has none.
pub async fn read(link: &mut Link, request: &v1::ValuesRequest) -> anyhow::Result<Found> {
    let policy = if link.under_lock.is_some() { Policy::Slow } else { Policy::Prompt };
    link.repeat(policy, async |link| attempt(link, request).await).await
}

async fn attempt(link: &mut Link, request: &v1::ValuesRequest) -> anyhow::Result<Found> {
    let (mut values, mut doubt) = read_pages(link, request).await?;
    if values.is_empty() && doubt.is_some() {
        settle(link, link.patience()).await?;
        (values, doubt) = read_pages(link, request).await?;
    }

    if let Some(doubt) = doubt {
        anyhow::ensure!(!values.is_empty(), doubt);
    }
    Ok((values, doubt))
}

async fn read_pages(link: &mut Link, request: &v1::ValuesRequest) -> anyhow::Result<Found> {
    let mut page = first_page(link, request).await?;
    let doubt = doubt_in(&page);
    let mut values = page.values;

    while page.more {
        let last = values.last().and_then(|value| value.message.as_ref());
        let after = last.map(|message| message.topic.clone()).unwrap_or_default();
        page = ask(link, v1::ValuesRequest { after, ..request.clone() }).await?;
        values.append(&mut page.values);
    }

    Ok((values, doubt))
}

/// Waits while the agent catches up. If that is overdue, it still waits for half of a time limit.
async fn first_page(
    link: &mut Link,
    request: &v1::ValuesRequest,
) -> anyhow::Result<v1::ValuesResponse> {
    let now = Instant::now();
    let patient_until = link.patience().deadline().map_or(now, |limit| now + (limit - now) / 2);
    // The rest of the time is for the answer, or for the reason why there is none.
    let running_until = link.patience().deadline().map(|limit| now + (limit - now) * 3 / 4);

    let mut page = ask_first(link, request).await?;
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
        page = ask_first(link, request).await.map_err(expect_restart)?;
    }
}

async fn ask_first(
    link: &mut Link,
    request: &v1::ValuesRequest,
) -> anyhow::Result<v1::ValuesResponse> {
    match link.under_lock.as_ref().map(|it| Arc::clone(&it.exchanges)) {
        Some(exchanges) => ask_under_lock(link, request, &exchanges).await,
        None => ask(link, request.clone()).await,
    }
}

async fn ask(link: &mut Link, request: v1::ValuesRequest) -> anyhow::Result<v1::ValuesResponse> {
    let mut calls = link.agent.calls.clone();
    let answer = link.agent.promptly(calls.values(request)).await?;
    Ok(link.check(answer)?.into_inner())
}

async fn ask_under_lock(
    link: &mut Link,
    request: &v1::ValuesRequest,
    exchanges: &Exchanges,
) -> anyhow::Result<v1::ValuesResponse> {
    let mut calls = link.agent.calls.clone();
    let exchanged_by = exchanges.made_by(&request.topic, request.is_pattern);
    let call = calls.values(request.clone());

    // The holder waits for the members, and for a restart of its agent, as long as it would for a change.
    let answer = calls::long_call(&link.agent, call).await?;
    let page = match answer {
        Err(status) if Failure::of(&status).is_temporary() => return Err(link.postpone(&status)),
        answer => link.check(answer)?.into_inner(),
    };

    exchanges.note(&request.topic, request.is_pattern, exchanged_by);
    Ok(page)
}
