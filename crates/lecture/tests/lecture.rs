//! Checks the lessons, the films of all stories, and the lessons as they are printed in the guide.

#![allow(clippy::unwrap_used, reason = "a test that cannot continue fails")]

use roundelay_lecture::{lesson::Lesson, page};
use roundelay_sim::story::{
    KNOWN, Rule, Script, draw,
    film::{Ending, Film},
};
use std::{env, fmt::Write as _, fs, path::Path};

#[test]
fn lessons_fail_without_their_rule_only() {
    for lesson in Lesson::all() {
        let acts = lesson.acts();
        let harms: Vec<bool> = acts.iter().map(|act| act.film.harm.is_some()).collect();
        let expected: &[bool] = if lesson.rule.is_some() { &[true, false] } else { &[false] };
        assert_eq!(harms, expected, "{}", lesson.name);
    }
}

#[test]
fn stories_without_a_rule_end_with_a_plain_sentence() {
    for known in KNOWN {
        let script = Script::parse(known.script()).unwrap();
        assert_eq!(Film::of(&script, Ending::AtHarm).unwrap().harm, None, "{}", known.name);

        for (mutation, _) in known.rules {
            let script = script.clone().without(Rule::of(*mutation).name).unwrap();
            for ending in [Ending::AtHarm, Ending::AtViolation] {
                let text = Film::of(&script, ending).unwrap().harm.expect(known.name).text;
                assert!(!text.contains(['_', '{', '#']) && !text.contains("a guarantee"), "{text}");
            }
        }
    }
}

#[test]
fn actions_of_a_reader_never_do_harm() {
    for seed in 0..12 {
        let mut script = Script::parse(&draw(seed, 3, true)).unwrap();
        let (member, at) = (seed % 3 + 1, 3000 + 1500 * seed);
        for line in [
            format!("at {at}ms p{member} pauses 5s"),
            format!("at {}ms p{member} crashes", at + 300),
            format!("at {}ms p{member} restarts", at + 900),
        ] {
            script = script.with_action(&line).unwrap();
        }

        let film = Film::of(&script, Ending::AtHarm).unwrap();
        assert_eq!(film.harm, None, "seed {seed}");

        // The picture never shows two holders, either.
        let mut holds = [false; 3];
        for frame in &film.frames {
            holds[frame.member] = !frame.state.holds.is_empty();
            assert!(holds.iter().filter(|holds| **holds).count() <= 1, "seed {seed}: {frame:?}");
        }
    }
}

fn film_of(lesson: &str, without: Option<&str>, actions: &[&str]) -> Film {
    let mut script = Script::parse(Lesson::find(lesson).unwrap().script).unwrap();
    if let Some(rule) = without {
        script = script.without(rule).unwrap();
    }
    for line in actions {
        script = script.with_action(line).unwrap();
    }
    Film::of(&script, Ending::AtHarm).unwrap()
}

#[test]
fn member_rejoins_after_an_instant_restart() {
    let film = film_of(
        "clocks",
        None,
        &["at 1281ms p1 crashes", "at 1282ms p1 restarts", "at 5s p1: send back"],
    );
    assert_eq!(
        film.deliveries.iter().filter(|delivery| delivery.message.text == "back").count(),
        3
    );
}

#[test]
fn harm_outlasts_the_actions_of_a_reader() {
    let harm =
        |lesson, rule, action| film_of(lesson, Some(rule), &[action]).harm.map(|harm| harm.text);

    let unheard = harm("missed-rumor", "ask-for-missing", "at 3600ms p1 pauses 5s");
    assert_eq!(unheard.unwrap(), "p4 still has not heard “no exam”.");
    let restarted = harm("dead-holder", "wait-for-leases", "at 1750ms p2 restarts");
    assert_eq!(restarted.unwrap(), "p2 and p3 both hold the lock.");
    let stuck = harm("two-holders", "repeat-passes", "at 1850ms split p2 | p1 p3 for 200ms");
    assert_eq!(stuck.unwrap(), "p3 still waits for the lock.");

    // This member misses the rumor with all rules, too.
    assert_eq!(harm("missed-rumor", "ask-for-missing", "at 3s split p4 | p3 for 60s"), None);
}

#[test]
fn large_runs_are_refused() {
    let refusal = |lines: &str| {
        let script = format!(
            "# Large.\nnodes a b c d e f g h\nparts lock order gossip\nfounded by a\nuntil 600s\n{lines}"
        );
        Film::of(&Script::parse(&script).unwrap(), Ending::AtHarm).unwrap_err()
    };

    assert!(
        refusal(&"at 0ms double a -> b 1ms later for 1s\n".repeat(14)).contains("at most 4 lines")
    );
    assert!(refusal("latency 100s\nshow detector change bootstrap").contains("too long"));
}

#[test]
fn program_serves_each_file_of_the_folder() {
    for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("page")).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        let path = format!("/{name}").replace("index.html", "");
        assert!(name == "types.d.ts" || page::file(&path).is_some(), "{name} is not served");
    }
}

#[test]
fn guide_has_current_lessons() {
    const BEGIN: &str = "<!-- The lessons are copied from crates/lecture/lessons. -->\n";
    const END: &str = "<!-- End of the lessons. -->\n";

    let guide = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/guide");
    for (name, first) in
        [("token-ring.md", "ring"), ("gossip.md", "gossip"), ("total-order.md", "clocks")]
    {
        let text = fs::read_to_string(guide.join(name)).unwrap();
        let (before, rest) = text.split_once(BEGIN).expect(name);
        let (_, after) = rest.split_once(END).expect(name);

        let chapter = Lesson::find(first).unwrap().chapter;
        let lessons = (1..).zip(Lesson::all()).filter(|(_, lesson)| lesson.chapter == chapter);
        let lessons: String = lessons.map(|(number, lesson)| printed(number, &lesson)).collect();
        let current = format!("{before}{BEGIN}\n{lessons}{END}{after}");

        if env::var_os("UPDATE_GOLDEN").is_some() {
            fs::write(guide.join(name), current).unwrap();
        } else {
            assert!(text == current, "docs/guide/{name} is outdated; UPDATE_GOLDEN=1 updates it");
        }
    }
}

fn printed(number: usize, lesson: &Lesson) -> String {
    let mut text = format!("## {number}. {}\n\n", lesson.title);

    for act in lesson.acts() {
        for step in &act.steps {
            let is_harm = act.film.harm.as_ref().is_some_and(|harm| harm.text == step.text);
            let emphasis = if is_harm { "**" } else { "" };
            let _ = writeln!(text, "{emphasis}{}{emphasis}", step.text);
        }
        text.push('\n');

        if let Some(rule) = act.film.without {
            let _ = writeln!(text, "> **The rule:** {}\n", rule.statement);
        }
    }

    let without = lesson.rule.map(|rule| format!(" --without {}", rule.name)).unwrap_or_default();
    let _ = writeln!(
        text,
        "Link: `#lesson={0}`. As text: `roundelay sim story {0}{without}`.\n",
        lesson.name
    );
    text
}
