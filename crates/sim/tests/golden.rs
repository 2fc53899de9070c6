//! Golden transcripts: short and readable runs.
//!
//! Each `*.txt` file in `golden` has a comment, a script, a line of dashes, and the expected
//! transcript. `src/story/script.rs` describes the script language. All invariants are checked.
//!
//! ```text
//! cargo test --workspace --test simulator -- golden
//! UPDATE_GOLDEN=1 cargo test --workspace --test simulator -- golden      updates the transcripts
//! ```

mod guide;

use roundelay_sim::{
    run::Failure,
    story::{KNOWN, Script, play},
};
use std::{env, fs, path::Path};

const SEPARATOR: &str = "----------------------------------------";
/// Longer transcripts are hard to read.
const LINES_MAX: usize = 45;

#[test]
fn stories_match_their_transcripts() {
    let update = env::var_os("UPDATE_GOLDEN").is_some();
    let folder = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden"));
    let mut stories: Vec<_> = folder.unwrap().map(|entry| entry.unwrap().path()).collect();
    stories.retain(|path| path.extension().is_some_and(|end| end == "txt"));
    stories.sort();
    assert!(stories.len() >= 12, "only {} stories", stories.len());
    let wrong: Vec<String> = stories.iter().filter_map(|path| check(path, update).err()).collect();
    assert!(
        wrong.is_empty(),
        "{}\nIf the difference is intended:\n  \
         UPDATE_GOLDEN=1 cargo test --workspace --test simulator -- golden\nand read the diff.",
        wrong.join("\n")
    );
}

/// Runs a story, and compares or updates its transcript.
fn check(path: &Path, update: bool) -> Result<(), String> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let text = fs::read_to_string(path).map_err(|error| format!("{name}: {error}"))?;
    let (script, expected) = match text.split_once(&format!("{SEPARATOR}\n")) {
        Some(halves) => halves,
        None if update => (text.as_str(), ""),
        None => return Err(format!("{name} has no transcript")),
    };
    let transcript = run(script).map_err(|error| format!("{name}: {error}"))?;
    let lines = transcript.lines().count();
    if !(3..=LINES_MAX).contains(&lines) {
        return Err(format!("{name}: {lines} lines\n{transcript}"));
    }
    if update {
        let story = format!("{script}{SEPARATOR}\n{transcript}");
        return fs::write(path, story).map_err(|error| format!("{name}: {error}"));
    }
    let Some(diff) = diff(expected, &transcript) else { return Ok(()) };
    Err(format!("{name} differs (- expected, + actual):\n{diff}"))
}

/// Returns the lines from the first difference to the last one, or `None` if there is none.
fn diff(expected: &str, actual: &str) -> Option<String> {
    let (old, new): (Vec<&str>, Vec<&str>) = (expected.lines().collect(), actual.lines().collect());
    let head = old.iter().zip(&new).take_while(|(a, b)| a == b).count();
    let (old, new) = (&old[head..], &new[head..]);
    let tail = old.iter().rev().zip(new.iter().rev()).take_while(|(a, b)| a == b).count();
    let [removed, added] = [old, new].map(|lines| &lines[..lines.len() - tail]);
    (old != new).then(|| format!("- {}\n+ {}", removed.join("\n- "), added.join("\n+ ")))
}

/// Returns the transcript of a script.
fn run(script: &str) -> Result<String, String> {
    let played = play(&Script::parse(script)?, &mut |_| ())?;
    match played.failure {
        None => Ok(played.transcript),
        Some(failure) => Err(format!("{failure}\n{}", played.transcript)),
    }
}

#[test]
fn story_fails_without_its_rule() {
    for known in KNOWN {
        for (mutation, property) in known.rules {
            let script = Script::parse(known.script()).unwrap().without(&format!("{mutation:?}"));
            let played = play(&script.unwrap(), &mut |_| ()).unwrap();
            let violated = played.failure.as_ref().map(Failure::property);
            assert_eq!(violated, Some(*property), "{} without {mutation:?}:\n{played}", known.name);
        }
    }
}

#[test]
fn invalid_scripts_are_rejected() {
    let error = |lines: &str| run(&format!("# What is shown.\nnodes p1 p2\n{lines}")).unwrap_err();
    assert!(error("at 1s p1: dance").contains("line 3: at 1s p1: dance"));
    assert!(error("at 1s p3: leave").contains("p3"));
    assert!(error("at soon p1: leave").contains("soon"));
    assert!(error("part lock\nuntil 1s").contains("line 3: part lock"));
    assert!(error("at 1s p1: leave").contains("until"));
    assert!(run("nodes p1\nuntil 1s").unwrap_err().contains("comment"));
}

#[test]
fn different_lines_are_marked() {
    assert_eq!(diff("a\nb", "a\nb\n"), None);
    assert_eq!(diff("a\nb\nc", "a\nx\ny\nc").unwrap(), "- b\n+ x\n+ y");
}
