//! A reader that pauses within the stored messages gets each of them, or hears that it is missing.

use super::user::User;
use crate::{fleet::calls, judge::Judge, secs};
use roundelay_client::{
    api::v1::{self, listen_request::Topics},
    connection::Client,
};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::sleep;
use tonic::Streaming;

/// The output of one `subscribe --once`.
#[derive(Default)]
struct Read {
    /// The origin, the instance and the sequence number of each message.
    messages: BTreeSet<(String, Vec<u8>, u64)>,
    /// The number of missing messages that the agent has reported, for each origin.
    gaps: BTreeMap<String, u64>,
}

/// Pauses in a read while new messages displace old ones. All calls share a connection, and so reach the same agent.
pub(super) async fn read_slowly(
    judge: &Judge,
    user: &mut User,
    pattern: &str,
) -> anyhow::Result<()> {
    sleep(user.dice.up_to(secs(20))).await;
    let mut agent = calls().await?;

    let before = Read::of(listen(&mut agent, pattern, 1000).await?).await?;
    let paused = listen(&mut agent, pattern, 1).await?;
    let after = Read::of(listen(&mut agent, pattern, 1000).await?).await?;

    sleep(user.dice.up_to(secs(40))).await;
    Read::of(paused).await?.check(judge, &before, &after);
    Ok(())
}

async fn listen(
    agent: &mut Client,
    pattern: &str,
    batch: u32,
) -> anyhow::Result<Streaming<v1::ListenEvent>> {
    let topics = Some(Topics::Pattern(pattern.into()));
    let request = v1::ListenRequest { topics, batch, once: true, ..<_>::default() };
    Ok(agent.listen(request).await?.into_inner())
}

impl Read {
    async fn of(mut events: Streaming<v1::ListenEvent>) -> anyhow::Result<Self> {
        let mut read = Self::default();

        while let Some(event) = events.message().await? {
            for rumor in event.rumors {
                read.messages.insert((rumor.origin, rumor.instance.into(), rumor.sequence));
            }
            for gap in event.gaps {
                *read.gaps.entry(gap.origin).or_default() += gap.count;
            }
            if event.is_last {
                return Ok(read);
            }
        }
        anyhow::bail!("the agent has stopped")
    }

    /// Checks a read that has begun between two others. The agent had their common messages at that moment.
    fn check(&self, judge: &Judge, before: &Self, after: &Self) {
        let owed = &before.messages & &after.messages;
        let mut missing = BTreeMap::<_, u64>::new();
        for (origin, ..) in owed.difference(&self.messages) {
            *missing.entry(origin).or_default() += 1;
        }

        for (origin, count) in missing {
            judge.count("gap within a backlog");
            let reported = self.gaps.get(origin).copied().unwrap_or(0);
            if reported < count {
                judge.fail(format!(
                    "a slow reader lacks {count} messages of {origin}, and has heard of {reported}"
                ));
            }
        }
    }
}

mod tests {
    use super::*;

    fn read(sequences: &[u64], reported: u64) -> Read {
        let messages = sequences.iter().map(|it| ("n0".into(), Vec::new(), *it)).collect();
        Read { messages, gaps: [("n0".into(), reported)].into() }
    }

    #[test]
    fn gap_that_is_larger_than_its_report_fails() {
        let judge = Judge::of_three();
        let before = read(&[1, 2, 3, 4], 0);
        let after = read(&[2, 3, 4, 5], 0);

        read(&[2], 2).check(&judge, &before, &after);
        judge.expect_excuses(&[]);
        read(&[2], 1).check(&judge, &before, &after);
        judge.expect_violation("lacks 2 messages of n0, and has heard of 1");
    }
}
