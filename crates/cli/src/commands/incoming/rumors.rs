//! Reads published messages from the agent.

use super::{
    batch::{Batch, Item, Position, batch_max},
    link::Link,
};
use crate::args::client::Subscribe;
use roundelay_client::{
    api::v1::{
        self,
        listen_request::{Start, Topics},
    },
    connection::NoAgent,
};
use tokio::sync::mpsc;
use tonic::Code;

/// Whether the subscription covers more than one topic.
pub(super) fn has_many_topics(args: &Subscribe) -> bool {
    !matches!(topics(args), Some(Topics::Topic(_)))
}

/// The command and topic that the name of a subscription belongs to.
pub(super) fn subject(args: &Subscribe) -> String {
    match topics(args) {
        None => "subscribe".into(),
        Some(Topics::Topic(text)) if text.contains('*') => format!("subscribe --exact '{text}'"),
        Some(topics) => format!("subscribe '{}'", topics.text()),
    }
}

pub(super) async fn read(
    args: &Subscribe,
    mut link: Link,
    saved: Option<Position>,
    batches: mpsc::Sender<Batch>,
) -> anyhow::Result<()> {
    let since = args.since.map(|age| Start::SinceMs(age.as_millis() as u64));
    let start = match saved {
        Some(Position::Cursor(cursor)) => Some(Start::Cursor(cursor)),
        _ => since.or(args.last.map(Start::Last)),
    };
    let mut request = v1::ListenRequest {
        topics: topics(args),
        start,
        fifo: args.fifo,
        batch: batch_max(&args.receive),
    };
    link.with_reconnect(async |link| {
        let answer = link.agent.calls.listen(request.clone()).await;
        if answer.as_ref().is_err_and(|error| error.code() == Code::Unimplemented) {
            let is_named = args.receive.name.is_some();
            return read_without_cursor(link, &request, is_named, &batches).await;
        }
        let mut events = link.check(answer)?.into_inner();
        link.confirm().await;
        loop {
            let room = batches.reserve().await?;
            let v1::ListenEvent { gaps, rumors, cursor } =
                link.stream_item(events.message().await)?;
            let gaps = gaps.iter().map(|gap| gap_notice(gap, args.fifo));
            let items = gaps.chain(rumors.into_iter().map(Item::Rumor)).collect();
            room.send(Batch { items, position: Some(Position::Cursor(cursor.clone())) });
            request.start = Some(Start::Cursor(cursor));
        }
    })
    .await
}

/// Reads from an agent of version 0.1. Reconnecting would repeat messages, so errors are final.
async fn read_without_cursor(
    link: &mut Link,
    request: &v1::ListenRequest,
    is_named: bool,
    batches: &mpsc::Sender<Batch>,
) -> anyhow::Result<()> {
    link.is_final = true;
    if is_named || request.start.is_some() {
        let address = &link.agent.address;
        anyhow::bail!(NoAgent(format!(
            "the agent at {address} is too old to return earlier messages; upgrade it, or subscribe without --as, \
             --since and --last"
        )));
    }
    let topic = match &request.topics {
        Some(Topics::Topic(topic)) => Some(topic.clone()),
        Some(Topics::Pattern(_)) | None => None,
    };
    let answer =
        link.agent.calls.subscribe(v1::SubscribeRequest { topic, fifo: request.fifo }).await;
    let mut rumors = link.check(answer)?.into_inner();
    loop {
        let rumor = link.stream_item(rumors.message().await)?;
        let mut items = Vec::new();
        if rumor.missed > 0 {
            let text = "messages are missing: they arrived too fast to print, or no node stores them any longer";
            items.push(Item::notice(format!("{} {text}", rumor.missed)));
        }
        if request.topics.as_ref().is_none_or(|topics| topics.matches(&rumor.topic)) {
            items.push(Item::Rumor(rumor));
        }
        batches.send(Batch { items, position: None }).await?;
    }
}

fn topics(args: &Subscribe) -> Option<Topics> {
    let text = args.topic.as_ref()?.to_string();
    let is_pattern = text.contains('*') && !args.exact;
    Some(if is_pattern { Topics::Pattern(text) } else { Topics::Topic(text) })
}

fn gap_notice(v1::Gap { origin, count }: &v1::Gap, is_fifo: bool) -> Item {
    let what = match count {
        1 => "1 message is missing".to_owned(),
        _ => format!("up to {count} messages are missing"),
    };
    let late = if is_fifo { " or too late for --fifo" } else { "" };
    Item::notice(format!(
        "{what}: published by {origin} on this or another topic, and no longer stored{late}"
    ))
}
