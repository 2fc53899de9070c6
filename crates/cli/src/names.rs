//! The short names and the colors of the senders on a terminal.

use roundelay_agent::Labels;
use std::{collections::BTreeSet, env};

/// Further names stay as they are, and share a color.
const NAMES_MAX: usize = 1024;
/// Of a terminal's 256 colors, these are readable on dark and on light backgrounds. Red, yellow and green are for states.
const COLORS: [u8; 24] = [
    33, 170, 37, 99, 67, 164, 31, 135, 104, 96, 26, 127, 30, 63, 133, 38, 61, 165, 69, 93, 73, 97,
    32, 129,
];

/// All names that a screen has seen.
#[derive(Debug, Default)]
pub(crate) struct Names {
    known: BTreeSet<String>,
    labels: Labels,
}

impl Names {
    /// Adds names. The known ones keep their colors.
    pub(crate) fn learn<'a>(&mut self, names: impl IntoIterator<Item = &'a str>) {
        let before = self.known.len();
        for name in names {
            if self.known.len() < NAMES_MAX && !self.contains(name) {
                self.known.insert(name.into());
            }
        }

        if self.known.len() > before {
            self.labels.update(self.known.iter().map(String::as_str));
        }
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.known.contains(name)
    }

    pub(crate) fn short<'a>(&'a self, name: &'a str) -> &'a str {
        self.labels.of(name)
    }

    /// The whole name for a word that a user has typed, which may be a short name without its leading ellipsis.
    pub(crate) fn whole<'a>(&'a self, typed: &'a str) -> &'a str {
        let is_meant = |name: &&String| {
            let short = self.short(name);
            short == typed || short.strip_prefix('…') == Some(typed)
        };
        self.known
            .get(typed)
            .or_else(|| self.known.iter().find(is_meant))
            .map_or(typed, String::as_str)
    }

    pub(crate) fn color(&self, name: &str) -> u8 {
        COLORS[self.labels.color(name) % COLORS.len()]
    }
}

/// Whether the user has turned colors off.
pub(crate) fn is_monochrome() -> bool {
    env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty())
}

#[test]
fn class_has_distinct_colors_and_names_that_can_be_typed() {
    let class: Vec<String> = (1..=24).map(|n| format!("ip-172-31-112-{n}.ec2.internal")).collect();
    let mut names = Names::default();
    names.learn(class.iter().map(String::as_str));

    assert_eq!(class.iter().map(|name| names.color(name)).collect::<BTreeSet<_>>().len(), 24);
    for name in &class {
        assert_eq!(names.whole(names.short(name).trim_start_matches('…')), name);
    }
}

#[test]
fn no_sender_has_the_color_of_a_state() {
    // These colors form a cube with six levels of red, green and blue. Blue is weak in the colors of states.
    for color in COLORS.map(|it| it - 16) {
        let [red, green, blue] = [color / 36, color / 6 % 6, color % 6];
        assert!(blue >= red.max(green), "{}", color + 16);
    }
}
