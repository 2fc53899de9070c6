//! `roundelay get`: prints the retained value of a topic, or lists the topics that have one.

use super::{
    calls::{POLL, with_link},
    doubt::{doubt_in, settle},
};
use crate::{
    args::client::Get,
    failure::NoValue,
    report::{Answer, ValueLine},
};
use bytes::Bytes;
use roundelay_client::{
    api::v1::{self, CatchUp, Reason},
    link::{Link, Patience},
};
use roundelay_program::output::Output;
use std::{io::IsTerminal as _, process::ExitCode};
use tokio::time::{Instant, sleep};

pub(super) async fn run(Get { topic, exact, call }: Get) -> anyhow::Result<ExitCode> {
    let topic = topic.to_string();
    let is_pattern = topic.contains('*') && !exact;
    let request =
        v1::ValuesRequest { topic, is_pattern, sizes_only: is_pattern, after: String::new() };

    let patience = Patience::within(call.timeout);
    with_link(&call.client, call.timeout, patience, async |link, output| {
        link.is_final = patience == Patience::Brief;
        let values = link.repeat(async |link| read(link, &request, output).await).await?;

        let Some(first) = values.first() else {
            let place = if is_pattern { "a topic that matches" } else { "the topic" };
            anyhow::bail!(NoValue(format!("{place} \"{}\"", request.topic)));
        };

        if is_pattern {
            let values = values.iter().map(ValueLine::listed).collect();
            output.report(Answer::Values { values }).await;
        } else {
            print(first, output).await;
        }
        Ok(())
    })
    .await
}

/// Reads the values, and warns if they may be out of date.
async fn read(
    link: &mut Link,
    request: &v1::ValuesRequest,
    output: &Output,
) -> anyhow::Result<Vec<v1::Value>> {
    let (mut values, mut doubt) = read_pages(link, request).await?;
    if values.is_empty() && doubt.is_some() {
        settle(link, link.patience()).await?;
        (values, doubt) = read_pages(link, request).await?;
    }

    if let Some(doubt) = doubt {
        anyhow::ensure!(!values.is_empty(), doubt);
        output.stderr_line(format!("warning: {doubt}")).await;
    }

    link.confirm();
    Ok(values)
}

/// Returns the values, and the reason why they may be out of date.
async fn read_pages(
    link: &mut Link,
    request: &v1::ValuesRequest,
) -> anyhow::Result<(Vec<v1::Value>, Option<Reason>)> {
    let mut page = first_page(link, request).await?;
    let doubt = doubt_in(page.catch_up(), page.doubt, link).await?;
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

    loop {
        let page = ask(link, request.clone()).await?;
        let is_running = page.catch_up() == CatchUp::Running
            || page.doubt.is_some_and(|it| it.wait_ms.is_some());
        let is_overdue = page.catch_up() == CatchUp::Overdue
            || page.doubt.is_some_and(|it| it.reason() == Reason::Behind);
        let has_time = running_until.is_none_or(|until| Instant::now() < until);
        let waits = (is_running && has_time) || (is_overdue && Instant::now() < patient_until);
        if !waits {
            return Ok(page);
        }

        // An agent restarts to return to its previous group.
        link.is_final = false;
        sleep(POLL / 4).await;
    }
}

async fn ask(link: &mut Link, request: v1::ValuesRequest) -> anyhow::Result<v1::ValuesResponse> {
    let mut calls = link.agent.calls.clone();
    let answer = link.agent.promptly(calls.values(request)).await?;
    Ok(link.check(answer)?.into_inner())
}

/// Writes the exact bytes, unless a person reads them.
async fn print(value: &v1::Value, output: &Output) {
    let payload: Bytes = value.message.as_ref().map(|it| it.payload.clone()).unwrap_or_default();

    if output.is_human() && !std::io::stdout().is_terminal() {
        output.bytes(payload).await;
    } else {
        output.report(Answer::Value(ValueLine::listed(value).with_content(&payload))).await;
    }
}
