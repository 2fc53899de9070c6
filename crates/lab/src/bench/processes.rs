//! Runs the members of a benchmark group as processes or threads, and reports their result.

use super::{
    finish,
    member::{self, Benchmark},
};
use crate::{
    args::bench::{Members, ReportArgs},
    json::Object,
    machine, node_name, os,
};
use anyhow::{Context, anyhow, bail, ensure};
use futures_util::future::try_join_all;
use roundelay::{Credentials, file};
use roundelay_program::{
    Usage,
    args::{Keys, Security},
};
use std::{
    ffi::OsStr,
    process::{ExitCode, Stdio},
    slice, thread,
};
use tempfile::TempDir;
use tokio::{process::Command, runtime, sync::oneshot};

/// Runs the whole group, or with `--node` a single member, and prints the result.
pub(super) async fn run<B: Benchmark>(
    benchmark: &B,
    members: &Members,
    args: &ReportArgs,
) -> anyhow::Result<ExitCode> {
    os::check_pin(members.pin)?;
    if let Some(number) = members.node {
        let no_html = "--html cannot be used with --node, which measures only one member; omit it";
        ensure!(args.html.is_none(), Usage(no_html.into()));
        check_group(number, &members.group)?;
        let figures = member::run(benchmark, members, number - 1, !args.quiet).await?;
        let violations = benchmark.violations(slice::from_ref(&figures));
        return finish(Object::default().with_fields(figures), None, violations, args).await;
    }
    let group = machine::free_addresses(members.nodes.into())?;
    let key = members.tls.then(temporary_key).transpose()?;
    let security = key.as_ref().map_or(&members.security, |(security, _)| security).clone();
    let members = &Members { group, security, ..members.clone() };
    // The members share a terminal, so only the first one shows its progress. The first error drops
    // the futures of the others, which kills their processes.
    let runs = (0..members.group.len()).map(|index| async move {
        let show_progress = index == 0 && !args.quiet;
        if members.in_process {
            run_thread(benchmark.clone(), members.clone(), index, show_progress).await
        } else {
            run_process(benchmark, members, index, show_progress).await
        }
    });
    let all = try_join_all(runs).await?;
    let (result, table) = benchmark.combine(&all, members.in_process);
    finish(result, Some(table), benchmark.violations(&all), args).await
}

/// Creates a group key for one run. It is deleted with its directory.
pub(super) fn temporary_key() -> anyhow::Result<(Security, TempDir)> {
    let dir = machine::temp_dir("bench")?;
    let path = dir.path().join("group.key");
    let key = Credentials::new_group_key()?;
    file::replace(&path, key.as_bytes())
        .with_context(|| format!("cannot write {}", path.display()))?;

    let keys = Keys { group_key: Some(path), ..Keys::default() };
    Ok((Security { keys, insecure: false }, dir))
}

/// Runs a member on a thread with its own runtime.
async fn run_thread<B: Benchmark>(
    benchmark: B,
    members: Members,
    index: usize,
    show_progress: bool,
) -> anyhow::Result<B::Figures> {
    let (done, figures) = oneshot::channel();
    let run = move || {
        let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
        let figures = runtime.block_on(member::run(&benchmark, &members, index, show_progress));
        runtime.shutdown_background();
        figures
    };
    // If the receiver is gone, another member has failed already.
    let thread = thread::Builder::new().name(node_name(index));
    thread.spawn(move || drop(done.send(run()))).context("cannot start a thread")?;
    figures.await.unwrap_or_else(|_| Err(anyhow!("its thread ended"))).context(node_name(index))
}

/// Runs a member as a child process with `--node`.
async fn run_process<B: Benchmark>(
    benchmark: &B,
    members: &Members,
    index: usize,
    show_progress: bool,
) -> anyhow::Result<B::Figures> {
    let pin = clap::ValueEnum::to_possible_value(&members.pin).expect("no variant is skipped");
    let mut command = Command::new(std::env::current_exe().context("cannot find this program")?);
    command.arg("bench").args(benchmark.flags().split(' ')).args(["--pin", pin.get_name()]);
    command.args(["--node", &(index + 1).to_string(), "--group", &members.group.join(",")]);
    command.args(members.own_thread.then_some("--own-thread"));
    command.args((!show_progress).then_some("--quiet"));
    command.args(key_flags(&members.security.keys));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true);
    let child = command.spawn().context("cannot start a process")?;
    let output = child.wait_with_output().await.context("cannot wait for a process")?;
    // The exit status is not checked: a member lists its violations in its figures.
    let name = node_name(index);
    let line = String::from_utf8_lossy(&output.stdout);
    if line.is_empty() {
        bail!("{name} ended without a result ({})", output.status);
    }
    serde_json::from_str(&line).map_err(|error| anyhow!("{name} printed {line:?}: {error}"))
}

/// The flags that pass these credentials to a child process.
fn key_flags(Keys { group_key, ca, cert, cert_key }: &Keys) -> Vec<&OsStr> {
    let flags =
        [("--group-key", group_key), ("--ca", ca), ("--cert", cert), ("--cert-key", cert_key)];
    let given = flags.into_iter().filter_map(|(flag, path)| Some((flag, path.as_ref()?)));
    given.flat_map(|(flag, path)| [OsStr::new(flag), path.as_os_str()]).collect()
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
    fn children_get_all_credentials() {
        for flags in ["--group-key a", "--ca a --cert b --cert-key c"] {
            assert_eq!(key_flags(&crate::args::parse(flags)).join(OsStr::new(" ")), flags);
        }
    }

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
