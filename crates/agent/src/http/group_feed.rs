//! Merges the dashboard updates of all members, so that each of them can show the whole group.

use super::feed::{self, Source};
use crate::web;
use axum::body::Body;
use futures_util::{Stream, StreamExt, stream};
use roundelay::{Credentials, Name, PeerState, core::gossip::MemberState};
use std::{collections::BTreeMap, io, sync::Arc, time::Duration};
use tokio::{
    sync::mpsc,
    task::{AbortHandle, JoinSet},
    time::{sleep, timeout},
};

/// The most updates that wait for the browser. Beyond that the feeds pause, and report less.
const QUEUE_MAX: usize = 16;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// A working feed sends a line at least every 15 seconds.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(40);
const RETRY_DELAY: Duration = Duration::from_secs(2);
const UPDATE_BYTES_MAX: usize = 4 << 20;

/// The updates of this member and of all reachable ones. Dropping the stream ends all tasks.
pub(super) fn updates(source: Arc<Source>) -> impl Stream<Item = String> + Send {
    let own = feed::updates(Arc::clone(&source));
    let (sender, mut receiver) = mpsc::channel(QUEUE_MAX);
    // The first update names the member that serves the page.
    let name = source.node.name().as_str();
    let first = serde_json::json!({ "self": name, "classic": source.is_classic }).to_string();

    let mut tasks = JoinSet::new();
    tasks.spawn(follow_others(source, sender.clone()));
    tasks.spawn(async move {
        let mut own = std::pin::pin!(own);
        while let Some(update) = own.next().await
            && sender.send(update).await.is_ok()
        {}
    });

    stream::iter([first]).chain(stream::poll_fn(move |cx| {
        let _owned_by_the_stream = &tasks;
        receiver.poll_recv(cx)
    }))
}

/// Follows all other members: those in the file and those that gossip has found.
async fn follow_others(source: Arc<Source>, updates: mpsc::Sender<String>) {
    let mut followed: BTreeMap<Name, (String, AbortHandle)> = BTreeMap::new();
    let mut tasks = JoinSet::new();
    loop {
        let addresses = addresses(&source).await;
        for (_, (_, task)) in followed.extract_if(.., |name, _| !addresses.contains_key(name)) {
            task.abort();
        }

        for (name, address) in addresses {
            let known = followed.get(&name).is_some_and(|(known, _)| *known == address);
            if known || name == *source.node.name() {
                continue;
            }

            let task =
                forward(name.clone(), address.clone(), source.node.credentials(), updates.clone());
            let task = tasks.spawn(task);
            if let Some((_, replaced)) = followed.insert(name, (address, task)) {
                replaced.abort();
            }
        }

        while tasks.try_join_next().is_some() {}
        sleep(RETRY_DELAY).await;
    }
}

/// The addresses of all members. Those from gossip take precedence over those in the file.
async fn addresses(source: &Source) -> BTreeMap<Name, String> {
    let listed = source.listed.iter().map(|peer| (peer.name.clone(), peer.address.to_string()));
    let status = source.node.brief_status().await;
    let known = status.gossip.into_iter().flat_map(|gossip| gossip.group);
    let present = known.filter(|member| member.state != MemberState::Left);
    let all = listed.chain(present.map(|member| (member.name, member.address)));

    // A peer without a link may run another classic program, which would complain about each request.
    let has_link = |name: &Name| {
        status.peers.iter().any(|(id, state)| {
            *id == name.id() && matches!(state, PeerState::Up | PeerState::Suspect)
        })
    };
    all.filter(|(name, _)| !source.is_classic || has_link(name)).collect()
}

/// Forwards the updates of a member, and reconnects when its feed ends.
async fn forward(
    name: Name,
    address: String,
    keys: Option<Credentials>,
    updates: mpsc::Sender<String>,
) {
    loop {
        let reason = match read_feed(&address, keys.as_ref(), &updates).await {
            Ok(()) => "it closed the connection".to_owned(),
            Err(error) => error.to_string(),
        };

        let unseen = serde_json::json!({ "node": name.as_str(), "unseen": reason });
        if updates.send(unseen.to_string()).await.is_err() {
            return;
        }
        sleep(RETRY_DELAY).await;
    }
}

async fn read_feed(
    address: &str,
    credentials: Option<&Credentials>,
    updates: &mpsc::Sender<String>,
) -> io::Result<()> {
    let answer = timeout(CONNECT_TIMEOUT, web::get(address, credentials, "/api/feed")).await;
    let answer = answer.map_err(|_| io::ErrorKind::TimedOut)??;
    if !answer.status().is_success() {
        let text = format!("it does not allow other machines to watch it ({})", answer.status());
        return Err(io::Error::other(text));
    }

    let mut body = Body::new(answer.into_body()).into_data_stream();
    let mut line = Vec::new();
    while let Some(bytes) = next(&mut body).await? {
        for part in bytes.map_err(io::Error::other)?.split_inclusive(|byte| *byte == b'\n') {
            line.extend_from_slice(part);
            if line.len() > UPDATE_BYTES_MAX {
                return Err(io::Error::other("its update is too large"));
            }
            if !part.ends_with(b"\n") {
                continue;
            }

            // Each update is one line of JSON. All other lines only keep the connection alive.
            let text = String::from_utf8_lossy(&line);
            if let Some(data) = text.trim_end().strip_prefix("data: ")
                && updates.send(data.to_owned()).await.is_err()
            {
                return Ok(());
            }
            line.clear();
        }
    }
    Ok(())
}

/// The next part of a feed. A member whose machine has lost power never ends its connection.
async fn next<T>(body: &mut (impl Stream<Item = T> + Unpin)) -> io::Result<Option<T>> {
    timeout(SILENCE_TIMEOUT, body.next()).await.map_err(|_| {
        let reason = format!("it has sent nothing for {} seconds", SILENCE_TIMEOUT.as_secs());
        io::Error::new(io::ErrorKind::TimedOut, reason)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn silent_member_times_out() {
        let started = Instant::now();
        let error = next(&mut stream::pending::<()>()).await.unwrap_err();
        assert_eq!(error.to_string(), "it has sent nothing for 40 seconds");
        assert_eq!(started.elapsed(), SILENCE_TIMEOUT);
    }
}
