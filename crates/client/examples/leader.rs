//! Elects a leader among all machines, and follows a configuration. Both continue across a restart of the agent.
//!
//! ```text
//! cargo run -p roundelay-client --example leader     on each machine, beside its agent
//! roundelay set config/workers 8
//! ```

#![allow(clippy::print_stdout, reason = "the example shows what happens")]

use roundelay_client::{Client, Error, Event};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    run(Client::connect().await?, |line| println!("{line}")).await
}

pub(crate) async fn run(client: Client, log: impl Fn(String)) -> Result<(), Error> {
    tokio::try_join!(lead(&client, &log), follow_configuration(&client, &log)).map(drop)
}

async fn lead(client: &Client, log: impl Fn(String)) -> Result<(), Error> {
    loop {
        let guard = client.lock("leader").await?;
        log(format!("leading with the fencing token {}", guard.fence()));

        // The work of a leader runs in a `select!` beside this, so that it ends before the guard does.
        let reason = guard.lost().await;
        log(format!("standing by: {reason}"));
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
