//! Changes the key of a running group as described in SECURITY.md.

use super::read_until;
use crate::process::{Dir, Process, SOON, all_leave, free_ports, run};
use std::{process::Command, thread, time::Duration};

/// Agents read the key file every ten seconds.
const READ: Duration = Duration::from_millis(10_500);

#[test]
fn key_rotation_interrupts_nobody() {
    let dir = Dir::new();
    for key in ["old.key", "new.key"] {
        assert_eq!(run(&dir, &["key", "generate", key], "").code, Some(0));
    }
    let shell = |text: &str| {
        let done = Command::new("sh").args(["-c", text]).current_dir(dir.path()).status();
        assert!(done.unwrap().success(), "{text}");
    };
    shell("cp old.key group.key");
    let places = free_ports::<3>().map(|port| format!("127.0.0.1:{port}"));
    let start = |index: usize, key: &str| {
        let name = ["web1", "web2"][index];
        let args = ["agent", "--output", "json", "--name", name, "--listen", &places[index]];
        let join = ["--join", &places[0]];
        let join = if index == 0 { &[][..] } else { &join };
        let keeps = ["--data-dir", name, "--group-key", key];
        let mut agent = Process::start(&dir, &[&args[..], &keeps, join].concat());
        agent.wait_for("view");
        agent
    };
    let mut agents = [start(0, "group.key"), start(1, "group.key")];
    for (step, keys) in ["old.key new.key", "new.key old.key", "new.key"].into_iter().enumerate() {
        shell(&format!("umask 077; cat {keys} >next.key && mv next.key group.key"));
        thread::sleep(READ);
        // Links are reestablished with the new key.
        let agent = &mut agents[step % 2];
        agent.signal("TERM");
        all_leave([&mut *agent]);
        *agent = start(step % 2, "group.key");
        for place in &places[..2] {
            let lock = run(&dir, &["lock", "nightly", "--agent", place, "--", "true"], "");
            assert_eq!(lock.code, Some(0), "{keys}: {}", lock.stderr);
        }
    }
    // An agent with only the old key can no longer join.
    let mut late = Process::start(
        &dir,
        &[
            "agent",
            "--name",
            "web3",
            "--listen",
            &places[2],
            "--group-key",
            "old.key",
            "--join",
            &places[0],
        ],
    );
    read_until(&mut late, "it has a different key or authority than this node");
    late.signal("KILL");
    for agent in &agents {
        agent.signal("TERM");
    }
    all_leave(&mut agents);
}

#[test]
fn wrong_key_is_not_taken_for_death() {
    let dir = Dir::new();
    for key in ["group.key", "other.key"] {
        assert_eq!(run(&dir, &["key", "generate", key], "").code, Some(0));
    }
    let places = free_ports::<3>().map(|port| format!("127.0.0.1:{port}"));
    let start = |index: usize, key: &str| {
        let (name, listen) = (["web1", "web2", "web3"][index], &places[index]);
        let args = ["agent", "--name", name, "--listen", listen, "--data-dir", name];
        let join = ["--join", &places[0]];
        let join = if index == 0 { &[][..] } else { &join };
        Process::start(&dir, &[&args[..], &["--group-key", key], join].concat())
    };
    let mut agents = [0, 1, 2].map(|index| {
        let mut agent = start(index, "group.key");
        read_until(&mut agent, &format!("view {}:", index + 1));
        agent
    });
    agents[2].signal("KILL");
    agents[2].wait_end(SOON);
    agents[2] = start(2, "other.key");
    read_until(
        &mut agents[2],
        "They are running, but refuse the connection: see \"no link to …\" above",
    );
    let force = ["force", "--dead", "web1,web2", "--agent", &places[2]];
    let refused = run(&dir, &force, "");
    assert_ne!(refused.code, Some(0));
    assert!(refused.stderr.contains("something answers at"), "{}", refused.stderr);
    // The user can confirm that the answering machine is another one.
    let forced = run(&dir, &[&force[..], &["--anyway"]].concat(), "");
    assert_eq!(forced.code, Some(0), "{}", forced.stderr);
}
