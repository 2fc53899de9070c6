//! Runs the README's commands for three machines exactly as written.

use crate::harness::{Process, machines::Machines};
use std::fs;

const README: &str = include_str!("../../../../../README.md");

/// The commands of the first code block with this line, each with its comment.
fn block(line: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    let mut blocks = README.split("```sh\n").map(|block| block.split("```").next().unwrap());
    let block = blocks.find(|block| block.contains(line)).expect("the README has it");
    let parts = |line: &'static str| line.split_once(" # ").unwrap_or((line, ""));
    block.lines().map(parts).map(|(command, comment)| (command.trim(), comment.trim()))
}

#[test]
fn readme_works_on_three_machines() {
    let Some(machines) = Machines::new(4) else { return };
    let run = |machine, script: &str| machines.shell(machine, script).pipe("").ok();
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
                    let home = |machine| machines.dir.join(machine).join("group.key");
                    fs::copy(home("1"), home(other)).unwrap();
                }
            }
            "on every machine" => settings = command,
            "on the first machine" | "on the second machine" | "on the third machine" => {
                let text = format!("{settings}\nexec {command}");
                let mut agent = machines.shell(agents.len() + 1, &text);
                agent.wait_text(if agents.is_empty() { "roundelay init" } else { "in the group" });
                agents.push(agent);
                last = command;
            }
            "once, in another terminal there: create the group" => _ = run(1, command),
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
    machines.shell(4, &other).pipe("").reports(2, "--group-key");
    let mut keyless = machines.shell(4, &format!("exec {other} --insecure"));
    keyless.wait_text("it refused the connection: the caller uses no key");
    agents[0].wait_text("10.0.0.7 was refused: the caller uses no key");
    agents.iter_mut().for_each(Process::stop);
}
