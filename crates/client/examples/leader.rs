//! Elects a leader among all machines, and follows a configuration. Both continue across a restart of the agent.
//!
//! ```text
//! cargo run -p roundelay-client --example leader     on each machine, beside its agent
//! roundelay set config/workers 8
//! ```

#![allow(clippy::print_stdout, clippy::disallowed_methods, reason = "this is an application")]

use roundelay_client::{Client, Error, Event};
use std::pin::pin;
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(run(Client::connect().await?, |line| println!("{line}"), terminate.recv()).await?)
}

/// Runs until `stop` completes.
pub(crate) async fn run(
    client: Client,
    log: impl Fn(String),
    stop: impl Future,
) -> Result<(), Error> {
    tokio::select! {
        ended = lead(&client, &log, stop) => ended,
        ended = follow_configuration(&client, &log) => ended,
    }
}

async fn lead(client: &Client, log: impl Fn(String), stop: impl Future) -> Result<(), Error> {
    let mut stop = pin!(stop);
    loop {
        let guard = tokio::select! {
            guard = client.lock("leader") => guard?,
            _ = &mut stop => return Ok(()),
        };
        log(format!("leading with the fencing token {}", guard.fence()));

        // The work of a leader is a further branch, so that it ends before the guard does.
        tokio::select! {
            reason = guard.lost() => log(format!("standing by: {reason}")),
            _ = &mut stop => {
                // An agent that stops, too, now waits for the release. The leader can save its state until then.
                guard.begin_stop();
                return guard.release().await;
            }
        }
    }
}

async fn follow_configuration(client: &Client, log: impl Fn(String)) -> Result<(), Error> {
    // Without a name, each start begins with all current values.
    let mut changes = client.subscribe("config/*").await?;

    while let Some(event) = changes.next().await? {
        match event {
            Event::Message(value) if value.removed => log(format!("{} is removed", value.topic)),
            Event::Message(value) if value.retained => {
                log(format!("{} is {}", value.topic, value.payload.escape_ascii()));
            }
            other => log(format!("ignoring {other:?}")),
        }
    }
    Ok(())
}
