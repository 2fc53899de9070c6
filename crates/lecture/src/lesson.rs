//! The lessons. Each is a file with a script, and with one sentence for each step of its film.
//!
//! ```text
//! # The title
//! nodes p1 p2 p3                    the script, as for `roundelay sim story`
//! ----- without keep-the-token      an act: a run of the script, here without a rule
//! | A sentence.                     a step at the same time as the previous one
//! p2 gets the lock | A sentence.    a step at the next event whose caption begins with these words
//! +50ms | A sentence.               a step after some time
//! !                                 the end of the film, with its own sentence about what is wrong
//! -----                             a second act, with all rules
//! ```
//!
//! A sentence is tied to an event, and not to a time. So a test notices when a change of the protocols makes it
//! untrue.

use roundelay_sim::story::{
    Rule, Script, Topic,
    film::{Ending, Film},
};
use serde::Serialize;

const SEPARATOR: &str = "-----";

macro_rules! lessons {
    ($($chapter:ident { $($name:literal,)* })*) => {
        const FILES: &[(Topic, &str, &str)] =
            &[$($((Topic::$chapter, $name, include_str!(concat!("../lessons/", $name, ".txt"))),)*)*];
    };
}

lessons! {
    Lock { "ring", "two-holders", "two-tokens", "cut-off", "dead-holder", }
    Gossip { "gossip", "echo", "missed-rumor", }
    Order { "clocks", "early-answer", "overtaking", "lost-message", }
}

/// A lesson.
#[derive(Clone, Copy, Debug, Serialize)]
#[non_exhaustive]
pub struct Lesson {
    /// The name in links.
    pub name: &'static str,
    /// The chapter.
    pub chapter: Topic,
    /// The title.
    pub title: &'static str,
    /// The script, with all rules.
    pub script: &'static str,
    /// The rule that the first act leaves out.
    pub rule: Option<Rule>,
    #[serde(skip)]
    text: &'static str,
}

/// One run of a lesson's script.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Act {
    /// The run.
    pub film: Film,
    /// The lesson stops at each of these.
    pub steps: Vec<Step>,
}

/// A moment of a film, with its sentence.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Step {
    /// The time in the film.
    pub at: f64,
    /// The sentence.
    pub text: String,
}

impl Lesson {
    /// Returns all lessons, in the order of the lecture.
    pub fn all() -> impl Iterator<Item = Self> {
        FILES.iter().map(|&(chapter, name, text)| {
            let (script, acts) = text.split_once(SEPARATOR).expect("a lesson has an act");
            let title = script.lines().next().unwrap_or_default().trim_start_matches("# ");
            let rule = missing_rule(acts.lines().next().unwrap_or_default());
            Self { name, chapter, title, script, rule, text }
        })
    }

    /// Finds a lesson by its name.
    pub fn find(name: &str) -> Option<Self> {
        Self::all().find(|lesson| lesson.name == name)
    }

    /// Runs the lesson: first without its rule, if it has one, and then with all rules.
    pub fn acts(&self) -> Vec<Act> {
        let act =
            |text| self.act(text).unwrap_or_else(|reason| panic!("lesson {}: {reason}", self.name));
        self.text.split(SEPARATOR).skip(1).map(act).collect()
    }

    fn act(&self, text: &str) -> Result<Act, String> {
        let (heading, lines) = text.split_once('\n').ok_or("an act is empty")?;
        let mut script = Script::parse(self.script)?;
        if let Some(rule) = missing_rule(heading) {
            script = script.without(rule.name)?;
        }
        let film = Film::of(&script, Ending::AtHarm)?;

        let mut steps: Vec<Step> = Vec::new();
        for line in lines.lines() {
            let previous = steps.last().map_or(film.begin, |step| step.at);
            steps.push(step(line, previous, &film)?);
        }
        Ok(Act { film, steps })
    }
}

fn missing_rule(heading: &str) -> Option<Rule> {
    let name = heading.trim().strip_prefix("without ")?;
    Some(Rule::find(name).expect("a lesson names a known rule"))
}

fn step(line: &str, previous: f64, film: &Film) -> Result<Step, String> {
    if line == "!" {
        let harm = film.harm.as_ref().ok_or("nothing goes wrong")?;
        return Ok(Step { at: film.end, text: harm.text.clone() });
    }

    let (cue, text) = line.split_once('|').ok_or_else(|| format!("no sentence in: {line}"))?;
    let at = time_of(cue.trim(), previous, film).ok_or_else(|| {
        let captions: Vec<String> =
            film.captions.iter().map(|it| format!("{:.1} {}", it.at, it.text)).collect();
        format!("nothing matches `{cue}` after {previous} ms in:\n{}", captions.join("\n"))
    })?;
    Ok(Step { at, text: text.trim().into() })
}

fn time_of(cue: &str, previous: f64, film: &Film) -> Option<f64> {
    if cue.is_empty() {
        return Some(previous);
    }
    if let Some(delay) = cue.strip_prefix('+') {
        let delay: f64 = delay.strip_suffix("ms")?.parse().ok()?;
        return Some(previous + delay).filter(|at| *at <= film.end);
    }

    let mut later = film.captions.iter().filter(|caption| caption.at > previous);
    Some(later.find(|caption| caption.text.starts_with(cue))?.at)
}
