//! Runs a service on one machine, while the others stand by.
//!
//! ```text
//! cargo run -p roundelay-client --example standby -- 10.0.0.1:8080     on each machine, with its own address
//! roundelay subscribe web/leader                                       follows the address of the leader
//! touch unhealthy                                                      makes the health check fail
//! ```

#![allow(clippy::print_stdout, clippy::disallowed_methods, reason = "this is an application")]

use roundelay_client::{Client, Error, ErrorKind, Guard};
use std::{env, path::Path, pin::pin, time::Duration};
use tokio::{
    signal::unix::{SignalKind, signal},
    time::sleep,
};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = env::args().nth(1).ok_or("usage: standby ADDRESS")?;
    let client = Client::connect().await?;
    let mut terminate = signal(SignalKind::terminate())?;

    let is_healthy = || !Path::new("unhealthy").exists();
    Ok(run(&client, &address, is_healthy, terminate.recv()).await?)
}

/// Stands by and leads in turn, until `stop` completes.
pub(crate) async fn run(
    client: &Client,
    address: &str,
    is_healthy: impl Fn() -> bool,
    stop: impl Future,
) -> Result<(), Error> {
    let mut stop = pin!(stop);
    loop {
        let guard = tokio::select! {
            guard = stand_by(client, address, &is_healthy) => guard?,
            _ = &mut stop => return Ok(()),
        };

        // `select!` drops the work before the guard is released.
        tokio::select! {
            biased;
            error = guard.lost() => println!("{error}"),
            _ = &mut stop => return step_down(client, guard).await,
            () = until(|| !is_healthy()) => println!("the health check has failed"),
            Err(error) = lead(client, address, guard.fence()) => println!("cannot lead: {error}"),
        }

        drop(guard);
        sleep(CHECK_INTERVAL).await;
    }
}

/// Waits until this machine is healthy, and then for the lock.
async fn stand_by(
    client: &Client,
    address: &str,
    is_healthy: impl Fn() -> bool,
) -> Result<Guard, Error> {
    println!("standing by");
    loop {
        until(&is_healthy).await;
        match client.lock("web").note(address).await {
            // The call has already waited 30 seconds for its agent.
            Err(error) if error.kind() == ErrorKind::Unavailable => println!("{error}"),
            guard => return guard,
        }
    }
}

/// Announces the leader, and does its work.
async fn lead(client: &Client, address: &str, fence: u64) -> Result<(), Error> {
    client.set("web/leader", address.to_owned()).await?;
    loop {
        println!("serving with the fencing token {fence}");
        sleep(Duration::from_secs(10)).await;
    }
}

/// Saves the state for the next leader, even if the agent has got SIGTERM, too.
async fn step_down(client: &Client, guard: Guard) -> Result<(), Error> {
    guard.begin_stop();

    let saved = tokio::select! {
        saved = client.set("web/state", "stopped in order") => saved.map(drop),
        error = guard.lost() => Err(error),
    };
    saved.and(guard.release().await)
}

async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        sleep(CHECK_INTERVAL).await;
    }
}
