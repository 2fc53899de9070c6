//! The calls of the Rust client for values.

use crate::{Result, callers::Store};
use roundelay_client::{Client, Version};

pub(crate) struct Agent {
    current: Client,
    local: Client,
}

impl Store for Agent {
    type Version = Version;

    async fn connect(address: &str) -> Result<Self> {
        let current = Client::connect_to(address).await?;
        Ok(Self { local: current.local(), current })
    }

    async fn set(&self, key: &str, payload: &'static [u8]) -> Result<()> {
        self.current.set(key, payload).await?;
        Ok(())
    }

    async fn get(&self, key: &str, is_local: bool) -> Result<(usize, Version)> {
        let client = if is_local { &self.local } else { &self.current };
        let value = client.get(key).await?.ok_or("a value is missing")?;
        Ok((value.payload.len(), value.version))
    }

    async fn swap(&self, key: &str, payload: &'static [u8], version: Version) -> Result<Version> {
        let published = self.current.set(key, payload).if_version(version).await?;
        Ok(published.version.ok_or("the new value has no version")?)
    }
}
