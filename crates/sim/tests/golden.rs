//! Golden transcripts: short and readable runs.
//!
//! Each `*.txt` file in `golden` has a comment, a script, a line of dashes, and the expected
//! transcript. `src/story/script.rs` describes the script language. All invariants are checked.
//!
//! ```text
//! cargo test --workspace --test simulator -- golden
//! UPDATE_GOLDEN=1 cargo test --workspace --test simulator -- golden      updates the transcripts
//! ```

mod diff;
mod guide;

use roundelay_sim::{
    run::Failure,
    story::{KNOWN, Script, play},
};
use std::{
    env, fs,
    path::{Path, PathBuf},
};

const SEPARATOR: &str = "----------------------------------------";
/// Longer transcripts are hard to read.
const LINES_MAX: usize = 45;

#[test]
fn stories_match_their_transcripts() {
    let update = env::var_os("UPDATE_GOLDEN").is_some();
    let stories = stories();
    assert!(stories.len() >= 12, "only {} stories", stories.len());
    let wrong: Vec<String> = stories.iter().filter_map(|path| check(path, update).err()).collect();
    assert!(
        wrong.is_empty(),
        "{}\nIf the difference is intended:\n  \
         UPDATE_GOLDEN=1 cargo test --workspace --test simulator -- golden\nand read the diff.",
        wrong.join("\n")
    );
}

fn stories() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden");
    let entries = fs::read_dir(folder).unwrap().map_while(Result::ok);
    let paths = entries.map(|entry| entry.path());
    let mut stories: Vec<PathBuf> =
        paths.filter(|path| path.extension().is_some_and(|end| end == "txt")).collect();
    stories.sort();
    stories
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
    let Some(diff) = diff::lines(expected, &transcript) else { return Ok(()) };
    Err(format!("{name} differs (- expected, + actual):\n{diff}"))
}

/// Returns the transcript of a script.
fn run(script: &str) -> Result<String, String> {
    let told = play(&Script::parse(script)?, &mut |_| ())?;
    match told.failure {
        None => Ok(told.transcript),
        Some(failure) => Err(format!("{failure}\n{}", told.transcript)),
    }
}

#[test]
fn story_fails_without_its_rule() {
    for known in KNOWN {
        for (mutation, promise) in known.rules {
            let script = Script::parse(known.script()).unwrap().without(&format!("{mutation:?}"));
            let told = play(&script.unwrap(), &mut |_| ()).unwrap();
            let violated = told.failure.as_ref().map(Failure::property);
            assert_eq!(violated, Some(*promise), "{} without {mutation:?}:\n{told}", known.name);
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
fn same_script_gives_same_transcript() {
    let script = "# Two nodes.\nnodes p1 p2\nparts lock\nshow lock\nfounded by p1\n\
                  at 1s p2: lock default\nuntil 2s\n";
    let story = run(script).unwrap();
    assert_eq!(run(script).unwrap(), story);
    assert!(story.contains("p2 ! granted default, fence 1"), "{story}");
}
