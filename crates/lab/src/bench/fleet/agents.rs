//! The processes of a fleet. They share a file of machines, a key and a command line.

use super::calls::{self, eventually};
use crate::{bench::processes::temporary_key, machine};
use anyhow::{Context as _, bail};
use futures_util::{StreamExt as _, TryStreamExt as _, future::try_join_all, stream};
use roundelay::{file, roles::SIZE_DEFAULT};
use roundelay_client::api::v1;
use roundelay_program::Usage;
use rustix::process::{Pid, Signal, kill_process};
use std::{
    env,
    fs::{self, File},
    path::PathBuf,
    process::Stdio,
};
use tempfile::TempDir;
use tokio::process::{Child, Command};

/// The command line of every agent. Its name, which would be the host name, is in its environment.
const COMMAND: &str =
    "agent --config /dev/null --join ../machines.txt --group-key ../group.key --data-dir data";
/// How many agents are asked for their first lock at the same time.
const LOCKS_AT_ONCE: usize = 32;

/// The running agents.
pub(super) struct Agents {
    /// Declared before the directory, so that the processes end before it is removed.
    running: Vec<Agent>,
    dir: TempDir,
    logs: PathBuf,
    /// The number of agents that have been started.
    started: usize,
}

struct Agent {
    name: String,
    address: String,
    process: Child,
}

/// The view of the group.
pub(super) struct View {
    pub(super) number: u64,
    pub(super) members: Vec<String>,
}

impl Agents {
    /// Prepares a fleet whose agents write their output into the directory `logs`.
    pub(super) fn new(logs: Option<PathBuf>) -> anyhow::Result<Self> {
        // The benchmark has a connection to every agent.
        machine::raise_file_limit();

        let (_, dir) = temporary_key()?;
        let logs = logs.unwrap_or_else(|| dir.path().into());
        fs::create_dir_all(&logs)
            .map_err(|error| Usage(format!("--logs: cannot create {}: {error}", logs.display())))?;
        Ok(Self { running: Vec::new(), dir, logs, started: 0 })
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.running.iter().map(|agent| agent.name.clone()).collect()
    }

    pub(super) fn addresses(&self) -> Vec<String> {
        self.running.iter().map(|agent| agent.address.clone()).collect()
    }

    pub(super) fn address(&self, name: &str) -> String {
        let agent = self.running.iter().find(|agent| agent.name == name);
        agent.expect("the caller has the name from this fleet").address.clone()
    }

    /// The name and the process id of each agent.
    pub(super) fn processes(&self) -> impl Iterator<Item = (&String, u32)> {
        self.running.iter().filter_map(|agent| Some((&agent.name, agent.process.id()?)))
    }

    /// Adds machines to the file, and starts their agents at once. Returns their addresses.
    pub(super) fn start(&mut self, count: usize) -> anyhow::Result<Vec<String>> {
        let addresses = machine::free_addresses(count)?;
        let names: Vec<String> =
            (1..=count).map(|new| format!("m{}", self.started + new)).collect();
        self.started += count;

        let known = self.running.iter().map(|agent| (&agent.name, &agent.address));
        let machines = known.chain(names.iter().zip(&addresses));
        let lines: Vec<String> = machines.map(|(name, at)| format!("{name} {at}\n")).collect();
        file::replace(&self.dir.path().join("machines.txt"), lines.concat().as_bytes())
            .context("cannot write the file of machines")?;

        for (name, address) in names.into_iter().zip(addresses.clone()) {
            let process = self.spawn(&name).with_context(|| format!("cannot start {name}"))?;
            self.running.push(Agent { name, address, process });
        }
        Ok(addresses)
    }

    /// Sends a signal to these agents, and waits until they have exited.
    pub(super) async fn end(&mut self, names: &[String], signal: Signal) -> anyhow::Result<()> {
        self.check_running()?;

        let is_named = |agent: &mut Agent| names.contains(&agent.name);
        let mut ending: Vec<Agent> = self.running.extract_if(.., is_named).collect();
        for agent in &ending {
            let pid = agent.process.id().and_then(|id| Pid::from_raw(id.cast_signed()));
            kill_process(pid.context("an agent has no process")?, signal)?;
        }

        let exits = try_join_all(ending.iter_mut().map(|agent| agent.process.wait()));
        let exits = calls::in_time("the exit of agents", exits).await??;
        let failed = ending.iter().zip(exits).find(|(_, exit)| !exit.success());
        match failed {
            Some((agent, exit)) if signal == Signal::TERM => {
                bail!("{} has ended with {exit}: {}", agent.name, self.last_line(&agent.name))
            }
            _ => Ok(()),
        }
    }

    /// Waits until each of these agents has granted a lock.
    pub(super) async fn wait_for_locks(&mut self, addresses: &[String]) -> anyhow::Result<()> {
        let lock = async |address: &String| {
            let what = format!("a lock at {address}");
            eventually(&what, async || calls::lock_once(address, address).await).await
        };

        let locks = stream::iter(addresses).map(lock).buffer_unordered(LOCKS_AT_ONCE);
        let granted: anyhow::Result<()> = locks.try_collect().await;
        self.check_running().and(granted)
    }

    /// Waits until a member is in a view that has all of its places, and only running agents.
    pub(super) async fn wait_full_group(&mut self) -> anyhow::Result<View> {
        let names = self.names();
        let mut address = self.running[0].address.clone();

        let view = eventually("a full group", async || {
            let mut calls = calls::connect(&address).await?;
            let v1::MembersResponse { view, mut members, .. } =
                calls.members(v1::MembersRequest::default()).await?.into_inner();
            members.retain(|member| member.member);

            // The answer of an observer may be out of date, so only that of a member counts.
            let is_member = members.iter().any(|member| member.address == address);
            let running: Vec<_> = members.iter().filter(|it| names.contains(&it.name)).collect();
            if !is_member && let Some(member) = running.first() {
                address.clone_from(&member.address);
            }

            let is_full = running.len() == SIZE_DEFAULT && members.len() == SIZE_DEFAULT;
            let members: Vec<String> = members.into_iter().map(|member| member.name).collect();
            anyhow::ensure!(is_member && is_full, "view {view} has {}", members.join(" "));
            Ok(View { number: view, members })
        })
        .await;
        self.check_running().and(view)
    }

    fn spawn(&self, name: &str) -> anyhow::Result<Child> {
        let home = self.dir.path().join(name);
        fs::create_dir(&home)?;
        let log = File::create(self.log(name))?;

        let mut command = Command::new(env::current_exe()?);
        command.args(COMMAND.split(' ')).current_dir(home).env_clear().env("ROUNDELAY_NAME", name);
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).kill_on_drop(true);
        Ok(command.spawn()?)
    }

    fn check_running(&mut self) -> anyhow::Result<()> {
        for index in 0..self.running.len() {
            if let Some(exit) = self.running[index].process.try_wait()? {
                let name = &self.running[index].name;
                bail!("{name} has ended by itself with {exit}: {}", self.last_line(name));
            }
        }
        Ok(())
    }

    fn log(&self, name: &str) -> PathBuf {
        self.logs.join(format!("{name}.log"))
    }

    fn last_line(&self, name: &str) -> String {
        let log = fs::read_to_string(self.log(name)).unwrap_or_default();
        log.lines().next_back().unwrap_or("no output").to_owned()
    }
}
