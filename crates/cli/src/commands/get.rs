//! `roundelay get`: prints the retained value of a topic, or lists the topics that have one.

use super::calls::with_link;
use crate::{
    args::client::Get,
    failure::NoValue,
    report::{Answer, ValueLine},
};
use bytes::Bytes;
use roundelay_client::{
    api::v1, enclosing::runs_under_lock, link::Patience, values, waits::Awaited,
};
use roundelay_program::output::Output;
use std::{io::IsTerminal as _, process::ExitCode};

pub(super) async fn run(Get { topic, exact, local, call }: Get) -> anyhow::Result<ExitCode> {
    let topic = topic.to_string();
    let is_pattern = topic.contains('*') && !exact;
    let request =
        v1::ValuesRequest { topic, is_pattern, sizes_only: is_pattern, local, ..<_>::default() };

    let limit = call.timeout;
    let patience = if local && !runs_under_lock() {
        Patience::only_within(limit)
    } else {
        Patience::for_values(limit)
    };
    with_link(&call, Awaited::values(local), patience, async |link, output| {
        let (values, doubt) = values::read(link, &request).await?;
        if let Some(doubt) = doubt {
            output.stderr_line(format!("warning: {doubt}")).await;
        }

        let Some(first) = values.first() else {
            let place = if is_pattern { "a topic that matches" } else { "the topic" };
            anyhow::bail!(NoValue(format!("{place} \"{}\"", request.topic)));
        };

        let may_be_old = doubt.is_some();
        if is_pattern {
            let values = values.iter().map(ValueLine::listed).collect();
            output.report(Answer::Values { values, may_be_old }).await;
        } else {
            print(first, may_be_old, output).await;
        }
        Ok(())
    })
    .await
}

/// Writes the exact bytes, unless a person reads them.
async fn print(value: &v1::Value, may_be_old: bool, output: &Output) {
    let payload: Bytes = value.message.as_ref().map_or_default(|it| it.payload.clone());

    if output.is_human() && !std::io::stdout().is_terminal() {
        output.bytes(payload).await;
    } else {
        let value = ValueLine::listed(value).with_content(&payload);
        output.report(Answer::Value { value, may_be_old }).await;
    }
}
