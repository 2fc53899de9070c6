//! Concurrent callers that read and write values. They are the same for Roundelay and etcd.

use crate::{Result, USAGE};
use futures_util::future::try_join_all;
use std::time::{Duration, Instant};

/// `bench/callers.py` has the same keys and payload.
const PAYLOAD: &[u8] = &[b'x'; 100];

/// A connection to one server. Its callers share it.
pub(crate) trait Store: Sized {
    type Version;

    async fn connect(address: &str) -> Result<Self>;

    async fn set(&self, key: &str, payload: &'static [u8]) -> Result<()>;

    /// Returns the size and the version of a value. Fails if there is none.
    async fn get(&self, key: &str, is_local: bool) -> Result<(usize, Self::Version)>;

    /// Returns the new version. Fails after a conflict.
    async fn swap(
        &self,
        key: &str,
        payload: &'static [u8],
        version: Self::Version,
    ) -> Result<Self::Version>;
}

/// Runs the callers in one thread. `count` is a number of values to fill in, or else milliseconds.
pub(crate) fn run<S: Store>(
    callers: u32,
    count: u32,
    work: &str,
    addresses: &[String],
) -> Result<String> {
    if addresses.is_empty() {
        return Err(USAGE.into());
    }

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let stores = try_join_all(addresses.iter().map(|it| S::connect(it))).await?;
        let started = Instant::now();
        let end = started + Duration::from_millis(count.into());

        let tasks = (0..callers).zip(stores.iter().cycle()).map(async |(number, store)| {
            if work == "fill" {
                fill(store, (number..count).step_by(callers as usize)).await
            } else {
                repeat(store, &key(number), work, end).await
            }
        });
        let calls: u32 = try_join_all(tasks).await?.into_iter().sum();

        let rate = f64::from(calls) / started.elapsed().as_secs_f64();
        Ok(format!(r#"{{"rate":{rate}}}"#))
    })
}

/// Sets each of these values, and returns the number of calls.
async fn fill(store: &impl Store, numbers: impl Iterator<Item = u32>) -> Result<u32> {
    let mut calls = 0;
    for number in numbers {
        store.set(&key(number), PAYLOAD).await?;
        calls += 1;
    }
    Ok(calls)
}

/// Returns the number of calls. The first read counts as none of them.
async fn repeat(store: &impl Store, key: &str, work: &str, end: Instant) -> Result<u32> {
    let is_local = work == "get-local";
    let (_, mut version) = store.get(key, is_local).await?;

    let mut calls = 0;
    while calls == 0 || Instant::now() < end {
        match work {
            "set" => store.set(key, PAYLOAD).await?,
            "swap" => version = store.swap(key, PAYLOAD, version).await?,
            "get" | "get-local" => {
                if store.get(key, is_local).await?.0 != PAYLOAD.len() {
                    return Err(format!("{key} has a wrong value").into());
                }
            }
            _ => return Err(USAGE.into()),
        }
        calls += 1;
    }
    Ok(calls)
}

fn key(number: u32) -> String {
    format!("v/{number:06}")
}
