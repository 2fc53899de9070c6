//! Runs the quick start of the README exactly as written.

use super::{machines::Site, read_until};
use crate::process::{Process, SOON, finish};
use std::{fs, time::Instant};

const README: &str = include_str!("../../../../../README.md");

/// The commands of the first code block with this line, each with its comment.
fn block(line: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    let mut blocks = README.split("```sh\n").map(|block| block.split("```").next().unwrap());
    let block = blocks.find(|block| block.contains(line)).expect("the README has it");
    let parts = |line: &'static str| line.split_once(" # ").unwrap_or((line, ""));
    block.lines().map(parts).map(|(command, where_to)| (command.trim(), where_to.trim()))
}

#[test]
fn readme_walk_on_three_machines() {
    let Some(site) = Site::new(4) else { return };
    let run = |machine, text: &str| {
        let ended = finish(site.shell(machine, text), "");
        assert_eq!(ended.code, Some(0), "{text}: {}", ended.stderr);
        ended.stdout
    };
    for machine in 1..=3 {
        run(machine, "printf '#!/bin/sh\\necho saved\\n' > backup.sh; chmod +x backup.sh");
    }
    let (mut settings, mut last) = ("", "");
    let mut agents: Vec<Process> = Vec::new();
    for (command, place) in block("roundelay key generate") {
        match place {
            "once: copy group.key to every machine" => {
                run(1, command);
                for other in ["2", "3"] {
                    let home = |machine| site.dir.path().join(machine).join("group.key");
                    fs::copy(home("1"), home(other)).unwrap();
                }
            }
            "on every machine" => settings = command,
            "on the first machine" | "on the second machine" | "on the third machine" => {
                let text = format!("{settings}\nexec {command}");
                let mut agent = site.shell(agents.len() + 1, &text);
                read_until(&mut agent, "in the group");
                agents.push(agent);
                last = command;
            }
            "on any machine, in another terminal" => {
                for machine in 1..=agents.len() {
                    assert_eq!(run(machine, command), "saved\n");
                }
            }
            _ => panic!("{command}: unknown place {place:?}"),
        }
    }
    assert_eq!(agents.len(), 3);

    // A machine without the key is refused, even with --insecure.
    let other = last.replace("web3", "web4").replace("10.0.0.6", "10.0.0.7");
    let refused = finish(site.shell(4, &other), "");
    assert!(
        refused.code == Some(2) && refused.stderr.contains("--group-key"),
        "{}",
        refused.stderr
    );
    let mut stranger = site.shell(4, &format!("exec {other} --insecure"));
    read_until(&mut stranger, "it refused the connection: the caller uses no key");
    read_until(&mut agents[0], "10.0.0.7 was refused: the caller uses no key");
    for agent in &mut agents {
        agent.signal("TERM");
        assert_eq!(agent.wait_end(SOON).0, Some(0));
    }
}

/// The variant for a single machine.
#[test]
fn readme_walk_on_one_machine() {
    let Some(site) = Site::new(1) else { return };
    let commands = block("--listen 127.0.0.1:7465").map(|(command, _)| command);
    let (starts, others): (Vec<_>, Vec<_>) =
        commands.partition(|command| command.starts_with("roundelay agent"));
    let start = |command: &str| {
        let mut agent = site.shell(1, &format!("exec {command}"));
        read_until(&mut agent, "in the group");
        agent
    };
    let mut agents: Vec<Process> = starts.into_iter().map(start).collect();
    let members = finish(site.shell(1, "roundelay members"), "");
    assert_eq!(members.stdout.matches(" is up, member").count(), 3, "{}", members.stdout);

    let [lock, locks] = others[..] else { panic!("{others:?}") };
    let mut holder = site.shell(1, &format!("exec {lock}"));
    let deadline = Instant::now() + SOON;
    while !finish(site.shell(1, locks), "").stdout.contains("nightly: held by web1") {
        assert!(Instant::now() < deadline, "nobody holds the lock");
    }
    holder.signal("TERM");
    holder.wait_end(SOON);
    for agent in &mut agents {
        agent.signal("TERM");
        assert_eq!(agent.wait_end(SOON).0, Some(0));
    }
}
