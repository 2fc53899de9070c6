//! Checks the lessons, the films of all stories, and the lessons as they are printed in the guide.

#![allow(clippy::unwrap_used, reason = "a test that cannot continue fails")]

use roundelay_lecture::{lesson::Lesson, page};
use roundelay_sim::story::{
    KNOWN, Rule, Script, draw,
    film::{Ending, Film, Flight, State},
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

fn sentences(film: &Film) -> Vec<&str> {
    film.captions.iter().map(|caption| caption.text.as_str()).collect()
}

/// The line that the page adds for a click on a message that has just left.
fn drop_line(flight: &Flight) -> String {
    format!("at {}ms drop {}", flight.sent.floor() + 1.0, flight.name)
}

#[test]
fn each_message_can_be_dropped_alone_and_without_harm() {
    for lesson in ["two-tokens", "echo", "clocks"] {
        let intact = film_of(lesson, None, &[]);
        assert!(intact.flights.len() > 5, "{lesson}");

        for flight in &intact.flights {
            let line = drop_line(flight);
            let film = film_of(lesson, None, &[&line]);

            let lost: Vec<&Flight> = film.flights.iter().filter(|it| it.is_lost).collect();
            assert_eq!(lost.len(), 1, "{line}");
            assert_eq!((&lost[0].name, &lost[0].label), (&flight.name, &flight.label));
            assert!(sentences(&film).iter().any(|text| text.contains("is dropped")), "{line}");

            let heard = |film: &Film| film.rumors.iter().map(|it| it.heard.len()).sum::<usize>();
            assert_eq!(film.harm, None, "{line}");
            assert_eq!(film.deliveries.len(), intact.deliveries.len(), "{line}");
            assert_eq!(heard(&film), heard(&intact), "{line}");
        }
    }
}

#[test]
fn dropped_token_needs_a_repeated_pass() {
    let drop = ["at 1910ms drop pass p2 -> p3 sent at 1900ms"];

    let film = film_of("two-holders", None, &drop);
    assert!(sentences(&film).contains(&"p2 repeats the pass to p3."));

    let film = film_of("two-holders", Some("repeat-passes"), &drop);
    assert_eq!(film.harm.unwrap().text, "p3 still waits for the lock.");
}

#[test]
fn wrong_drops_are_explained() {
    let script = Script::parse(Lesson::find("clocks").unwrap().script).unwrap();
    for (line, reason) in [
        ("at 2s drop p3 -> p1", "write one like drop pass"),
        ("at 1s drop data p3 -> p1 sent at 1s", "has not left yet"),
        ("at 2s drop data p3 -> p1 sent at 1s number two", "two is not a number"),
    ] {
        assert!(script.clone().with_action(line).unwrap_err().contains(reason), "{line}");
    }

    // The reader may go back, and prevent the sending of a message that a later action drops.
    let drop = "at 1060ms drop data p3 -> p1 sent at 1050ms";
    let is_missing =
        |actions: &[&str]| film_of("clocks", None, actions).transcript.contains("no such message");
    assert!(is_missing(&[drop, "at 1010ms p3 crashes"]));
    assert!(!is_missing(&[drop]));

    let late = "at 2s drop data p3 -> p1 sent at 1050ms";
    assert!(is_missing(&[late]));
    assert!(!is_missing(&[late, "at 1060ms p1 pauses 5s"]));
}

#[test]
fn wall_stops_messages_in_flight() {
    // “lunch?” flies from 1050 ms to 1090 ms.
    for (fault, is_lost) in [
        ("at 1051ms split p1 | p2 p3 for 5s", true),
        ("at 1089ms split p1 | p2 p3 for 5s", true),
        ("at 1060ms cut p3 -> p1 for 1ms", true),
        ("at 1090ms split p1 | p2 p3 for 5s", false),
        ("at 1040ms cut p3 -> p1 for 10ms", false),
        ("at 1051ms cut p1 -> p3 for 5s", false),
    ] {
        let mut film = film_of("clocks", None, &[fault]);
        film.captions.retain(|caption| caption.at < 1100.0);
        let place = |text| sentences(&film).iter().position(|it| it.contains(text));

        assert_eq!(place("“lunch?” is lost on the way to p1.") > place("cut"), is_lost, "{fault}");
        assert_eq!(place("p1 receives “lunch?”").is_none(), is_lost, "{fault}");
        assert!(place("p2 receives “lunch?”").is_some(), "{fault}");
    }
}

#[test]
fn folding_shortens_a_wait() {
    let steps =
        |film: &Film| sentences(film).iter().position(|it| it.contains("delivers")).unwrap();

    let film = film_of("clocks", None, &["at 1051ms split p1 | p2 p3 for 5s"]);
    assert!(steps(&film) > 50);

    let film = film.folded();
    assert!(steps(&film) < 20, "{:#?}", sentences(&film));
}

#[test]
fn folding_keeps_all_news() {
    for seed in 0..4 {
        let film = Film::of(&Script::parse(&draw(seed, 3, true)).unwrap(), Ending::AtHarm).unwrap();
        let folded = film.clone().folded();
        assert!(folded.captions.is_sorted_by(|a, b| a.at < b.at));

        for (index, caption) in film.captions.iter().enumerate() {
            let is_first = film.captions[..index].iter().all(|it| it.text != caption.text);
            let is_event = ["wants", "gets", "releases", "delivers", "hears"]
                .iter()
                .any(|verb| caption.text.contains(verb));
            assert!(!(is_first || is_event) || folded.captions.contains(caption), "{caption:?}");
        }
    }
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
fn action_goes_in_before_any_event() {
    for lesson in Lesson::all() {
        let rule = lesson.rule.map(|rule| rule.name);
        let original = film_of(lesson.name, rule, &[]);

        for (opening, action) in original.openings.iter().zip(ACTIONS.into_iter().cycle()) {
            let line = format!("at {} {action}", opening.place);
            let film = film_of(lesson.name, rule, &[&line]);
            let context = format!("{}: {line}", lesson.name);

            let span = film.actions[0].expect(&context);
            assert!((span.before - opening.at).abs() < 1.0, "{context}: {span:?}");
            assert_eq!(changes(&film, span.before), changes(&original, opening.at), "{context}");
        }
    }
}

const ACTIONS: [&str; 5] =
    ["p1 crashes", "p2 pauses 5s", "split p3 | p1 p2 for 5s", "p2 crashes", "p3 crashes"];

/// Returns the changes of the members before a time.
fn changes(film: &Film, end: f64) -> Vec<(usize, &State)> {
    let frames = film.frames.iter().take_while(|frame| frame.at < end);
    frames.map(|frame| (frame.member, &frame.state)).collect()
}

#[test]
fn action_after_a_violation_can_prevent_the_harm() {
    // p1 has delivered “sell” without a majority, and now nobody is left to deliver something else.
    let rule = Some("wait-for-majority");
    let film = film_of("lost-message", rule, &["at 1180ms p2 crashes", "at 1180ms p3 crashes"]);

    assert!(film.actions.iter().all(Option::is_some), "the film ends at {}", film.end);
    assert_eq!(film.harm, None);
}

#[test]
fn script_skips_the_lines_that_an_action_makes_impossible() {
    let film = |lines: &str| {
        let script = "# Back early.\nnodes a b\nat 1s b crashes\nat 3s b restarts\nuntil 4s";
        Film::of(&Script::parse(&format!("{script}\n{lines}"))?, Ending::AtHarm)
    };

    let early = film("do at 2s b restarts").unwrap();
    assert_eq!(sentences(&early), ["b is killed.", "b restarts."]);
    assert!(film("at 2s b restarts").unwrap_err().contains("only after it has crashed"));
    assert!(film("do at 2s+x b restarts").unwrap_err().contains("write it like 500ms+2"));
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

    let guide = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/lecture");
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
            assert!(text == current, "docs/lecture/{name} is outdated; UPDATE_GOLDEN=1 updates it");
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

    let without = lesson.rule.map_or_default(|rule| format!(" --without {}", rule.name));
    let _ = writeln!(
        text,
        "Link: `#lesson={0}`. As text: `roundelay sim story {0}{without}`.\n",
        lesson.name
    );
    text
}
