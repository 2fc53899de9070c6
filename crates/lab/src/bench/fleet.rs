//! Starts the members of a benchmark group: as processes, as threads of this process, or as this
//! process itself.

use super::{
    machine,
    member::{self, Cost, Place, Work, name},
};
use crate::{
    args::{
        bench::{Judge, Members},
        security::{Keys, Security},
    },
    failure::Usage,
    key,
    ports::free_addresses,
};
use anyhow::{Context, anyhow, bail};
use futures_util::future::try_join_all;
use std::{
    hash::{BuildHasher, RandomState},
    path::PathBuf,
    process::Stdio,
    thread,
};
use tokio::{process::Command, runtime, sync::oneshot};

/// The figures of the members.
pub(super) enum Ran<F> {
    /// This process is a member of its own.
    Alone(F),
    /// The figures of all members, in their order.
    All(Vec<F>),
}

/// Runs the members that this process has to start.
pub(super) async fn run<W: Work>(
    members: &Members,
    judge: &Judge,
    work: &W,
) -> anyhow::Result<Ran<W::Figures>> {
    machine::check_pin(members.pin)?;
    if let Some(number) = members.node {
        if judge.html.is_some() {
            return Err(Usage(
                "--html cannot be used with --node, which measures only one member; omit it".into(),
            )
            .into());
        }
        check_group(number, &members.group)?;
        let group = members.group.clone();
        let figures = member::run(work, place(members, judge, number - 1, group)).await?;
        return Ok(Ran::Alone(figures));
    }
    let group = free_addresses(members.nodes.into())?;
    let key = members.tls.then(GroupKey::new).transpose()?;
    let security = key.as_ref().map_or_else(|| members.security.clone(), GroupKey::security);
    let members = &Members { security, ..members.clone() };
    let all = if members.in_process {
        threads(members, judge, work, &group).await?
    } else {
        processes(members, judge, work, &group).await?
    };
    Ok(Ran::All(all))
}

/// The key file of one run. It is deleted at the end.
pub(super) struct GroupKey(PathBuf);

impl GroupKey {
    pub(super) fn new() -> anyhow::Result<Self> {
        let random = RandomState::new().hash_one(std::process::id());
        let path = std::env::temp_dir().join(format!("roundelay-bench-{random:016x}.key"));
        key::generate(&path).with_context(|| format!("cannot write {}", path.display()))?;
        Ok(Self(path))
    }

    pub(super) fn security(&self) -> Security {
        let keys = Keys { group_key: Some(self.0.clone()), ..Keys::default() };
        Security { keys, insecure: false }
    }
}

impl Drop for GroupKey {
    fn drop(&mut self) {
        // Nobody needs the file any more, and an error here has no remedy.
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Adds up what the members used. Meaningful only if all of them ran on this machine.
pub(super) fn total(members: &Members, costs: impl Iterator<Item = Cost>) -> Cost {
    costs.fold(Cost::default(), |sum, cost| Cost {
        // All threads share the clock of the process.
        cpu_us: if members.in_process {
            sum.cpu_us.max(cost.cpu_us)
        } else {
            sum.cpu_us + cost.cpu_us
        },
        // All members share the same network devices.
        packets: sum.packets.max(cost.packets),
        bytes: sum.bytes.max(cost.bytes),
        lock_messages: sum.lock_messages + cost.lock_messages,
        clock_messages: sum.clock_messages + cost.clock_messages,
    })
}

fn place(members: &Members, judge: &Judge, index: usize, group: Vec<String>) -> Place {
    let Members { own_thread, pin, ref security, .. } = *members;
    // Members that share a terminal print one line in total.
    let shown = !judge.quiet && (index == 0 || members.node.is_some());
    Place { index, group, security: security.clone(), own_thread, pin, shown }
}

/// Runs each member on a thread with its own runtime.
async fn threads<W: Work>(
    members: &Members,
    judge: &Judge,
    work: &W,
    group: &[String],
) -> anyhow::Result<Vec<W::Figures>> {
    let start = |index: usize| {
        let place = place(members, judge, index, group.to_vec());
        let (work, (done, figures)) = (work.clone(), oneshot::channel());
        let run = move || {
            let runtime = runtime::Builder::new_current_thread().enable_all().build();
            let ran = runtime.map_err(anyhow::Error::from).and_then(|runtime| {
                let ran = runtime.block_on(member::run(&work, place));
                runtime.shutdown_background();
                ran
            });
            // If the receiver is gone, another member has failed already.
            drop(done.send(ran));
        };
        thread::Builder::new().name(name(index)).spawn(run).context("cannot start a thread")?;
        Ok(async move {
            let ran = figures.await.unwrap_or_else(|_| Err(anyhow!("its thread ended")));
            ran.with_context(|| name(index))
        })
    };
    let started = (0..group.len()).map(start).collect::<anyhow::Result<Vec<_>>>()?;
    try_join_all(started).await
}

/// Runs each member as a process.
async fn processes<W: Work>(
    members: &Members,
    judge: &Judge,
    work: &W,
    group: &[String],
) -> anyhow::Result<Vec<W::Figures>> {
    let program = std::env::current_exe().context("cannot find this program")?;
    let start = |index: usize| {
        let mut command = Command::new(&program);
        command.args(["bench"]).args(work.flags());
        command.args(["--node", &(index + 1).to_string(), "--group", &group.join(",")]);
        command.args(flags(members));
        if !place(members, judge, index, Vec::new()).shown {
            command.arg("--quiet");
        }
        command.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true);
        let child = command.spawn().context("cannot start a process")?;
        Ok(async move {
            let ended = child.wait_with_output().await.context("cannot wait for a process")?;
            // A member reports the violations that it found in its figures.
            let line = String::from_utf8_lossy(&ended.stdout);
            match serde_json::from_str(&line) {
                Ok(figures) => Ok(figures),
                Err(_) if line.is_empty() => {
                    bail!("{} ended without a result ({})", name(index), ended.status)
                }
                Err(error) => bail!("{} printed {line:?}: {error}", name(index)),
            }
        })
    };
    let started = (0..group.len()).map(start).collect::<anyhow::Result<Vec<_>>>()?;
    // The first error drops the other members, which ends them.
    try_join_all(started).await
}

/// The flags that all members share.
fn flags(members: &Members) -> Vec<String> {
    let pin = clap::ValueEnum::to_possible_value(&members.pin).expect("no way to pin is hidden");
    let mut flags = vec!["--pin".into(), pin.get_name().into()];
    if members.own_thread {
        flags.push("--own-thread".into());
    }
    if let Some(key) = &members.security.keys.group_key {
        flags.extend(["--group-key".into(), key.display().to_string()]);
    }
    flags
}

/// Refuses a list of addresses that cannot be a group with this node.
fn check_group(number: usize, group: &[String]) -> Result<(), Usage> {
    let count = group.len();
    if !(1..=count).contains(&number) {
        let range = if count == 1 { "only --node 1".into() } else { format!("1 to {count}") };
        let listed = if count == 1 { "1 address".into() } else { format!("{count} addresses") };
        return Err(Usage(format!("--node {number}: --group has {listed}; use {range}")));
    }
    for (index, address) in group.iter().enumerate() {
        let port = address.rsplit_once(':').filter(|(host, _)| !host.is_empty());
        if port.and_then(|(_, port)| port.parse::<u16>().ok()).is_none_or(|port| port == 0) {
            let text =
                format!("--group: {address:?} is not an address; write it like 10.0.0.1:7900");
            return Err(Usage(text));
        }
        if group[..index].contains(address) {
            return Err(Usage(format!(
                "--group: {address} is listed twice; each node needs its own"
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_checked() {
        let check = |number, group: &[&str]| {
            let group: Vec<String> = group.iter().map(ToString::to_string).collect();
            check_group(number, &group).map_err(|Usage(text)| text).err().unwrap_or_default()
        };
        let three = ["10.0.0.1:1", "10.0.0.2:1", "host:2"];
        assert_eq!(check(3, &three), "");
        assert!(check(4, &three).contains("use 1 to 3"));
        assert!(check(0, &three).contains("use 1 to 3"));
        assert!(check(2, &three[..1]).contains("only --node 1"));
        for wrong in ["", "host", "host:", ":1", "host:0", "host:x", "host:65536"] {
            assert!(check(1, &["a:1", wrong]).contains("is not an address"), "{wrong}");
        }
        assert!(check(1, &["a:1", "b:1", "a:1"]).contains("listed twice"));
    }
}
