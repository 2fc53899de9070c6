//! Checks that the transcripts in the guide are current.

use super::diff;
use roundelay_sim::story::{Script, comment_of, find, play};
use std::{env, fs, path::Path};

/// The first line of a block with a story.
const COMMAND: &str = "$ roundelay sim story ";

#[test]
fn guide_has_current_transcripts() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/lecture");
    let mut stories = 0;
    for entry in fs::read_dir(&folder).expect("the guide").map_while(Result::ok) {
        let (path, text) = (entry.path(), fs::read_to_string(entry.path()).expect("a page"));
        stories += text.matches(COMMAND).count();
        let current = updated(&text);
        if env::var_os("UPDATE_GOLDEN").is_some() {
            fs::write(&path, current).unwrap();
        } else if let Some(diff) = diff(&text, &current) {
            panic!("{} is outdated; UPDATE_GOLDEN=1 updates it:\n{diff}", path.display());
        }
    }
    assert!(stories >= 3, "only {stories} stories");
}

/// Returns the page with current transcripts.
fn updated(page: &str) -> String {
    let (mut updated, mut lines) = (String::new(), page.lines());
    while let Some(line) = lines.next() {
        updated.extend([line, "\n"]);
        if let Some(command) = line.strip_prefix(COMMAND) {
            updated.extend([&output(command), "\n```\n"]);
            lines.by_ref().find(|line| *line == "```").expect("the block ends");
        }
    }
    updated
}

/// Returns the output of a command.
fn output(arguments: &str) -> String {
    let (name, rule) = match arguments.split_once(" --without ") {
        Some((name, rule)) => (name, Some(rule)),
        None => (arguments, None),
    };
    let text = find(name).unwrap_or_else(|| panic!("there is no story {name}")).script();
    let mut script = Script::parse(text).unwrap();
    if let Some(rule) = rule {
        script = script.without(rule).unwrap();
    }
    let played = play(&script, &mut |_| ()).unwrap();
    assert_eq!(played.failure.is_some(), rule.is_some(), "{arguments}:\n{played}");
    format!("{}\n\n{played}", comment_of(text))
}
