//! The example in `docs/rust.md` that tests against a real agent.

use crate::harness::PROGRAM;

use roundelay_client::{Client, Error};
use std::{
    io::{BufRead as _, BufReader},
    process::{Child, Command, Stdio},
};

/// An empty agent, which ends with its test.
struct DevAgent(Child);

impl DevAgent {
    async fn start() -> Result<(Self, Client), Error> {
        let mut command = Command::new(PROGRAM);
        command.args(["agent", "--dev", "--output", "json"]).stdout(Stdio::piped());
        let mut agent = Self(command.spawn().expect("roundelay is installed"));

        let mut line = String::new();
        BufReader::new(agent.0.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        let ready: serde_json::Value = serde_json::from_str(&line).expect("the agent starts");

        let client = Client::connect_to(ready["listen"].as_str().unwrap()).await?;
        Ok((agent, client))
    }
}

impl Drop for DevAgent {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test]
async fn backup_saves_its_state() -> Result<(), Error> {
    let (_agent, client) = DevAgent::start().await?;

    let guard = client.lock("backup").await?;
    client.set("backup/state", "complete").await?;
    guard.release().await?;

    assert_eq!(client.get("backup/state").await?.unwrap().payload, "complete");
    Ok(())
}

#[test]
fn manual_shows_this_example() {
    let source = include_str!("dev_agent.rs");
    let example = &source[source.find("use roundelay_client").unwrap()..];
    let (example, _) = example.split_once("\n#[test]").unwrap();

    let page = include_str!("../../../../../docs/rust.md");
    assert!(page.contains(&example.replace("PROGRAM", "\"roundelay\"")));
}
