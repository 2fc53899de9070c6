//! What differs between systems: the search for a command's processes, and agents for another processor.

use crate::harness::{Group, PROGRAM, Process, is_alive, is_available, quoted, signal, wait_until};
use std::{env, os::unix::process::CommandExt as _};

/// Each script prints the id of a process that would outlive it.
const ESCAPES: [&str; 3] = [
    "sleep 60 & echo $!; wait",
    // A daemon, with a session of its own.
    "(setsid sleep 60 & echo $!); sleep 60",
    // A child that ignores SIGTERM, and is an orphan without group or environment afterwards.
    "(trap '' TERM; exec setsid env -i sleep 60) & echo $!; wait",
];

/// An orphan without the environment, which is how macOS may show its own programs.
const HIDDEN_ORPHAN: &str = "(env -i sleep 60 & echo $!); sleep 60";

/// Runs a script under a lock with the implementation for macOS. The other tests are in another process group.
fn lock_as_on_macos(group: &Group, script: &str) -> Process {
    let mut command = group.command(0, "lock nightly");
    command.args(["--", "sh", "-c", script]).env("_ROUNDELAY_PORTABLE", "1").process_group(0);
    Process::spawn(&mut command)
}

#[test]
fn portable_search_ends_all_processes_before_the_next_grant() {
    let mut group = Group::joined(2, "");

    // On macOS, process 1 adopts every orphan. On Linux, a service manager may do that instead.
    let adopter =
        group.dir.shell("id=$(sleep 5 >/dev/null 2>&1 & echo $!); ps -o ppid= -p $id; kill $id");
    let hidden = (adopter.trim() == "1").then_some(HIDDEN_ORPHAN);

    for script in ESCAPES.into_iter().chain(hidden) {
        for cause in ["break", "front", "keeper"] {
            let mut holder = lock_as_on_macos(&group, script);
            let pid = holder.line();
            match cause {
                "break" => _ = group.ok(1, "unlock nightly --break"),
                "front" => holder.signal("KILL"),
                _ => signal(&holder.child(), "KILL"),
            }

            assert_eq!(group.ok(1, "lock nightly -- echo mine"), "mine\n");
            assert!(!is_alive(&pid), "after the {cause}, a process of `{script}` still runs");
            assert_eq!(holder.exit_code(), (cause != "front").then_some(76), "{cause}: {script}");
        }
    }
    group.stop();
}

#[test]
fn portable_search_keeps_the_lock_for_an_orphan() {
    let mut group = Group::joined(2, "");

    let mut holder = lock_as_on_macos(&group, "echo $$; setsid sleep 60 >/dev/null 2>&1 & echo $!");
    let (script, orphan) = (holder.line(), holder.line());
    wait_until("the end of the script", || !is_alive(&script));
    group.wait_report(1, "lock nightly --timeout 2s -- true", 75, "held by web1");

    signal(&orphan, "TERM");
    holder.expect_exit(0);
    group.ok(1, "lock nightly --try -- true");
    group.stop();
}

#[test]
fn portable_search_leaves_ignored_signals_ignored() {
    let mut group = Group::joined(1, "");
    let lock = format!("'{PROGRAM}' lock nightly --agent {}", group.address(0));
    let script =
        format!("_ROUNDELAY_PORTABLE=1 setsid nohup {lock} -- sh -c 'kill -HUP $$; echo survived'");

    assert_eq!(group.dir.shell(&script), "survived\n");
    group.stop();
}

#[test]
fn process_with_any_name_is_found() {
    let mut group = Group::joined(2, "");
    let child = r#"printf '\303' >/proc/self/comm; trap "echo stopped; exit" TERM; echo started"#;
    let script = format!("({child}; while sleep 0.1; do :; done) & wait");

    let mut holder =
        Process::spawn(group.command(0, "lock nightly").args(["--", "sh", "-c", &script]));
    holder.wait_text("started");
    group.ok(1, "unlock nightly --break");
    holder.finish().prints(76, "stopped");
    group.stop();
}

/// The numbers in the `/proc` of an outer namespace are not those of the processes inside.
#[test]
fn processes_are_found_in_the_proc_of_another_namespace() {
    const UNSHARE: &str = "unshare --map-root-user --pid --kill-child";
    if !is_available("process namespaces", &format!("{UNSHARE} true")) {
        return;
    }

    let mut group = Group::joined(2, "");
    let lock = format!("'{PROGRAM}' lock nightly --agent {}", group.address(0));
    let child = r#"trap "echo stopped; exit" TERM; echo started; while sleep 0.1; do :; done"#;
    let script = format!("exec {UNSHARE} {lock} -- sh -c '({child}) & wait'");

    let mut holder = Process::spawn(group.dir.command("sh", "").args(["-c", &script]));
    holder.wait_text("started");
    group.ok(1, "unlock nightly --break");
    holder.finish().prints(76, "stopped");
    group.stop();
}

#[test]
#[ignore = "needs a program for arm64 and qemu (make test-arm64)"]
fn arm64_agent_forms_a_group_with_native_ones() {
    let mut group = Group::new(3);
    group.dir.run("key generate").ok();
    let flags = "--data-dir $NAME --durable --group-key group.key";

    let program = quoted(env::var("ARM64_PROGRAM").expect("`make test-arm64` sets ARM64_PROGRAM"));
    group.dir.write("emulated", format!("#!/bin/sh\nexec qemu-aarch64 {program} \"$@\"\n"));
    group.dir.shell("chmod +x emulated");

    group.join(0, flags);
    group.join(1, flags);
    group.program = group.dir.join("emulated");
    group.join(2, flags);
    group.ok(2, "send from-arm64");
    group.ok(2, "publish config --retain from-arm64");

    // `lock` starts its own program again, which qemu cannot do without a change to the kernel's settings.
    group.program = PROGRAM.into();
    let fences = [0, 2, 1].map(|index| group.fence(index, "nightly"));
    assert!(fences.is_sorted_by(|a, b| a < b), "{fences:?}");
    group.wait_output(0, "deliveries --from 1 --once", "from-arm64");
    group.wait_output(1, "get config", "from-arm64");

    // The emulated agent is needed for the majority, and a native one can read its data.
    group.kill(&[1]);
    assert_eq!(group.ok(0, "send from-x86"), "2\n");
    group.remove(2).stop();
    group.join(2, flags);
    group.wait_output(2, "deliveries --from 1 --once", "from-x86");
    group.stop();
}
