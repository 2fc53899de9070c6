//! Reads published messages from the agent.

use super::batch::{Batch, Item, Position, batch_max};
use crate::args::client::Subscribe;
use roundelay_client::{
    api::v1::{
        self,
        listen_request::{Start, Topics},
    },
    connection::NoAgent,
    link::Link,
};
use roundelay_program::Usage;
use std::collections::BTreeSet;
use tokio::sync::mpsc;
use tonic::Code;

/// The versions of agents that take a list of topics for all topics.
const WITHOUT_LISTS: [&str; 2] = ["0.1.0", "0.1.1"];

/// Whether the subscription covers more than one topic.
pub(super) fn has_many_topics(args: &Subscribe) -> bool {
    !matches!(topics(args), Some(Topics::Topic(_)))
}

/// The command and topics that the name of a subscription belongs to.
pub(super) fn subject(args: &Subscribe) -> String {
    let texts = texts(args);
    let is_exact = args.exact && texts.iter().any(|text| text.contains('*'));

    let command = if is_exact { "subscribe --exact" } else { "subscribe" };
    texts.iter().fold(command.into(), |subject, text| format!("{subject} '{text}'"))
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

    link.repeat(async |link| {
        if matches!(request.topics, Some(Topics::List(_))) {
            ensure_lists(link).await?;
        }

        let answer = link.agent.calls.listen(request.clone()).await;
        if answer.as_ref().is_err_and(|error| error.code() == Code::Unimplemented) {
            let is_named = args.receive.name.is_some();
            return read_without_cursor(link, &request, is_named, &batches).await;
        }
        let mut events = link.check(answer)?.into_inner();
        link.confirm();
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
        Some(Topics::Pattern(_) | Topics::List(_)) | None => None,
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

async fn ensure_lists(link: &mut Link) -> anyhow::Result<()> {
    let v1::StatusResponse { node, version, .. } = link.status().await?;
    let reason =
        "runs a version that serves one topic per subscription; upgrade it, or use a pattern";
    anyhow::ensure!(!WITHOUT_LISTS.contains(&version.as_str()), Usage(format!("{node} {reason}")));
    Ok(())
}

fn topics(args: &Subscribe) -> Option<Topics> {
    let is_pattern = |text: &String| text.contains('*') && !args.exact;

    let mut texts = texts(args);
    if texts.len() > 1 {
        let (patterns, topics) = texts.into_iter().partition(is_pattern);
        return Some(Topics::List(v1::TopicList { topics, patterns }));
    }

    let text = texts.pop_first()?;
    Some(if is_pattern(&text) { Topics::Pattern(text) } else { Topics::Topic(text) })
}

/// The topics and patterns. Their order on the command line has no meaning.
fn texts(args: &Subscribe) -> BTreeSet<String> {
    args.topic.iter().map(ToString::to_string).collect()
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
