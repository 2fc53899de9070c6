//! Publishes numbered lines with the Rust client, like `bench/client.py`.

use crate::{Result, USAGE};
use roundelay_client::Client;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// Publishes `all` lines with one call, and returns when that began, or `each` with its own, and returns the median time.
pub(crate) fn run(work: &str, count: u32, address: &str) -> Result<String> {
    let lines: Vec<String> = (0..count).map(|number| format!("line{number}")).collect();

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let client = Client::connect_to(address).await?;
        match work {
            "all" => publish_all(&client, lines).await,
            "each" => publish_each(&client, lines).await,
            _ => Err(USAGE.into()),
        }
    })
}

async fn publish_all(client: &Client, lines: Vec<String>) -> Result<String> {
    let began = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs_f64();
    client.publish_all("t", lines).await?;
    Ok(format!(r#"{{"ms":{}}}"#, 1e3 * began))
}

async fn publish_each(client: &Client, lines: Vec<String>) -> Result<String> {
    let mut times = Vec::new();
    for line in lines {
        let began = Instant::now();
        client.publish("t", line).await?;
        times.push(began.elapsed());
    }

    times.sort();
    let median = times.get(times.len() / 2).ok_or(USAGE)?;
    Ok(format!(r#"{{"ms":{}}}"#, 1e3 * median.as_secs_f64()))
}
