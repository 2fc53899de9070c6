//! Completions and man pages cover all visible commands.

use crate::process::{Dir, run};
use std::{collections::BTreeSet, fs, process::Command};

/// The commands that `roundelay help` lists.
fn commands(dir: &Dir) -> BTreeSet<String> {
    let help = run(dir, &["--help"], "").stdout;
    let list = help.split_once("Commands:\n").unwrap().1.split_once("\n\n").unwrap().0;
    let named = list.lines().filter_map(|line| line.strip_prefix("  "));
    let named = named.filter(|line| !line.starts_with(' '));
    named.map(|line| line.split(' ').next().unwrap().to_owned()).collect()
}

/// The completions that bash offers for the last word.
fn offered(script: &str, words: &[&str]) -> BTreeSet<String> {
    let last = words.len() - 1;
    let (word, before) = (words[last], words[last - 1]);
    let complete = format!(
        "{script}\nCOMP_WORDS=({}); COMP_CWORD={last}\n_roundelay roundelay '{word}' '{before}'\n\
         printf '%s\\n' \"${{COMPREPLY[@]}}\"",
        words.join(" ")
    );
    let said = Command::new("bash").args(["-c", &complete]).output().unwrap();
    let (said, errors) = (said.stdout, String::from_utf8_lossy(&said.stderr).into_owned());
    assert_eq!(errors, "");
    String::from_utf8(said).unwrap().lines().map(str::to_owned).collect()
}

#[test]
fn shell_completion_works() {
    let dir = Dir::new();
    let script = run(&dir, &["completions", "bash"], "").stdout;
    let mut commands = commands(&dir);
    assert!(commands.contains("lock") && !commands.contains("guarded"), "{commands:?}");
    let mut all = offered(&script, &["roundelay", "''"]);
    all.retain(|word| !word.starts_with('-'));
    // An alias is completed, too.
    commands.insert("gossiping".into());
    assert_eq!(all, commands);
    assert_eq!(offered(&script, &["roundelay", "memb"]), ["members".to_owned()].into());
    let flags = offered(&script, &["roundelay", "lock", "--t"]);
    assert_eq!(flags, ["--timeout", "--try"].map(str::to_owned).into());
    let formats = offered(&script, &["roundelay", "members", "--output", "''"]);
    assert_eq!(formats, ["human", "json"].map(str::to_owned).into());
    for shell in ["zsh", "fish", "elvish", "powershell"] {
        let script = run(&dir, &["completions", shell], "").stdout;
        assert!(script.contains("members") && !script.contains("guarded"), "{shell}");
    }
}

#[test]
fn every_command_has_a_man_page() {
    let dir = Dir::new();
    let written = run(&dir, &["man", "--dir", "share/man1"], "");
    assert_eq!((written.code, written.stderr), (Some(0), String::new()));
    let read = |name: &str| fs::read_to_string(dir.path().join("share/man1").join(name)).unwrap();
    for command in commands(&dir).iter().filter(|command| *command != "help") {
        let page = read(&format!("roundelay-{command}.1"));
        assert!(page.contains(&format!(".TH roundelay-{command} 1")), "{page}");
        assert_eq!(run(&dir, &["man", command], "").stdout, page);
    }
    assert!(read("roundelay.1").contains("roundelay\\-lock(1)"));
    assert!(read("roundelay-key-generate.1").contains("group.key"));
    let unknown = run(&dir, &["man", "dance"], "");
    assert_eq!((unknown.code, unknown.stdout), (Some(2), String::new()));
    assert!(unknown.stderr.contains("unknown command \"dance\""), "{}", unknown.stderr);
}
