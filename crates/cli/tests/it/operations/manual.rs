//! Completions and man pages cover all visible commands.

use crate::harness::{Dir, assert_contains};
use std::collections::BTreeSet;

/// The commands that `roundelay help` lists.
fn commands(dir: &Dir) -> BTreeSet<String> {
    let help = dir.run("--help").ok();
    let list = help.split_once("<COMMAND>\n").unwrap().1.split_once("Options:").unwrap().0;
    let entries = list.lines().filter_map(|line| line.strip_prefix("  "));
    let entries = entries.filter(|line| !line.starts_with(' '));
    entries.map(|line| line.split(' ').next().unwrap().to_owned()).collect()
}

/// The completions that bash offers for the last word, with the script in `complete.sh`.
fn offered(dir: &Dir, words: &[&str]) -> BTreeSet<String> {
    let last = words.len() - 1;
    let (word, before, line) = (words[last], words[last - 1], words.join(" "));
    let script = format!(
        " -c . ./complete.sh; COMP_WORDS=({line}); COMP_CWORD={last}
         _roundelay roundelay '{word}' '{before}'; printf '%s\\n' \"${{COMPREPLY[@]}}\""
    );
    let ended = dir.start_other("bash", &script).pipe("");
    assert_eq!(ended.stderr, "");
    ended.stdout.lines().map(str::to_owned).collect()
}

#[test]
fn shell_completion_works() {
    let dir = Dir::new();
    dir.write("complete.sh", dir.run("completions bash").ok());
    let mut commands = commands(&dir);
    assert!(commands.contains("lock") && !commands.contains("guarded"), "{commands:?}");
    let mut all = offered(&dir, &["roundelay", "''"]);
    all.retain(|word| !word.starts_with('-'));
    // These are completed, too.
    commands.extend(["gossiping".into(), "help".into()]);
    assert_eq!(all, commands);
    let completes = |words: &[&str]| Vec::from_iter(offered(&dir, words));
    assert_eq!(completes(&["roundelay", "memb"]), ["members"]);
    assert_eq!(completes(&["roundelay", "lock", "--timeo"]), ["--timeout"]);
    assert_eq!(completes(&["roundelay", "members", "--output", "''"]), ["human", "json"]);
    for shell in ["zsh", "fish", "elvish", "powershell"] {
        let script = dir.run(&format!("completions {shell}")).ok();
        assert!(script.contains("members") && !script.contains("guarded"), "{shell}");
    }
}

#[test]
fn every_command_has_a_man_page() {
    let dir = Dir::new();
    assert_eq!(dir.run("man --dir share/man1").reports(0, "").stderr, "");
    let read = |name: &str| dir.read(&format!("share/man1/{name}.1"));
    for command in commands(&dir) {
        let page = read(&format!("roundelay-{command}"));
        assert_contains(&page, &format!(".TH roundelay-{command} 1"));
        assert_eq!(dir.run(&format!("man {command}")).ok(), page);
    }
    assert_contains(&read("roundelay"), "roundelay\\-lock(1)");
    assert_contains(&read("roundelay-key-generate"), "group.key");
    assert_contains(&read("roundelay-lock"), "Time between SIGTERM and SIGKILL");
    dir.run("man dance").is_refused("unknown command \"dance\"");
}
