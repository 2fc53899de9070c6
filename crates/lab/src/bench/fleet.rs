//! Runs the members of a benchmark group as processes or threads, and reports their result.

use super::{
    finish,
    member::{self, Cost, Work},
};
use crate::{
    args::{
        bench::{Members, ReportArgs},
        security::{Keys, Security},
    },
    failure::Usage,
    key, machine, node_name,
};
use anyhow::{Context, anyhow, bail, ensure};
use futures_util::future::try_join_all;
use std::{
    path::PathBuf,
    process::{ExitCode, Stdio},
    slice, thread,
};
use tokio::{process::Command, runtime, sync::oneshot};

/// Runs the whole group, or with `--node` a single member, and prints the result.
pub(super) async fn run<W: Work>(
    work: &W,
    members: &Members,
    args: &ReportArgs,
) -> anyhow::Result<ExitCode> {
    machine::check_pin(members.pin)?;
    if let Some(number) = members.node {
        let no_html = "--html cannot be used with --node, which measures only one member; omit it";
        ensure!(args.html.is_none(), Usage(no_html.into()));
        check_group(number, &members.group)?;
        let figures = member::run(work, members, number - 1, !args.quiet).await?;
        return finish(&figures, None, work.violations(slice::from_ref(&figures)), args);
    }
    let group = machine::free_addresses(members.nodes.into())?;
    let key = members.tls.then(GroupKey::new).transpose()?;
    let security = key.as_ref().map_or_else(|| members.security.clone(), GroupKey::security);
    let members = &Members { group, security, ..members.clone() };
    // The members share a terminal, so only the first one shows its progress. The first error drops
    // the futures of the others, which kills their processes.
    let runs = (0..members.group.len()).map(|index| async move {
        let show_progress = index == 0 && !args.quiet;
        if members.in_process {
            run_thread(work.clone(), members.clone(), index, show_progress).await
        } else {
            run_process(work, members, index, show_progress).await
        }
    });
    let all = try_join_all(runs).await?;
    let violations = work.violations(&all);
    let outcome = work.outcome(members, &all, violations.len());
    finish(&outcome, Some(W::table(&outcome)), violations, args)
}

/// The key file of one run. It is deleted at the end.
pub(super) struct GroupKey(PathBuf);

impl GroupKey {
    pub(super) fn new() -> anyhow::Result<Self> {
        let path = machine::temp_path("bench").with_extension("key");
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
        // A leftover key is harmless: no group uses it any more.
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Adds up the costs of the members. Meaningful only if all of them ran on this machine.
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

/// Runs a member on a thread with its own runtime.
async fn run_thread<W: Work>(
    work: W,
    members: Members,
    index: usize,
    show_progress: bool,
) -> anyhow::Result<W::Figures> {
    let (done, figures) = oneshot::channel();
    let run = move || {
        let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
        let figures = runtime.block_on(member::run(&work, &members, index, show_progress));
        runtime.shutdown_background();
        figures
    };
    // If the receiver is gone, another member has failed already.
    let thread = thread::Builder::new().name(node_name(index));
    thread.spawn(move || drop(done.send(run()))).context("cannot start a thread")?;
    figures.await.unwrap_or_else(|_| Err(anyhow!("its thread ended"))).context(node_name(index))
}

/// Runs a member as a child process with `--node`.
async fn run_process<W: Work>(
    work: &W,
    members: &Members,
    index: usize,
    show_progress: bool,
) -> anyhow::Result<W::Figures> {
    let pin = clap::ValueEnum::to_possible_value(&members.pin).expect("no variant is skipped");
    let mut command = Command::new(std::env::current_exe().context("cannot find this program")?);
    command.arg("bench").args(work.flags().split(' ')).args(["--pin", pin.get_name()]);
    command.args(["--node", &(index + 1).to_string(), "--group", &members.group.join(",")]);
    command.args(members.own_thread.then_some("--own-thread"));
    command.args((!show_progress).then_some("--quiet"));
    if let Some(key) = &members.security.keys.group_key {
        command.arg("--group-key").arg(key);
    }
    command.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true);
    let child = command.spawn().context("cannot start a process")?;
    let output = child.wait_with_output().await.context("cannot wait for a process")?;
    // The exit status is not checked: a member lists its violations in its figures.
    let (name, line) = (node_name(index), String::from_utf8_lossy(&output.stdout));
    if line.is_empty() {
        bail!("{name} ended without a result ({})", output.status);
    }
    serde_json::from_str(&line).map_err(|error| anyhow!("{name} printed {line:?}: {error}"))
}

/// Checks the values of `--node` and `--group`.
fn check_group(number: usize, group: &[String]) -> Result<(), Usage> {
    let count = group.len();
    if !(1..=count).contains(&number) {
        let range = if count == 1 { "only --node 1".into() } else { format!("1 to {count}") };
        let listed = if count == 1 { "1 address".into() } else { format!("{count} addresses") };
        return Err(Usage(format!("--node {number}: --group has {listed}; use {range}")));
    }
    for (index, address) in group.iter().enumerate() {
        let port = address.rsplit_once(':').filter(|(host, _)| !host.is_empty());
        let port = port.and_then(|(_, port)| port.parse::<u16>().ok());
        let problem = if port.is_none_or(|port| port == 0) {
            format!("{address:?} is not an address; write it like 10.0.0.1:7900")
        } else if group[..index].contains(address) {
            format!("{address} is listed twice; each node needs its own")
        } else {
            continue;
        };
        return Err(Usage(format!("--group: {problem}")));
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
