//! A lecture on token rings, gossip and total order, played by the simulator in a browser.
//!
//! The [`page`] sends requests as JSON, and [`answer`] returns a whole run as a film. The page can therefore go
//! back and forth in time, and its address can contain the run. `roundelay sim play` answers over HTTP, and the
//! folder of `make lecture` in WebAssembly.

#![warn(missing_docs)]

pub mod lesson;
pub mod page;

use lesson::Lesson;
use roundelay_sim::{
    Scenario, Selection, attempt,
    story::{
        self, Rule, Script,
        film::{Ending, Film},
    },
};
use serde::Deserialize;
use serde_json::{Value, json};

/// The longest request, in bytes.
pub const REQUEST_BYTES_MAX: usize = 64 << 10;
/// The largest group of a random story.
pub const NODES_MAX: usize = 9;

/// A request of the page. Seeds are text, because the numbers of JavaScript have only 53 bits.
#[derive(Deserialize)]
#[serde(tag = "ask", rename_all = "lowercase")]
enum Request {
    /// All lessons, stories and rules.
    Catalog,
    /// The films of a lesson, with its sentences.
    Lesson { name: String },
    /// The script of a random story.
    Draw { seed: String, nodes: usize, trouble: bool },
    /// The film of a script, after the reader has added some lines. `without` is a rule, or `none`.
    Play { script: String, without: Option<String>, actions: Vec<String>, cautious: bool },
    /// The hash that `roundelay sim run` prints for a seed. It shows that a browser computes the same run.
    Hash { seed: String },
}

/// Answers a request of the page with `{"ok": …}`, or with `{"error": "…"}`.
pub fn answer(request: &[u8]) -> String {
    match respond(request) {
        Ok(value) => json!({ "ok": value }),
        Err(reason) => json!({ "error": reason }),
    }
    .to_string()
}

fn respond(request: &[u8]) -> Result<Value, String> {
    if request.len() > REQUEST_BYTES_MAX {
        return Err(format!("the script is longer than {} KiB", REQUEST_BYTES_MAX >> 10));
    }

    match serde_json::from_slice(request)
        .map_err(|error| format!("the link is damaged: {error}"))?
    {
        Request::Catalog => Ok(catalog()),
        Request::Lesson { name } => {
            let lesson = Lesson::find(&name).ok_or_else(|| format!("there is no lesson {name}"))?;
            Ok(json!(lesson.acts()))
        }
        Request::Draw { seed, nodes, trouble } => {
            Ok(story::draw(parse_seed(&seed)?, nodes.clamp(2, NODES_MAX), trouble).into())
        }
        Request::Play { script, without, actions, cautious } => {
            let ending = if cautious { Ending::AtViolation } else { Ending::AtHarm };
            Ok(json!(Film::of(&amend(&script, without.as_deref(), &actions)?, ending)?.folded()))
        }
        Request::Hash { seed } => {
            let report =
                attempt(&Scenario::of_sweep(parse_seed(&seed)?, Selection::ALL), &mut |_| ());
            Ok(format!("{:016x}", report.map_err(|failure| failure.to_string())?.hash).into())
        }
    }
}

fn catalog() -> Value {
    let stories = story::KNOWN.iter();
    let stories: Value = stories
        .map(|it| json!({ "name": it.name, "subject": it.subject, "script": it.script() }))
        .collect();

    json!({
        "lessons": Lesson::all().collect::<Vec<_>>(),
        "stories": stories,
        "rules": Rule::all().collect::<Vec<_>>(),
    })
}

fn amend(script: &str, without: Option<&str>, actions: &[String]) -> Result<Script, String> {
    let mut script = Script::parse(story::script_of(script))?;
    match without {
        Some("none") => script = script.with_all_rules(),
        Some(rule) => script = script.without(rule)?,
        None => {}
    }
    actions.iter().try_fold(script, |script, line| script.with_action(line))
}

fn parse_seed(text: &str) -> Result<u64, String> {
    text.trim()
        .parse()
        .map_err(|_| format!("the seed {text} is not a whole number from 0 to {}", u64::MAX))
}
