//! Random stories: a group at work, with or without faults.

use crate::dice::{Dice, ms};
use core::fmt::Write as _;

/// The ends of the work and of the story, in seconds.
const WORK: u64 = 25;
const END: u64 = 30;
/// The texts of messages and rumors.
const WORDS: [&str; 8] = [
    "tea is ready",
    "who has the key?",
    "back at five",
    "it rains",
    "all quiet here",
    "lunch?",
    "found it",
    "see you there",
];

/// Draws a script for a number of nodes that use a lock, publish rumors and send messages, slowly
/// enough to follow. With `trouble`, some nodes crash, pause or are disconnected. The seed
/// determines the script.
pub fn draw(seed: u64, nodes: usize, trouble: bool) -> String {
    let mut dice = Dice::new(seed);
    let names: Vec<String> = (1..=nodes).map(|number| format!("p{number}")).collect();
    // In a circle, rumors need several hops, and one failure separates no node.
    let circle: Vec<String> =
        (0..nodes).map(|node| format!("{}-{}", names[node], names[(node + 1) % nodes])).collect();
    let mut script = format!(
        "# Seed {seed}: {nodes} members share a lock, spread rumors, and deliver messages in the \
         same order.\n\
         nodes {}\nparts lock order gossip\nshow pass data rumor\nneighbors {}\n\
         founded by p1\n",
        names.join(" "),
        circle.join(" ")
    );
    let mut lines: Vec<(u64, String)> = Vec::new();
    for name in &names {
        let mut at = 1000 + dice.below(3000);
        while at < WORK * 1000 {
            let what = match dice.below(5) {
                0 => format!("publish {}", dice.pick(&WORDS)),
                1 | 2 => format!("send {}", dice.pick(&WORDS)),
                _ => format!("lock default for {}ms", 300 + dice.below(1200)),
            };
            lines.push((at, format!("{name}: {what}")));
            at += dice.span(ms(1000), ms(4000)).as_millis() as u64;
        }
    }
    if trouble {
        draw_faults(&mut dice, &names, &mut lines);
    }
    lines.sort();
    for (at, line) in lines {
        let _ = writeln!(script, "at {at}ms {line}");
    }
    let _ = writeln!(script, "until {END}s");
    script
}

/// Draws one fault after the other, so that the remaining nodes can continue.
fn draw_faults(dice: &mut Dice, names: &[String], lines: &mut Vec<(u64, String)>) {
    for begin in [4000, 14_000] {
        let (at, who) = (begin + dice.below(3000), dice.index(names.len()));
        let name = &names[who];
        match dice.below(3) {
            0 => {
                lines.push((at, format!("{name} crashes")));
                lines.push((at + 5000, format!("{name} restarts")));
            }
            1 => lines.push((at, format!("{name} pauses 5s"))),
            _ => {
                let others = names.iter().filter(|other| *other != name).cloned();
                let others = others.collect::<Vec<_>>().join(" ");
                lines.push((at, format!("split {name} | {others} for 5s")));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::story::{Script, play};

    #[test]
    fn drawn_scripts_play_without_failure() {
        for seed in 0..6 {
            let text = draw(seed, 2 + seed as usize, seed % 2 == 1);
            assert_eq!(text, draw(seed, 2 + seed as usize, seed % 2 == 1));
            let played = play(&Script::parse(&text).unwrap(), &mut |_| ()).unwrap();
            assert_eq!(played.failure, None, "{text}");
            for what in ["granted default", "delivered 3:", "received rumor"] {
                assert!(
                    played.transcript.contains(what),
                    "no {what}:\n{text}\n{}",
                    played.transcript
                );
            }
        }
    }
}
